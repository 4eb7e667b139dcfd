#!/usr/bin/env python3
"""The load that the profile-guided build is trained on (scripts/pgo.sh). It leaves the nodes' counts in a directory."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

import streams
from backlog import Cluster
from brokers import HOST, BenchError
from fleet import FleetCluster

# Large payloads, WebSockets, links and broadcasts are left out, so that the benchmarks also show loads without training.
# None needs more than the usual 1,024 open files.
LOADS = [
    "--qos 2 --clients 1 --window 1",
    "--qos 2 --clients 10 --rate 1000",
    "--qos 1 --clients 400 --rate 800 --size 16",
    "--qos 1 --clients 400 --window 1 --size 16",
    "--qos 2 --clients 8 --window 50",
    "--qos 1 --clients 8 --window 50 --size 2000",
    "--qos 0 --clients 8 --window 50",
    "--qos 1 --scenario fan-out --clients 20 --rate 1000",
    "--qos 1 --scenario shared --clients 8 --hubs 4",
]
ACL = "default allow\ndeny everyone publish secret/#\ndeny everyone subscribe secret/#\n"
MESSAGES = 4 * streams.DEVICES


def load(nodes: FleetCluster, ports: list[int], flags: str) -> None:
    print(f"training: {flags}", file=sys.stderr)
    targets = ",".join(f"{HOST}:{port}" for port in ports)
    words = f"bench --quiet --persistent --duration 3s --warm-up 0s --targets {targets} {flags}"
    done = subprocess.run([nodes.program, *words.split()], cwd=nodes.directory, check=False, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        raise BenchError(f"the load {flags} has failed:\n{done.stdout}")


def store_and_read(cluster: Cluster) -> None:
    """The same messages pass a backlog on disk, a stream and a work queue."""
    print("training: sessions, a backlog, a stream and a work queue", file=sys.stderr)
    cluster.add_absent(streams.DEVICES, "notices")
    subscribe = f"sub -p {cluster.nodes.ports[0]} -V 311 -c -i away-0 -q 1 -t plant/# -E"
    subprocess.run([cluster.nodes.program, *subscribe.split()], check=True)
    for words in (
        "settings set queued_in_memory=8000",
        "stream add all --filter # --keep 7d",
        "queue add jobs --filter plant/# --key topic.2",
    ):
        cluster.run(words)
    streams.publish(cluster, MESSAGES)
    cluster.read(MESSAGES)
    for source in "--stream all --since earliest", "-t $queue/jobs":
        with streams.subscribers(cluster, 1, f"{source} -C {MESSAGES}") as (reader,):
            reader.wait(300)
    cluster.publish(10, "notices")


def train(nodes: FleetCluster) -> None:
    cluster = Cluster(nodes)
    for flags in LOADS:
        load(nodes, nodes.ports, f"-V 311 {flags}")
    (nodes.directory / "acl").write_text(ACL)
    cluster.run(f"acl load {nodes.directory / 'acl'}")
    for flags in LOADS:
        load(nodes, nodes.fleet_ports, f"-V 5 --cafile certs/authority.pem {flags}")
    store_and_read(cluster)
    # A killed leader would not write its counts.
    nodes.stop(leader := nodes.leader())
    load(nodes, [port for node, port in enumerate(nodes.ports) if node != leader], "--qos 2")
    nodes.start_again(leader)
    nodes.wait_for(HOST, nodes.ports[leader])
    for node in range(3):
        nodes.stop(node)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="a quartet that is built with -Cprofile-generate")
    parser.add_argument("counts", type=Path, help="the directory for the counts")
    arguments = parser.parse_args()
    # Only the nodes count, not the commands that load them.
    os.environ["LLVM_PROFILE_FILE"] = os.devnull
    nodes = FleetCluster(arguments.program, True)
    nodes.environment = {"LLVM_PROFILE_FILE": arguments.counts.resolve() / "%p.profraw"}
    with nodes.running(None):
        train(nodes)
    if not any(file.stat().st_size for file in arguments.counts.glob("*.profraw")):
        raise BenchError(f"{arguments.program} has written no counts; scripts/pgo.sh builds one that does")


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"train.py: {error}") from error
