"""The Go producer and transaction, with the stubs that protoc-gen-go generates."""
from producer_examples import count_records_through_kills, spawn
from varve_harness.stubs import go_examples


def test_every_record_is_stored_once_while_brokers_are_killed(make_cluster, tmp_path):
    commands = go_examples(tmp_path)
    cluster = make_cluster(3)
    count_records_through_kills(
        cluster, lambda name, arguments, values: spawn(cluster, commands[name] + arguments + values))
