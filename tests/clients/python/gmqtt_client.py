"""One gmqtt client with what its callbacks were told, each wait with a deadline.

gmqtt keeps a sender's state and sends it again; of a receiver's it keeps none, so after a death a message may come again, with
DUP. It has no callback for a PUBACK: `published` waits until it holds nothing that is not acknowledged.
"""

import asyncio
import logging

from gmqtt import Client as Gmqtt
from gmqtt import Message
from gmqtt.mqtt.constants import MQTTv50, MQTTv311

from features import HOST, LIMIT, PORT, same, unique

TRIES = 10  # a CONNECT that races another of its client id through a slower node is closed: a living client tries again
UNLIMITED, NONE = -1, -2  # reconnect_retries: with 0 gmqtt tries once
VERSIONS = {"3.1.1": MQTTv311, "5.0": MQTTv50}


class _Pings(logging.Handler):
    """Counts what gmqtt logs of PINGRESP: it has no callback for it."""

    count = 0

    def emit(self, record):
        if "PINGRESP" in record.getMessage():
            self.count += 1


class Client:
    """Not connected yet: `async with` connects and ends it."""

    def __init__(self, name=None, version="5.0", clean=True, will=None, keep_alive=30, login=None, withhold=False, returns=True,
                 answer=None, **properties):
        self.name = name or unique("gmqtt")
        self.version, self.keep_alive = version, keep_alive
        self.connacks, self.messages, self.granted, self.ended, self.losses = [], [], {}, {}, []
        self.go_on = asyncio.Event()
        self.answer, self.withhold = answer, withhold
        self.pings = _Pings()
        logger = logging.Logger(self.name, logging.DEBUG)
        logger.addHandler(self.pings)
        optimistic = not withhold and answer is None
        self.gmqtt = Gmqtt(self.name, clean_session=clean, will_message=will, optimistic_acknowledgement=optimistic,
                           logger=logger, **properties)
        self.gmqtt.set_config({"reconnect_delay": 0.2, "reconnect_retries": UNLIMITED if returns else NONE})
        self.gmqtt.on_connect = lambda _client, present, code, more: self.connacks.append((bool(present), code, more))
        self.gmqtt.on_message = self._on_message
        self.gmqtt.on_subscribe = lambda _client, mid, codes, _more: self.granted.update({mid: list(codes)})
        self.gmqtt.on_unsubscribe = lambda _client, mid, codes: self.ended.update({mid: list(codes)})
        self.gmqtt.on_disconnect = lambda _client, packet, *_: self.losses.append(bytes(packet))
        if login:
            self.gmqtt.set_auth_credentials(*login)

    async def _on_message(self, _client, topic, payload, qos, properties):
        self.messages.append((topic, payload.decode(), qos, properties))
        if self.withhold:
            await self.go_on.wait()
        return self.answer(payload) if self.answer else 0

    async def connect(self):
        """Connects and waits for CONNACK: whether the session was present."""
        count = len(self.connacks)
        for _ in range(TRIES):
            losses = len(self.losses)
            connecting = asyncio.ensure_future(
                self.gmqtt.connect(HOST, PORT, keepalive=self.keep_alive, version=VERSIONS[self.version])
            )
            await until(lambda: connecting.done() or len(self.losses) > losses, "CONNECT is answered")
            if connecting.done():
                connecting.result()  # raises what refused it
                break
            connecting.cancel()
            del self.losses[losses:]
        await until(lambda: len(self.connacks) > count, "CONNACK comes")
        return self.connacks[-1][0]

    def connack(self, name):
        """A property of the last CONNACK."""
        return self.connacks[-1][2].get(name, [None])[0]

    async def again(self):
        """Connects once more: whether the session was present."""
        self.gmqtt._clean_session = False
        return await self.connect()

    async def subscribe(self, *subscriptions, **more):
        """Subscribes in one packet: the reason codes."""
        what = subscriptions[0] if isinstance(subscriptions[0], str) else list(subscriptions)
        mid = self.gmqtt.subscribe(what, **({"qos": 2} | more if isinstance(what, str) else more))
        await until(lambda: mid in self.granted, "SUBACK comes")
        # The identifier is free again now.
        return self.granted.pop(mid)

    async def unsubscribe(self, topics):
        mid = self.gmqtt.unsubscribe(topics)
        await until(lambda: mid in self.ended, "UNSUBACK comes")
        return self.ended.pop(mid)

    async def publish(self, topic, payload="", qos=2, **more):
        """Publishes, and waits until all handshakes are complete."""
        self.gmqtt.publish(topic, payload, qos=qos, **more)
        await self.published()

    async def published(self):
        await asyncio.wait_for(self.gmqtt._persistent_storage.wait_empty(), LIMIT)

    async def payloads(self, count):
        """Waits for so many messages in all: their payloads."""
        # Each message has the whole limit, so that the machine's speed does not count.
        while (came := len(self.messages)) < count:
            await until(lambda: len(self.messages) > came, lambda: f"{count} messages come ({came} did)")
        return [payload for _, payload, _, _ in self.messages]

    async def only(self, topic, *expected):
        """Exactly these payloads came, in this order: what is published to `topic` now comes next."""
        async with Client() as fence:
            await fence.publish(topic, "fence")
        same(await self.payloads(len(expected) + 1), [*expected, "fence"], "what came")

    async def back(self):
        """It lost its connection while the nodes died, and has its session again."""
        await until(lambda: len(self.connacks) > 1, f"{self.name} is back")
        same(all(present for present, *_ in self.connacks[1:]), True, f"{self.name}: session present")

    async def stop(self, reason=0, **more):
        """DISCONNECT."""
        await self.gmqtt.disconnect(reason_code=reason, **more)

    async def drop(self):
        """The connection is gone without DISCONNECT."""
        count = len(self.losses)
        self.gmqtt._connection._transport.abort()
        await until(lambda: len(self.losses) > count, "the connection is lost")

    async def __aenter__(self):
        await self.connect()
        return self

    async def __aexit__(self, *_):
        self.go_on.set()
        try:
            await self.gmqtt.disconnect()
        except OSError:
            pass  # it was gone already


async def until(condition, what):
    """Waits until a condition is true."""
    deadline = asyncio.get_running_loop().time() + LIMIT
    while not condition():
        if asyncio.get_running_loop().time() > deadline:
            raise AssertionError(f"waited in vain until {what if isinstance(what, str) else what()}")
        await asyncio.sleep(0.01)


async def seconds_pass(seconds):
    """Waits so many seconds of the broker's clock: until a session of that expiry ends, which publishes its will."""
    topic = unique("seconds")
    async with Client() as watcher:
        await watcher.subscribe(topic)
        will = Message(topic, "", qos=1, will_delay_interval=600)
        client = Client(will=will, returns=False, session_expiry_interval=seconds)
        await client.connect()
        await client.drop()
        await watcher.payloads(1)
