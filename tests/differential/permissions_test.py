"""Users, permissions, tags and limits in varve and in a real RabbitMQ broker."""
import contextlib
import os
import random

import pika
import pytest

import references
from varve_harness import reserved_address
from varve_harness.management import ACCESS_CONVERSATION, Management, hashed, unexpected_answers
from varve_harness.queue_scenarios import QUEUE_SCENARIOS, VirtualHost

PATTERNS = ["", ".*", "^$", r"^app\.", r"^amq\.default$", r"^(app\..*|amq\.default|amq\.gen-.*)$", "jobs", "^a.p",
            r"^(?!amq\.)", r"(?<!\.dead)$", r"(?i)^APP", r"^\w+$", r"^(\w)\w*\.\1", "é", "^(amq|other)"]
KEY_PATTERNS = ["", ".*", r"^{username}\.", "^{vhost}$", r"^(?!secret)"]
QUEUES, EXCHANGES = ["app.jobs", "app.dead", "jobs", "été"], ["app.a", "other"]
KEYS = ["", "u.1", "secret", "#"]
ALL = {"configure": ".*", "write": ".*", "read": ".*"}


class Side:
    def __init__(self, amqp, api):
        self.amqp, self.api = amqp, api

    def connect(self, host, user="u"):
        password = "guest" if user == "guest" else "secret"
        return pika.BlockingConnection(pika.URLParameters(f"amqp://{user}:{password}@{self.amqp}/{host}"))

    @contextlib.contextmanager
    def virtual_host(self, host, tags=""):
        # Without `regrant`, which RabbitMQ ignores, varve would not bring back the user that an earlier case deleted.
        self.api.call("POST", "definitions?regrant=true", {
            "vhosts": [{"name": host}], "users": [{"name": "u", "tags": tags} | hashed("secret")],
            "queues": [{"vhost": host, "name": name, "durable": True, "auto_delete": False, "arguments": {}}
                       for name in QUEUES],
            "exchanges": [{"vhost": host, "name": name, "type": kind, "durable": True, "auto_delete": False,
                           "arguments": {}} for name, kind in zip(EXCHANGES, ("topic", "direct"), strict=True)]})
        yield
        self.api.call("DELETE", f"vhosts/{host}")
        self.api.call("DELETE", "users/u")


@pytest.fixture(scope="module")
def sides(start_reference, make_shared_cluster):
    management = reserved_address()
    address, _ = start_reference(lambda directory: references.rabbitmq(directory, management))
    broker = make_shared_cluster(1).accept_users()[1]
    return Side(broker.amqp, Management.of(broker)), Side(address, Management(management))


def operations(draw):
    """Each is a method of a channel with its arguments."""
    def queue():
        return draw.choice(QUEUES)

    def exchange():
        return draw.choice(EXCHANGES)

    def key():
        return draw.choice(KEYS)

    def binding():
        return {"queue": queue(), "exchange": exchange(), "routing_key": key()}

    return [
        ("queue_declare", {"queue": queue(), "durable": True}), ("queue_declare", {"queue": queue(), "passive": True}),
        ("queue_declare", {"queue": "absent", "passive": True}), ("queue_declare", {"queue": "", "exclusive": True}),
        ("queue_declare", {"queue": queue() + "2", "durable": True,
                           "arguments": {"x-dead-letter-exchange": draw.choice(["", *EXCHANGES])}}),
        ("exchange_declare", {"exchange": exchange() + "2"}),
        ("exchange_declare", {"exchange": exchange(), "passive": True}),
        ("exchange_declare", {"exchange": exchange() + "3", "arguments": {"alternate-exchange": exchange()}}),
        ("queue_bind", binding()), ("queue_bind", binding()), ("queue_unbind", binding()),
        ("exchange_bind", {"destination": exchange(), "source": exchange(), "routing_key": key()}),
        ("basic_publish", {"exchange": "", "routing_key": draw.choice([*QUEUES, "absent"]), "body": b""}),
        ("basic_publish", {"exchange": exchange(), "routing_key": key(), "body": b""}),
        ("basic_publish", {"exchange": "app.a", "routing_key": "u.1", "body": b"",
                           "properties": pika.BasicProperties(headers={"CC": [key()]})}),
        ("basic_publish", {"exchange": exchange(), "routing_key": "u.1", "body": b"",
                           "properties": pika.BasicProperties(user_id="other")}),
        ("basic_get", {"queue": queue(), "auto_ack": True}), ("queue_purge", {"queue": queue()}),
        ("basic_consume", {"queue": queue(), "on_message_callback": id}),
        ("basic_consume", {"queue": "amq.rabbitmq.reply-to", "on_message_callback": id, "auto_ack": True}),
        ("queue_delete", {"queue": queue()}), ("exchange_delete", {"exchange": exchange()})]


def reply_code(connection, method, arguments):
    channel = connection.channel()
    channel.confirm_delivery()
    try:
        getattr(channel, method)(**arguments)
    except pika.exceptions.ChannelClosedByBroker as refusal:
        return refusal.reply_code
    channel.close()
    return 200


def test_the_same_operations_are_allowed(sides):
    first, codes = int(os.environ.get("VARVE_SEED", 1)), set()
    for seed in range(first, first + 2 * int(os.environ.get("VARVE_SEQUENCES", 15))):
        draw, host = random.Random(seed), f"host{seed}"
        permission = {name: draw.choice([".*", draw.choice(PATTERNS), draw.choice(PATTERNS)]) for name in ALL}
        topic = {"exchange": draw.choice(["app.a", *EXCHANGES]), "write": draw.choice(KEY_PATTERNS),
                 "read": draw.choice(KEY_PATTERNS)}
        tags, steps, answers = draw.choice(["", "impersonator", "monitoring"]), operations(draw), []
        for side in sides:
            with side.virtual_host(host, tags):
                side.api.call("PUT", f"permissions/{host}/u", permission)
                side.api.call("PUT", f"topic-permissions/{host}/u", topic)
                with side.connect(host) as connection:
                    answers.append([(*step, reply_code(connection, *step)) for step in steps])
        assert answers[0] == answers[1], f"VARVE_SEED={seed}: {permission} {topic} {tags}"
        codes |= {code for *_, code in answers[0]}
    assert codes >= {200, 403, 404}


@pytest.mark.parametrize("tag", ["management", "policymaker", "monitoring", "administrator"])
def test_a_tag_allows_the_same_requests(sides, tag):
    policy = {"pattern": "^jobs", "definition": {"max-length": 5, "dead-letter-exchange": "other"}}
    requests = [("GET", "whoami", None), ("GET", "overview", None), ("GET", "nodes", None), ("GET", "users", None),
                ("GET", "permissions", None), ("GET", "queues/tags/jobs", None), ("GET", "vhost-limits/tags", None),
                ("GET", "health/checks/is-in-service", None), ("PUT", "queues/tags/new", {}),
                ("PUT", "operator-policies/tags/p", policy | {"definition": {"max-length": 5}}),
                ("PUT", "vhost-limits/tags/max-queues", {"value": 9}), ("PUT", "vhosts/mine", {}),
                ("PUT", "queues/mine/new", {"durable": True}), ("DELETE", "vhosts/mine", None),
                ("PUT", "policies/tags/p", policy), ("DELETE", "policies/tags/p", None)]
    answers = []
    for side in sides:
        with side.virtual_host("tags", tag):
            side.api.call("PUT", "permissions/tags/u", dict.fromkeys(ALL, ""))
            api = Management(side.api.address, ("u", "secret"))
            answers.append([(method, path, api.send(method, path, body).status < 300)
                            for method, path, body in requests])
    assert answers[0] == answers[1]


def test_limits_refuse_alike(sides):
    def outcome(action):
        try:
            return action() and 200
        except pika.exceptions.ProbableAccessDeniedError as refusal:
            return 530 if "(530)" in str(refusal) else str(refusal)
        except (pika.exceptions.ChannelClosedByBroker, pika.exceptions.ConnectionClosedByBroker) as refusal:
            return refusal.reply_code

    def try_limits(side):
        assert outcome(lambda: side.connect("limits")) == 530
        side.api.call("PUT", "permissions/limits/u", ALL)
        connection = side.connect("limits")
        side.api.call("PUT", "vhost-limits/limits/max-queues", {"value": len(QUEUES) + 1})
        for name in ("fits", "fits", "one too many", "jobs"):
            yield reply_code(connection, "queue_declare", {"queue": name, "durable": True})
        for path in ("vhost-limits/limits/max-connections", "user-limits/u/max-connections"):
            side.api.call("PUT", path, {"value": 0})
            yield outcome(lambda: side.connect("limits"))
            side.api.call("DELETE", path)
        side.api.call("PUT", "user-limits/u/max-channels", {"value": 0})
        yield outcome(connection.channel)

    for side in sides:
        with side.virtual_host("limits"):
            assert list(try_limits(side)) == [200, 200, 406, 200, 530, 530, 530]


def test_the_tools_get_the_same_answers(sides):
    assert [unexpected_answers(side.api, ACCESS_CONVERSATION) for side in sides] == [[], []]


@pytest.mark.parametrize("scenario", QUEUE_SCENARIOS)
def test_a_queue_scenario_passes_on_both(sides, scenario):
    for side in reversed(sides):
        with VirtualHost([side.amqp], side.api, scenario.__name__).created() as host:
            scenario(host)
