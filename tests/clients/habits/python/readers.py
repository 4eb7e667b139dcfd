"""Readers that are slow, that publish too, or that acknowledge late."""

import queue
import time

from clients import END, Client, backlog, properties
from habit import QOS, ROOT, expect, expect_in_order, habit, numbers, until

JOBS, RESULTS = f"{ROOT}/jobs", f"{ROOT}/results"


@habit(qos="1 2")
def worker_of_a_backlog():
    """A worker publishes a result for each of 8,000 waiting jobs. All arrive once, in order, and its memory never holds half of them."""
    count = 8000
    backlog("worker", JOBS, [*numbers(count), END])
    office = Client().start().listen(RESULTS)
    worker, held, completed = Client("worker", lasting=True), [], []

    def work(job):
        worker.publish(RESULTS, job.payload, QOS)
        held.append(len(held) + 1 - len(completed))

    worker.on_publish = lambda *_: completed.append(1)
    worker.each_message(work).start()
    expect_in_order(office.before_end(), numbers(count))
    expect(max(held) < count / 2, f"it has held {max(held)} of {count} results, whose jobs it had acknowledged")


@habit()
def callback_that_blocks():
    """A callback blocks for three seconds while 1,000 messages are sent. They all arrive afterwards, in order, on the same connection."""

    def store(message):
        if not reader.texts:
            time.sleep(3)
        reader.note(message)

    reader = Client().each_message(store)
    reader.start().listen(JOBS)
    Client().start().send(JOBS, *numbers(1000), END)
    expect_in_order(reader.before_end(), numbers(1000))
    expect(len(reader.connacks) == 1, f"it has connected {len(reader.connacks)} times")


def acknowledges_in_batches(size, count, publishes=False):
    backlog("writer", JOBS, numbers(count))
    batch = []

    def collect(message):
        batch.append(message)
        if publishes:
            writer.publish(RESULTS, message.payload, QOS)
        if len(batch) == size:
            for stored in batch:
                writer.note(stored)
                writer.ack(stored.mid, stored.qos)
            batch.clear()

    writer = Client("writer", lasting=True, manual_ack=True).each_message(collect)
    expect_in_order(writer.start().first(count), numbers(count))


@habit(qos="1 2")
def acknowledge_in_small_batches():
    """A reader stores and acknowledges ten messages at a time. It gets through its backlog."""
    acknowledges_in_batches(10, 1000)


@habit(qos="1")
def acknowledge_in_large_batches():
    """A reader stores and acknowledges 500 messages at a time, and never fewer. It gets through its backlog."""
    acknowledges_in_batches(500, 4000)


@habit(qos="1")
def worker_that_acknowledges_in_batches():
    """A worker publishes a result for each job, and acknowledges 100 jobs at a time, never fewer. It gets through its backlog."""
    acknowledges_in_batches(100, 4000, publishes=True)


@habit(qos="1 2")
def acknowledge_on_a_timer():
    """A reader stores and acknowledges what it has, ten times a second, and publishes a count. It gets through its backlog."""
    backlog("writer", JOBS, [*numbers(1000), END])
    arrived = queue.SimpleQueue()
    writer = Client("writer", lasting=True, manual_ack=True).each_message(arrived.put).start()

    def flush():
        time.sleep(0.1)
        for _ in range(arrived.qsize()):
            writer.note(message := arrived.get())
            writer.ack(message.mid, message.qos)
        writer.publish(RESULTS, len(writer.texts), QOS)
        return END in writer.texts

    until(flush, "the last message", lambda: len(writer.texts))
    expect_in_order(writer.before_end(), numbers(1000))


@habit(qos="1")
def crash_before_the_acknowledgement():
    """A reader crashes with five messages that it has not acknowledged. It gets them again, in order, before newer ones."""
    backlog("writer", JOBS, numbers(5))
    writer = Client("writer", lasting=True, manual_ack=True).start()
    writer.first(5)
    writer.crash()
    Client().start().send(JOBS, "5", END)
    expect_in_order(Client("writer", lasting=True).start().before_end(), numbers(6))


@habit(versions="5.0", qos="1 2")
def one_message_at_a_time():
    """A small device has a Receive Maximum of 1. It never has a second message before it has acknowledged the first."""
    device = Client(manual_ack=True).start(properties=properties("CONNECT", ReceiveMaximum=1)).listen(JOBS)
    Client().start().send(JOBS, *numbers(30))
    for done in range(30):
        device.first(done + 1)
        # The answer to this comes behind whatever the broker has sent already.
        device.listen(f"{ROOT}/nothing")
        expect_in_order(device.texts, numbers(done + 1))
        device.ack(device.messages[done].mid, QOS)
