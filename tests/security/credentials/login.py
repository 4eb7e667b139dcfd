"""Comes in with paho by user name and password, and is refused with a wrong one: HOST PORT."""

import sys
import threading

import paho.mqtt.client as mqtt

HOST, PORT = sys.argv[1], int(sys.argv[2])


def answer(protocol, password):
    """The reason code of the first CONNACK, as paho names it."""
    told, codes = threading.Event(), []
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=protocol, reconnect_on_failure=False)
    client.username_pw_set("ann", password)
    client.on_connect = lambda _client, _data, _flags, code, _properties: (codes.append(code.value), told.set())
    client.connect(HOST, PORT)
    client.loop_start()
    assert told.wait(60), "no CONNACK"
    client.disconnect()
    client.loop_stop()
    return codes[0]


for protocol in (mqtt.MQTTv311, mqtt.MQTTv5):
    assert answer(protocol, "secret") == 0
    assert answer(protocol, "guess") == 0x86
