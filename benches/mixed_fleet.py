#!/usr/bin/env python3
"""Runs firmware, slow lines, broadcasts and kills together on three small nodes. Fails if a node leaves service, or an order is lost."""

import argparse
import itertools
import random
import re
import select
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from devices import PUBLISH, Device, Pods, pods

ABSENT, SLOW, VIEWERS = 5000, 300, 3

# Seconds between two kills.
KILLS = 90


class Run:
    def __init__(self, nodes: Pods) -> None:
        self.nodes, self.over, self.all_read = nodes, threading.Event(), threading.Event()
        self.orders: set[bytes] = set()

    def connect(self, name: str, filters: list[str], is_distant: bool = False) -> Device:
        while True:
            with suppress(OSError):
                device = Device(random.choice(self.nodes.ports), name, is_distant)
                device.subscribe(filters)
                return device
            time.sleep(0.01)

    def publish(self, topic: str, size: int, pause: float, retain: bool = False) -> int:
        """Each payload begins with its number. Returns how many were acknowledged."""
        number = 0
        while not self.over.is_set():
            with suppress(OSError):
                device = self.connect(f"to-{topic}", ["nothing"])
                device.expect(2)
                while not self.over.is_set():
                    device.publish([topic], (b"%016d" % number).ljust(size), retain)
                    number += 1
                    self.over.wait(pause)
        return number

    def read_slowly(self, name: str, count: int, filters: list[str]) -> int:
        """Some 80 kB a second for each. Returns the number of whole messages."""
        devices, messages = [self.connect(f"{name}-{at}", filters, True) for at in range(count)], 0
        while not self.over.wait(0.2):
            poll = select.poll()
            for device in devices:
                poll.register(device.socket, select.POLLIN)
            ready = dict(poll.poll(0))
            for at, device in enumerate(devices):
                try:
                    messages += sum(kind == PUBLISH for kind, _ in device.read(16 << 10)) if device.socket.fileno() in ready else 0
                except OSError:
                    devices[at] = self.connect(f"{name}-{at}", filters, True)
        return messages

    def read_orders(self) -> None:
        while not self.all_read.is_set():
            with suppress(OSError):
                device = self.connect("clerk", ["orders"])
                device.socket.settimeout(10)
                while True:
                    self.orders.update(payload for kind, payload in device.read() if kind == PUBLISH)

    def kill_nodes(self) -> list[float]:
        turns = itertools.takewhile(lambda _: not self.over.wait(KILLS), itertools.cycle(range(3)))
        return [self.nodes.restart(node, crashes=True) for node in turns]

    def peak_memory(self, goes_on: Callable[[], bool]) -> int:
        peak = 0
        while goes_on():
            with suppress(OSError, IndexError):
                peak = max(peak, *map(self.nodes.memory, range(3)))
            time.sleep(0.2)
        return peak


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--minutes", type=float, default=20)
    options = parser.parse_args()
    with pods(options.program, 3) as nodes, ThreadPoolExecutor(16) as threads:
        nodes.run("settings set backlog_budget=256MiB when_queue_full=drop-oldest")
        nodes.run("link add relay --filter erp --to local:// --topic notices")
        nodes.fleet(ABSENT, ["notices"], stays=False)
        clerk = nodes.device("clerk")
        clerk.subscribe(["orders"])
        clerk.expect(2)
        run, end = Run(nodes), time.monotonic() + 60 * options.minutes
        threads.submit(run.read_orders)
        slow = threads.submit(run.read_slowly, "slow", SLOW, ["firmware", "notices"])
        viewers = threads.submit(run.read_slowly, "viewer", VIEWERS, ["camera"])
        orders, kills = threads.submit(run.publish, "orders", 100, 0.05), threads.submit(run.kill_nodes)
        others = [threads.submit(run.publish, "firmware", 5_000_000, 180, True), threads.submit(run.publish, "camera", 500_000, 0.5)]
        others += [threads.submit(run.publish, topic, 2000, 5) for topic in ("notices", "erp", "$delayed/10/notices")]
        try:
            peak = run.peak_memory(lambda: time.monotonic() < end)
            run.over.set()
            sent = {b"%016d" % number for number in range(orders.result())}
            run.peak_memory(lambda: not sent <= run.orders and time.monotonic() < end + 60)
        finally:
            run.over.set()
            run.all_read.set()
        starts, faults = kills.result(), re.findall(r".*(?:leaves service|above the mark|ERROR).*", (nodes.directory / "log").read_text())
        print(f"{len(starts)} kills, the longest start {max(starts, default=0):.1f} s; a node had {peak / 1e6:.0f} MB at most")
        print(f"{len(sent):,} orders, {len(sent - run.orders)} lost; {sum(one.result() for one in others):,} other messages")
        print(f"{slow.result() + viewers.result():,} deliveries over slow lines; {len(faults)} faults in the logs", *faults, sep="\n")
    raise SystemExit(bool(faults or sent - run.orders))


if __name__ == "__main__":
    main()
