#!/usr/bin/env python3
"""Holds many real connections on three nodes, kills the leader, and lets its devices return. Prints a table in Markdown."""

import argparse
import json
import resource
import selectors
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from http.client import HTTPConnection
from itertools import cycle
from pathlib import Path

from brokers import HOST, BenchError, Quartet, free_ports
from users import PATIENCE, RETRY, WINDOW, connect_packet, memory

# The connections of a worker process. It has the devices of one node.
HELD: list[socket.socket] = []

# Seconds for which other clients publish: longer than a return takes.
WATCHED = 40

Attempt = Iterator[int]


class FleetCluster(Quartet):
    """Each node has a second listener, for the fleet."""

    def __init__(self, program: Path, uses_tls: bool) -> None:
        super().__init__("Quartet", program)
        self.uses_tls, self.fleet_ports = uses_tls, free_ports(3)

    def write(self, name: str, text: str) -> Path:
        text += f'[[listener]]\naddress = "{HOST}:{self.fleet_ports[int(name[0])]}"\nanonymous = "allow"\n'
        if self.uses_tls:
            make = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=fleet -keyout {name}.key -out {name}.pem"
            subprocess.run(make.split(), cwd=self.directory, check=True, capture_output=True)
            text += f'tls = true\ncertificate = "{name}.pem"\nkey = "{name}.key"\n'
        return Path(super().write(name, text))

    def leader(self) -> int:
        for node, port in enumerate(self.http):
            connection = HTTPConnection(HOST, port, timeout=10)
            connection.request("GET", "/metrics")
            if b"\nquartet_raft_is_leader 1" in connection.getresponse().read():
                return node
        raise BenchError("no node leads")


def log_in(device: socket.socket, name: str) -> Attempt:
    """Yields the events that it waits for. Raises OSError if the device is not accepted."""
    yield selectors.EVENT_WRITE
    while isinstance(device, ssl.SSLSocket):
        try:
            device.do_handshake()
            break
        except ssl.SSLWantReadError:
            yield selectors.EVENT_READ
    device.send(connect_packet(name, None))
    while True:
        yield selectors.EVENT_READ
        try:
            if device.recv(4)[3:] != b"\0":
                raise ConnectionRefusedError
            return
        except ssl.SSLWantReadError:
            continue


def dial(port: int, tls: ssl.SSLContext | None) -> socket.socket:
    device = socket.socket()
    # A reset leaves no port waiting.
    device.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes([1, 0, 0, 0, 0, 0, 0, 0]))
    device.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    try:
        device.connect((HOST, port))
    except OSError:
        device.close()
        raise
    device.setblocking(False)
    return tls.wrap_socket(device, do_handshake_on_connect=False) if tls else device


def come(names: list[str], ports: list[int], uses_tls: bool) -> None:
    """Connects devices to these ports in turn, as a balancer would, until all are accepted."""
    while HELD:
        HELD.pop().close()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT) if uses_tls else None
    if tls:
        # The nodes are measured, so the devices spare the check of a certificate that was just made.
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    deadline, turns = time.monotonic() + PATIENCE, cycle(ports)
    with selectors.DefaultSelector() as waiting:
        while names or waiting.get_map():
            if time.monotonic() > deadline:
                raise BenchError(f"{len(names)} devices are not accepted: is the limit of open files high enough?")
            for _ in range(min(len(names), WINDOW - len(waiting.get_map()))):
                try:
                    device = dial(next(turns), tls)
                except OSError:
                    continue
                attempt = log_in(device, names[-1])
                waiting.register(device, next(attempt), (device, names.pop(), attempt))
            for key, _ in waiting.select(RETRY):
                device, name, attempt = waiting.unregister(key.fileobj).data
                try:
                    waiting.register(device, next(attempt), key.data)
                except StopIteration:
                    HELD.append(device)
                except OSError:
                    device.close()
                    names.append(name)


def count_closed() -> int:
    with selectors.DefaultSelector() as closed:
        for device in HELD:
            closed.register(device, selectors.EVENT_READ)
        return len(closed.select(0))


def row(program: Path, count: int, uses_tls: bool) -> list[str]:
    with FleetCluster(program, uses_tls).running(None) as cluster, ExitStack() as stack:
        workers = [stack.enter_context(ProcessPoolExecutor(1)) for _ in range(3)]
        names = [[f"device-{number}" for number in range(node, count, 3)] for node in range(3)]
        before, begun = memory(cluster), time.monotonic()
        for coming in [workers[node].submit(come, names[node], [cluster.fleet_ports[node]], uses_tls) for node in range(3)]:
            coming.result()
        connected = time.monotonic() - begun
        each = (memory(cluster) - before) / (count / 3)

        leader = cluster.leader()
        others = [node for node in range(3) if node != leader]
        targets = ",".join(f"{HOST}:{cluster.ports[node]}" for node in others)
        flags = f"bench --targets {targets} --clients 10 --rate 200 --qos 1 --duration {WATCHED}s --quiet --json -"
        load = stack.enter_context(subprocess.Popen([program, *flags.split()], stdout=subprocess.PIPE))
        time.sleep(2)
        begun = time.monotonic()
        cluster.kill(leader)
        cluster.start_again(leader)
        workers[leader].submit(come, names[leader], cluster.fleet_ports, uses_tls).result()
        returned = time.monotonic() - begun
        report = json.loads(load.communicate()[0])
        if load.returncode or returned > WATCHED or any(workers[node].submit(count_closed).result() for node in others):
            raise BenchError(f"the return took {returned:.0f} s, and other clients had faults or were not watched: {report['faults']}")
    longest = report["messages"]["acknowledgement_milliseconds"]["max"]
    return [f"{count:,}, {'TLS' if uses_tls else 'TCP'}", f"{connected:.1f}", f"{each / 1000:.1f}", f"{returned:.1f}", f"{longest:,.0f}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--devices", type=int, default=50_000, help="each process needs a third as many open files, and some more")
    arguments = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    print("| connections | all are connected, s | kB of a node for each of its own | the leader's are back, s | longest wait of others, ms |")
    print("| --- | --- | --- | --- | --- |")
    for uses_tls in False, True:
        print(f"| {' | '.join(row(arguments.program.resolve(), arguments.devices, uses_tls))} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"fleet.py: {error}") from error
