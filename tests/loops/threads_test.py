"""Other threads stop, close and replace libvarve's consumers while their loops are busy.

The stages `tsan` and `asan` run this file too. The member has two consumers at a time, so partitions keep moving.
"""
import pytest
from varve_harness import Cluster, rpc
from workload import ATTEMPTS, INPUT, Orders, Service, assert_same

RECORDS = 1200
FORMS = {"cxx": "restarting"}


@pytest.mark.parametrize("loop", ["run", "transform"])
def test_a_loop_keeps_its_promises(cluster: Cluster, loop: str) -> None:
    orders = Orders(cluster)
    orders.produce(RECORDS)
    service = Service(cluster, orders, loop, FORMS)
    service.await_commits()
    service.stop()
    service.check_stored("out", exactly_once=loop == "transform")
    service.check_stored("dead", exactly_once=loop == "transform")
    service.check_order_of_calls()
    service.check_order_of_results()
    if loop == "transform":
        service.check_sums()
    assert "the order is invalid" in service.members[0].log()


def test_polling_threads_skip_nothing(cluster: Cluster) -> None:
    orders = Orders(cluster, kinds={"good": 1})
    orders.produce(RECORDS)
    service = Service(cluster, orders, "poll", FORMS)
    service.await_commits()
    service.stop()
    service.check_stored("out", exactly_once=False)


def test_a_queue_loop_settles_every_message(cluster: Cluster) -> None:
    value, orders = rpc.MESSAGES["QueueValue"], Orders(cluster)
    cluster.api.call("CreateQueue", queue="dead")
    cluster.api.call("CreateQueue", queue=INPUT, arguments={
        "x-delivery-limit": value(integer=ATTEMPTS), "x-dead-letter-exchange": value(text=""),
        "x-dead-letter-routing-key": value(text="dead")})
    cluster.api.call("Send", queue=INPUT, messages=[{"body": str(order).encode()} for order in orders.draw(RECORDS)])
    service, failing = Service(cluster, orders, "queue", FORMS), orders.values(succeeding=False)

    def messages(queue: str) -> int:
        described = cluster.api.call("DescribeQueue", queue=queue).queue.statistics
        return int(described.ready + described.unacknowledged + described.delayed)

    def gave_up_all_bad_jobs() -> bool:
        """Bad jobs with no good ones after them look like an outage, so good jobs keep coming."""
        cluster.api.call("Send", queue=INPUT, messages=[{"body": str(job).encode()} for job in orders.draw(10, "good")])
        return messages("dead") >= len(failing)

    service.wait(gave_up_all_bad_jobs, "the dead letters")
    service.wait(lambda: messages(INPUT) == 0, "the last settlement")
    service.stop()
    service.check_stored("out", exactly_once=False)
    letters = cluster.api.call("Peek", queue="dead", max_messages=100).deliveries
    assert_same([letter.message.body.decode() for letter in letters], failing, "the dead-letter queue")
