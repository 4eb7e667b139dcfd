#!/usr/bin/env python3
"""Measures how fast a link with `--decode sparkplug` catches up. Prints a table in Markdown."""

import argparse
import statistics
import struct
import time
from pathlib import Path

import links
from brokers import BenchError, Quartet
from bystander import read
from devices import packet, text
from streams import connected

DOUBLE = 10

# Messages in flight while the queue is filled.
AT_ONCE = 200


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def payload(metrics: int, is_birth: bool) -> bytes:
    """Each metric has an alias, a time and a Double. Only a birth has names and types."""
    whole = b""
    for alias in range(metrics):
        name = f"Line 4/Press/Temperature {alias}".encode()
        metric = b"\x0a" + varint(len(name)) + name + b"\x20" + varint(DOUBLE) if is_birth else b""
        metric += b"\x10" + varint(alias) + b"\x18" + varint(time.time_ns() // 10**6) + b"\x69" + struct.pack("<d", 71.25 + alias)
        whole += b"\x12" + varint(len(metric)) + metric
    return whole


def rate(cluster: Quartet, flags: str, each: int, metrics: int) -> float:
    """Metrics a second out of a queue of messages that have `each` of them."""
    links.quartet(cluster, f"link add metrics --replace --decode sparkplug --filter spBv1.0/# {flags}")
    links.wait(cluster, "metrics")
    links.quartet(cluster, "link pause metrics")
    count = metrics // each // AT_ONCE * AT_ONCE
    with connected(cluster.ports[0]) as edge:
        birth, data = (text(f"spBv1.0/plant/{kind}/edge/press") for kind in ("DBIRTH", "DDATA"))
        edge.sendall(packet(0x30, birth + payload(each, True)))
        messages = b"".join(packet(0x32, data + (nth + 1).to_bytes(2, "big") + payload(each, False)) for nth in range(AT_ONCE))
        for _ in range(count // AT_ONCE):
            edge.sendall(messages)
            read(edge, 4 * AT_ONCE)
    begun = time.monotonic()
    links.quartet(cluster, "link resume metrics")
    links.wait(cluster, "metrics")
    took, link = time.monotonic() - begun, links.show(cluster, "metrics")
    if link["set_aside"] or link["filtered"]:
        raise BenchError(f"not all metrics were written: {link}")
    return count * each / took


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--metrics", type=int, default=1_000_000, help="for each turn")
    parser.add_argument("--turns", type=int, default=3, help="rates are the medians of so many turns")
    arguments = parser.parse_args()
    print("| target | 10 in a message, metrics/s | 100 in a message, metrics/s |\n| --- | --- | --- |")
    for name, target in {"PostgreSQL": links.postgresql, "Kafka": links.kafka}.items():
        with Quartet("Quartet", arguments.program).running(None) as cluster, target(cluster) as (flags, _):
            turns = [[rate(cluster, flags, each, arguments.metrics) for _ in range(arguments.turns)] for each in (10, 100)]
        print(f"| {name} |" + "".join(f" {statistics.median(rates):,.0f} |" for rates in turns), flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"link_sparkplug.py: {error}") from error
