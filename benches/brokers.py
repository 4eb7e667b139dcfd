"""Starts and stops the brokers that are compared, with empty directories, on loopback or in a private network."""

import getpass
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
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", Path(__file__).resolve().parents[1] / "target"))
PEERS = Path(os.environ.get("QUARTET_PEERS", Path.home() / ".cache/quartet/peers"))

# Seconds. Three RabbitMQ nodes need half a minute on two cores.
START_TIMEOUT = 120

# Seconds between SIGTERM and SIGKILL. `quartet chaos` waits a minute for a command.
STOP_TIMEOUT = 50


class BenchError(Exception):
    """A broker or a load did not run."""


def free_ports(count):
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def version_in(*command):
    return re.search(r"\d+\.\d+\.\d+", subprocess.run(command, capture_output=True, text=True).stdout)[0]


def make_certificate(directory: Path) -> None:
    """Writes server.pem and server.key, and ca.pem, which signs them."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
    authority = "-subj /CN=ca -keyout ca.key -out ca.pem"
    server = "-subj /CN=server -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key"
    server += f" -addext subjectAltName=IP:{HOST} -addext basicConstraints=CA:FALSE"
    for flags in authority, server:
        subprocess.run(f"{request} {flags}".split(), cwd=directory, check=True, capture_output=True)


def accepts_clients(host, port):
    connect = b"\x10\x11\x00\x04MQTT\x04\x02\x00\x3c\x00\x05probe"
    with suppress(OSError), socket.create_connection((host, port), timeout=5) as connection:
        connection.sendall(connect)
        accepted = connection.recv(4) == b"\x20\x02\x00\x00"
        connection.sendall(b"\xe0\x00")
        return accepted
    return False


class Loopback:
    """All nodes on one address. `network.Namespaces` gives each its own."""

    hosts = [HOST] * 3

    def enter(self, node):
        """What stands before a command that runs on the host of this node."""
        return []


class Broker:
    """One broker or cluster. While it is `running`, `ports` are those for MQTT and `pids` its processes."""

    name: str
    ports: list[int]
    # The scheme of the load's URLs: mqtt, mqtts or ws. With the last two, each node has a second listener, on its `transport_ports`.
    transport = "mqtt"

    def is_installed(self):
        return os.access(self.program, os.X_OK)

    @contextmanager
    def running(self, parent, network=Loopback()):
        self.network, self.hosts = network, network.hosts
        self.processes, self.nodes, self.commands = [], {}, {}
        with tempfile.TemporaryDirectory(prefix="quartet-bench-", dir=parent) as directory:
            self.directory = Path(directory)
            try:
                if self.transport == "mqtts":
                    make_certificate(self.directory)
                self.start()
                for host, port in zip(self.hosts, self.ports):
                    self.wait_for(host, port)
                yield self
            finally:
                for process in self.processes:
                    with suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
                    process.wait()

    @property
    def pids(self):
        return [process.pid for process in self.processes]

    def target_flags(self) -> str:
        """How `quartet bench` reaches the broker."""
        ports = self.ports if self.transport == "mqtt" else self.transport_ports
        targets = ",".join(f"{self.transport}://{HOST}:{port}" for port in ports)
        return f"--targets {targets}" + (f" --cafile {self.directory}/ca.pem" if self.transport == "mqtts" else "")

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

    def spawn_node(self, node, *command, **environment):
        self.spawn(*self.network.enter(node), *command, **environment)
        self.nodes[node], self.commands[node] = self.processes[-1], (command, environment)

    def start_again(self, node):
        command, environment = self.commands[node]
        self.spawn_node(node, *command, **environment)

    def signal(self, node, number):
        if self.nodes[node].poll() is not None:
            raise BenchError(f"node {node + 1} of {self.name} has ended by itself")
        os.killpg(self.nodes[node].pid, number)

    def kill(self, node):
        self.signal(node, signal.SIGKILL)
        self.wait_for_end(node)

    def stop(self, node):
        # Not the whole group: a node ends its own child processes.
        self.nodes[node].terminate()
        try:
            self.wait_for_end(node)
        except subprocess.TimeoutExpired:
            self.kill(node)

    def wait_for_end(self, node):
        self.nodes[node].wait(STOP_TIMEOUT)
        self.processes.remove(self.nodes[node])

    def wait_for(self, host, port):
        deadline = time.monotonic() + START_TIMEOUT
        while not accepts_clients(host, port):
            if time.monotonic() > deadline or any(process.poll() is not None for process in self.processes):
                log = (self.directory / "log").read_text(errors="replace")
                raise BenchError(f"{self.name} accepts no client on port {port}. The end of its log:\n{log[-2000:]}")
            time.sleep(0.2)


class Quartet(Broker):
    def __init__(self, name, program, size=3):
        self.name, self.program, self.size, self.environment = name, program.resolve(), size, {}
        self.setup = "three nodes with default settings; syncs on a majority before it acknowledges"
        if size == 1:
            self.setup = "default settings; syncs before it acknowledges"

    def version(self):
        return subprocess.check_output([self.program, "--version"], text=True).strip().removeprefix("quartet ")

    def start(self):
        ports = free_ports(4 * self.size)
        self.ports, cluster, self.http, self.transport_ports = (ports[kind::4] for kind in range(4))
        second = {"mqtts": 'tls = true\ncertificate = "server.pem"\nkey = "server.key"', "ws": 'protocol = "websocket"'}.get(self.transport)
        seeds = [f"node-{node}={self.hosts[node]}:{port}" for node, port in enumerate(cluster)]
        for node, host in enumerate(self.hosts[: self.size]):
            config = f"""[node]
                name = "node-{node}"
                data_dir = "data-{node}"
                insecure = {str(host != HOST).lower()}
                [[listener]]
                address = "{host}:{self.ports[node]}"
                anonymous = "allow"
                [cluster]
                address = "{host}:{cluster[node]}"
                seeds = {seeds}
                [http]
                address = "{HOST}:{self.http[node]}"
                """
            if second:
                config += f'[[listener]]\naddress = "{host}:{self.transport_ports[node]}"\nanonymous = "allow"\n{second}\n'
            self.spawn_node(node, self.program, "server", "--config", self.write(f"{node}.toml", config), **self.environment)

    def counters(self):
        return dict(zip(["entries", "syncs"], self.sums("quartet_entries_proposed_total", "quartet_fsync_seconds_count")))

    def sums(self, *metrics: str) -> list[float]:
        """The sum of each metric over all nodes."""
        text = ""
        for port in self.http:
            connection = HTTPConnection(HOST, port, timeout=10)
            connection.request("GET", "/metrics")
            text += connection.getresponse().read().decode()
            connection.close()
        return [sum(map(float, re.findall(rf"^{metric}(?:{{.*}})? (\S+)", text, re.M))) for metric in metrics]


class Mosquitto(Broker):
    name = "Mosquitto"
    setup = "one process, in memory"
    # The program that the user has named, if any.
    given = None
    # Lines of its configuration. By default it drops what is queued beyond 1,000 messages, and has 20 in flight.
    limits = "max_queued_messages 0\nmax_inflight_messages 0"

    def __init__(self):
        found = [PEERS / "mosquitto/mosquitto", shutil.which("mosquitto") or "/usr/sbin/mosquitto", "/usr/local/sbin/mosquitto"]
        usable = [program for program in found if os.access(program, os.X_OK)]
        newest = max(usable, key=lambda program: [int(part) for part in version_in(program, "-h").split(".")], default=found[0])
        self.program = self.given or newest

    def version(self):
        return version_in(self.program, "-h")

    def start(self):
        self.ports, self.transport_ports = ([port] for port in free_ports(2))
        # Started as root, it would become a user who cannot read its key.
        config = f"""user {getpass.getuser()}
            listener {self.ports[0]} {HOST}
            allow_anonymous true
            {self.limits}
            set_tcp_nodelay true
            """
        if second := {"mqtts": "certfile server.pem\nkeyfile server.key", "ws": "protocol websockets"}.get(self.transport):
            config += f"listener {self.transport_ports[0]} {HOST}\n{second}"
        self.spawn(self.program, "-c", self.write("mosquitto.conf", config))


class FlashMq(Broker):
    name = "FlashMQ"
    setup = "one process with a thread for each core, in memory"
    # It has no package in Debian or conda-forge, so the user names it.
    program = Path("/nonexistent")

    def version(self) -> str:
        return version_in(self.program, "--version")

    def start(self) -> None:
        self.ports, self.transport_ports = ([port] for port in free_ports(2))
        config = """allow_anonymous true
            max_qos_msg_pending_per_client 65535
            max_qos_bytes_pending_per_client 2000000000
            client_max_write_buffer_size 1000000000
            """
        listeners = {self.ports[0]: "protocol mqtt"}
        tls = f"protocol mqtt\nfullchain {self.directory}/server.pem\nprivkey {self.directory}/server.key"
        if second := {"mqtts": tls, "ws": "protocol websockets"}.get(self.transport):
            listeners[self.transport_ports[0]] = second
        for port, keys in listeners.items():
            config += f"listen {{\n{keys}\nport {port}\ninet_protocol ip4\ninet4_bind_address {HOST}\ntcp_nodelay true\n}}\n"
        self.spawn(self.program, "--config-file", self.write("flashmq.conf", config))


class Nats(Broker):
    name = "NATS"
    program = PEERS / "nats/nats-server"

    def __init__(self, sync_interval="always"):
        self.sync_interval = sync_interval
        self.setup = f"three nodes, JetStream with three replicas and `sync_interval: {sync_interval}`"

    def version(self):
        return version_in(self.program, "--version")

    def start(self):
        ports = free_ports(9)
        self.ports, cluster, clients = ports[:3], ports[3:6], ports[6:]
        routes = [f"nats://{host}:{port}" for host, port in zip(self.hosts, cluster)]
        for node, host in enumerate(self.hosts):
            config = f"""server_name: node-{node}
                listen: "{host}:{clients[node]}"
                jetstream {{ store_dir: "data-{node}", sync_interval: "{self.sync_interval}" }}
                cluster {{ name: bench, listen: "{host}:{cluster[node]}", routes: {routes} }}
                mqtt {{ listen: "{host}:{self.ports[node]}", stream_replicas: 3 }}"""
            self.spawn_node(node, self.program, "-c", self.write(f"{node}.conf", config))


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
        for host in set(self.hosts):
            self.spawn(*self.network.enter(self.hosts.index(host)), self.prefix / "bin/epmd", "-address", host, "-port", str(names))
        self.write(".erlang.cookie", secrets.token_hex()).chmod(0o400)
        members = "\n".join(f"cluster_formation.classic_config.nodes.{node + 1} = node-{node}@{self.hosts[node]}" for node in range(3))
        for node, host in enumerate(self.hosts):
            config = f"""listeners.tcp = none
                distribution.listener.interface = {host}
                loopback_users = none
                mqtt.listeners.tcp.1 = {host}:{self.ports[node]}
                mqtt.durable_queue_type = quorum
                mqtt.prefetch = 100
                cluster_formation.peer_discovery_backend = classic_config
                {members}"""
            self.spawn_node(
                node,
                self.program,
                PATH=f"{self.prefix / 'bin'}:{os.environ['PATH']}",
                HOME=self.directory,
                ERL_EPMD_ADDRESS=host,
                ERL_EPMD_PORT=names,
                RABBITMQ_NODENAME=f"node-{node}@{host}",
                RABBITMQ_USE_LONGNAME="true",
                RABBITMQ_DIST_PORT=cluster[node],
                RABBITMQ_CONFIG_FILE=self.write(f"{node}.conf", config),
                RABBITMQ_ENABLED_PLUGINS_FILE=self.write(f"{node}.plugins", "[rabbitmq_mqtt]."),
                RABBITMQ_MNESIA_BASE=self.directory / f"data-{node}",
                RABBITMQ_LOG_BASE=self.directory,
                RABBITMQ_LOGS="-",
                RABBITMQ_PID_FILE=self.directory / f"{node}.pid",
            )
