"""Changes a balance that no number of processes can overdraw: accounts.py ADDRESS TOPIC ACCOUNT AMOUNT..."""

import sys
from collections import Counter

import varve


def apply(balances: Counter[str], record: varve.Record[str, str]) -> None:
    balances[record.key] += int(record.value)


def decide(balances: Counter[str], account: str, amount: int) -> list[varve.NewRecord]:
    return [varve.NewRecord(str(amount), key=account)] if balances[account] + amount >= 0 else []


class Accounts:
    def __init__(self, client: varve.Client, topic: str) -> None:
        self.ledger = client.ledger(topic, partition=0, state=Counter[str](), apply=apply,
                                    key_format="text", value_format="text")

    def change(self, account: str, amount: int) -> bool:
        return bool(self.ledger.change(lambda balances: decide(balances, account, amount)))

    @property
    def balances(self) -> Counter[str]:
        """They are for display only, because they may be out of date."""
        return self.ledger.state


if __name__ == "__main__":
    address, topic, account, *amounts = sys.argv[1:]
    with varve.Client(address) as client:
        accounts = Accounts(client, topic)
        for amount in amounts:
            print("accepted" if accounts.change(account, int(amount)) else "refused")
