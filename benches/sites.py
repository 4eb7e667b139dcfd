#!/usr/bin/env python3
"""Three nodes and a standby 50 ms away: what it costs, how far it lags, how long a promotion takes. Prints a table in Markdown."""

import argparse
import asyncio
import json
import statistics
import subprocess
import threading
import time
from contextlib import suppress
from pathlib import Path

import measure
from backlog import Cluster, Rows, cluster_of, print_table
from brokers import HOST, BenchError, accepts_clients, free_ports

# Seconds in each direction.
DELAY = 0.025
TURNS = 5
SAVED = 100_000
# Bytes a second.
LINES = {"well": 1e9, "slow": 20e3, "cut off": 0.0}


class Line:
    """A proxy before the standby, which the log has to pass."""

    def __init__(self, port: int, target: int) -> None:
        self.rate, self.target, self.bytes = LINES["well"], target, 0
        threading.Thread(target=asyncio.run, args=[self.serve(port)], daemon=True).start()

    async def serve(self, port: int) -> None:
        await (await asyncio.start_server(self.carry, HOST, port)).serve_forever()

    async def carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection(HOST, self.target)
            await asyncio.gather(self.pump(reader, far_writer), self.pump(far_reader, writer))
        writer.close()

    async def pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        def write(data: bytes) -> None:
            if not writer.is_closing():
                writer.write(data)

        later = asyncio.get_running_loop().call_later
        while data := await reader.read(16384):
            self.bytes += len(data)
            while not self.rate:
                await asyncio.sleep(DELAY)
            if self.rate < LINES["well"]:
                await asyncio.sleep(len(data) / self.rate)
            later(DELAY, write, data)
        later(DELAY, writer.close)


def delay(cluster: Cluster) -> float:
    return float(measure.load(cluster.nodes.program, cluster.nodes, "--qos 2 --clients 10 --rate 1000", 3)["delivery_ms"])


def longest_lag(cluster: Cluster) -> float:
    lags = []

    def watch() -> None:
        for _ in range(20):
            time.sleep(0.3)
            lags.append(json.loads(cluster.run("status --json"))["sites"][-1]["lag_milliseconds"] / 1000)

    measure.load(cluster.nodes.program, cluster.nodes, "--qos 2 --clients 50 --rate 10000", 10, watch)
    return float(max(lags))


def publish(cluster: Cluster, count: int, size: int) -> None:
    command = [cluster.nodes.program, "pub", "-p", str(cluster.nodes.ports[0]), "-q", "1", "-t", "orders", "-l"]
    subprocess.run(command, input=(b"x" * size + b"\n") * count, check=True)


def catch_up(cluster: Cluster, line: Line) -> str:
    line.rate, line.bytes, begun = 32e3, 0, time.monotonic()
    publish(cluster, 1000, 1000)
    status = [cluster.nodes.program, "status", "--json", "--config", cluster.nodes.directory / "0.toml"]
    while json.loads(subprocess.run(status, capture_output=True, check=False).stdout)["sites"][-1]["lag_milliseconds"]:
        time.sleep(2)
    return f"{time.monotonic() - begun:.0f} s, {line.bytes / 1e6:.2f} MB in both directions"


def rows(program: Path, sessions: int) -> Rows:
    with cluster_of(program) as alone, cluster_of(program) as cluster:
        nodes, (mqtt, own, far) = cluster.nodes, free_ports(3)
        config = f"""node = {{ name = "far", data_dir = "far", site = "west", role = "standby" }}
            listener = [{{ address = "{HOST}:{mqtt}", anonymous = "allow" }}]
            cluster = {{ address = "{HOST}:{own}", join = true }}"""
        nodes.spawn_node(3, nodes.program, "server", "--config", nodes.write("far.toml", config))
        line = Line(far, own)
        cluster.run(f"cluster add far {HOST}:{far}")
        yield "1 MB of payloads over 256 kbit/s", catch_up(cluster, line)
        line.rate = LINES["well"]
        yield "the standby's longest lag at 10,000 messages a second", f"{longest_lag(cluster):.2f} s"
        for name, rate in LINES.items():
            line.rate = rate
            without, beside = map(statistics.median, zip(*[(delay(alone), delay(cluster)) for _ in range(TURNS)], strict=True))
            yield f"delay at 1,000 a second with a standby that is {name}, and with none", f"{beside:.2f} and {without:.2f} ms"
        line.rate = LINES["well"]
        cluster.add_absent(sessions, "notices")
        subprocess.run([program, "sub", "-p", str(nodes.ports[0]), "-i", "books", "-c", "-q", "1", "-t", "orders", "-E"], check=True)
        cluster.run("cluster wait")
        line.rate = LINES["cut off"]
        publish(cluster, SAVED, 100)
        for node in range(3):
            nodes.kill(node)
        # The standby has to notice that it has no leader.
        time.sleep(2)
        begun = time.monotonic()
        subprocess.check_output([program, "site", "promote", "west", "--accept-loss", "--address", f"{HOST}:{own}"])
        if not accepts_clients(HOST, mqtt):
            raise BenchError("the promoted site accepts no client")
        yield f"`promote --accept-loss` with {sessions:,} sessions, until a client is served", f"{time.monotonic() - begun:.1f} s"
        line.rate, begun = LINES["well"], time.monotonic()
        file = next(word for word in cluster.run("site rejoin").split() if word.endswith(".jsonl"))
        saved = time.monotonic()
        said = subprocess.check_output([program, "site", "publish", file, "--address", f"{HOST}:{own}"], text=True).strip()
        yield f"`site rejoin`; `site publish` ({said})", f"{saved - begun:.1f} s; {time.monotonic() - saved:.1f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--sessions", type=int, default=100_000)
    arguments = parser.parse_args()
    print_table(["sites"], [rows(arguments.program, arguments.sessions)], None)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"sites.py: {error}") from error
