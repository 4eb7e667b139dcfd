#!/usr/bin/env python3
"""Measures links of a cluster of three nodes, with their targets on the same machine. Prints a table in Markdown."""

import argparse
import json
import os
import statistics
import subprocess
import threading
import time
from contextlib import contextmanager
from pathlib import Path

import measure
from brokers import HOST, BenchError, Quartet

SERVERS = Path(__file__).resolve().parent.parent / "tests/links"
# The servers have fixed ports, so they get an address of their own.
TARGET_HOST = "127.18.83.1"
FULL_LOAD = "--clients 16 --window 100 --qos 2"
ORDINARY_LOAD = "--clients 10 --rate 1000 --qos 2"
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
os.environ["PGPASSWORD"] = os.environ["QUARTET_SECRET_DB"] = os.urandom(8).hex()


@contextmanager
def process(*command):
    with subprocess.Popen(command, **PIPES) as started:
        try:
            yield started
        finally:
            started.kill()


# Each target yields the flags of its links, and a function that yields the payloads of the link `timed` as a reader sees them.


@contextmanager
def postgresql(cluster):
    url = f"postgresql://app@{TARGET_HOST}/plant"
    cluster.spawn(SERVERS / "postgresql.sh", cluster.directory, TARGET_HOST)

    def payloads():
        with process("psql", "-XAtq", url) as psql:
            psql.stdin.write("CREATE INDEX ON timed (position);\n")
            position = 0
            while True:
                psql.stdin.write(f"SELECT string_agg(convert_from(payload, 'UTF8'), ' ') FROM timed WHERE position > {position};\n")
                found = psql.stdout.readline().split()
                position += len(found)
                yield from found
                time.sleep(0.002)

    yield f"--to {url} --password-secret db", payloads


@contextmanager
def kafka(cluster):
    jars = subprocess.check_output([SERVERS / "setup-kafka.sh"], text=True).strip()
    cluster.spawn(SERVERS / "kafka.sh", cluster.directory, TARGET_HOST)

    def payloads():
        java = ["java", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", f"{jars}/*"]
        flags = f"--bootstrap-server {TARGET_HOST}:9092 --topic timed --from-beginning --isolation-level read_committed"
        with process(*java, "org.apache.kafka.tools.consumer.ConsoleConsumer", *flags.split()) as consumer:
            yield from consumer.stdout

    yield f"--to kafka://{TARGET_HOST}", payloads


@contextmanager
def second_cluster(cluster):
    with Quartet("the second cluster", cluster.program).running(cluster.directory) as other:

        def payloads():
            with process(other.program, "sub", "-p", str(other.ports[1]), "-q", "2", "-t", "timed") as subscriber:
                yield from subscriber.stdout

        yield f"--to mqtt://{HOST}:{other.ports[0]}", payloads


def quartet(cluster, words):
    return subprocess.check_output([cluster.program, *words.split(), "--config", cluster.directory / "0.toml"], text=True)


def show(cluster, name):
    return json.loads(quartet(cluster, f"link show {name} --json"))


def wait(cluster, name, holds=lambda link: link["state"] == "running" and not link["waiting_messages"]):
    deadline = time.monotonic() + measure.LOAD_TIMEOUT
    while not holds(link := show(cluster, name)):
        if time.monotonic() > deadline:
            raise BenchError(f"the link is stuck: {link}")
        time.sleep(0.1)


def rate_under_full_load(cluster, flags, seconds):
    """Messages a second from the start of the load until the target has the last one."""
    quartet(cluster, f"link add bulk --replace --filter # {flags}")
    wait(cluster, "bulk")
    before, begun = show(cluster, "bulk")["position"], time.monotonic()
    measure.load(cluster.program, cluster, FULL_LOAD, seconds)
    wait(cluster, "bulk")
    return (show(cluster, "bulk")["position"] - before) / (time.monotonic() - begun)


def catch_up(cluster, flags, seconds, others_seconds=2):
    """Messages a second out of a long queue, and the delivery time of other clients before and meanwhile, if they get any seconds."""

    def others():
        return others_seconds and measure.load(cluster.program, cluster, ORDINARY_LOAD, others_seconds)["delivery_ms"]

    quartet(cluster, "link pause bulk")
    measure.load(cluster.program, cluster, FULL_LOAD, seconds)
    quartet(cluster, f"link add bulk --replace --filter nothing {flags}")
    before = others()
    waiting, begun = show(cluster, "bulk")["waiting_messages"], time.monotonic()
    quartet(cluster, "link resume bulk")
    meanwhile = others()
    if others_seconds and not show(cluster, "bulk")["waiting_messages"]:
        raise BenchError("the link had caught up before the other clients were measured; give more --seconds")
    wait(cluster, "bulk")
    return waiting / (time.monotonic() - begun), before, meanwhile


def end_to_end(cluster, flags, payloads, seconds):
    """Milliseconds from a publisher to a reader of the target at 1,000 messages a second: the median and the 99th percentile."""
    quartet(cluster, f"link add timed --filter timed {flags}")
    wait(cluster, "timed")
    begun, warm_up, times = time.monotonic(), 8, []

    def publish(publisher):
        for number in range((warm_up + seconds + 1) * 1000):
            due = begun + number / 1000
            time.sleep(max(0, due - time.monotonic()))
            publisher.stdin.write(f"{due:064.6f}\n")

    with process(cluster.program, "pub", "-p", str(cluster.ports[0]), "-q", "2", "-l", "-t", "timed") as publisher:
        thread = threading.Thread(target=publish, args=[publisher])
        thread.start()
        for due in map(float, payloads()):
            if due > begun + warm_up + seconds:
                break
            if due > begun + warm_up:
                times.append((time.monotonic() - due) * 1000)
        thread.join()
    return statistics.median(times), statistics.quantiles(times, n=100)[98]


def compare(name, target, arguments):
    """Prints the rates beside those of an earlier program. The two clusters take turns at one target, since the machine's speed drifts."""
    with (
        Quartet("Quartet", arguments.program).running(None) as cluster,
        Quartet("the baseline", arguments.baseline).running(None) as earlier,
        target(earlier) as (flags, _),
    ):

        def rates(one):
            return rate_under_full_load(one, flags, arguments.seconds), catch_up(one, flags, arguments.seconds, 0)[0]

        turns = []
        for turn in range(arguments.turns):
            order = -1 if turn % 2 else 1
            turns.append([rates(one) for one in [cluster, earlier][::order]][::order])
    cells = []
    for kind in 0, 1:
        ratios = sorted(new[kind] / old[kind] for new, old in turns)
        cells.append(f"{statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})")
    print(f"| {name} | {' | '.join(cells)} |", flush=True)


def main():
    targets = {"PostgreSQL": postgresql, "Kafka": kafka, "Quartet": second_cluster}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", choices=targets, help="measure one target")
    parser.add_argument("--seconds", type=int, default=8, help="duration of each load")
    parser.add_argument("--turns", type=int, default=3, help="rates are the medians of so many turns")
    parser.add_argument("--baseline", type=Path, metavar="PROGRAM", help="print the rates as ratios to those of this earlier binary")
    arguments = parser.parse_args()
    names = [arguments.only] if arguments.only else targets
    if arguments.baseline:
        print("| target | full load: median ratio (range) | catching up |\n| --- | --- | --- |")
        for name in names:
            compare(name, targets[name], arguments)
        return
    print("| target | full load, /s | catching up, /s | other clients before, meanwhile, ms | end to end: median, 99 %, ms |")
    print("| --- | --- | --- | --- | --- |")
    for name in names:
        with Quartet("Quartet", arguments.program).running(None) as cluster, targets[name](cluster) as (flags, payloads):
            seconds = arguments.seconds
            median, slowest = end_to_end(cluster, flags, payloads, seconds)
            turns = [(rate_under_full_load(cluster, flags, seconds), *catch_up(cluster, flags, seconds)) for _ in range(arguments.turns)]
            full, catching_up, before, meanwhile = map(statistics.median, zip(*turns))
            print(f"| {name} | {full:,.0f} | {catching_up:,.0f} | {before:.1f}, {meanwhile:.1f} | {median:.0f}, {slowest:.0f} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"quartet: {error}")
