#!/usr/bin/env python3
"""Measures streams, work queues and delayed messages in three nodes with default settings. Prints a table in Markdown."""

import argparse
import json
import socket
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import measure
from backlog import Cluster, Rows, cluster_of, print_table, ratio
from brokers import HOST, BenchError
from devices import packet, text

BUSY = "--clients 64 --window 20 --qos 2 --size 200"
QUIET = "--clients 4 --rate 500 --qos 1 --size 200"

DEVICES = 10_000
WORKERS = 8
# Messages of one write. A publisher has two of them in flight.
BATCH = 500


@contextmanager
def connected(port: int) -> Iterator[socket.socket]:
    with socket.create_connection((HOST, port), 120) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(packet(0x10, text("MQTT") + b"\4\2\0\0" + text("")))
        if connection.recv(4) != b"\x20\2\0\0":
            raise BenchError("a client is refused")
        yield connection


def publish(cluster: Cluster, count: int, prefix: str = "") -> None:
    """Messages of 200 B at QoS 1, from all devices in turn, through two connections."""
    packets = [
        packet(0x32, text(f"{prefix}plant/press-{device}/heat") + (device + 1).to_bytes(2, "big") + bytes(200)) for device in range(DEVICES)
    ]
    batches = [b"".join(packets[first : first + BATCH]) for first in range(0, DEVICES, BATCH)]

    def half(node: int) -> None:
        with connected(cluster.nodes.ports[node]) as connection, connection.makefile("rb") as answers:
            for turn, batch in enumerate(range(node, count // BATCH, 2)):
                connection.sendall(batches[batch % len(batches)])
                if turn and len(answers.read(4 * BATCH)) < 4 * BATCH:
                    raise BenchError("a publisher was closed")
            answers.read(4 * BATCH)

    with ThreadPoolExecutor() as threads:
        list(threads.map(half, range(2)))


@contextmanager
def subscribers(cluster: Cluster, count: int, flags: str) -> Iterator[list[subprocess.Popen[bytes]]]:
    with ExitStack() as stack:
        ports = [cluster.nodes.ports[(at + 2) % 3] for at in range(count)]
        commands = [[str(cluster.nodes.program), *f"sub -p {port} -q 1 {flags}".split()] for port in ports]
        running = [stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)) for command in commands]
        for process in running:
            stack.callback(process.kill)
        yield running


def wait_for_subscribers(cluster: Cluster, count: int) -> None:
    while cluster.run("subscription list").count("quartet-sub") < count:
        time.sleep(0.05)


def seconds_until(cluster: Cluster, topic_filter: str, wanted: bytes) -> float:
    """From SUBSCRIBE until these bytes have come."""
    with connected(cluster.nodes.ports[1]) as connection:
        begun, tail = time.monotonic(), b""
        connection.sendall(packet(0x82, b"\0\1" + text(topic_filter) + b"\0"))
        while wanted not in tail:
            if not (more := connection.recv(1 << 16)):
                raise BenchError(f"the reader of {topic_filter} was closed")
            tail = tail[-len(wanted) :] + more
        return time.monotonic() - begun


def taking(program: Path, turns: int) -> Rows:
    with cluster_of(program) as without, cluster_of(program) as keeping:
        keeping.run("stream add all --filter # --keep 7d")
        rates = [[measure.load(program, cluster.nodes, BUSY, 4)["taken"] for cluster in (keeping, without)] for _ in range(turns)]
    yield "QoS 2 with a stream on all topics, against none", ratio([(one, other) for one, other in rates])


def live_rate(cluster: Cluster, count: int) -> float:
    with subscribers(cluster, 1, f"-t live/# -C {count}") as (subscriber,):
        wait_for_subscribers(cluster, 1)
        begun = time.monotonic()
        publish(cluster, count, "live/")
        subscriber.wait()
    return count / (time.monotonic() - begun)


def replaying(program: Path, turns: int, count: int) -> Rows:
    with cluster_of(program) as cluster:
        cluster.run("stream add plant --filter plant/# --keep 7d")
        begun = time.time()
        publish(cluster, count)
        times = [int((begun + (time.time() - begun) * (turn + 1) / (turns + 1)) * 1e6) for turn in range(turns)]
        at_rest = cluster.memory_at_rest()
        firsts = [seconds_until(cluster, f"$stream/plant@{at}", b"plant/") for at in times]
        yield f"the first message from a given time, in {count:,}", f"{statistics.median(firsts) * 1000:.0f} ms"

        def one_device(start: str = "1h") -> float:
            return seconds_until(cluster, f"$stream/plant@{start};notify/plant/press-7/#", b"caught-up")

        yield f"one device among {DEVICES:,}, through all of them", f"{statistics.median(one_device() for _ in range(turns)):.2f} s"
        yield "the last message of each device", f"{seconds_until(cluster, '$stream/plant@last:1;notify', b'caught-up'):.2f} s"
        alone, done = measure.load(program, cluster.nodes, QUIET, 5)["delivery_ms"], threading.Event()
        with ThreadPoolExecutor() as threads:
            threads.submit(lambda: [one_device() for _ in iter(done.is_set, True)])
            try:
                beside = measure.load(program, cluster.nodes, QUIET, 5)["delivery_ms"]
            finally:
                done.set()
        yield "median delay of other clients while one device is read again and again", f"{beside:.1f} ms; {alone:.1f} ms without"
        with cluster.watched(), subscribers(cluster, 1, f"--stream plant --since earliest -C {count}") as (reader,):
            begun = time.monotonic()
            reader.wait()
            rate = count / (time.monotonic() - begun)
        yield "a replay to one reader, against live delivery", ratio([(rate, live_rate(cluster, count // 10)) for _ in range(turns)])
        yield "memory of a node during it", f"{cluster.peak:.0f} MB at most; {at_rest:.0f} MB before"


def erasing(program: Path, count: int) -> Rows:
    """One device has messages all through the stream, so each message file is rewritten."""
    with cluster_of(program) as cluster, ThreadPoolExecutor() as threads:
        cluster.run("stream add plant --filter plant/# --keep 7d")
        publish(cluster, count)
        alone = measure.load(program, cluster.nodes, QUIET, 5)["delivery_ms"]
        begun = time.monotonic()
        cluster.run("stream purge plant --filter plant/press-7/# --force")
        purged = time.monotonic()
        load = threads.submit(measure.load, program, cluster.nodes, QUIET, 5)
        cluster.run("cluster erase --check --wait")
        yield f"the purge of one device among {DEVICES:,}, in {count:,}", f"{purged - begun:.1f} s"
        yield "until every node has erased its messages", f"{time.monotonic() - purged:.1f} s more"
        yield "median delay of other clients meanwhile", f"{load.result()['delivery_ms']:.1f} ms; {alone:.1f} ms before"


def work_rate(cluster: Cluster, count: int) -> float:
    begun = time.monotonic()
    publish(cluster, count)
    while json.loads(cluster.run("backlog show --json"))["messages"]:
        time.sleep(0.02)
    return count / (time.monotonic() - begun)


def working(program: Path, turns: int, count: int) -> Rows:
    with cluster_of(program) as shared, cluster_of(program) as keyed:
        keyed.run("queue add jobs --filter plant/# --key topic.2")
        for window in 20, 1024:
            keyed.run(f"queue change jobs --window {window}")
            # A member of a shared subscription gets its window when it connects.
            shared.run(f"settings set maximum_inflight={window}")
            with subscribers(keyed, WORKERS, "-t $queue/jobs"), subscribers(shared, WORKERS, "-t $share/jobs/plant/#"):
                wait_for_subscribers(keyed, WORKERS)
                wait_for_subscribers(shared, WORKERS)
                rates = [(work_rate(keyed, count), work_rate(shared, count)) for _ in range(turns)]
            yield f"{DEVICES:,} keys, {WORKERS} workers and `--window {window}`, against a shared subscription with it", ratio(rates)


def delaying(program: Path, count: int) -> Rows:
    with cluster_of(program) as cluster, subscribers(cluster, 1, f"-t plant/# -C {count}") as (subscriber,):
        due = int(time.time()) + 10 + count // 30_000
        with cluster.watched():
            publish(cluster, count, f"$delayed/{due}/")
            subscriber.wait()
        yield f"{count:,} delayed messages that are due at once", f"all after {time.time() - due:.1f} s; {cluster.peak:.0f} MB at most"


def main() -> None:
    names = ["taking", "replaying", "working", "delaying", "erasing"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", choices=names, action="append", help="measure this part; may be repeated")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the sizes, which need ten minutes and 8 GB of disk at 1")
    parser.add_argument("--turns", type=int, default=3, help="figures are the medians of so many turns")
    arguments = parser.parse_args()
    program, turns, unit = arguments.program, arguments.turns, max(1, int(10 * arguments.scale)) * DEVICES
    parts = [taking(program, turns), replaying(program, turns, 100 * unit), working(program, turns, 5 * unit), delaying(program, 10 * unit)]
    print_table(names, [*parts, erasing(program, 20 * unit)], arguments.only)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"streams.py: {error}") from error
