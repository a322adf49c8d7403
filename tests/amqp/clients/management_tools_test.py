"""Real Flower and rabbitmqadmin against the management API, and definitions to and from a real RabbitMQ."""
import contextlib
import json
import pathlib
import subprocess
import sys
import urllib.request

import pytest
import references
import registry_clients
from varve_harness import reserved_address, run, wait_for
from varve_harness.management import Management, unexpected_answers

HERE = pathlib.Path(__file__).resolve().parent


@pytest.fixture(scope="module")
def rabbitmq(tmp_path_factory):
    address = reserved_address()
    with references.rabbitmq(tmp_path_factory.mktemp("rabbitmq"), management=address):
        yield Management(address)


def test_flower_shows_queue_lengths(cluster):
    python = registry_clients.python(HERE / "flower/requirements.txt")
    cluster.varve("vhost", "create", "tasks")
    broker, address = f"amqp://guest:guest@{cluster[1].amqp}/tasks", reserved_address()
    run([python, "-c", f"import celery; app = celery.Celery(broker='{broker}', broker_transport_options="
                       "{'confirm_publish': True}); [app.send_task('add') for _ in range(7)]"])
    host, port = address.rsplit(":", 1)
    cluster.spawn([python, "-m", "celery", "--broker", broker, "flower", f"--address={host}", f"--port={port}",
                   f"--broker-api=http://guest:guest@{cluster[1].http}/api/"], cwd=cluster.directory,
                  env=cluster.cli.environment | {"FLOWER_UNAUTHENTICATED_API": "true"}, stdin=subprocess.DEVNULL)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def page(path):
        with contextlib.suppress(OSError), opener.open(f"http://{address}/{path}", timeout=30) as response:
            return response.read().decode()
        return None

    wait_for(lambda: page("healthcheck"), "Flower to start", 120)
    [queue] = json.loads(page("api/queues/length"))["active_queues"]
    assert (queue["name"], queue["messages"], queue["messages_ready"]) == ("celery", 7, 7)
    assert ">7<" in page("broker")


def test_rabbitmqadmin_manages_a_broker(make_cluster, tmp_path):
    [script] = references.rabbitmq_prefix().glob("lib/rabbitmq/plugins/rabbitmq_management-*/priv/www/cli/*admin")
    broker = make_cluster(1, login=True)[1]
    host, port = broker.http.rsplit(":", 1)

    def admin(*words, code=0):
        return run([sys.executable, script, "-H", host, "-P", port, "-u", broker.login[0], "-p", broker.login[1],
                    "-V", "shop", *words], code=code, environment={"HOME": str(tmp_path)})

    def listed(*words):
        return json.loads(admin("-f", "raw_json", "list", *words))

    binding = ["source=orders", "destination_type=queue", "destination=jobs"]
    for words in (["vhost", "name=shop"], ["user", "name=ann", "password=secret", "tags=management"],
                  ["permission", "vhost=shop", "user=ann", "configure=.*", "write=.*", "read=.*"],
                  ["exchange", "name=orders", "type=topic"], ["queue", "name=jobs", "queue_type=quorum"],
                  ["binding", *binding, "routing_key=new"],
                  ["policy", "name=cap", "pattern=^jobs$", 'definition={"max-length": 9}']):
        admin("declare", *words)
    assert "Message published" in admin("publish", "exchange=orders", "routing_key=new", "payload=tea")
    assert listed("queues", "name", "messages", "policy") == [{"name": "jobs", "messages": 1, "policy": "cap"}]
    assert "tea" in admin("get", "queue=jobs")
    for kind, word in {"exchanges": "orders", "bindings": "new", "users": "ann", "vhosts": "shop", "permissions": "ann",
                       "nodes": "varve@1", "policies": "cap", "connections": "No items", "channels": "No items",
                       "consumers": "No items", "parameters": "No items", "operator_policies": "No items",
                       "vhost_limits": "No items"}.items():
        assert word in admin("list", kind), kind
    assert "4.2.0" in admin("show", "overview")
    admin("declare", "vhost_limit", "vhost=shop", "name=max-queues", "value=1")
    assert listed("vhost_limits") == [{"vhost": "shop", "value": {"max-queues": 1}}]
    admin("declare", "queue", "name=second", code=1)

    admin("export", tmp_path / "shop.json")
    admin("purge", "queue", "name=jobs")
    for words in (["binding", *binding, "properties_key=new"], ["queue", "name=jobs"], ["exchange", "name=orders"],
                  ["policy", "name=cap"], ["permission", "vhost=shop", "user=ann"], ["user", "name=ann"]):
        admin("delete", *words)
    assert listed("queues") == []
    admin("import", tmp_path / "shop.json")
    assert listed("queues", "name", "type", "policy") == [{"name": "jobs", "type": "quorum", "policy": "cap"}]


def test_rabbitmq_gives_the_answers_that_the_default_tests_expect(rabbitmq):
    assert unexpected_answers(rabbitmq) == []


def test_definitions_move_from_rabbitmq_and_back(rabbitmq, make_cluster, tmp_path):
    cluster = make_cluster(1, login=True)
    rights = {"configure": r"^app\..*", "write": ".*", "read": "^jobs$"}
    for method, path, body in (
            ("PUT", "vhosts/shop", None), ("PUT", "users/ann", {"password": "secret", "tags": "monitoring"}),
            ("PUT", "permissions/shop/ann", rights),
            ("PUT", "exchanges/shop/orders", {"type": "headers", "durable": True}),
            ("PUT", "queues/shop/jobs", {"durable": True, "arguments": {"x-queue-type": "quorum", "x-expires": 90000}}),
            ("POST", "bindings/shop/e/orders/q/jobs", {"arguments": {"x-match": "any", "size": 3}}),
            ("PUT", "policies/shop/cap", {"pattern": "^jobs$", "definition": {"max-length": 9}})):
        rabbitmq.call(method, path, body)
    original, file = rabbitmq.get("definitions/shop"), tmp_path / "rabbitmq.json"
    file.write_bytes(rabbitmq.send("GET", "definitions").body)
    report = cluster.varve("definitions", "import", file)
    assert 'user "guest": Its password is left out' in report
    assert 'user "ann"' not in report
    with cluster.amqp(virtual_host="shop") as connection:
        import pika
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("orders", "", b"tea", pika.BasicProperties(headers={"size": 3}), mandatory=True)

    varve = Management.of(cluster[1])
    varve.call("PUT", "queues/%2F/limited", {"durable": True, "arguments": {"x-delivery-limit": 3}})
    varve.call("PUT", "queues/%2F/mixed", {"arguments": {"x-queue-type": "quorum", "x-delivery-limit": 3}})
    varve.call("PUT", "policies/%2F/slow", {"pattern": ".*", "definition": {"varve-backoff-ms": 100}})
    exported = json.loads(cluster.varve("definitions", "export"))
    # The file has no passwords, and would take that of RabbitMQ's only administrator away.
    exported["users"] = [user for user in exported["users"] if user["name"] not in ("guest", "admin")]
    exported["permissions"] = [each for each in exported["permissions"] if each["user"] != "admin"]
    rabbitmq.call("DELETE", "vhosts/shop")
    rabbitmq.call("DELETE", "users/ann")
    rabbitmq.call("POST", "definitions", exported)
    returned = rabbitmq.get("definitions/shop")
    for kind in ("exchanges", "queues", "bindings", "policies"):
        assert returned[kind] == original[kind]
    assert rabbitmq.get("permissions/shop/ann") == rights | {"user": "ann", "vhost": "shop"}
    assert [(queue["name"], queue["type"]) for queue in rabbitmq.get("queues/%2F")] == [("limited", "quorum"),
                                                                                        ("mixed", "classic")]
