"""A change of policies says which messages it would lose, and asks. So does an import that takes away rights."""
import itertools
import json
from dataclasses import dataclass
from typing import Any

import pytest
from varve_harness import Cluster, wait_for
from varve_harness.management import Management

TO_DEAD = {"dead-letter-exchange": "", "dead-letter-routing-key": "dead"}


@dataclass
class Host:
    """A virtual host of one test's own."""
    cluster: Cluster
    name: str

    def declare(self, queue: str, messages: int = 0, **arguments: object) -> None:
        """The queue has RabbitMQ's defaults, and each message has 10 bytes."""
        with self.cluster.amqp(virtual_host=self.name) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare(queue, durable=True,
                                  arguments={"x-" + key.replace("_", "-"): value for key, value in arguments.items()})
            for _ in range(messages):
                channel.basic_publish("", queue, b"0123456789")

    def run(self, *arguments: object, code: int = 0, stdin: str | None = None) -> str:
        done = self.cluster.cli.attempt(*arguments, "--vhost", self.name, stdin=stdin)
        assert done.returncode == code, done.stderr
        return str(done.stdout + done.stderr)

    def set(self, policy: str, pattern: str, definition: dict[str, Any], *options: object, code: int = 0) -> str:
        return self.run("policy", "set", policy, pattern, json.dumps(definition), *options, code=code)

    def preview(self, *arguments: object) -> Any:
        return self.cluster.cli.json("policy", *arguments, "--dry-run", "--vhost", self.name)

    def ready(self) -> dict[str, int]:
        queues = self.cluster.api.call("ListQueues", virtual_host=self.name).queues
        return {queue.name: queue.statistics.ready for queue in queues}


@pytest.fixture(scope="module")
def secured(make_shared_cluster: Any) -> Any:
    return make_shared_cluster(1, login=True)


@pytest.fixture
def host(secured: Cluster, name: str) -> Host:
    secured.api.call("CreateVirtualHost", virtual_host=name)
    return Host(secured, name)


def counts(preview: Any) -> list[tuple[str, int, int, int]]:
    return [(each["queue"], each["dropped"], each["dead_lettered"], each["at_risk"]) for each in preview["queues"]]


def test_a_limit_names_every_queue_that_it_would_cut(host: Host) -> None:
    for queue, messages in (("logs", 1), ("catalogs.orders", 20), ("other", 5)):
        host.declare(queue, messages)
    host.run("queue", "create", "logs.safe")
    host.run("queue", "send", "logs.safe", *"abcde")
    before = host.ready()
    preview = host.preview("set", "cap", "logs", "--max-length", 2)
    assert counts(preview) == [("catalogs.orders", 18, 0, 0), ("logs", 0, 0, 0), ("logs.safe", 0, 0, 0)]
    assert "refuses new messages" in preview["queues"][2]["description"]
    line = 'queue "catalogs.orders": policy "cap" wins; it drops 18 of 20 messages at once'
    assert line in host.set("cap", "logs", {"max-length": 2}, "--dry-run")
    refusal = host.set("cap", "logs", {"max-length": 2}, code=2)
    assert line in refusal and "--yes" in refusal
    assert host.ready() == before
    assert line in host.set("cap", "logs", {"max-length": 2}, "--yes")
    assert host.ready() == before | {"catalogs.orders": 2}
    host.set("cap", "logs", {"max-length": 2})
    assert "drops 3 of 5" in host.set("cap", "logs", {"max-length": 2, "overflow": "drop-head"}, code=2)


@pytest.mark.parametrize(("answer", "left"), [("no", 3), ("yes", 1)])
def test_a_terminal_is_asked(host: Host, answer: str, left: int) -> None:
    host.declare("jobs", 3)
    code, said = host.cluster.on_terminal("policy", "set", "cap", "jobs", "--max-length", 1, "--vhost", host.name,
                                          answer=answer)
    assert "Type yes" in said
    assert (code == 0, host.ready()) == (answer == "yes", {"jobs": left})


@pytest.mark.parametrize(("definition", "dropped", "at_risk", "words"), [
    ({"max-length-bytes": 25}, 3, 0, "drops about 3 of 5 messages"),
    ({"max-length": 5}, 0, 0, "whenever it exceeds its limit of 5 messages"),
    ({"max-length": 1, "overflow": "reject-publish"}, 0, 0, "refuses new messages"),
    ({"message-ttl": 1}, 0, 0, "drops new messages after 1ms, but not those that it holds"),
    ({"expires": 3_600_000}, 0, 5, "deleted with its 5 messages once it has been unused for 1h"),
    ({"delivery-limit": 2}, 0, 5, "delivery limit of 2")])
@pytest.mark.parametrize("kind", [(), ("--operator",)])
def test_the_preview_is_what_happens(host: Host, kind: tuple[str, ...], definition: dict[str, Any], dropped: int,
                                     at_risk: int, words: str) -> None:
    host.declare("jobs", 5, queue_type="quorum")
    preview = host.preview("set", "p", "jobs", json.dumps(definition), *kind)
    assert counts(preview) == [("jobs", dropped, 0, at_risk)] and words in preview["queues"][0]["description"]
    assert preview["queues"][0]["operator_policy" if kind else "policy"] == "p"
    host.set("p", "jobs", definition, *kind, code=2 if dropped or at_risk else 0)
    host.set("p", "jobs", definition, *kind, "--yes")
    assert host.ready() == {"jobs": 5 - dropped}


def test_dead_letters_are_lost_only_without_a_target_that_keeps_them(host: Host) -> None:
    host.declare("jobs", 5)
    limit = {"max-length": 1} | TO_DEAD
    assert 'find no target at queue "dead"' in host.set("cap", "jobs", limit, code=2)
    host.declare("dead")
    assert counts(host.preview("set", "cap", ".*", json.dumps(limit)))[0] == ("jobs", 0, 0, 4)
    host.run("exchange", "create", "by-key", "--type", "direct")
    host.run("exchange", "bind", "by-key", "--queue", "dead", "--routing-key", "some")
    assert "may find no target" in host.set("cap", "jobs", {"max-length": 1, "dead-letter-exchange": "by-key"}, code=2)
    assert "dead-letters 4 of 5" in host.set("cap", "jobs", limit)
    wait_for(lambda: host.ready() == {"jobs": 1, "dead": 4}, "the dead letters")


@pytest.mark.parametrize(("arguments", "kept"), [
    ({"message_ttl": 600_000}, False), ({"expires": 600_000}, False),
    ({"message_ttl": 600_000, "dead_letter_exchange": "", "dead_letter_routing_key": "jobs"}, False),
    ({"message_ttl": 600_000, "dead_letter_exchange": "", "dead_letter_routing_key": "archive"}, True)])
def test_dead_letters_may_expire_in_their_target(host: Host, arguments: dict[str, Any], kept: bool) -> None:
    host.declare("jobs", 5)
    host.declare("archive")
    host.declare("dead", **arguments)
    said = host.set("cap", "jobs", {"max-length": 1} | TO_DEAD, code=0 if kept else 2)
    assert ('go to queue "dead" and may expire there' in said) != kept


def test_a_deletion_counts_kept_letters_and_names_the_users_of_an_exchange(host: Host) -> None:
    host.run("exchange", "create", "letters", "--type", "fanout")
    host.run("queue", "create", "jobs", "--dead-letter-exchange", "letters")
    host.declare("by-policy")
    host.set("p", "by-policy", {"dead-letter-exchange": "letters"})
    assert 'gets the dead letters of "by-policy", "jobs"' in host.run("exchange", "delete", "letters", code=2)
    host.run("queue", "send", "jobs", *"abc")
    host.run("queue", "receive", "jobs", "-n", 3, "--reject")
    assert "0 messages, and 3 kept dead letters" in host.run("queue", "delete", "jobs", "--dry-run")
    for flag in "--dry-run", "--yes":
        assert host.cluster.cli.json("vhost", "delete", host.name, flag)["messages"] == 3


def test_a_deletion_may_uncover_a_stricter_policy(host: Host) -> None:
    host.declare("jobs", 5)
    host.set("wide", "jobs", {"max-length": 9}, "--priority", 1)
    assert 'policy "tight" wins for no queue: policy "wide" outranks it' in host.set("tight", "jobs", {"max-length": 2})
    assert 'policy "typo" wins for no queue\n' in host.set("typo", "josb", {"max-length": 2})
    assert counts(host.preview("delete", "wide")) == [("jobs", 3, 0, 0)]
    assert 'policy "tight" wins in place of "wide"' in host.run("policy", "delete", "wide", code=2)
    host.run("policy", "delete", "missing", "--dry-run", code=3)
    assert host.ready() == {"jobs": 5}
    host.run("policy", "delete", "wide", "--yes")
    assert host.ready() == {"jobs": 2}
    host.run("policy", "delete", "tight")


def test_outranking_a_dead_letter_exchange_puts_messages_at_risk(host: Host) -> None:
    host.declare("dead")
    host.declare("jobs", 3)
    host.declare("jobs.empty")
    host.set("letters", "^jobs", TO_DEAD)
    higher = ("set", "cap", "^jobs", "--max-length", 100, "--priority", 1)
    assert counts(host.preview(*higher)) == [("jobs", 0, 0, 3), ("jobs.empty", 0, 0, 0)]
    assert 'in place of "letters"' in host.run("policy", *higher, code=2)
    assert "no dead-letter exchange" in host.run("policy", "delete", "letters", code=2)


def test_letters_that_wait_for_a_target_count(host: Host) -> None:
    host.declare("jobs", 3, queue_type="quorum")
    host.set("keep", "jobs", {"max-length": 1, "dead-letter-strategy": "at-least-once"} | TO_DEAD)
    assert counts(host.preview("delete", "keep")) == [("jobs", 2, 0, 1)]


@pytest.mark.parametrize("definition", [{"overflow": "drop-head"}, {"message-ttl": 600_000}])
def test_letters_that_wait_for_a_full_target_count_when_that_changes(host: Host, definition: dict[str, Any]) -> None:
    host.run("queue", "create", "dead", "--max-length", 1)
    host.run("queue", "create", "jobs", "--dead-letter-queue", "dead")
    host.run("queue", "send", "jobs", *"abcd")
    host.run("queue", "receive", "jobs", "-n", 4, "--reject")
    change = ("set", "p", "dead", json.dumps(definition))
    wait_for(lambda: counts(host.preview(*change))[0] == ("jobs", 0, 0, 3), "three waiting letters")
    assert "may drop 3 waiting dead letters" in host.run("policy", *change, code=2)
    assert "jobs" not in host.set("p", "dead", {"delivery-limit": 5})


def test_a_limit_counts_the_messages_that_consumers_hold(host: Host) -> None:
    host.declare("jobs", 5)
    with host.cluster.amqp(virtual_host=host.name) as connection:
        channel = connection.channel()
        assert all(channel.basic_get("jobs")[0] for _ in range(5))
        assert "may drop 3 messages" in host.set("cap", "jobs", {"max-length": 2}, code=2)


def test_only_rabbitmqs_interfaces_take_an_empty_pattern_and_they_do_not_ask(host: Host) -> None:
    host.declare("jobs", 3)
    assert "the value is empty" in host.set("cap", "", {"max-length": 9}, "--yes", code=2)
    api = Management.of(host.cluster[1])
    api.call("PUT", f"policies/{host.name}/cap", {"pattern": "", "definition": {"max-length": 2}})
    assert host.ready() == {"jobs": 2}
    api.call("POST", f"definitions/{host.name}",
             {"policies": [{"name": "cap", "pattern": "", "definition": {"max-length": 1}}]})
    assert host.ready() == {"jobs": 1}


def test_a_user_sees_only_the_names_that_it_may_describe(host: Host, name: str) -> None:
    host.declare("dead")
    for queue in ("mine", "secret"):
        host.declare(queue, 3)
    host.set("letters", "mine|secret", TO_DEAD)
    secured = host.cluster
    secured.api.call("CreateUser", user=name, password="secret")
    secured.varve("acl", "allow", name, "--cluster", "--alter-configs")
    host.run("acl", "allow", name, "--queue", "*", "--read", "--delete")
    host.run("acl", "deny", name, "--queue", "secret", "--describe")
    user = secured.command_line((name, "secret"))
    said = user.attempt("policy", "set", "cap", ".*", "--apply-to", "queues", "--max-length", 1, "--vhost", name).stderr
    assert '"mine"' in said and "1 queue that you may not describe would lose up to 3 messages" in said
    warning = user.attempt("queue", "delete", "dead", "--dry-run", "--vhost", name).stderr
    assert '"mine" and 1 other queue' in warning and "secret" not in said + warning


def test_a_queue_that_cannot_be_asked_is_a_possible_loss(make_cluster: Any) -> None:
    cluster = make_cluster(5)
    cluster.varve("queue", "create", "jobs")

    def replicas(topic: str) -> list[set[int]]:
        return [set(each.replica_nodes) for each in cluster.api.call("GetTopic", name=topic).topic.partitions]

    # Two brokers take the majority of some queues with them, and leave that of the policies.
    (routes,) = replicas("@routes")
    lost = next(pair for nodes in replicas("@queues") for pair in itertools.combinations(nodes, 2)
                if not routes.issuperset(pair))
    for node in lost:
        cluster[node].kill()
    survivor = cluster.command_line(node=cluster.running()[0].node)
    done = survivor.attempt("policy", "set", "cap", "jobs", "--max-length", 1, "--timeout", "60s")
    assert done.returncode == 2 and "could not be asked" in done.stderr, done.stderr


def test_deleting_a_queue_names_those_whose_dead_letters_it_gets(host: Host) -> None:
    host.declare("dead")
    host.run("exchange", "create", "letters", "--type", "direct")
    host.run("exchange", "bind", "letters", "--queue", "dead", "--routing-key", "bound")
    host.declare("direct", dead_letter_exchange="", dead_letter_routing_key="dead")
    host.declare("own-key", dead_letter_exchange="letters")
    host.declare("elsewhere", dead_letter_exchange="letters", dead_letter_routing_key="unbound")
    host.declare("by-policy")
    host.set("p", "by-policy", {"dead-letter-exchange": "letters", "dead-letter-routing-key": "bound"})
    warning = 'queue "dead" gets the dead letters of "by-policy", "direct", "own-key"\n'
    assert warning in host.run("queue", "delete", "dead", "--dry-run")
    assert warning in host.run("queue", "delete", "dead", code=2)
    assert "dead letters" not in host.run("queue", "delete", "dead", "by-policy", "direct", "own-key", "--yes")


def test_an_import_asks_before_it_drops_messages(host: Host) -> None:
    host.declare("jobs", 3)
    file = json.dumps({"queues": [{"name": "new"}],
                       "policies": [{"name": "cap", "pattern": "", "definition": {"max-length": 1}}]})
    for options, code in ((("--dry-run",), 0), ((), 2)):
        said = host.run("definitions", "import", "-", *options, stdin=file, code=code)
        assert 'queue "jobs"' in said and "drops 2 of 3 messages" in said
        assert host.ready() == {"jobs": 3}
    host.run("definitions", "import", "-", "--yes", stdin=file)
    assert host.ready() == {"jobs": 1, "new": 0}


def test_an_import_asks_before_it_takes_away_rights(secured: Cluster, name: str) -> None:
    def load(read: str, tag: str, *options: str, **more: object) -> Any:
        file = {"users": [{"name": name, "tags": [tag]}],
                "permissions": [{"user": name, "vhost": "/", "configure": "", "write": "", "read": read}]} | more
        return secured.cli.attempt("definitions", "import", "-", *options, stdin=json.dumps(file))

    for read, tag in (("^a", "management"), ("^a|^b", "monitoring"), (".*", "monitoring")):
        assert load(read, tag).returncode == 0
    by_key = [{"user": name, "vhost": "/", "exchange": "amq.topic", "write": "^a$", "read": ".*"}]
    for done, words in ((load("^a", "monitoring"), 'read changes from ".*" to "^a"'),
                        (load(".*", "management"), "loses the tag monitoring"),
                        (load(".*", "monitoring", topic_permissions=by_key), 'write on exchange "amq.topic"')):
        assert done.returncode == 2 and words in done.stderr, done.stderr
    api = Management.of(secured[1])
    assert api.get(f"permissions/%2F/{name}")["read"] == ".*"
    assert len(json.loads(load("^a", "management", "--yes", "-o", "json").stdout)["losses"]) == 2
    assert api.get(f"permissions/%2F/{name}")["read"] == "^a"
