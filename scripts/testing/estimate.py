"""Estimates how long the stages of scripts/test take on this machine."""

# The CPU minutes of the default stages on an AMD EPYC, without a compiler cache. Together they keep all cores busy.
CPU_MINUTES = {"fast-check": 1, "build-ci": 28, "unit": 12, "sim": 2, "fuzz": 0, "process": 22, "check": 4, "smoke": 2}
# The longest unit and the longest test limit what more cores gain.
USEFUL_CORES = 12


def minutes_of(stage: str, budget: int, cores: int) -> float:
    """A stage without a measured cost counts with its budget, which is for two cores."""
    if stage in CPU_MINUTES:
        return CPU_MINUTES[stage] / min(cores, USEFUL_CORES)
    return budget * 2 / min(cores, 4)


def announcement(budgets: dict[str, int], cores: int) -> str:
    """`budgets` names the chosen stages."""
    minutes = {name: minutes_of(name, budget, cores) for name, budget in budgets.items()}
    total = sum(minutes.values())
    once = sum(taken for name, taken in minutes.items() if name.startswith(("install", "build-")))
    text = f"This takes about {max(1, round(total))} min on {cores} core{'s' * (cores != 1)}"
    return f"{text}, and {max(1, round(total - once))} min once everything is in place." if once else f"{text}."
