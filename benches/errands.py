"""Everyday jobs of a program or a shell script, which a steady load does not show. Each returns the seconds that its user waits."""

import secrets
import socket
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from subprocess import DEVNULL, PIPE
from typing import NamedTuple, Self

from brokers import HOST, BenchError, Broker, Mosquitto
from devices import PATIENCE, PUBLISH, packet, text

MANY = 50_000

# Messages of one write. A publisher at QoS 1 waits for their acknowledgements.
AT_ONCE = 500

# A file is sent in so many chunks, of so many bytes.
CHUNKS, CHUNK_BYTES = 40, 256_000


class Ports(NamedTuple):
    """In a cluster, these are on different nodes."""

    publisher: int
    subscriber: int


class Errand(NamedTuple):
    title: str
    run: Callable[[Ports], float]


class Client:
    """Speaks MQTT 3.1.1, and waits for each answer."""

    def __init__(self, port: int, session: str = "") -> None:
        self.socket = socket.create_connection((HOST, port), PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.answers = self.socket.makefile("rb")
        flags = b"\0" if session else b"\2"
        self.socket.sendall(packet(0x10, text("MQTT") + b"\4" + flags + b"\0\0" + text(session or new_name())))
        if self.read()[1][1]:
            raise BenchError("a client is refused")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self.socket, self.answers:
            self.socket.sendall(b"\xe0\0")

    def read(self) -> tuple[int, bytes]:
        """The first byte and the body of the next packet."""
        if len(head := self.answers.read(2)) < 2:
            raise BenchError("a client was closed")
        length, digit, shift = head[1] & 127, head[1], 7
        while digit > 127:
            digit = self.answers.read(1)[0]
            length, shift = length | (digit & 127) << shift, shift + 7
        return head[0], self.answers.read(length)

    def subscribe(self, topic_filter: str, qos: int) -> None:
        self.socket.sendall(packet(0x82, b"\0\1" + text(topic_filter) + bytes([qos])))
        self.read()

    def take_message(self) -> None:
        """Skips the acknowledgements before it."""
        first, body = self.read()
        while first >> 4 != PUBLISH:
            first, body = self.read()
        if first & 6:
            start = 2 + int.from_bytes(body[:2])
            self.socket.sendall(b"\x40\2" + body[start : start + 2])


def new_name() -> str:
    return secrets.token_hex(6)


def publish_packet(topic: str, payload: bytes, packet_id: int = 0, retain: bool = False) -> bytes:
    """It has QoS 1 if it has a packet id."""
    if packet_id:
        return packet(0x32 + retain, text(topic) + packet_id.to_bytes(2) + payload)
    return packet(0x30 + retain, text(topic) + payload)


def seconds_of(work: Callable[[], object]) -> float:
    begun = time.perf_counter()
    work()
    return time.perf_counter() - begun


def publish_many(port: int, prefix: str, qos: int, retain: bool = False) -> float:
    """Publishes to MANY topics, until the broker has acknowledged a last message. The packets are made before the clock starts."""
    packets = [publish_packet(f"{prefix}/{at // 100}/{at}", bytes(64), qos * (at % AT_ONCE + 1), retain) for at in range(MANY)]
    writes = [b"".join(packets[first : first + AT_ONCE]) for first in range(0, MANY, AT_ONCE)]
    begun = time.perf_counter()
    with Client(port) as client:
        for write in writes:
            client.socket.sendall(write)
            client.answers.read(4 * AT_ONCE * qos)
        client.socket.sendall(publish_packet("end", b"", 1))
        client.read()
    return time.perf_counter() - begun


def run_tool(words: str, lines: bytes = b"") -> float:
    # The tool's end closes the pipe of its errors. Without a pipe, Python looks for that end only every 50 ms.
    try:
        return seconds_of(lambda: subprocess.run(words.split(), input=lines, stdout=DEVNULL, stderr=PIPE, check=True, timeout=PATIENCE))
    except (OSError, subprocess.SubprocessError) as error:
        raise BenchError(f"{error}; this errand needs Mosquitto's clients") from error


def set_retained(ports: Ports) -> float:
    return publish_many(ports.publisher, new_name(), 0, retain=True)


def read_retained(ports: Ports) -> float:
    prefix = new_name()
    publish_many(ports.publisher, prefix, 0, retain=True)
    return run_tool(f"mosquitto_sub -p {ports.subscriber} -t {prefix}/# -C {MANY}")


def leave_session(port: int) -> str:
    """Returns the name of an offline session, which has subscribed to all topics below that name."""
    name = new_name()
    with Client(port, name) as client:
        client.subscribe(f"{name}/#", 1)
    return name


def fill_queue(ports: Ports) -> float:
    return publish_many(ports.publisher, leave_session(ports.subscriber), 1)


def read_queue(ports: Ports) -> float:
    name = leave_session(ports.subscriber)
    publish_many(ports.publisher, name, 1)
    return run_tool(f"mosquitto_sub -p {ports.subscriber} -c -i {name} -q 1 -t {name}/# -C {MANY}")


def pipe_lines(ports: Ports) -> float:
    return run_tool(f"mosquitto_pub -p {ports.publisher} -q 1 -l -t {new_name()}", b"21.5 degrees\n" * 20_000)


def send_file(ports: Ports) -> float:
    topic = new_name()
    with Client(ports.publisher) as sender, Client(ports.subscriber) as reader, ThreadPoolExecutor(1) as threads:
        reader.subscribe(topic, 1)
        begun = time.perf_counter()
        reading = threads.submit(lambda: list(map(Client.take_message, [reader] * CHUNKS)))
        for chunk in range(CHUNKS):
            sender.socket.sendall(publish_packet(topic, bytes(CHUNK_BYTES), chunk + 1))
            sender.read()
        reading.result()
        return time.perf_counter() - begun


def ask_and_answer(ports: Ports, qos: int) -> float:
    topic, times = new_name(), []
    with Client(ports.publisher) as asker, Client(ports.subscriber) as responder:
        asker.subscribe(f"{topic}/response", qos)
        responder.subscribe(f"{topic}/request", qos)
        for number in range(1, 300):
            begun = time.perf_counter()
            asker.socket.sendall(publish_packet(f"{topic}/request", b"?", qos * number))
            responder.take_message()
            responder.socket.sendall(publish_packet(f"{topic}/response", b"!", qos * number))
            asker.take_message()
            times.append(time.perf_counter() - begun)
    return median(times)


def connect_for_a_reading(ports: Ports) -> float:
    def report() -> None:
        with Client(ports.publisher) as client:
            client.socket.sendall(publish_packet("reading", b"21.5"))

    return median(seconds_of(report) for _ in range(100))


def subscribe_once(ports: Ports) -> float:
    with Client(ports.subscriber) as client:
        return median(seconds_of(lambda: client.subscribe(f"{new_name()}/set", 0)) for _ in range(200))


ERRANDS = {
    "set-retained": Errand(f"set {MANY:,} retained messages at QoS 0", set_retained),
    "read-retained": Errand(f"read {MANY:,} retained messages", read_retained),
    "fill-queue": Errand(f"queue {MANY:,} messages for an offline session", fill_queue),
    "read-queue": Errand(f"read {MANY:,} queued messages", read_queue),
    "pipe": Errand("pipe 20,000 lines through `mosquitto_pub -q 1`", pipe_lines),
    "file": Errand("send a file of 10 MB, chunk after chunk", send_file),
    "request-qos0": Errand("a request and its response at QoS 0", lambda ports: ask_and_answer(ports, 0)),
    "request-qos1": Errand("a request and its response at QoS 1", lambda ports: ask_and_answer(ports, 1)),
    "connect": Errand("connect, publish one reading and leave", connect_for_a_reading),
    "subscribe": Errand("one SUBSCRIBE", subscribe_once),
}


def time_in_turns(errand: Errand, brokers: list[Broker], turns: int, directory: Path) -> dict[str, dict[str, list[dict[str, float]]]]:
    """For each broker, the milliseconds of each turn."""
    results: dict[str, dict[str, list[dict[str, float]]]] = {broker.name: {"turns": []} for broker in brokers}
    with ExitStack() as stack:
        for broker in brokers:
            if isinstance(broker, Mosquitto):
                # The window that Quartet has.
                broker.limits = "max_queued_messages 0\nmax_inflight_messages 1024"
            stack.enter_context(broker.running(directory))
        for _ in range(turns):
            for broker in brokers:
                seconds = errand.run(Ports(broker.ports[0], broker.ports[:2][-1]))
                results[broker.name]["turns"].append({"ms": 1000 * seconds})
    return results
