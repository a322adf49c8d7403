"""The Go group consumer, with the stubs that protoc-gen-go generates."""
from consumer_example import consume_through_a_silent_cut, consume_through_kills
from varve_harness.stubs import go_examples


def test_every_record_is_consumed_while_brokers_are_killed(make_cluster, tmp_path):
    command = go_examples(tmp_path)["consume"]
    consume_through_kills(make_cluster(3), command)


def test_both_ends_notice_a_silent_cut(make_cluster, tmp_path):
    consume_through_a_silent_cut(make_cluster(1), go_examples(tmp_path)["consume"])
