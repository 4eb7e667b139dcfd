"""Nodes with the memory mark of a pod of 1 GiB, and plain MQTT 3.1.1 clients of which one thread can drive thousands."""

import re
import resource
import selectors
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path

import measure
from brokers import HOST, BenchError, Quartet, free_ports

# Seconds after which a wait counts as endless.
PATIENCE = 120

# Clients that connect at once, and messages that a publisher has in flight.
AT_ONCE = 200

PUBLISH = 3


def text(value: str) -> bytes:
    return len(value).to_bytes(2, "big") + value.encode()


def packet(first: int, body: bytes) -> bytes:
    head, length = [first], len(body)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + body


class Device:
    """A client with a lasting session. A distant one has the small window and segments of a slow line."""

    def __init__(self, port: int, name: str, is_distant: bool = False) -> None:
        self.socket, self.unread = socket.socket(), bytearray()
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if is_distant:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        self.socket.settimeout(PATIENCE)
        self.socket.connect((HOST, port))
        self.socket.sendall(packet(0x10, text("MQTT") + b"\4\0\0\0" + text(name)))

    def close(self) -> None:
        self.socket.close()

    def subscribe(self, filters: Iterable[str], qos: int = 1) -> None:
        self.socket.sendall(packet(0x82, b"\0\1" + b"".join(text(one) + bytes([qos]) for one in filters)))

    def read(self, most: int = 1 << 18) -> list[tuple[int, bytes]]:
        """Reads once, and acknowledges. Returns the type of each whole packet, and the first bytes of a message's payload."""
        if not (more := self.socket.recv(most)):
            raise ConnectionResetError("a client was closed")
        self.unread += more
        packets, answers = [], b""
        while start := next((at + 2 for at, byte in enumerate(self.unread[1:5]) if byte < 128), 0):
            first, end = self.unread[0], start + sum((byte & 127) << 7 * at for at, byte in enumerate(self.unread[1:start]))
            if end > len(self.unread):
                break
            if first >> 4 == PUBLISH:
                start += 2 + int.from_bytes(self.unread[start : start + 2], "big")
                if first & 6:
                    answers += b"\x40\2" + self.unread[start : start + 2]
                    start += 2
            packets.append((first >> 4, bytes(self.unread[start : min(end, start + 16)])))
            del self.unread[:end]
        if answers:
            self.socket.sendall(answers)
        return packets

    def expect(self, count: int) -> None:
        while count > 0:
            count -= len(self.read())

    def publish(self, topics: list[str], payload: bytes = bytes(100), retain: bool = False) -> None:
        """At QoS 1. It returns when all are acknowledged."""
        step = max(1, min(AT_ONCE, (2 << 20) // len(payload)))
        for first in range(0, len(topics), step):
            some = list(enumerate(topics[first : first + step], 1))
            self.socket.sendall(b"".join(packet(0x32 + retain, text(topic) + at.to_bytes(2, "big") + payload) for at, topic in some))
            self.expect(len(some))


class Readers:
    """Devices that read as fast as they can."""

    def __init__(self, devices: list[Device]) -> None:
        self.selector = selectors.DefaultSelector()
        for device in devices:
            self.selector.register(device.socket, selectors.EVENT_READ, device)

    def take(self, messages: int) -> None:
        while messages > 0:
            if not (ready := self.selector.select(PATIENCE)):
                raise BenchError(f"{messages} messages have not come")
            messages -= sum(kind == PUBLISH for key, _ in ready for kind, _ in key.data.read())


@dataclass
class Cost:
    """What the first node has spent. `memory` has its anonymous bytes, sampled all along."""

    seconds: float = 0
    written: float = 0
    memory: list[int] = field(default_factory=list)


class Pods(Quartet):
    def __init__(self, program: Path, size: int) -> None:
        super().__init__("Quartet", program)
        self.size, self.clients = size, ExitStack()

    def start(self) -> None:
        ports = free_ports(3 * self.size)
        self.ports, self.peers, self.http = ports[::3], ports[1::3], ports[2::3]
        seeds = [f"node-{node}={HOST}:{port}" for node, port in enumerate(self.peers)]
        for node in range(self.size):
            config = f"""node = {{ name = "node-{node}", data_dir = "data-{node}" }}
                listener = [{{ address = "{HOST}:{self.ports[node]}", anonymous = "allow" }}]
                cluster = {{ address = "{HOST}:{self.peers[node]}", seeds = {seeds} }}
                http.address = "{HOST}:{self.http[node]}"
                limits.memory_mark = "768 MiB" """
            self.spawn_node(node, self.program, "server", "--config", self.write(f"{node}.toml", config))

    def run(self, words: str) -> None:
        subprocess.run([self.program, *words.split(), "--config", self.directory / "0.toml"], check=True, stdout=subprocess.DEVNULL)

    def restart(self, node: int = 0, crashes: bool = False) -> float:
        """Returns the seconds until the node serves again."""
        (self.kill if crashes else self.stop)(node)
        begun = time.monotonic()
        self.start_again(node)
        self.wait_for(HOST, self.ports[node])
        return time.monotonic() - begun

    def metric(self, name: str, node: int = 0) -> float:
        """The largest value among its labels."""
        with closing(HTTPConnection(HOST, self.http[node], timeout=PATIENCE)) as connection:
            connection.request("GET", "/metrics")
            values = re.findall(rf"^quartet_{name}(?:{{.*}})? (\S+)", connection.getresponse().read().decode(), re.MULTILINE)
        return max(map(float, values), default=0)

    def of_process(self, file: str, key: str, node: int = 0) -> int:
        return int(re.findall(rf"^{key}:\s*(\d+)", Path(f"/proc/{self.nodes[node].pid}/{file}").read_text(), re.MULTILINE)[0])

    def memory(self, node: int = 0) -> int:
        return self.of_process("status", "RssAnon", node) << 10

    def disk(self) -> int:
        """The bytes in the first node's directory."""
        return int(subprocess.run(["du", "-sk", self.directory / "data-0"], capture_output=True, check=False).stdout.split()[0]) << 10

    def device(self, name: str, is_distant: bool = False) -> Device:
        return self.clients.enter_context(closing(Device(self.ports[0], name, is_distant)))

    def backend(self) -> Device:
        device = self.device("backend")
        device.expect(1)
        return device

    def fleet(self, count: int, filters: list[str], qos: int = 1, stays: bool = True, is_distant: bool = False) -> list[Device]:
        """Each device subscribes to these filters, with its number for `{}`."""
        devices: list[Device] = []
        for first in range(0, count, AT_ONCE):
            for number in range(first, min(count, first + AT_ONCE)):
                devices.append(self.device(f"device-{number}", is_distant))
                devices[-1].subscribe((one.format(number) for one in filters), qos)
            for device in devices[first:]:
                device.expect(2)
                if not stays:
                    device.close()
        return devices

    def cost(self, work: Callable[[], object]) -> Cost:
        cost, over = Cost(memory=[self.memory()]), threading.Event()

        def watch() -> None:
            with suppress(OSError, IndexError):
                while not over.wait(0.05):
                    cost.memory.append(self.memory())

        pid = self.nodes[0].pid
        seconds, written = measure.processor_seconds(pid), self.of_process("io", "write_bytes")
        threading.Thread(target=watch, daemon=True).start()
        work()
        over.set()
        cost.seconds, cost.written = measure.processor_seconds(pid) - seconds, self.of_process("io", "write_bytes") - written
        return cost


@contextmanager
def pods(program: Path, size: int = 1) -> Iterator[Pods]:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with Pods(program, size).running(None) as nodes, nodes.clients:
        yield nodes
