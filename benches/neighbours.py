#!/usr/bin/env python3
"""Measures a quiet tenant alone, and beside one that is at all its quotas and keeps trying. Prints tables in Markdown."""

import argparse
import itertools
import json
import select
import socket
import statistics
import struct
import threading
import time
from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from brokers import HOST, BenchError, Quartet
from devices import PUBLISH, Device, packet, text
from users import quartet

# Both tenants have these. The last two hold on each node.
QUOTAS = {
    "connections": 30,
    "sessions": 60,
    "subscriptions": 500,
    "stored_bytes": 2 << 20,
    "retained_messages": 100,
    "retained_bytes": 90 << 10,
    "publishes_per_second": 100,
    "qos0_bytes": 1 << 20,
}

# The quiet tenant's messages a second, by their QoS.
RATES = {1: 50, 0: 10}

# The share of a quota of bytes or of the rate from which it counts as reached.
NEARLY = 0.8

# Seconds between two tries of the loud tenant, and for which an answer may take.
PAUSE = 0.05
PATIENCE = 20

# A quiet message begins with its QoS, its number, and the time when it was sent.
STAMP = struct.Struct(">BId")


class Client(Device):
    """A device that logs in as the user of its tenant. It raises `ConnectionRefusedError` at a quota."""

    def __init__(self, port: int, tenant: str, secret: str, name: str) -> None:
        self.socket, self.unread = socket.create_connection((HOST, port), PATIENCE), bytearray()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(packet(0x10, text("MQTT") + b"\4\xc0\0\0" + text(name) + text(tenant) + text(secret)))
        if self.socket.recv(4, socket.MSG_WAITALL)[3:] != b"\0":
            self.close()
            raise ConnectionRefusedError(f"{name} of the {tenant} tenant is refused")

    def listen(self, filters: list[str], qos: int = 1) -> None:
        self.subscribe(filters, qos)
        self.expect(1)

    def send(self, topic: str, payload: bytes, qos: int, number: int = 0, retain: bool = False) -> None:
        identifier = (number % 65535 + 1).to_bytes(2, "big") if qos else b""
        self.socket.sendall(packet(0x30 + 2 * qos + retain, text(topic) + identifier + payload))


@dataclass
class Traffic:
    """What the quiet tenant has sent at one QoS, and the milliseconds that each message took."""

    sent: int = 0
    received: int = 0
    delays: dict[int, float] = field(default_factory=dict)

    def figures(self) -> dict[str, float]:
        if len(self.delays) < 2:
            raise BenchError(f"the quiet tenant has received {self.received} of {self.sent} messages")
        cuts = statistics.quantiles(self.delays.values(), n=100, method="inclusive")
        return {"sent": self.sent, "received": self.received, "median delay, ms": cuts[49], "99 % delay, ms": cuts[98]}


def converse(ports: list[int], secret: str, seconds: float) -> dict[int, Traffic]:
    """The quiet tenant publishes on each node in turn, without waiting for answers. One client receives it all."""
    traffic = {qos: Traffic() for qos in RATES}
    # A message at QoS 0 is due between two others.
    due = sorted((nth / rate + (qos == 0) / 100, qos) for qos, rate in RATES.items() for nth in range(int(seconds * rate)))[::-1]
    with ExitStack() as stack:
        reader, *writers = (
            stack.enter_context(closing(Client(port, "quiet", secret, f"device-{nth}"))) for nth, port in enumerate([ports[1], *ports])
        )
        reader.listen(["readings"])
        clients, begun = {client.socket: client for client in (reader, *writers)}, time.monotonic()
        while due or any(len(one.delays) < one.sent for one in traffic.values()):
            wait = begun + (due[-1][0] if due else seconds + PATIENCE / 4) - time.monotonic()
            for ready in select.select(list(clients), [], [], max(0, wait))[0]:
                for kind, payload in clients[ready].read():
                    if kind == PUBLISH:
                        qos, number, sent_at = STAMP.unpack_from(payload)
                        traffic[qos].received += 1
                        traffic[qos].delays.setdefault(number, 1000 * (time.monotonic() - sent_at))
            if wait > 0:
                continue
            if not due:
                break
            qos = due.pop()[1]
            number = traffic[qos].sent
            writers[number % len(writers)].send("readings", STAMP.pack(qos, number, time.monotonic()).ljust(100), qos, number)
            traffic[qos].sent += 1
    return traffic


class Loud:
    """The tenant that fills all its quotas. Each of its loads is a generator that pauses after every try."""

    def __init__(self, cluster: Quartet, secret: str) -> None:
        self.cluster, self.secret = cluster, secret
        self.http_answers = [Counter[int]() for _ in cluster.http]

    def client(self, name: str, number: int) -> closing[Client]:
        return closing(Client(self.cluster.ports[number % 3], "loud", self.secret, f"{name}-{number}"))

    def show(self) -> dict[str, Any]:
        return dict(json.loads(quartet(self.cluster, "tenant show loud --json")))

    def flood(self, client: Client, node: int) -> Iterator[None]:
        """Always has messages waiting: for the absent devices, for the stalled readers, and to retain."""
        for turn in itertools.count():
            client.send("files", bytes(32 << 10), 0)
            client.send(f"state/{node}/{turn % QUOTAS['retained_messages']}", bytes(900), 0, retain=True)
            client.send("orders", bytes(4 << 10), 1, turn)
            # A few turns are unanswered at any time.
            if turn >= 10:
                client.socket.recv(4, socket.MSG_WAITALL)
            yield

    def post(self, node: int) -> Iterator[None]:
        login = {"Authorization": "Basic " + b64encode(f"loud:{self.secret}".encode()).decode()}
        body = json.dumps({"topic": "orders", "payload": "x" * (4 << 10), "qos": 1})
        with closing(HTTPConnection(HOST, self.cluster.http[node], timeout=PATIENCE)) as connection:
            while True:
                # More at once than its share of the rate, so that some are refused.
                connection.request("POST", "/api/v1/publish/batch", f'{{"messages":[{",".join([body] * 10)}]}}', login)
                answer = connection.getresponse()
                answer.read()
                self.http_answers[node][answer.status] += 1
                time.sleep(PAUSE)
                yield

    def knock(self, subscriber: Client) -> Iterator[None]:
        """Asks for one more session, connection and subscription."""
        for turn in itertools.count():
            for name, number in ("new", turn), ("absent", turn % 3):
                with suppress(ConnectionRefusedError), self.client(name, number):
                    raise BenchError(f"the loud tenant's client {name}-{number} is admitted beyond its quotas")
            subscriber.listen([f"more/{turn}"])
            time.sleep(PAUSE)
            yield

    def stall(self, readers: list[Client]) -> Iterator[None]:
        """Each reader takes a trickle, so that its node does not close it."""
        while True:
            for reader in readers:
                if select.select([reader.socket], [], [], 0)[0]:
                    reader.read(64 << 10)
            time.sleep(1)
            yield

    def fill(self, stack: ExitStack) -> list[Iterator[None]]:
        """Takes all sessions, connections and subscriptions. Returns the loads that do the rest."""
        absent = QUOTAS["sessions"] - QUOTAS["connections"]
        for number in range(absent):
            with self.client("absent", number) as client:
                client.listen(["orders"])
        wait_until(lambda: self.show()["connections"]["used"] == 0, "the absent devices are still connected")
        clients = [stack.enter_context(self.client("device", number)) for number in range(QUOTAS["connections"])]
        writers, readers, subscriber = clients[:3], clients[3:9], clients[9]
        for reader in readers:
            reader.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
            reader.listen(["files"], 0)
        subscriber.listen([f"replies/{number}/#" for number in range(QUOTAS["subscriptions"] - absent - len(readers))])
        return [*map(self.flood, writers, range(3)), *map(self.post, range(3)), self.knock(subscriber), self.stall(readers)]

    @contextmanager
    def running(self) -> Iterator[None]:
        has_ended = threading.Event()

        def run(load: Iterator[None]) -> None:
            while not has_ended.is_set():
                next(load)

        with ExitStack() as stack:
            loads = self.fill(stack)
            with ThreadPoolExecutor(len(loads)) as threads:
                results = threads.map(run, loads)
                try:
                    wait_until(lambda: not short_of_quotas(self.use()), "the loud tenant does not reach its quotas")
                    yield
                finally:
                    has_ended.set()
                    list(results)

    def use(self) -> dict[str, float]:
        """How much it has of each quota but the rate. The bytes of QoS 0 are the mean of the nodes."""
        shown = self.show()
        used = {name: shown[name]["used"] for name in QUOTAS if isinstance(shown[name], dict)}
        return used | {"qos0_bytes": shown["traffic"]["qos0_bytes"] / 3}

    def counts(self) -> Counter[str]:
        traffic, answers = self.show()["traffic"], sum(self.http_answers, Counter[int]())
        return Counter(publishes=traffic["publishes"], slowed=traffic["slowed"], accepted=answers[200], refused=answers[429])


def short_of_quotas(used: dict[str, float]) -> list[str]:
    exact = "connections", "sessions", "subscriptions", "retained_messages"
    return [name for name, amount in used.items() if amount < QUOTAS[name] * (1 if name in exact else NEARLY)]


def wait_until(holds: Callable[[], bool], otherwise: str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            raise BenchError(otherwise)
        time.sleep(0.5)


def enrol(cluster: Quartet, name: str) -> str:
    """Adds a tenant and a user of this name. Returns the secret."""
    quartet(cluster, f"tenant add {name} " + " ".join(f"--{quota.replace('_', '-')} {most}" for quota, most in QUOTAS.items()))
    # Otherwise the queues of absent devices would stop the tenant's publishers, and it could not stay at its rate.
    quartet(cluster, f"backlog limit --user {name} --when-full drop-newest")
    return quartet(cluster, f"user add {name} --tenant {name}")


def print_traffic(alone: dict[int, Traffic], apart: dict[int, Traffic], beside: dict[int, Traffic]) -> None:
    print("| the quiet tenant | alone | beside the loud one | ratio | the loud one in another cluster | ratio to that |")
    print("| --- | --- | --- | --- | --- | --- |")
    for qos in RATES:
        for what, figure in beside[qos].figures().items():
            digits, one, other = 2 * ("delay" in what), alone[qos].figures()[what], apart[qos].figures()[what]
            cells = f"{one:,.{digits}f} | {figure:,.{digits}f} | {figure / one:.2f} | {other:,.{digits}f} | {figure / other:.2f}"
            print(f"| QoS {qos}: {what} | {cells} |")


def print_quotas(used: dict[str, float], counts: Counter[str], notices: list[str]) -> None:
    print("\n| the loud tenant | used | quota |\n| --- | --- | --- |")
    for name, most in QUOTAS.items():
        print(f"| {name} | {used[name]:,.0f} | {most:,} |")
    print("\n| what it has met | times |\n| --- | --- |")
    print(f"| HTTP batches accepted | {counts['accepted']:,} |\n| HTTP batches refused with 429 | {counts['refused']:,} |")
    totals = Counter[str]()
    for notice in notices:
        cause, _, count = notice.rpartition(": ")
        totals[cause] += int(count.replace(",", ""))
    for cause, total in totals.items():
        print(f"| {cause} | {total:,} |")


def compare(program: Path, seconds: float) -> None:
    # The quiet tenant has its own process, so that the threads of the loud one do not hold it up.
    with Quartet("the cluster", program).running(None) as cluster, ProcessPoolExecutor(1) as process:
        talk = partial(converse, cluster.ports, enrol(cluster, "quiet"))
        loud = Loud(cluster, enrol(cluster, "loud"))
        # The first seconds only warm the nodes up.
        _, alone = process.map(talk, [2, seconds])
        # This shows how much of the delay comes from sharing the machine's cores and disk, and not the cluster.
        with Quartet("another cluster", program).running(None) as other, Loud(other, enrol(other, "loud")).running():
            apart = process.submit(talk, seconds).result()
        with loud.running():
            before, begun = loud.counts(), time.monotonic()
            beside = process.submit(talk, seconds).result()
            counts, elapsed = loud.counts() - before, time.monotonic() - begun
            used = loud.use() | {"publishes_per_second": counts["publishes"] / elapsed / 3}
            notices = json.loads(quartet(cluster, "status --json"))["notices"]
    print_traffic(alone, apart, beside)
    print_quotas(used, counts, [notice["cause"] for notice in notices if notice["kind"] == "tenant-quota"])
    if short := short_of_quotas(used) + ["publishes_per_second over HTTP"] * (not counts["refused"]):
        raise BenchError(f"the loud tenant is not at its quota of {', '.join(short)}")
    if any(not one.sent == one.received == len(one.delays) for one in (*alone.values(), *beside.values())):
        raise BenchError("the quiet tenant has not received each message once")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--seconds", type=float, default=30, help="of each of the three measurements")
    arguments = parser.parse_args()
    compare(arguments.program, arguments.seconds)


if __name__ == "__main__":
    try:
        main()
    except (BenchError, OSError) as error:
        raise SystemExit(f"neighbours.py: {error}") from error
