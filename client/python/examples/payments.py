"""A payment service on the topics of docs/guides/keys.md.

    payments.py ADDRESS pay ID ACCOUNT CENTS
    payments.py ADDRESS work WORKER
    payments.py ADDRESS show ACCOUNT
"""
import signal
import sys

import varve


def pay(payment_id: str, account: str, cents: int) -> None:
    stored = payments.send_once(payment_id, cents, key=account)
    print("repeated" if stored.duplicate else "stored", "at offset", stored.offset)


def add(payment: varve.Record[str, int], output: varve.TransformOutput) -> None:
    balance = output.state(default=0) + payment.value
    output.set_state(balance)
    output.send("receipts", {"paid": payment.value, "balance": balance}, key=payment.key)


def work(worker: str) -> None:
    consumer = client.consumer("payments", group="bank", key_format="text", value_format="json")
    signal.signal(signal.SIGTERM, lambda *_: consumer.stop())
    consumer.transform(add, transactional_id=worker, state_topic="bank.balances", outage=(),
                       key_format="text", value_format="json")


def show(account: str) -> None:
    balance = client.indexed_topic("bank.balances", key_format="text", value_format="json").latest(account)
    print("balance:", balance.value if balance else 0)
    print("last payments:", [record.value for record in payments.history(account, limit=10)])


with varve.Client(sys.argv[1]) as client:
    payments = client.indexed_topic("payments", key_format="text", value_format="json")
    match sys.argv[2:]:
        case ["pay", payment_id, account, cents]:
            pay(payment_id, account, int(cents))
        case ["work", worker]:
            work(worker)
        case ["show", account]:
            show(account)
        case _:
            sys.exit(__doc__)
