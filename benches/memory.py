#!/usr/bin/env python3
"""Measures what a device with one subscription costs its node in memory. Prints a table in Markdown."""

import argparse
import socket
import ssl
import time
from contextlib import ExitStack
from pathlib import Path

from backlog import AT_ONCE
from brokers import HOST, BenchError
from bystander import read
from devices import packet, text
from fleet import FleetCluster

# Seconds until the nodes have written their checkpoints, and given back the memory that they do not need.
REST = 15


def connect(stack: ExitStack, ports: list[int], numbers: range, tls: ssl.SSLContext | None = None) -> None:
    """Each device subscribes, and publishes at QoS 1."""
    devices = []
    for number in numbers:
        # Many addresses, since one has too few ports.
        device = socket.create_connection((HOST, ports[number % 3]), 60, (f"127.1.{number % 250}.1", 0))
        devices.append(stack.enter_context(tls.wrap_socket(device, server_hostname=HOST) if tls else device))
        devices[-1].sendall(packet(0x10, text("MQTT") + b"\4\0\0\0" + text(f"meter-{number}")))
    for number, device in zip(numbers, devices, strict=True):
        read(device, 4)
        subscribe = packet(0x82, b"\0\1" + text(f"fleet/meter-{number}/commands/#") + b"\1")
        device.sendall(subscribe + packet(0x32, text(f"fleet/meter-{number}/reading") + b"\0\2" + b"71.5"))
    for device in devices:
        read(device, 9)


def groups(first: int, count: int) -> list[range]:
    return [range(start, min(first + count, start + AT_ONCE)) for start in range(first, first + count, AT_ONCE)]


def costs(program: Path, sessions: int, connections: int) -> list[float]:
    """Bytes for a session on each node, and for a connection without and with TLS."""
    with FleetCluster(program, True).running(None) as cluster, ExitStack() as held:
        sizes = [cluster.memory()]
        for group in groups(0, sessions):
            with ExitStack() as leaving:
                connect(leaving, cluster.ports, group)
        tls = ssl.create_default_context(cafile=cluster.directory / "certs/authority.pem")
        for first, count, context in (0, 0, None), (0, connections, None), (connections, connections, tls):
            for group in groups(first, count):
                connect(held, cluster.fleet_ports if context else cluster.ports, group, context)
            time.sleep(REST)
            sizes.append(cluster.memory())
    return [(sizes[nth + 1] - sizes[nth]) / count for nth, count in enumerate([3 * sessions, connections, connections])]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, nargs="+", help="binaries of quartet")
    parser.add_argument("--sessions", type=int, default=200_000)
    parser.add_argument("--connections", type=int, default=9_000, help="of each kind; this process needs twice as many open files")
    arguments = parser.parse_args()
    print("| program | an absent session, kB | an idle connection, kB | the same with TLS, kB |\n| --- | --- | --- | --- |")
    for program in arguments.programs:
        figures = costs(program, arguments.sessions, arguments.connections)
        print(f"| {program} |" + "".join(f" {size / 1000:.1f} |" for size in figures), flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"memory.py: {error}") from error
