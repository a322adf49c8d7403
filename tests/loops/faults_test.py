"""Members in C++ and Python share their groups, while brokers and members are stopped, killed and frozen.

One group uses `run` and another `transform`. Both read the same topic, and meet the same faults.
"""
import random
import signal
import time
from collections.abc import Callable

import pytest
from varve_harness import Cluster
from workload import SEED, Member, Orders, Service

FORMS = {"cxx-1": "steady", "cxx-2": "steady", "blocking": "blocking", "asyncio": "asyncio"}
LOOPS = ("run", "transform")
BURST = 600


class Chaos:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.random, self.orders = cluster, random.Random(SEED), Orders(cluster)
        self.services = {loop: Service(cluster, self.orders, loop, FORMS) for loop in LOOPS}

    def await_owners(self, count: int) -> None:
        for service in self.services.values():
            service.await_owners(count)

    def await_commits(self) -> None:
        for service in self.services.values():
            service.await_commits()

    def make_busy(self) -> None:
        """The next fault meets running handlers, retries and transactions."""
        self.await_owners(len(FORMS))
        self.orders.produce(BURST)
        time.sleep(self.random.uniform(0, 0.2))

    def disturb_broker(self, how: str, node: int) -> None:
        broker = self.cluster[node]
        getattr(broker, how)()
        self.orders.produce(BURST)
        self.await_commits()
        self.orders.produce(BURST)
        (broker.thaw if how == "freeze" else broker.start)()
        self.cluster.await_healthy()

    def choose_victims(self) -> list[Member]:
        """One member of each language in each group."""
        return [self.random.choice([member for member in service.members if member.in_python == in_python])
                for service in self.services.values() for in_python in (False, True)]

    def disturb_members(self, how: signal.Signals) -> None:
        victims = self.choose_victims()
        for member in victims:
            member.process.send_signal(how)
        self.orders.produce(BURST)
        if how == signal.SIGSTOP:
            # They wake up with work in their hands, which others have taken over.
            self.await_owners(len(FORMS) - 2)
            self.orders.produce(BURST)
        for member in victims:
            if how == signal.SIGSTOP:
                member.process.send_signal(signal.SIGCONT)
                continue
            member.await_clean_exit() if how == signal.SIGTERM else member.process.wait()
            member.start()
        self.await_commits()

    def play(self) -> None:
        nodes = self.random.sample([1, 2, 3], 3)
        faults: list[tuple[Callable[..., None], tuple[object, ...]]] = [
            (self.disturb_broker, each) for each in zip(("stop", "kill", "freeze"), nodes, strict=True)]
        faults += [(self.disturb_members, (how,)) for how in (signal.SIGTERM, signal.SIGKILL, signal.SIGSTOP)]
        self.random.shuffle(faults)
        began = time.monotonic()
        for disturb, arguments in faults:
            self.make_busy()
            print(f"seed {SEED}, at {time.monotonic() - began:.0f} s: {disturb.__name__}{arguments}", flush=True)
            disturb(*arguments)
        self.make_busy()
        self.await_commits()
        for service in self.services.values():
            service.stop()
            calls = sum(event == "done" for event, _, _ in service.events())
            print(f"{service.loop}: {calls} successful calls for {len(self.orders.values(succeeding=True))} results")


@pytest.fixture(scope="module")
def services(make_shared_cluster: Callable[..., Cluster]) -> dict[str, Service]:
    chaos = Chaos(make_shared_cluster(3, keep=True))
    chaos.play()
    return chaos.services


@pytest.mark.parametrize("topic", ["out", "dead"])
def test_run_skips_nothing(services: dict[str, Service], topic: str) -> None:
    services["run"].check_stored(topic, exactly_once=False)


@pytest.mark.parametrize("topic", ["out", "dead"])
def test_transform_stores_each_record_once(services: dict[str, Service], topic: str) -> None:
    services["transform"].check_stored(topic, exactly_once=True)


@pytest.mark.parametrize("loop", LOOPS)
def test_handlers_run_in_the_order_of_each_key(services: dict[str, Service], loop: str) -> None:
    services[loop].check_order_of_calls()


@pytest.mark.parametrize("loop", LOOPS)
def test_results_are_stored_in_the_order_of_each_key(services: dict[str, Service], loop: str) -> None:
    services[loop].check_order_of_results()


@pytest.mark.parametrize("loop", LOOPS)
def test_every_member_has_had_successes_and_failures(services: dict[str, Service], loop: str) -> None:
    seen = {(member, event) for event, _, member in services[loop].events()}
    assert seen == {(member, event) for member in FORMS for event in ("start", "done", "fail")}
