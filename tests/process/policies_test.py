"""Policies change live queues and exchanges, within the rights of the user who sets them."""
import json
from collections.abc import Iterator
from typing import Any

import pytest
from pika.exceptions import NackError
from varve_harness import Cluster, wait_for


@pytest.fixture(scope="module")
def secured(make_shared_cluster: Any) -> Cluster:
    return make_shared_cluster(1, login=True)


@pytest.fixture
def channel(secured: Cluster) -> Iterator[Any]:
    with secured.amqp() as connection:
        opened = connection.channel()
        opened.confirm_delivery()
        yield opened


def depth(channel: Any, queue: str) -> int:
    return channel.queue_declare(queue, passive=True).method.message_count


def test_the_command_line_sets_lists_and_deletes(secured: Cluster, name: str) -> None:
    secured.varve("queue", "create", name)
    secured.varve("policy", "set", name, f"^{name}$", "--max-length", 1, "--dry-run")
    assert secured.cli.json("queue", "describe", name)[0]["policy"] is None
    secured.varve("policy", "set", name, f"^{name}$", '{"max-length": 7}', "--backoff", "2s", "--priority", 3)
    definition = {"max-length": 7, "varve-backoff-ms": 2000}
    assert {"virtual_host": "/", "name": name, "pattern": f"^{name}$", "apply_to": "all", "priority": 3,
            "definition": definition} in secured.cli.json("policy", "list")
    (queue,) = secured.cli.json("queue", "describe", name)
    assert (queue["policy"], queue["effective_policy"], queue["arguments"]) == (name, definition, {})
    assert '"max-length":7' in secured.varve("queue", "describe", name)
    secured.varve("policy", "delete", name)
    secured.varve("policy", "delete", name, code=3)
    secured.varve("policy", "delete", name, "--if-exists")


@pytest.mark.parametrize(("pattern", "definition", "named"), [
    ("x", '{"max-len": 1}', "max-len"), ("x", '{"max-length": 1.5}', "max-length"), ("x", "[", "JSON"),
    ("x", "{}", "at least one key"), ("(?<!a", '{"expires": 1}', "parenthesis")])
def test_a_bad_policy_is_refused_with_its_cause(secured: Cluster, pattern: str, definition: str, named: str) -> None:
    result = secured.cli.attempt("policy", "set", "bad", pattern, definition)
    assert result.returncode == 2 and named in result.stderr


def test_a_limit_trims_a_live_queue_and_a_higher_priority_replaces_it(
        secured: Cluster, channel: Any, name: str) -> None:
    channel.queue_declare(name)
    for body in "abcde":
        channel.basic_publish("", name, body)
    secured.varve("policy", "set", name, f"^{name}$", "--max-length", 4, "--yes")
    assert depth(channel, name) == 4
    secured[1].await_log(f"reason=maxlen queue={name} messages=1")
    secured.varve("policy", "set", f"{name}.high", f"^{name}$", "--priority", 1,
                  json.dumps({"max-length": 5, "overflow": "reject-publish"}))
    channel.queue_declare(name)
    channel.basic_publish("", name, "f")
    with pytest.raises(NackError):
        channel.basic_publish("", name, "g")
    secured.varve("policy", "delete", f"{name}.high", "--yes")
    assert channel.basic_get(name, auto_ack=True)[2] == b"c"


def test_dead_letters_and_unroutable_messages_follow_a_policy(secured: Cluster, channel: Any, name: str) -> None:
    rest = f"rest.{name}"
    channel.queue_declare(name)
    channel.exchange_declare(name)
    channel.queue_declare(rest)
    channel.exchange_declare(rest, "fanout")
    channel.queue_bind(rest, rest)
    secured.varve("policy", "set", name, f"^{name}$", "--message-ttl", "1ms", "--dead-letter-exchange", rest,
                  "--alternate-exchange", rest)
    channel.basic_publish(name, "nowhere", "unroutable", mandatory=True)
    channel.basic_publish("", name, "late")
    wait_for(lambda: depth(channel, rest) == 2, "both messages")
    assert channel.basic_get(rest, auto_ack=True)[2] == b"unroutable"
    assert channel.basic_get(rest, auto_ack=True)[1].headers["x-first-death-reason"] == "expired"


def make_operator(cluster: Cluster, name: str) -> Any:
    """A user who may set policies, and read and write the queues whose names begin with `name`."""
    cluster.api.call("CreateUser", user=name, password="secret")
    cluster.varve("acl", "allow", name, "--cluster", "--alter-configs")
    cluster.varve("acl", "allow", name, "--queue-prefix", name, "--read", "--write")
    return cluster.command_line((name, "secret"))


def test_a_policy_needs_rights_on_all_that_it_can_match(secured: Cluster, name: str) -> None:
    operator = make_operator(secured, name)

    def set_policy(policy: str, pattern: str, *options: object, code: int) -> None:
        operator.run("policy", "set", policy, pattern, "--apply-to", "queues", "--max-length", 1, *options, code=code)

    for pattern in (".*", name, f"^{name}|other", f"^{name}?"):
        set_policy(name, pattern, code=5)
    set_policy(name, f"^{name}", "--expires", "1h", code=5)
    set_policy(name, f"^{name}", "--dead-letter-exchange", "other", code=5)
    set_policy(name, f"^{name}", "--dead-letter-routing-key", "other", code=5)
    set_policy(name, f"^{name}", code=0)
    secured.varve("acl", "deny", name, "--queue", f"{name}.secret", "--read")
    set_policy(name, f"^{name}", code=5)
    set_policy(f"{name}.one", f"^{name}$", code=0)
    secured.varve("policy", "set", f"{name}.theirs", "^theirs", "--max-length", 9)
    set_policy(f"{name}.theirs", f"^{name}$", code=5)
    operator.run("policy", "delete", f"{name}.theirs", code=5)
    secured.api.call("CreateUser", user=f"{name}.guest", password="secret")
    assert secured.command_line((f"{name}.guest", "secret")).json("policy", "list") == []


@pytest.mark.parametrize(("right", "suffix"), [("write", ".dead"), ("read", "")])
def test_dead_letters_obey_a_later_deny(secured: Cluster, channel: Any, name: str, right: str, suffix: str) -> None:
    for queue in (name, f"{name}.dead"):
        channel.queue_declare(queue)
    make_operator(secured, name).run("policy", "set", name, f"^{name}$", "--apply-to", "queues", json.dumps(
        {"message-ttl": 0, "dead-letter-exchange": "", "dead-letter-routing-key": f"{name}.dead"}))
    secured.varve("acl", "deny", name, "--queue", name + suffix, f"--{right}")
    channel.basic_publish("", name, "letter")
    wait_for(lambda: f"is denied the right {right}" in secured.varve("queue", "describe", name), "the refusal")
    assert depth(channel, f"{name}.dead") == 0
    secured.api.call("DeleteAcls", filters=[{"user": name}])
    wait_for(lambda: depth(channel, f"{name}.dead") == 1, "the letter")


def test_a_policy_stays_in_its_virtual_host_and_goes_with_it(secured: Cluster, name: str) -> None:
    def policy_in(virtual_host: str) -> str:
        secured.api.call("CreateQueue", queue=name, virtual_host=virtual_host)
        return secured.api.call("DescribeQueue", queue=name, virtual_host=virtual_host).queue.policy

    secured.api.call("CreateVirtualHost", virtual_host=name)
    secured.varve("policy", "set", name, f"^{name}$|^amq", "--vhost", name, "--alternate-exchange", "rest")
    assert (policy_in(name), policy_in("/")) == (name, "")
    with secured.amqp(virtual_host=name) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare("rest", "fanout")
        channel.queue_bind(name, "rest")
        channel.basic_publish("amq.direct", "nowhere", "unroutable", mandatory=True)
        assert depth(channel, name) == 1
    assert name in [policy["virtual_host"] for policy in secured.cli.json("policy", "list", "--all-vhosts")]
    secured.api.call("DeleteVirtualHost", virtual_host=name)
    secured.api.call("CreateVirtualHost", virtual_host=name)
    assert policy_in(name) == ""
    assert name not in [policy["virtual_host"] for policy in secured.cli.json("policy", "list", "--all-vhosts")]
