"""Appends each line of the input, KEY<tab>VALUE or VALUE, exactly once: produce.py ADDRESS TOPIC"""
import sys, connect, producing  # noqa: E401

producer = producing.Producer(connect.channel(sys.argv[1]))
for line in sys.stdin.buffer:
    *key, value = line.rstrip(b"\r\n").split(b"\t", 1)
    records = [{"key": key[0] if key else None, "value": value}]  # For speed, send many at a time.
    try:
        for result in producer.send(sys.argv[2], records):
            print(result.partition, result.base_offset, flush=True)
    except producing.Refused as error:
        sys.exit(str(error))
