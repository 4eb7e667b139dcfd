"""Many messages at once, and large ones."""

import random
import threading

from clients import END, Client
from habit import QOS, ROOT, expect, expect_each_once, expect_in_order, habit, numbers

TOPIC = f"{ROOT}/data"


@habit()
def burst_in_a_loop():
    """A script publishes 3,000 rows without a wait. Each arrives once, in order."""
    reader = Client().start().listen(TOPIC)
    Client().start().send(TOPIC, *numbers(3000), END)
    expect_in_order(reader.before_end(), numbers(3000))


@habit(qos="1 2")
def readings_gathered_while_offline():
    """A logger has published 3,000 readings before it could connect, and paho sends them all at CONNACK. Each arrives once, in order."""
    reader = Client().start().listen(TOPIC)
    logger = Client("logger")
    for reading in *numbers(3000), END:
        logger.publish(TOPIC, reading, QOS)
    logger.start()
    expect_in_order(reader.before_end(), numbers(3000))
    expect(len(logger.connacks) == 1, f"it has connected {len(logger.connacks)} times")


@habit()
def threads_share_a_client():
    """Four threads publish through one client. Each message arrives once."""
    reader, client = Client().start().listen(TOPIC), Client().start()
    sent = [[f"{thread}.{number}" for number in range(200)] for thread in range(4)]
    threads = [threading.Thread(target=client.send, args=(TOPIC, *payloads)) for payloads in sent]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    client.send(TOPIC, END)
    expect_each_once(reader.before_end(), [text for payloads in sent for text in payloads])


def expect_file(reader, file):
    got = b"".join(message.payload for message in reader.messages[: len(reader.before_end())])
    expect(got == file, f"the {len(got)} bytes that came differ from the {len(file)} of the file")


@habit()
def file_in_chunks():
    """A file of 4 MiB is published in chunks of 16 KiB, and its sender disconnects. The chunks add up to the file."""
    reader, file = Client().start().listen(TOPIC), random.randbytes(4 << 20)
    Client().start().send(TOPIC, *(file[at : at + (16 << 10)] for at in range(0, len(file), 16 << 10)), END).leave()
    expect_file(reader, file)


@habit()
def firmware_that_the_device_pulls():
    """A device asks for each chunk of its firmware when it has the one before. The chunks add up to the file."""
    file, size = random.randbytes(200 << 10), 4 << 10
    server, device = Client(), Client()
    server.each_message(lambda asked: server.publish(TOPIC, file[int(asked.payload) * size :][:size] or END, QOS))
    server.start().listen(f"{ROOT}/next")

    def take(chunk):
        device.note(chunk)
        if chunk.payload != END.encode():
            device.publish(f"{ROOT}/next", len(device.messages), QOS)

    device.each_message(take).start().listen(TOPIC).publish(f"{ROOT}/next", 0, QOS)
    expect_file(device, file)


@habit()
def photo_in_one_message():
    """A camera publishes 5 MiB in one message, and then a small one. The photo arrives whole, and first."""
    reader, photo = Client().start().listen(TOPIC), random.randbytes(5 << 20)
    Client().start().send(TOPIC, photo, END)
    expect_file(reader, photo)
