"""nameko services that call each other through different brokers."""
import pathlib
import subprocess
import sys

from amqp_cluster import shared, url
from nameko.exceptions import UnknownService
from nameko.standalone.rpc import ClusterRpcProxy
from varve_harness import wait_for


def start_service(name: str, node: int) -> None:
    shared().spawn(
        [sys.executable, "-Wignore", "-m", "nameko", "run", "--broker", url(shared()[node]),
         f"nameko_services:{name}"], cwd=pathlib.Path(__file__).parent, stderr=subprocess.DEVNULL)


def test_nested_calls_return_while_more_requests_wait_than_the_prefetch_allows() -> None:
    """A service reads its requests and its replies on one channel, with a prefetch of 10 for each."""
    for node, name in enumerate(("Orders", "Prices", "Taxes"), 1):
        start_service(name, node)
    with ClusterRpcProxy({"AMQP_URI": url(shared()[2])}, timeout=60) as services:
        def serves(method, expected: int) -> bool:
            try:
                return method(1) == expected
            except UnknownService:
                return False

        wait_for(lambda: serves(services.taxes.due, 2) and serves(services.prices.gross, 12)
                 and serves(services.orders.total, 24), "the services to start", seconds=120)
        calls = [services.orders.total.call_async(count) for count in range(200)]
        assert [call.result() for call in calls] == [12 * (count + 1) for count in range(200)]
