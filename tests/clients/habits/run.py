#!/usr/bin/env python3
"""Runs small programs on real client libraries against three nodes behind the balancer, and checks what each expects."""

import argparse
import concurrent.futures
import os
import pathlib
import shutil
import signal
import sys
import tempfile
import time

import catalogue
import servers

BUILT = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", servers.ROOT / "target")) / "debug/quartet"

# So many runs take about two minutes on two cores, with the quick build.
SHARE = 250

# Seconds. Dozens of runs wait in vain on Mosquitto, and a false alarm there fails nothing.
PATIENCE_WITH_MOSQUITTO = 15


def arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only the runs with one of these texts in their name, as `retained`")
    parser.add_argument("--program", type=pathlib.Path, default=os.environ.get("QUARTET_BIN") or BUILT, help="default: %(default)s")
    parser.add_argument("--beside-mosquitto", action="store_true", help="also run them on Mosquitto, and print where the two differ")
    parser.add_argument("--mosquitto", metavar="PROGRAM", help="default: the newest that is installed")
    parser.add_argument("--share", metavar="SEED", help=f"only {SHARE} runs, chosen by this text")
    parser.add_argument("--list", action="store_true", help="print what each habit expects, and run none")
    parser.add_argument("--repeat", type=int, default=1, metavar="N", help="perform each run N times")
    parser.add_argument("--jobs", type=int, default=3, metavar="N", help="runs at once (default: %(default)s)")
    parser.add_argument("--patience", type=int, default=60, metavar="SECONDS", help="for each wait of a habit (default: %(default)s)")
    return parser.parse_args()


def failures_on(server, runs, options):
    """Returns the last line of each run that has failed."""
    failures = {}
    if ordinary := [run for run in runs if not run.fills_the_budget]:
        failures |= failures_after_a_start(server, ordinary, options, options.jobs, budget=None)
    # A full budget would stop the publishers of other runs.
    if filling := [run for run in runs if run.fills_the_budget]:
        failures |= failures_after_a_start(server, filling, options, jobs=1, budget=servers.SMALL_BUDGET)
    return failures


def failures_after_a_start(server, runs, options, jobs, budget):
    def perform(number, run):
        began = time.monotonic()
        return run, run.perform(server.ports[0], f"habit{number}", patience), time.monotonic() - began

    is_quartet = isinstance(server, servers.Quartet)
    patience = options.patience if is_quartet else min(options.patience, PATIENCE_WITH_MOSQUITTO)
    failures, began = {}, time.monotonic()
    print(f"\n{server.name} {server.version()}: {len(runs)} runs of {len({run.habit for run in runs})} habits", flush=True)
    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    with servers.serving(server, budget):
        try:
            for done in concurrent.futures.as_completed([pool.submit(perform, *each) for each in enumerate(runs * options.repeat)]):
                run, said, seconds = done.result()
                verdict = "ok" if said is None else "FAILED" if is_quartet and not run.accepted_difference else "differs"
                print(f"{verdict:>7} {seconds:5.1f} s  {run}", flush=True)
                if said is not None:
                    failures[run] = said.splitlines()[-1]
                    print(f"expected: {run.expects}", *said.splitlines()[-15:], sep="\n" + " " * 17, flush=True)
        finally:
            pool.shutdown(wait=False, cancel_futures=True)
            for process in list(catalogue.running):
                catalogue.end(process)
        if is_quartet and not all(run.accepted_difference for run in failures):
            keep_logs(server)
    print(f"{server.name}: {len(runs) - len(failures)} of {len(runs)} runs got what they expect, in {time.monotonic() - began:.0f} s")
    return failures


def keep_logs(quartet):
    kept = pathlib.Path(tempfile.mkdtemp(prefix="quartet-habits-"))
    for log in quartet.directory.glob("cluster/*/log"):
        shutil.copy(log, kept / f"{log.parent.name}.log")
    print(f"the logs of the nodes are in {kept}")


def print_differences(runs, on_quartet, on_mosquitto):
    kinds = {
        "Worse on Quartet": [run for run in runs if run in on_quartet and run not in on_mosquitto],
        "Worse on Mosquitto": [run for run in runs if run in on_mosquitto and run not in on_quartet],
        "Failed on both": [run for run in runs if run in on_quartet and run in on_mosquitto],
    }
    for kind, found in kinds.items():
        print(f"\n{kind}: {len(found) or 'none'}")
        for run in found:
            known = f" (known: {run.accepted_difference})" if run in on_quartet and run.accepted_difference else ""
            print(f"  {run}: {on_quartet.get(run) or on_mosquitto[run]}{known}")


def main(options):
    runs = catalogue.all_runs()
    for name in options.names:
        if not any(name in str(run) for run in runs):
            sys.exit(f"no habit has `{name}` in its name: --list prints them all")
    runs = [run for run in runs if not options.names or any(name in str(run) for name in options.names)]
    if options.share:
        runs = catalogue.share(runs, options.share, SHARE)
        print(f"This is a share. To repeat it: tests/clients/habits/run.py --share {options.share}")
    if options.list:
        print(*{f"{run.habit}\n    {run.expects}": None for run in runs}, sep="\n")
        return 0
    servers.Mosquitto.given = options.mosquitto
    brokers = [servers.Quartet(options.program), *([servers.Mosquitto()] if options.beside_mosquitto else [])]
    for program in *(broker.program for broker in brokers), "mosquitto_pub":
        if not shutil.which(program):
            sys.exit(f"{program} is missing: `make setup-tests build-quick` installs and builds what the habits need")
    on_quartet, *on_mosquitto = (failures_on(broker, runs, options) for broker in brokers)
    if on_mosquitto:
        print_differences(runs, on_quartet, *on_mosquitto)
    failed = [run for run in on_quartet if not run.accepted_difference]
    print()
    if not on_mosquitto:
        for run in failed:
            print(f"error: {run}: {on_quartet[run]}")
    # scripts/steps.bash adds up the lines of this form.
    print(f"test result: {len(runs) - len(failed)} passed; {len(failed)} failed")
    return bool(failed)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main(arguments()))
    except servers.brokers.BenchError as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
