"""Kafka and AMQP load on three brokers, of which one is killed and one is restarted.

scripts/test --deep also runs this under the sanitizers.
"""
import pytest
from protocol_loads import AmqpLoad, KafkaLoad


@pytest.mark.parametrize(("tls", "shards"), [(False, 8), (True, 2)], ids=["plaintext", "tls"])
def test_no_acknowledged_message_is_lost(make_cluster, tls, shards):
    cluster = make_cluster(3, tls=tls, settings={"shards": shards})
    with KafkaLoad(cluster, "events") as kafka, AmqpLoad(cluster, "jobs") as amqp:
        def await_progress():
            kafka.await_progress()
            amqp.await_progress()

        await_progress()
        for step in (cluster[1].kill, cluster[1].start, cluster[3].stop, cluster[3].start):
            step()
            await_progress()
            assert cluster[2].metric("varve_peer_packets_refused_total") == 0
        kafka.finish()
        amqp.finish()
    for broker in cluster:
        broker.stop()  # LeakSanitizer checks only a process that exits.
