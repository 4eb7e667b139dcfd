"""Two paho clients, a publisher and a subscriber, across the death of the node that holds one of them.

    through_paho.py HOST PORT VERSION COUNT TOPIC PUBLISHER SUBSCRIBER

VERSION is 311 or 5; the last two are client ids. Both sessions are kept; both clients come back by paho's own reconnect,
with the same object, whose memory holds the whole session state of both directions. While its connection is lost the
publisher waits, also until what it held is complete: paho sends what is published meanwhile before the older messages.

Asserted: every message arrives, in order; at QoS 2 exactly once. Prints `half` half-way and goes on until a connection
was lost, `ok` at the end; anything wrong is told and ends with exit code 1.
"""

import collections
import sys
import threading
import time

import paho.mqtt.client as mqtt

HOST, PORT, VERSION, COUNT, TOPIC, PUBLISHER, SUBSCRIBER = sys.argv[1:8]
PORT, COUNT = int(PORT), int(COUNT)
LIMIT = 75  # seconds for each wait
BURST, PACE = 20, 0.02  # so many messages at once, and seconds between: handshakes are always open
MOST = 10_000  # messages of each QoS, should no connection ever be lost


lost = []


def client(name, kept):
    api = mqtt.CallbackAPIVersion.VERSION2
    if VERSION == "5":
        made = mqtt.Client(api, client_id=name, protocol=mqtt.MQTTv5)
    else:
        made = mqtt.Client(api, client_id=name, protocol=mqtt.MQTTv311, clean_session=not kept)
    made.reconnect_delay_set(1, 2)
    made.on_disconnect = lambda *_: lost.append(name)
    return made


def connect(made, kept):
    if VERSION == "5":
        properties = mqtt.Properties(mqtt.PacketTypes.CONNECT)
        properties.SessionExpiryInterval = 600 if kept else 0
        made.connect(HOST, PORT, keepalive=10, clean_start=False, properties=properties)
    else:
        made.connect(HOST, PORT, keepalive=10)
    made.loop_start()


def main():
    topic = TOPIC
    came = collections.defaultdict(list)
    subscribed, connected = threading.Event(), threading.Event()

    def on_message(_client, _data, message):
        came[message.topic].append(int(message.payload))

    subscriber = client(SUBSCRIBER, kept=True)
    subscriber.on_message = on_message
    subscriber.on_subscribe = lambda *_: subscribed.set()
    subscriber.on_connect = lambda made, _data, flags, *_: flags.session_present or made.subscribe(f"{topic}/#", 2)
    connect(subscriber, kept=True)
    if not subscribed.wait(LIMIT):
        sys.exit("no SUBACK came")

    publisher = client(PUBLISHER, kept=True)
    publisher.on_connect = lambda *_: connected.set()
    connect(publisher, kept=True)
    if not connected.wait(LIMIT):
        sys.exit("no CONNACK came")
    sent, number, enough, returned = [], 0, None, 0
    completed = set()
    publisher.on_publish = lambda _client, _data, mid, *_: completed.add(mid)
    deadline = time.monotonic() + 2 * LIMIT
    while number != enough and number < MOST:
        if time.monotonic() > deadline:
            sys.exit(f"after {number} messages the publisher does not come back; lost: {lost}")
        if lost.count(PUBLISHER) > returned:
            time.sleep(PACE)
            if not all(info.mid in completed for qos, info in sent if qos > 0):
                continue
            returned = lost.count(PUBLISHER)
        for qos in (0, 1, 2):
            sent.append((qos, publisher.publish(f"{topic}/{qos}", str(number), qos)))
        number += 1
        if number == COUNT // 2:
            print("half", flush=True)
        if number >= COUNT and lost and enough is None:
            enough = number + COUNT // 2
        if number % BURST == 0:
            time.sleep(PACE)
    if not lost:
        sys.exit("no connection was lost")
    lost_by = list(lost)
    # Without a connection paho keeps what is above QoS 0 and sends it later.
    kept = (mqtt.MQTT_ERR_SUCCESS, mqtt.MQTT_ERR_NO_CONN, mqtt.MQTT_ERR_CONN_LOST)
    refused = [info.rc for _qos, info in sent if info.rc not in kept]
    if refused:
        sys.exit(f"publish failed: {refused}")
    counted = deadline = None
    while not all(number - 1 in came[f"{topic}/{qos}"] for qos in (1, 2)):
        # While messages come, a slow machine gets more time.
        if (count := sum(len(came[f"{topic}/{qos}"]) for qos in (1, 2))) != counted:
            counted, deadline = count, time.monotonic() + LIMIT
        if time.monotonic() > deadline:
            sys.exit(f"not all came of {number}: {[(key, len(value)) for key, value in came.items()]}")
        time.sleep(0.01)
    for made in (publisher, subscriber):
        made.disconnect()
        made.loop_stop()

    everything = list(range(number))
    if came[f"{topic}/2"] != everything:
        sys.exit(f"QoS 2 is not exactly once and in order: {came[f'{topic}/2']}")
    firsts = sorted(set(came[f"{topic}/1"]), key=came[f"{topic}/1"].index)
    if firsts != everything:
        sys.exit(f"QoS 1 lacks some or is out of order: {came[f'{topic}/1']}")
    at_most_once = came[f"{topic}/0"]
    if not at_most_once or at_most_once != sorted(set(at_most_once)):
        sys.exit(f"QoS 0 came twice or out of order, or not at all: {at_most_once}")
    print(f"{number} messages of each QoS; lost connections of {lost_by}", file=sys.stderr)
    print("ok", flush=True)


main()
