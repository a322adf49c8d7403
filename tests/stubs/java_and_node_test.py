"""The producers and group consumers in Java and Node."""
import subprocess

import pytest
from consumer_example import consume_through_a_silent_cut, consume_through_kills
from producer_examples import partition_of
from varve_harness.load_balancer import start_nginx
from varve_harness.stubs import java_examples, node_examples


@pytest.fixture(scope="module", params=[java_examples, node_examples])
def commands(request, tmp_path_factory):
    return request.param(tmp_path_factory.mktemp("examples"))


def test_every_record_is_stored_once_by_its_key_while_brokers_are_killed(commands, make_cluster):
    cluster, sent = make_cluster(3), []
    cluster.create_topic("orders", partitions=2, replicas=3)
    producer = cluster.spawn([*commands["produce"], start_nginx(cluster), "orders"], stdin=subprocess.PIPE,
                             stdout=subprocess.PIPE, text=True, bufsize=1)
    for broker in cluster:
        cluster.api.move_leader("orders", broker.node)
        keys = [f"schlüssel-{broker.node}-{number}" for number in range(100)]
        producer.stdin.write("".join(f"{key}\t{key}\n" for key in keys))
        printed = [producer.stdout.readline()]
        broker.kill()
        printed += [producer.stdout.readline() for _ in keys[1:]]
        assert [line.split(" ")[0] for line in printed] == [str(partition_of(key)) for key in keys]
        sent += keys
        broker.start()
    producer.stdin.close()
    assert producer.wait(60) == 0
    for partition in 0, 1:
        assert [value for _, value in cluster.api.read("orders", partition)] == [
            key for key in sent if partition_of(key) == partition]


def test_every_record_is_consumed_while_brokers_are_killed(commands, make_cluster):
    consume_through_kills(make_cluster(3), commands["consume"])


def test_both_ends_notice_a_silent_cut(commands, cluster):
    consume_through_a_silent_cut(cluster, commands["consume"])


def test_a_refusal_ends_the_programs(commands, cluster):
    for name, arguments, code in ("produce", ["missing"], "NOT_FOUND"), ("consume", ["a b", "g"], "INVALID_ARGUMENT"):
        process = cluster.spawn([*commands[name], cluster[1].grpc, *arguments], stdin=subprocess.DEVNULL,
                                stderr=subprocess.PIPE, text=True)
        assert code in process.communicate(timeout=60)[1]
        assert process.returncode == 1
