#!/usr/bin/env python3
"""Holds many real connections on three nodes, kills the leader, and lets its devices return. Prints a table in Markdown."""

import argparse
import json
import re
import subprocess
import time
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

from brokers import HOST, BenchError, Quartet, free_ports

# Seconds for which the connections are held: longer than a return takes.
HELD = 30

# Seconds until the nodes have given back the memory that connecting has taken.
REST = 6

# Seconds for which Linux keeps the port of a closed connection, and some more. So many such ports do no harm.
TIME_WAIT, FEW_PORTS = 70, 1000


class FleetCluster(Quartet):
    """Each node has a second listener, for the fleet."""

    def __init__(self, program: Path, uses_tls: bool) -> None:
        super().__init__("Quartet", program)
        self.uses_tls, self.fleet_ports = uses_tls, free_ports(3)

    def start(self) -> None:
        for words in "cert authority", f"cert node fleet {HOST}":
            subprocess.run([self.program, *words.split()], cwd=self.directory, check=True, capture_output=True)
        super().start()

    def write(self, name: str, text: str) -> Path:
        text += f'[[listener]]\naddress = "{HOST}:{self.fleet_ports[int(name[0])]}"\nanonymous = "allow"\n'
        if self.uses_tls:
            text += 'tls = true\ncertificate = "certs/fleet.pem"\nkey = "certs/fleet.key"\n'
        return Path(super().write(name, text))

    def leader(self) -> int:
        for node, port in enumerate(self.http):
            connection = HTTPConnection(HOST, port, timeout=10)
            connection.request("GET", "/metrics")
            if b"\nquartet_raft_is_leader 1" in connection.getresponse().read():
                return node
        raise BenchError("no node leads")

    def memory(self) -> int:
        """Anonymous bytes of all nodes."""
        return sum(int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) for pid in self.pids) * 1024

    def bench(self, stack: ExitStack, ports: list[int], flags: str) -> subprocess.Popen[str]:
        command = [self.program, *f"bench --json - --targets {','.join(f'{HOST}:{port}' for port in ports)} {flags}".split()]
        load = stack.enter_context(subprocess.Popen(command, cwd=self.directory, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        stack.callback(load.kill)
        return load


def wait_for_phase(load: subprocess.Popen[str], phase: str) -> None:
    line = ""
    for line in load.stderr or []:
        if phase in line:
            return
    raise BenchError(f"a load has ended early: {line}")


def wait_for_ports() -> None:
    """The last fleet's connections hold all local ports in TIME_WAIT, and a node could then not listen."""
    deadline = time.monotonic() + TIME_WAIT
    while time.monotonic() < deadline and int(re.findall(r" tw (\d+)", Path("/proc/net/sockstat").read_text())[0]) > FEW_PORTS:
        time.sleep(1)


def row(program: Path, count: int, uses_tls: bool) -> list[str]:
    with FleetCluster(program, uses_tls).running(None) as cluster, ExitStack() as stack:
        before = cluster.memory()
        flags = f"--scenario connections --clients {count} --processes 3 --window 1500 --persistent --reconnect --duration {HELD}s"
        fleet = cluster.bench(stack, cluster.fleet_ports, flags + " --cafile certs/authority.pem" * uses_tls)
        wait_for_phase(fleet, "holding")
        time.sleep(REST)
        each, leader = (cluster.memory() - before) / count, cluster.leader()
        ports = [port for node, port in enumerate(cluster.ports) if node != leader]
        others = cluster.bench(stack, ports, f"--clients 10 --rate 200 --qos 1 --duration {HELD - REST - 4}s")
        wait_for_phase(others, "measuring")
        cluster.kill(leader)
        cluster.start_again(leader)
        published, held = (json.loads(load.communicate()[0]) for load in (others, fleet))
    if faults := published["faults"] + held["faults"]:
        raise BenchError(f"clients had faults: {faults}")
    connections, longest = held["connections"], published["messages"]["acknowledgement_milliseconds"]["max"]
    away = connections["away_milliseconds"]
    back = f"{away['count']:,} in {away['max'] / 1000:.1f} s"
    figures = [f"{connections['opening_seconds']:.1f}", f"{each / 1000:.1f}", back, f"{longest:,.0f}"]
    return [f"{connections['opened']:,}, {'TLS' if uses_tls else 'TCP'}", *figures]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--devices", type=int, default=50_000, help="each process needs a third as many open files, and some more")
    arguments = parser.parse_args()
    print("| connections | all are connected, s | memory for each, kB | back after the kill | longest wait of others, ms |")
    print("| --- | --- | --- | --- | --- |")
    for uses_tls in False, True:
        wait_for_ports()
        print(f"| {' | '.join(row(arguments.program, arguments.devices, uses_tls))} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"fleet.py: {error}") from error
