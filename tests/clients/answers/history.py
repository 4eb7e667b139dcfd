"""Reads a stream by User Properties on an ordinary filter, with each library's own matching: `history.py PORT NAME LIBRARY`."""

import asyncio
import sys

import aiomqtt
import gmqtt
import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

PORT, NAME, LIBRARY = int(sys.argv[1]), sys.argv[2], sys.argv[3]
PAIRS = [("stream-name", NAME), ("stream-offset", "earliest")]
ASKING = Properties(PacketTypes.SUBSCRIBE)
ASKING.UserProperty = PAIRS


def took(payload, pairs):
    print(payload.decode(), "at", dict(pairs)["stream-position"], flush=True)


async def through_aiomqtt():
    async with aiomqtt.Client("127.0.0.1", PORT, protocol=aiomqtt.ProtocolVersion.V5) as client:
        await client.subscribe(NAME, 2, properties=ASKING)
        async for message in client.messages:
            if message.topic.matches(NAME):
                took(message.payload, message.properties.UserProperty)


async def through_gmqtt():
    client = gmqtt.Client(None)
    client.on_message = lambda _client, _topic, payload, _qos, properties: took(payload, properties["user_property"])
    await client.connect("127.0.0.1", PORT)
    client.subscribe(NAME, qos=2, user_property=PAIRS)
    await asyncio.Event().wait()


if LIBRARY == "paho":
    paho = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5)
    paho.on_connect = lambda *_: paho.subscribe(NAME, 2, properties=ASKING)
    paho.message_callback_add(NAME, lambda _client, _data, message: took(message.payload, message.properties.UserProperty))
    paho.connect("127.0.0.1", PORT)
    paho.loop_forever()
else:
    asyncio.run(through_aiomqtt() if LIBRARY == "aiomqtt" else through_gmqtt())
