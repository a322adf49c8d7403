"""Debian's kcat, kafka-python and confluent-kafka write and read records, and so does gRPC."""
import contextlib
import urllib.request

import confluent_kafka
import kafka
from varve_harness import Cluster, wait_for

PATIENCE = 60


def read_with_kcat(cluster, topic, *arguments):
    quick = ["-X", "fetch.wait.max.ms=20", "-X", "check.crcs=true"]
    return cluster.kcat("-C", "-t", topic, *quick, *arguments).splitlines()


def read_with_kafka_python(cluster, topic, **settings):
    consumer = kafka.KafkaConsumer(bootstrap_servers=cluster.bootstrap, fetch_max_wait_ms=20, **settings)
    with contextlib.closing(consumer):
        partition = kafka.TopicPartition(topic, 0)
        consumer.assign([partition])
        consumer.seek_to_beginning()
        end = consumer.end_offsets([partition])[partition]
        records = []

        def at_end():
            records.extend(consumer.poll(100).get(partition, []))
            return consumer.position(partition) >= end

        wait_for(at_end, "the end of the log")
        return records


def test_every_codec_is_read_by_every_client():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t")
        wanted = []
        for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
            lines = [f"{codec} {i} {'x' * 200}" for i in range(60)]
            wanted += lines
            cluster.kcat("-P", "-t", "t", "-z", codec, stdin="\n".join(lines[:20]) + "\n")
            producer = kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap,
                                           compression_type=None if codec == "none" else codec)
            for sent in [producer.send("t", line.encode()) for line in lines[20:40]]:
                sent.get(PATIENCE)
            producer.close()
            cluster.varve("produce", "t", "--compress", codec, stdin="\n".join(lines[40:]) + "\n")
        assert read_with_kcat(cluster, "t", "-e") == wanted
        assert [record.value.decode() for record in read_with_kafka_python(cluster, "t")] == wanted
        assert cluster.varve("consume", "t", "-e").splitlines() == wanted


def test_keys_headers_and_timestamps():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t")
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "compression.type": "lz4"})
        for i, timestamp in enumerate((1000, 3000, 2000)):
            producer.produce("t", "v" * 99, f"k{i}", timestamp=timestamp, headers={"h": "1"})
        assert producer.flush(PATIENCE) == 0
        read = cluster.varve("consume", "t", "-e", "-f", "%k %h %T\\n").splitlines()
        assert read == ["k0 h=1 1000", "k1 h=1 3000", "k2 h=1 2000"], read
        assert cluster.kcat("-Q", "-t", "t:0:1500") == "t [0] offset 1\n"
        assert cluster.kcat("-Q", "-t", "t:0:3001") == "t [0] offset -1\n"

        cluster.varve("topic", "create", "stamped", "--set", "message.timestamp.type=LogAppendTime")
        with contextlib.closing(kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap)) as producer:
            stamped = producer.send("stamped", b"v", timestamp_ms=5).get(PATIENCE).timestamp
        (record,) = read_with_kafka_python(cluster, "stamped")
        assert stamped > 5 and (record.timestamp, record.timestamp_type) == (stamped, 1), record


def test_a_producer_without_acks_may_exit_at_once():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t")
        lines = [str(i) for i in range(3000)]
        settings = ["-X", "acks=0", "-X", "batch.num.messages=50", "-z", "gzip"]
        cluster.kcat("-P", "-t", "t", *settings, stdin="\n".join(lines) + "\n")
        assert read_with_kcat(cluster, "t", "-c", "3000") == lines


def test_readers_pass_aborted_transactions_of_a_kafka_producer():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t")
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "id"})
        producer.init_transactions(PATIENCE)
        for value in ("lost", "kept", "lost"):
            producer.begin_transaction()
            for _ in range(2):
                producer.produce("t", value)
                assert producer.flush(PATIENCE) == 0
            (producer.commit_transaction if value == "kept" else producer.abort_transaction)(PATIENCE)
        wait_for(lambda: cluster.kcat("-Q", "-t", "t:0:-1") == "t [0] offset 9\n", "the last marker")
        assert cluster.varve("consume", "t", "-e").split() == ["kept"] * 2
        # With the smallest limit, most responses hold nothing but a synthetic marker.
        for limit in (1, 1 << 20):
            small = ["-e", "-X", f"max.partition.fetch.bytes={limit}"]
            assert read_with_kcat(cluster, "t", *small, "-X", "isolation.level=read_committed") == ["kept"] * 2
            assert len(read_with_kcat(cluster, "t", *small, "-X", "isolation.level=read_uncommitted")) == 6


def test_consumers_read_a_compacted_log_to_its_end():
    with Cluster() as cluster:
        cluster.varve("topic", "create", "t", "--set", "cleanup.policy=compact,delete", "--set", "segment.bytes=64KiB")
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
        # Whole segments become superfluous, and the tombstone gets a delete horizon.
        for _ in range(12):
            for key in "abc":
                producer.produce("t", "x" * 8000, key)
            assert producer.flush(PATIENCE) == 0
        producer.produce("t", "last", "a")
        producer.produce("t", None, "c")
        assert producer.flush(PATIENCE) == 0
        cluster.varve("topic", "compact", "t")
        wanted = ["34 b", "36 a", "37 c"]
        wait_for(lambda: cluster.varve("consume", "t", "-e", "-f", "%o %k\\n").splitlines() == wanted, "compaction")
        for limit in (1, 1 << 20):
            options = ("-e", "-X", f"max.partition.fetch.bytes={limit}", "-f", "%o %k\n")
            assert read_with_kcat(cluster, "t", *options) == wanted
            records = read_with_kafka_python(cluster, "t", max_partition_fetch_bytes=limit)
            assert [f"{record.offset} {record.key.decode()}" for record in records] == wanted


def test_metrics_tell_kafka_from_grpc():
    with Cluster() as cluster:
        cluster.kcat("-P", "-t", "t", stdin="a\nb\n")
        cluster.varve("produce", "t", "c")
        cluster.kcat("-C", "-t", "t", "-e")
        with urllib.request.urlopen(f"http://{cluster.brokers[1].http}/metrics", timeout=60) as page:
            lines = page.read().decode().splitlines()
        for sample in ['records_in_total{topic="t",api="kafka"} 2', 'records_in_total{topic="t",api="varve"} 1',
                       'records_out_total{topic="t",api="kafka"} 3',
                       'requests_total{api="varve",method="varve.v1.LogService/Fetch"} 0']:
            assert f"varve_{sample}" in lines, sample
        assert any('{api="kafka",method="varve.v1.LogService/Fetch"}' in line for line in lines)
