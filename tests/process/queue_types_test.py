"""Queue types, the settings of virtual hosts, operator policies, and imports that are repeated with changes."""
import concurrent.futures
import contextlib
import json

import pytest
from pika.exceptions import ChannelClosedByBroker
from varve_harness import reserved_address, rpc, wait_for
from varve_harness.management import Management


@pytest.fixture
def api(shared_cluster):
    return Management.of(shared_cluster[1])


def policy(name, definition, **more):
    return {"name": name, "pattern": "^work", "apply-to": "queues", "priority": 0, "definition": definition} | more


def load(cluster, definitions, *options, code=0):
    return json.loads(cluster.varve("definitions", "import", "-", "-o", "json", *options,
                                    stdin=json.dumps(definitions), code=code))


def test_a_virtual_host_reads_back_as_written(shared_cluster, api, name):
    written = {"description": "the shop", "tags": ["eu", "production"], "default_queue_type": "quorum"}
    api.call("PUT", f"vhosts/{name}", written | {"tags": "eu,production"})
    assert api.get(f"vhosts/{name}")["metadata"] == written
    api.call("PUT", f"vhosts/{name}", {"description": "new"})
    assert api.get(f"vhosts/{name}")["metadata"] == written | {"description": "new", "tags": []}
    assert api.send("PUT", f"vhosts/{name}", {"default_queue_type": "stream"}).status == 400

    shared_cluster.varve("vhost", "alter", name, "--tags", "a,b", "--protect")
    (listed,) = [host for host in shared_cluster.cli.json("vhost", "list") if host["name"] == name]
    assert (listed["description"], listed["tags"], listed["default_queue_type"]) == ("new", ["a", "b"], "quorum")
    assert api.send("DELETE", f"vhosts/{name}").status == 412
    api.call("DELETE", f"vhosts/{name}/deletion/protection")
    api.call("DELETE", f"vhosts/{name}")
    shared_cluster.varve("vhost", "alter", name, "--no-protect", code=3)


def test_a_queue_keeps_the_type_that_it_got_at_its_creation(shared_cluster, api, name):
    def types():
        return {queue["name"]: queue["type"] for queue in api.get(f"queues/{name}")}

    shared_cluster.varve("vhost", "create", name, "--default-queue-type", "quorum")
    shared_cluster.varve("queue", "create", "native", "--vhost", name)
    shared_cluster.varve("queue", "create", "named", "--type", "classic", "--vhost", name)
    with shared_cluster.amqp(virtual_host=name) as connection:
        channel = connection.channel()
        channel.queue_declare("durable", durable=True)
        channel.queue_declare("transient")
        channel.queue_declare("temporary", durable=True, auto_delete=True)
        shared_cluster.varve("vhost", "alter", name, "--default-queue-type", "classic")
        channel.queue_declare("durable", durable=True)
        channel.queue_declare("later", durable=True)
        with pytest.raises(ChannelClosedByBroker, match="x-queue-type"):
            channel.queue_declare("later", durable=True, arguments={"x-queue-type": "quorum"})
    expected = {"native": "quorum", "named": "classic", "durable": "quorum", "transient": "classic",
                "temporary": "classic", "later": "classic"}
    assert types() == expected
    assert api.get(f"queues/{name}/durable")["arguments"] == {}
    shared_cluster.varve("vhost", "alter", name, "--default-queue-type", "quorum")
    exported = api.get(f"definitions/{name}")
    api.call("DELETE", f"vhosts/{name}")
    load(shared_cluster, exported)
    assert (types(), api.get(f"vhosts/{name}")["default_queue_type"]) == (expected, "quorum")


def test_a_delivery_limit_reaches_quorum_queues_and_those_without_a_type(shared_cluster, api, name):
    api.call("PUT", f"vhosts/{name}")
    api.call("PUT", f"queues/{name}/work.classic", {"durable": True})
    shared_cluster.varve("queue", "create", "work.native", "--vhost", name)
    shared_cluster.varve("queue", "create", "work.quorum", "--type", "quorum", "--vhost", name)
    done = shared_cluster.cli.attempt("policy", "set", "limit", "^work", "--delivery-limit", 3, "--vhost", name)
    assert "does not apply to classic queues" in done.stderr
    lazy = api.send("PUT", f"policies/{name}/lazy", policy("lazy", {"queue-mode": "lazy"}, priority=-1))
    assert "queue-mode" in lazy.headers["Varve-Warning"]
    assert [queue["policy"] for queue in api.get(f"queues/{name}")] == ["lazy", "limit", "limit"]


def test_an_operator_policy_limits_what_a_policy_allows(shared_cluster, api, name):
    api.call("PUT", f"vhosts/{name}")
    api.call("PUT", f"queues/{name}/work", {"durable": True})
    api.call("PUT", f"policies/{name}/cap", policy("cap", {"max-length": 100, "expires": 900_000}))
    written = policy("cap", {"max-length": 2}, vhost=name)
    api.call("PUT", f"operator-policies/{name}/cap", written)
    assert api.get(f"operator-policies/{name}") == [written] and len(api.get(f"policies/{name}")) == 1
    assert api.send("PUT", f"operator-policies/{name}/x", policy("x", {"dead-letter-exchange": "x"})).status == 400
    shared_cluster.varve("queue", "send", "work", "a", "b", "c", "--vhost", name)
    queue = api.get(f"queues/{name}/work")
    assert (queue["messages"], queue["policy"], queue["operator_policy"], queue["effective_policy_definition"]) == (
        2, "cap", "cap", {"max-length": 2, "expires": 900_000})

    exported = api.get(f"definitions/{name}")
    shared_cluster.varve("policy", "delete", "cap", "--operator", "--vhost", name)
    assert api.get(f"queues/{name}/work")["effective_policy_definition"]["max-length"] == 100
    load(shared_cluster, exported)
    (listed,) = shared_cluster.cli.json("policy", "list", "--operator", "--vhost", name)
    assert listed["definition"] == {"max-length": 2}


def test_only_who_may_alter_the_cluster_changes_operator_policies(make_cluster):
    cluster = make_cluster(1, login=True)
    cluster.api.call("CreateUser", user="maker", password="secret")
    cluster.varve("acl", "allow", "maker", "--cluster", "--alter-configs")
    cluster.varve("acl", "allow", "maker", "--queue", "*", "--read")
    maker, cap = cluster.command_line(("maker", "secret")), ("cap", "^a", "--apply-to", "queues", "--max-length", 1)
    cluster.varve("policy", "set", *cap, "--operator")
    maker.run("policy", "set", *cap)
    maker.run("policy", "set", *cap, "--operator", code=5)
    maker.run("policy", "delete", "cap", "--operator", code=5)
    maker.run("policy", "delete", "\x01cap", code=3)


def test_a_second_import_changes_policies_and_virtual_hosts_and_keeps_queues(shared_cluster, api, name):
    def file(description, policies, **arguments):
        return {"vhosts": [{"name": name, "metadata": {"description": description}}],
                "queues": [{"name": "work", "vhost": name, "arguments": arguments}],
                "policies": [each | {"vhost": name} for each in policies]}

    load(shared_cluster, file("old", [policy("z", {"max-length": 5}, pattern="^other")]))
    shared_cluster.varve("queue", "send", "work", "a", "b", "c", "--vhost", name)
    # If the first of these were set first, it would drop two messages.
    changed = file("new", [policy("a", {"max-length": 1}), policy("z", {"max-length": 9, "of-a-plugin": True},
                                                                  priority=1)], **{"x-max-length": 1})
    report = load(shared_cluster, changed, code=8)
    assert report["changed"]["virtual_hosts"] == report["changed"]["policies"] == report["created"]["policies"] == 1
    assert {(each["kind"], each["name"]) for each in report["not_carried_over"]} == {("queue", "work"), ("policy", "z")}
    queue = api.get(f"queues/{name}/work")
    assert (queue["messages"], queue["effective_policy_definition"]) == (3, {"max-length": 9, "of-a-plugin": True})
    assert api.get(f"vhosts/{name}")["description"] == "new"
    assert not any(load(shared_cluster, changed, code=8)["changed"].values())


def test_no_step_of_an_import_gives_a_queue_a_policy_that_drops_its_messages(shared_cluster, api, name):
    def file(first, second, **more):
        return {"vhosts": [{"name": name}], "queues": [{"name": queue, "vhost": name} for queue in "ab"], "policies": [
            policy("first", {"max-length": 9}, pattern=first, priority=1, vhost=name),
            policy("second", {"max-length": 8}, pattern=second, priority=1, vhost=name),
            policy("rest", {"max-length": 1}, pattern=".*", vhost=name)]} | more

    def state():
        return ([(queue["policy"], queue["messages"]) for queue in api.get(f"queues/{name}")],
                {each["name"] for each in api.get(f"policies/{name}")} - {"first", "second", "rest"})

    load(shared_cluster, file("a", "b"))
    for queue in "ab":
        shared_cluster.varve("queue", "send", queue, "x", "y", "z", "--vhost", name)
    load(shared_cluster, file("b", "a"))
    assert state() == ([("second", 3), ("first", 3)], set())

    api.call("PUT", f"policies/{name}/varve.import.2.100000", policy("", {"max-length": 9}, pattern="b", priority=2))
    load(shared_cluster, file("b", "a"))
    assert state() == ([("second", 3), ("first", 3)], set())

    cap = {"pattern": "a", "apply-to": "queues", "priority": 5, "definition": {"max-length": 1}}
    capped = file("b", "a", parameters=[{"component": "operator_policy", "vhost": name, "name": "cap", "value": cap}])
    capped["policies"][1]["definition"]["overflow"] = "reject-publish"
    load(shared_cluster, capped)
    assert state() == ([("second", 3), ("first", 3)], set())
    assert api.get(f"queues/{name}/a")["operator_policy"] == "cap"


def test_no_mixture_of_old_and_new_policies_and_operator_policies_trims_a_queue(shared_cluster, api, name):
    # Each of these leaves a queue of three messages alone, and every queue changes from one to another.
    short, rejects, drops = {"max-length": 1}, {"overflow": "reject-publish"}, {"overflow": "drop-head"}
    pairs = [({}, {}), (short, rejects), (rejects, short), (short | rejects, {}), ({}, drops), ({}, short | rejects)]
    changes = {f"q{old}{new}": (pairs[old], pairs[new]) for old in range(len(pairs)) for new in range(len(pairs))}

    def file(side):
        def written(queue, kind):
            return policy(queue, {"max-length": 9} | changes[queue][side][kind], pattern=f"^{queue}$")
        return {"policies": [written(queue, 0) for queue in changes], "parameters": [
            {"component": "operator_policy", "name": queue, "value": written(queue, 1)} for queue in changes]}

    api.call("PUT", f"vhosts/{name}")
    with shared_cluster.amqp(virtual_host=name) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue in changes:
            channel.queue_declare(queue, durable=True)
            for _ in range(3):
                channel.basic_publish("", queue, b"x")
    for side in (0, 1):
        load(shared_cluster, file(side), "--vhost", name)
        assert {each["name"]: (each["messages"], each["policy"], each["operator_policy"])
                for each in api.get(f"queues/{name}")} == {queue: (3, queue, queue) for queue in changes}
        assert len(api.get(f"operator-policies/{name}")) == len(changes)


def test_a_new_overflow_does_not_meet_the_old_operator_limit(shared_cluster, api, name):
    def file(definition, limit):
        return {"policies": [policy("own", definition)], "parameters": [
            {"component": "operator_policy", "name": "cap", "value": policy("cap", {"max-length": limit})}]}

    api.call("PUT", f"vhosts/{name}")
    api.call("PUT", f"queues/{name}/work",
             {"durable": True, "arguments": {"x-queue-type": "quorum", "x-overflow": "reject-publish"}})
    shared_cluster.varve("queue", "send", "work", "a", "b", "c", "--vhost", name)
    for each in (file({"max-length": 9}, 1), file({"overflow": "drop-head"}, 9)):
        load(shared_cluster, each, "--vhost", name)
        assert api.get(f"queues/{name}/work")["messages"] == 3


class PolicyProxy(rpc.grpc.GenericRpcHandler):
    """Loses the answer to a change of policies."""

    def __init__(self, broker):
        self.broker = broker

    def service(self, details):
        def forward(request, context):
            call = self.broker.channel.unary_unary(details.method)
            if details.method.endswith("/SetPolicy"):
                change = rpc.MESSAGES["SetPolicyRequest"].FromString(request)
                if not change.validate_only:
                    call(request, timeout=20)
                    context.abort(rpc.grpc.StatusCode.INTERNAL, "the answer was lost")
            try:
                return call(request, timeout=20)
            except rpc.grpc.RpcError as error:
                context.set_trailing_metadata(error.trailing_metadata())
                context.abort(error.code(), error.details())

        return rpc.grpc.unary_unary_rpc_method_handler(forward)


def test_an_import_leaves_no_policy_without_those_that_outrank_it(make_cluster):
    address = reserved_address()
    cluster = make_cluster(1, {"advertise": address})
    api = Management.of(cluster[1])
    server = rpc.grpc.server(concurrent.futures.ThreadPoolExecutor(16), [PolicyProxy(cluster[1])])
    server.add_insecure_port(address)
    server.start()
    cluster.servers = address

    def attempt(limit):
        file = {"policies": [policy("rest", {"max-length": limit}, pattern=".*", priority=1),
                             policy("keep", {"max-length": 9 * limit}, priority=2)]}
        return cluster.cli.attempt("definitions", "import", "-", "--vhost", "/", stdin=json.dumps(file))

    try:
        api.call("PUT", "queues/%2F/work", {"durable": True})
        for _ in range(3):
            api.call("POST", "exchanges/%2F/amq.default/publish",
                     {"properties": {}, "routing_key": "work", "payload": "x", "payload_encoding": "string"})
        assert "may remain" in attempt(1).stderr
        assert (api.get("queues/%2F/work")["messages"], len(api.get("policies"))) == (3, 2)
        assert "may remain" in attempt(2).stderr
        limits = {each["definition"]["max-length"] for each in api.get("policies")}
        assert limits == {2, 18}
    finally:
        server.stop(None)


def test_a_broker_that_lags_gives_a_new_queue_the_current_default_type(make_cluster):
    cluster = make_cluster(3, cuttable=True)
    cluster.varve("queue", "create", "first")
    controller = cluster[cluster.api.call("GetCluster").controller_node]
    slow = next(each for each in cluster if each is not controller)
    names = [f"q{number}" for number in range(8)]  # Some have a leader that the slow broker still reaches.
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        channels = {name: stack.enter_context(cluster.amqp(slow.node)).channel() for name in names}
        cluster.cut(controller.node, slow.node)
        Management.of(controller).call("PUT", "vhosts/%2F", {"default_queue_type": "quorum"})
        declared = [pool.submit(channel.queue_declare, name, durable=True) for name, channel in channels.items()]
        concurrent.futures.wait(declared, timeout=0.5)
        cluster.heal()
        for each in declared:
            each.result()
    assert {Management.of(controller).get(f"queues/%2F/{name}")["type"] for name in names} == {"quorum"}


def test_a_pattern_may_have_a_hyphen_after_a_class(cluster, name):
    api = Management.of(cluster.accept_users()[1])
    pattern = r"^(?<!x)[\w-.]+\y$"
    api.call("PUT", f"vhosts/{name}")
    api.call("PUT", f"queues/{name}/a-b.y", {"durable": True})
    api.call("PUT", f"policies/{name}/p", policy("p", {"max-length": 1}, pattern=pattern))
    assert api.get(f"queues/{name}/a-b.y")["policy"] == "p"
    api.call("PUT", f"users/{name}", {"password": "a-long-password", "tags": ""})
    api.call("PUT", f"permissions/{name}/{name}", dict.fromkeys(("configure", "write", "read"), pattern))


def test_the_tools_count_delayed_messages_and_waiting_dead_letters(shared_cluster, api, name):
    api.call("PUT", f"queues/%2F/{name}", {"durable": True, "arguments": {
        "x-message-ttl": 0, "x-dead-letter-exchange": "missing", "x-dead-letter-strategy": "at-least-once"}})
    shared_cluster.varve("queue", "send", name, "letter")
    shared_cluster.varve("queue", "delete", name, "--if-empty", "--dry-run", code=4)
    shared_cluster.varve("queue", "send", name, "later", "--delay", "1h")
    queue = api.get(f"queues/%2F/{name}")
    assert [queue[key] for key in ("messages", "messages_ready", "messages_delayed", "messages_dlx")] == [2, 0, 1, 1]
    assert shared_cluster.cli.json("queue", "describe", name)[0]["waiting_dead_letters"] == 1
    wait_for(lambda: shared_cluster[1].metric("varve_queue_waiting_dead_letters", queue=name) == 1, "the metric")


def test_queues_are_refused_when_their_share_of_the_memory_is_used_up(make_cluster):
    cluster = make_cluster(1, {"memory.limit": "256MiB"})
    queues = [{"name": f"q{number}", "arguments": {"padding": "x" * 4000}} for number in range(3500)]
    load(cluster, {"queues": queues}, "--vhost", "/")
    with cluster.amqp() as connection, pytest.raises(ChannelClosedByBroker, match=r"406.*memory\.limit"):
        channel = connection.channel()
        for number in range(3500, 7000):
            channel.queue_declare(f"q{number}", arguments={"padding": "x" * 4000})
    share = cluster[1].metric("varve_memory_share_bytes", share="queues")
    wait_for(lambda: share / 2 < cluster[1].metric("varve_memory_used_bytes", share="queues") <= share, "the metric")
