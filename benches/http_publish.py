#!/usr/bin/env python3
"""Measures publishing over HTTP to a follower of three nodes, with wrk. Each message has a key, and a stream stores it."""

import argparse
import json
import secrets
import subprocess
import tempfile
import time
import urllib.request
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from brokers import HOST, Quartet

# Each load: connections, messages of a request, and whether connections are kept alive.
LOADS = [(1000, 1, False), (1000, 1, True), (100, 1, True), (16, 100, True), (4, 1000, True)]

SCRIPT = """
local number, size, name = 0, 0, ""
function init(arguments) size, name = tonumber(arguments[1]), arguments[2] end
function request()
  local all = {}
  for place = 1, size do
    number = number + 1
    all[place] = string.format('{"key":"%s-%d","topic":"orders/%d","payload":{"order":"%088d"}}', name, number, number % 1000, number)
  end
  if size == 1 then return wrk.format("POST", "/api/v1/publish", nil, all[1]) end
  return wrk.format("POST", "/api/v1/publish/batch", nil, '{"messages":[' .. table.concat(all, ",") .. "]}")
end
function done(all, latency)
  local failed = all.errors.connect + all.errors.read + all.errors.write + all.errors.status + all.errors.timeout
  print(all.requests, all.duration / 1e6, failed, latency:percentile(99) / 1000)
end
"""


def slowest_probe(url: str, load: subprocess.Popen[str]) -> float:
    opener, slowest = urllib.request.build_opener(urllib.request.ProxyHandler({})), 0.0
    while load.poll() is None:
        begun = time.monotonic()
        opener.open(f"{url}/readyz").close()
        slowest = max(slowest, time.monotonic() - begun)
        time.sleep(0.1)
    return slowest


class Result(NamedTuple):
    messages: int
    messages_a_second: float
    failed_requests: int
    p99_ms: float
    slowest_probe_ms: float


def quartet(nodes: Quartet, words: str) -> str:
    command = [nodes.program, *words.split(), "--config", nodes.directory / "0.toml"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


@contextmanager
def shop(nodes: Quartet) -> Iterator[Callable[[int, int, bool, int], Result]]:
    """Adds the stream and a user. Yields a function that runs one of `LOADS` for so many seconds."""
    quartet(nodes, "cluster wait")
    quartet(nodes, "stream add orders --filter orders/# --keep 7d")
    login = b64encode(f"shop:{quartet(nodes, 'user add shop')}".encode()).decode()
    roles = [node["role"] for node in json.loads(quartet(nodes, "status --json"))["nodes"]]
    url = f"http://{HOST}:{nodes.http[roles.index('follower')]}"

    def run_load(connections: int, size: int, is_kept: bool, duration: int) -> Result:
        headers = ["-H", f"Authorization: Basic {login}", *([] if is_kept else ["-H", "Connection: close"])]
        flags = f"-t1 -c{connections} -d{duration} --timeout 30 -s {script.name} {url} -- {size} {secrets.token_hex(2)}".split()
        with subprocess.Popen(["wrk", *headers, *flags], stdout=subprocess.PIPE, text=True) as load:
            probe = slowest_probe(url, load)
            requests, seconds, failed, p99 = map(float, load.communicate()[0].splitlines()[-1].split())
        messages = int(requests - failed) * size
        return Result(messages, messages / seconds, int(failed), p99, 1000 * probe)

    with tempfile.NamedTemporaryFile("w") as script:
        print(SCRIPT, file=script, flush=True)
        # Readiness follows the start of a node by a second.
        time.sleep(2)
        yield run_load


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path("target/release/quartet"))
    parser.add_argument("--seconds", type=int, default=10)
    options = parser.parse_args()
    with Quartet("Quartet", options.program).running(None) as nodes, shop(nodes) as run_load:
        print("| connections | messages in a request | messages a second | failed requests | p99, ms | slowest probe, ms |")
        print("| --- | --- | --- | --- | --- | --- |")
        answered = 0
        for connections, size, is_kept in LOADS:
            messages, rate, failed, p99, probe = run_load(connections, size, is_kept, options.seconds)
            answered += messages
            kind = f"{connections:,}" if is_kept else f"{connections:,}, new for each request"
            print(f"| {kind} | {size:,} | {rate:,.0f} | {failed} | {p99:.0f} | {probe:.0f} |", flush=True)
        stored = json.loads(quartet(nodes, "stream show orders --json"))["messages"]
        print(f"{answered:,} messages were answered, and {stored:,} are stored")


if __name__ == "__main__":
    main()
