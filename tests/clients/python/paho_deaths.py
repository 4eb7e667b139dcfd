"""paho, while every node dies in turn: what a session holds is there on whatever node comes next."""

from features import WEBSOCKET_PORT, across_deaths, same, unique
from paho_client import Client, eventually, options, properties

KEPT = {"clean": False, "SessionExpiryInterval": 600}
RETURNS = {**KEPT, "returns": True}


def back(*clients):
    """Each lost its connection while the nodes died, and has its session again."""
    for client in clients:
        client.wait(lambda client=client: len(client.connacks) > 1, f"{client.name} is back")
        same(all(present for present, *_ in client.connacks[1:]), True, f"{client.name}: session present")


@across_deaths("subscription with its options")
def subscription(middle):
    topic = unique("options")
    with Client(**RETURNS) as client, Client(**RETURNS) as other:
        client.subscribe(topic, options(no_local=True, as_published=True), identifier=7)
        client.subscribe(f"{topic}/not")
        client.unsubscribe(f"{topic}/not")
        middle()
        back(client, other)
        client.publish(topic, "own")
        other.publish(f"{topic}/not", "no longer")
        other.publish(topic, "other's", retain=True)
        came = client.take(1)[0]
        same((came.payload, came.retain, came.properties.SubscriptionIdentifier), (b"other's", True, [7]), "what came")
        client.only(topic, "other's")
        other.publish(topic, "", retain=True)


@across_deaths("retained message")
def retained(middle):
    topic = unique("retained")
    with Client(**RETURNS) as publisher:
        publisher.publish(f"{topic}/kept", "old", retain=True)
        publisher.publish(f"{topic}/kept", "new", retain=True, UserProperty=[("k", "1"), ("k", "2")])
        publisher.publish(f"{topic}/gone", "old", retain=True)
        publisher.publish(f"{topic}/gone", "", retain=True)
        middle()
        back(publisher)
        with Client() as late:
            late.subscribe(f"{topic}/#")
            late.only(f"{topic}/kept", "new")
            came = late.messages[0]
            same((came.retain, came.properties.UserProperty), (True, [("k", "1"), ("k", "2")]), "as it was")
        publisher.publish(f"{topic}/kept", "", retain=True)


@across_deaths("queued messages")
def queued(middle):
    topic, large = unique("queued"), "x" * 500_000
    with Client(**KEPT, manual=True, ReceiveMaximum=1) as subscriber, Client() as publisher:
        subscriber.subscribe(topic)
        # Behind a message that is not acknowledged all others stay queued.
        publisher.publish(topic, "0", qos=1)
        subscriber.take(1)
        subscriber.stop()
        publisher.publish(topic, "expired", MessageExpiryInterval=1)
        publisher.publish(topic, "1", MessageExpiryInterval=600, ContentType="text", UserProperty=[("k", "1"), ("k", "2")])
        publisher.publish(topic, large)
        publisher.publish(topic, "3", qos=1)
        middle()
        subscriber.paho.manual_ack_set(False)
        subscriber.messages.clear()
        same(subscriber.again(), True, "session present")
        subscriber.only(topic, "0", "1", large, "3")
        first = subscriber.messages[1].properties
        same((first.ContentType, first.UserProperty), ("text", [("k", "1"), ("k", "2")]), "properties")
        same(0 < first.MessageExpiryInterval < 600, True, "remaining expiry")


@across_deaths("manual acknowledgement")
def manual(middle):
    topic = unique("manual")
    with Client(**RETURNS, manual=True) as subscriber, Client() as publisher:
        subscriber.subscribe(topic, 1)
        for number in range(3):
            publisher.publish(topic, str(number))
        first = subscriber.take(3)
        subscriber.paho.ack(first[0].mid, 1)
        subscriber.subscribe(unique("fence"))
        middle()
        back(subscriber)
        subscriber.take(5)
        eventually(lambda: len(subscriber.messages) % 2 == 1, "whole deliveries came")
        for place in (1, 2):
            came = {(m.mid, m.dup) for m in subscriber.messages[3:] if m.payload == first[place].payload}
            same(came, {(first[place].mid, True)}, "again, with the same identifier and DUP")
        same([m.payload for m in subscriber.messages].count(b"0"), 1, "the acknowledged one")
        for message in first[1:]:
            subscriber.paho.ack(message.mid, 1)
        with Client() as publisher:
            publisher.publish(topic, "last")
        eventually(lambda: subscriber.messages[-1].payload == b"last", "the next one comes")


@across_deaths("receive maximum of the client")
def window(middle):
    topic = unique("window")
    with Client(**RETURNS, manual=True, ReceiveMaximum=3) as subscriber, Client() as publisher:
        subscriber.subscribe(topic, 1)
        for number in range(10):
            publisher.publish(topic, str(number))
        subscriber.take(3)
        middle()
        back(subscriber)
        subscriber.take(6)
        subscriber.subscribe(unique("fence"))
        same({m.payload for m in subscriber.messages}, {b"0", b"1", b"2"}, "before anything is acknowledged")
        acknowledged = set()

        def go_on():
            for message in list(subscriber.messages):
                if message.payload not in acknowledged:
                    acknowledged.add(message.payload)
                    subscriber.paho.ack(message.mid, 1)
            return len(acknowledged) == 10

        eventually(go_on, "all came")
        firsts = list(dict.fromkeys(m.payload.decode() for m in subscriber.messages))
        same(firsts, list("0123456789"), "all in order")


@across_deaths("will")
def will(middle):
    topic = unique("will")
    with Client(**RETURNS) as watcher:
        watcher.subscribe(topic)
        more = properties("WILLMESSAGE", ContentType="text")
        Client(will={"topic": topic, "payload": "gone", "qos": 2, "properties": more})
        Client(will={"topic": topic, "payload": "said goodbye", "qos": 2}).stop()
        middle()
        back(watcher)
        same(watcher.take(1)[0].properties.ContentType, "text", "its property")
        watcher.only(topic, "gone")


@across_deaths("will delay")
def will_delay(middle):
    topic = unique("will")
    with Client(**RETURNS) as watcher:
        watcher.subscribe(topic)
        delay = properties("WILLMESSAGE", WillDelayInterval=600)
        with Client(**RETURNS, will={"topic": topic, "payload": "gone", "qos": 2, "properties": delay}) as client:
            middle()
            back(watcher, client)
            watcher.only(topic)
            watcher.messages.clear()
            # The end of its session ends the delay too [MQTT-3.1.3-9].
            client.stop(reason=0x04, SessionExpiryInterval=0)
            same(watcher.payloads(1), ["gone"], "the will, when its session ends")


@across_deaths("shared subscription")
def shared(middle):
    topic, group = unique("shared"), unique("group")
    with Client(**RETURNS) as first, Client(**RETURNS) as second, Client(**RETURNS) as publisher:
        members = [first, second]
        for member in members:
            member.subscribe(f"$share/{group}/{topic}")
        for number in range(20):
            publisher.publish(topic, str(number), wait=False)
        middle()
        back(*members, publisher)
        for number in range(20, 40):
            publisher.publish(topic, str(number))
        came = lambda: sorted(int(m.payload) for member in members for m in member.messages)
        eventually(lambda: len(came()) >= 40, "all came to somebody")
        same(came(), list(range(40)), "each came once")


@across_deaths("topic alias to the broker")
def alias(middle):
    topic = unique("alias")
    with Client(**RETURNS) as subscriber, Client(returns=True) as publisher:  # only a clean session is offered aliases
        subscriber.subscribe(f"{topic}/#")
        publisher.publish(f"{topic}/1", "1", TopicAlias=1)
        publisher.publish("", "2", TopicAlias=1)
        middle()
        back(subscriber)
        publisher.wait(lambda: len(publisher.connacks) > 1, "the publisher is back")
        # Aliases end with their connection [MQTT-3.3.2-7].
        publisher.publish(f"{topic}/2", "3", TopicAlias=1)
        publisher.publish("", "4", TopicAlias=1)
        came = [(m.topic[len(topic) :], m.payload.decode()) for m in subscriber.take(4)]
        same(came, [("/1", "1"), ("/1", "2"), ("/2", "3"), ("/2", "4")], "under their topics")


@across_deaths("session expiry at DISCONNECT")
def expiry(middle):
    ended, kept = Client(**KEPT), Client(clean=False, SessionExpiryInterval=1)
    ended.stop(SessionExpiryInterval=0)
    kept.stop(SessionExpiryInterval=600)
    middle()
    same((ended.again(), kept.again()), (False, True), "present")
    ended.stop()
    kept.stop()


@across_deaths("assigned client identifier")
def assigned(middle):
    topic = unique("assigned")
    with Client("", **KEPT) as client:
        name = client.connack().AssignedClientIdentifier
        client.subscribe(topic)
        middle()
    with Client(name, **KEPT) as client:
        same(client.connacks[0][0], True, "present")
        client.publish(topic, "1")
        client.only(topic, "1")


@across_deaths("response topic and correlation data")
def request(middle):
    topic = unique("request")
    with Client(**RETURNS) as server, Client(**RETURNS) as client:
        server.subscribe(f"{topic}/call")
        client.subscribe(f"{topic}/answer")
        client.publish(f"{topic}/call", "6*7", ResponseTopic=f"{topic}/answer", CorrelationData=b"\0\xff1")
        call = server.take(1)[0].properties
        middle()
        back(server, client)
        server.publish(call.ResponseTopic, "42", CorrelationData=call.CorrelationData)
        client.only(f"{topic}/answer", "42")
        same(client.messages[0].properties.CorrelationData, b"\0\xff1", "the answer's")


@across_deaths("publish while offline")
def offline(middle):
    topic = unique("offline")
    with Client(**RETURNS) as subscriber, Client(**KEPT) as publisher:
        subscriber.subscribe(topic)
        publisher.publish(topic, "0")
        publisher.stop()
        for number in range(1, 10):
            publisher.publish(topic, str(number), wait=False)
        middle()
        publisher.again()
        back(subscriber)
        same(sorted(subscriber.payloads(10)), list("0123456789"), "what came")
        publisher.publish(topic, "last")
        same(subscriber.payloads(11)[-1], "last", "after them")


@across_deaths("versions mixed")
def mixed(middle):
    name, topic = unique("mixed"), unique("mixed")
    with Client(name, "3.1.1", clean=False) as old:
        old.subscribe(topic)
        old.stop()
    with Client() as publisher:
        publisher.publish(topic, "1", ContentType="text")
    middle()
    with Client(name, **KEPT) as new:
        same(new.connacks[0][0], True, "session present in 5.0")
        same(new.take(1)[0].properties.ContentType, "text", "a property of 5.0")


@across_deaths("WebSocket")
def websocket(middle):
    topic, over = unique("websocket"), {**RETURNS, "transport": "websockets", "port": WEBSOCKET_PORT}
    with Client(**over) as subscriber, Client(**over) as publisher:
        subscriber.subscribe(topic)
        for number in range(20):
            publisher.publish(topic, str(number), wait=False)
        middle()
        back(subscriber, publisher)
        for number in range(20, 40):
            publisher.publish(topic, str(number))
        same(sorted(map(int, subscriber.payloads(40))), list(range(40)), "each came once")
        publisher.publish(topic, "last")
        same(subscriber.payloads(41)[-1], "last", "after them")
