"""What a stub gets that names no action, or never changes the order of its partitions."""


def test_a_settlement_without_an_action_acknowledges(shared_cluster):
    api = shared_cluster.api
    api.call("CreateQueue", queue="jobs")
    api.call("Send", queue="jobs", messages=[{"body": b"resize"}])
    receipt = api.call("Receive", queue="jobs", wait_ms=5000).deliveries[0].receipt
    api.call("Settle", settlements=[{"receipt": receipt}])
    statistics = api.call("DescribeQueue", queue="jobs").queue.statistics
    assert (statistics.acknowledged, statistics.unacknowledged, statistics.ready) == (1, 0, 0)


def test_fetch_serves_every_partition_whether_or_not_their_order_rotates(shared_cluster):
    shared_cluster.create_topic("orders", partitions=2)
    for partition in 0, 1:
        for _ in range(12):
            shared_cluster.api.produce("orders", [b"x" * 1000], partition)

    def offsets_after(orders):
        offsets = [0, 0]
        for order in orders:
            wanted = [{"topic": "orders", "partition": each, "offset": offsets[each]} for each in order]
            reply = shared_cluster.api.call("Fetch", partitions=wanted, max_bytes=1500, plain_records=True)
            for result in reply.results:
                offsets[result.partition] = result.next_offset
        return offsets

    for orders in [(0, 1)] * 12, [(0, 1), (1, 0)] * 6:
        offsets = offsets_after(orders)
        assert sum(offsets) == 12 and min(offsets) >= 3, offsets
