#!/usr/bin/python3
"""Draws results of scripts/benchmark as an SVG chart. It needs the Debian package python3-matplotlib.

scripts/benchmark --runs 1 -o json backlog-readers small-clients-kafka light-load > result.json
tests/bench/benchmark_chart.py result.json docs/images/versus-kafka.svg

Several results may be named. The chart has a panel for each comparison that they contain.
"""

import argparse
import json
import sys
from dataclasses import dataclass
from pathlib import Path

Figures = dict[str, float]
COLOURS = ("#1f6fb2", "#9a9a9a", "#d9b36c")


@dataclass(frozen=True)
class Panel:
    """Figures of one row: varve's, and those to compare it with. The title may name a figure in braces."""

    row: str
    title: str
    figures: tuple[str, ...]
    labels: tuple[str, ...]


def against_kafka(row: str, figure: str, title: str, case: str = "") -> Panel:
    return Panel(row, title, (f"{case}varve: {figure}", f"{case}Kafka: {figure}"),
                 ("varve\nwith fsync", "Kafka\nwithout fsync"))


def latency(rank: str) -> Panel:
    panel = against_kafka("light-load", f"{rank} ms", f"End-to-end {rank} at {{records/s:,.0f}} records/s, ms")
    return Panel(panel.row, panel.title, (*panel.figures, f"varve: bare sync {rank} ms"),
                 (*panel.labels, "a bare fsync\nbeside varve"))


PANELS = (
    latency("p50"),
    latency("p99"),
    against_kafka("backlog-readers", "write MB/s", "Throughput, MB/s (higher is better)"),
    against_kafka("backlog-readers", "write CPU s/GB", "Broker CPU, seconds per GB"),
    against_kafka("backlog-readers", "first read MB/s", "First read of a backlog, MB/s (higher is better)"),
    against_kafka("backlog-readers", "peak resident MiB", "Peak memory per broker, MiB"),
    against_kafka("small-clients-kafka", "records/s", "32 small producers, TLS, records/s (higher is better)", "TLS, "),
    against_kafka("small-clients-kafka", "records/s", "The same in plaintext (higher is better)", "plaintext, "),
)


def read_rows(path: Path) -> dict[str, Figures]:
    """The medians of each row."""
    try:
        return {row["row"]: {name: float(value) for name, value in row["median"].items()}
                for row in json.loads(path.read_bytes())["figures"]}
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        sys.exit(f"benchmark_chart: {path} is not the output of scripts/benchmark -o json: {error!r}")


def draw(panels: list[Panel], rows: dict[str, Figures], path: Path) -> None:
    """The same figures give the same file."""
    import matplotlib
    from matplotlib.figure import Figure

    lines = (len(panels) + 1) // 2
    with matplotlib.rc_context({"svg.fonttype": "none", "svg.hashsalt": "varve", "font.size": 9}):
        chart = Figure(figsize=(9.6, 0.5 + 1.4 * lines), layout="constrained")
        chart.suptitle("Three brokers on two shared cores, three replicas, acks=all. Unless noted, lower is better")
        for number, panel in enumerate(panels, 1):
            axes = chart.add_subplot(lines, 2, number)
            values = [rows[panel.row][figure] for figure in panel.figures]
            bars = axes.barh(panel.labels, values, color=COLOURS)
            axes.bar_label(bars, [f"{value:,.0f}" if value >= 100 else f"{value:.3g}" for value in values], padding=3)
            axes.set_title(panel.title.format_map(rows[panel.row]), loc="left", fontsize=9)
            axes.set(xlim=(0, 1.2 * max(values) or 1), xticks=[])
            axes.invert_yaxis()
            axes.spines[["top", "right", "bottom"]].set_visible(False)
        chart.savefig(path, format="svg", metadata={"Date": None, "Creator": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("results", type=Path, nargs="+", help="the JSON output of scripts/benchmark")
    parser.add_argument("chart", type=Path, help="the SVG file to write")
    options = parser.parse_args()
    if options.chart.suffix.lower() != ".svg":
        parser.error(f"the last argument is the chart to write, and {options.chart} does not end in .svg")
    try:
        rows = {name: figures for path in options.results for name, figures in read_rows(path).items()}
        panels = [panel for panel in PANELS if rows.get(panel.row, {}).keys() >= set(panel.figures)]
        if not panels:
            sys.exit("benchmark_chart: there is nothing to draw; it takes the rows "
                     + ", ".join(sorted({panel.row for panel in PANELS})))
        draw(panels, rows, options.chart)
    except ModuleNotFoundError as error:
        sys.exit(f"benchmark_chart: {error}; install python3-matplotlib")
    except OSError as error:
        sys.exit(f"benchmark_chart: {error}")


if __name__ == "__main__":
    main()
