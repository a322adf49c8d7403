"""A follower of varve and one of Kafka answer a consumer without a rack alike."""
from kafka.record.default_records import DefaultRecordBatchBuilder

import references
from varve_harness import wait_for
from wire_client import WireClient, error_codes

OUT_OF_RANGE, NOT_LEADER = 1, 6


def request(topic_id=None, isolation=0, **partition):
    return {"isolation_level": isolation, "topics": [
        {"topic": "t", "topic_id": topic_id, "partitions": [{"partition_max_bytes": 1 << 20, **partition}]}]}


def summary(response):
    return [(each["error_code"], each["high_watermark"], each["last_stable_offset"], len(each["records"] or b""))
            for topic in response["responses"] for each in topic["partitions"]]


def produce(client, transaction=None, producer=(-1, -1)):
    builder = DefaultRecordBatchBuilder(2, 0, bool(transaction), *producer, 0 if transaction else -1, 1 << 20)
    builder.append(0, None, None, b"value", [])
    return error_codes(client.ask("Produce", 9, acks=-1, timeout_ms=30_000, transactional_id=transaction, topic_data=[
        {"name": "t", "partition_data": [{"records": bytes(builder.build())}]}]))


def open_transaction(clients):
    """Returns the producer's id and epoch, or None while there is no coordinator."""
    for client in clients:
        client.ask("FindCoordinator", 1, key="open", key_type=1)
        answer = client.ask("InitProducerId", 1, transactional_id="open", transaction_timeout_ms=600_000)
        producer = {key: answer[key] for key in ("producer_id", "producer_epoch")}
        if not answer["error_code"]:
            fields = {"transactional_id": "open", "topics": [{"name": "t", "partitions": [0]}], **producer}
            assert not error_codes(client.ask("AddPartitionsToTxn", 1,
                                              **{f"v3_and_below_{name}": value for name, value in fields.items()}))
            return tuple(producer.values())
    return None


def route(client):
    topic = client.ask("Metadata", 9, topics=[{"name": "t"}], allow_auto_topic_creation=False)["topics"][0]
    return topic["partitions"][0] if topic["partitions"] else {}


def elect(client, *replicas):
    def leads():
        client.ask("AlterPartitionReassignments", 0, topics=[{"name": "t", "partitions": [{"replicas": replicas}]}])
        client.ask("ElectLeaders", 1, topic_partitions=[{"topic": "t", "partitions": [0]}])
        return route(client).get("leader_id") == replicas[0]

    wait_for(leads, "the election", pause=0.3)


def answers(addresses):
    """Broker 1 leads first and then follows. The log has a plain record and one of an open transaction."""
    with WireClient(addresses[0]) as follower, WireClient(addresses[1]) as leader:
        def fetch(version=12, **fields):
            return summary(follower.ask("Fetch", version, **fields))

        topic_id = leader.ask("CreateTopics", 7, timeout_ms=30_000, topics=[{
            "name": "t", "num_partitions": -1, "replication_factor": -1, "assignments": [{"broker_ids": [1, 2]}]
        }])["topics"][0]["topic_id"]
        elect(follower, 1, 2)
        wait_for(lambda: not produce(follower), "the first leader")
        producer = wait_for(lambda: open_transaction([follower, leader]), "a coordinator", 60, 0.3)
        follower.send("Fetch", 12, min_bytes=1, max_wait_ms=20_000, **request(fetch_offset=1))
        elect(leader, 2, 1)
        wait_for(lambda: not produce(leader, "open", producer), "the second leader")
        out = {"during the election": error_codes(follower.response("Fetch", 12))}
        wait_for(lambda: fetch(**request())[0][1] == 2, "the follower to serve both records")
        out |= {f"version {version}, isolation {level}": fetch(version, **request(topic_id, level))
                for version in range(4, 19) for level in (0, 1)}
        out |= {f"offset {offset}": fetch(**request(fetch_offset=offset)) for offset in (1, 2, 3)}
        out |= {f"replica {replica}": fetch(replica_id=replica, **request()) for replica in (-2, 2)}
        out["unknown rack"] = fetch(rack_id="elsewhere", **request())
        epoch = route(leader)["leader_epoch"]
        out["same epoch"] = fetch(**request(current_leader_epoch=epoch, last_fetched_epoch=epoch - 1, fetch_offset=1))
        out |= {f"epoch {step:+}": fetch(min_bytes=1, max_wait_ms=600_000,
                                         **request(current_leader_epoch=epoch + step, fetch_offset=2))
                for step in (-1, 1)}
        session = follower.ask("Fetch", 12, session_epoch=0, **request(fetch_offset=2))["session_id"]
        out["idle session"] = fetch(session_id=session, session_epoch=1)
        assert not produce(leader)
        out["woken session"] = fetch(session_id=session, session_epoch=2, min_bytes=1, max_wait_ms=20_000)
        out["ListOffsets"] = error_codes(follower.ask("ListOffsets", 5, replica_id=-1, topics=[
            {"name": "t", "partitions": [{"timestamp": -1}]}]))
        out["OffsetForLeaderEpoch"] = error_codes(follower.ask("OffsetForLeaderEpoch", 3, replica_id=-1, topics=[
            {"topic": "t", "partitions": [{"leader_epoch": epoch}]}]))
        out["Produce"] = produce(follower)
        return out


def test_a_former_leader_answers_alike(start_reference, make_cluster):
    varve = answers([broker.kafka for broker in make_cluster(2, {"rebalance.auto": False})])
    kafka = answers(start_reference(references.kafka_pair)[0])
    # By design, only varve's leader can make a consumer reset its position.
    assert [each.pop("offset 3")[0][0] for each in (kafka, varve)] == [OUT_OF_RANGE, NOT_LEADER]
    assert varve == kafka
