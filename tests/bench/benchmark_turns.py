"""Rows in which the measured build, the baseline and Kafka take turns within each round, and their table."""

import statistics
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar

from benchmark_broker import Bench, Figures, Row
from benchmark_kafka import alternating, named, rounds
from benchmark_machine import MACHINE_FIGURES

VARVE, BASELINE, KAFKA = "varve", "baseline", "Kafka"
RATIOS = {f"{above} / {below}": (above, below)
          for above, below in ((VARVE, BASELINE), (VARVE, KAFKA), (BASELINE, KAFKA))}
TO_BASELINE, TO_KAFKA, _ = RATIOS
Subject = TypeVar("Subject")


@dataclass(frozen=True)
class Target:
    """`column` names a system or a ratio. A target is not judged if one of its systems did not run."""

    column: str
    figure: str
    least: float | None = None
    most: float | None = None

    def __str__(self) -> str:
        bound = f"at most {self.most}" if self.least is None else f"at least {self.least}"
        return f"{self.column}: {self.figure} {bound}"

    def missed(self, figures: Figures) -> bool:
        value = figures.get(f"{self.column}: {self.figure}")
        if value is None:
            return False
        return (self.least is not None and value < self.least) or (self.most is not None and value > self.most)


def row_in_turns(name: str, run: Callable[[Bench], list[Figures]], *targets: Target) -> Row:
    return Row(name, "; ".join(map(str, targets)), run,
               lambda figures: not any(target.missed(figures) for target in targets), warm_kafka=True, in_turns=True)


def builds(bench: Bench) -> dict[str, Bench]:
    return {VARVE: bench, BASELINE: bench.baseline} if bench.baseline else {VARVE: bench}


def take_turns(bench: Bench, subjects: Mapping[str, Subject], measure: Callable[[Subject], Figures]) -> list[Figures]:
    """Rounds in alternating order. Each has the figures of every subject, and the ratios between them."""
    results = []
    for number in rounds(bench):
        measured = {name: measure(subjects[name]) for name in alternating(list(subjects), number)}
        for column, (above, below) in RATIOS.items():
            divisors = measured.get(below, {})
            measured[column] = {name: value / divisors[name] for name, value in measured.get(above, {}).items()
                                if divisors.get(name) and not name.endswith(MACHINE_FIGURES)}
        results.append({key: value for column, figures in measured.items()
                        for key, value in named(f"{column}: ", figures).items()})
    return results


def number_text(value: float) -> str:
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def cell(samples: Sequence[float]) -> str:
    median = number_text(statistics.median(samples))
    return median if len(samples) == 1 else f"{median} ({number_text(min(samples))}-{number_text(max(samples))})"


def table(samples: Mapping[str, Sequence[float]]) -> list[str]:
    """The lines of a Markdown table, with a column for each system and each ratio that was measured."""
    cells: dict[str, dict[str, str]] = {}
    for key, values in samples.items():
        column, figure = key.split(": ", 1)
        cells.setdefault(figure, {})[column] = cell(values)
    columns = [name for name in (VARVE, BASELINE, KAFKA, *RATIOS) if any(name in row for row in cells.values())]
    rows = [["", *columns], *([figure, *(row.get(name, "") for name in columns)] for figure, row in cells.items())]
    widths = [max(map(len, texts)) for texts in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    return [f"| {' | '.join(text.ljust(width) for text, width in zip(row, widths, strict=True))} |" for row in rows]
