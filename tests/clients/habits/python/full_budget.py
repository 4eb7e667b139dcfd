"""A subscriber that is away until the disk budget is full."""

import socket

from clients import END, Client
from habit import QOS, ROOT, expect, expect_in_order, habit, numbers, until

TOPIC = f"{ROOT}/photos"
# Together they are three times the budget.
COUNT = 300
PADDING = " " * (10 << 10)


def publish_until_it_waits(camera):
    """Returns paho's receipts when some stay open, although the broker has answered later requests."""
    receipts = [camera.publish(TOPIC, number + PADDING, QOS) for number in numbers(COUNT)]
    completed, rounds = 0, 0
    # A handshake at QoS 2 takes two round trips, and paho sends the next message after that.
    while rounds < 4:
        camera.answered(camera.unsubscribe(f"{ROOT}/nothing"))
        before, completed = completed, sum(receipt.is_published() for receipt in receipts)
        rounds = rounds + 1 if completed == before else 0
    expect(completed < COUNT, f"all {COUNT} messages were acknowledged, although there is room for a third of them")
    return receipts


def expect_all(reader):
    expect_in_order([text.rstrip() for text in reader.before_end()], numbers(COUNT))


@habit(qos="1 2")
def full_budget_while_the_archive_is_away():
    """A camera publishes three times the budget while its archive is away. It waits, and stays connected. When the archive is back, each
    message is acknowledged, and reaches the archive and a viewer once, in order."""
    Client("archive", lasting=True).start().listen(TOPIC).leave()
    viewer, camera = Client().start().listen(TOPIC), Client().start()
    receipts = publish_until_it_waits(camera)
    archive = Client("archive", lasting=True).start()
    camera.publish(TOPIC, END, QOS)
    expect_all(archive)
    expect_all(viewer)
    until(lambda: all(receipt.is_published() for receipt in receipts), "the last acknowledgements")
    expect(len(camera.connacks) == 1, f"the camera has connected {len(camera.connacks)} times")


@habit(qos="2")
def full_budget_and_a_broken_connection():
    """The camera has a session, and its connection breaks while it waits. paho resends what is open. When the archive is back, it gets
    each message once, in order."""
    Client("archive", lasting=True).start().listen(TOPIC).leave()
    camera = Client("camera", lasting=True).start()
    publish_until_it_waits(camera)
    camera.socket().shutdown(socket.SHUT_RDWR)
    until(lambda: len(camera.connacks) == 2, "the second CONNACK")
    archive = Client("archive", lasting=True).start()
    camera.answered(camera.unsubscribe(f"{ROOT}/nothing")).publish(TOPIC, END, QOS)
    expect_all(archive)
