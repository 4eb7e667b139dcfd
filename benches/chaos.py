#!/usr/bin/env python3
"""Runs `quartet chaos` against clusters of Quartet, NATS and RabbitMQ with the same faults, and prints the table of docs/measurements.md."""

import argparse
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import network
from brokers import TARGET, BenchError, Nats, Quartet, RabbitMq
from report import number, table

# By broker and QoS. docs/measurements.md names the sources.
PROMISES = {
    ("Quartet", 2): "exactly once, in order",
    ("NATS", 2): "exactly once; order and reconnects are known issues",
    ("Quartet", 1): "at least once, in order",
    ("NATS", 1): "at least once; order and reconnects are known issues",
    ("RabbitMQ", 1): "at least once; a reconnect may change the order; has no QoS 2",
}

# The title of each run and its flags. Each run gets a new cluster.
RUNS = {
    "control": ("No faults", "--scenario none --no-hop --duration 20s"),
    "clients": ("Clients cut connections", "--scenario none --duration 20s"),
    "nodes": ("Nodes fail", "--scenario all --no-hop --faults {faults} --duration 1h"),
}

# NATS has no MQTT 5.0. It sends again after 30 s, so the drain allows for three such rounds.
CLIENTS = "--protocol-version 311 --rate 50 --recovery 120s --drain 105s"

# Violations that have no row of their own.
OTHERS = {
    "phantom": "never sent",
    "session_lost": "sessions lost",
    "forbidden": "against the standard",
    "left_in_flight": "left in flight",
    "not_serving": "not serving again",
}


def chaos(program, broker, flags, directory):
    """Runs `quartet chaos` and returns its report. Its commands ask this process, which owns the nodes, through two named pipes."""
    actions = {
        "kill": broker.kill,
        "stop": broker.stop,
        "start": broker.start_again,
        "pause": lambda node: broker.signal(node, signal.SIGSTOP),
        "resume": lambda node: broker.signal(node, signal.SIGCONT),
        "isolate": broker.network.isolate,
        "rejoin": broker.network.rejoin,
    }
    targets = ",".join(f"{host}:{port}" for host, port in zip(broker.hosts, broker.ports))
    command = [program, "chaos", "--targets", targets, *flags.split()]
    command += ["--json", "--plot", directory / "plot.svg", "--history", directory / "history.csv"]
    command += [f"--{action}=echo {action} {{node}} > requests && read line < answers" for action in actions]

    def pipe(name):
        os.mkfifo(broker.directory / name)
        return open(broker.directory / name, "r+b", buffering=0)

    report, log = directory / "report.json", directory / "chaos.log"
    with pipe("requests") as requests, pipe("answers") as answers, open(report, "w") as stdout, open(log, "w") as stderr:
        process = subprocess.Popen(command, cwd=broker.directory, stdout=stdout, stderr=stderr, start_new_session=True)
        try:
            while process.poll() is None:
                if select.select([requests], [], [], 0.2)[0]:
                    action, node = requests.readline().decode().split()
                    actions[action](int(node) - 1)
                    answers.write(b"\n")
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
            shutil.copy(broker.directory / "log", directory / "nodes.log")
    if process.returncode not in (0, 1):
        raise BenchError(f"no verdict. The end of {log}:\n{log.read_text()[-500:]}")
    return json.loads(report.read_text())


def cells(run, report):
    """The cells of one run by their rows; the first is the run's heading."""
    verdict = report["verdict"]
    counts = {found["property"]: found["count"] for found in verdict["violations"]}
    twice = f"{verdict['repeated']:,} (allowed)" if verdict["repeated"] else f"{counts['duplicated']:,}"
    others = "".join(f"; {counts[name]:,} {words}" for name, words in OTHERS.items() if counts[name])
    rows = {
        f"**{RUNS[run][0]}**: messages": f"{verdict['acknowledged']:,}",
        "lost / duplicated / out of order": f"{counts['lost']:,} / {twice} / {counts['out_of_order']:,}{others}",
    }
    if run == "control":
        for row, name in ("acknowledgement", "acknowledged_latency_us"), ("delivery", "delivered_latency_us"):
            rows[f"{row}, p50 / p99, ms"] = " / ".join(number(report[name][part] / 1e3) for part in ("p50", "p99"))
        return rows
    rows["slowest delivery, s"] = f"{report['delivered_latency_us']['worst'] / 1e6:.1f}"
    if report["faults"]:
        rows["longest gap, s"] = f"{report['longest_gap']['length'] / 1e6:.1f}"
    for kind in sorted({fault["kind"] for fault in report["faults"]}):
        gaps = [fault["longest_gap_us"] for fault in report["faults"] if fault["kind"] == kind]
        rows[f"gap in each {kind}, s"] = ", ".join(f"{gap / 1e6:.1f}" for gap in gaps)
    return rows


def markdown(columns, runs, reports):
    rows = [
        ["version", *(broker.version() for broker, _ in columns)],
        ["settings", *(broker.setup for broker, _ in columns)],
        ["promise", *(PROMISES[broker.name, qos] for broker, qos in columns)],
    ]
    for run in runs:
        results = [cells(run, reports[column, run]) if (column, run) in reports else {} for column in columns]
        rows += [[row, *(result.get(row, "not measured") for result in results)] for row in max(results, key=len)]
    return table(["", *(f"{broker.name}, QoS {qos}" for broker, qos in columns)], rows)


def parse():
    parser = argparse.ArgumentParser(description=__doc__)
    names = sorted({name.lower() for name, _ in PROMISES})
    parser.add_argument("--brokers", nargs="+", choices=names, default=names, help="(default: all)")
    parser.add_argument("--qos", nargs="+", type=int, choices=[1, 2], default=[1, 2], help="(default: both)")
    parser.add_argument("--runs", nargs="+", choices=RUNS, default=list(RUNS), help="(default: all)")
    parser.add_argument("--seed", type=int, default=1, help="decides the faults (default: 1)")
    parser.add_argument("--faults", type=int, default=8, help="faults of nodes; each four have one of each kind (default: 8)")
    parser.add_argument("--nats-sync", choices=["always", "2m"], default="always", help="sync_interval of NATS (default: always)")
    program = os.environ.get("QUARTET_BIN", TARGET / "release/quartet")
    parser.add_argument("--program", type=Path, default=program, help="the quartet that runs `chaos` (default: %(default)s)")
    parser.add_argument("--server", type=Path, metavar="PROGRAM", help="the quartet that runs Quartet's nodes (default: the same)")
    parser.add_argument("--out", type=Path, default=TARGET / "chaos", help="for the results and the brokers' data (default: %(default)s)")
    options = parser.parse_args()
    if options.faults < 1 or options.seed < 0:
        parser.error("--faults must be 1 or more, and --seed 0 or more")
    options.columns = [(name, qos) for name, qos in PROMISES if name.lower() in options.brokers and qos in options.qos]
    if not options.columns:
        parser.error("RabbitMQ has no QoS 2; use --qos 1")
    for program in filter(None, [options.program, options.server]):
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is no program; `make build` builds one")
    options.out, options.program = options.out.resolve(), options.program.resolve()
    return options


def main():
    options = parse()
    quartet = Quartet("Quartet", options.server or options.program)
    brokers = {broker.name: broker for broker in (quartet, Nats(options.nats_sync), RabbitMq())}
    missing = {name for name, _ in options.columns if not brokers[name].is_installed()}
    if not network.is_private():
        if missing:
            subprocess.run(Path(__file__).resolve().with_name("setup.sh"), stdout=sys.stderr)
        network.run_again_in_private()
    hosts = network.Namespaces()
    options.out.mkdir(parents=True, exist_ok=True)
    columns = [(brokers[name], qos) for name, qos in options.columns if name not in missing]
    failures = [f"{name} is not installed; benches/setup.sh says why" for name in sorted(missing)]
    reports, loads, begun = {}, [os.getloadavg()[0]], time.monotonic()
    for run in options.runs:
        for broker, qos in columns:
            directory = options.out / f"{broker.name.lower()}-qos{qos}-{run}"
            directory.mkdir(exist_ok=True)
            flags = f"{CLIENTS} {RUNS[run][1].format(faults=options.faults)} --qos {qos} --seed {options.seed}"
            print(f"{directory.name}: ", end="", file=sys.stderr, flush=True)
            try:
                with broker.running(options.out, hosts):
                    report = reports[(broker, qos), run] = chaos(options.program, broker, flags, directory)
                print(report["sentence"], file=sys.stderr)
            except BenchError as error:
                failures.append(f"{directory.name}: {error}")
                print("not measured", file=sys.stderr)
            loads.append(os.getloadavg()[0])
    faults = {"; ".join(fault["said"] for fault in report["faults"]) for report in reports.values() if report["faults"]}
    if len(faults) > 1:
        failures.append("the brokers did not get the same faults; lower --faults")
    parts = [
        markdown(columns, options.runs, reports),
        f"Seed {options.seed}; {len(os.sched_getaffinity(0))} cores; {(time.monotonic() - begun) / 60:.0f} minutes. "
        f"Load average: {loads[0]:.1f} at the start, at most {max(loads):.1f} between runs.",
        *(f"Faults: {said}." for said in faults),
        *(f"Not measured: {failure}" for failure in failures),
    ]
    text = "\n\n".join(parts)
    (options.out / "table.md").write_text(text + "\n")
    print(f"{text}\n\nIn {options.out}: table.md, and for each run its report, history, plot and logs")
    # A violation of another broker is a result. One of Quartet is a failure.
    violated = any(broker is quartet and not report["clean"] for ((broker, _), _), report in reports.items())
    return 1 if failures or violated else 0


if __name__ == "__main__":
    # The brokers are stopped on the way out.
    for ending in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(ending, lambda ending, _: sys.exit(128 + ending))
    try:
        sys.exit(main())
    except BenchError as error:
        sys.exit(f"error: {error}")
