#!/usr/bin/env python3
"""Measures how long a local cluster takes until its first CONNACK, and to stop. Mosquitto takes its turns too, if it is installed."""

import argparse
import json
import shutil
import socket
import statistics
import subprocess
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from brokers import HOST, free_ports

# MQTT 3.1.1, with a clean session and without a client id.
CONNECT = bytes.fromhex("100c00044d5154540402003c0000")
ACCEPTED = bytes.fromhex("20020000")


def wait_for_connack(port: int, process: subprocess.Popen[bytes]) -> None:
    while process.poll() is None:
        try:
            with socket.create_connection((HOST, port), timeout=10) as client:
                client.sendall(CONNECT)
                if client.recv(4) == ACCEPTED:
                    return
        except OSError:
            pass
        time.sleep(0.002)
    raise SystemExit(f"{process.args!r} has ended before its first CONNACK")


def start_and_stop(command: list[str], port: int | None) -> tuple[float, float]:
    """Returns both times in seconds. Without `port`, the command prints it."""
    begun = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        assert process.stdout
        try:
            wait_for_connack(port or json.loads(process.stdout.readline())["port"], process)
            started = time.monotonic() - begun
            # All nodes serve by then.
            time.sleep(1)
        finally:
            begun = time.monotonic()
            process.terminate()
            process.communicate()
    return started, time.monotonic() - begun


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, nargs="?", default=Path("target/release/quartet"))
    parser.add_argument("--turns", type=int, default=9)
    parser.add_argument("--port", type=int, default=21883, help="for the clusters that keep their directory")
    options = parser.parse_args()
    dev = [str(options.program.resolve()), "dev"]
    times = defaultdict(list)
    for _ in range(options.turns):
        times["one temporary node"].append(start_and_stop([*dev, "--temporary"], None))
        times["three temporary nodes"].append(start_and_stop([*dev, "--temporary", "--nodes", "3"], None))
        with tempfile.TemporaryDirectory() as directory:
            kept = [*dev, "--dir", f"{directory}/dev", "--port", str(options.port)]
            times["three new nodes"].append(start_and_stop(kept, options.port))
            times["the same three again"].append(start_and_stop(kept, options.port))
        if shutil.which("mosquitto"):
            [port] = free_ports(1)
            times["Mosquitto"].append(start_and_stop(["mosquitto", "-p", str(port)], port))
    print(f"| median (slowest) of {options.turns} | first CONNACK | stop |\n| --- | --- | --- |")
    for name, turns in times.items():
        cells = [f"{statistics.median(column):.2f} s ({max(column):.2f} s)" for column in zip(*turns, strict=True)]
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
