"""Signs what the tests need signed, with Python's own library.

token SECRET CLAIMS                 a JSON Web Token, by HS256
scram PASSWORD SALT ITERATIONS SAID the client's proof and the server's signature (RFC 5802), by SHA-256
"""

import base64
import hashlib
import hmac
import sys


def sign(key, text):
    return hmac.digest(key, text, "sha256")


def url_safe(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def token(secret, claims):
    said = url_safe(b'{"alg":"HS256","typ":"JWT"}') + b"." + url_safe(claims.encode())
    print((said + b"." + url_safe(sign(secret.encode(), said))).decode())


def scram(password, salt, iterations, said):
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(salt), int(iterations))
    client_key = sign(salted, b"Client Key")
    signature = sign(hashlib.sha256(client_key).digest(), said.encode())
    proof = bytes(key ^ byte for key, byte in zip(client_key, signature))
    server = sign(sign(salted, b"Server Key"), said.encode())
    print(base64.b64encode(proof).decode(), base64.b64encode(server).decode())


{"token": token, "scram": scram}[sys.argv[1]](*sys.argv[2:])
