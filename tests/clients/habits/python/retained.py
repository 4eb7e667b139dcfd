"""Retained messages."""

import itertools
import threading
import time

from clients import END, Client, retained_under
from habit import QOS, ROOT, expect, expect_each_once, expect_in_order, habit, numbers, until

STATE = f"{ROOT}/state"


@habit()
def set_clear_and_subscribe():
    """A client retains two values, clears one and subscribes, without a wait between them. It finds only the other."""
    for turn in range(10):
        client = Client().start()
        client.publish(f"{STATE}/{turn}/kept", "kept", QOS, retain=True)
        client.publish(f"{STATE}/{turn}/cleared", "cleared", QOS, retain=True)
        client.publish(f"{STATE}/{turn}/cleared", None, QOS, retain=True)
        client.listen(f"{STATE}/{turn}/#").send(f"{STATE}/{turn}/marker", END)
        client.before_end()
        # A broker may pass QoS 2 on only at its PUBREL, and so after the SUBSCRIBE. What counts is the picture that the client ends with.
        picture = {message.topic: message.payload for message in client.messages}
        expect_in_order([value.decode() for value in picture.values() if value], ["kept", END])
        client.leave()


@habit(qos="1 2")
def set_here_and_read_there():
    """A value is retained and acknowledged. A client that subscribes next gets that value, never the one before."""
    writer = Client().start()
    for value in numbers(20):
        writer.send(STATE, value, retain=True)
        reader = Client().start().listen(STATE)
        expect_in_order(reader.first(1), [value])
        reader.leave()


@habit()
def last_value_wins():
    """A slider retains 300 values on one topic, as fast as it can. Afterwards a new subscriber finds the last one."""
    watcher = Client().start().listen(f"{STATE}/slider")
    Client().start().send(f"{STATE}/slider", *numbers(300), END, retain=True)
    expect_in_order(watcher.before_end(), numbers(300))
    found = retained_under(STATE)
    expect(found == {f"{STATE}/slider": END}, f"it has found {found}")


def in_the_background(step):
    def repeat():
        for number in itertools.count():
            step(number)
            time.sleep(0.002)

    threading.Thread(target=repeat, daemon=True).start()


@habit()
def retained_before_live():
    """A dashboard subscribes to 2,000 retained topics while newer values flow. It gets all 2,000, and none after a newer value."""
    count = 2000
    plant = Client().start().listen(f"{ROOT}/stored")
    for number in range(count):
        plant.publish(f"{STATE}/{number}", "old", QOS, retain=True)
    plant.send(f"{ROOT}/stored", END).before_end()
    in_the_background(lambda number: plant.send(f"{STATE}/{number * 7 % count}", "new"))
    for _ in range(3):
        dashboard = Client().start().listen(f"{STATE}/#")
        until(lambda texts=dashboard.texts: texts.count("old") >= count and "new" in texts, "all retained messages and a live one")
        dashboard.leave()
        updated, stale = set(), 0
        for message in dashboard.messages:
            stale += message.retain and message.topic in updated
            updated.add(message.topic)
        expect(not stale, f"on {stale} topics the old value came after a newer one")


@habit()
def late_joiner_of_a_counter():
    """Clients join while a retained counter runs. Each sees it go up one by one from the retained value, without a gap or a step back."""
    meter = Client().start()
    in_the_background(lambda number: meter.send(STATE, number, retain=True))
    for _ in range(12):
        joiner = Client().start().listen(STATE)
        seen = [int(text) for text in joiner.first(10)]
        joiner.leave()
        expect(len(seen) >= 10 and seen == list(range(seen[0], seen[0] + len(seen))), f"it has seen {seen[:20]}")


@habit()
def discovery():
    """A hub subscribes to the state of each device whose retained description it gets. It learns all 200 states, each once."""
    devices = Client().start().listen(f"{ROOT}/stored")
    for number in numbers(200):
        devices.publish(f"{STATE}/{number}", number, QOS, retain=True)
        devices.publish(f"{ROOT}/config/{number}", f"{STATE}/{number}", QOS, retain=True)
    devices.send(f"{ROOT}/stored", END).before_end()
    hub = Client()
    hub.message_callback_add(f"{ROOT}/config/+", lambda client, _, message: client.subscribe(message.payload.decode(), QOS))
    hub.start().listen(f"{ROOT}/config/+")
    expect_each_once(hub.first(200), numbers(200))


@habit()
def subscribe_again_to_poll():
    """A client reads a retained value by subscribing to it again and again. It gets the value once for each SUBSCRIBE."""
    Client().start().send(STATE, "on", qos=1, retain=True)
    poller = Client().start()
    for turn in range(1, 11):
        poller.listen(STATE).first(turn)
    got = poller.send(STATE, END).before_end()
    expect(got == ["on"] * 10, f"10 SUBSCRIBEs have brought {got}")
