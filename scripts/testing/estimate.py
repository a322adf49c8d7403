"""Estimates how long the stages of scripts/test take on this machine."""

from typing import NamedTuple


class Cost(NamedTuple):
    """The minutes that a stage took on two cores without a compiler cache, and how many cores it can use."""

    minutes: float
    useful_cores: int


# Process tests mostly wait, and at most four run at a time.
COSTS = {
    "install": Cost(2, 1),
    "build-ci": Cost(25, 32),
    "unit": Cost(9, 8),
    "sim": Cost(2.3, 4),
    "fuzz": Cost(0.1, 2),
    "process": Cost(20, 3),
    "check": Cost(3, 4),
}


def minutes_on(cost: Cost, cores: int) -> float:
    return cost.minutes * min(2, cost.useful_cores) / min(cores, cost.useful_cores)


def announcement(budgets: dict[str, int], cores: int) -> str:
    """`budgets` names the chosen stages. A stage without a measured cost counts with its budget."""
    minutes = {name: minutes_on(COSTS.get(name, Cost(budget, 4)), cores) for name, budget in budgets.items()}
    total = sum(minutes.values())
    once = sum(taken for name, taken in minutes.items() if name.startswith(("install", "build-")))
    text = f"This takes about {max(1, round(total))} min on {cores} core{'s' * (cores != 1)}"
    return f"{text}, and {max(1, round(total - once))} min once everything is built." if once else f"{text}."
