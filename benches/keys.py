#!/usr/bin/env python3
"""Measures idempotency keys and message ids in three nodes: their rate beside QoS 2, and with --minutes their memory at a steady rate."""

import argparse
import statistics
import subprocess
import tempfile
from pathlib import Path

import measure
from brokers import Quartet

RATE = 10_000
ROOM = "300MB"


def rates(program: Path, broker: Quartet, turns: int) -> None:
    print("| pairs | QoS 2, a second | QoS 1 with keys and ids | ratio |\n| --- | --- | --- | --- |")
    for pairs in 4, 64:
        loads = [f"--clients {pairs} --window 100 -V 5 {flags}" for flags in ("--qos 2", "--qos 1 --keys")]
        results = [[measure.load(program, broker, load, 2)["delivered"] for load in loads] for _ in range(turns)]
        plain, keyed = (statistics.median(column) for column in zip(*results, strict=True))
        print(f"| {pairs} | {plain:,.0f} | {keyed:,.0f} | {keyed / plain:.2f} |")


def memory(program: Path, broker: Quartet, config: Path, minutes: int) -> None:
    print(f"| minute | taken, of {RATE:,} a second | MB a node | status |\n| --- | --- | --- | --- |")
    for minute in range(1, minutes + 1):
        taken = measure.load(program, broker, f"--clients 4 --rate {RATE} --qos 1 --keys -V 5", 59)["taken"]
        status = subprocess.run([program, "cluster", "status", "--config", config], capture_output=True, text=True, check=False).stdout
        keys = next((line for line in status.splitlines() if "idempotency keys" in line), "")
        print(f"| {minute} | {taken:,.0f} | {measure.megabytes(broker):,.0f} | {keys} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path("target/release/quartet"))
    parser.add_argument("--turns", type=int, default=3)
    parser.add_argument("--minutes", type=int, help=f"publish {RATE:,} keys a second for so long, with {ROOM} of room")
    options = parser.parse_args()
    program = options.program.resolve()
    broker = Quartet("Quartet", program)
    with tempfile.TemporaryDirectory() as directory, broker.running(Path(directory)):
        config = next(Path(directory).rglob("0.toml"))
        room = ROOM if options.minutes else "2GB"
        subprocess.run([program, "settings", "set", f"idempotency_key_memory={room}", "--config", config], capture_output=True, check=True)
        if options.minutes:
            memory(program, broker, config, options.minutes)
        else:
            rates(program, broker, options.turns)


if __name__ == "__main__":
    main()
