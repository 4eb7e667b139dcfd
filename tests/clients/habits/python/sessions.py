"""Sessions that last, and subscriptions that change."""

import time

from clients import END, Client, backlog, properties
from habit import QOS, ROOT, expect, expect_each_once, expect_in_order, habit, numbers, until

TOPIC = f"{ROOT}/orders"


@habit(qos="1 2")
def return_and_subscribe_again():
    """A client with a session returns, and subscribes in on_connect as always. It gets what it has missed once, in order."""
    backlog("shop", TOPIC, numbers(500))
    shop = Client("shop", lasting=True).start().listen(TOPIC)
    expect(shop.connacks[0].session_present, "its session is gone")
    Client().start().send(TOPIC, END)
    expect_in_order(shop.before_end(), numbers(500))


@habit(qos="1 2")
def wake_read_and_sleep():
    """A device on a battery wakes, reads its queue, disconnects, and is sent more. No command comes twice or is lost."""
    Client("valve", lasting=True).start().listen(TOPIC).leave()
    office = Client().start()
    for day in range(10):
        commands = [f"{day}.{number}" for number in range(5)]
        office.send(TOPIC, *commands)
        valve = Client("valve", lasting=True).start()
        valve.first(5)
        # paho acknowledges after the callback. So it has done that when it has read the answer to this report.
        valve.send(f"{ROOT}/report", "done").leave()
        expect_in_order(valve.texts, commands)


@habit()
def live_message_right_after_the_return():
    """A client resumes its session, and does not subscribe again. A message that is sent after its CONNACK reaches it."""
    Client("display", lasting=True).start().listen(TOPIC).leave()
    senders = [Client().start() for _ in range(3)]
    for turn in range(21):
        display = Client("display", lasting=True).start()
        senders[turn // 7].send(TOPIC, turn, END)
        expect_in_order(display.before_end(), [str(turn)])
        display.send(f"{ROOT}/report", "shown").leave()


@habit(qos="1")
def clean_start_forgets():
    """A client that had a session connects with paho's defaults. It gets neither its old queue nor messages of its old subscription."""
    backlog("shop", TOPIC, numbers(20))
    shop = Client("shop").start().listen(f"{ROOT}/marker")
    Client().start().send(TOPIC, "later").send(f"{ROOT}/marker", END)
    expect_in_order(shop.before_end(), [])


@habit(versions="5.0", qos="1")
def stale_command_expires():
    """Two commands wait for an absent device, and one expires. The device gets only the other."""
    Client("door", lasting=True).start().listen(TOPIC).leave()
    office = Client().start()
    office.send(TOPIC, "open", properties=properties("PUBLISH", MessageExpiryInterval=1))
    office.send(TOPIC, "lock", END, properties=properties("PUBLISH", MessageExpiryInterval=3600))
    # The device sleeps.
    time.sleep(5)
    expect_in_order(Client("door", lasting=True).start().before_end(), ["lock"])


@habit(qos="0 1")
def publish_right_after_suback():
    """A program waits for its SUBACK, and then publishes through another connection. None of 300 such messages is lost."""
    clients, sent = [Client().start() for _ in range(3)], []
    pairs = [(reader, writer) for reader in clients for writer in clients if reader is not writer]
    for reader, writer in pairs:
        turns = iter(range(len(sent), len(sent) + 50))

        def subscribe_to_next(reader=reader, turns=turns):
            if (turn := next(turns, None)) is not None:
                reader.subscribe(f"{TOPIC}/{turn}", QOS)

        def publish(*_, writer=writer, go_on=subscribe_to_next):
            writer.publish(f"{TOPIC}/{len(sent)}", len(sent), QOS)
            sent.append(str(len(sent)))
            go_on()

        goal, reader.on_subscribe = len(sent) + 50, publish
        subscribe_to_next()
        until(lambda goal=goal: len(sent) == goal, "50 SUBACKs", lambda: len(sent))
        # The oldest of these subscriptions has long been known everywhere.
        ends = reader.texts.count(END)
        writer.send(f"{TOPIC}/{goal - 50}", END)
        until(lambda reader=reader, ends=ends: reader.texts.count(END) > ends, "the last message")
    expect_each_once([text for client in clients for text in client.texts if text != END], sent)


@habit()
def switch_the_channel():
    """A viewer unsubscribes from one topic and subscribes to the next. After the answers it gets the new one only."""
    viewer, camera = Client().start().listen(f"{TOPIC}/0"), Client().start()
    for channel in range(1, 21):
        viewer.answered(viewer.unsubscribe(f"{TOPIC}/{channel - 1}")).listen(f"{TOPIC}/{channel}")
        camera.send(f"{TOPIC}/{channel - 1}", f"old {channel}").send(f"{TOPIC}/{channel}", channel - 1)
        expect_in_order(viewer.first(channel), numbers(channel))
    camera.send(f"{TOPIC}/20", END)
    expect_in_order(viewer.before_end(), numbers(20))


@habit(qos="0 1")
def overlapping_filters():
    """A client subscribes to a topic, and to a wildcard that covers it. Its callback runs once for each message."""
    reader = Client().start().listen(f"{TOPIC}/#").listen(f"{TOPIC}/urgent")
    Client().start().send(f"{TOPIC}/urgent", *numbers(10), END)
    expect_in_order(reader.before_end(), numbers(10))


@habit()
def workers_share_a_subscription():
    """Three workers share a subscription. Each of 600 jobs goes to one of them, and each worker gets some."""
    workers = [Client().start().listen(f"$share/{ROOT}/{TOPIC}") for _ in range(3)]
    Client().start().send(TOPIC, *numbers(600))

    def done():
        return [text for worker in workers for text in worker.texts]

    until(lambda: len(done()) >= 600, "600 jobs", lambda: len(done()))
    expect_each_once(done(), numbers(600))
    expect(all(worker.texts for worker in workers), f"the workers got {[len(worker.texts) for worker in workers]} jobs")
