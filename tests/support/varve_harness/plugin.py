"""The pytest plugin: fixtures, the brokers' logs on a failure, and the summary that scripts/test reads."""
import contextlib
import itertools
import pathlib
import tempfile
from collections.abc import Callable, Generator, Iterator
from typing import Any

import pytest

from . import file_scope
from .cluster import OPEN_CLUSTERS, Cluster
from .errors import Skip

_numbers = itertools.count(1)


def _cluster_factory() -> Iterator[Callable[..., Cluster]]:
    with contextlib.ExitStack() as cleanup:
        yield lambda *arguments, **options: cleanup.enter_context(Cluster(*arguments, **options))


@pytest.fixture
def make_cluster() -> Iterator[Callable[..., Cluster]]:
    """Takes the arguments of Cluster, and returns a cluster that runs until the test ends."""
    yield from _cluster_factory()


@pytest.fixture(scope="module")
def make_shared_cluster() -> Iterator[Callable[..., Cluster]]:
    """Like make_cluster, for fixtures that all tests of a file share."""
    yield from _cluster_factory()


@pytest.fixture
def cluster(make_cluster: Callable[..., Cluster]) -> Cluster:
    """One broker for this test alone."""
    return make_cluster()


@pytest.fixture(scope="module")
def shared_cluster(make_shared_cluster: Callable[..., Cluster]) -> Cluster:
    """One broker for all tests of a file."""
    return make_shared_cluster()


@pytest.fixture
def name() -> str:
    """A name for a topic, queue or group that no other test of this run has."""
    return f"test-{next(_numbers):03}"


@pytest.fixture
def cleanup() -> Iterator[contextlib.ExitStack]:
    """Is closed when the test ends."""
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture(scope="module")
def work() -> Iterator[pathlib.Path]:
    """A directory for the tests of a file. Unlike tmp_path it is deleted at once, so it may hold large files."""
    with tempfile.TemporaryDirectory(prefix="varve-", ignore_cleanup_errors=True) as directory:
        yield pathlib.Path(directory)


@pytest.fixture(scope="module", autouse=True)
def _end_of_file() -> Iterator[None]:
    with file_scope.CLEANUP:
        yield


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(call: Any) -> Generator[None, Any, None]:
    """Helpers that benchmarks use as well raise Skip, because they cannot import pytest."""
    if call.excinfo and call.excinfo.errisinstance(Skip):
        call.excinfo = pytest.CallInfo.from_call(lambda: pytest.skip(str(call.excinfo.value)), call.when).excinfo
    report = (yield).get_result()
    if report.failed:
        report.sections += [("Broker logs", each.note_failure()) for each in OPEN_CLUSTERS]


def _reason(report: Any) -> str:
    if hasattr(report, "wasxfail"):
        return f"known fault: {report.wasxfail.removeprefix('reason: ')}"
    if report.skipped:
        return " ".join(report.longrepr[2].removeprefix("Skipped").lstrip(": ").split()) or "no reason given"
    crash = getattr(report.longrepr, "reprcrash", None)
    return " ".join((crash.message[:300] if crash else report.longreprtext[-300:]).split())


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Counts each test once. A failure in a fixture outweighs the test's own result."""
    outcomes = {"passed": "ok", "skipped": "SKIP", "xfailed": "SKIP", "error": "FAIL", "failed": "FAIL"}
    results = {report.nodeid: (word, report)
               for outcome, word in outcomes.items() for report in terminalreporter.stats.get(outcome, [])}
    for test, (word, report) in results.items():
        if word != "ok":
            terminalreporter.write_line(f"{word}: {test.split('::', 1)[-1]}: {_reason(report)}")
    count = [word for word, _ in results.values()].count
    terminalreporter.write_line(f"{count('ok')} passed, {count('FAIL')} failed, {count('SKIP')} skipped")
