"""varve against a real RabbitMQ broker."""
import pytest

import references
from amqp_driver import AmqpDriver
from comparison import Comparison
from intended import INTENDED
from known_faults import KNOWN_FAULTS
from policy_driver import PolicyDriver
from search import search, show
from sequences import AMQP_AREAS, POLICY_AREAS
from varve_harness import reserved_address
from varve_harness.management import Management

LISTED = [*INTENDED["rabbitmq"].values(), *KNOWN_FAULTS["rabbitmq"].values()]


@pytest.fixture(scope="module")
def reference(start_reference):
    """The AMQP address, and the management API."""
    management = reserved_address()
    address, _ = start_reference(lambda directory: references.rabbitmq(directory, management))
    return address, Management(management)


@pytest.fixture
def comparison(reference, shared_cluster):
    return Comparison(lambda: AmqpDriver(shared_cluster[1].amqp), lambda: AmqpDriver(reference[0]), LISTED)


@pytest.fixture
def with_policies(reference, shared_cluster):
    broker = shared_cluster[1]
    return Comparison(lambda: PolicyDriver(broker.amqp, Management.of(broker)), lambda: PolicyDriver(*reference),
                      LISTED)


@pytest.mark.parametrize("area", AMQP_AREAS)
def test_clients_see_the_same(comparison, area, say):
    say(*search(comparison, AMQP_AREAS[area]))


@pytest.mark.parametrize("area", POLICY_AREAS)
def test_policies_reach_the_same_queues(with_policies, area, say):
    say(*search(with_policies, POLICY_AREAS[area]))


@pytest.mark.parametrize("name", INTENDED["rabbitmq"])
def test_an_intended_difference_exists(comparison, with_policies, name):
    difference = INTENDED["rabbitmq"][name]
    has_policy = any(op.name == "policy" for op in difference.example)
    # RabbitMQ's queues race for a shared limit, so one run can take turns as varve does.
    runs = (show(with_policies if has_policy else comparison, difference) for _ in range(5))
    assert any(runs), "remove it from intended.py and the guide"


@pytest.mark.parametrize("name", KNOWN_FAULTS["rabbitmq"])
def test_a_known_fault(comparison, name, say):
    if show(comparison, KNOWN_FAULTS["rabbitmq"][name]):
        pytest.xfail(KNOWN_FAULTS["rabbitmq"][name].text)
    say(f"NOTE: {name} is fixed; remove it from known_faults.py")
