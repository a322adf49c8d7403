"""What the broker moves on a user's behalf obeys that user's denies, and a denied message is kept."""
import contextlib

import pika
import pytest
from pika.exceptions import ChannelClosedByBroker
from varve_harness import wait_for
from varve_harness.identity_provider import IdentityProvider

BY_OWN_KEY = {"x-message-ttl": 0, "x-dead-letter-exchange": ""}


def letters_to(queue):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


@pytest.fixture(scope="module")
def secured(make_shared_cluster):
    cluster = make_shared_cluster(1, login=True)
    cluster.api.call("CreateUser", user="team", password="secret")
    cluster.varve("acl", "allow", "team", "--queue", "*", "--exchange", "*", "--topic", "*", "--create", "--read",
                  "--write")
    return cluster


class Scene:
    """The user `team` has every right until `deny`. The queue `target` exists."""

    def __init__(self, cluster, name):
        self.cluster, self.source, self.target = cluster, f"{name}.source", f"{name}.target"
        self.connections = []
        self.admin = self.connect()
        self.admin.queue_declare(self.target)

    def connect(self, **parameters):
        self.connections.append(self.cluster.amqp(**parameters))
        channel = self.connections[-1].channel()
        channel.confirm_delivery()
        return channel

    def team(self):
        return self.connect(credentials=pika.PlainCredentials("team", "secret"))

    def deny(self, kind="queue"):
        self.cluster.varve("acl", "deny", "team", f"--{kind}", self.target, "--write")

    def lift(self):
        self.cluster.api.call("DeleteAcls", filters=[{"user": "team", "name": self.target}])

    def depth(self, queue):
        return self.admin.queue_declare(queue, passive=True).method.message_count

    def fan_out_to(self, queue):
        self.admin.exchange_declare(queue, "fanout")
        self.admin.queue_bind(queue, queue)

    def await_refusal(self, kind="queue"):
        cause = f'is denied the right write on {kind} "{self.target}"'
        wait_for(lambda: cause in self.cluster.varve("queue", "describe", self.source), "the refusal")
        assert any("audit denied" in line and self.target in line for line in self.cluster[1].log().splitlines())
        assert self.depth(self.target) == 0

    def redrive(self, **fields):
        result = self.cluster.api.call("Redrive", queue=self.source, **fields)
        return result.moved, result.skipped


@pytest.fixture
def scene(secured, name):
    made = Scene(secured, name)
    yield made
    for connection in made.connections:
        with contextlib.suppress(pika.exceptions.AMQPError):  # A new deny closes the connection.
            connection.close()


def with_headers(**headers):
    return pika.BasicProperties(headers=headers)


def test_a_later_deny_holds_dead_letters_until_it_is_lifted(scene):
    scene.team().queue_declare(scene.source, arguments={"x-message-ttl": 0, **letters_to(scene.target)})
    scene.deny()
    scene.admin.basic_publish("", scene.source, "letter")
    scene.await_refusal()
    scene.lift()
    wait_for(lambda: scene.depth(scene.target) == 1, "the letter")


@pytest.mark.parametrize(("kind", "prefix"), [("exchange", ""), ("topic", "varve.topic.")])
def test_a_later_deny_on_the_dead_letter_exchange(scene, kind, prefix):
    scene.fan_out_to(scene.target)
    scene.team().queue_declare(scene.source, arguments={**BY_OWN_KEY, "x-dead-letter-exchange": prefix + scene.target})
    scene.deny(kind)
    scene.team().basic_publish("", scene.source, "letter")
    scene.await_refusal(kind)


@pytest.mark.parametrize("by_header", [False, True])
def test_a_shared_delay_queue_obeys_the_denies_of_each_publisher(scene, by_header):
    scene.admin.queue_declare(scene.source, arguments=BY_OWN_KEY)
    scene.fan_out_to(scene.source)
    scene.deny()
    key, properties = ("none", with_headers(CC=[scene.target])) if by_header else (scene.target, None)
    scene.team().basic_publish(scene.source, key, "denied", properties)
    scene.await_refusal()
    scene.admin.basic_publish(scene.source, key, "allowed", properties)
    assert wait_for(lambda: scene.admin.basic_get(scene.target, auto_ack=True)[2], "the other letter") == b"allowed"


def test_a_deny_after_the_publish_holds_across_a_restart(scene):
    scene.admin.queue_declare(scene.source, arguments={"x-dead-letter-exchange": ""})
    scene.fan_out_to(scene.source)
    scene.team().basic_publish(scene.source, scene.target, "letter")
    scene.deny()
    scene.cluster[1].restart()
    scene.admin = scene.connect()
    scene.admin.basic_reject(scene.admin.basic_get(scene.source)[0].delivery_tag, requeue=False)
    scene.await_refusal()


def test_a_key_that_a_users_queue_sets_counts_as_that_users(scene, name):
    scene.admin.queue_declare(scene.source, arguments=BY_OWN_KEY)
    scene.fan_out_to(scene.source)
    scene.deny()
    scene.team().queue_declare(name, arguments={
        "x-message-ttl": 0, "x-dead-letter-exchange": scene.source, "x-dead-letter-routing-key": scene.target})
    scene.admin.basic_publish("", name, "letter")
    scene.await_refusal()


def test_a_target_that_another_user_has_named_stays_open(scene):
    scene.admin.queue_declare(scene.source, arguments={"x-message-ttl": 0, **letters_to(scene.target)})
    scene.deny()
    scene.team().basic_publish("", scene.source, "letter")
    wait_for(lambda: scene.depth(scene.target) == 1, "the letter")


def test_the_routing_key_of_a_record_reaches_no_denied_queue(scene, name):
    scene.cluster.create_topic(name)
    scene.admin.queue_declare(scene.source, arguments={**BY_OWN_KEY, "x-varve-topic": name})
    scene.deny()
    scene.team().basic_publish(f"varve.topic.{name}", scene.target, "record")
    scene.await_refusal()


def test_the_default_exchange_as_an_alternate_and_a_delay_open_no_way(scene, name):
    scene.admin.exchange_declare(name, arguments={"alternate-exchange": ""})
    scene.deny()
    for exchange in (name, ""):
        with pytest.raises(ChannelClosedByBroker, match="403"):
            scene.team().basic_publish(exchange, scene.target, "denied", with_headers(**{"x-delay": 1}))
    scene.admin.basic_publish(name, scene.target, "allowed")
    assert scene.depth(scene.target) == 1


def test_a_redrive_follows_a_clients_history_only_with_that_clients_rights(scene):
    scene.admin.queue_declare(scene.source)
    scene.deny()
    scene.team().basic_publish("", scene.source, "made up", with_headers(**{"x-death": [{"queue": scene.target}]}))
    assert '"team" may not write there' in scene.cluster.cli.attempt("queue", "redrive", scene.source).stderr
    assert (scene.depth(scene.source), scene.depth(scene.target)) == (1, 0)
    scene.lift()
    assert scene.redrive() == (1, 0)


def test_a_redrive_does_not_follow_the_history_in_a_record(scene, name):
    scene.cluster.create_topic(name)
    scene.admin.queue_declare(scene.source, arguments={"x-varve-topic": name})
    scene.team().basic_publish(f"varve.topic.{name}", "", "made up",
                               with_headers(**{"x-death": [{"queue": scene.target}]}))
    wait_for(lambda: scene.depth(scene.source), "the record")
    assert scene.redrive() == (0, 1)


def test_a_real_dead_letter_returns_to_a_denied_queue_only_if_the_redrive_names_it(scene):
    scene.admin.queue_declare(scene.source)
    scene.admin.queue_delete(scene.target)
    scene.admin.queue_declare(scene.target, arguments=letters_to(scene.source))
    history = [{"queue": scene.target, "reason": "rejected", "exchange": "made up", "routing-keys": ["made up"]}]
    for channel in (scene.team(), scene.admin):
        channel.basic_publish("", scene.target, "letter", with_headers(**{"x-death": history}))
        scene.admin.basic_reject(scene.admin.basic_get(scene.target)[0].delivery_tag, requeue=False)
    wait_for(lambda: scene.depth(scene.source) == 2, "the letters")
    scene.deny()
    assert scene.redrive() == (1, 1)
    assert scene.redrive(target=scene.target) == (1, 0)
    delivery = scene.admin.basic_get(scene.target, auto_ack=True)[0]
    assert (delivery.exchange, delivery.routing_key) == ("", scene.target)


def test_a_letter_without_a_recorded_publisher_must_have_the_address_that_its_origin_gives(make_cluster):
    """A broker without logins stores a published message as an older release stored a dead letter."""
    cluster = make_cluster(1)
    with cluster.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("dead")
        for origin, target in (("plausible", "dead"), ("denied", "dead"), ("unrelated", "elsewhere")):
            channel.queue_declare(origin, arguments=letters_to(target))
            channel.basic_publish("", "dead", origin, with_headers(**{"x-death": [{"queue": origin}]}))
    cluster.accept_users()
    cluster.varve("acl", "deny", "team", "--queue", "denied", "--write")
    assert cluster.api.call("Redrive", queue="dead").moved == 1
    assert cluster.varve("queue", "peek", "dead").split() == ["denied", "unrelated"]


def test_a_record_that_is_redriven_to_a_delay_queue_reaches_no_denied_queue(scene, name):
    scene.cluster.create_topic(name)
    scene.admin.queue_declare(name, arguments={"x-varve-topic": name})
    scene.admin.queue_declare(scene.source, arguments=BY_OWN_KEY)
    scene.deny()
    scene.team().basic_publish(f"varve.topic.{name}", scene.target, "record")
    wait_for(lambda: scene.depth(name), "the record")
    assert scene.cluster.api.call("Redrive", queue=name, target=scene.source).moved == 1
    scene.await_refusal()


@pytest.mark.parametrize("denied", ["staff", "in no ACL before"])
def test_a_later_deny_on_a_group_holds_for_a_token_with_many_groups(make_cluster, name, denied):
    with IdentityProvider() as provider:
        scene = Scene(make_cluster(1, provider.settings, login=True), name)
        scene.cluster.varve("acl", "allow", "group:staff", "--exchange", "*", "--write")
        scene.cluster.varve("acl", "allow", "oidc:bob", "--exchange", "*", "--write")
        scene.admin.queue_declare(scene.source, arguments={"x-dead-letter-exchange": ""})
        scene.fan_out_to(scene.source)
        others = [f"other{number}" for number in range(200)]
        for user, groups in (("ann", ["staff", denied, *others]), ("bob", others)):
            login = pika.PlainCredentials("", provider.token(user, groups=groups))
            scene.connect(credentials=login).basic_publish(scene.source, scene.target, user)
        scene.cluster.varve("acl", "deny", f"group:{denied}", "--queue", scene.target, "--write")
        scene.admin.basic_reject(scene.admin.basic_get(scene.source)[0].delivery_tag, requeue=False)
        scene.await_refusal()
        scene.admin.basic_reject(scene.admin.basic_get(scene.source)[0].delivery_tag, requeue=False)
        assert wait_for(lambda: scene.admin.basic_get(scene.target, auto_ack=True)[2], "the other letter") == b"bob"


@pytest.mark.parametrize("route", ["queue", "exchange", "alternate"])
def test_a_users_own_route_obeys_a_later_deny_and_still_carries_the_messages_of_others(scene, name, route):
    scene.fan_out_to(scene.target)
    team, kind = scene.team(), "queue" if route == "queue" else "exchange"
    team.exchange_declare(name, "fanout", arguments={"alternate-exchange": scene.target})
    if route != "alternate":
        getattr(team, f"{route}_bind")(scene.target, name)
    team.queue_declare(scene.source, arguments={"x-message-ttl": 0, "x-dead-letter-exchange": name})
    scene.deny(kind)
    with pytest.raises(ChannelClosedByBroker, match="403"):
        scene.team().basic_publish(name, "", "denied")
    scene.team().basic_publish("", scene.source, "letter")
    scene.await_refusal(kind)
    scene.admin.basic_publish(name, "", "allowed")
    assert scene.depth(scene.target) == 1


def test_the_binding_of_another_user_stays_open(scene):
    scene.fan_out_to(scene.target)
    scene.deny()
    scene.team().basic_publish(scene.target, "", "allowed")
    assert scene.depth(scene.target) == 1
