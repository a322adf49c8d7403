#!/usr/bin/env python3
"""Books two transfers. The second fails halfway and is aborted, so readers see nothing of it.

Usage: transactional_producer.py [HOST:PORT]    Needs kafka-python 2.2 or later.
"""
import sys

from kafka import KafkaProducer

ACCOUNTS = {"anna", "berta"}

server = sys.argv[1] if len(sys.argv) > 1 else "localhost:9092"
producer = KafkaProducer(bootstrap_servers=server, transactional_id="till")
producer.init_transactions()


def book(account: str, amount: int) -> None:
    if account not in ACCOUNTS:
        raise LookupError(f"there is no account {account}")
    producer.send("transfers", key=account.encode(), value=str(amount).encode()).get(timeout=30)


for payer, payee, amount in [("anna", "berta", 100), ("anna", "nobody", 999)]:
    producer.begin_transaction()
    try:
        book(payer, -amount)
        book(payee, amount)
    except LookupError as error:
        producer.abort_transaction()
        print(f"aborted {amount} from {payer} to {payee}: {error}")
    else:
        producer.commit_transaction()
        print(f"committed {amount} from {payer} to {payee}")
producer.close()
