"""The two costs that limit a cluster on real machines: time on Raft's thread, and bytes written. Neither depends on the number of cores."""

import os
import re
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from brokers import BenchError, Quartet

# Seconds for which `quartet bench` lets messages flow before it measures.
WARM_UP = 1

# Seconds that the clients of a load may take to connect.
CONNECT_TIMEOUT = 120

# The unit of the kernel's statistics, whatever the device has.
SECTOR_BYTES = 512


class Sample(NamedTuple):
    """What the nodes have done so far."""

    received: float
    sent: float
    # For each node, by the id of the thread.
    raft_nanoseconds: list[dict[str, int]]
    written_bytes: int


def raft_nanoseconds(pid: int) -> dict[str, int]:
    """Raft's tasks move between the threads named `raft`. Those also write checkpoints, so their sum is a little too high."""
    times = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):
            if (thread / "comm").read_text() == "raft\n":
                times[thread.name] = int((thread / "schedstat").read_text().split()[0])
    return times


def written_bytes(cluster: Quartet) -> int:
    """What the device of all nodes has written, with the journal of its file system."""
    device = cluster.directory.stat().st_dev
    with suppress(FileNotFoundError):
        return SECTOR_BYTES * int(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])
    # An overlay or Btrfs names no device. A process is charged for whole pages of the cache, and so for up to a third more.
    counts = [dict(re.findall(r"(\w+): (\d+)", Path(f"/proc/{pid}/io").read_text())) for pid in cluster.pids]
    return sum(int(count["write_bytes"]) - int(count["cancelled_write_bytes"]) for count in counts)


def sample(cluster: Quartet) -> Sample:
    received, sent = cluster.sums("quartet_publishes_received_total", "quartet_publishes_sent_total")
    return Sample(received, sent, [raft_nanoseconds(pid) for pid in cluster.pids], written_bytes(cluster))


def during_load(cluster: Quartet, seconds: int, payload_bytes: int) -> dict[str, float]:
    """Call it when a load of so many seconds begins to connect. Raft's thread is that of the busiest node, usually the leader."""
    idle, deadline = sample(cluster), time.monotonic() + CONNECT_TIMEOUT
    while sample(cluster).received == idle.received:
        if time.monotonic() > deadline:
            raise BenchError(f"{cluster.name} has received no message in {CONNECT_TIMEOUT} s")
        time.sleep(0.2)
    time.sleep(WARM_UP)
    before = sample(cluster)
    # The start was seen late, and the end of the load must not count.
    time.sleep(seconds - 0.5)
    after = sample(cluster)
    received, sent = after.received - before.received, after.sent - before.sent
    if not received or not sent:
        return {}
    raft = max(
        sum(time - earlier.get(thread, 0) for thread, time in later.items())
        for earlier, later in zip(before.raft_nanoseconds, after.raft_nanoseconds, strict=True)
    )
    written = (after.written_bytes - before.written_bytes) / len(cluster.pids)
    return {"raft_us": raft / 1000 / sent, "written": written / received / payload_bytes}
