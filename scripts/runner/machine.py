"""Runs jobs side by side, as many as the machine has room for."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from jobs import Job, Lane, Outcome

CORES = len(os.sched_getaffinity(0))
# A job has a cluster with some 300 MB, and may begin to work at any moment.
MOST_AT_ONCE = 4 * CORES
# Above this share of the processor no further job starts: those that run must keep their time-outs.
BUSY = 0.75
# Seconds between two starts, so that the load of one shows before the next.
PACE = 0.25
# Seconds after which a job counts as hanging. Each test has a shorter limit of its own; the long runs need more.
LONGEST = 7200 if "QUARTET_LONG" in os.environ else 1500


class Load:
    """The share of the processor that was used lately, without the jobs of low priority."""

    def __init__(self) -> None:
        self.samples: deque[tuple[int, int]] = deque(maxlen=4)

    def measure(self) -> float:
        fields = Path("/proc/stat").read_text().split()[1:9]
        user, nice, system, idle, waiting, *others = map(int, fields)
        busy = user + system + sum(others)
        self.samples.append((busy, busy + nice + idle + waiting))
        (busy_then, all_then), (busy_now, all_now) = self.samples[0], self.samples[-1]
        return (busy_now - busy_then) / max(all_now - all_then, 1)


@dataclass
class Running:
    """A job's process. It leads a process group, which ends with it."""

    job: Job
    process: subprocess.Popen[bytes]
    log: Path
    began: float

    @classmethod
    def start(cls, job: Job, logs: Path) -> "Running":
        log = logs / (re.sub(r"[^\w-]+", ".", job.name)[:200] + ".log")
        priority = ("nice", "-n", "19") if job.lane is Lane.COMPUTES else ()
        with log.open("wb") as output:
            process = subprocess.Popen(
                priority + job.command,
                cwd=job.directory,
                env=os.environ | {"CARGO_MANIFEST_DIR": job.directory},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        return cls(job, process, log, time.monotonic())

    def stop(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def outcome(self) -> Outcome | None:
        """Its outcome, once it has ended."""
        seconds = time.monotonic() - self.began
        if seconds > LONGEST:
            self.stop()
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        if pid == 0:
            return None
        self.process.returncode = os.waitstatus_to_exitcode(status)
        self.stop()
        output = self.log.read_text(errors="replace")
        if seconds > LONGEST:
            output += f"\nstopped: it did not end within {LONGEST} s\n"
        return Outcome(self.job, self.process.returncode, seconds, usage.ru_utime + usage.ru_stime, output)


def run(jobs: list[Job], logs: Path) -> Iterator[Outcome]:
    """Starts the jobs in their order, and gives each outcome as it comes."""
    computing = deque(job for job in jobs if job.lane is Lane.COMPUTES)
    others = deque(job for job in jobs if job.lane is not Lane.COMPUTES)
    running: list[Running] = []
    load, busy, measured = Load(), 1.0, time.monotonic()
    try:
        while computing or others or running:
            if time.monotonic() - measured >= PACE:
                busy, measured = load.measure(), time.monotonic()
            timed = [one.job for one in running if one.job.lane is not Lane.COMPUTES]
            if computing and len(running) - len(timed) < CORES:
                running.append(Running.start(computing.popleft(), logs))
            elif others and has_room(others[0], timed, busy):
                running.append(Running.start(others.popleft(), logs))
                busy = 1.0
            else:
                time.sleep(0.02)
            for one in list(running):
                if outcome := one.outcome():
                    running.remove(one)
                    yield outcome
    finally:
        for one in running:
            one.stop()


def has_room(job: Job, running: list[Job], busy: float) -> bool:
    """Whether a job may start beside those that run."""
    if any(one.lane is Lane.ALONE for one in [job, *running]):
        return not running
    return len(running) < CORES or (len(running) < MOST_AT_ONCE and busy < BUSY)
