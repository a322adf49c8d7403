"""What the tests against both references do with a Comparison."""
import dataclasses
import os
import random

import pytest

from comparison import Comparison, Difference, Mismatch
from sequences import Area

FIRST_SEED = int(os.environ.get("VARVE_SEED", "1"))
SEQUENCES = int(os.environ.get("VARVE_SEQUENCES", "15"))
MOST_REPORTS = 3  # For each area, because shrinking is slow.


def search(comparison: Comparison, area: Area) -> list[str]:
    """Fails with each kind of unlisted mismatch in its shortest form. Otherwise returns lines for the test's output."""
    seen, reports, lines = set(), [], []
    for seed in range(FIRST_SEED, FIRST_SEED + SEQUENCES):
        print(f"VARVE_SEED={seed}")  # pytest shows this if a driver fails.
        mismatch = comparison.run(area(random.Random(seed)))
        if not mismatch or mismatch.signature in seen:
            continue
        if shortest := comparison.minimal(mismatch):
            seen.add(mismatch.signature)
            reports.append(f"VARVE_SEED={seed}: {shortest}")
        else:
            lines.append(f"NOTE: a mismatch with VARVE_SEED={seed} did not recur: {mismatch}")
        if len(reports) == MOST_REPORTS:
            break
    if reports:
        pytest.fail("\n".join(reports + lines))
    return [f"compared {comparison.compared} operations in {SEQUENCES} sequences", *lines]


def show(comparison: Comparison, entry: Difference) -> Mismatch | None:
    """Runs the example of a listed difference as if it were not listed."""
    others = [each for each in comparison.listed if each is not entry]
    mismatch = dataclasses.replace(comparison, listed=others).run(entry.example)
    assert not mismatch or not comparison.run(entry.example), f"the example shows another mismatch: {mismatch}"
    return mismatch
