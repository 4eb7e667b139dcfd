#!/usr/bin/env python3
"""receiver.py DIRECTORY ADDRESS: a web service on port 8443 that stores each request in DIRECTORY/requests.

It answers 422 if a message has the payload "bad" or a topic below plant/bad, or if the file
DIRECTORY/broken exists, and 503 to the first request with the payload "busy". The payload "mend", alone, removes that file."""

import http.server
import json
import os
import ssl
import sys
import time

os.chdir(sys.argv[1])
os.makedirs("requests", exist_ok=True)


class Receiver(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    was_busy = False

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        payloads = [message.get("payload") for message in body["messages"]]
        if payloads == ["mend"] and os.path.exists("broken"):
            os.remove("broken")
        is_bad = any(message["topic"].startswith("plant/bad/") for message in body["messages"])
        status = 422 if is_bad or "bad" in payloads or os.path.exists("broken") else 200
        if "busy" in payloads and not Receiver.was_busy:
            status, Receiver.was_busy = 503, True
        name = f"{time.monotonic_ns():020}"
        with open(name, "w") as file:
            json.dump({"at": time.monotonic(), "path": self.path, "headers": dict(self.headers), "status": status, **body}, file)
        os.rename(name, f"requests/{name}")
        self.send_response_only(status)
        self.send_header("Retry-After", "2")
        self.send_header("Content-Length", "0")
        self.end_headers()


server = http.server.ThreadingHTTPServer((sys.argv[2], 8443), Receiver)
if os.path.exists("server.key"):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("server.crt", "server.key")
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
