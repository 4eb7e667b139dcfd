"""Wills, and the messages that say that a device is online."""

from clients import END, Client, properties, retained_under
from habit import QOS, ROOT, expect, expect_in_order, habit, numbers, until

STATUS = f"{ROOT}/device/status"


def device(lasting=False, **will):
    client = Client("device", lasting)
    client.will_set(STATUS, "offline", QOS, retain=True, **will)
    return client


def returns_online(is_noticed):
    watcher = Client().start().listen(STATUS)
    old = None
    for life in numbers(10):
        if old and is_noticed:
            old.crash()
        elif old:
            # It has lost power, so it does not answer the takeover with a new connection.
            old._reconnect_on_failure = False
        old = device().start().send(STATUS, f"online {life}", retain=True)
        until(lambda life=life: f"online {life}" in watcher.texts, f"birth {life}")
    old.send(STATUS, END)
    seen = watcher.before_end()
    expect(seen[-1] == "online 9", f"the watcher has seen {seen}")
    found = retained_under(f"{ROOT}/device")
    expect(found == {STATUS: "online 9"}, f"a new subscriber finds {found}")
    return seen


@habit()
def birth_and_will_with_a_quick_reconnect():
    """A device loses its connection, returns at once, and retains "online". No will comes after that, and each will comes once."""
    seen = returns_online(is_noticed=True)
    expect(seen[1::2] == ["offline"] * 9, f"the watcher has seen {seen}")


@habit()
def birth_and_will_after_a_reboot():
    """A device reboots, and takes over its old connection, which still looks open. Its status ends as "online"."""
    returns_online(is_noticed=False)


@habit()
def goodbye_and_no_will():
    """A device says "bye", disconnects, and soon starts again. Its will is never published."""
    watcher = Client().start().listen(STATUS)
    for life in numbers(10):
        device().start().send(STATUS, f"bye {life}", retain=True).leave()
    watcher.first(10)
    device().start().send(STATUS, END)
    expect("offline" not in watcher.before_end(), f"the watcher has seen {watcher.texts}")


@habit()
def last_words_before_the_will():
    """A device publishes 50 readings and crashes. All arrive, in order, and then its will."""
    watcher = Client().start().listen(f"{ROOT}/device/#")
    device().start().send(f"{ROOT}/device/readings", *numbers(50)).crash()
    expect_in_order(watcher.first(51), [*numbers(50), "offline"])


@habit(qos="1")
def will_of_a_frozen_device():
    """A device connects and then hangs, with its socket open. Its Keep Alive runs out, and its will is published and retained."""
    watcher = Client().start().listen(STATUS)
    frozen = device().dial(keepalive=2)
    expect_in_order(watcher.first(1), ["offline"])
    expect(retained_under(f"{ROOT}/device") == {STATUS: "offline"}, "the will is not retained")
    frozen.disconnect()


@habit(versions="5.0", qos="0 1")
def will_delay_hides_a_short_outage():
    """A device with a Will Delay Interval loses its connection, and returns in time. Nobody sees it offline."""
    watcher = Client().start().listen(STATUS)
    delay = properties("WILLMESSAGE", WillDelayInterval=1800)
    for _ in range(6):
        device(lasting=True, properties=delay).start().crash()
    device(lasting=True, properties=delay).start().send(STATUS, END)
    expect_in_order(watcher.before_end(), [])
