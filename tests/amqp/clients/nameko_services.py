"""The services of nameko_test.py. A call passes through all three, and each waits for the next one's reply."""
from nameko.rpc import RpcProxy, rpc


class Orders:
    name = "orders"
    prices = RpcProxy("prices")

    @rpc
    def total(self, count: int) -> int:
        return self.prices.gross(count) + self.prices.gross(1)


class Prices:
    name = "prices"
    taxes = RpcProxy("taxes")

    @rpc
    def gross(self, count: int) -> int:
        return 10 * count + self.taxes.due(count)


class Taxes:
    name = "taxes"

    @rpc
    def due(self, count: int) -> int:
        return 2 * count
