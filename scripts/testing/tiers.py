"""The tiers of scripts/test. Each chooses among the default tests, builds what those need, and runs them."""

import shutil
import subprocess

import selection
from entries import Entry, read_entries
from runner import BUILD, ROOT, Run

DIRECTORY = BUILD / "ci"
# The tests that a run has chosen, and that have not passed since.
NOT_PASSED = BUILD / "not-passed.txt"


def _not_passed() -> set[str]:
    return set(NOT_PASSED.read_text().split()) if NOT_PASSED.exists() else set()


def _changed_files(commit: str) -> list[str]:
    """Deleted and untracked files count too."""
    commands = ["diff", "--name-only", "--no-renames", "-z", commit, "--"], ["ls-files", "-oz", "--exclude-standard"]
    listings = (subprocess.check_output(["git", *command], cwd=ROOT, text=True) for command in commands)
    return [name for listing in listings for name in listing.split("\0") if name]


def _choose(run: Run) -> list[Entry]:
    options = run.options
    tests = [each for each in selection.default_tests(read_entries(DIRECTORY), options.slow) if run.wants(each.name)]
    core = {name for name, in selection.read_rows(ROOT / "tests/core.txt")}
    if options.tier == "core":
        for name in sorted(core - {each.name for each in tests}):
            run.fail(name, "tests/core.txt lists this, but it is no default test")
        return [each for each in tests if each.name in core]
    if options.tier == "rest":
        return [each for each in tests if each.name not in core]
    if options.tier == "failed":
        names = _not_passed()
        return [each for each in tests if each.name in names]
    if options.tier == "changed":
        wiring = selection.read_rows(ROOT / "tests/changed.txt")
        paths = _changed_files(options.changed)
        if untested := [path for path in paths if not selection.touched_tests(tests, [path], wiring)]:
            run.report.notes.append(("these changed files chose no test", ", ".join(untested)))
        return selection.touched_tests(tests, paths, wiring)
    return tests


def _fast_checks_pass(run: Run) -> bool:
    if run.options.tier == "core" or run.options.only:
        return True
    run.headline("the fast checks")
    if run.run_counted("check", ["scripts/check", "--fast"]) or run.options.keep_going:
        return True
    run.report.notes.append(("not run", "the tests, since a fast check failed; --keep-going runs them"))
    return False


def run_tier(run: Run) -> None:
    if not run.configure("ci"):
        return
    chosen = _choose(run)
    NOT_PASSED.write_text("\n".join(_not_passed() | {each.name for each in chosen}))
    if not _fast_checks_pass(run) or not chosen:
        return
    # The run that decides a landing also compiles what no test runs.
    everything = run.options.tier in ("all", "rest") and not run.options.only
    targets = sorted({target for each in chosen for target in each.targets})
    if (everything or targets) and not run.compile("ci", [] if everything else targets):
        return
    if run.options.tier in ("core", "all") and not run.options.only:
        shutil.rmtree(DIRECTORY / "reports", ignore_errors=True)
    passed = run.run_entries(DIRECTORY, chosen)
    NOT_PASSED.write_text("\n".join(_not_passed() - passed))
