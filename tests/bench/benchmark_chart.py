#!/usr/bin/python3
"""Draws results of scripts/benchmark as an SVG chart. It needs the Debian package python3-matplotlib.

scripts/benchmark --runs 1 -o json speed > result.json
tests/bench/benchmark_chart.py result.json docs/images/versus-kafka.svg

Several results may be named. The chart has a panel for each comparison that they contain.
"""

import argparse
import json
import sys
from dataclasses import dataclass
from pathlib import Path

Figures = dict[str, float]
COLOURS = ("#1f6fb2", "#9a9a9a")


@dataclass(frozen=True)
class Panel:
    """Figures of one row: varve's, and those to compare it with."""

    row: str
    title: str
    figures: tuple[str, ...]
    labels: tuple[str, ...]


def against_kafka(row: str, figure: str, title: str) -> Panel:
    return Panel(row, title, (f"varve: {figure}", f"Kafka: {figure}"), ("varve\nwith fsync", "Kafka\nwithout fsync"))


PANELS = (
    against_kafka("speed-java", "100 bytes, MB/s", "Java producer, 100 bytes, MB/s (higher is better)"),
    against_kafka("speed-java", "1 KiB, MB/s", "Java producer, 1 KiB, MB/s (higher is better)"),
    against_kafka("speed-java", "1 KiB, CPU s/GB", "Broker CPU for that, seconds per GB"),
    against_kafka("speed-waiting", "records/s", "32 waiting producers, records/s (higher is better)"),
    against_kafka("speed-moderate", "p99 ms", "End-to-end p99 at 15 MB/s, ms"),
    against_kafka("speed-light", "p50 ms", "End-to-end p50 at 100 records/s, ms"),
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
            axes.set_title(panel.title, loc="left", fontsize=9)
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
