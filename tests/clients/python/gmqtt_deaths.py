"""gmqtt, while every node dies in turn: what a session holds is there on whatever node comes next.

gmqtt keeps nothing of what it has received, so what was not acknowledged may come again, with DUP: `firsts` leaves that out.
"""

from gmqtt import Message

from features import across_deaths, same, unique
from gmqtt_client import Client, until

KEPT = {"clean": False, "session_expiry_interval": 600}


def firsts(client):
    """The payloads without those that came again; one that comes again has DUP."""
    seen = {}
    for _, payload, _, more in client.messages:
        same(payload in seen and not more["dup"], False, f"{payload} comes again without DUP")
        seen.setdefault(payload)
    return list(seen)


@across_deaths("subscription with its options")
async def subscription(middle):
    topic = unique("options")
    async with Client(**KEPT) as client, Client(**KEPT) as other:
        await client.subscribe(topic, no_local=True, retain_as_published=True, subscription_identifier=7)
        await client.subscribe(f"{topic}/not")
        await client.unsubscribe(f"{topic}/not")
        await middle()
        await client.back()
        await other.back()
        await client.publish(topic, "own")
        await other.publish(f"{topic}/not", "no longer")
        await other.publish(topic, "of another", retain=True)
        await client.only(topic, "of another")
        came = client.messages[0][3]
        same((came["retain"], came["subscription_identifier"]), (1, [7]), "its options")
        await other.publish(topic, "", retain=True)


@across_deaths("retained message")
async def retained(middle):
    topic = unique("retained")
    async with Client(**KEPT) as publisher:
        for payload in ("old", "new"):
            await publisher.publish(f"{topic}/kept", payload, retain=True, content_type=payload)
        for payload in ("old", ""):
            await publisher.publish(f"{topic}/gone", payload, retain=True)
        await middle()
        await publisher.back()
        async with Client() as late:
            await late.subscribe(f"{topic}/#")
            await late.only(f"{topic}/kept", "new")
            same((late.messages[0][3]["retain"], late.messages[0][3]["content_type"]), (1, ["new"]), "as it was")
        await publisher.publish(f"{topic}/kept", "", retain=True)


@across_deaths("queued messages")
async def queued(middle):
    topic, large = unique("queued"), "x" * 500_000
    # Behind a message that is not acknowledged all others stay queued.
    async with Client(**KEPT, returns=False, withhold=True, receive_maximum=1) as subscriber, Client() as publisher:
        await subscriber.subscribe(topic)
        await publisher.publish(topic, "0", 1)
        await subscriber.payloads(1)
        await subscriber.drop()
        await publisher.publish(topic, "expired", message_expiry_interval=1)
        await publisher.publish(topic, "1", message_expiry_interval=600, user_property=[("k", "1"), ("k", "2")])
        await publisher.publish(topic, large)
        await middle()
        subscriber.messages.clear()
        subscriber.withhold = False
        same(await subscriber.again(), True, "session present")
        await subscriber.only(topic, "0", "1", large)
        first = subscriber.messages[1][3]
        same((first["user_property"], 0 < first["message_expiry_interval"][0] < 600),
             ([("k", "1"), ("k", "2")], True), "its properties")


@across_deaths("manual acknowledgement")
async def manual(middle):
    topic = unique("manual")
    async with Client(**KEPT, withhold=True) as subscriber:
        await subscriber.subscribe(topic, qos=1)
        async with Client() as publisher:
            await publisher.publish(topic, "0")
        await subscriber.payloads(1)
        await middle()
        await subscriber.back()
        await subscriber.payloads(2)
        same(firsts(subscriber), ["0"], "what came, again with DUP")
        subscriber.go_on.set()
        async with Client() as publisher:
            await publisher.publish(topic, "last")
        await until(lambda: subscriber.messages[-1][1] == "last", "the next one comes")


@across_deaths("will")
async def will(middle):
    topic = unique("will")
    async with Client(**KEPT) as watcher:
        await watcher.subscribe(topic)
        await Client(will=Message(topic, "gone", qos=2, content_type="text"), returns=False).connect()
        polite = Client(will=Message(topic, "said goodbye", qos=2), returns=False)
        await polite.connect()
        await polite.stop()
        await middle()
        await watcher.back()
        await watcher.payloads(1)
        same(watcher.messages[0][3]["content_type"], ["text"], "its property")
        async with Client() as fence:
            await fence.publish(topic, "fence")
        await until(lambda: watcher.messages[-1][1] == "fence", "the next one comes")
        same(firsts(watcher), ["gone", "fence"], "what came")


@across_deaths("will delay")
async def will_delay(middle):
    topic = unique("will")
    async with Client(**KEPT) as watcher:
        await watcher.subscribe(topic)
        client = Client(**KEPT, will=Message(topic, "gone", qos=2, will_delay_interval=600))
        await client.connect()
        await middle()
        await watcher.back()
        await client.back()
        await watcher.only(topic)
        watcher.messages.clear()
        await client.stop(reason=4, session_expiry_interval=0)
        same(await watcher.payloads(1), ["gone"], "the will, when its session ends")


@across_deaths("shared subscription")
async def shared(middle):
    topic = unique("shared")
    async with Client(**KEPT) as first, Client(**KEPT) as second, Client(**KEPT) as publisher:
        members = [first, second]
        for member in members:
            await member.subscribe(f"$share/group/{topic}")
        for number in range(20):
            await publisher.publish(topic, str(number))
        await middle()
        for client in (*members, publisher):
            await client.back()
        for number in range(20, 40):
            await publisher.publish(topic, str(number))

        def came():
            return sorted(int(payload) for member in members for payload in firsts(member))

        await until(lambda: len(came()) >= 40, "all came to somebody")
        same(came(), list(range(40)), "each to one member")


@across_deaths("topic alias to the broker")
async def alias(middle):
    topic = unique("alias")
    async with Client(**KEPT) as subscriber, Client() as publisher:  # only a clean session is offered aliases
        await subscriber.subscribe(f"{topic}/#")
        await publisher.publish(f"{topic}/1", "1", topic_alias=1)
        await publisher.publish("", "2", topic_alias=1)
        await subscriber.payloads(2)
        await middle()
        await subscriber.back()
        await until(lambda: len(publisher.connacks) > 1, "the publisher is back")
        # gmqtt reconnects without Clean Start, so it is offered no more aliases.
        same(publisher.connacks[-1][2]["topic_alias_maximum"], [0], "Topic Alias Maximum")
        await publisher.publish(f"{topic}/2", "3")
        await publisher.publish(f"{topic}/2", "4")
        await until(lambda: len(firsts(subscriber)) == 4, "all came")
        came = dict.fromkeys((name[len(topic) :], payload) for name, payload, _, _ in subscriber.messages)
        same(list(came), [("/1", "1"), ("/1", "2"), ("/2", "3"), ("/2", "4")], "under their topics")


@across_deaths("session expiry at DISCONNECT")
async def expiry(middle):
    ended, kept = Client(**KEPT), Client(clean=False, session_expiry_interval=1)
    await ended.connect()
    await kept.connect()
    await ended.stop(session_expiry_interval=0)
    await kept.stop(session_expiry_interval=600)
    await middle()
    same((await ended.again(), await kept.again()), (False, True), "present")
    await ended.stop()
    await kept.stop()


@across_deaths("response topic and correlation data")
async def request(middle):
    topic = unique("request")
    async with Client(**KEPT) as server, Client(**KEPT) as client:
        await server.subscribe(f"{topic}/call")
        await client.subscribe(f"{topic}/answer")
        await client.publish(f"{topic}/call", "6*7", response_topic=f"{topic}/answer", correlation_data=b"\0\xff1")
        await server.payloads(1)
        call = server.messages[0][3]
        await middle()
        await server.back()
        await client.back()
        await server.publish(call["response_topic"][0], "42", correlation_data=call["correlation_data"][0])
        await client.only(f"{topic}/answer", "42")
        same(client.messages[0][3]["correlation_data"], [b"\0\xff1"], "the answer's")


@across_deaths("publish while offline")
async def offline(middle):
    topic = unique("offline")
    async with Client(**KEPT) as subscriber, Client(**KEPT) as publisher:
        await subscriber.subscribe(topic)
        late = [str(number) for number in range(10)]

        def lost(*_):
            while late:
                publisher.gmqtt.publish(topic, late.pop(0), qos=2)

        publisher.gmqtt.on_disconnect = lost
        await middle()
        await subscriber.back()
        await publisher.back()
        await publisher.published()
        await until(lambda: len(firsts(subscriber)) == 10, "all came")
        same(sorted(firsts(subscriber)), list("0123456789"), "what came")


@across_deaths("versions mixed")
async def mixed(middle):
    name, topic = unique("mixed"), unique("mixed")
    async with Client(name, "3.1.1", clean=False) as old:
        await old.subscribe(topic)
    async with Client() as publisher:
        await publisher.publish(topic, "1", content_type="text")
    await middle()
    async with Client(name, **KEPT) as new:
        same(new.connacks[0][0], True, "session present in 5.0")
        await new.payloads(1)
        same(new.messages[0][3]["content_type"], ["text"], "a property of 5.0")
