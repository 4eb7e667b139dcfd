#!/usr/bin/env python3
"""Times large jobs of single features on three nodes, beside another build. Prints a table in Markdown."""

import argparse
import json
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import quote

import bystander
import errands
import http_publish
import many_sessions
import streams
import users
from backlog import Cluster, cluster_of
from brokers import HOST, BenchError, Mosquitto
from devices import PATIENCE
from report import number, table

# `{}` is a directory.
COMMANDS = [
    "status",
    "client list --all",
    "client list --all --search METER-99",
    "subscription list",
    "why meter-1 plant/press-1/heat",
    "retained list",
    "retained list +/+/press-7",
    "user list",
    "user export",
    "delayed list",
    "queue jobs jobs --limit 1000",
    "backlog show",
    "audit",
    "export",
    "apply {}/cluster.toml --force",
    "backup create {}/backup",
    "stream purge plant --filter plant/press-7/heat --force",
    "queue purge jobs --all --force",
    "delayed cancel --filter plant/# --force",
    "retained delete plant/# --yes --force",
    "acl load {}/acl --force",
]


class Clock:
    """Keeps the seconds of each job, by its title."""

    def __init__(self) -> None:
        self.seconds: dict[str, float] = {}

    @contextmanager
    def timing(self, title: str) -> Iterator[None]:
        begun = time.monotonic()
        yield
        self.seconds[title] = time.monotonic() - begun


def set_retained(port: int, count: int) -> None:
    with errands.Client(port) as client:
        for first in range(0, count, 1000):
            topics = (f"plant/hall-{topic // 1000}/press-{topic}" for topic in range(first, min(count, first + 1000)))
            client.socket.sendall(b"".join(errands.publish_packet(topic, bytes(64), retain=True) for topic in topics))
        client.socket.sendall(errands.publish_packet("end", b"", 1))
        client.read()


def read_pages(cluster: Cluster, token: str, path: str, field: str) -> int:
    """Follows `next`, as the console does. Returns the number of items."""
    connection, found, position = HTTPConnection(HOST, cluster.nodes.http[0], timeout=PATIENCE), 0, ""
    while position is not None:
        connection.request("GET", f"/api/v1/{path}&from={quote(position)}", headers={"Authorization": f"Bearer {token}"})
        page = json.load(connection.getresponse())
        found, position = found + len(page[field]), page.get("next")
    connection.close()
    return found


def search_once(cluster: Cluster, clock: Clock, title: str, path: str, field: str) -> None:
    token = cluster.run("token add reader --role read").strip()
    with clock.timing(title):
        if (found := read_pages(cluster, token, path, field)) != 1:
            raise BenchError(f"{path} finds {found} items, and not one")


def import_retained(cluster: Cluster, clock: Clock, million: int) -> None:
    source = Mosquitto()
    source.limits = "sys_interval 1"
    with source.running(None):
        set_retained(source.ports[0], million)
        # Until its count in $SYS has them all.
        time.sleep(2)
        words = f"import --from mqtt://{HOST}:{source.ports[0]} --to mqtt://{HOST}:{cluster.nodes.ports[0]}"
        with clock.timing(f"`import --from` Mosquitto, {million:,} retained messages"):
            subprocess.run([cluster.nodes.program, *words.split()], check=True, capture_output=True)


def search_topics(cluster: Cluster, clock: Clock, million: int) -> None:
    set_retained(cluster.nodes.ports[0], million)
    search_once(cluster, clock, f"search {million:,} retained topics", f"topics/tree?search=PRESS-{million - 1}", "entries")


def list_subscribers(cluster: Cluster, clock: Clock, million: int) -> None:
    many_sessions.restore(cluster, million)
    path = f"subscriptions?topic=fleet/meter-{million - 1}/commands/read"
    search_once(cluster, clock, f"list the subscribers of a topic, among {million:,} sessions", path, "subscriptions")


def broadcast(cluster: Cluster, clock: Clock, million: int) -> None:
    devices = million // 2
    many_sessions.restore(cluster, devices, b"notices")
    with streams.connected(cluster.nodes.ports[0]) as backend, clock.timing(f"queue 100 messages for {devices:,} offline devices"):
        backend.settimeout(10 * PATIENCE)
        bystander.publish(backend, ["notices"] * 100)


def import_users(cluster: Cluster, clock: Clock, million: int) -> None:
    with clock.timing(f"`user import`, {million:,} users"):
        users.enrol(cluster.nodes, million)


def publish_delayed(cluster: Cluster, clock: Clock, million: int) -> None:
    with streams.subscribers(cluster, 1, f"-t plant/# -C {million}") as (subscriber,):
        due = int(time.time()) + 3 + million // 50_000
        streams.publish(cluster, million, f"$delayed/{due}/")
        if time.time() > due:
            raise BenchError("the messages were due before all were published")
        time.sleep(due - time.time())
        with clock.timing(f"deliver {million:,} delayed messages that are due at once"):
            subscriber.wait()


def publish_batches(cluster: Cluster, clock: Clock, million: int) -> None:
    with http_publish.shop(cluster.nodes) as load, clock.timing(title := f"publish {million:,} messages over HTTP, 100 in a request"):
        result = load(16, 100, True, 5)
    clock.seconds[title] = million / result.messages_a_second


def read_last(cluster: Cluster, clock: Clock, million: int) -> None:
    cluster.run("stream add plant --filter plant/# --keep 7d")
    streams.publish(cluster, 10 * million)
    with clock.timing(f"read the last message of each device, in a stream of {10 * million:,}"):
        streams.seconds_until(cluster, "$stream/plant@last:1;notify", b"caught-up")


def run_commands(cluster: Cluster, clock: Clock, million: int) -> None:
    """The commands whose work grows with the cluster, which has a tenth of `million` of everything."""
    count, directory = million // 10, cluster.nodes.directory
    many_sessions.restore(cluster, count)
    set_retained(cluster.nodes.ports[0], count)
    cluster.run("stream add plant --filter plant/+/heat --keep 7d")
    cluster.run("queue add jobs --filter plant/+/heat")
    streams.publish(cluster, count)
    streams.publish(cluster, count, "$delayed/3600/")
    users.enrol(cluster.nodes, count)
    (directory / "acl").write_text("".join(f"user device-{user:07}\ntopic devices/{user}/#\n" for user in range(count // 10)))
    for command in COMMANDS:
        with clock.timing(f"`{command.replace('{}/', '')}`, beside {count:,} of everything"):
            output = cluster.run(command.format(directory))
        if command == "export":
            (directory / "cluster.toml").write_text(output)


JOBS: dict[str, Callable[[Cluster, Clock, int], None]] = {
    "import": import_retained,
    "broadcast": broadcast,
    "users": import_users,
    "delayed": publish_delayed,
    "http": publish_batches,
    "last": read_last,
    "search": search_topics,
    "subscribers": list_subscribers,
    "commands": run_commands,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--baseline", type=Path, metavar="PROGRAM", help="another build, which does each job right afterwards")
    parser.add_argument("--only", choices=JOBS, action="append", help="time this job; may be repeated")
    parser.add_argument("--scale", type=float, default=1, help="a factor for the sizes, from 0.01 on")
    arguments = parser.parse_args()
    clocks = [(program, Clock()) for program in (arguments.program, arguments.baseline) if program]
    for name in arguments.only or JOBS:
        for program, clock in clocks:
            with cluster_of(program) as cluster:
                JOBS[name](cluster, clock, max(1, round(100 * arguments.scale)) * 10_000)
    rows = []
    for title, ours in clocks[0][1].seconds.items():
        theirs = [clock.seconds[title] for _, clock in clocks[1:]]
        rows.append([title, number(ours), *(cell for seconds in theirs for cell in (number(seconds), f"{number(seconds / ours)} ×"))])
    print(table(["job", "seconds", *(["the baseline's", "times as fast"] if arguments.baseline else [])], rows))


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"features.py: {error}") from error
