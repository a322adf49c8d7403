"""The steps of docs/guides/moving-from-rabbitmq.md, against a real RabbitMQ and applications with narrow rights."""
import contextlib
import functools
import os
import pathlib
import re
import signal
import subprocess
import sys
import textwrap

import pika
import pytest

import references
from varve_harness import SOURCE, reserved_address, run, wait_for
from varve_harness.management import Management

APP = ("shop-app", "the-shop's-password")
BILLING = ("billing-app", "the-other-password")
TASKS, ORDERS = 20, 1500
# As Symfony Messenger declares it. The import starts its x-expires, which ends before the TTL of a moved message.
DELAY = {"x-message-ttl": 30_000, "x-expires": 31_000, "x-dead-letter-exchange": "",
         "x-dead-letter-routing-key": "invoices"}
SEND = """import celery_app, sys
for number in range(*map(int, sys.argv[1:])):
    celery_app.add.apply_async((number, 0), ignore_result=True)"""


def connect(address, login=APP):
    host, port = address.rsplit(":", 1)
    return pika.BlockingConnection(pika.ConnectionParameters(host, int(port), login[0].removesuffix("-app"),
                                                             pika.PlainCredentials(*login)))


def send_tasks(address, batch):
    run([sys.executable, "-c", SEND, batch * TASKS, (batch + 1) * TASKS], environment=celery_environment(address))


def send_delayed(address, numbers):
    with connect(address, BILLING) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("invoices", durable=True)
        channel.queue_declare("invoices.delay", durable=True, arguments=DELAY)
        for number in numbers:
            channel.basic_publish("", "invoices.delay", b"%d" % number)


def depth(address, queue, login=APP):
    with connect(address, login) as connection:
        return connection.channel().queue_declare(queue, passive=True).method.message_count


def celery_environment(address):
    """The application's settings, of which only the address differs between the brokers."""
    return {**os.environ, "TEST_BROKER": f"amqp://{APP[0]}:{APP[1]}@{address}/shop", "TEST_QUEUE": "shop.tasks",
            "PYTHONPATH": str(SOURCE / "tests/amqp")}


def take_all(channel, queue):
    """Leaves them in the queue."""
    found = []
    while (message := channel.basic_get(queue))[0]:
        (message[1].headers or {}).pop("x-delivery-count", None)
        found.append((message[0].exchange, message[0].routing_key, vars(message[1]), message[2]))
    return found


def populate(api, address):
    api.call("PUT", "vhosts/shop", {"default_queue_type": "classic"})
    api.call("PUT", f"users/{APP[0]}", {"password": APP[1], "tags": ""})
    api.call("PUT", "users/ops", {"password": "ops-password", "tags": "administrator"})
    api.call("PUT", "vhosts/billing")
    api.call("PUT", f"users/{BILLING[0]}", {"password": BILLING[1], "tags": ""})
    api.call("PUT", f"permissions/billing/{BILLING[0]}",
             dict.fromkeys(("configure", "write", "read"), r"^(invoices[\w.]*|amq\.default)$"))
    for host in ("shop", "billing"):  # It has no permissions in "/", which has no queues.
        api.call("PUT", f"permissions/{host}/ops", dict.fromkeys(("configure", "write", "read"), ".*"))
    narrow = r"^(shop\.(?!secret).*|amq\.default|(reply\.)?celery.*|.*\.celery\.pidbox|[0-9a-f-]{36})$"
    api.call("PUT", f"permissions/shop/{APP[0]}", dict.fromkeys(("configure", "write", "read"), narrow))
    api.call("PUT", "policies/shop/orders", {"pattern": r"^shop\.orders$", "apply-to": "quorum_queues", "definition": {
        "dead-letter-exchange": "", "dead-letter-routing-key": "shop.dead", "max-length": ORDERS}})
    send_tasks(address, 0)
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


class Guide:
    """Runs the page's `sh` blocks as they are written."""

    def __init__(self, cluster, rabbit, management):
        page = (SOURCE / "docs/guides/moving-from-rabbitmq.md").read_text()
        (self.copy_definitions, self.lift_limits, self.dry_run, self.follow, self.finish, self.remove_policy,
         self.add_shovel, self.delete_shovel) = map(textwrap.dedent, re.findall(r"```sh\n(.*?) *```", page, re.DOTALL))
        self.cluster = cluster
        self.environment = cluster.cli.environment | {
            "PATH": f"{pathlib.Path(cluster.cli.program).parent}:{os.environ['PATH']}", "VHOSTS": "%2F shop billing",
            "RABBIT": f"amqp://ops:ops-password@{rabbit}", "RABBIT_API": f"http://{management}",
            "RABBIT_LOGIN": "ops:ops-password", "VARVE_AMQP": f"amqp://ops:ops-password@{cluster[1].amqp}"}

    def attempt(self, script, **variables):
        return subprocess.run(["bash", "-ec", script], env=self.environment | variables, cwd=self.cluster.directory,
                              capture_output=True, text=True, timeout=300, check=False)

    def step(self, script, **variables):
        done = self.attempt(script, **variables)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def prepare(self):
        """Steps 2 and 3."""
        self.step(self.lift_limits)

        def passes():
            done = self.attempt(self.dry_run)
            print(done.stdout, done.stderr)
            if "varve has no queue" in done.stdout:
                self.step(self.copy_definitions)
            return done.returncode == 0

        wait_for(passes, "the dry run to pass", 120, 1)

    @contextlib.contextmanager
    def following(self):
        follower = self.cluster.spawn(["bash", "-c", f"exec {self.follow}"], env=self.environment)
        yield
        follower.send_signal(signal.SIGINT)
        assert follower.wait() in (0, 8)  # 8: it has not caught up with the last messages.

    def queues(self):
        return {each["name"]: each for each in Management.of(self.cluster[1]).get("queues")}


def go_back(guide):
    guide.step(guide.remove_policy)
    filled = [{"VHOST": each["vhost"], "QUEUE": name} for name, each in guide.queues().items() if each["messages"]]
    for variables in filled:
        guide.step(guide.add_shovel, **variables)
    wait_for(lambda: not any(each["messages"] for each in guide.queues().values()), "the shovels", 120, 0.5)
    for variables in filled:
        guide.step(guide.delete_shovel, **variables)
    wait_for(lambda: not any(each["consumers"] for each in guide.queues().values()), "the shovels to stop", 60, 0.5)


def move_and_go_back(guide, rabbit, dead_letters):
    cluster = guide.cluster
    guide.step(guide.copy_definitions)
    refused = guide.attempt(guide.dry_run)
    assert refused.returncode == 8 and "delivery limit" in refused.stdout, refused.stdout + refused.stderr
    guide.prepare()
    assert not any(each["messages"] for each in guide.queues().values())
    waiting = {"shop.mail": 1, "shop.orders": ORDERS - 10, "shop.dead": 10, "shop.tasks": 2 * TASKS}
    with guide.following():
        send_tasks(cluster[1].amqp, 1)
        wait_for(lambda: {name: guide.queues()[name]["messages"] for name in waiting} == waiting, "the move", 120, 0.5)
    with connect(cluster[2].amqp) as connection:
        channel = connection.channel()
        assert take_all(channel, "shop.dead") == dead_letters
        orders = take_all(channel, "shop.orders")
        assert [(exchange, key, properties["user_id"], body) for exchange, key, properties, body in orders] == [
            ("shop.events", f"order.{number % 7}", APP[0], b"%d" % number) for number in range(10, ORDERS)]
    go_back(guide)
    wait_for(lambda: {name: depth(rabbit, name) for name in waiting} == waiting, "the messages in RabbitMQ", 60, 0.5)


def assert_narrow_rights_work(address):
    with connect(address) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        assert [int(each[3]) for each in take_all(channel, "shop.orders")] == list(range(10, ORDERS))
        channel.basic_publish("shop.events", "order.new", b"new", mandatory=True)
        with pytest.raises(pika.exceptions.ChannelClosedByBroker, match="403"):
            channel.queue_declare("shop.secret")
    with connect(address, BILLING) as connection:
        assert sorted(int(each[3]) for each in take_all(connection.channel(), "invoices")) == list(range(10))


def test_the_guide_moves_two_applications_after_one_rollback(source, make_cluster):
    rabbit, management = source
    api = Management(management)
    dead_letters = populate(api, rabbit)
    cluster = make_cluster(3, login=True)
    guide = Guide(cluster, rabbit, management)
    move_and_go_back(guide, rabbit, dead_letters)

    send_delayed(rabbit, [])
    guide.step(guide.copy_definitions)
    guide.prepare()
    assert 'operator policy "move"' in guide.step(guide.copy_definitions)
    send_delayed(rabbit, range(10))
    log = cluster.directory / "worker.log"
    with guide.following():
        cluster.spawn([sys.executable, "-m", "celery", "--app=celery_app", "worker", "--pool=solo",
                       "--loglevel=info", f"--logfile={log}"], env=celery_environment(cluster[3].amqp),
                      stdout=subprocess.DEVNULL)
        send_tasks(rabbit, 2)
        send_tasks(cluster[1].amqp, 3)
        wait_for(lambda: log.exists() and log.read_text().count("succeeded in") >= 4 * TASKS, "all tasks", 120)
    wait_for(lambda: guide.attempt(guide.finish).returncode == 0, "RabbitMQ to be empty", 180)
    guide.step(guide.remove_policy)

    assert not any(each["messages"] for each in api.get("queues"))
    assert api.get("operator-policies") == api.get("parameters/shovel") == []
    assert Management.of(cluster[1]).get("operator-policies") == []
    assert sorted(map(int, re.findall(r"succeeded in \S+: (\d+)", log.read_text()))) == list(range(4 * TASKS))
    wait_for(lambda: guide.queues()["invoices"]["messages"] == 10, "the delayed messages", 90, 0.5)
    assert guide.queues()["shop.orders"]["policy"] == "orders"
    assert_narrow_rights_work(cluster[2].amqp)


@pytest.mark.parametrize("arguments", [{}, {"x-queue-type": "quorum", "x-delivery-limit": -1},
                                       {"x-queue-type": "quorum", "x-delivery-limit": -1,
                                        "x-single-active-consumer": True}])
def test_unfit_messages_stay_and_block_no_other(source, make_cluster, name, arguments):
    rabbit, management = source
    cluster, unfit = make_cluster(1), (0, 300, 900)
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{rabbit}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(name, durable=True, arguments=arguments)
        for number in range(1200):
            channel.basic_publish("", name, b"%d" % number, pika.BasicProperties(
                message_id=f"m{number}", headers={"ids": [1] * (5000 if number in unfit else 1)}))
        cluster.varve("queue", "create", name)
        [report] = cluster.cli.json("queue", "move", "--from", f"amqp://guest:guest@{rabbit}", "--management",
                                    f"http://{management}", "--accept-last-delivery", "--statistics-age", "0s", name,
                                    code=8)["queues"]
        assert (report["moved"], report["left"]) == (1197, 3)
        assert [re.search(r'"m(\d+)"', each)[1] for each in report["unfit"]] == list(map(str, unfit))
        wait_for(lambda: channel.queue_declare(name, passive=True).method.message_count == 3, "their return")
    with cluster.amqp() as connection:
        arrived = [int(each[3]) for each in take_all(connection.channel(), name)]
    assert arrived == [number for number in range(1200) if number not in unfit]


def test_a_message_that_a_client_has_just_taken_is_reported(source, make_cluster):
    rabbit, management = source
    cluster = make_cluster(1)
    cluster.varve("queue", "create", "polled")
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{rabbit}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("polled", durable=True)
        wait_for(lambda: Management(management).get("queues/%2F/polled").get("messages") == 0, "statistics", pause=0.5)
        channel.basic_publish("", "polled", b"work")
        assert channel.basic_get("polled")[0]
        [report] = cluster.cli.json("queue", "move", "--from", f"amqp://guest:guest@{rabbit}", "--management",
                                    f"http://{management}", "polled", code=8)["queues"]
    assert "1 messages that are unacknowledged" in report["error"]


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
               "once", "--dry-run")
    [refused] = cluster.cli.json(*command, code=8)["queues"]
    command = command[:-1]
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
