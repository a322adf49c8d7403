"""The Go producer and transaction, with the stubs that protoc-gen-go generates."""
from producer_examples import count_records_through_kills
from varve_harness.stubs import go_examples


def test_every_record_is_stored_once_while_brokers_are_killed(make_cluster, tmp_path):
    commands = go_examples(tmp_path)
    count_records_through_kills(make_cluster(3), commands)
