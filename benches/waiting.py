#!/usr/bin/env python3
"""Measures what 5,000 publishers cost that wait for one full queue, and how long they take to get in once its subscriber is back."""

import argparse
import re
import selectors
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from brokers import BenchError
from devices import PATIENCE, PUBLISH, Device, Pods, packet, pods, text

Rows = Iterator[tuple[str, str]]

DEVICES, MESSAGES, LIMIT = 5000, 4, 1000

# Seconds until all that can be read has been read and the leader rests, and seconds for which the log is watched. Together they stay below
# the minute after which a node ends a connection that it cannot read.
SETTLING, SAMPLE = 25, 10

PUBACK = 4


class Senders:
    """Devices that each send `MESSAGES` messages at once, as far as their sockets take them."""

    def __init__(self, devices: list[Device], size: int) -> None:
        self.selector = selectors.DefaultSelector()
        self.acknowledged = self.delivered = 0
        burst = b"".join(packet(0x32, text("full") + number.to_bytes(2, "big") + bytes(size)) for number in range(1, MESSAGES + 1))
        self.unsent = {device: memoryview(burst) for device in devices}
        for device in devices:
            device.socket.setblocking(False)
            self.selector.register(device.socket, selectors.EVENT_READ | selectors.EVENT_WRITE, device)

    def step(self, seconds: float) -> bool:
        """Serves the sockets that are ready within that time. Returns whether there were any."""
        ready = self.selector.select(seconds)
        for key, events in ready:
            device: Device = key.data
            if events & selectors.EVENT_WRITE:
                with suppress(BlockingIOError):
                    self.unsent[device] = self.unsent[device][device.socket.send(self.unsent[device]) :]
                if not self.unsent[device]:
                    self.selector.modify(device.socket, selectors.EVENT_READ, device)
            if events & selectors.EVENT_READ:
                kinds = [kind for kind, _ in device.read()]
                self.acknowledged += kinds.count(PUBACK)
                self.delivered += kinds.count(PUBLISH)
        return bool(ready)

    def run_for(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.step(0.1)

    def run_until_delivered(self, reader: Device) -> None:
        self.selector.register(reader.socket, selectors.EVENT_READ, reader)
        while self.acknowledged < DEVICES * MESSAGES or self.delivered < DEVICES * MESSAGES + LIMIT:
            if not self.step(PATIENCE):
                raise BenchError(f"only {self.acknowledged} messages were acknowledged, and {self.delivered} delivered")


def unread_in_sockets(port: int) -> int:
    """The memory that the kernel holds for the node's unread bytes."""
    sockets = subprocess.check_output(["ss", "-tmn", f"sport = :{port}"], text=True)
    return sum(map(int, re.findall(r"skmem:\(r(\d+)", sockets)))


def count_entries(nodes: Pods, senders: Senders) -> float:
    before = nodes.sums("quartet_entries_proposed_total")[0]
    senders.run_for(SAMPLE)
    return nodes.sums("quartet_entries_proposed_total")[0] - before


def rows(program: Path, size: int) -> Rows:
    with pods(program, 3) as nodes:
        archive = nodes.device("archive")
        archive.subscribe(["full"])
        archive.expect(2)
        archive.close()
        nodes.run(f"backlog limit --session archive --messages {LIMIT}")
        nodes.backend().publish(["full"] * LIMIT)
        devices = nodes.fleet(DEVICES, ["device/{}"])
        time.sleep(SETTLING)
        idle_entries = count_entries(nodes, Senders([], size))
        idle_memory = nodes.memory()

        senders = Senders(devices, size)
        cost = nodes.cost(lambda: senders.run_for(SETTLING))
        entries = count_entries(nodes, senders)
        if senders.acknowledged > 0 or nodes.metric("waiting_publishers") != DEVICES:
            raise BenchError("not all publishers wait")
        yield f"log entries in {SAMPLE} s of waiting, and in {SAMPLE} s before it", f"{entries:.0f}; {idle_entries:.0f}"
        yield "most memory of their node while they wait, and before", f"{max(cost.memory) >> 20} MiB; {idle_memory >> 20} MiB"
        yield "their unread bytes in the kernel", f"{unread_in_sockets(nodes.ports[0]) >> 20} MiB"

        begun = time.monotonic()
        cost = nodes.cost(lambda: senders.run_until_delivered(nodes.device("archive")))
        yield "time until all are delivered, and most memory meanwhile", f"{time.monotonic() - begun:.1f} s; {max(cost.memory) >> 20} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    sizes = "of the payloads; all must be delivered within 20 s"
    parser.add_argument("--sizes", nargs="+", type=int, default=[100, 20_000], metavar="BYTES", help=sizes)
    options = parser.parse_args()
    print("| payload | | |\n| --- | --- | --- |")
    for size in options.sizes:
        for what, figure in rows(options.program, size):
            print(f"| {size:,} B | {what} | {figure} |", flush=True)


if __name__ == "__main__":
    main()
