#!/usr/bin/env python3
"""A two-way bridge to each real broker, with a cut connection and a killed node at each QoS: prints a Markdown table.

QUARTET_BIN names the program to test. Each broker has its default settings, but for its address and anonymous clients.
"""

import argparse
import asyncio
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
BUILT = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parents[2] / "target")) / "debug"
QUARTET = Path(os.environ.get("QUARTET_BIN") or BUILT / "quartet").resolve()
CLUSTER, BROKER, PROXY = 30000, 30100, 30200  # ports; the brokers' configurations name theirs too
MESSAGES, RATE = 400, 100  # each way; a second
PATIENCE = 45  # seconds; NATS resends only after 30
FIRST, LAST = -1, -2  # repeated until they arrive, to show that the bridge carries messages. They are not counted.
ANSWERS = frozenset({4, 5, 7})  # PUBACK, PUBREC, PUBCOMP
JAVA = ("java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", "{installed}/*")
HEADS = "broker", "MQTT", "QoS", "fault", "sent each way", "out: lost / doubled", "in: lost / doubled", "dead letters", "connections"
STATUS = "state", "terms", "shortfall", "last_error"


@dataclass(frozen=True)
class Broker:
    title: str
    command: tuple[str, ...]
    mqtt: str = "5.0"
    qos: int = 2


BROKERS = {
    "mosquitto": Broker("Mosquitto", ("{installed}/mosquitto", "-c", "{here}/mosquitto.conf")),
    "aedes": Broker("Aedes", ("env", "NODE_PATH={installed}/node_modules", "node", "{here}/aedes.cjs")),
    "nats": Broker("NATS", ("{installed}/nats-server", "-c", "{here}/nats.conf"), mqtt="3.1.1"),
    "rabbitmq": Broker("RabbitMQ", ("{here}/rabbitmq.sh", "{installed}"), qos=1),
    "artemis": Broker("ActiveMQ Artemis", (*JAVA, "{here}/Artemis.java")),
    "hivemq": Broker("HiveMQ CE", (*JAVA, "{here}/HiveMq.java")),
}


async def until(condition: Callable[[], object], seconds: float) -> bool:
    end = time.monotonic() + seconds
    while not condition() and time.monotonic() < end:
        await asyncio.sleep(0.1)
    return bool(condition())


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.asynccontextmanager
async def running(log: str, *command: object) -> AsyncIterator[Process]:
    """Runs a program in a process group of its own, so that its children end with it."""
    with open(log, "a") as file:  # noqa: ASYNC230
        process = await asyncio.create_subprocess_exec(*map(str, command), stdin=PIPE, stdout=file, stderr=file, process_group=0)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)
            await until(lambda: process.returncode is not None, 15)
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()


async def quartet(*words: object) -> str:
    process = await asyncio.create_subprocess_exec(QUARTET, *map(str, words), stdout=PIPE, stderr=PIPE)
    said, error = await process.communicate()
    if process.returncode:
        raise RuntimeError(f"quartet {' '.join(map(str, words))}: {error.decode().strip()}")
    return said.decode()


async def show(link: str) -> Any:
    return json.loads(await quartet("link", "show", link, "--json"))


@dataclass
class Proxy:
    """Stands between the link and the broker, and drops the types of packets that are `swallowed`, in both directions."""

    swallowed: frozenset[int] = frozenset()
    connections: int = 0
    writers: list[asyncio.StreamWriter] = field(default_factory=list)

    async def serve(self, link_reader: asyncio.StreamReader, link: asyncio.StreamWriter) -> None:
        self.connections += 1
        broker_reader, broker = await asyncio.open_connection("127.0.0.1", BROKER)
        self.writers += link, broker
        await asyncio.gather(self.carry("link", link_reader, broker), self.carry("broker", broker_reader, link))

    async def carry(self, sender: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with (
            contextlib.closing(writer),
            contextlib.suppress(OSError, asyncio.IncompleteReadError),
            open("packets.log", "a", buffering=1) as log,  # noqa: ASYNC230
        ):
            while packet := await reader.readexactly(2):
                while packet[-1] & 0x80:
                    packet += await reader.readexactly(1)
                packet += await reader.readexactly(sum((byte & 0x7F) << 7 * place for place, byte in enumerate(packet[1:])))
                is_swallowed = packet[0] >> 4 in self.swallowed
                print(f"{time.time():.3f}", sender, "swallowed" if is_swallowed else "passed", packet.hex(), file=log)
                if not is_swallowed:
                    writer.write(packet)

    def cut(self) -> None:
        for writer in self.writers:
            writer.transport.abort()


@dataclass
class Flow:
    """One direction: a publisher on one side of the bridge, and the file in which a subscriber on the other side prints."""

    publisher: Process
    heard: Path

    def send(self, number: int) -> None:
        assert self.publisher.stdin
        self.publisher.stdin.write(b"%d\n" % number)

    def numbers(self) -> list[int]:
        return [int(line) for line in self.heard.read_text().splitlines() if line.removeprefix("-").isdigit()]

    def count(self) -> tuple[int, int]:
        """Lost and doubled."""
        numbers = [number for number in self.numbers() if number >= 0]
        return MESSAGES - len(set(numbers)), len(numbers) - len(set(numbers))

    async def carries(self, mark: int) -> bool:
        for _ in range(PATIENCE * 2):
            self.send(mark)
            if await until(lambda: mark in self.numbers(), 0.5):
                return True
        return False


@contextlib.asynccontextmanager
async def flow(topic: str, source: tuple[object, ...], sink: tuple[object, ...]) -> AsyncIterator[Flow]:
    heard = topic.replace("/", "-") + ".log"
    async with (
        running(heard, QUARTET, "sub", "-t", topic, *sink),
        running("publishers.log", QUARTET, "pub", "-t", topic, "-l", *source) as publisher,
    ):
        yield Flow(publisher, Path(heard))


async def feed(*flows: Flow) -> None:
    for number in range(MESSAGES):
        for each in flows:
            each.send(number)
        await asyncio.sleep(1 / RATE)


async def disturb(proxy: Proxy, victim: str | None) -> None:
    """Leaves handshakes open, first those whose message has arrived and then others, and cuts the connection or kills the node."""
    await asyncio.sleep(MESSAGES / RATE / 3)
    for types in ANSWERS, frozenset(range(16)):
        proxy.swallowed = types
        await asyncio.sleep(0.15)
    if victim:
        os.kill(int(Path(f"quartet-dev/{victim}/pid").read_text()), signal.SIGKILL)
    proxy.cut()
    proxy.swallowed = frozenset()


async def measure(broker: Broker, qos: int, fault: str) -> list[object]:
    name, proxy = f"{fault}{qos}", Proxy()
    url = f"mqtt://127.0.0.1:{PROXY}" + "?version=3.1.1" * (broker.mqtt != "5.0")
    async with await asyncio.start_server(proxy.serve, "127.0.0.1", PROXY), contextlib.AsyncExitStack() as stack:
        stack.callback(proxy.cut)
        await quartet("cluster", "wait")
        await quartet("link", "add", name, "--to", url, "--filter", f"{name}/out/#", "--remote-filter", f"{name}/in/#")
        stack.push_async_callback(quartet, "link", "remove", name, "--force")
        node = (await show(name))["node"]
        # The clients use a node that survives, so that each loss and each duplicate is the bridge's.
        near = "-p", CLUSTER + int(node[-1]) % 3 + 1, "-q", qos
        far = "-p", BROKER, "-q", min(qos, broker.qos), "-V", "5" if broker.mqtt == "5.0" else "311"
        flows = out, incoming = [
            await stack.enter_async_context(flow(f"{name}/out/n", near, far)),
            await stack.enter_async_context(flow(f"{name}/in/n", far, near)),
        ]
        if not await incoming.carries(FIRST) or (qos <= broker.qos and not await out.carries(FIRST)):
            raise RuntimeError(f"the link {name} does not start: {await show(name)}")
        if qos > broker.qos:
            await feed(*flows)
            status = await show(name)
            fault = f"none: {len(out.numbers())} left before `--maximum-qos {broker.qos}` ({status['state']}: {status['last_error']})"
            await quartet("link", "change", name, "--maximum-qos", broker.qos)
        else:
            await asyncio.gather(feed(*flows), disturb(proxy, node if fault == "kill" else None))
        is_stuck = not all(await asyncio.gather(*(each.carries(LAST) for each in flows)))
        await until(lambda: qos == 0 or not any(each.count()[0] for each in flows), PATIENCE)
        await asyncio.sleep(2)  # for late duplicates
        status = await show(name)
        status["state"] += ", but stuck" * is_stuck
        counts = ["{} / {}".format(*each.count()) for each in flows]
        return [qos, fault, MESSAGES, *counts, status["set_aside"], proxy.connections, *(status.get(key) or "-" for key in STATUS)]


def print_row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)


async def run(broker: Broker, installed: str, version: str, levels: list[int]) -> None:
    if any(map(listens, (CLUSTER, BROKER, PROXY))):
        raise RuntimeError(f"one of the ports {CLUSTER}, {BROKER} and {PROXY} is taken")
    async with (
        running("broker.log", *(word.format(installed=installed, here=HERE) for word in broker.command)) as process,
        running("cluster.log", QUARTET, "dev", "--port", CLUSTER, "--respawn-after", 3),
    ):
        await until(lambda: process.returncode is not None or (listens(BROKER) and listens(CLUSTER)), 120)
        if not listens(BROKER):
            raise RuntimeError("the broker does not start")
        for qos in levels:
            for fault in ("cut", "kill") if qos <= broker.qos else ("wait",):
                print_row(f"{broker.title} {version}", broker.mqtt, *await measure(broker, qos, fault))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=BROKERS, default=list(BROKERS))
    parser.add_argument("--qos", nargs="+", type=int, choices=range(3), default=[0, 1, 2])
    parser.add_argument("--old", action="store_true", help="use MQTT 3.1.1 also with the brokers that have 5.0")
    parser.add_argument("--keep", action="store_true", help="keep the logs, with each packet of the link")
    options, failures = parser.parse_args(), 0
    print_row(*HEADS, *STATUS)
    print_row(*["---"] * len(HEADS + STATUS))
    for name in options.only:
        home = tempfile.mkdtemp(prefix=f"quartet-{name}-")
        broker = replace(BROKERS[name], mqtt="3.1.1") if options.old else BROKERS[name]
        try:
            installed, version = subprocess.check_output([HERE / "setup.sh", name], text=True).splitlines()
            with contextlib.chdir(home):
                asyncio.run(run(broker, installed, version, options.qos))
        except (RuntimeError, subprocess.CalledProcessError) as error:
            failures += 1
            print(f"{name}: {error}; see {home}", file=sys.stderr)
        else:
            print(f"logs: {home}", file=sys.stderr) if options.keep else shutil.rmtree(home)
    return int(failures > 0)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        sys.exit(main())
    sys.exit(130)
