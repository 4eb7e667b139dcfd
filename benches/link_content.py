#!/usr/bin/env python3
"""Measures what jq and refused messages cost a link to PostgreSQL that catches up. Prints a table in Markdown."""

import argparse
import json
import statistics
import subprocess
import time
from pathlib import Path

import links
from brokers import BenchError, Quartet

COLUMNS = "--column machine=.machine --column celsius:numeric=.celsius"

# The flags of each link, and the temperature of each twentieth message.
CASES: dict[str, tuple[str, float | str]] = {
    "as it is": ("", 71.5),
    "`--where` and two columns": (f"--where .celsius>0 {COLUMNS}", 71.5),
    "the same, 5 % have text for a number": (f"--where .celsius>0 {COLUMNS}", "hot"),
    "the same, 5 % are refused by the database": (f"--where .celsius>0 {COLUMNS}", "71 C"),
}


def rate(cluster: Quartet, name: str, flags: str, odd: float | str, count: int) -> float:
    """Messages a second out of a queue of JSON messages."""
    links.quartet(cluster, f"link add {name} --replace --filter {name} {flags}")
    links.wait(cluster, name)
    links.quartet(cluster, f"link pause {name}")
    messages = (json.dumps({"machine": f"press-{n % 50}", "celsius": 71.5 if n % 20 else odd}) for n in range(count))
    publish = [str(cluster.program), "pub", "-p", str(cluster.ports[0]), "-q", "1", "-l", "-t", name]
    subprocess.run(publish, input="\n".join(messages) + "\n", text=True, check=True)
    links.quartet(cluster, f"link resume {name}")
    # A node takes the link within a second, which is not measured.
    links.wait(cluster, name, lambda link: link["waiting_messages"] < count)
    waiting, begun = int(links.show(cluster, name)["waiting_messages"]), time.monotonic()
    links.wait(cluster, name)
    return waiting / (time.monotonic() - begun)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the binary quartet")
    parser.add_argument("--messages", type=int, default=200_000, help="a multiple of 20, for each turn")
    parser.add_argument("--turns", type=int, default=3, help="rates are the medians of so many turns")
    arguments = parser.parse_args()
    with Quartet("Quartet", arguments.program).running(None) as cluster, links.postgresql(cluster) as (target, _):
        turns = [
            [rate(cluster, f"case{nth}", f"{target} {flags}", odd, arguments.messages) for nth, (flags, odd) in enumerate(CASES.values())]
            for _ in range(arguments.turns)
        ]
    medians = [statistics.median(column) for column in zip(*turns, strict=True)]
    print("| link | catching up, /s | against the first |\n| --- | --- | --- |")
    for case, median in zip(CASES, medians, strict=True):
        print(f"| {case} | {median:,.0f} | {median / medians[0]:.2f} × |")


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        raise SystemExit(f"link_content.py: {error}") from error
