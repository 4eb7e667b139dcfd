"""One measurement of one running broker. Each function returns figures by their names."""

import ctypes
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from brokers import BenchError

# Seconds that a load may take beyond its duration: a broker that is behind still delivers its backlog.
LOAD_TIMEOUT = 300

# The most pairs that a case of the suite has, as `table.py` scales them.
SUITE_CLIENTS = 5000


def sync_milliseconds(directory):
    """The median time of appending 4 KiB to a file and syncing it, a thousand times a second."""
    times = []
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for _ in range(1000):
            begun = time.perf_counter()
            file.write(bytes(4096))
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - begun)
            time.sleep(0.001)
    return statistics.median(times) * 1000


def floor(program: Path, directory: Path) -> dict[str, float]:
    """The least that one synced entry costs on this machine: medians of three runs."""
    runs = [json.loads(subprocess.check_output([program, "bench", "floor", "--json", "--dir", directory])) for _ in range(3)]
    return {figure: statistics.median(run[figure] for run in runs) for figure in runs[0]}


def processor_seconds(pid):
    # /proc counts hundredths of a second, which is too coarse for an idle broker.
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise BenchError(f"process {pid} of a broker has ended")
    return time.clock_gettime(clock.value)


def wake_ups(broker):
    """How often each thread has gone to sleep."""
    counts = {}
    for pid in broker.pids:
        for path in Path(f"/proc/{pid}/task").glob("*/status"):
            with suppress(OSError):
                counts[path] = int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", path.read_text(), re.M)[1])
    return counts


def system_calls(broker, seconds):
    """Counts for `seconds`; None without `perf` or the right to use it."""
    command = ["perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", ",".join(map(str, broker.pids)), "sleep", str(seconds)]
    with suppress(OSError):
        if count := re.search(r"^(\d+),", subprocess.run(command, capture_output=True, text=True).stderr, re.M):
            return int(count[1])
    time.sleep(seconds)
    return None


def counts_a_second(broker, seconds):
    counted, woken, begun = broker.counters(), wake_ups(broker), time.monotonic()
    calls = system_calls(broker, seconds)
    counts = {"wake_ups": sum(count - woken.get(thread, 0) for thread, count in wake_ups(broker).items())}
    elapsed = time.monotonic() - begun
    counts |= {name: count - counted[name] for name, count in broker.counters().items()}
    return {name: count / elapsed for name, count in counts.items()} | ({} if calls is None else {"system_calls": calls / seconds})


def idle(broker, seconds):
    before = sum(map(processor_seconds, broker.pids))
    time.sleep(seconds)
    return {"cores": (sum(map(processor_seconds, broker.pids)) - before) / seconds}


def megabytes(broker):
    """The resident memory of the largest process."""
    statuses = (Path(f"/proc/{pid}/status").read_text() for pid in broker.pids)
    return max(int(re.search(r"VmRSS:\s*(\d+)", status)[1]) for status in statuses) * 1024 / 1e6


def load(program, broker, flags, seconds, meanwhile=lambda: None, persistent=True):
    pids = ",".join(map(str, broker.pids))
    # A case of the suite has its own version, and clean sessions.
    is_of_suite = "--case " in flags
    version = "" if "-V " in flags or is_of_suite else "-V 311"
    sessions = "--persistent" if persistent and not is_of_suite else ""
    command = f"bench {broker.target_flags()} --pid {pids} --duration {seconds}s {version} {sessions} --quiet --json - {flags}"
    with subprocess.Popen([program, *command.split()], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            meanwhile()
            output, errors = process.communicate(timeout=seconds + LOAD_TIMEOUT)
        except subprocess.TimeoutExpired:
            output, errors = "", f"it did not end within {LOAD_TIMEOUT} s"
        finally:
            process.kill()
    if not output:
        raise BenchError(f"the load on {broker.name} failed: {errors}")
    report = json.loads(output)
    messages, processor = report["messages"], report["processor"]
    if not messages["delivered"]:
        raise BenchError(f"{broker.name} delivered nothing in {seconds} s: {report['faults']}")
    return {
        "taken": messages["acknowledged_per_second"],
        "delivered": messages["delivered_per_second"],
        "delivery_ms": messages["delivery_milliseconds"]["p50"],
        "handshake_ms": messages["acknowledgement_milliseconds"]["p50"],
        "cores": processor["broker_seconds"] / messages["measured_seconds"],
        "processor_us": processor["broker_microseconds_each"],
        "loaded_megabytes": processor["broker_memory_bytes"] / len(broker.pids) / 1e6,
        "wrong": messages["lost"] + messages["doubled"] + messages["disordered"],
        "faults": len(report["faults"]),
    }


def counts_a_message(program, broker, flags, seconds):
    """A load of its own, because counting system calls slows them down."""
    counts = {}

    def count():
        # Behind connecting, which takes some seconds for a fleet, and behind the load's second of warm-up.
        clients = re.search(r"--clients (\d+)", flags)
        time.sleep(1.5 + (int(clients[1]) if clients else SUITE_CLIENTS) / 4000)
        counts.update(counts_a_second(broker, seconds))

    delivered = load(program, broker, flags, seconds + 1, count)["delivered"]
    return {name: count / delivered for name, count in counts.items()}
