"""The progress messages of Subscribe, for a reader that keeps up."""
import queue

import pytest
from varve_harness.rpc import MESSAGES


@pytest.mark.parametrize("omit", [False, True])
def test_progress_follows_data_unless_the_client_omits_repetitions(shared_cluster, name, omit):
    shared_cluster.create_topic(name)
    shared_cluster.api.leader(name)
    requests = queue.SimpleQueue()
    requests.put(MESSAGES["SubscribeRequest"](open={
        "partitions": [{"handle": 1, "topic": name, "from": {"start": True}}],
        "credit": {"bytes": 1 << 20, "records": 1000}, "omit_repeated_progress": omit}).SerializeToString())
    subscribe = shared_cluster[1].channel.stream_stream("/varve.v1.LogService/Subscribe")
    call = subscribe(iter(requests.get, None), timeout=60)
    kinds = (MESSAGES["SubscribeReply"].FromString(reply).WhichOneof("message") for reply in call)
    try:
        assert [next(kinds), next(kinds)] == ["opened", "progress"]
        progress = 0
        for _ in range(20):
            shared_cluster.api.produce(name, ["value"])
            while next(kinds) == "progress":
                progress += 1
        # Within the call's minute, the broker also sends up to six as signs of life.
        assert progress <= 6 if omit else progress > 6
    finally:
        requests.put(None)
