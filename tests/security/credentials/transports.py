"""Comes in with paho by each credential over each transport, and not without: HOST TOKEN AUTHORITY CERTIFICATE KEY TCP WS TLS WSS."""

import sys
import threading

import paho.mqtt.client as mqtt

HOST, TOKEN, AUTHORITY, CERTIFICATE, KEY = sys.argv[1:6]
TCP, WS, TLS, WSS = map(int, sys.argv[6:])

LOGINS = [("ann", "secret"), ("bob", "secret"), ("anybody", TOKEN)]
NOT_AUTHORIZED = 0x87


def answer(protocol, transport, port, login=None, certificate=False):
    """The reason code of the first CONNACK, as paho names it."""
    told, codes = threading.Event(), []
    client = mqtt.Client(
        mqtt.CallbackAPIVersion.VERSION2, protocol=protocol, transport=transport, reconnect_on_failure=False
    )
    if login:
        client.username_pw_set(*login)
    if port in (TLS, WSS):
        client.tls_set(AUTHORITY, *((CERTIFICATE, KEY) if certificate else ()))
    client.on_connect = lambda _client, _data, _flags, code, _properties: (codes.append(code.value), told.set())
    client.connect(HOST, port)
    client.loop_start()
    assert told.wait(60), "no CONNACK"
    client.disconnect()
    client.loop_stop()
    return codes[0]


for protocol in (mqtt.MQTTv311, mqtt.MQTTv5):
    for transport, port in (("tcp", TCP), ("websockets", WS), ("tcp", TLS), ("websockets", WSS)):
        way = (protocol, transport, port)
        for login in LOGINS:
            code = answer(*way, login)
            assert code == 0, f"{way}, {login[0]}: {code:#x}"
        if port in (TLS, WSS):
            code = answer(*way, certificate=True)
            assert code == 0, f"{way}, by certificate: {code:#x}"
        code = answer(*way)
        assert code == NOT_AUTHORIZED, f"{way}, with nothing: {code:#x}"
