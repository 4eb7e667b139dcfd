"""One paho client with what its callbacks were told, each wait with a deadline.

Threads of paho's own do its work (`loop_start`), so everything told is kept under one condition variable.
"""

import socket
import threading
import time

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.subscribeoptions import SubscribeOptions

from features import HOST, LIMIT, PORT, same, unique

VERSIONS = {"3.1": mqtt.MQTTv31, "3.1.1": mqtt.MQTTv311, "5.0": mqtt.MQTTv5}
TRIES = 10  # a CONNECT that races another of its client id through a slower node is closed: a living client tries again
IN_FLIGHT = 20  # paho's own bound of messages at once, unless a feature says otherwise


def properties(packet, **values):
    """Properties of a packet; user properties are a list of pairs."""
    made = Properties(getattr(PacketTypes, packet))
    for name, value in values.items():
        setattr(made, name, value)
    return made


def options(qos=2, no_local=False, as_published=False, handling=0):
    """Subscription options of 5.0."""
    return SubscribeOptions(qos, no_local, as_published, handling)


class Client:
    """Connects at once, unless told not to; `again` connects the same client anew."""

    def __init__(self, name=None, version="5.0", clean=True, connect=True, will=None, transport="tcp", manual=False,
                 in_flight=IN_FLIGHT, returns=False, keep_alive=30, port=PORT, login=None, **connect_properties):
        self.name = unique("paho") if name is None else name
        self.version, self.clean, self.port = version, clean, port
        self.keep_alive, self.connect_properties = keep_alive, connect_properties
        self.told = threading.Condition()
        self.connacks, self.messages, self.losses, self.pings = [], [], [], 0
        self.granted, self.ended, self.published = {}, {}, {}
        session = {} if version == "5.0" else {"clean_session": clean}
        self.paho = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=self.name, protocol=VERSIONS[version],
                                transport=transport, manual_ack=manual, reconnect_on_failure=returns, **session)
        self.paho.max_inflight_messages_set(in_flight)
        self.paho.reconnect_delay_set(1, 1)
        self.paho.on_connect = self._on_connect
        self.paho.on_connect_fail = lambda *_: None
        self.paho.on_message = lambda _client, _data, message: self._tell(lambda: self.messages.append(message))
        self.paho.on_subscribe = lambda _c, _d, mid, codes, _p: self._tell(lambda: self.granted.update({mid: codes}))
        self.paho.on_unsubscribe = lambda _c, _d, mid, codes, _p: self._tell(lambda: self.ended.update({mid: codes}))
        self.paho.on_publish = lambda _c, _d, mid, code, more: self._tell(lambda: self.published.update({mid: (code, more)}))
        self.paho.on_disconnect = lambda _c, _d, flags, code, more: self._tell(lambda: self.losses.append((code, more)))
        self.paho.on_log = self._on_log
        if will:
            self.paho.will_set(**will)
        if login:
            self.paho.username_pw_set(*login)
        if connect:
            self.connect()

    def _tell(self, change):
        with self.told:
            change()
            self.told.notify_all()

    def _on_connect(self, _client, _data, flags, code, more):
        self._tell(lambda: self.connacks.append((flags.session_present, code, more)))

    def _on_log(self, _client, _data, _level, text):
        if text == "Received PINGRESP":
            self._tell(lambda: setattr(self, "pings", self.pings + 1))

    def wait(self, condition, what):
        """Waits until `condition()` is true."""
        with self.told:
            if not self.told.wait_for(condition, LIMIT):
                raise AssertionError(f"waited in vain until {what}")

    def connect(self, refused=False):
        """Connects and waits for CONNACK: whether the session was present; refused, its reason and properties."""
        count = len(self.connacks)
        more = {}
        if self.version == "5.0":
            given = properties("CONNECT", **self.connect_properties) if self.connect_properties else None
            more = {"clean_start": self.clean, "properties": given}
        for _ in range(TRIES):
            losses = len(self.losses)
            self.paho.connect(HOST, self.port, keepalive=self.keep_alive, **more)
            self.paho.loop_start()
            self.wait(lambda: len(self.connacks) > count or len(self.losses) > losses, "CONNECT is answered")
            if len(self.connacks) > count:
                break
            self.paho.loop_stop()
            del self.losses[losses:]
        self.wait(lambda: len(self.connacks) > count, "CONNACK comes")
        present, code, told = self.connacks[count]
        same(code.is_failure, refused, f"CONNACK says {code}, and that it refuses")
        return (code, told) if refused else present

    def connack(self):
        """The last CONNACK's properties."""
        return self.connacks[-1][2]

    def again(self, clean=False):
        """Connects once more: whether the session was present."""
        self.clean = clean
        return self.connect()

    def subscribe(self, filters, how=2, identifier=None):
        """Subscribes to one filter with a QoS or options, or to a list of pairs: the values of its reason codes."""
        more = {"properties": properties("SUBSCRIBE", SubscriptionIdentifier=identifier)} if identifier else {}
        if isinstance(filters, str):
            filters = [(filters, how)]
        if self.version == "5.0":
            filters = [(f, options(how) if isinstance(how, int) else how) for f, how in filters]
        _, mid = self.paho.subscribe(filters, **more)
        self.wait(lambda: mid in self.granted, "SUBACK comes")
        return [code.value for code in self.granted[mid]]

    def unsubscribe(self, filters):
        """Unsubscribes: the values of the reason codes."""
        _, mid = self.paho.unsubscribe(filters)
        self.wait(lambda: mid in self.ended, "UNSUBACK comes")
        return [code.value for code in self.ended[mid]]

    def publish(self, topic, payload=b"", qos=2, retain=False, wait=True, **more):
        """Publishes and waits until the handshake is complete: the value of the reason code."""
        given = properties("PUBLISH", **more) if more else None
        info = self.paho.publish(topic, payload, qos, retain, given)
        if not wait:
            return info.mid
        self.wait(lambda: info.mid in self.published, f"a PUBLISH to {topic} is acknowledged")
        return self.published[info.mid][0].value

    def reasons(self):
        """The reason string of the last acknowledgement of a PUBLISH, if it has one."""
        return getattr(list(self.published.values())[-1][1], "ReasonString", None)

    def take(self, count):
        """Waits for so many messages in all: all that came."""
        # Each message has the whole limit, so that the machine's speed does not count.
        while (came := len(self.messages)) < count:
            self.wait(lambda: len(self.messages) > came, f"{count} messages come ({came} did)")
        return list(self.messages)

    def payloads(self, count):
        """Waits for so many messages: their payloads as text."""
        return [message.payload.decode() for message in self.take(count)]

    def only(self, topic, *expected):
        """Exactly these payloads came, in this order: what is published to `topic` now comes next."""
        with Client() as fence:
            fence.publish(topic, "fence", 2)
        same(self.payloads(len(expected) + 1), [*expected, "fence"], "what came")

    def stop(self, reason=None, **more):
        """DISCONNECT, and waits for the end of the connection."""
        count = len(self.losses)
        given = {}
        if reason is not None or more:
            given["reasoncode"] = mqtt.ReasonCode(PacketTypes.DISCONNECT, identifier=reason or 0)
            given["properties"] = properties("DISCONNECT", **more)
        self.paho.disconnect(**given)
        self.wait(lambda: len(self.losses) > count, "the connection ends")
        self.paho.loop_stop()

    def drop(self):
        """The connection is gone without DISCONNECT."""
        count = len(self.losses)
        self.paho.socket().shutdown(socket.SHUT_RDWR)
        self.wait(lambda: len(self.losses) > count, "the connection is lost")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.paho.disconnect()
        self.paho.loop_stop()


def eventually(condition, what):
    """Waits until `condition()`, which asks the broker, is true."""
    deadline = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"waited in vain until {what}")
        time.sleep(0.2)


def seconds_pass(seconds):
    """Waits so many seconds of the broker's clock: until a session of that expiry ends, which publishes its will."""
    topic = unique("seconds")
    with Client() as watcher:
        watcher.subscribe(topic)
        delay = properties("WILLMESSAGE", WillDelayInterval=600)
        Client(SessionExpiryInterval=seconds, will={"topic": topic, "qos": 1, "properties": delay}).drop()
        watcher.take(1)
