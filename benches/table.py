#!/usr/bin/env python3
"""Measures three Quartet nodes, and one, beside other brokers, in turns, and reports medians, ratios and counts (benches/README.md)."""

import argparse
import json
import os
import re
import resource
import signal
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import ceilings
import errands
import measure
import report
from brokers import TARGET, BenchError, Broker, FlashMq, Mosquitto, Nats, Quartet, RabbitMq

# Seconds between the end of a load and the reading of memory.
REST = 20

# Beside these, one node of Quartet is measured too.
SINGLE = (Mosquitto, FlashMq)


class Case(NamedTuple):
    title: str
    # Flags of `quartet bench`; none for an idle broker.
    flags: str
    peers: tuple = SINGLE
    reads_memory: bool = False
    transport: str = "mqtt"


def pairs(qos, count, **rest):
    return Case(f"QoS {qos}, {count} pairs", f"--qos {qos} --clients {count} --window 100", **rest)


def of_suite(name: str, factor: float = 1) -> Case:
    """A case of EMQ's Open MQTT Benchmark Suite, which runs it for half an hour on 16 cores."""
    scale = "" if factor == 1 else f", scaled to {factor:.0%}"
    return Case(f"EMQ's suite: {name}{scale}", f"--case {name} --factor {factor}")


CASES = {
    "idle": Case("idle", ""),
    "ordinary": Case("QoS 2, 10 pairs, 1,000 a second", "--qos 2 --clients 10 --rate 1000"),
    "sparse": Case("QoS 1, 1 pair, 25 a second", "--qos 1 --clients 1 --rate 25"),
    "sparse-qos2": Case("QoS 2, 1 pair, 25 a second", "--qos 2 --clients 1 --rate 25"),
    "single": Case("QoS 2, 1 pair, window 1", "--qos 2 --clients 1 --window 1"),
    "qos2-4": pairs(2, 4),
    "qos2-64": pairs(2, 64, reads_memory=True),
    "keys": Case("QoS 1 with keys, 4 pairs", "--qos 1 --clients 4 --window 100 -V 5 --keys", ()),
    "qos1-4": pairs(1, 4, peers=(*SINGLE, Nats)),
    "qos1-16": pairs(1, 16, peers=(RabbitMq,)),
    "qos1-64": pairs(1, 64),
    "fan-out": Case("QoS 1 to 100 subscribers", "--scenario fan-out --qos 1 --clients 100 --window 100"),
    "waiting": Case("QoS 1, 4,000 pairs, window 1, 16 B", "--qos 1 --clients 4000 --window 1 --size 16"),
    "quiet-1000": Case("QoS 1, 1,000 pairs, one a second each", "--qos 1 --clients 1000 --rate 1000 --size 16"),
    # With a thousand pairs, these two need minutes for each turn, and take a core from the others meanwhile.
    "quiet-50": Case("QoS 1, 50 pairs, one a second each", "--qos 1 --clients 50 --rate 50 --size 16", (Nats, RabbitMq)),
    "quiet-8000": Case("QoS 1, 8,000 pairs, one a second each", "--qos 1 --clients 8000 --rate 8000 --size 16"),
    "medium": Case("QoS 1, 4 pairs, window 12, 16 KiB", "--qos 1 --clients 4 --window 12 --size 16384"),
    "large": Case("QoS 1, 4 pairs, window 20, 64 KiB", "--qos 1 --clients 4 --window 20 --size 65536"),
    "broadcast": Case("QoS 1, 5 publishers to 1,000 subscribers, 250,000 a second", "--scenario broadcast --qos 1 --clients 1000 --hubs 5 --rate 250 --size 16"),
    "qos0-64": pairs(0, 64, peers=(*SINGLE, Nats)),
    "qos0-fan-out": Case("QoS 0 to 100 subscribers", "--scenario fan-out --qos 0 --clients 100 --window 100"),
    "suite-pairs": of_suite("p2p-50K-50K-50K-50K", 0.1),
    "suite-shared": of_suite("sharedsub-50K-500-50K-50K", 0.1),
    "suite-fan-out": of_suite("fanout-5-1000-5-250K", 0.2),
}
CASES |= {
    f"{name}-{suffix}": Case(f"{CASES[name].title}, over {title}", CASES[name].flags, transport=transport)
    for suffix, title, transport in [("tls", "TLS", "mqtts"), ("ws", "WebSocket", "ws")]
    for name in ("qos0-64", "qos2-64", "large")
}
NAMES = [*CASES, *errands.ERRANDS]


def payload_bytes(case: Case) -> int:
    if size := re.search(r"--size (\d+)", case.flags):
        return int(size[1])
    # The sizes that `quartet bench` chooses.
    return 16 if "--case " in case.flags else 64


def loaded(case: Case, broker: Broker, options: argparse.Namespace) -> dict[str, float]:
    """The figures of one turn. Quartet has two more than other brokers."""
    figures: dict[str, float] = {}

    def watch() -> None:
        if isinstance(broker, Quartet):
            figures.update(ceilings.during_load(broker, options.seconds, payload_bytes(case)))

    return measure.load(options.program, broker, case.flags, options.seconds, watch) | figures


def run_case(case, brokers, options):
    """For each broker: the figures of each turn, the counts, and the memory. Only the brokers of this case run."""
    results = {broker.name: {"turns": []} for broker in brokers}
    with ExitStack() as stack:
        for broker in brokers:
            broker.transport = case.transport
            stack.enter_context(broker.running(options.out))
        for _ in range(options.turns):
            for broker in brokers:
                if case.flags:
                    figures = loaded(case, broker, options)
                else:
                    figures = measure.idle(broker, options.seconds)
                results[broker.name]["turns"].append(figures)
        for broker in brokers:
            if options.no_counts:
                results[broker.name]["counts"] = {}
            elif case.flags:
                results[broker.name]["counts"] = measure.counts_a_message(options.program, broker, case.flags, options.seconds)
            else:
                results[broker.name]["counts"] = measure.counts_a_second(broker, options.seconds)
        if case.reads_memory:
            time.sleep(REST)
            for broker in brokers:
                results[broker.name]["megabytes"] = measure.megabytes(broker)
    return results


def parse():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"some of: {', '.join(NAMES)} (default: all)")
    parser.add_argument("--turns", type=int, default=5, help="measurements of each broker in each case (default: 5)")
    parser.add_argument("--seconds", type=int, default=3, help="length of one measurement (default: 3)")
    program = os.environ.get("QUARTET_BIN", TARGET / "release/quartet")
    parser.add_argument("--program", type=Path, default=program, help="the quartet to measure (default: %(default)s)")
    parser.add_argument("--baseline", type=Path, metavar="PROGRAM", action="append", default=[], help="another build of quartet, measured in the same turns; may be repeated")
    parser.add_argument("--mosquitto", type=Path, metavar="PROGRAM", help="the Mosquitto to measure (default: the newest that is installed)")
    parser.add_argument("--flashmq", type=Path, metavar="PROGRAM", help="a FlashMQ to measure too")
    parser.add_argument("--nodes", type=int, choices=[1, 3], help="measure only clusters of this size")
    parser.add_argument("--no-counts", action="store_true", help="leave out the extra turn that counts entries, syncs and system calls")
    parser.add_argument("--peer-threads", type=int, metavar="N", help="set node.peer_threads, but not for baselines")
    parser.add_argument("--alone", action="store_true", help="measure only Quartet and its baselines")
    parser.add_argument("--out", type=Path, default=TARGET / "bench", help="for the results and the brokers' data (default: %(default)s)")
    options = parser.parse_args()
    if unknown := set(options.cases) - set(NAMES):
        parser.error(f"no such case: {', '.join(sorted(unknown))}; there are: {', '.join(NAMES)}")
    if min(options.turns, options.seconds) < 1:
        parser.error("--turns and --seconds must be 1 or more")
    for program in [options.program, *options.baseline]:
        if not os.access(program, os.X_OK):
            parser.error(f"{program} is no program; `make build` builds one")
    for program in options.mosquitto, options.flashmq:
        if program and not os.access(program, os.X_OK):
            parser.error(f"{program} is no program")
    if options.flashmq:
        FlashMq.program = options.flashmq.absolute()
    Mosquitto.given = options.mosquitto and options.mosquitto.absolute()
    options.out, options.program = options.out.resolve(), options.program.resolve()
    return options


def brokers_beside(peers: tuple, options: argparse.Namespace, run: dict) -> list[Broker]:
    """Our clusters and the installed ones of these peers. It describes them all in `run`."""
    programs = {f"baseline {number}" if options.baseline[1:] else "baseline": program for number, program in enumerate(options.baseline, 1)}
    sizes = [options.nodes] if options.nodes else [3, 1] if Mosquitto in peers else [3]
    brokers = []
    for size in sizes:
        for name, program in ({report.THREE_NODES: options.program} | programs).items():
            brokers.append(Quartet(name if size == 3 else name + report.OF_ONE_NODE, program, size))
            if name == report.THREE_NODES and options.peer_threads is not None:
                brokers[-1].environment["QUARTET__NODE__PEER_THREADS"] = options.peer_threads
                brokers[-1].setup += f"; `node.peer_threads = {options.peer_threads}`"
    brokers += [peer() for peer in peers if not options.alone]
    for broker in brokers:
        run["brokers"][broker.name] = f"{broker.version()}: {broker.setup}" if broker.is_installed() else "is not installed"
    return [broker for broker in brokers if broker.is_installed()]


def main():
    options = parse()
    options.out.mkdir(parents=True, exist_ok=True)
    # Mosquitto does not raise its own limit.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    run = {"cores": len(os.sched_getaffinity(0)), "load_average": os.getloadavg()[0], "sync_ms": measure.sync_milliseconds(options.out)}
    run["floor"] = measure.floor(options.program, options.out)
    run |= {"turns": options.turns, "seconds": options.seconds, "rest": REST, "brokers": {}, "cases": {}, "errands": {}, "failures": []}
    for name in options.cases or NAMES:
        title = CASES[name].title if name in CASES else errands.ERRANDS[name].title
        print(f"measuring: {title}", file=sys.stderr)
        try:
            if name in CASES:
                run["cases"][title] = run_case(CASES[name], brokers_beside(CASES[name].peers, options, run), options)
            else:
                run["errands"][title] = errands.time_in_turns(errands.ERRANDS[name], brokers_beside(SINGLE, options, run), options.turns, options.out)
        except BenchError as error:
            run["failures"].append(f"{title}: {error}")
    files = {"table.json": json.dumps(run, indent=1), "table.md": report.markdown(run), "table.svg": report.plot(run)}
    for name, text in files.items():
        (options.out / name).write_text(text + "\n")
    print(f"{files['table.md']}\n\nIn {options.out}: {', '.join(files)}")
    return 1 if run["failures"] else 0


if __name__ == "__main__":
    # The brokers are stopped on the way out.
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    sys.exit(main())
