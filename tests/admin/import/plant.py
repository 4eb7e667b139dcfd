#!/usr/bin/env python3
"""A plant on Mosquitto 2, for docs/coming-from.md: its files as Debian has them, its data, a hub behind a bridge, and its devices.

It prints `ready` when all runs. The devices go on while the guide is followed. At SIGUSR1 it checks that nothing is lost or doubled."""

import hashlib
import itertools
import signal
import subprocess
import threading
import time
from pathlib import Path

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

BROKER, HUB, ETC = "old.example", "10.0.0.5", Path("/etc/mosquitto")
RETAINED, METERS, QUEUED, PRESSES = 50_000, 200, 25, 6

FILES = {
    "mosquitto.conf": """user root
pid_file /tmp/mosquitto.pid
persistence true
persistence_location /var/lib/mosquitto/
log_dest file /tmp/mosquitto.log
include_dir /etc/mosquitto/conf.d
""",
    "conf.d/plant.conf": f"""password_file /etc/mosquitto/passwd
acl_file /etc/mosquitto/acl
max_queued_messages 100000
listener 1883
listener 8883
certfile /etc/mosquitto/certs/old.pem
keyfile /etc/mosquitto/certs/old.key
tls_version tlsv1.3
listener 9001
protocol websockets
http_dir /tmp

connection hub
address {HUB}:1999
cleansession false
remote_username north
remote_password hub-secret
topic up/# out 2 "" north/
topic down/# in 2 "" north/
""",
    "acl": """user office
topic readwrite #

user press
topic write up/#
topic read down/#

pattern read meters/%c/#
""",
    "passwd": "office:office-secret\npress:press-secret\nmeter:meter-secret\n",
}


def run(command):
    subprocess.run(command, shell=True, check=True, stdout=subprocess.DEVNULL)


def until(what, holds):
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.02)


class Paho(mqtt.Client):
    """Without the fault that docs/clients.md describes: after a failed reconnect, paho publishes released messages again."""

    def _messages_reconnect_reset_out(self):
        for message in self._out_messages.values():
            if message.state == mqtt.mqtt_ms_resend_pubrel:
                message.state = mqtt.mqtt_ms_wait_for_pubcomp
        super()._messages_reconnect_reset_out()


class Device:
    """A client with a session that lasts. It subscribes only once, so it depends on its session."""

    def __init__(self, name, user, port=1883, host=BROKER, filters=(), v5=False, qos=2):
        self.name, self.got, self.present, self.sent, self.is_subscribed = name, [], [], [], not filters
        options = {"protocol": mqtt.MQTTv5} if v5 else {"clean_session": False}
        transport = "websockets" if port == 9001 else "tcp"
        self.client = client = Paho(mqtt.CallbackAPIVersion.VERSION2, name, transport=transport, **options)
        client.username_pw_set(user, f"{user}-secret")
        client.reconnect_delay_set(0.2, 0.5)
        if port == 8883:
            client.tls_set(ETC / "certs/authority.pem")
        client.on_message = lambda _client, _data, message: self.got.append(message)
        client.on_connect = lambda _client, _data, flags, reason, _: reason.is_failure or self.present.append(flags.session_present)
        self.completed = []
        client.on_publish = lambda _client, _data, mid, *_: self.completed.append(mid)
        client.on_subscribe = lambda *_: setattr(self, "is_subscribed", True)
        lasting = Properties(PacketTypes.CONNECT)
        lasting.SessionExpiryInterval = 3600
        client.connect_async(host, port, **({"clean_start": False, "properties": lasting} if v5 else {}))
        client.loop_start()
        until(f"{name} is connected", lambda: self.present)
        if filters:
            client.subscribe([(each, mqtt.SubscribeOptions(qos) if v5 else qos) for each in filters])
        until(f"{name} is subscribed", lambda: self.is_subscribed)

    def publish_until(self, topic, stop):
        def publish():
            while not stop.wait(0.01):
                for _ in range(3):
                    self.sent.append(f"{self.name} {len(self.sent)}")
                    self.client.publish(topic, self.sent[-1], qos=2)
                # While Paho reconnects, it lets new messages overtake the open ones.
                while len(self.completed) < len(self.sent) and not stop.wait(0.001):
                    pass

        thread = threading.Thread(target=publish, daemon=True)
        thread.start()
        return thread

    def expect(self, publishers):
        def of(publisher):
            return [text for text in (message.payload.decode() for message in self.got) if text.split()[0] == publisher.name]

        for publisher in publishers:
            until(f"{self.name} has the last of {publisher.name}", lambda: publisher.sent[-1] in of(publisher))
            got = of(publisher)
            assert got == publisher.sent, f"not once: {self.name} has {got}"

    def leave(self):
        self.client.disconnect()
        self.client.loop_stop()


def start_brokers():
    run(f"rm -rf {ETC}; mkdir -p {ETC}/conf.d /var/lib/mosquitto /tmp/hub")
    for name, text in FILES.items():
        (ETC / name).write_text(text)
    run(f"mosquitto_passwd -U {ETC}/passwd; quartet cert authority --dir {ETC}/certs; quartet cert node old {BROKER} --dir {ETC}/certs")
    Path("/tmp/hub/passwd").write_text("north:hub-secret\nhub:hub-secret\n")
    # Mosquitto's own bridge sends more than 20 messages at once. A hub with the default drops those, and before 5.0 cannot say so.
    hub = "user root\nmax_inflight_messages 1024\n"
    Path("/tmp/hub/conf").write_text(f"{hub}listener 1999 {HUB}\npassword_file /tmp/hub/passwd\nmax_queued_messages 100000\n")
    run(f"mosquitto_passwd -U /tmp/hub/passwd; /usr/sbin/mosquitto -d -c /tmp/hub/conf; /usr/sbin/mosquitto -d -c {ETC}/mosquitto.conf")


def fill():
    """Retained messages, and the queues of meters that are away."""
    for number in range(METERS):
        Device(f"meter-{number}", "meter", filters=[f"meters/meter-{number}/#"], v5=number % 2).client.disconnect()
    office = Device("office", "office")
    queued = ((f"meters/meter-{meter}/tariff", str(nth), 1 + meter // 100, False) for nth in range(QUEUED) for meter in range(METERS))
    retained = ((f"states/{number % 100}/{number}", f"state {number}", number % 2, True) for number in range(RETAINED))
    for message in itertools.chain(retained, queued):
        last = office.client.publish(*message)
        # Paho's queue is slow when it is long.
        if last.mid % 500 == 0:
            last.wait_for_publish()
    last.wait_for_publish()
    office.leave()


def old_files():
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in ETC.rglob("*") if path.is_file()}


def main():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    start_brokers()
    fill()
    files, stop = old_files(), threading.Event()
    ports = itertools.cycle([1883, 8883, 9001])
    presses = [Device(f"press-{number}", "press", next(ports), filters=["down/#"], v5=number % 2) for number in range(PRESSES)]
    desk = Device("desk", "office", 8883, filters=["up/#"])
    hub = Device("hub", "hub", 1999, HUB, filters=["north/up/#"])
    threads = [press.publish_until(f"up/{press.name}", stop) for press in presses] + [hub.publish_until("north/down/orders", stop)]
    until("the bridge carries messages", lambda: hub.got and presses[0].got)
    print("ready", flush=True)

    signal.sigwait([signal.SIGUSR1])
    until("all devices are back", lambda: all(len(device.present) > 1 for device in [*presses, desk]))
    stop.set()
    for thread in threads:
        thread.join()
    for device in [*presses, desk]:
        assert all(device.present[1:]), f"{device.name} has lost its session"
        device.expect(presses if device is desk else [hub])
    hub.expect(presses)
    meters = [Device(f"meter-{number}", "meter", v5=number % 2) for number in range(METERS)]
    for number, meter in enumerate(meters):
        until(f"{meter.name} has its queue", lambda: len(meter.got) >= QUEUED)
        got = [(int(message.payload), message.qos) for message in meter.got]
        assert meter.present == [True] and got == [(nth, 1 + number // 100) for nth in range(QUEUED)], f"not once: {meter.name} has {got}"
    # Its user may not read the states.
    meters[0].client.subscribe("states/#")
    reader = Device("reader", "office", filters=["states/#"], qos=1)
    # Each message has the whole time of a wait, so that the machine's speed does not count.
    while (came := len(reader.got)) < RETAINED:
        until(f"more than {came} of {RETAINED} retained messages have come", lambda: len(reader.got) > came)
    found = {message.topic: (message.payload.decode(), message.qos) for message in reader.got}
    assert found == {f"states/{number % 100}/{number}": (f"state {number}", number % 2) for number in range(RETAINED)}
    assert len(meters[0].got) == QUEUED, "the access list is not in force"
    assert old_files() == files, "a file of Mosquitto has changed"
    print(f"nothing lost: {sum(len(device.sent) for device in [*presses, hub])} messages were published during the move")


main()
