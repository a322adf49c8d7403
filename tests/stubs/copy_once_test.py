"""The exactly-once example while its workers are killed."""
from copy_example import kill_worker, run_faults
from varve_harness.stubs import PYTHON_EXAMPLES


def test_the_example_has_at_most_40_lines():
    assert len((PYTHON_EXAMPLES / "copy_once.py").read_text().splitlines()) <= 40


def test_a_killed_worker_copies_nothing_twice(make_cluster, tmp_path):
    run_faults(make_cluster(3), tmp_path, [kill_worker, kill_worker])
