#!/usr/bin/env python3
"""Measures how long a bystander waits beside heavy clients on its node, and on a sick node. Prints a table in Markdown."""

import argparse
import json
import multiprocessing
import os
import resource
import socket
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from backlog import AT_ONCE, Cluster, Rows, cluster_of, print_table
from brokers import HOST, BenchError
from devices import packet, text
from streams import connected

# Seconds between two questions of the bystander.
PAUSE = 0.02

# Seconds after which a wait counts as endless.
PATIENCE = 120


def read(connection: socket.socket, count: int) -> None:
    while count:
        if not (more := connection.recv(count)):
            raise BenchError("a client was closed")
        count -= len(more)


def publish(connection: socket.socket, topics: list[str], retain: bool = False) -> None:
    """All in one write, at QoS 1."""
    connection.sendall(b"".join(packet(0x32 + retain, text(topic) + at.to_bytes(2, "big") + b"x") for at, topic in enumerate(topics, 1)))
    read(connection, 4 * len(topics))


def term(cluster: Cluster) -> int:
    return max(int(node["term"]) for node in json.loads(cluster.run("status --json"))["nodes"])


def beside(cluster: Cluster, load: Callable[[], None]) -> str:
    """The longest waits at node 0 during a load. It is an error if the bystander is refused or closed."""
    port, first_term = cluster.nodes.ports[0], term(cluster)

    def ping(connection: socket.socket) -> None:
        connection.sendall(b"\xc0\0")
        read(connection, 2)

    def connect(_: socket.socket) -> None:
        with connected(port):
            pass

    def longest(ask: Callable[[socket.socket], None]) -> float:
        waits = [0.0]
        with connected(port) as connection:
            while not loading.done():
                asked = time.monotonic()
                ask(connection)
                waits.append(time.monotonic() - asked)
                time.sleep(PAUSE)
        return max(waits)

    with ThreadPoolExecutor() as threads:
        begun, loading = time.monotonic(), threads.submit(load)
        pingresp, puback, connack = threads.map(longest, [ping, lambda connection: publish(connection, ["other"]), connect])
        loading.result()
    waits = f"PINGRESP {pingresp:.2f} s, PUBACK {puback:.2f} s, CONNACK {connack:.2f} s"
    return f"{waits}; {term(cluster) - first_term} elections in {time.monotonic() - begun:.0f} s"


def keep_busy(port: int) -> None:
    with connected(port) as connection:
        while True:
            publish(connection, ["telemetry"] * 1000)


def notices(program: Path, count: int, devices: int, is_busy: bool) -> Rows:
    with cluster_of(program) as cluster, ExitStack() as stack:
        cluster.add_absent(devices, "notices")
        for port in cluster.nodes.ports if is_busy else []:
            sender = multiprocessing.Process(target=keep_busy, args=[port])
            sender.start()
            stack.callback(sender.kill)
        backend = stack.enter_context(connected(cluster.nodes.ports[0]))
        what = f"{count:,} notices to {devices:,} absent devices{', on a busy cluster' if is_busy else ''}"
        yield what, beside(cluster, lambda: publish(backend, ["notices"] * count))


@contextmanager
def fleet(cluster: Cluster, count: int, topic_filter: str) -> Iterator[list[socket.socket]]:
    """Clients with a will at QoS 1, on all nodes. Each subscribes to the filter, with its number for `{}`."""
    with ExitStack() as stack:
        clients: list[socket.socket] = []
        for first in range(0, count, AT_ONCE):
            for number in range(first, min(count, first + AT_ONCE)):
                clients.append(stack.enter_context(socket.create_connection((HOST, cluster.nodes.ports[number % 3]), PATIENCE)))
                connect = packet(0x10, text("MQTT") + b"\4\x0e\0\0" + text("") + text(f"gone/{number}") + text("x"))
                clients[-1].sendall(connect + packet(0x82, b"\0\1" + text(topic_filter.format(number)) + b"\1"))
            for client in clients[first:]:
                read(client, 9)
        yield clients


def wildcards(program: Path, count: int) -> Rows:
    with cluster_of(program) as cluster, connected(cluster.nodes.ports[0]) as backend:
        publish(backend, [f"dev/{number}/state" for number in range(10 * count)], retain=True)
        begun = time.monotonic()
        with fleet(cluster, count, "dev/+/to/{}") as clients:
            publish(backend, [f"dev/0/to/{number}" for number in range(count)])
            for client in clients:
                read(client, 1)
            what = f"{count:,} wildcard subscriptions beside {10 * count:,} retained topics"
            yield what, f"all have their first live message after {time.monotonic() - begun:.1f} s"


def wills(program: Path, count: int) -> Rows:
    with cluster_of(program) as cluster, fleet(cluster, count + 1, "gone/#") as (witness, *clients):

        def drop() -> None:
            for client in clients:
                client.close()
            with witness.makefile("rb") as messages:
                for _ in clients:
                    witness.sendall(packet(0x40, messages.read(messages.read(2)[1])[-3:-1]))

        with cluster.watched():
            waits = beside(cluster, drop)
        yield f"{count:,} clients that watch each other's wills drop", f"{waits}; {cluster.peak:.0f} MB at most"


def sick(program: Path) -> Rows:
    with cluster_of(program) as cluster, tempfile.NamedTemporaryFile(buffering=0) as delay:
        ports = cluster.nodes.ports
        os.environ["QUARTET_TEST_SYNC_DELAY"] = delay.name
        cluster.start_seconds()
        del os.environ["QUARTET_TEST_SYNC_DELAY"]
        with connected(ports[2]) as client, suppress(BenchError, ConnectionError):
            delay.write(b"10000")
            begun = time.monotonic()
            while time.monotonic() - begun < PATIENCE:
                publish(client, ["other"])
        with connected(ports[0]) as client:
            publish(client, ["other"])
        yield "a follower's syncs take 10 s", f"its client is served elsewhere after {time.monotonic() - begun:.1f} s"


def main() -> None:
    names = ["busy", "crowd", "wildcards", "wills", "sick"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", choices=names, action="append", help="measure this part; may be repeated")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the numbers of clients")
    arguments = parser.parse_args()
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    program, unit = arguments.program, int(1000 * arguments.scale)
    broadcasts = [notices(program, 1000, 20 * unit, True), notices(program, 100, 500 * unit, False)]
    print_table(names, [*broadcasts, wildcards(program, unit), wills(program, 3 * unit), sick(program)], arguments.only)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"bystander.py: {error}") from error
