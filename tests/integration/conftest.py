"""Fixtures of the tests that inject faults."""
import pytest
from observed_cluster import ObservedCluster


@pytest.fixture
def cluster():
    with ObservedCluster() as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def _uncaptured(capsys):
    """These tests run for long, and `ctest -V` shows their progress and figures as they come."""
    with capsys.disabled():
        print()
        yield
