"""The steps of docs/guides/moving-from-rabbitmq.md, against a real RabbitMQ and with a Celery application."""
import functools
import os
import pathlib
import re
import subprocess
import sys
import textwrap

import pika
import pytest

import references
from varve_harness import SOURCE, reserved_address, run, wait_for
from varve_harness.management import Management

APP = ("shop-app", "the-shop's-password")
TASKS, ORDERS = 20, 1500
SEND = """import celery_app, sys
for number in range(*map(int, sys.argv[1:])):
    celery_app.add.apply_async((number, 0), ignore_result=True)"""


def connect(address, login=APP):
    host, port = address.rsplit(":", 1)
    return pika.BlockingConnection(pika.ConnectionParameters(host, int(port), "shop", pika.PlainCredentials(*login)))


def celery_environment(address):
    """The application's settings, of which only the address differs between the brokers."""
    return {**os.environ, "TEST_BROKER": f"amqp://{APP[0]}:{APP[1]}@{address}/shop", "TEST_QUEUE": "shop.tasks",
            "PYTHONPATH": str(SOURCE / "tests/amqp")}


def take_all(channel, queue):
    """Leaves them in the queue."""
    found = []
    while (message := channel.basic_get(queue))[0]:
        message[1].headers.pop("x-delivery-count", None)
        found.append((message[0].exchange, message[0].routing_key, vars(message[1]), message[2]))
    return found


def populate(api, address):
    api.call("PUT", "vhosts/shop", {"default_queue_type": "classic"})
    api.call("PUT", f"users/{APP[0]}", {"password": APP[1], "tags": ""})
    api.call("PUT", "users/ops", {"password": "ops-password", "tags": "administrator"})
    api.call("PUT", "permissions/shop/ops", dict.fromkeys(("configure", "write", "read"), ".*"))
    narrow = r"^(shop\.(?!secret).*|amq\.default|(reply\.)?celery.*|.*\.celery\.pidbox|[0-9a-f-]{36})$"
    api.call("PUT", f"permissions/shop/{APP[0]}", dict.fromkeys(("configure", "write", "read"), narrow))
    api.call("PUT", "policies/shop/orders", {"pattern": r"^shop\.orders$", "apply-to": "quorum_queues", "definition": {
        "dead-letter-exchange": "", "dead-letter-routing-key": "shop.dead", "max-length": ORDERS}})
    run([sys.executable, "-B", "-c", SEND, 0, TASKS], environment=celery_environment(address))
    with connect(address) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare("shop.events", "topic", durable=True)
        channel.queue_declare("shop.dead", durable=True)
        channel.queue_declare("shop.orders", durable=True, arguments={"x-queue-type": "quorum"})
        channel.queue_declare("shop.mail", durable=True, arguments={"x-queue-type": "quorum"})
        channel.basic_publish("", "shop.mail", b"welcome")
        channel.queue_bind("shop.orders", "shop.events", "order.#")
        for number in range(ORDERS):
            channel.basic_publish("shop.events", f"order.{number % 7}", b"%d" % number, pika.BasicProperties(
                delivery_mode=2, user_id=APP[0], message_id=str(number), headers={"n": number}))
        for _ in range(10):
            channel.basic_reject(channel.basic_get("shop.orders")[0].delivery_tag, requeue=False)
        wait_for(lambda: channel.queue_declare("shop.dead", passive=True).method.message_count == 10, "dead letters")
        return take_all(channel, "shop.dead")


@pytest.fixture(scope="module")
def source(start_reference):
    """RabbitMQ's addresses for AMQP and for the management API."""
    management = reserved_address()
    return start_reference(functools.partial(references.rabbitmq, management=management))[0], management


def test_the_guide_moves_an_application(source, make_cluster):
    rabbit, management = source
    dead_letters = populate(Management(management), rabbit)
    cluster = make_cluster(3, login=True)
    page = (SOURCE / "docs/guides/moving-from-rabbitmq.md").read_text()
    copy_definitions, lift_limits, move = map(textwrap.dedent, re.findall(r"```sh\n(.*?) *```", page, re.DOTALL))
    environment = cluster.cli.environment | {
        "PATH": f"{pathlib.Path(cluster.cli.program).parent}:{os.environ['PATH']}", "RABBIT_LOGIN": "ops:ops-password",
        "RABBIT": f"amqp://ops:ops-password@{rabbit}/shop", "RABBIT_API": f"http://{management}", "VHOST": "shop"}

    def step(script):
        return run(["bash", "-ec", f"cd {cluster.directory}\n{script}"], environment=environment)

    def queue(name):
        return cluster.cli.json("queue", "describe", name, "--vhost", "shop")[0]

    step(copy_definitions)
    lifted = ("queue", "move", "--from", environment["RABBIT"], "--management", environment["RABBIT_API"], "shop.mail")
    [refused] = cluster.cli.json(*lifted, code=8)["queues"]
    assert refused["moved"] == 0 and "delivery limit" in refused["error"]
    step(lift_limits)
    step(move)
    assert queue("shop.mail")["ready"] == 1
    with connect(cluster[2].amqp) as connection:
        channel = connection.channel()
        assert take_all(channel, "shop.dead") == dead_letters
        orders = take_all(channel, "shop.orders")
        assert [(exchange, key, properties["user_id"], body) for exchange, key, properties, body in orders] == [
            ("shop.events", f"order.{number % 7}", APP[0], b"%d" % number) for number in range(10, ORDERS)]
    assert queue("shop.orders")["policy"] == "orders"

    follower = cluster.spawn(["bash", "-c", f"exec {move.strip()} --follow"], env=environment)
    log = cluster.directory / "worker.log"
    cluster.spawn([sys.executable, "-B", "-m", "celery", "--app=celery_app", "worker", "--pool=solo", "--loglevel=info",
                   f"--logfile={log}"], env=celery_environment(cluster[3].amqp), stdout=subprocess.DEVNULL)
    run([sys.executable, "-B", "-c", SEND, TASKS, 2 * TASKS], environment=celery_environment(rabbit))
    run([sys.executable, "-B", "-c", SEND, 2 * TASKS, 3 * TASKS], environment=celery_environment(cluster[1].amqp))
    wait_for(lambda: log.exists() and log.read_text().count("succeeded in") >= 3 * TASKS, "all tasks", 120)
    follower.terminate()
    assert follower.wait() == 0
    assert "may hold more" not in step(move)
    assert sorted(map(int, re.findall(r"succeeded in \S+: (\d+)", log.read_text()))) == list(range(3 * TASKS))
    assert queue("shop.tasks")["ready"] == queue("shop.orders")["dropped"] == 0
    assert queue("shop.dead")["published"] == 10


def test_a_quorum_queue_that_refuses_basic_get_moves_without_the_management_api(source, make_cluster):
    rabbit, _ = source
    cluster = make_cluster(1)
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{rabbit}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("jobs", durable=True,
                              arguments={"x-queue-type": "quorum", "x-single-active-consumer": True})
        for number in range(600):
            channel.basic_publish("", "jobs", b"%d" % number)
    cluster.varve("queue", "create", "jobs")
    command = ("queue", "move", "--from", f"amqp://guest:guest@{rabbit}", "jobs", "--accept-last-delivery")
    assert cluster.cli.json(*command)["moved"] == 600
    assert cluster.cli.json("queue", "describe", "jobs")[0]["ready"] == 600


def test_a_queue_that_would_drop_a_returned_message_stays_even_with_a_dead_letter_exchange(source, make_cluster):
    rabbit, management = source
    cluster, api = make_cluster(1), Management(management)
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{rabbit}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("once", durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": 0})
        channel.basic_publish("", "once", b"work")
    cluster.varve("queue", "create", "once")
    command = ("queue", "move", "--from", f"amqp://guest:guest@{rabbit}", "--management", f"http://{management}",
               "once")
    [refused] = cluster.cli.json(*command, code=8)["queues"]
    assert (refused["moved"], refused["left"]) == (0, 1) and "delivery limit" in refused["error"]
    api.call("PUT", "policies/%2F/once", {"pattern": "^once$", "definition": {"dead-letter-exchange": "amq.fanout"}})
    wait_for(lambda: api.call("GET", "queues/%2F/once").get("policy") == "once", "the policy", pause=0.5)
    [refused] = cluster.cli.json(*command, code=8)["queues"]
    assert (refused["moved"], refused["left"]) == (0, 1), "nothing is bound to the exchange"
    assert cluster.cli.json(*command, "--accept-last-delivery")["moved"] == 1
    assert cluster.varve("queue", "receive", "once") == "work\n"


def test_the_guides_policy_lifts_the_default_limit_of_an_existing_queue(source):
    """The move relies on this when it reads a policy's -1 as no limit."""
    rabbit, management = source
    api, url = Management(management), pika.URLParameters(f"amqp://{rabbit}")
    with pika.BlockingConnection(url) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("lifted", durable=True, arguments={"x-queue-type": "quorum"})
        channel.basic_publish("", "lifted", b"work")
        api.call("PUT", "operator-policies/%2F/lifted", {"pattern": "^lifted$", "definition": {"delivery-limit": -1}})
        wait_for(lambda: api.call("GET", "queues/%2F/lifted").get("operator_policy") == "lifted", "the policy",
                 pause=0.5)
        for _ in range(30):
            with connection.channel() as taker:
                assert next(taker.consume("lifted", inactivity_timeout=30))[2] == b"work"
