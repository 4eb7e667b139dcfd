#!/usr/bin/env python3
"""Measures long queues in a cluster of three nodes with default settings. Prints a table in Markdown."""

import argparse
import json
import re
import socket
import statistics
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import measure
from brokers import HOST, BenchError, Quartet

LOAD = "--clients 16 --window 100 --qos 1 --size 200"
PAYLOAD = "x" * 200

# Sessions that are made at once: far below the limits of a node's half-open sockets and of this process's files.
AT_ONCE = 200

# Nodes that use less than so many hundredths of a second in five seconds are at rest.
IDLE_TICKS = 50

Rows = Iterator[tuple[str, str]]


class Cluster:
    """Three running nodes, and the most memory that one of them has had."""

    def __init__(self, nodes: Quartet) -> None:
        self.nodes, self.peak = nodes, 0.0

    def run(self, words: str) -> str:
        return subprocess.check_output([self.nodes.program, *words.split(), "--config", self.nodes.directory / "0.toml"], text=True)

    def megabytes(self) -> float:
        """The anonymous memory of the largest node, which its memory mark counts. The system can take cached files back."""
        found = (re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()) for pid in self.nodes.pids)
        return max(int(match[1]) for match in found if match) * 1024 / 1e6

    @contextmanager
    def watched(self) -> Iterator[None]:
        done = threading.Event()

        def watch() -> None:
            while not done.wait(0.1):
                self.peak = max(self.peak, self.megabytes())

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def processor_ticks(self) -> int:
        return sum(int(ticks) for pid in self.nodes.pids for ticks in Path(f"/proc/{pid}/stat").read_text().split()[13:15])

    def memory_at_rest(self) -> float:
        """Waits until the nodes have applied and written everything, and their allocators have given memory back."""
        before, deadline = -IDLE_TICKS, time.monotonic() + 600
        while (ticks := self.processor_ticks()) - before >= IDLE_TICKS and time.monotonic() < deadline:
            before = ticks
            time.sleep(5)
        return self.megabytes()

    def queued(self, client: str) -> int:
        return int(json.loads(self.run(f"session show {client} --json"))["queue"]["messages"])

    def add_absent(self, count: int, topic: str) -> None:
        """Sessions `away-0` and so on, which subscribe and leave."""
        subscribe = b"\x82" + bytes([5 + len(topic)]) + struct.pack(">HH", 1, len(topic)) + topic.encode() + b"\x01"
        for first in range(0, count, AT_ONCE):
            connections = []
            for number in range(first, min(count, first + AT_ONCE)):
                name = f"away-{number}".encode()
                connect = b"\x10" + bytes([12 + len(name)]) + b"\x00\x04MQTT\x04\x00\x00\x00" + struct.pack(">H", len(name)) + name
                # Many addresses, since one has too few ports.
                source = (f"127.1.{number % 250}.1", 0)
                connections.append(socket.create_connection((HOST, self.nodes.ports[number % 3]), 60, source))
                connections[-1].sendall(connect + subscribe)
            for connection in connections:
                with connection:
                    if (answers := connection.makefile("rb").read(9)) != b"\x20\x02\x00\x00\x90\x03\x00\x01\x01":
                        raise BenchError(f"a session was not made: {answers!r}")
                    connection.sendall(b"\xe0\x00")

    def publish(self, count: int, topic: str) -> None:
        command = [self.nodes.program, "pub", "-p", str(self.nodes.ports[0]), "-q", "1", "-l", "-t", topic]
        subprocess.run(command, input=f"{PAYLOAD}\n" * count, text=True, check=True)

    def load(self, seconds: int) -> float:
        """Messages a second that are acknowledged. Each has a subscriber that is there."""
        return float(measure.load(self.nodes.program, self.nodes, LOAD, seconds)["taken"])

    def fill(self, count: int) -> None:
        """Loads the cluster until `away-0` has so many messages."""
        rate = 50_000.0
        while (missing := count - self.queued("away-0")) > 0:
            rate = self.load(max(1, min(60, int(missing / rate))))

    def read(self, count: int) -> float:
        """Messages a second that `away-0` gets out of its queue."""
        flags = f"sub -p {self.nodes.ports[1]} -V 311 -c -i away-0 -q 1 -t none -C {count}"
        begun = time.monotonic()
        subprocess.run([self.nodes.program, *flags.split()], stdout=subprocess.DEVNULL, check=True)
        return count / (time.monotonic() - begun)

    def start_seconds(self) -> float:
        """From the start of a killed node until it accepts a client."""
        self.nodes.kill(2)
        begun = time.monotonic()
        self.nodes.start_again(2)
        self.nodes.wait_for(HOST, self.nodes.ports[2])
        return time.monotonic() - begun


@contextmanager
def cluster_of(program: Path) -> Iterator[Cluster]:
    with Quartet("Quartet", program).running(None) as nodes:
        yield Cluster(nodes)


def one_session(program: Path, scale: float) -> Rows:
    with cluster_of(program) as cluster:
        cluster.add_absent(1, "#")
        yield "start of a node without a backlog", f"{cluster.start_seconds():.1f} s"
        for count in int(1_000_000 * scale), int(10_000_000 * scale):
            with cluster.watched():
                cluster.fill(count)
            what = f"{cluster.queued('away-0'):,} messages for one session"
            yield f"{what}: memory of a node", f"{cluster.memory_at_rest():.0f} MB; at most {cluster.peak:.0f} MB"
        yield f"{what}: start of a node", f"{cluster.start_seconds():.1f} s"


def many_sessions(program: Path, sessions: int, messages: int) -> Rows:
    with cluster_of(program) as cluster:
        cluster.add_absent(sessions, "all")
        cluster.memory_at_rest()
        start_before, before = cluster.start_seconds(), cluster.memory_at_rest()
        with cluster.watched():
            cluster.publish(messages, "all")
        if (queued := cluster.queued(f"away-{sessions - 1}")) != messages:
            raise BenchError(f"{queued} of {messages} messages are queued")
        what, after = f"{messages:,} messages for each of {sessions:,} sessions", cluster.memory_at_rest()
        each = (after - before) * 1e6 / sessions / messages
        yield f"{what}: memory of a node", f"{after:.0f} MB, {before:.0f} MB before: {each:.1f} B each; at most {cluster.peak:.0f} MB"
        yield f"{what}: start of a node", f"{cluster.start_seconds():.1f} s, {start_before:.1f} s before"


def taking(program: Path, turns: int) -> Rows:
    with cluster_of(program) as without, cluster_of(program) as growing:
        growing.add_absent(1, "#")
        rates = [(growing.load(4), without.load(4)) for _ in range(turns)]
    yield "taking messages while a backlog grows, against none", ratio(rates)


def reading(program: Path, turns: int, scale: float) -> Rows:
    count = int(200_000 * scale)
    with cluster_of(program) as in_memory, cluster_of(program) as on_disk:
        in_memory.run("settings set queued_in_memory=1000000000")
        for cluster in in_memory, on_disk:
            cluster.add_absent(1, "#")
            cluster.fill((turns + 1) * count)
        # These have the head, which is in memory.
        on_disk.read(count // 10)
        rates = [(on_disk.read(count), in_memory.read(count)) for _ in range(turns)]
    yield "reading a backlog from disk, against from memory", ratio(rates)


def ratio(rates: list[tuple[float, float]]) -> str:
    one, other = (statistics.median(column) for column in zip(*rates, strict=True))
    return f"{one / other:.2f} × ({one:,.0f} and {other:,.0f} a second)"


def print_table(names: list[str], parts: list[Rows], only: list[str] | None) -> None:
    """Measures the chosen parts, or all, and prints each row as it comes."""
    print("| what | measured |\n| --- | --- |")
    for name, rows in zip(names, parts, strict=True):
        for what, measured in rows if name in (only or names) else []:
            print(f"| {what} | {measured} |", flush=True)


def main() -> None:
    names = ["one", "thousand", "fleet", "taking", "reading"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", choices=names, action="append", help="measure this part; may be repeated")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the sizes, which need half an hour and 15 GB of disk at 1")
    parser.add_argument("--turns", type=int, default=3, help="rates are the medians of so many turns")
    arguments = parser.parse_args()
    program, scale, turns = arguments.program, arguments.scale, arguments.turns
    parts = [
        one_session(program, scale),
        many_sessions(program, 1000, int(100_000 * scale)),
        many_sessions(program, int(500_000 * scale), 100),
        taking(program, turns),
        reading(program, turns, scale),
    ]
    print_table(names, parts, arguments.only)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"backlog.py: {error}") from error
