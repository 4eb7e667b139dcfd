"""The results of a run as Markdown and as a plot."""

from html import escape
from statistics import median

COUNTS = {"entries": "log entries", "syncs": "syncs", "wake_ups": "wake-ups", "system_calls": "system calls"}
CEILINGS = ["Raft's thread, µs", "Quartet needs", "ceiling/s", "bytes that a node writes for a byte of payload", "all processor time"]


def number(value):
    if value is None:
        return ""
    return f"{value:,.0f}" if value >= 99.5 else f"{value:.3g}" if value >= 1 else f"{value:.2g}"


def values(result, figure):
    return [turn[figure] for turn in result["turns"] if figure in turn]


def table(head, rows):
    return "\n".join("| " + " | ".join(row) + " |" for row in [head, ["---"] * len(head), *rows])


def ratio(ours, theirs, figure):
    """The ratio of the two medians that stand beside it."""
    a, b = median(values(ours, figure)), median(values(theirs, figure))
    return f"{number(a / b)} ×" if b and ours is not theirs else ""


def markdown(run):
    rates, costs, ceilings, notes = [], [], [], []
    for title, results in run["cases"].items():
        for name, result in results.items():
            middle = {figure: median(values(result, figure)) for turn in result["turns"] for figure in turn}
            label = [title if name == "Quartet" else "", name]
            counts = [number(result["counts"].get(count)) for count in COUNTS]
            cores = [number(middle["cores"]), ratio(results["Quartet"], result, "cores")]
            costs.append([*label, *cores, number(middle.get("processor_us")), *counts, number(middle.get("loaded_megabytes"))])
            if "delivered" not in middle:
                continue
            ratios = [ratio(results["Quartet"], result, figure) for figure in ("taken", "delivered")]
            latency = f"{number(middle['delivery_ms'])} ({number(middle['delivery_ms'] / run['sync_ms'])})"
            rates.append([*label, number(middle["taken"]), number(middle["delivered"]), *ratios, latency, number(middle["handshake_ms"] or None)])
            if "raft_us" in middle and values(results["Quartet"], "raft_us"):
                raft = [number(middle["raft_us"]), ratio(results["Quartet"], result, "raft_us"), number(1e6 / middle["raft_us"])]
                ceilings.append([*label, *raft, number(middle["written"]), ratio(results["Quartet"], result, "processor_us")])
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
        table(["case", "broker", "taken/s", "delivered/s", "Quartet takes", "Quartet delivers", "delivery, ms (syncs)", "handshake, ms"], rates),
        "Costs of all nodes together. Processor time and counts are for one delivered message; for an idle broker, for one second.",
        table(["case", "broker", "cores", "Quartet needs", "processor, µs", *COUNTS.values(), "MB a node"], costs),
        "What limits real machines. Raft's thread is that of the busiest node, for one delivered message; it fills a core at the ceiling.",
        table(["case", "broker", *CEILINGS], ceilings),
        "\n".join(f"- {note}" for note in notes + [f"Not measured: {failure}" for failure in run["failures"]]),
    ]
    return "\n\n".join(filter(None, parts))


def plot(run):
    """Bars for the medians, with a line from the lowest turn to the highest. Each case has its own scale."""
    shapes, y, width = [], 24, 240
    panels = [(110, "delivered", "delivered messages a second"), (460, "processor_us", "processor µs for each (less is better)")]

    def text(x, words, weight="normal"):
        shapes.append(f'<text x="{x:.0f}" y="{y}" font-weight="{weight}">{escape(words)}</text>')

    for x, _, heading in panels:
        text(x, heading, "bold")
    for title, results in run["cases"].items():
        if "delivered" not in results["Quartet"]["turns"][0]:
            continue
        y += 28
        text(10, title, "bold")
        for name, result in results.items():
            y += 18
            text(20, name)
            for x, figure, _ in panels:
                scale = width / (max(max(values(other, figure)) for other in results.values()) or 1)
                turns, colour = values(result, figure), "#3b82c4" if name == "Quartet" else "#b5b5b5"
                shapes.append(f'<rect x="{x}" y="{y - 11}" width="{median(turns) * scale:.1f}" height="13" fill="{colour}"/>')
                shapes.append(f'<path d="M{x + min(turns) * scale:.1f} {y - 4.5}H{x + max(turns) * scale:.1f}" stroke="black"/>')
                text(x + max(turns) * scale + 6, number(median(turns)))
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="780" height="{y + 16}" font-family="sans-serif" font-size="13">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *shapes, "</svg>"])
