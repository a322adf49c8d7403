"""What operators and consumers are told when S3 fails."""
import pytest
from varve_harness import Refused, wait_for
from varve_harness.s3_server import KEY_ID, KEY_VARIABLES, S3Server, refusal


@pytest.fixture
def s3():
    with S3Server() as server:
        yield server


def start(make_cluster, s3, brokers):
    cluster = make_cluster(brokers, {"object_store.url": "s3://bucket/varve", "object_store.endpoint": s3.endpoint,
                                     "object_store.timeout": "1s", "backup.interval": "0s",
                                     "storage.sync_interval": "100ms"}, start=False)
    for broker in cluster:
        broker.environment.update(KEY_VARIABLES)
    cluster.start()
    return cluster


def test_the_exit_code_and_the_advice_fit_the_fault_of_any_broker(make_cluster, s3):
    cluster = start(make_cluster, s3, 2)
    cluster.varve("topic", "create", "orders", "--partitions", "2", "--replication", "1")
    cluster.varve("backup", "now")
    for partition in (0, 1):
        cluster.varve("produce", "orders", "--partition", partition, stdin="first\n")
    cluster[2].environment["AWS_SECRET_ACCESS_KEY"] = "wrong"
    cluster[2].restart()
    done = cluster.cli.attempt("backup", "now")
    assert done.returncode == 2 and "the secret of" in done.stderr and "credentials" in done.stderr, done.stderr

    s3.script = [refusal(500, "InternalError")] * 1000
    done = cluster.cli.attempt("backup", "now")
    assert done.returncode == 6 and "InternalError" in done.stderr and "setting" not in done.stderr, done.stderr


def test_a_consumer_learns_only_that_the_store_fails(make_cluster, s3):
    cluster = start(make_cluster, s3, 1)
    cluster.create_topic("events", settings={"remote.storage.enable": "true", "local.retention.ms": 1000})
    cluster.api.produce("events", ["first"])
    wait_for(lambda: cluster.cli.json("topic", "describe", "events")[0]["partitions"][0].get("local_start") == 1,
             "the eviction", pause=0.2)
    s3.script = [refusal(403, "AccessDenied")] * 1000

    def answer(method, **fields):
        try:
            return str(cluster[1].call(method, **fields))
        except Refused as error:
            return str(error)

    place = {"topic": "events", "partition": 0}
    for text in (answer("Fetch", partitions=[{**place, "offset": 0}]),
                 answer("ListOffsets", items=[{**place, "position": {"append_time_ms": 1}}])):
        assert "object store" in text and not any(word in text for word in (KEY_ID, "bucket", "AccessDenied")), text
    wait_for(lambda: KEY_ID in cluster.cli.attempt("doctor").stdout, "the cause in the doctor's report")
