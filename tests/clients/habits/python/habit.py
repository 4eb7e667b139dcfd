"""What the habits of paho share: their list, the broker and topics of this run, waiting and checking."""

import os
import time

HABITS = {}
HOST = "127.0.0.1"
PORT = int(os.environ.get("HABIT_PORT", "0"))
QOS = int(os.environ.get("HABIT_QOS", "0"))
IS_V5 = os.environ.get("HABIT_VERSION") == "5.0"
ROOT = os.environ.get("HABIT_ROOT")
PATIENCE = int(os.environ.get("HABIT_PATIENCE", "0"))


class Unexpected(Exception):
    """The habit did not get what it expects."""


def habit(versions="3.1.1 5.0", qos="0 1 2"):
    """The function's docstring says what it expects."""

    def register(function):
        HABITS[function.__name__] = versions, qos, function

    return register


def expect(holds, otherwise):
    if not holds:
        raise Unexpected(otherwise)


def comes_true(condition, progress=lambda: None):
    """Waits for the condition, and gives up when `progress` has stood still for too long."""
    last, since = progress(), time.monotonic()
    while not condition():
        if progress() != last:
            last, since = progress(), time.monotonic()
        if time.monotonic() - since > PATIENCE:
            return False
        time.sleep(0.002)
    return True


def until(condition, what, progress=lambda: None):
    expect(comes_true(condition, progress), f"waited in vain for {what}")


def numbers(count):
    return [str(number) for number in range(count)]


def expect_each_once(got, sent):
    lost, twice, others = len(set(sent) - set(got)), len(got) - len(set(got)), len(set(got) - set(sent))
    expect(not (lost or twice or others), f"of {len(sent)} messages, {lost} are missing and {twice} came again; {others} others came")


def expect_in_order(got, sent):
    expect_each_once(got, sent)
    for came, due in zip(got, sent, strict=True):
        expect(came == due, f"all {len(sent)} messages came, but {came} before {due}")
