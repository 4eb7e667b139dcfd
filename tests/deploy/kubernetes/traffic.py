"""Clients of the Eclipse Foundation's library at QoS 2, through the service's name, with TLS and a password: they stay while pods come and go.

Each publisher numbers its messages and has a few in flight. One subscriber with a session of its own reads them all.
"""

import collections
import threading
import time

import paho.mqtt.client as mqtt

PUBLISHERS = 3
WINDOW = 4

# Seconds between messages of one publisher: the nodes shall have work, and the machine room.
PACE = 0.02

# A client finds out within this time that a machine does not answer any more; seconds.
KEEP_ALIVE = 5

# Seconds until messages pass again after an act, on a loaded machine.
SOON = 90

# A wait of more seconds is printed with its parts.
EXPLAINED = 3


def connected(name, service):
    """A client that keeps its session and comes back by itself."""
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=name, protocol=mqtt.MQTTv311, clean_session=False)
    client.tls_set(ca_certs=service.authority)
    client.username_pw_set(service.user, service.password)
    client.reconnect_delay_set(1, 2)
    client.max_inflight_messages_set(WINDOW)
    return client


class Publisher:
    def __init__(self, name, service):
        self.topic, self.sent, self.reconnects = f"load/{name}", 0, 0
        self.open, self.longest, self.settling = {}, 0.0, False
        self.change, self.ending = threading.Condition(), False
        self.client = connected(name, service)
        self.client.on_publish = self.complete
        self.client.on_disconnect = self.lost
        self.events = collections.deque(maxlen=50)
        self.client.on_pre_connect = lambda *_: self.note("dials")
        self.client.on_connect_fail = lambda *_: self.note("no TCP or TLS")
        self.client.on_connect = lambda *_: self.note("CONNACK")
        self.client.connect_async(service.host, service.port, keepalive=KEEP_ALIVE)
        self.client.loop_start()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def note(self, what):
        self.events.append((time.monotonic(), what))

    def complete(self, _client, _data, mid, *_):
        with self.change:
            self.settle(mid, time.monotonic())

    def settle(self, mid, now):
        """Called at PUBLISH and at PUBCOMP: the second of both ends a wait. A PUBCOMP can be told before `publish` has returned."""
        if mid in self.open:
            since = self.open.pop(mid)
            if now - since > max(EXPLAINED, self.longest + 1):
                events = ", ".join(f"{at - since:.1f} s {what}" for at, what in [*self.events, (now, "PUBCOMP")] if at > since)
                print(f"{self.topic} after a PUBLISH: {events}", flush=True)
            self.longest = max(self.longest, abs(now - since))
            self.settling = self.settling and bool(self.open)
            self.change.notify_all()
        else:
            self.open[mid] = now

    def lost(self, *_):
        self.note("connection lost")
        with self.change:
            self.reconnects += 1
            # The library would send what is published now before what it still holds.
            self.settling = bool(self.open)

    def work(self):
        while not self.ending:
            with self.change:
                free = self.client.is_connected() and not self.settling and len(self.open) < WINDOW
                if not free:
                    self.change.wait(1)
            if free:
                # Not under the lock: the library holds one of its own while it tells of a PUBCOMP.
                now = time.monotonic()
                mid = self.client.publish(self.topic, str(self.sent), 2).mid
                with self.change:
                    self.sent += 1
                    self.settle(mid, now)
                time.sleep(PACE)

    def waited(self):
        """The longest wait from PUBLISH to PUBCOMP since this was last asked, also one that goes on."""
        with self.change:
            now = time.monotonic()
            longest = max([self.longest, *(now - since for since in self.open.values())])
            self.longest = 0.0
            return longest

    def finish(self):
        self.ending = True
        self.thread.join()
        with self.change:
            if not self.change.wait_for(lambda: not self.open, SOON):
                raise SystemExit(f"{self.topic}: {len(self.open)} messages are never acknowledged")


class Traffic:
    def __init__(self, service):
        self.came, self.subscribed = collections.defaultdict(list), threading.Event()
        self.subscriber = connected("subscriber", service)
        self.subscriber.on_message = lambda _client, _data, message: self.came[message.topic].append(int(message.payload))
        self.subscriber.on_subscribe = lambda *_: self.subscribed.set()
        self.subscriber.on_connect = lambda client, _data, flags, *_: flags.session_present or client.subscribe("load/#", 2)
        self.subscriber.connect_async(service.host, service.port, keepalive=KEEP_ALIVE)
        self.subscriber.loop_start()
        if not self.subscribed.wait(SOON):
            raise SystemExit("no client gets through the service")
        self.publishers = [Publisher(f"publisher-{number}", service) for number in range(PUBLISHERS)]
        self.passes()

    def passes(self):
        """Waits until each publisher has got messages through that it sent from now on."""
        goals = [(publisher, publisher.sent + 2 * WINDOW) for publisher in self.publishers]
        end = time.monotonic() + SOON
        for publisher, goal in goals:
            while publisher.sent - len(publisher.open) < goal:
                if time.monotonic() > end:
                    raise SystemExit(f"{publisher.topic}: nothing passes for {SOON} s")
                time.sleep(0.05)

    def in_flight(self):
        return sum(len(publisher.open) for publisher in self.publishers)

    def waited(self):
        return max([publisher.waited() for publisher in self.publishers])

    def finish(self):
        """Ends all clients and judges what came: each message once, in order."""
        for publisher in self.publishers:
            publisher.finish()
        end = time.monotonic() + SOON
        while any(len(self.came[publisher.topic]) < publisher.sent for publisher in self.publishers) and time.monotonic() < end:
            time.sleep(0.05)
        time.sleep(1)                            # for what should not come any more
        reconnects = sum(publisher.reconnects for publisher in self.publishers)
        for client in (self.subscriber, *(publisher.client for publisher in self.publishers)):
            client.disconnect()
            client.loop_stop()
        faults = []
        for publisher in self.publishers:
            came, sent = self.came[publisher.topic], list(range(publisher.sent))
            if came != sent:
                lost, counts = sorted(set(sent) - set(came)), collections.Counter(came)
                twice = [number for number, count in counts.items() if count > 1]
                faults.append(f"{publisher.topic}: of {len(sent)} messages {len(lost)} lost {lost[:9]}, {len(twice)} doubled {twice[:9]}"
                              + ("" if lost or twice else ", and some out of order"))
        if faults:
            raise SystemExit("\n".join(faults))
        return sum(publisher.sent for publisher in self.publishers), reconnects
