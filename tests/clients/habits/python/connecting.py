"""The beginning and the end of a connection."""

import time

from clients import END, PROTOCOL, Client
from habit import HOST, PORT, QOS, ROOT, expect, expect_each_once, expect_in_order, habit, numbers, until
from paho.mqtt import publish

TOPIC = f"{ROOT}/readings"


@habit()
def publish_before_connack():
    """A script publishes right after connect(), and only then starts its loop. Each message arrives once, in order."""
    reader = Client().start().listen(TOPIC)
    script = Client().dial()
    for reading in *numbers(10), END:
        script.publish(TOPIC, reading, QOS)
    script.loop_start()
    expect_in_order(reader.before_end(), numbers(10))


@habit()
def subscribe_and_publish_before_connack():
    """A first test sends CONNECT, SUBSCRIBE and PUBLISH without a wait between them. It gets its own message back."""
    for _ in range(6):
        script = Client().dial()
        script.subscribe(TOPIC, QOS)
        script.publish(TOPIC, "hello", QOS)
        script.publish(TOPIC, END, QOS)
        script.loop_start()
        expect_in_order(script.before_end(), ["hello"])
        script.leave()


@habit()
def single_for_each_reading():
    """A sensor calls publish.single() for each reading, always with one client id. Each reading arrives once."""
    reader = Client().start().listen(TOPIC)
    for reading in numbers(60):
        publish.single(TOPIC, reading, QOS, hostname=HOST, port=PORT, client_id=f"{ROOT}-sensor", protocol=PROTOCOL)
    expect_each_once(reader.first(60), numbers(60))


def without_a_loop(name, pause):
    reader = Client().start().listen(TOPIC)
    for reading in numbers(100):
        sensor = Client(name).dial()
        sensor.publish(TOPIC, reading)
        sensor.disconnect()
        time.sleep(pause)
    expect_each_once(reader.first(100), numbers(100))


@habit(qos="0")
def connect_publish_disconnect():
    """A sensor connects, publishes and disconnects for each reading, with one client id, and reads no answer. Each reading arrives once."""
    without_a_loop("sensor", 0.03)


@habit(qos="0")
def connect_publish_disconnect_in_a_hurry():
    """The same sensor catches up on 100 readings, with hardly a pause. Each reading arrives once."""
    without_a_loop("sensor", 0.002)


@habit(qos="0")
def connect_publish_disconnect_without_an_id():
    """The same sensor has no client id. Each reading arrives once."""
    without_a_loop(None, 0.002)


@habit(qos="0")
def publisher_that_never_reads():
    """A script runs no loop, so it disconnects with its CONNACK unread. All that it has published arrives, in order."""
    reader = Client().start().listen(TOPIC)
    script = Client().dial()
    time.sleep(0.5)
    for reading in *numbers(20), END:
        script.publish(TOPIC, reading)
        time.sleep(0.05)
    script.disconnect()
    expect_in_order(reader.before_end(), numbers(20))


@habit()
def multiple_and_exit():
    """A job hands 200 messages to publish.multiple(), which disconnects after the last. Each arrives once, in order."""
    reader = Client().start().listen(TOPIC)
    publish.multiple([(TOPIC, reading, QOS, False) for reading in (*numbers(200), END)], hostname=HOST, port=PORT, protocol=PROTOCOL)
    expect_in_order(reader.before_end(), numbers(200))


@habit()
def fleet_after_a_power_cut():
    """50 devices connect and subscribe at once. When each has its SUBACK, one broadcast reaches them all, once."""
    devices = [Client(f"device{number}") for number in range(50)]
    for device in devices:
        device.on_connect = lambda client, *_: client.subscribe(f"{ROOT}/all", QOS)
        device.dial().loop_start()
    sender = Client().start()
    until(lambda: all(device.answers for device in devices), "the SUBACK of each device")
    sender.send(f"{ROOT}/all", "reboot", END)
    for device in devices:
        expect_in_order(device.before_end(), ["reboot"])


@habit(qos="1")
def quiet_client_stays_connected():
    """A client with a short Keep Alive has nothing to say until it has sent a PINGREQ. It stays connected, and then gets a message."""
    log = []
    reader = Client()
    reader.on_log = lambda _client, _data, _level, line: log.append(line)
    reader.start(keepalive=10).listen(TOPIC)
    until(lambda: "Received PINGRESP" in log, "PINGRESP")
    Client().start().send(TOPIC, END)
    reader.before_end()
    expect(len(reader.connacks) == 1, f"it has connected {len(reader.connacks)} times")
