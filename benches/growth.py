#!/usr/bin/env python3
"""Takes each thing that users can multiply at N and at 10 N, and prints what one node spends on a unit of work. Marks what grows."""

import argparse
from collections.abc import Callable
from pathlib import Path

import measure
from devices import Cost, Pods, Readers, pods

# The cost of a unit may grow so much with ten times the size.
GROWS_FROM = 1.5

# Less than this in a whole run is noise: seconds of the processor, bytes of memory, and bytes written.
NOISE = [0.05, 32e6, 8e6]

# A load takes the node, N, and whether its messages come from disk. It returns its cost and its units of work.
Load = Callable[[Pods, int, bool], tuple[Cost, int]]


def deliver(node: Pods, from_disk: bool, fleet: tuple[int, list[str]], topics: list[str], copies: int = 1, size: int = 100) -> Cost:
    """From memory this is publishing and delivering. From disk it is the return of the devices after a restart, and their backlog."""
    devices, backend, payload = node.fleet(*fleet, stays=not from_disk), node.backend(), bytes(size)
    if from_disk:
        backend.publish(topics, payload)
        node.restart()
        return node.cost(lambda: Readers([node.device(f"device-{number}") for number in range(len(devices))]).take(copies * len(topics)))
    readers, step = Readers(devices), max(1, min(500 // copies, 4_000_000 // size))

    def live() -> None:
        for first in range(0, len(topics), step):
            backend.publish(some := topics[first : first + step], payload)
            readers.take(copies * len(some))

    return node.cost(live)


def spread(pattern: str, among: int, messages: int = 40_000) -> list[str]:
    return [pattern.format(number % among) for number in range(messages)]


def payload(node: Pods, size: int, from_disk: bool) -> tuple[Cost, int]:
    return deliver(node, from_disk, (5, ["a"]), ["a"] * (100_000_000 // size), 5, size), 5000


def receivers(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    return deliver(node, from_disk, (count, ["a"]), ["a"] * 100, count), 100 * count


def filters(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    return deliver(node, from_disk, (1, spread("a/{}/+", count, count)), spread("a/{}/b", count)), 40_000


def shared_filters(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    return deliver(node, from_disk, (4, spread("$share/g/a/{}", count, count)), spread("a/{}", count)), 40_000


def members(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    return deliver(node, from_disk, (count, ["$share/g/a"]), spread("a", 1)), 40_000


def workers(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    node.run("queue add jobs --filter a")
    return deliver(node, from_disk, (count, ["$queue/jobs"]), spread("a", 1)), 40_000


def job_keys(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    node.run("queue add jobs --filter a/# --key topic")
    return deliver(node, from_disk, (20, ["$queue/jobs"]), spread("a/{}", count)), 40_000


def publish_after(node: Pods, from_disk: bool, topics: list[str], retain: bool = False) -> tuple[Cost, int]:
    if from_disk:
        node.restart()
    backend = node.backend()
    return node.cost(lambda: backend.publish(topics, retain=retain)), len(topics)


def idempotency_keys(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    node.backend().publish(spread("$once/old{}/a", count, count))
    return publish_after(node, from_disk, spread("$once/new{}/a", 40_000))


def offline(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    node.fleet(count, ["a"], qos=0, stays=False)
    return publish_after(node, from_disk, ["a"] * 20_000, retain=True)


def retained(node: Pods, count: int, from_disk: bool) -> tuple[Cost, int]:
    node.backend().publish(spread("d/{}/state", count, count) + spread("d/z/command{}", 2000, 2000), retain=True)
    if from_disk:
        node.restart()
    readers = Readers([device := node.backend()])

    def subscribe() -> None:
        for first in range(0, 2000, 20):
            device.subscribe(f"d/+/command{number}" for number in range(first, first + 20))
            readers.take(20)

    return node.cost(subscribe), 2000


def restarts(node: Pods, count: int, is_orderly: bool) -> tuple[Cost, int]:
    """Each day has 40 MB that nobody keeps. The cost is that of the last start, and the disk is all that the node has then."""
    for _ in range(count):
        node.backend().publish(["a"] * 2500, bytes(16_000))
        node.restart(crashes=not is_orderly)
    return Cost(measure.processor_seconds(node.nodes[0].pid), node.disk(), [0, node.memory()]), 1


LOADS: list[tuple[str, Load, int, str]] = [
    ("bytes of a payload", payload, 100_000, "100 kB delivered"),
    ("receivers", receivers, 300, "copy"),
    ("filters of a client", filters, 500, "message"),
    ("shared filters", shared_filters, 25, "message"),
    ("members of a group", members, 200, "message"),
    ("workers", workers, 200, "job"),
    ("keys of jobs", job_keys, 1000, "job"),
    ("idempotency keys", idempotency_keys, 30_000, "message"),
    ("offline QoS 0 subscribers", offline, 400, "message"),
    ("retained topics", retained, 10_000, "subscription"),
    ("restarts", restarts, 4, "start"),
]


def cells(program: Path, load: Load, size: int, from_disk: bool) -> list[str]:
    runs = []
    for count in size, 10 * size:
        with pods(program) as node:
            cost, units = load(node, count, from_disk)
        runs.append([total / units for total in (cost.seconds, max(cost.memory) - cost.memory[0], cost.written)])
    return [
        f"{few * scale:,.0f} → {many * scale:,.0f}" + " **grows**" * (many > GROWS_FROM * few and (many - few) * units > noise)
        for few, many, scale, noise in zip(runs[0], runs[1], [1e6, 1, 1], NOISE, strict=True)
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", nargs="+", choices=[load.__name__ for _, load, _, _ in LOADS])
    options = parser.parse_args()
    print("| N → 10 N | from | for each | processor, µs | more memory, bytes | disk, bytes |\n" + "| --- " * 6 + "|")
    for name, load, size, unit in LOADS:
        sources = ["a crash", "a stop"] if load is restarts else ["memory", "disk"]
        for from_disk in (False, True) if not options.only or load.__name__ in options.only else ():
            figures = " | ".join(cells(options.program, load, size, from_disk))
            print(f"| {size:,} {name} | {sources[from_disk]} | {unit} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
