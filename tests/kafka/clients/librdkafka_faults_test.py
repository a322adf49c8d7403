"""The current librdkafka, which forgets brokers that Metadata omits, keeps working across faults."""
import contextlib
import threading

import confluent_kafka
import confluent_kafka.admin
from varve_harness import Cluster, wait_for
from wire_client import WireClient


@contextlib.contextmanager
def brokers(size):
    with Cluster(size, cuttable=size > 1, racks=True) as cluster:
        cluster.await_healthy()
        cluster.varve("topic", "create", "work", "--partitions", "4")
        yield cluster, {"bootstrap.servers": cluster.bootstrap, "log_level": 0}


def coordinator(cluster, key, key_type):
    with WireClient(cluster.running()[0].kafka) as client:
        return wait_for(lambda: max(client.ask("FindCoordinator", 1, key=key, key_type=key_type)["node_id"], 0),
                        "a coordinator")


def send_offset(producer, offset, group):
    """Uses a thread, because the call ignores its timeout while it waits for a forgotten broker."""
    sent = threading.Event()

    def send():
        producer.send_offsets_to_transaction([confluent_kafka.TopicPartition("work", 0, offset)], group, 40)
        sent.set()

    threading.Thread(target=send, daemon=True).start()
    assert sent.wait(60), "send_offsets_to_transaction did not succeed"


def transact_across(fault):
    with brokers(3) as (cluster, settings):
        victim = coordinator(cluster, "readers", 0)
        # Losing its transaction coordinator too would make the producer look for both again.
        name = next(name for name in map(str, range(100)) if coordinator(cluster, name, 1) != victim)
        with contextlib.closing(confluent_kafka.Consumer({**settings, "group.id": "readers"})) as consumer:
            group = consumer.consumer_group_metadata()
        producer = confluent_kafka.Producer({**settings, "transactional.id": name})
        producer.init_transactions(60)
        for offset in (1, 2):
            producer.begin_transaction()
            for partition in range(4):
                producer.produce("work", b"value", partition=partition)
            assert producer.flush(40) == 0
            producer.list_topics(timeout=30)
            send_offset(producer, offset, group)
            producer.commit_transaction(40)
            if offset == 1:
                fault(cluster, victim)


def test_a_transaction_outlives_the_group_coordinator():
    transact_across(lambda cluster, node: cluster[node].kill())


def test_a_transaction_outlives_a_group_coordinator_that_stops_cleanly():
    transact_across(lambda cluster, node: cluster[node].stop())


def test_groups_are_listed_while_each_broker_restarts():
    def listed(broker):
        admin = confluent_kafka.admin.AdminClient({**settings, "bootstrap.servers": broker.kafka})
        found = admin.list_consumer_groups(request_timeout=5).result()
        return len(found.valid), found.errors

    with brokers(3) as (cluster, settings):
        for group in range(4):
            with contextlib.closing(confluent_kafka.Consumer({**settings, "group.id": f"g{group}"})) as consumer:
                consumer.commit(offsets=[confluent_kafka.TopicPartition("work", 0, 0)], asynchronous=False)
        for broker in cluster:
            broker.stop()
            assert [listed(each) for each in cluster.running()] == [(4, [])] * 2
            broker.start()
            cluster.await_healthy()


def test_a_running_consumer_reads_a_recreated_topic_from_its_start():
    def write(prefix, count):
        cluster.varve("produce", "again", stdin="".join(f"{prefix}{number}\n" for number in range(count)))
        return [f"{prefix}{number}".encode() for number in range(count)]

    def read(count):
        values = []
        wait_for(lambda: values.extend(each.value() for each in consumer.consume(count, 0.2) if not each.error())
                 or len(values) >= count, f"{count} records", seen=lambda: values)
        return values

    with brokers(3) as (cluster, settings), contextlib.closing(confluent_kafka.Consumer(
            {**settings, "group.id": "g", "auto.offset.reset": "earliest"})) as consumer:
        cluster.varve("topic", "create", "again")
        consumer.subscribe(["again"])
        assert write("old", 20) == read(20)
        consumer.pause(consumer.assignment())
        cluster.varve("topic", "delete", "again", "--yes")
        cluster.varve("topic", "create", "again")
        written = write("new", 50)
        consumer.resume(consumer.assignment())
        assert read(50) == written


def test_an_idle_producer_outlives_a_coordinator_that_has_left_the_metadata():
    def lists(broker, node):
        with WireClient(broker.kafka) as client:
            return node in [each["node_id"] for each in client.ask("Metadata", 9, topics=[])["brokers"]]

    def kill_and_wait(cluster, node):
        cluster[node].kill()
        wait_for(lambda: not any(lists(each, node) for each in cluster.running()), "Metadata to omit the broker", 90)

    transact_across(kill_and_wait)


def test_a_transaction_leaves_a_cut_off_group_coordinator():
    transact_across(Cluster.isolate)


def test_a_producer_leaves_a_cut_off_leader():
    with brokers(3) as (cluster, settings):
        producer, errors = confluent_kafka.Producer(settings), []
        producer.produce("work", b"before", partition=0)
        assert producer.flush(60) == 0
        cluster.isolate(producer.list_topics("work", 60).topics["work"].partitions[0].leader)
        producer.produce("work", b"after", partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        assert errors == [None]


def test_a_restarted_consumer_gets_its_partitions():
    with brokers(1) as (_, settings):
        members = []

        def balanced():
            for member in members:
                member.poll(0)
            return all(len(member.assignment()) == 4 // len(members) for member in members)

        for _ in range(5):
            if len(members) == 2:
                members.pop().close()
            members.append(confluent_kafka.Consumer({**settings, "group.id": "g", "group.protocol": "consumer"}))
            members[-1].subscribe(["work"])
            wait_for(balanced, "every partition to have a consumer")
        for member in members:
            member.close()
