#!/usr/bin/python3
"""Appends three plain records and reads them back: plain_records.py HOST:PORT TOPIC

Creates the topic, with one partition, if it does not exist."""
import sys

from varve_grpc import Cluster, log, topics


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: plain_records.py HOST:PORT TOPIC")
    cluster, topic = Cluster(sys.argv[1]), sys.argv[2]
    cluster.call("TopicService/CreateTopic", topics.CreateTopicRequest(name=topic, partitions=1),
                 topics.CreateTopicReply, expected="TOPIC_EXISTS")

    # With a producer id and sequence numbers, a request that is repeated appends nothing twice.
    producer = cluster.call("LogService/InitProducer", log.InitProducerRequest(), log.InitProducerReply)
    records = log.PlainRecords(
        records=[log.PlainRecord(key=f"key-{i}".encode(), value=f"value {i}".encode()) for i in range(3)],
        producer_id=producer.producer_id, producer_epoch=producer.producer_epoch, first_sequence=0)
    request = log.ProduceRequest(topic=topic, items=[log.ProduceItem(partition=0, records=records)])
    result = cluster.call("LogService/Produce", request, log.ProduceReply).results[0]
    print(f"appended at offset {result.base_offset}")

    wanted = log.FetchPartition(topic=topic, partition=0, offset=result.base_offset)
    request = log.FetchRequest(partitions=[wanted], plain_records=True, min_bytes=1, max_wait_ms=1000)
    for record in cluster.call("LogService/Fetch", request, log.FetchReply).results[0].records:
        print(f"{record.offset} {record.key.decode()}={record.value.decode()}")


if __name__ == "__main__":
    main()
