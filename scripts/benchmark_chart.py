#!/usr/bin/env python3
"""Draws the comparison with Kafka as an SVG chart. It needs the Debian package python3-matplotlib.

scripts/benchmark --runs 1 -o json versus-kafka > versus-kafka.json
scripts/benchmark_chart.py versus-kafka.json docs/versus-kafka.svg
"""

import argparse
import json
import sys
from pathlib import Path

# The figure, the title of its panel, and whether more is better.
PANELS = (("MB/s", "Throughput, MB/s", True),
          ("CPU s/GB", "Broker CPU, seconds per GB", False),
          ("15 MB/s p99 ms", "p99 at 15 MB/s, ms", False),
          ("100 records/s p50 ms", "p50 at 100 records/s, ms", False),
          ("transactions/s", "Transactions per second", True),
          ("peak resident MiB", "Memory per broker, MiB", False))
# The prefix of its figures, its label, and its colour.
SYSTEMS = (("varve", "varve\nwith fsync", "#1f6fb2"), ("Kafka", "Kafka\nwithout fsync", "#9a9a9a"))


def draw_comparison(figures: dict[str, float], path: Path) -> None:
    """Draws the medians of the row versus-kafka. The same figures give the same file."""
    import matplotlib
    from matplotlib.figure import Figure

    with matplotlib.rc_context({"svg.fonttype": "none", "svg.hashsalt": "varve", "font.size": 9}):
        chart = Figure(figsize=(8.4, 4.6), layout="constrained")
        chart.suptitle("Three brokers, 1 KiB records, replication factor 3, acks=all")
        for axes, (name, title, more_is_better) in zip(chart.subplots(3, 2).flat, PANELS, strict=True):
            values = [figures[f"{system}: {name}"] for system, _, _ in SYSTEMS]
            bars = axes.barh([label for _, label, _ in SYSTEMS], values, color=[colour for _, _, colour in SYSTEMS])
            axes.bar_label(bars, [f"{value:,.0f}" if value >= 100 else f"{value:.3g}" for value in values], padding=3)
            axes.set_title(f"{title} ({'higher' if more_is_better else 'lower'} is better)", loc="left", fontsize=9)
            axes.set(xlim=(0, 1.2 * max(values)), xticks=[])
            axes.invert_yaxis()
            axes.spines[["top", "right", "bottom"]].set_visible(False)
        chart.savefig(path, format="svg", metadata={"Date": None, "Creator": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("result", type=Path, help="the JSON output of scripts/benchmark")
    parser.add_argument("chart", type=Path, help="the SVG file to write")
    options = parser.parse_args()
    try:
        rows = {row["row"]: row["median"] for row in json.loads(options.result.read_bytes())["figures"]}
        draw_comparison(rows["versus-kafka"], options.chart)
    except ModuleNotFoundError as error:
        sys.exit(f"benchmark_chart: {error}; install python3-matplotlib")
    except KeyError as error:
        sys.exit(f"benchmark_chart: {options.result} lacks {error}; run scripts/benchmark -o json versus-kafka")
    except (ValueError, TypeError) as error:
        sys.exit(f"benchmark_chart: {options.result} is not the JSON output of scripts/benchmark: {error}")
    except OSError as error:
        sys.exit(f"benchmark_chart: {error}")


if __name__ == "__main__":
    main()
