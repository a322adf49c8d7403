"""The Python producer and transaction."""
from producer_examples import count_records_through_kills
from varve_harness import run, wait_for
from varve_harness.stubs import PYTHON_EXAMPLES, python_examples

ADAPTED = """
import sys
sys.path.append(sys.argv[1])
import connect, producing
producer = producing.Producer(connect.channel(sys.argv[2]), "till")
for _ in range(2):
    for topic, count in ("a", 3), ("b", 1), ("a", 1), ("a", 1), ("b", 2):
        producer.send(topic, [{"value": b"same"}] * count)
    producer.end_transaction(commit=True)
"""


def test_every_record_is_stored_once_while_brokers_are_killed(make_cluster, tmp_path):
    count_records_through_kills(make_cluster(3), python_examples(tmp_path))


def test_a_transaction_may_send_many_records_many_times(cluster, tmp_path):
    for topic in "ab":
        cluster.create_topic(topic)
    *python, _ = python_examples(tmp_path)["produce"]
    run([*python, "-c", ADAPTED, PYTHON_EXAMPLES, cluster[1].grpc])
    wait_for(lambda: [len(cluster.api.read(topic)) for topic in "ab"] == [10, 6], "all records")
