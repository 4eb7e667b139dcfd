#!/usr/bin/env python3
"""Measures a fleet that comes back after all nodes were killed, and an import of many users. Prints a table in Markdown."""

import argparse
import json
import re
import resource
import selectors
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from http.client import HTTPConnection
from multiprocessing import Pool
from pathlib import Path

from brokers import BenchError, Quartet

Rows = Iterator[tuple[str, str]]

# CONNECTs that wait for an answer at each node.
WINDOW = 200
# Seconds before a refused device comes again, and until a fleet must be back.
RETRY = 0.05
PATIENCE = 300


def quartet(cluster: Quartet, words: str) -> str:
    command = [str(cluster.program), *words.split(), "--config", str(cluster.directory / "0.toml")]
    done = subprocess.run(command, text=True, capture_output=True, check=False)
    if done.returncode:
        raise BenchError(f"quartet {words}: {done.stderr}")
    return done.stdout.strip()


def connect_packet(name: str, secret: str | None) -> bytes:
    """MQTT 3.1.1, with a persistent session."""
    fields = [name] if secret is None else [name, name, secret]
    body = b"\0\4MQTT\4" + bytes([0 if secret is None else 0xC0, 0, 0])
    body += b"".join(len(field).to_bytes(2, "big") + field.encode() for field in fields)
    return bytes([0x10, len(body)]) + body


def come(port: int, packets: list[bytes]) -> float:
    """Connects devices until all are accepted at once. Returns that moment."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    deadline, left = time.monotonic() + PATIENCE, list(packets)
    with selectors.DefaultSelector() as waiting, ExitStack() as accepted:
        while left or waiting.get_map():
            if time.monotonic() > deadline:
                raise BenchError(f"{len(left)} devices are not accepted at port {port}")
            is_refused = False
            while left and len(waiting.get_map()) < WINDOW and not is_refused:
                device = socket.socket()
                # A reset leaves no port waiting.
                device.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes([1, 0, 0, 0, 0, 0, 0, 0]))
                try:
                    device.connect(("127.0.0.1", port))
                    device.send(left[-1])
                    waiting.register(device, selectors.EVENT_READ, (device, left.pop()))
                except ConnectionError:
                    device.close()
                    is_refused = True
            for key, _ in waiting.select(RETRY):
                device, packet = waiting.unregister(key.fileobj).data
                if is_accepted(device):
                    accepted.enter_context(device)
                else:
                    device.close()
                    left.append(packet)
                    is_refused = True
            if is_refused:
                time.sleep(RETRY)
        return time.monotonic()


def is_accepted(device: socket.socket) -> bool:
    try:
        return device.recv(4)[3:] == b"\0"
    except ConnectionError:
        return False


def comeback(cluster: Quartet, packets: list[bytes]) -> float:
    """Seconds from the start of three killed nodes until all devices are back."""
    with Pool(3) as devices:
        for node in range(3):
            cluster.kill(node)
        begun = time.monotonic()
        for node in range(3):
            cluster.start_again(node)
        return max(devices.starmap(come, [(port, packets[node::3]) for node, port in enumerate(cluster.ports)])) - begun


def enrol(cluster: Quartet, count: int) -> tuple[float, Path]:
    """Imports devices, each with a group and its own client id. Returns the seconds, and the file of their secrets."""
    table, secrets = cluster.directory / "devices.csv", cluster.directory / "secrets"
    table.write_text("name,groups,client_ids\n" + "".join(f"device-{n:07},hall-{n % 20},device-{n:07}\n" for n in range(count)))
    begun = time.monotonic()
    quartet(cluster, f"user import {table} --secrets {secrets}")
    return time.monotonic() - begun, secrets


def fleet(program: Path, count: int, turns: int) -> Rows:
    with Quartet("Quartet", program).running(None) as known, Quartet("Quartet", program).running(None) as anonymous:
        logins = [line.split(":") for line in enrol(known, count)[1].read_text().splitlines()]
        with_secrets = [connect_packet(name, secret) for name, secret in logins]
        without = [connect_packet(name, None) for name, _ in logins]
        # The first turn makes the sessions.
        times = [(comeback(known, with_secrets), comeback(anonymous, without)) for _ in range(turns + 1)][1:]
    one, other = (statistics.median(column) for column in zip(*times, strict=True))
    yield f"{count:,} devices are back, with secrets against anonymous", f"{one / other:.2f} × ({one:.1f} s and {other:.1f} s)"


def memory(cluster: Quartet) -> int:
    """Resident bytes of the largest node, when they have stopped falling."""

    def now() -> int:
        texts = (Path(f"/proc/{pid}/status").read_text() for pid in cluster.pids)
        return max(int(re.findall(r"RssAnon:\s*(\d+)", text)[0]) for text in texts) * 1024

    seen = [now()]
    while len(seen) < 15 or seen[-1] < 0.99 * seen[-15]:
        time.sleep(1)
        seen.append(now())
    return seen[-1]


def slowest(cluster: Quartet, token: str, query: str) -> str:
    """The longest of five requests, as the console makes them."""
    times = []
    for _ in range(5):
        connection, begun = HTTPConnection("127.0.0.1", cluster.http[0], timeout=10), time.monotonic()
        connection.request("GET", f"/api/v1/users?limit=50&{query}", headers={"Authorization": f"Bearer {token}"})
        page = json.load(connection.getresponse())
        times.append(time.monotonic() - begun)
        connection.close()
    if not page["users"]:
        raise BenchError(f"{query} finds nobody")
    return f"{1000 * max(times):.0f} ms"


def many(program: Path, count: int) -> Rows:
    with Quartet("Quartet", program).running(None) as cluster:
        token, before = quartet(cluster, "token add bench --role read"), memory(cluster)
        yield f"import of {count:,} users", f"{enrol(cluster, count)[0]:.1f} s"
        yield "memory for each", f"{(memory(cluster) - before) / count:.0f} B"
        yield "a page", slowest(cluster, token, f"from=device-{count // 2:07}")
        yield "a search that finds the last one", slowest(cluster, token, f"search={count - 1:07}")
        yield "start of all nodes, until they serve", f"{comeback(cluster, [connect_packet(f'first-{n}', None) for n in range(3)]):.1f} s"
        yield "memory for each after that start", f"{(memory(cluster) - before) / count:.0f} B"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--devices", type=int, default=30_000, help="that connect; 0: none")
    parser.add_argument("--users", type=int, default=1_000_000, help="that are imported; 0: none")
    parser.add_argument("--turns", type=int, default=3, help="times are the medians of so many turns")
    arguments = parser.parse_args()
    print("| what | measured |\n| --- | --- |")
    for count, rows in [
        (arguments.devices, fleet(arguments.program, arguments.devices, arguments.turns)),
        (arguments.users, many(arguments.program, arguments.users)),
    ]:
        for what, measured in rows if count else []:
            print(f"| {what} | {measured} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"users.py: {error}") from error
