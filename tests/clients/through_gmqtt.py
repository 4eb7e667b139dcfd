"""Two gmqtt clients, a publisher and a subscriber, across the death of the node that holds one of them.

    through_gmqtt.py HOST PORT VERSION COUNT TOPIC PUBLISHER SUBSCRIBER

VERSION is 311 or 5; the last two are client ids. Both sessions are kept; both clients come back by gmqtt's own
reconnect, with the same object, whose memory is the only session store.

What gmqtt keeps: the sender's whole state (PUBLISH until PUBREC, then PUBREL until PUBCOMP), sent again when the session
was present; but of a receiver's state nothing: a PUBLISH that comes again because its PUBREC was lost is handed
to the program again. So what is asserted: everything arrives, and whatever arrives again has DUP, as a client that
kept the packet identifier would need to know. Order is not: what is published before the CONNACK goes out before what
is sent again.

Prints `half` half-way and goes on until a connection was lost, `ok` at the end.
"""

import asyncio
import sys

from gmqtt import Client
from gmqtt.mqtt.constants import MQTTv50, MQTTv311

HOST, PORT, VERSION, COUNT, TOPIC, PUBLISHER, SUBSCRIBER = sys.argv[1:8]
PORT, COUNT = int(PORT), int(COUNT)
LIMIT = 75  # seconds without progress
BURST, PACE = 20, 0.02  # so many messages at once, and seconds between: handshakes are always open
AHEAD = 200  # messages that have not arrived: gmqtt raises at the broker's receive maximum, and publishes on while it is away
MOST = 40_000  # messages, should no connection ever be lost


async def until(condition, what):
    """`what` tells the progress. While that changes, a slow machine gets more time."""
    told = deadline = None
    while not condition():
        if what() != told:
            told, deadline = what(), asyncio.get_running_loop().time() + LIMIT
        if asyncio.get_running_loop().time() > deadline:
            sys.exit(f"waited in vain: {what()}")
        await asyncio.sleep(0.01)


async def main():
    lost, came, again, subscribed = [], set(), [], []

    def client(name):
        properties = {"session_expiry_interval": 600} if VERSION == "5" else {}
        made = Client(name, clean_session=False, **properties)
        made.reconnect_delay = 1
        made.on_connect = lambda *_: None
        made.on_disconnect = lambda *_: lost.append(name)
        made.on_subscribe = lambda *_: subscribed.append(name)
        return made

    def on_message(_client, _topic, payload, _qos, properties):
        number = int(payload)
        if number in came:
            again.append(number)
            if not properties["dup"]:
                sys.exit(f"{number} came again without DUP")
        came.add(number)
        return 0

    version = MQTTv50 if VERSION == "5" else MQTTv311
    subscriber = client(SUBSCRIBER)
    subscriber.on_message = on_message
    await subscriber.connect(HOST, PORT, keepalive=10, version=version)
    subscriber.subscribe(TOPIC, qos=2)
    await until(lambda: subscribed, lambda: "no SUBACK")
    publisher = client(PUBLISHER)
    await publisher.connect(HOST, PORT, keepalive=10, version=version)

    number, enough = 0, None
    while number != enough and number < MOST:
        publisher.publish(TOPIC, str(number), qos=2)
        number += 1
        if number == COUNT // 2:
            print("half", flush=True)
        if number >= COUNT and lost and enough is None:
            enough = number + COUNT // 2
        if number % BURST == 0:
            await asyncio.sleep(PACE)
            await until(lambda: number - len(came) <= AHEAD, lambda: f"{number} sent, {len(came)} here")
    if not lost:
        sys.exit("no connection was lost")
    everything = set(range(number))
    await until(lambda: came == everything, lambda: f"{number} sent, not here: {sorted(everything - came)}")
    lost_by = list(lost)
    for made in (publisher, subscriber):
        await made.disconnect()
    print(f"{number} messages; lost connections of {lost_by}; handed over again with DUP: {again}", file=sys.stderr)
    print("ok", flush=True)


asyncio.run(main())
