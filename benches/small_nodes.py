#!/usr/bin/env python3
"""Measures what decides whether a fleet runs for years on small nodes: memory, the budget, replay, wear, and traffic between nodes."""

import argparse
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

from devices import Device, Pods, Readers, pods

Rows = Iterator[tuple[str, str]]

BUDGET = 32 << 20

# Seconds until a leader rests and the checkpoint of a start is over, and seconds from which a day is scaled.
SETTLING, SAMPLE = 25, 90


def download(devices: list[Device]) -> None:
    """All begin, and read some 16 kB a second for ten seconds."""
    for device in devices:
        device.subscribe(["firmware"])
    for _ in range(10):
        for device in devices:
            device.socket.recv(16 << 10)
        time.sleep(1)


def firmware(program: Path) -> Rows:
    for count in 500, 5000:
        with pods(program) as node:
            node.backend().publish(["firmware"], bytes(5_000_000), retain=True)
            node.restart()
            cost = node.cost(partial(download, node.fleet(count, ["device/{}"], is_distant=True)))
            yield f"5 MB from disk to {count:,} slow devices", f"{max(cost.memory) / 1e6:.0f} MB"


def look(viewer: Device, pause: float) -> None:
    with suppress(OSError):
        while True:
            time.sleep(pause * len(viewer.read()))


def film(camera: Device) -> None:
    for _ in range(720):
        camera.publish(["camera"], bytes(500_000))
        time.sleep(0.04)


def viewer(program: Path) -> Rows:
    peaks = []
    for pause in 0, 2:
        with pods(program) as node:
            threading.Thread(target=look, args=[node.fleet(1, ["camera"], is_distant=pause > 0)[0], pause], daemon=True).start()
            peaks.append(max(node.cost(partial(film, node.backend())).memory) / 1e6)
    yield "720 pictures of 500 kB, to a reader that takes one in 2 s", f"{peaks[1]:.0f} MB; {peaks[0]:.0f} MB with a quick reader"


def budget(program: Path) -> Rows:
    for count in 200, 20_000:
        with pods(program) as node:
            node.run(f"settings set backlog_budget={BUDGET} when_queue_full=drop-oldest")
            node.fleet(count, ["maps"], stays=False)
            backend, stored = node.backend(), []
            for _ in range(24):
                backend.publish(["maps"] * 16, bytes(256 << 10))
                # All queues hold the same messages, and each has an item of 8 bytes for them.
                stored.append(node.metric("backlog_queue_bytes") + 8 * node.metric("messages_waiting"))
            what = f"stored bytes with {count:,} absent devices, against the budget"
            yield what, f"{min(stored[12:]) / BUDGET:.2f} to {max(stored) / BUDGET:.2f} ×"


def replay(program: Path) -> Rows:
    for qos, what in (0, "retained prices for 5,000 offline QoS 0 subscribers"), (1, "notices for 5,000 absent devices"):
        with pods(program) as node:
            node.fleet(5000, ["a"], qos, stays=False)
            starts = []
            for seconds in 5, 7, 12:
                backend, end = node.backend(), time.monotonic() + seconds
                while time.monotonic() < end:
                    backend.publish(["a"] * (20 if qos else 1000), b"12345678", retain=True)
                starts.append(node.restart(crashes=True))
            yield f"the longest of three starts after a crash amid {what}", f"{max(starts):.1f} s"


def counts(nodes: Pods) -> list[float]:
    """The syncs and written bytes of one node, and the bytes between all, with 52 bytes of TCP/IP for each segment."""
    ports = " or ".join(f"sport = :{port} or dport = :{port}" for port in nodes.peers)
    sockets = subprocess.check_output(["ss", "-tin", ports], text=True)
    sent, segments = (sum(map(int, re.findall(rf" {key}:(\d+)", sockets))) for key in ("bytes_sent", "segs_out"))
    return [nodes.metric("fsync_seconds_count"), nodes.of_process("io", "write_bytes"), sent + 52 * segments]


def wear(program: Path) -> Rows:
    with pods(program, 3) as nodes:
        readers, backend = Readers(nodes.fleet(1, ["a"])), nodes.backend()
        time.sleep(SETTLING)
        for rate, what in (0, "idle"), (1, "at one message a second"), (20, "at 20 a second"), (0, "idle, with a subscriber of `$SYS`"):
            if "$SYS" in what:
                backend.subscribe(["$SYS/broker/uptime"], qos=0)
            before, begun = counts(nodes), time.monotonic()
            for number in range(rate * SAMPLE):
                time.sleep(max(0, begun + number / rate - time.monotonic()))
                backend.publish(["a"])
                readers.take(1)
            time.sleep(max(0, begun + SAMPLE - time.monotonic()))
            syncs, written, sent = ((now - then) * 86_400 / SAMPLE for now, then in zip(counts(nodes), before, strict=True))
            yield f"a day of three nodes, {what}", f"each {syncs:,.0f} syncs and {written / 1e9:.2f} GB; {sent / 1e9:.1f} GB between them"


def main() -> None:
    parts = {part.__name__: part for part in (firmware, viewer, budget, replay, wear)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    options = parser.parse_args()
    print("| | |\n| --- | --- |")
    for name in options.only:
        for what, figure in parts[name](options.program):
            print(f"| {what} | {figure} |", flush=True)


if __name__ == "__main__":
    main()
