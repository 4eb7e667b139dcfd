"""paho with its defaults. This only spares each habit the two ways to ask for a session, and the lists of what has arrived."""

import socket

import paho.mqtt.client as paho
from habit import HOST, IS_V5, PATIENCE, PORT, QOS, ROOT, comes_true, expect, until
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

PROTOCOL = paho.MQTTv5 if IS_V5 else paho.MQTTv311
# The payload that a publisher sends last. When it has arrived, nothing earlier is still on its way.
END = "end"


def properties(packet, **values):
    made = Properties(getattr(PacketTypes, packet))
    for name, value in values.items():
        setattr(made, name, value)
    return made


class Client(paho.Client):
    def __init__(self, name=None, lasting=False, **options):
        if lasting and not IS_V5:
            options["clean_session"] = False
        super().__init__(paho.CallbackAPIVersion.VERSION2, f"{ROOT}-{name}" if name else "", protocol=PROTOCOL, **options)
        self.session = {"clean_start": False, "properties": properties("CONNECT", SessionExpiryInterval=3600)} if lasting and IS_V5 else {}
        self.connacks, self.answers, self.messages, self.texts = [], {}, [], []
        self.on_connect = lambda _client, _data, flags, _code, _properties: self.connacks.append(flags)
        self.on_subscribe = self.on_unsubscribe = lambda _client, _data, mid, codes, _properties: self.answers.update({mid: codes})
        self.on_message = lambda _client, _data, message: self.note(message)

    def note(self, message):
        self.messages.append(message)
        self.texts.append(message.payload.decode(errors="replace"))

    def each_message(self, handle):
        self.on_message = lambda _client, _data, message: handle(message)
        return self

    def dial(self, **options):
        """Sends CONNECT, and does not wait."""
        self.connect(HOST, PORT, **self.session | options)
        return self

    def start(self, **options):
        self.dial(**options).loop_start()
        until(lambda: self.connacks, "CONNACK")
        return self

    def answered(self, call):
        until(lambda: call[1] in self.answers, "SUBACK or UNSUBACK")
        expect(not any(code.is_failure for code in self.answers[call[1]]), f"refused: {self.answers[call[1]]}")
        return self

    def listen(self, topic, qos=QOS):
        return self.answered(self.subscribe(topic, qos))

    def send(self, topic, *payloads, qos=QOS, **options):
        """Publishes, and waits until paho calls each message published."""
        for sent in [self.publish(topic, payload, qos, **options) for payload in payloads]:
            sent.wait_for_publish(PATIENCE)
            expect(sent.is_published(), f"a message to {topic} is not completed, and the client has connected {len(self.connacks)} times")
        return self

    def leave(self):
        self.disconnect()
        self.loop_stop()

    def crash(self):
        """Ends the connection without DISCONNECT, and stays away."""
        self._reconnect_on_failure = False
        self.socket().shutdown(socket.SHUT_RDWR)
        self.loop_stop()

    def first(self, count):
        """What has arrived when it is so many, or when no more comes."""
        comes_true(lambda: len(self.texts) >= count, lambda: len(self.texts))
        return self.texts[:]

    def before_end(self):
        came = comes_true(lambda: END in self.texts, lambda: len(self.texts))
        expect(came, f"the last message has not come, after {len(self.texts)} others")
        return self.texts[: self.texts.index(END)]


def backlog(name, topic, payloads):
    """Leaves messages in the session of an absent client."""
    Client(name, lasting=True).start().listen(topic).leave()
    Client().start().send(topic, *payloads).leave()


def retained_under(prefix):
    """What a new subscriber finds there."""
    reader = Client().start().listen(f"{prefix}/#", 1)
    reader.send(f"{prefix}/marker", END, qos=1).before_end()
    reader.leave()
    return {message.topic: message.payload.decode() for message in reader.messages if message.retain}
