"""A search for an offset can be slow, as in an archive. The client waits while the cluster names the same leader."""
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from varve_harness import reserved_address, rpc, wait_for

SEARCH_SECONDS = 5  # This spans two of the client's leader checks.


class ProxyWithASlowSearch(rpc.grpc.GenericRpcHandler):
    """Delays the first search, and records whether the client has waited for it."""

    def __init__(self, broker):
        self.broker, self.first = broker, threading.Lock()
        self.client_waited = None

    def hold(self, context):
        end = time.monotonic() + SEARCH_SECONDS
        wait_for(lambda: time.monotonic() >= end or not context.is_active(), "the end of the search")
        self.client_waited = context.is_active()

    def service(self, details):
        def forward(requests, context):
            if details.method.endswith("/ListOffsets") and self.first.acquire(blocking=False):
                self.hold(context)
            try:
                yield from self.broker.channel.stream_stream(details.method)(requests, timeout=60)
            except rpc.grpc.RpcError as error:
                context.set_trailing_metadata(error.trailing_metadata())
                context.abort(error.code(), error.details())

        return rpc.grpc.stream_stream_rpc_method_handler(forward)


@pytest.mark.parametrize("arguments", [["-e"], ["-g", "readers", "-n", "1"]], ids=["reader", "group"])
def test_a_slow_search_is_not_restarted(make_cluster, arguments):
    address = reserved_address()
    cluster = make_cluster(1, {"advertise": address})
    proxy = ProxyWithASlowSearch(cluster[1])
    server = rpc.grpc.server(ThreadPoolExecutor(16), [proxy])
    server.add_insecure_port(address)
    server.start()
    cluster.servers = address
    try:
        cluster.varve("topic", "create", "orders", "--partitions", "1")
        cluster.varve("produce", "orders", "first")
        assert cluster.varve("consume", "orders", "--from", "@1700000000000", *arguments).split() == ["first"]
        assert proxy.client_waited is True
    finally:
        server.stop(None)
