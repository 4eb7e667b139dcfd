#!/usr/bin/env python3
"""Builds test programs, runs their tests side by side, and prints what each took. tests/schedule.txt says which run alone."""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import machine
from jobs import Job, Outcome, may_be_tried_again, read_schedule, scheduled

ROOT = Path(__file__).resolve().parents[2]
CARGO = str(ROOT / "scripts/cargo.sh")
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", Path.home() / ".cache/quartet/target"))
# Each test of these has a process of its own. The cases of `protocol` share their clusters, and so one process.
SPLIT = ("cluster", "guides")
# More failures than this are not caused by a slow start.
MOST_SECOND_TRIES = 5


def built(build: str, selection: list[str]) -> Iterator[Job]:
    """Builds the test programs, and gives their jobs."""
    command = [CARGO, build, "test", "--no-run", "--message-format=json-render-diagnostics", *selection]
    cargo = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if cargo.returncode != 0:
        sys.exit(cargo.returncode)
    for message in map(json.loads, cargo.stdout.splitlines()):
        if not (message.get("executable") and message["profile"]["test"]):
            continue
        program, target = message["executable"], message["target"]
        directory = Path(message["manifest_path"]).parent
        name = target["name"] if target["kind"] == ["test"] else "unit"
        if directory != ROOT / "tests":
            yield Job(f"{directory.name}/{name}", (program,), str(directory))
        elif name in SPLIT:
            listing = [program, "--list", "--format=terse"]
            for line in subprocess.check_output(listing, cwd=directory, text=True).splitlines():
                test = line.removesuffix(": test")
                yield Job(f"{name}/{test}", (program, "--exact", test), str(directory))
        else:
            yield Job(f"tests/{name}", (program,), str(directory))


def run(jobs: list[Job], logs: Path) -> list[Outcome]:
    """Runs the jobs, with a line for each, and all output of those that fail."""
    outcomes = []
    for outcome in machine.run(jobs, logs):
        outcomes.append(outcome)
        word = "ok" if outcome.code == 0 else "FAILED"
        print(f"{word:6} {outcome.seconds:6.1f} s  {outcome.job.name}", flush=True)
        if outcome.code != 0:
            print(outcome.output, flush=True)
    return outcomes


def print_times(outcomes: list[Outcome]) -> None:
    """Prints the sums for each subject, the dearest first."""
    subjects: dict[str, list[Outcome]] = defaultdict(list)
    for outcome in outcomes:
        subjects[outcome.job.subject].append(outcome)
    rows = [
        (sum(one.processor_seconds for one in its), sum(one.seconds for one in its), sum(one.count("passed") for one in its), name)
        for name, its in subjects.items()
    ]
    print("\nprocessor   elapsed  tests")
    for processor, elapsed, tests, name in sorted(rows, reverse=True):
        print(f"{processor:7.1f} s {elapsed:7.1f} s {tests:6}  {name}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", metavar="TEXT", help="run only the jobs that have this in their name")
    parser.add_argument("build", choices=["quick", "tests"], help="as for scripts/cargo.sh")
    parser.add_argument("selection", nargs=argparse.REMAINDER, help="cargo's flags for the test programs")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))

    jobs = list(built(arguments.build, arguments.selection))
    rules = read_schedule((ROOT / "tests/schedule.txt").read_text())
    stale = [name for _, name in rules if not any(job.name.startswith(name) for job in jobs)]
    if stale and arguments.selection == ["--tests"]:
        sys.exit(f"tests/schedule.txt names what is no test: {', '.join(stale)}")
    jobs = scheduled((job for job in jobs if arguments.only in job.name), rules)
    if not jobs:
        sys.exit(f"no test has `{arguments.only}` in its name")
    logs = TARGET / arguments.build / "logs"
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)

    last = {outcome.job: outcome for outcome in run(jobs, logs)}
    failed = [outcome for outcome in last.values() if outcome.code != 0]
    again = [outcome.job for outcome in failed if may_be_tried_again(outcome) and len(failed) <= MOST_SECOND_TRIES]
    for job in again:
        print(f"\nonce more, alone, since its servers did not start: {job.name}", flush=True)
        [last[job]] = run([job], logs)

    outcomes = list(last.values())
    print_times(outcomes)
    print(f"\nAll output is in {logs}")
    for outcome in outcomes:
        if outcome.code != 0 or outcome.job in again:
            print(f"{'failed' if outcome.code else 'unsteady'}: {outcome.job.name}")
    failures = sum(max(outcome.count("failed"), outcome.code != 0) for outcome in outcomes)
    print(f"{sum(outcome.count('passed') for outcome in outcomes)} passed, {failures} failed")
    return min(failures, 1)


if __name__ == "__main__":
    sys.exit(main())
