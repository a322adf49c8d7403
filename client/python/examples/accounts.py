"""Changes a balance that no number of processes can overdraw: accounts.py ADDRESS TOPIC ACCOUNT AMOUNT..."""

import collections
import sys

import varve


class Accounts:
    def __init__(self, client: varve.Client, topic: str) -> None:
        self.client, self.topic = client, topic
        self.balances: collections.Counter[str] = collections.Counter()
        self.end = 0

    def catch_up(self) -> None:
        with self.client.reader(self.topic, partitions=[0], start=self.end, stop_at_end=True) as reader:
            for record in reader:
                self.balances[record.key.decode()] += int(record.value)
            self.end = reader.position(0)

    def change(self, account: str, amount: int) -> bool:
        record = varve.NewRecord(b"%d" % amount, key=account.encode())
        while True:
            self.catch_up()
            if self.balances[account] + amount < 0:
                return False
            try:
                self.client.append(self.topic, [record], partition=0, expected_offset=self.end)
                return True
            except varve.ConflictError:
                continue  # Another process came first.


if __name__ == "__main__":
    address, topic, account, *amounts = sys.argv[1:]
    with varve.Client(address) as client:
        accounts = Accounts(client, topic)
        for amount in amounts:
            print("accepted" if accounts.change(account, int(amount)) else "refused")
