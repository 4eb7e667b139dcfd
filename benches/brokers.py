"""Starts and stops the brokers of the benchmark, on loopback and with empty directories."""

import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

HOST = "127.0.0.1"
PEERS = Path(os.environ.get("QUARTET_PEERS", Path.home() / ".cache/quartet/peers"))

# Seconds. Three RabbitMQ nodes need half a minute on two cores.
START_TIMEOUT = 120


class BenchError(Exception):
    """A broker or a load did not run."""


def free_ports(count):
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def version_in(*command):
    return re.search(r"\d+\.\d+\.\d+", subprocess.run(command, capture_output=True, text=True).stdout)[0]


def accepts_clients(port):
    connect = b"\x10\x11\x00\x04MQTT\x04\x02\x00\x3c\x00\x05probe"
    with suppress(OSError), socket.create_connection((HOST, port), timeout=5) as connection:
        connection.sendall(connect)
        accepted = connection.recv(4) == b"\x20\x02\x00\x00"
        connection.sendall(b"\xe0\x00")
        return accepted
    return False


class Broker:
    """One broker or cluster. While it is `running`, `ports` are those for MQTT and `pids` its processes."""

    def is_installed(self):
        return os.access(self.program, os.X_OK)

    @contextmanager
    def running(self, parent):
        self.processes = []
        with tempfile.TemporaryDirectory(prefix="quartet-bench-", dir=parent) as directory:
            self.directory = Path(directory)
            try:
                self.start()
                for port in self.ports:
                    self.wait_for(port)
                yield self
            finally:
                for process in self.processes:
                    with suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
                    process.wait()

    @property
    def pids(self):
        return [process.pid for process in self.processes]

    def counters(self):
        """What the broker itself has counted so far."""
        return {}

    def write(self, name, text):
        path = self.directory / name
        path.write_text("".join(line.strip() + "\n" for line in text.splitlines()))
        return path

    def spawn(self, *command, **environment):
        environment = os.environ | {name: str(value) for name, value in environment.items()}
        with open(self.directory / "log", "a") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.processes.append(subprocess.Popen(command, env=environment, cwd=self.directory, start_new_session=True, **streams))

    def wait_for(self, port):
        deadline = time.monotonic() + START_TIMEOUT
        while not accepts_clients(port):
            if time.monotonic() > deadline or any(process.poll() is not None for process in self.processes):
                log = (self.directory / "log").read_text(errors="replace")
                raise BenchError(f"{self.name} accepts no client on port {port}. The end of its log:\n{log[-2000:]}")
            time.sleep(0.2)


class Quartet(Broker):
    setup = "three nodes with default settings; syncs on a majority before it acknowledges"

    def __init__(self, name, program):
        self.name, self.program = name, program.resolve()

    def version(self):
        return version_in(self.program, "--version")

    def start(self):
        ports = free_ports(9)
        self.ports, cluster, self.http = ports[:3], ports[3:6], ports[6:]
        seeds = [f"node-{node}={HOST}:{port}" for node, port in enumerate(cluster)]
        for node in range(3):
            config = f"""[node]
                name = "node-{node}"
                data_dir = "data-{node}"
                [[listener]]
                address = "{HOST}:{self.ports[node]}"
                anonymous = "allow"
                [cluster]
                address = "{HOST}:{cluster[node]}"
                seeds = {seeds}
                [http]
                address = "{HOST}:{self.http[node]}"
                """
            self.spawn(self.program, "server", "--config", self.write(f"{node}.toml", config))

    def counters(self):
        text = ""
        for port in self.http:
            connection = HTTPConnection(HOST, port, timeout=10)
            connection.request("GET", "/metrics")
            text += connection.getresponse().read().decode()
            connection.close()
        metrics = {"entries": "quartet_entries_proposed_total", "syncs": "quartet_fsync_seconds_count"}
        return {name: sum(map(float, re.findall(rf"^{metric} (\S+)", text, re.M))) for name, metric in metrics.items()}


class Mosquitto(Broker):
    name = "Mosquitto"
    setup = "one process, in memory"
    program = shutil.which("mosquitto") or "/usr/sbin/mosquitto"

    def version(self):
        return version_in(self.program, "-h")

    def start(self):
        self.ports = free_ports(1)
        config = f"""listener {self.ports[0]} {HOST}
            allow_anonymous true
            max_queued_messages 0
            max_inflight_messages 0
            set_tcp_nodelay true"""
        self.spawn(self.program, "-c", self.write("mosquitto.conf", config))


class Nats(Broker):
    name = "NATS"
    setup = "three nodes, JetStream with three replicas and `sync_interval: always`"
    program = PEERS / "nats/nats-server"

    def version(self):
        return version_in(self.program, "--version")

    def start(self):
        ports = free_ports(9)
        self.ports, cluster, clients = ports[:3], ports[3:6], ports[6:]
        routes = [f"nats://{HOST}:{port}" for port in cluster]
        for node in range(3):
            config = f"""server_name: node-{node}
                listen: "{HOST}:{clients[node]}"
                jetstream {{ store_dir: "data-{node}", sync_interval: always }}
                cluster {{ name: bench, listen: "{HOST}:{cluster[node]}", routes: {routes} }}
                mqtt {{ listen: "{HOST}:{self.ports[node]}", stream_replicas: 3 }}"""
            self.spawn(self.program, "-c", self.write(f"{node}.conf", config))


class RabbitMq(Broker):
    name = "RabbitMQ"
    setup = "three nodes, quorum queues, `mqtt.prefetch = 100`"
    prefix = PEERS / "rabbitmq"
    program = prefix / "lib/rabbitmq/sbin/rabbitmq-server"

    def version(self):
        return next(self.prefix.glob("lib/rabbitmq/plugins/rabbit-*")).name.removeprefix("rabbit-")

    @property
    def pids(self):
        return [int(path.read_text()) for path in self.directory.glob("*.pid")]

    def start(self):
        ports = free_ports(7)
        self.ports, cluster, names = ports[:3], ports[3:6], ports[6]
        # Erlang's name server. Started here, because the one that Erlang starts would stay.
        self.spawn(self.prefix / "bin/epmd", "-address", HOST, "-port", str(names))
        self.write(".erlang.cookie", secrets.token_hex()).chmod(0o400)
        members = "\n".join(f"cluster_formation.classic_config.nodes.{node + 1} = node-{node}@localhost" for node in range(3))
        for node in range(3):
            config = f"""listeners.tcp = none
                distribution.listener.interface = {HOST}
                mqtt.listeners.tcp.1 = {HOST}:{self.ports[node]}
                mqtt.durable_queue_type = quorum
                mqtt.prefetch = 100
                cluster_formation.peer_discovery_backend = classic_config
                {members}"""
            self.spawn(
                self.program,
                PATH=f"{self.prefix / 'bin'}:{os.environ['PATH']}",
                HOME=self.directory,
                ERL_EPMD_ADDRESS=HOST,
                ERL_EPMD_PORT=names,
                RABBITMQ_NODENAME=f"node-{node}@localhost",
                RABBITMQ_DIST_PORT=cluster[node],
                RABBITMQ_CONFIG_FILE=self.write(f"{node}.conf", config),
                RABBITMQ_ENABLED_PLUGINS_FILE=self.write(f"{node}.plugins", "[rabbitmq_mqtt]."),
                RABBITMQ_MNESIA_BASE=self.directory / f"data-{node}",
                RABBITMQ_LOG_BASE=self.directory,
                RABBITMQ_LOGS="-",
                RABBITMQ_PID_FILE=self.directory / f"{node}.pid",
            )
