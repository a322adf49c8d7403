"""The scenarios that the differential tests also run against RabbitMQ, on three brokers."""
import pytest
from varve_harness.management import Management
from varve_harness.queue_scenarios import QUEUE_SCENARIOS, VirtualHost


@pytest.fixture(scope="module")
def cluster(make_shared_cluster):
    return make_shared_cluster(3).accept_users()


@pytest.mark.parametrize("scenario", QUEUE_SCENARIOS)
def test_scenario(cluster, scenario):
    brokers = [broker.amqp for broker in cluster]
    with VirtualHost(brokers, Management.of(cluster[1]), scenario.__name__).created() as host:
        scenario(host)
