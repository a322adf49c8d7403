"""The core tests stay within their budget of CPU time."""

from check_base import Problem, Tree

CORE = "tests/core.txt"
DURATIONS = "tests/durations.txt"
# With the product's build and the tests' shared code, this fills two cores for twenty minutes.
BUDGET_SECONDS = 780
COMPILE_SECONDS_FOR_EACH_LINE = 0.005


def _rows(tree: Tree, path: str) -> list[tuple[int, list[str]]]:
    return [(number, line.split()) for number, line in enumerate(tree.lines(path), 1) if line.strip()[:1] not in "#"]


def check_core(tree: Tree) -> list[Problem]:
    """A test costs its listed CPU time, and a C++ test also the time to compile its file."""
    measured = {name: int(cpu_seconds) for _, (name, _, cpu_seconds) in _rows(tree, DURATIONS)}
    problems, total = [], 0.0
    for number, (name,) in _rows(tree, CORE):
        if name not in measured:
            problems.append(Problem(CORE, number, "core", f"{DURATIONS} lacks {name}; if that test exists, run it with "
                                    "scripts/test --only, and copy its line from build/ci/reports/durations.txt"))
        source = f"tests/{name.replace('.', '/')}.cc"
        lines = len(tree.lines(source)) if source in tree.known else 0
        total += measured.get(name, 0) + lines * COMPILE_SECONDS_FOR_EACH_LINE
    if total > BUDGET_SECONDS:
        problems.append(Problem(CORE, 1, "core", f"the core tests cost {total:.0f} s of CPU time, and their budget is "
                                f"{BUDGET_SECONDS} s; take a less telling test out of this list"))
    return problems
