"""The two brokers that the habits run against. Both take WebSocket clients at their MQTT port plus 6200."""

import contextlib
import os
import pathlib
import random
import signal
import socket
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "benches"))
import brokers  # noqa: E402

WEBSOCKET = 6200

# Bytes, for the habits that fill the budget.
SMALL_BUDGET = 1 << 20


@contextlib.contextmanager
def port_block():
    """Reserves the ports of a `quartet dev` by the rules of `PortBlock` in tests/harness/loopback.rs, and gives the first one."""
    size = 16
    blocks = range(12_000, 13_000 - size, size)
    for first in random.sample(blocks, len(blocks)):
        with contextlib.ExitStack() as owner:
            try:
                owner.enter_context(socket.create_server(("127.255.0.1", first)))
                for offset in 0, 1000, WEBSOCKET, 8000:
                    for port in range(first + offset, first + offset + size):
                        socket.create_server((brokers.HOST, port)).close()
            except OSError:
                continue
            yield first
            return
    raise brokers.BenchError("no block of ports is free")


@contextlib.contextmanager
def serving(server, budget):
    with port_block() as port:
        server.ports, server.budget = [port], budget
        with server.running(None):
            try:
                yield server
            finally:
                server.end()


class Quartet(brokers.Quartet):
    """Three default nodes behind the balancer."""

    def __init__(self, program):
        super().__init__("Quartet", program)

    def start(self):
        self.spawn(self.program, "dev", "--dir", "cluster", "--port", str(self.ports[0]))

    def wait_for(self, host, port):
        super().wait_for(host, port)
        self.operate("cluster", "wait", "--timeout", f"{brokers.START_TIMEOUT}s")
        if self.budget:
            self.operate("settings", "set", f"backlog_budget={self.budget}B")

    def operate(self, *words):
        done = subprocess.run([self.program, *words, "--dir", self.directory / "cluster"], capture_output=True, text=True, check=False)
        if done.returncode:
            raise brokers.BenchError(f"`quartet {' '.join(words)}` has failed: {done.stdout}{done.stderr}")

    def end(self):
        # The nodes are not in the process group of `quartet dev`.
        for file in self.directory.glob("cluster/*/pid"):
            with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                os.kill(int(file.read_text()), signal.SIGKILL)


class Mosquitto(brokers.Mosquitto):
    """Its defaults, but for the limit of 1,000 queued messages: with that, it would fail each habit that has a backlog."""

    def start(self):
        config = f"""listener {self.ports[0]} {brokers.HOST}
            listener {self.ports[0] + WEBSOCKET} {brokers.HOST}
            protocol websockets
            socket_domain ipv4
            allow_anonymous true
            max_queued_messages 0
            max_queued_bytes {self.budget or 0}"""
        self.spawn(self.program, "-c", self.write("mosquitto.conf", config))

    def end(self):
        pass
