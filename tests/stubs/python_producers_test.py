"""The Python producer and transaction, and the size of all examples that use generated stubs."""
from producer_examples import count_records_through_kills, spawn
from varve_harness.stubs import GO_EXAMPLES, PYTHON_EXAMPLES, python_examples


def test_the_examples_are_short():
    for paths, most in (PYTHON_EXAMPLES.glob("*.py"), 25), (GO_EXAMPLES.glob("*/main.go"), 50):
        lines = {str(path): len(path.read_text().splitlines()) for path in paths}
        assert len(lines) >= 2 and max(lines.values()) <= most, lines


def test_every_record_is_stored_once_while_brokers_are_killed(make_cluster, tmp_path):
    cluster, commands = make_cluster(3), python_examples(tmp_path)
    count_records_through_kills(
        cluster, lambda name, arguments, values: spawn(cluster, commands[name] + arguments, "\n".join(values)))
