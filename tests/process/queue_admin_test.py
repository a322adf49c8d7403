"""Exchanges, bindings, consumers and rates, through QueueAdminService and the command line."""
from collections.abc import Callable
from typing import Any

import pika
import pytest
from varve_harness import Broker, Cluster, Refused, wait_for

PREDECLARED = ["", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic"]


@pytest.fixture(scope="module")
def three(make_shared_cluster: Callable[..., Cluster]) -> Cluster:
    cluster = make_shared_cluster(3)
    cluster.api.call("CreateQueue", queue="first")
    return cluster


@pytest.fixture
def host(three: Cluster, name: str) -> str:
    """A new virtual host that every broker knows."""
    three.api.call("CreateVirtualHost", virtual_host=name)
    wait_for(lambda: all(name in [each.name for each in broker.call("ListVirtualHosts").virtual_hosts]
                         for broker in three), "the virtual host")
    return name


def paged(broker: Broker, what: str, size: int = 0, **fields: Any) -> list[Any]:
    items: list[Any] = []
    token = b""
    while True:
        reply = broker.call(f"List{what.title()}", page_size=size, page_token=token, **fields)
        assert len(getattr(reply, what)) <= (size or 1000)
        items.extend(getattr(reply, what))
        if not (token := reply.next_page_token):
            return items


def reason(broker: Broker, method: str, **fields: Any) -> str:
    with pytest.raises(Refused) as refusal:
        broker.call(method, **fields)
    return refusal.value.reason


def test_listings_and_dry_runs_create_nothing(cluster: Cluster) -> None:
    assert [each.name for each in paged(cluster[1], "exchanges", 4)] == PREDECLARED
    assert paged(cluster[1], "bindings", destination="q") == paged(cluster[1], "consumers") == []
    assert reason(cluster[1], "ListConsumers", queue="q") == "UNKNOWN_QUEUE"
    assert cluster[1].call("CreateExchange", exchange={"name": "x"}, validate_only=True).created
    assert "@routes" not in [topic.name for topic in cluster[1].call("ListTopics", with_internal=True).topics]


@pytest.mark.parametrize("dry", [True, False])
def test_a_dry_run_answers_like_the_creation(three: Cluster, host: str, dry: bool) -> None:
    def create(node: int, **exchange: Any) -> Any:
        try:
            return three[node].call("CreateExchange", exchange={"virtual_host": host, **exchange},
                                    validate_only=dry).created
        except Refused as error:
            return error.reason

    with three.amqp(1, virtual_host=host) as connection:
        connection.channel().exchange_declare("old", "topic")
    assert create(2, name="old", type="topic") is False
    assert create(2, name="amq.topic", type="topic", durable=True) is False
    assert create(3, name="old", type="fanout") == "QUEUE_PRECONDITION_FAILED"
    assert create(3, name="x", type="round") == "INVALID_EXCHANGE_TYPE"
    assert create(3, name="x", type="round", virtual_host="missing") == "INVALID_EXCHANGE_TYPE"
    assert create(3, name="x", virtual_host="missing") == "UNKNOWN_VIRTUAL_HOST"
    assert {create(1, name=each) for each in ("", "amq.mine", "varve.topic.t")} == {"RESERVED_NAME"}
    assert {create(1, name=each) for each in ("x" * 256, "a\nb")} == {"INVALID_REQUEST"}
    assert create(1, name="new") is True
    assert [each.name for each in paged(three[2], "exchanges", virtual_host=host, prefix="n")] == ["new"] * (not dry)


def test_pages_of_any_size_list_each_exchange_and_binding_once(three: Cluster, host: str) -> None:
    expected = set()
    for virtual_host in ("/", host):
        with three.amqp(2, virtual_host=virtual_host) as connection:
            channel = connection.channel()
            hub, both = f"{host}.hub", f"{host}.both"
            for exchange in (hub, both):
                channel.exchange_declare(exchange, "topic")
            channel.queue_declare(both)
            for source in (hub, "amq.topic"):
                for key in ("a", "bb", ""):
                    channel.queue_bind(both, source, key)
                    channel.exchange_bind(both, source, key)
                    expected |= {(virtual_host, source, key, to_exchange) for to_exchange in (True, False)}

    def bindings(size: int, **fields: Any) -> list[tuple[str, str, str, bool]]:
        return sorted((each.virtual_host, each.source, each.routing_key, each.to_exchange)
                      for each in paged(three[3], "bindings", size, **fields) if each.destination == both)

    inside = sorted(each for each in expected if each[0] == host)
    for size in (1, 5, 0):
        assert [each.name for each in paged(three[1], "exchanges", size, virtual_host=host)] == sorted(
            [*PREDECLARED, both, hub])
        assert bindings(size, all_virtual_hosts=True) == sorted(expected)
        assert bindings(size, virtual_host=host) == bindings(size, virtual_host=host, destination=both) == inside
        assert bindings(size) == sorted(expected - set(inside))
        assert bindings(size, virtual_host=host, source=hub) == [each for each in inside if each[1] == hub]
    everywhere = [(each.virtual_host, each.name) for each in paged(three[1], "exchanges", 4, all_virtual_hosts=True)]
    assert everywhere == sorted(set(everywhere)) and {("/", hub), (host, hub), (host, "")} <= set(everywhere)


def test_the_command_line_manages_exchanges_and_bindings(three: Cluster, host: str) -> None:
    def exchange(*words: str, code: int = 0) -> str:
        return three.varve("exchange", *words, "--vhost", host, code=code)

    def shown(*words: str) -> Any:
        return three.cli.json("exchange", *words, "--vhost", host)

    three.varve("queue", "create", "mail", "--vhost", host)
    exchange("create", "events", "--type", "headers", "--alternate-exchange", "amq.fanout")
    assert shown("list", "--prefix", "e") == [{
        "virtual_host": host, "name": "events", "type": "headers", "durable": True, "auto_delete": False,
        "internal": False, "arguments": {"alternate-exchange": "amq.fanout"}}]
    exchange("create", "events", code=4)
    exchange("bind", "events", "--queue", "mail", "--argument", "size=7", "--argument", 'zip="01"')
    exchange("bind", "amq.topic", "--exchange", "events", "--routing-key", "#")
    exchange("bind", "events", "--queue", "missing", code=3)
    exchange("bind", "events", code=2)
    with three.amqp(3, virtual_host=host) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("amq.topic", "k", b"hit", pika.BasicProperties(headers={"size": 7, "zip": "01"}))
        assert channel.basic_get("mail", auto_ack=True)[2] == b"hit"
        # pika sends 8 in 32 bits, and the command line in 64.
        channel.queue_bind("mail", "events", "", {"size": 8})
    exchange("unbind", "events", "--queue", "mail", "--argument", "size=8")
    exchange("unbind", "events", "--queue", "mail", "--argument", "size=8", code=3)
    exchange("unbind", "events", "--queue", "mail", "--if-exists")
    assert [(each["source"], each["destination_type"], each["arguments"])
            for each in shown("describe", "events")[0]["bindings"]] == [
                ("events", "queue", {"size": 7, "zip": "01"}), ("amq.topic", "exchange", {})]
    assert exchange("bindings", "--exchange", "events").split()[-5:] == [host, "amq.topic", "exchange", "events", "#"]
    for dry in (["--dry-run"], []):
        exchange("delete", "events", "--if-unused", "--yes", *dry, code=4)
        exchange("delete", "missing", "--yes", *dry, code=3)
        exchange("delete", "missing", "events", "--if-exists", "--yes", *dry)
    exchange("describe", "events", code=3)
    assert shown("bindings") == []
    assert "amq.fanout" in three.varve("__complete", "words", "exchange", "describe", "amq.f")


def test_consumers_and_holders_of_every_broker_are_listed(three: Cluster, host: str) -> None:
    def listed(size: int = 0, **fields: Any) -> list[tuple[int, str, int, bool]]:
        return sorted((each.node, each.tag, each.unacknowledged, each.active)
                      for each in paged(three[1], "consumers", size, virtual_host=host, **fields))

    three.varve("queue", "create", "jobs", "--single-active-consumer", "--vhost", host)
    three.api.call("CreateQueue", queue="other", virtual_host=host)
    for queue in ("jobs", "other"):
        three.api.call("Send", queue=queue, virtual_host=host, messages=[{"body": b"x"}] * 5)
    with (three.amqp(2, virtual_host=host, client_properties={"connection_name": "till"}) as first,
          three.amqp(3, virtual_host=host) as second):
        worker, spare = first.channel(7), second.channel()
        worker.basic_qos(prefetch_count=3)
        tags: list[int] = []
        worker.basic_consume("jobs", lambda _, method, *rest: tags.append(method.delivery_tag), consumer_tag="worker")
        spare.basic_consume("jobs", lambda *_: None, consumer_tag="spare")
        wait_for(lambda: first.process_data_events(0.01) or len(tags) == 3, "the deliveries")
        fetched = spare.basic_get("other")[0]
        three[1].call("Receive", queue="other", virtual_host=host, max_messages=2, lease_ms=600_000)
        everyone = [(1, "", 2, False), (2, "worker", 3, True), (3, "", 1, False), (3, "spare", 0, False)]
        assert listed() == listed(1) == listed(3) == everyone
        assert listed(queue="jobs") == [everyone[1], everyone[3]]
        assert paged(three[2], "consumers") == [] and len(paged(three[2], "consumers", all_virtual_hosts=True)) == 4

        (jobs,) = three.cli.json("queue", "describe", "jobs", "--vhost", host)
        shown = next(each for each in jobs["consumer_details"] if each["tag"] == "worker")
        client = next(each for each in three.cli.json("client", "list") if each["client_name"] == "till")
        assert (shown["connection"], shown["address"]) == (client["id"], client["address"])
        assert [shown[key] for key in ("channel", "prefetch", "protocol", "client_name")] == [7, 3, "amqp", "till"]
        assert shown["oldest_held_ms"] > 0 and jobs["idle_ms"] > 0
        table = three.varve("queue", "consumers", "--vhost", host)
        assert table.count("(not subscribed)") == 2 and table.count("standby") == 1

        spare.basic_ack(fetched.delivery_tag)
        worker.basic_cancel("worker")
        three.api.call("DeleteQueue", queue="other", virtual_host=host)
        three.api.call("CreateQueue", queue="other", virtual_host=host)
        wait_for(lambda: listed() == [(2, "", 3, False), (3, "spare", 2, True)], "the new active consumer")
        three[3].freeze()
        try:
            reply = wait_for(lambda: three[1].call("ListConsumers"), "an answer")
        finally:
            three[3].thaw()
        assert list(reply.unreachable_nodes) == [3]


def test_a_busy_queue_has_rates(three: Cluster, name: str) -> None:
    three.api.call("CreateQueue", queue=name)

    def has_rates() -> bool:
        three.api.call("Send", queue=name, messages=[{"body": b"x"}] * 50)
        three.api.call("Receive", queue=name, max_messages=5, auto_acknowledge=True)
        (queue,) = three.cli.json("queue", "list", "--prefix", name)
        assert queue["published_per_second"] <= queue["published"] / 5 and queue["redelivered_per_second"] == 0
        return bool(queue["published_per_second"] > queue["acknowledged_per_second"] > 0)

    wait_for(has_rates, "the rates")


def test_a_user_sees_and_changes_only_what_its_acls_allow(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(1, login=True)
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="a long secret")
    cluster.varve("acl", "allow", "ann", "--queue", "mine", "--exchange", "mine", "--read", "--write")
    ann = cluster.command_line(("ann", "a long secret"))
    with cluster.amqp() as connection:
        channel = connection.channel()
        for each in ("mine", "theirs"):
            channel.exchange_declare(each)
            channel.queue_declare(each)
            channel.basic_consume(each, lambda *_: None)
        for source, queue in (("mine", "mine"), ("mine", "theirs"), ("theirs", "mine")):
            channel.queue_bind(queue, source, "k")
        assert [each["name"] for each in ann.json("exchange", "list")] == ["mine"]
        assert [(each["source"], each["destination"]) for each in ann.json("exchange", "bindings")] == [("mine",) * 2]
        assert [each["queue"] for each in ann.json("queue", "consumers")] == ["mine"]
        for command in ("queue consumers theirs", "exchange create new", "exchange create new --dry-run",
                        "exchange delete mine --yes", "exchange bind theirs --queue mine",
                        "exchange bind mine --queue theirs", "exchange bind mine --exchange theirs",
                        "exchange unbind mine --queue theirs --routing-key k"):
            ann.run(*command.split(), code=5)
        ann.run("exchange", "unbind", "mine", "--queue", "mine", "--routing-key", "k")
    assert len(cluster.cli.json("exchange", "bindings")) == 2
