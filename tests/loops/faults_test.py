"""Members in C++ and Python share their groups, while brokers and members are stopped, killed and frozen.

One group uses `run` and another `transform`. Both read the same topic, and meet the same faults. The handlers'
database is also away three times. At the end, the dead letters of each group are sent back to it.
"""
import bisect
import collections
import random
import signal
import time
from collections.abc import Callable

import pytest
from varve_harness import Cluster
from workload import INPUT, PARTITIONS, SEED, Member, Order, Orders, Service, assert_same

FORMS = {"cxx-1": "steady", "cxx-2": "steady", "blocking": "blocking", "asyncio": "asyncio"}
LOOPS = ("run", "transform")
BURST = 600
OUTAGES, OUTAGE_SECONDS = 3, 3
HANDFUL = 5


class Chaos:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.random, self.orders = cluster, random.Random(SEED), Orders(cluster)
        self.services = {loop: Service(cluster, self.orders, loop, FORMS) for loop in LOOPS}
        self.outages: list[int] = []  # the number of the last record before each one's end
        self.letters: dict[str, list[Order]] = {}  # before they were sent back
        self.repeated: dict[str, list[list[str]]] = {}  # the calls for old records during the other group's redrive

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

    def disturb_database(self) -> None:
        def have_met_it(service: Service) -> bool:
            return {member for event, _, member in service.events()[before[service]:] if event == "away"} == set(FORMS)

        before = {service: len(service.events()) for service in self.services.values()}
        (away := self.cluster.directory / "database.away").touch()
        self.orders.produce(BURST)
        for service in self.services.values():
            service.wait(lambda service=service: have_met_it(service), "every member to meet the outage")
        time.sleep(OUTAGE_SECONDS)
        away.unlink()
        self.outages.append(self.orders.all[-1].number)
        self.await_commits()

    def send_letters_back(self, service: Service, other: Service) -> None:
        """The bad records fail again. Only the success of other records tells that from an outage, so some arrive."""
        def are_handled() -> bool:
            self.orders.produce(BURST // 10, "good")
            done = {int(number) for event, number, _ in service.events() if event == "done"}
            return (all(order.number in done for order in letters if order.succeeds)
                    and len(service.letters()) >= len(letters) + sum(not order.succeeds for order in letters))

        letters = self.letters[service.loop] = service.letters()
        old, seen = len(self.orders.all), len(other.events())
        assert service.redrive() == len(letters)
        service.wait(are_handled, f"the {len(letters)} letters to be handled again")
        self.await_commits()
        self.repeated[other.loop] = [each for each in other.events()[seen:] if int(each[1]) < old]

    def play(self) -> None:
        nodes = self.random.sample([1, 2, 3], 3)
        faults: list[tuple[Callable[..., None], tuple[object, ...]]] = [
            (self.disturb_broker, each) for each in zip(("stop", "kill", "freeze"), nodes, strict=True)]
        faults += [(self.disturb_members, (how,)) for how in (signal.SIGTERM, signal.SIGKILL, signal.SIGSTOP)]
        faults += [(self.disturb_database, ())] * OUTAGES
        self.random.shuffle(faults)
        began = time.monotonic()
        for disturb, arguments in faults:
            self.make_busy()
            print(f"seed {SEED}, at {time.monotonic() - began:.0f} s: {disturb.__name__}{arguments}", flush=True)
            disturb(*arguments)
        self.make_busy()
        self.await_commits()
        print(f"at {time.monotonic() - began:.0f} s: sending the letters back", flush=True)
        first, second = self.services.values()
        self.send_letters_back(first, second)
        self.send_letters_back(second, first)
        for service in self.services.values():
            service.stop()
            calls = sum(event == "done" for event, _, _ in service.events())
            print(f"{service.loop}: {calls} successful calls for {len(self.orders.values(succeeding=True))} results")


@pytest.fixture(scope="module")
def chaos(make_shared_cluster: Callable[..., Cluster]) -> Chaos:
    played = Chaos(make_shared_cluster(3, keep=True))
    played.play()
    return played


@pytest.fixture(scope="module")
def services(chaos: Chaos) -> dict[str, Service]:
    return chaos.services


@pytest.mark.parametrize("loop", LOOPS)
def test_every_good_record_has_its_result(services: dict[str, Service], loop: str) -> None:
    services[loop].check_stored("out", exactly_once=loop == "transform")


def test_every_total_is_exact(services: dict[str, Service]) -> None:
    services["transform"].check_sums()


def test_run_has_a_letter_of_each_bad_record(chaos: Chaos) -> None:
    bad = {str(order) for order in chaos.letters["run"] if not order.succeeds}
    assert_same(bad, chaos.orders.values(succeeding=False), "run.dead")


def test_transform_has_one_letter_of_each_bad_record_and_another_after_the_redrive(chaos: Chaos) -> None:
    good = {str(order) for order in chaos.letters["transform"] if order.succeeds}
    assert_same(chaos.services["transform"].read("dead"), [*good, *2 * chaos.orders.values(succeeding=False)],
                "transform.dead")


@pytest.mark.parametrize("loop", LOOPS)
def test_an_outage_makes_at_most_a_handful_of_letters_in_each_member(chaos: Chaos, loop: str) -> None:
    good = {order.number for order in chaos.letters[loop] if order.succeeds}
    by_outage = collections.Counter(bisect.bisect_left(chaos.outages, number) for number in good)
    print(f"{loop}: good records among the letters of each outage: {dict(by_outage)}")
    assert OUTAGES not in by_outage and max(by_outage.values(), default=0) <= HANDFUL * len(FORMS)


def test_no_other_group_gets_a_letter_that_is_sent_back(chaos: Chaos) -> None:
    assert chaos.repeated == {loop: [] for loop in LOOPS}
    assert sum(chaos.cluster.api.offset(INPUT, "end", partition) for partition in range(PARTITIONS)) == len(
        chaos.orders.all)


@pytest.mark.parametrize("loop", LOOPS)
def test_handlers_run_in_the_order_of_each_key(services: dict[str, Service], loop: str) -> None:
    services[loop].check_order_of_calls()


@pytest.mark.parametrize("loop", LOOPS)
def test_results_are_stored_in_the_order_of_each_key(services: dict[str, Service], loop: str) -> None:
    services[loop].check_order_of_results()


@pytest.mark.parametrize("loop", LOOPS)
def test_every_member_has_had_successes_and_failures(services: dict[str, Service], loop: str) -> None:
    seen = {(member, event) for event, _, member in services[loop].events()}
    assert seen == {(member, event) for member in FORMS for event in ("start", "done", "fail", "away")}
