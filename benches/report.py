"""The results of a run as Markdown and as a plot."""

from html import escape
from statistics import median

# The name of the measured cluster, and the end of the name of a cluster that has one node.
THREE_NODES = "Quartet"
OF_ONE_NODE = ", one node"

COUNTS = {"entries": "log entries", "syncs": "syncs", "wake_ups": "wake-ups", "system_calls": "system calls"}
CEILINGS = ["Raft's thread, µs", "Quartet needs", "ceiling/s", "bytes that a node writes for a byte of payload", "all processor time"]


def number(value):
    if value is None:
        return ""
    return f"{value:,.0f}" if value >= 99.5 else f"{value:.3g}" if value >= 1 else f"{value:.2g}"


def values(result, figure):
    return [turn[figure] for turn in result["turns"] if figure in turn]


def table(head, rows):
    if not rows:
        return ""
    return "\n".join("| " + " | ".join(row) + " |" for row in [head, ["---"] * len(head), *rows])


def ratio(ours, theirs, figure):
    """The ratio of the two medians that stand beside it."""
    if ours is None or ours is theirs or not values(ours, figure):
        return ""
    a, b = median(values(ours, figure)), median(values(theirs, figure))
    return f"{number(a / b)} ×" if b else ""


def ratios(results: dict, name: str, figure: str) -> list[str]:
    """Those of three nodes and of one node to this broker. A cluster of ours is compared only with its like."""
    ours = [THREE_NODES, THREE_NODES + OF_ONE_NODE]
    if name.startswith((THREE_NODES, "baseline")):
        ours[not name.endswith(OF_ONE_NODE)] = None
    return [ratio(results.get(one), results[name], figure) for one in ours]


def errand_rows(run: dict) -> list[list[str]]:
    rows = []
    for title, results in run["errands"].items():
        for place, (name, result) in enumerate(results.items()):
            rows.append(["" if place else title, name, number(median(values(result, "ms"))), *ratios(results, name, "ms")])
    return rows


def markdown(run):
    rates, costs, ceilings, notes = [], [], [], []
    for title, results in run["cases"].items():
        for place, (name, result) in enumerate(results.items()):
            middle = {figure: median(values(result, figure)) for turn in result["turns"] for figure in turn}
            label = ["" if place else title, name]
            counts = [number(result["counts"].get(count)) for count in COUNTS]
            cores = [number(middle["cores"]), *ratios(results, name, "cores")]
            costs.append([*label, *cores, number(middle.get("processor_us")), *counts, number(middle.get("loaded_megabytes"))])
            if "delivered" not in middle:
                continue
            latency = f"{number(middle['delivery_ms'])} ({number(middle['delivery_ms'] / run['sync_ms'])})"
            delivered = [number(middle["delivered"]), *ratios(results, name, "delivered")]
            rates.append([*label, number(middle["taken"]), *delivered, latency, number(middle["handshake_ms"] or None)])
            if "raft_us" in middle:
                raft = [number(middle["raft_us"]), "".join(ratios(results, name, "raft_us")), number(1e6 / middle["raft_us"])]
                ceilings.append([*label, *raft, number(middle["written"]), "".join(ratios(results, name, "processor_us"))])
            if "megabytes" in result:
                notes.append(f"{title}: the largest process of {name} holds {number(result['megabytes'])} MB, {run['rest']} s after the load.")
            if wrong := sum(values(result, "wrong")):
                notes.append(f"{title}: {name} lost, doubled or reordered {wrong:,} messages.")
            if any(values(result, "faults")):
                notes.append(f"{title}: clients of {name} had faults; `quartet bench` names them.")
    parts = [
        f"Medians of {run['turns']} turns of {run['seconds']} s on {run['cores']} cores. One sync of the disk takes {number(run['sync_ms'])} ms. "
        f"The floor of an entry is {number(run['floor']['round_microseconds'])} µs, with {number(run['floor']['processor_microseconds'])} µs of processor. "
        f"Load average at the start: {run['load_average']:.1f}.",
        "\n".join(f"- {name} {text}" for name, text in run["brokers"].items()),
        table(["case", "broker", "taken/s", "delivered/s", "three nodes deliver", "one node delivers", "delivery, ms (syncs)", "handshake, ms"], rates),
        table(["errand", "broker", "ms", "three nodes take", "one node takes"], errand_rows(run)),
        "Costs of all nodes together. Processor time and counts are for one delivered message; for an idle broker, for one second.",
        table(["case", "broker", "cores", "three nodes need", "one node needs", "processor, µs", *COUNTS.values(), "MB a node"], costs),
        "What limits real machines. Raft's thread is that of the busiest node, for one delivered message; it fills a core at the ceiling.",
        table(["case", "broker", *CEILINGS], ceilings),
        "\n".join(f"- {note}" for note in notes + [f"Not measured: {failure}" for failure in run["failures"]]),
    ]
    return "\n\n".join(filter(None, parts))


def plot(run):
    """Bars for the medians, with a line from the lowest turn to the highest. Each case has its own scale."""
    shapes, y, width = [], 24, 240
    panels = [(150, "delivered", "delivered messages a second"), (500, "processor_us", "processor µs for each (less is better)")]

    def text(x, words, weight="normal"):
        shapes.append(f'<text x="{x:.0f}" y="{y}" font-weight="{weight}">{escape(words)}</text>')

    for x, _, heading in panels:
        text(x, heading, "bold")
    for title, results in run["cases"].items():
        if "delivered" not in next(iter(results.values()))["turns"][0]:
            continue
        y += 28
        text(10, title, "bold")
        for name, result in results.items():
            y += 18
            text(20, name)
            for x, figure, _ in panels:
                scale = width / (max(max(values(other, figure)) for other in results.values()) or 1)
                turns, colour = values(result, figure), "#3b82c4" if name.startswith(THREE_NODES) else "#b5b5b5"
                shapes.append(f'<rect x="{x}" y="{y - 11}" width="{median(turns) * scale:.1f}" height="13" fill="{colour}"/>')
                shapes.append(f'<path d="M{x + min(turns) * scale:.1f} {y - 4.5}H{x + max(turns) * scale:.1f}" stroke="black"/>')
                text(x + max(turns) * scale + 6, number(median(turns)))
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="820" height="{y + 16}" font-family="sans-serif" font-size="13">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *shapes, "</svg>"])
