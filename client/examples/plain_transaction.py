#!/usr/bin/python3
"""Aborts one transaction, commits another and reads the result: plain_transaction.py HOST:PORT TOPIC

The topic needs two partitions."""
import sys

from varve_grpc import Cluster, log, transactions

ID = "python-till"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: plain_transaction.py HOST:PORT TOPIC")
    cluster, topic = Cluster(sys.argv[1]), sys.argv[2]
    reply = cluster.call("LogService/InitProducer", log.InitProducerRequest(transactional_id=ID),
                         log.InitProducerReply, about=ID)
    offsets = []
    for value, commit in (b"dropped", False), (b"kept", True):
        producer = {"producer_id": reply.producer_id, "producer_epoch": reply.producer_epoch}
        for partition in 0, 1:  # each transaction numbers the records of each partition from 0
            records = log.PlainRecords(records=[log.PlainRecord(value=value)], first_sequence=0, **producer)
            request = log.ProduceRequest(topic=topic, transactional_id=ID,
                                         items=[log.ProduceItem(partition=partition, records=records)])
            produced = cluster.call("LogService/Produce", request, log.ProduceReply, about=partition)
            offsets.append(produced.results[0].base_offset)
        end = transactions.EndTransactionRequest(transactional_id=ID, commit=commit, **producer)
        reply = cluster.call("TransactionService/EndTransaction", end, transactions.EndTransactionReply, about=ID)

    wanted = log.FetchPartition(topic=topic, partition=1, offset=offsets[1])  # the aborted record
    request = log.FetchRequest(partitions=[wanted], plain_records=True, min_bytes=1, max_wait_ms=1000)
    while not (fetched := cluster.call("LogService/Fetch", request, log.FetchReply, about=1).results[0]).records:
        request.partitions[0].offset = fetched.next_offset
    print(*(record.value.decode() for record in fetched.records))


if __name__ == "__main__":
    main()
