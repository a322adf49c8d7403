"""Appends all words KEY=VALUE of each line of the input, or none of them: transaction.py ADDRESS TOPIC ID"""
import sys, connect, producing  # noqa: E401

producer = producing.Producer(connect.channel(sys.argv[1]), transactional_id=sys.argv[3])
for words in filter(None, map(bytes.split, sys.stdin.buffer)):
    records = [{"key": key, "value": value} for key, _, value in (word.partition(b"=") for word in words)]
    try:
        producer.send(sys.argv[2], records)  # A transaction may send any number of times, to any topics.
    except producing.Refused as error:
        producer.end_transaction(commit=False)
        print("aborted:", error, flush=True)
    else:
        producer.end_transaction(commit=True)
        print("committed", flush=True)
