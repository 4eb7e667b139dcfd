#!/usr/bin/env python3
"""How long a scrape, a status or a list holds the state of a large cluster, and what idle work queues cost. Prints a table in Markdown."""

import argparse
import json
import resource
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from http.client import HTTPConnection
from itertools import chain
from pathlib import Path

import measure
from backlog import Cluster, Rows, print_table
from brokers import HOST, BenchError, Quartet
from devices import packet, text
from many_sessions import restore

# The most streams and work queues that a cluster may have.
COLLECTORS = 4096

# They never answer. With 20 jobs each, they hold the most that one work queue keeps in memory.
WORKERS = 1640

# The node's debug log names each read of the state from this time on.
LOGGED_MS = 0.5

# Of so many tries, the least hold of each function counts. A thread that the kernel has set aside seems to hold the state for longer.
TRIES = 3

# Seconds for the checkpoints that follow the filling of a cluster.
SETTLING = 10

# The lists of the API: each with its largest page, and with searches that find nothing.
LISTS = """
    alarms audit?limit=1000 backlog backlog/limits bans?limit=1000 connections?limit=1000 delayed?limit=1000 links node nodes rates tokens
    clients?limit=1000 clients?search=none clients?sort=queued sessions?limit=1000 sessions?search=none sessions?sort=queued
    sessions?offline_for=9d sessions?old_secret=true sessions?sort=unanswered connections?sort=in users?old_secret=true erasure
    sessions/meter-1 sessions/meter-1/queue subscriptions?limit=1000 subscriptions?topic=none subscriptions?stream=s1 why?client_id=meter-1
    queues queues/q1 queues/keyed queues/keyed/jobs?limit=1000 streams streams/s1 retained?limit=1000 retained?filter=%2B/none
    topics topics/counts topics/tree topics/tree?prefix=kept/&limit=1000 topics/tree?search=none
    tenants?limit=1000 tenants?fullest=true tenants?search=none tenants/customer-1
    users?limit=1000 users?search=none users?group=none users?tenant=customer-1 users/user-1
"""


def work_queues(count: int) -> str:
    return "".join(f'[queues.q{n}]\nfilter = "plant/c{n}/jobs/#"\nattempts = 5\ndead_letters = "plant/c{n}/failed"\n' for n in range(count))


def streams(count: int) -> str:
    return "".join(f'[streams.s{n}]\nfilters = ["plant/c{n}/jobs/#"]\nkeep = "7d"\n' for n in range(count))


def apply(cluster: Cluster, resources: str) -> None:
    cluster.run(f"apply {cluster.nodes.write('resources.toml', resources)} --wait 60s")


def connect(client_id: str) -> bytes:
    return packet(0x10, text("MQTT") + b"\4\2\0\0" + text(client_id))


def publish(cluster: Cluster, topics: list[str], *, retain: bool = False) -> None:
    """One QoS 1 message to each topic."""
    with socket.create_connection((HOST, cluster.nodes.ports[0]), 60) as connection:
        answers = connection.makefile("rb")
        connection.sendall(connect("filler"))
        answers.read(4)
        for first in range(0, len(topics), 1000):
            some = topics[first : first + 1000]
            bodies = [text(topic) + packet_id.to_bytes(2, "big") + b"x" for packet_id, topic in enumerate(some, 1)]
            connection.sendall(b"".join(packet(0x32 | retain, body) for body in bodies))
            if len(answers.read(4 * len(some))) < 4 * len(some):
                raise BenchError("a message was not acknowledged")


class Watched:
    """The first node of a cluster, with the reads of the state that its log names."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.token = cluster.run("token add looks --role write").strip()
        self.log = (cluster.nodes.directory / "log").open(errors="replace")

    def get(self, path: str) -> bytes:
        connection = HTTPConnection(HOST, self.cluster.nodes.http[0], timeout=60)
        connection.request("GET", path, headers={"Authorization": f"Bearer {self.token}"})
        with connection.getresponse() as answer:
            body = answer.read()
            if answer.status not in {200, 404}:
                raise BenchError(f"GET {path} has the answer {answer.status}: {body[:200]!r}")
            return body

    def longest_hold(self, look: Callable[[], object]) -> tuple[float, str]:
        """In milliseconds, with the function that has held the state."""
        tries: list[dict[str, float]] = []
        for _ in range(TRIES):
            self.log.read()
            look()
            lines = [json.loads(line) for line in self.log.read().splitlines() if '"reader"' in line and line.endswith("}")]
            lines.sort(key=lambda line: int(line["microseconds"]))
            tries.append({line["reader"]: int(line["microseconds"]) / 1000 for line in lines})
        least = [(min(holds.get(reader, 0) for holds in tries), reader) for reader in tries[0]]
        return max(least, default=(0.0, ""))


def holds(scene: str, cluster: Cluster, *, names_readers: bool) -> Rows:
    node = Watched(cluster)
    time.sleep(SETTLING)
    status = [cluster.nodes.program, "status", "--config", cluster.nodes.directory / "0.toml"]
    looks: dict[str, Callable[[], object]] = {
        # All nodes check at the same moment. On fewer than three cores they interrupt each other.
        "the periodic checks": lambda: time.sleep(2),
        "/metrics": lambda: node.get("/metrics"),
        "quartet status": lambda: subprocess.run(status, capture_output=True, check=False),
    }
    for route in LISTS.split():
        looks[f"/{route}"] = partial(node.get, f"/api/v1/{route}")
    found = sorted(((*node.longest_hold(look), what) for what, look in looks.items()), reverse=True)
    for milliseconds, reader, what in found:
        if milliseconds:
            yield f"{scene}: longest hold by {what}", f"{milliseconds:.1f} ms" + (f" in {reader}" if names_readers else "")
    yield f"{scene}: the other {sum(not hold[0] for hold in found)} kinds of look", f"below {LOGGED_MS} ms"


@contextmanager
def logging_cluster(program: Path) -> Iterator[Cluster]:
    nodes = Quartet("Quartet", program)
    nodes.environment = {"QUARTET__LOG__LEVEL": "debug", "QUARTET__LOG__FORMAT": "json"}
    with nodes.running(None):
        yield Cluster(nodes)


def with_work_queues(arguments: argparse.Namespace) -> Rows:
    with logging_cluster(arguments.program) as cluster:
        restore(cluster, arguments.sessions)
        apply(cluster, work_queues(COLLECTORS))
        publish(cluster, [f"plant/c{n}/jobs/a" for n in range(COLLECTORS)])
        yield from holds(f"{arguments.sessions:,} sessions, {COLLECTORS:,} work queues", cluster, names_readers=arguments.readers)


def with_all_else(arguments: argparse.Namespace) -> Rows:
    """As many users, retained messages and jobs with keys as sessions, and a tenant for every ten."""
    count = arguments.sessions
    with logging_cluster(arguments.program) as cluster:
        restore(cluster, count)
        tenants = "".join(f'[tenants.customer-{n}]\nstored_bytes = "32KiB"\n' for n in range(count // 10))
        keyed = '[queues.keyed]\nfilter = "fleet/#"\nkey = "topic"\n'
        apply(cluster, streams(COLLECTORS // 2) + work_queues(COLLECTORS // 2 - 1) + keyed + tenants)
        users = cluster.nodes.write("users.csv", "name,tenant\n" + "".join(f"user-{n},customer-{n // 10}\n" for n in range(count)))
        cluster.run(f"user import {users} --secrets {cluster.nodes.directory / 'secrets'}")
        publish(cluster, [f"plant/c{n}/jobs/a" for n in range(COLLECTORS // 2)])
        publish(cluster, [f"kept/{n}" for n in range(count)], retain=True)
        with ExitStack() as workers:
            for number in range(WORKERS):
                worker = workers.enter_context(socket.create_connection((HOST, cluster.nodes.ports[number % 3]), 60))
                worker.sendall(connect(f"worker-{number}") + packet(0x82, b"\0\1" + text("$queue/keyed") + b"\1"))
                worker.recv(4)
            publish(cluster, [f"fleet/meter-{n}/commands/read" for n in range(count)])
            yield from holds("also streams, users, tenants, retained messages and jobs", cluster, names_readers=arguments.readers)


def idle(program: Path, name: str) -> Rows:
    with Quartet(name, program).running(None) as empty, Quartet(name, program).running(None) as full:
        apply(Cluster(full), work_queues(COLLECTORS))
        time.sleep(10)
        turns = [[measure.idle(nodes, 5)["cores"] / 3 for nodes in (empty, full)] for _ in range(3)]
        without, beside = (statistics.median(cores) for cores in zip(*turns, strict=True))
        measured = f"{beside:.4f} against {without:.4f} cores: {beside / without:.1f} ×"
        yield f"{name}: an idle node with {COLLECTORS:,} work queues, against none", measured


def main() -> None:
    names = ["queues", "all-else", "idle"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--only", choices=names, action="append", help="measure this part; may be repeated")
    parser.add_argument("--sessions", type=int, default=100_000, help="(default: %(default)s)")
    parser.add_argument("--baseline", type=Path, metavar="PROGRAM", help="an earlier build, whose idle nodes are measured too")
    parser.add_argument("--readers", action="store_true", help="name the function that has held the state")
    arguments = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    of_baseline = idle(arguments.baseline, "baseline") if arguments.baseline else iter([])
    parts = [with_work_queues(arguments), with_all_else(arguments), chain(idle(arguments.program, "Quartet"), of_baseline)]
    print_table(names, parts, arguments.only)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"looks.py: {error}") from error
