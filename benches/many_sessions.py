#!/usr/bin/env python3
"""Three nodes hold millions of sessions through a restart and a replaced node. Prints a table in Markdown."""

import argparse
import json
import shutil
import socket
import struct
import subprocess
import time
from pathlib import Path

from backlog import Cluster, Rows, cluster_of, print_table
from brokers import HOST, BenchError
from devices import packet, text


def write_database(path: Path, sessions: int, common_filter: bytes | None) -> None:
    """A mosquitto.db of format 5. Its import is far quicker than a connection for each session."""
    with path.open("wb") as file:
        file.write(b"\0\xb5\0mosquitto db" + struct.pack(">IIIIQQ", 0, 5, 1, 16, 0, 1 << 56))
        for number in range(sessions):
            name, topics = b"meter-%d" % number, common_filter or b"fleet/meter-%d/commands/#" % number
            file.write(struct.pack(">IIQIHH", 6, 16 + len(name), 0, 0xFFFFFFFF, 0, len(name)) + name)
            file.write(struct.pack(">IIIHHBB", 5, 10 + len(name + topics), 0, len(name), len(topics), 1, 0) + name + topics)


def empty(cluster: Cluster, node: int) -> None:
    cluster.nodes.kill(node)
    shutil.rmtree(cluster.nodes.directory / f"data-{node}")


def restore(cluster: Cluster, sessions: int, common_filter: bytes | None = None) -> None:
    """Each session has the common filter, or else one of its own."""
    directory = cluster.nodes.directory
    write_database(directory / "mosquitto.db", sessions, common_filter)
    (directory / "mosquitto.conf").write_text(f"persistence true\npersistence_location {directory}/\n")
    subprocess.run([cluster.nodes.program, "import", "mosquitto.conf"], cwd=directory, check=True, stdout=subprocess.DEVNULL)
    for node in range(3):
        empty(cluster, node)
    cluster.run(f"backup restore {next(directory.glob('quartet-import/**/state.backup'))}")
    for node in range(3):
        cluster.nodes.start_again(node)
    cluster.run("cluster wait --timeout 10min")
    cluster.run(f"settings set maximum_sessions={2 * sessions}")


def check_resumed(cluster: Cluster, number: int) -> None:
    """The device finds its message on the replaced node."""
    with socket.create_connection((HOST, cluster.nodes.ports[2]), 60) as device:
        device.sendall(packet(0x10, text("MQTT") + b"\4\0\0\0" + text(f"meter-{number}")))
        if (answer := device.makefile("rb").read(5)) != b"\x20\2\1\0\x32":
            raise BenchError(f"meter-{number} has not resumed its session: {answer!r}")


def rows(program: Path, sessions: int) -> Rows:
    with cluster_of(program) as cluster:
        restore(cluster, sessions)
        cluster.publish(1, f"fleet/meter-{sessions - 1}/commands/read")
        yield f"{sessions:,} sessions: memory of a node", f"{cluster.memory_at_rest():,.0f} MB"
        yield "start of a killed node", f"{cluster.start_seconds():.0f} s"
        empty(cluster, 2)
        begun = time.monotonic()
        cluster.nodes.start_again(2)
        with cluster.watched():
            cluster.run("cluster replace node-2")
        yield "a node with an empty disk serves and votes", f"{time.monotonic() - begun:.0f} s; {cluster.peak:,.0f} MB at most"
        check_resumed(cluster, sessions - 1)
        yield "health after that", json.loads(cluster.run("status --json"))["sentence"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--sessions", type=int, default=5_000_000, help="a million need 3 GB of memory (default: %(default)s)")
    arguments = parser.parse_args()
    print_table(["sessions"], [rows(arguments.program, arguments.sessions)], None)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"many_sessions.py: {error}") from error
