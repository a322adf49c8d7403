"""varve's delayed-message exchange against RabbitMQ's plugin, which is in no package registry."""
import os

import pika
import pytest

import references
from varve_harness import reserved_address, wait_for
from varve_harness.delay_scenarios import (
    DELAY_SCENARIOS,
    HOUR,
    SOON,
    bind_queue,
    declare_delayed,
    prepare,
    receive,
    send,
    waiting,
)
from varve_harness.management import Management
from varve_harness.queue_scenarios import VirtualHost


@pytest.fixture(scope="module")
def reference(start_reference):
    if not (plugin := os.environ.get("VARVE_DELAYED_PLUGIN_DIR")):
        pytest.skip("VARVE_DELAYED_PLUGIN_DIR names no directory with rabbitmq_delayed_message_exchange 4.2")
    management = reserved_address()
    address, _ = start_reference(lambda directory: references.rabbitmq(directory, management, plugin))
    return [address], Management(management)


@pytest.fixture(params=["rabbitmq", "varve"])
def broker(request):
    return request.param


@pytest.fixture
def host(request, reference, broker, name):
    if broker == "varve":
        own = request.getfixturevalue("shared_cluster")[1]
        reference = [own.amqp], Management.of(own)
    with VirtualHost(*reference, name).created() as made:
        yield made


@pytest.mark.parametrize("scenario", DELAY_SCENARIOS)
def test_clients_see_the_same(host, scenario):
    scenario(host)


# The differences that docs/guides/delayed-messages.md lists.

def test_only_the_plugin_returns_a_message_that_it_holds(host, broker):
    channel = prepare(host.channel())
    bind_queue(channel)
    returned = False
    try:
        channel.basic_publish("later", "key", "held", pika.BasicProperties(headers={"x-delay": HOUR}), mandatory=True)
    except pika.exceptions.UnroutableError:
        returned = True
    assert (returned, waiting(host)) == (broker == "rabbitmq", 1)


def test_only_the_plugin_gives_the_alternate_a_copy_of_what_it_holds(host, broker):
    channel = prepare(host.channel())
    declare_delayed(channel, "guarded", alternate="amq.fanout")
    bind_queue(channel, exchange="amq.fanout")
    send(channel, "held", HOUR, "guarded")
    assert channel.basic_get("jobs")[2] == (b"held" if broker == "rabbitmq" else None)


def test_only_the_plugin_drops_what_a_full_queue_refuses(host, broker):
    channel = prepare(host.channel())
    bind_queue(channel, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    bind_queue(channel, "other", key="other")
    send(channel, "first", 0)
    send(channel, "refused", SOON)
    send(channel, "behind", 2 * SOON, key="other")
    assert [receive(channel, queue)[2] for queue in ("other", "jobs")] == [b"behind", b"first"]
    wait_for(lambda: waiting(host) == 0, "the exchange to be empty")
    assert channel.basic_get("jobs")[2] == (None if broker == "rabbitmq" else b"refused")


def test_only_the_plugin_keeps_a_message_after_a_rollback(host, broker):
    channel = host.channel()
    declare_delayed(channel)
    channel.tx_select()
    send(channel, "rolled back", HOUR)
    channel.tx_rollback()
    assert waiting(host) == (1 if broker == "rabbitmq" else 0)


def test_only_the_plugin_ignores_a_delay_beyond_32_bits(host, broker):
    channel = prepare(host.channel())
    bind_queue(channel)
    send(channel, "far", 2**32)
    assert channel.basic_get("jobs")[2] == (b"far" if broker == "rabbitmq" else None)
