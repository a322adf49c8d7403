"""Virtual hosts share no queue, exchange or right, and a deleted one leaves nothing behind."""
import contextlib
import re
import shlex
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pika
import pytest
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker, ConnectionClosedByBroker, UnroutableError
from varve_harness import SOURCE, Cluster, Refused, wait_for
from varve_harness.rpc import MESSAGES

REPLY_TO = "amq.rabbitmq.reply-to"


def letters_to(queue: str) -> dict[str, object]:
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def depth(channel: Any, queue: str) -> int:
    return int(channel.queue_declare(queue, passive=True).method.message_count)


def queues_led(cluster: Cluster) -> float:
    return sum(broker.metric("varve_queues") or 0 for broker in cluster.running())


class Scene:
    """Two new virtual hosts, and a user without rights, all named after the test."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name, self.a, self.b = cluster, name, f"{name}/a", f"{name}/ä"
        self.cleanup = contextlib.ExitStack()
        for host in (self.a, self.b):
            cluster.api.call("CreateVirtualHost", virtual_host=host)
        cluster.api.call("CreateUser", user=name, password="secret")

    def open(self, host: str, as_user: bool = False) -> Any:
        login = {"credentials": pika.PlainCredentials(self.name, "secret")} if as_user else {}
        connection = self.cluster.amqp(virtual_host=host, **login)
        self.cleanup.enter_context(contextlib.suppress(pika.exceptions.AMQPError))
        self.cleanup.callback(connection.close)
        channel = connection.channel()
        channel.confirm_delivery()
        return channel

    def everywhere(self) -> list[Any]:
        return [self.open(host) for host in (self.a, self.b, "/")]

    def acl(self, verb: str, *arguments: str) -> None:
        self.cluster.varve("acl", verb, self.name, *arguments)


@pytest.fixture(scope="module")
def secured(make_shared_cluster: Callable[..., Cluster]) -> Cluster:
    return make_shared_cluster(1, login=True)


@pytest.fixture
def scene(secured: Cluster, name: str) -> Iterator[Scene]:
    made = Scene(secured, name)
    with made.cleanup:
        yield made


def test_every_route_stays_in_its_virtual_host(scene: Scene, name: str) -> None:
    channels = scene.everywhere()
    for channel in channels:
        channel.queue_declare(name)
        channel.queue_bind(name, "amq.topic", f"{name}.#")
        channel.exchange_declare(f"{name}.inner", "fanout")
        channel.queue_bind(name, f"{name}.inner")
        channel.exchange_declare(f"{name}.outer", "fanout")
        channel.exchange_bind(f"{name}.inner", f"{name}.outer")
        for exchange, alternate in (("spare", f"{name}.inner"), ("plain", "")):
            channel.exchange_declare(f"{name}.{exchange}", arguments={"alternate-exchange": alternate})
    paths = [("", name, None), ("", "none", "CC"), ("", "none", "BCC"), ("amq.topic", f"{name}.x", None),
             (f"{name}.outer", "", None), (f"{name}.spare", "", None), (f"{name}.plain", name, None)]
    for sender in channels:
        for exchange, key, header in paths:
            properties = pika.BasicProperties(headers={header: [name]} if header else None)
            sender.basic_publish(exchange, key, b"", properties, mandatory=True)
            assert [depth(each, name) for each in channels] == [each is sender for each in channels], exchange
            method, _, _ = sender.basic_get(name, auto_ack=True)
            assert (method.exchange, method.routing_key) == (exchange, key)


def test_dead_letters_and_redrives_stay_in_their_virtual_host(scene: Scene, name: str) -> None:
    channels, dead = scene.everywhere(), f"{name}.dead"
    for channel in channels:
        channel.queue_declare(dead)
        channel.queue_declare(name, arguments=letters_to(dead))
    own = channels[0]
    own.basic_publish("", name, b"task")
    own.basic_reject(own.basic_get(name)[0].delivery_tag, requeue=False)
    wait_for(lambda: depth(own, dead), "the dead letter")
    assert [depth(each, dead) for each in channels] == [1, 0, 0]
    method, properties, _ = own.basic_get(dead)
    assert properties.headers["x-death"][0]["queue"] == properties.headers["x-first-death-queue"] == name
    own.basic_reject(method.delivery_tag)
    wait_for(lambda: depth(own, dead), "the requeue")
    assert scene.cluster.cli.json("queue", "redrive", dead, "--vhost", scene.a)["moved"] == 1
    assert [depth(each, name) for each in channels] == [1, 0, 0]

    own.queue_declare("loop", arguments={"x-message-ttl": 0, **letters_to("loop")})
    own.basic_publish("", "loop", b"")
    scene.cluster[1].await_log("dropped dead letters that were in a cycle")
    assert any("cycle" in line and "queue=loop" in line and scene.a in line
               for line in scene.cluster[1].log().splitlines())


def test_generated_names_and_replies_mean_nothing_elsewhere(scene: Scene, name: str) -> None:
    own, *others = scene.everywhere()
    generated = own.queue_declare("", exclusive=True).method.queue
    replies = own.consume(REPLY_TO, auto_ack=True, inactivity_timeout=0.01)
    next(replies)
    own.queue_declare(name)
    own.basic_publish("", name, b"question", pika.BasicProperties(reply_to=REPLY_TO))
    server = scene.open(scene.a)
    reply_to = server.basic_get(name, auto_ack=True)[1].reply_to
    assert re.fullmatch(r"amq\.gen-[\w-]+", generated) and re.fullmatch(REPLY_TO + r"\.[\w-]+", reply_to)
    for other in others:
        for queue in (generated, reply_to):
            with pytest.raises(UnroutableError):
                other.basic_publish("", queue, b"foreign", mandatory=True)
    server.basic_publish("", reply_to, b"answer")
    assert wait_for(lambda: next(replies)[2], "the reply") == b"answer"
    own.connection.close()
    assert [each.name for each in scene.cluster.api.call("ListQueues", virtual_host=scene.a).queues] == [name]


def test_a_queue_takes_records_under_its_plain_name(scene: Scene, name: str) -> None:
    scene.cluster.create_topic(name)
    scene.cluster.api.produce(name, ["record"])
    channel = scene.open(scene.a)
    channel.queue_declare(name, arguments={"x-varve-topic": name})
    assert wait_for(lambda: channel.basic_get(name)[0], "the record").routing_key == name


def test_a_stored_name_is_no_way_in(scene: Scene, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pika.validators, "require_string", lambda *_: None)  # These names are not UTF-8.
    own = scene.open(scene.a)
    own.queue_declare(name)
    own.queue_declare(f"{name}.z")
    own.queue_bind(name, "amq.fanout")
    stored = scene.cluster.api.call("ListQueues", virtual_host=scene.a, page_size=1).next_page_token
    prefix = stored.removesuffix(name.encode())
    assert scene.a.encode() in prefix
    for host in ("/", scene.b):
        with pytest.raises(UnroutableError):
            scene.open(host).basic_publish("", stored, b"", pika.BasicProperties(headers={"CC": [stored]}), True)
        with pytest.raises(ChannelClosedByBroker, match="404"):
            scene.open(host).basic_publish(prefix + b"amq.fanout", "", b"")
        with pytest.raises(ChannelClosedByBroker, match="404"):
            scene.open(host).queue_purge(stored)
        with pytest.raises(ChannelClosedByBroker, match="406"):
            scene.open(host).queue_declare(prefix + b"planted")
        assert scene.open(host).queue_delete(stored).method.message_count == 0
        assert not scene.cluster.api.call("ListQueues", virtual_host=host, page_token=stored).queues
    assert depth(own, name) == 0


def test_errors_name_the_virtual_host(scene: Scene) -> None:
    scene.open(scene.a).queue_declare("q" * 255)
    scene.open(scene.a).exchange_declare("x" * 255)
    scene.open(scene.a).queue_declare("jobs")
    scene.open(scene.a).exchange_declare("hidden", internal=True)
    failures: list[tuple[str, Callable[[Any], object]]] = [
        ("no queue 'none'", lambda channel: channel.queue_declare("none", passive=True)),
        ("no queue 'none'", lambda channel: channel.basic_get("none")),
        ("no exchange 'none'", lambda channel: channel.basic_publish("none", "", b"")),
        ("no exchange 'none'", lambda channel: channel.queue_bind("jobs", "none")),
        ("no exchange 'varve.topic.none'", lambda channel: channel.basic_publish("varve.topic.none", "", b"")),
        ("for queue 'jobs'", lambda channel: channel.queue_declare("jobs", durable=True)),
        ("for queue 'new'", lambda channel: channel.queue_declare("new", arguments={"x-expires": "soon"})),
        ("for exchange 'amq.topic'", lambda channel: channel.exchange_declare("amq.topic", "fanout")),
        ("internal exchange 'hidden'", lambda channel: channel.basic_publish("hidden", "", b""))]
    for text, fail in failures:
        with pytest.raises(ChannelClosedByBroker) as error:
            fail(scene.open(scene.a))
        assert f"{text} in vhost '{scene.a}'" in error.value.reply_text
    with pytest.raises(Refused, match=f"'new' in vhost '{scene.a}'"):
        scene.cluster.api.call("CreateQueue", queue="new", virtual_host=scene.a,
                               arguments={"x-expires": MESSAGES["QueueValue"](text="soon")})
    for host in ("none", "*"):
        with pytest.raises(AMQPConnectionError, match=f"530.*NOT_ALLOWED - vhost {re.escape(host)} not found"):
            scene.open(host)
        with pytest.raises(Refused, match="UNKNOWN_VIRTUAL_HOST"):
            scene.cluster.api.call("ListQueues", virtual_host=host)


def test_rights_end_at_their_virtual_host(scene: Scene, name: str) -> None:
    for channel in scene.everywhere():
        channel.queue_declare(name)
    scene.open("/", as_user=True)
    scene.acl("allow", "--queue", "*", "--queue-prefix", name, "--exchange", "*", "--topic", "*", "--all")
    with pytest.raises(AMQPConnectionError, match=f"530.*access to vhost '{scene.a}' refused for user '{name}'"):
        scene.open(scene.a, as_user=True)
    scene.cluster[1].await_log(f'virtual host \\"{scene.a}\\"')

    scene.acl("allow", "--vhost", scene.a, "--queue", "other", "--read")
    with pytest.raises(ChannelClosedByBroker, match=f'403.*queue "{name}" in virtual host "{scene.a}"'):
        scene.open(scene.a, as_user=True).basic_get(name)
    user = scene.cluster.command_line((name, "secret"))
    user.run("queue", "peek", name, "--vhost", scene.a, code=5)
    user.run("queue", "receive", name, "--vhost", scene.a, code=5)
    user.run("vhost", "delete", scene.a, "--yes", code=5)
    assert [each["name"] for each in user.json("vhost", "list")] == ["/", scene.a]
    assert {each["virtual_host"] for each in user.json("queue", "list", "--all-vhosts")} == {"/"}

    scene.acl("allow", "--vhost", "*", "--queue", name, "--read")
    assert len(user.json("queue", "list", "--all-vhosts", "--prefix", name)) == 3
    scene.acl("deny", "--vhost", scene.a, "--queue", name, "--read")
    user.run("queue", "peek", name, "--vhost", scene.a, code=5)
    reader = scene.open(scene.b, as_user=True)
    reader.basic_get(name)
    scene.acl("delete", "--vhost", "*", "--queue", name)
    with pytest.raises(ConnectionClosedByBroker, match="lacks the right read"):
        reader.connection.sleep(60)
    assert [each["name"] for each in scene.cluster.cli.json("acl", "list", name, "--vhost", scene.a)] == ["other", name]


def test_a_dead_letter_obeys_the_denies_of_its_virtual_host(scene: Scene, name: str) -> None:
    for host in (scene.a, scene.b):
        scene.acl("allow", "--vhost", host, "--queue", "*", "--all")
        scene.open(host).queue_declare("dead")
        scene.open(host, as_user=True).queue_declare(name, arguments={"x-message-ttl": 0, **letters_to("dead")})
    scene.acl("deny", "--vhost", scene.a, "--queue", "dead", "--write")
    scene.acl("deny", "--queue", "dead", "--write")
    denied, allowed = scene.open(scene.a), scene.open(scene.b)
    for channel in (denied, allowed):
        channel.basic_publish("", name, b"")
    wait_for(lambda: depth(allowed, "dead"), "the dead letter")
    wait_for(lambda: "is denied" in scene.cluster.varve("queue", "describe", name, "--vhost", scene.a), "the refusal")
    assert depth(denied, "dead") == 0


def test_listings_are_paged_within_and_across_virtual_hosts(scene: Scene, name: str) -> None:
    names = [f"{name}.{number:04}" for number in range(3)]
    for channel in scene.everywhere():
        for queue in (*names, f"{name}/other"):
            channel.queue_declare(queue)

    def listed(**fields: object) -> list[tuple[str, str]]:
        found: list[tuple[str, str]] = []
        token = b""
        while True:
            page = scene.cluster.api.call("ListQueues", page_size=2, page_token=token, **fields)
            found += [(each.virtual_host, each.name) for each in page.queues]
            if not (token := page.next_page_token):
                return found

    hosts = ("/", scene.a, scene.b)
    for host in hosts:
        assert listed(virtual_host=host, prefix=f"{name}.") == [(host, queue) for queue in names]
    assert len(listed(virtual_host=scene.a)) == 4
    assert listed(all_virtual_hosts=True, prefix=f"{name}.") == [(host, queue) for host in hosts for queue in names]


def test_a_listing_passes_more_queues_than_the_leaders_return_at_once(scene: Scene, name: str) -> None:
    names = [f"q{number:04}" for number in range(2000)]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda queue: scene.cluster[1].call("CreateQueue", queue=queue, virtual_host=scene.a), names))
    assert [each["name"] for each in scene.cluster.cli.json("queue", "list", "--vhost", scene.a)] == names
    scene.acl("allow", "--vhost", scene.a, "--queue", names[0], names[-1], "--describe")
    seen = scene.cluster.command_line((name, "secret")).json("queue", "list", "--all-vhosts")
    assert [each["name"] for each in seen] == [names[0], names[-1]]
    assert scene.cluster.api.call("DeleteVirtualHost", virtual_host=scene.a).queues == len(names)


def test_the_command_line_and_monitoring_show_the_virtual_host(scene: Scene, name: str) -> None:
    cli, where = scene.cluster.cli, ("--vhost", scene.a)
    cli.run("queue", "create", name)
    cli.run("queue", "create", name, "--dead-letter-queue", "dead", *where)
    cli.run("queue", "send", name, "one", "two", "three", *where)
    assert cli.run("queue", "receive", name, "-n", 1, *where) == "one\n"
    assert [(each["name"], each["virtual_host"], each["ready"]) for each in cli.json("queue", "list", *where)] == [
        ("dead", scene.a, 0), (name, scene.a, 2)]
    series = {f'varve_queue_ready_messages{{queue="{name}"}}': 0,
              f'varve_queue_ready_messages{{queue="{name}",vhost="{scene.a}"}}': 2}
    wait_for(lambda: series.items() <= scene.cluster[1].metrics().items(), "both series")
    assert f'queue "{name}" in virtual host "{scene.a}" has 2' in cli.attempt("doctor", "--queue-wait", "1ms").stdout
    assert [(each["virtual_host"], each["ready"]) for each in cli.json("top", "--interval", "100ms")["queues"]
            if each["name"] == name] == [("/", 0), (scene.a, 2)]
    assert scene.a in cli.run("top", "-n", 1, "--view", "queues", "--interval", "100ms")
    scene.open(scene.a)
    assert [each["virtual_host"] for each in cli.json("client", "list", *where)] == [scene.a]
    assert scene.a in cli.run("client", "list") and scene.a in cli.run("queue", "list", "--all-vhosts")
    assert cli.json("vhost", "delete", scene.a, "--dry-run") == {
        "name": scene.a, "queues": 2, "messages": 2, "dry_run": True}
    assert cli.json("vhost", "create", scene.a)["existed"]
    assert not cli.json("vhost", "create", "unborn", "--dry-run")["existed"]
    cli.run("vhost", "delete", "unborn", "--yes", "--if-exists")
    for code, *command in ((3, "queue", "list", "--vhost", "unborn"), (3, "vhost", "delete", "unborn", "--yes"),
                           (3, "acl", "allow", name, "--vhost", "unborn", "--queue", "*", "--all"),
                           (2, "acl", "allow", name, *where, "--topic", "*", "--all"),
                           (2, "queue", "purge", name, "--yes", "--vhost", ""), (2, "vhost", "delete", scene.a),
                           (2, "vhost", "delete", "/", "--yes"), (2, "vhost", "create", "*"),
                           (2, "vhost", "create", "a\nb"), (2, "vhost", "create", "a" * 256)):
        cli.run(*command, code=code)


def test_a_dry_run_says_when_it_may_not_see_every_queue(scene: Scene, name: str) -> None:
    scene.open(scene.a).queue_declare(name)
    scene.acl("allow", "--cluster", "--alter", "--describe")
    cli, dry_run = scene.cluster.command_line(login=(name, "secret")), ("vhost", "delete", scene.a, "--dry-run")
    assert "may be incomplete" in cli.attempt(*dry_run, "-q").stderr
    assert cli.json(*dry_run)["incomplete"]
    assert "may not have been checked" in cli.attempt("doctor").stderr
    scene.acl("allow", "--vhost", scene.a, "--queue", "*", "--describe")
    assert cli.json(*dry_run) == {"name": scene.a, "queues": 1, "messages": 0, "dry_run": True}
    scene.acl("deny", "--vhost", scene.a, "--queue", name, "--describe")
    assert cli.json(*dry_run)["incomplete"]


def test_a_deletion_closes_connections_and_leaves_nothing(scene: Scene, name: str) -> None:
    scene.acl("allow", "--vhost", scene.a, "--queue", "*", "--all")
    scene.cluster.varve("policy", "set", "short", ".", "--max-length", 1, "--vhost", scene.a)
    own, neighbour, _ = channels = scene.everywhere()
    for channel in channels:
        channel.queue_declare(name)
        channel.exchange_declare(name)
        channel.queue_bind(name, "amq.direct", name)
        channel.basic_publish("amq.direct", name, b"")
    assert scene.cluster.cli.json("vhost", "delete", scene.a, "--yes") == {
        "name": scene.a, "queues": 1, "messages": 1, "dry_run": False}
    with pytest.raises(ConnectionClosedByBroker, match=f"320.*vhost '{scene.a}' is deleted"):
        own.connection.sleep(60)
    neighbour.basic_publish("amq.direct", name, b"")
    assert [depth(each, name) for each in channels[1:]] == [2, 1]

    scene.cluster.varve("vhost", "create", scene.a)
    assert not scene.cluster.cli.json("acl", "list", name)
    assert not scene.cluster.cli.json("policy", "list", "--all-vhosts")
    fresh = scene.open(scene.a)
    assert fresh.queue_declare(name).method.message_count == 0
    with pytest.raises(UnroutableError):
        fresh.basic_publish("amq.direct", name, b"", mandatory=True)
    with pytest.raises(ChannelClosedByBroker, match="404"):
        fresh.exchange_declare(name, passive=True)


def test_a_deletion_is_finished_after_a_crash(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, {"rebalance.auto": False})
    cluster.command_line(node=1).await_success("vhost", "create", "shop")
    channel = cluster.amqp(virtual_host="shop").channel()
    for number in range(48):
        channel.queue_declare(f"q{number}")
        channel.basic_publish("", f"q{number}", b"")
    wait_for(lambda: queues_led(cluster) == 48, "the survey")
    controller = cluster[cluster.api.call("GetCluster").controller_node]
    slow = next(each for each in cluster if each is not controller)
    cluster.api.move_leader("@queues", slow.node)
    # The deletion waits for the frozen leader, so it is still under way when the brokers die.
    slow.freeze()
    deleting = cluster.spawn([cluster.cli.program, "vhost", "delete", "shop", "--yes", "--server", controller.grpc])
    wait_for(lambda: len(controller.call("ListVirtualHosts").virtual_hosts) == 1, "the deletion", pause=0.005)
    for broker in cluster:
        broker.kill()
    assert deleting.wait() != 0
    cluster.start()
    cluster.api.call("CreateVirtualHost", virtual_host="shop")
    assert not cluster.api.call("ListQueues", all_virtual_hosts=True).queues
    cluster.api.call("CreateQueue", queue="q0", virtual_host="shop")
    wait_for(lambda: any("messages of a deleted queue" in each.log() for each in cluster), "the leftovers to go")
    wait_for(lambda: queues_led(cluster) == 1, "only the new queue to remain")


def celery_guide() -> list[str]:
    """The manual's replacements for the four lines of Celery's guide to RabbitMQ."""
    section = (SOURCE / "docs/guides/virtual-hosts.md").read_text().split("## Celery")[1]
    return [line for line in section.split("```")[1].splitlines() if "varve" in line]


def test_celerys_guide(cluster: Cluster) -> None:
    lines = celery_guide()
    assert len(lines) == 4
    assert "user create admin --super-user" in cluster.cli.attempt("user", "create", "early", "--no-password").stderr
    with pytest.raises(AMQPConnectionError, match="user create admin --super-user"):
        cluster.amqp(virtual_host="myvhost", credentials=pika.PlainCredentials("myuser", "mypassword"))
    cluster.varve("user", "create", "admin", "--super-user", "--password-stdin", stdin="secret")
    admin = cluster.command_line(("admin", "secret"))
    for line in lines:
        piped, _, command = line.partition("varve ")
        admin.run(*shlex.split(command, comments=True), stdin=shlex.split(piped)[1] if piped else None)
    environment = cluster.cli.environment | {"TEST_BROKER": f"amqp://myuser:mypassword@{cluster[1].amqp}/myvhost",
                                             "TEST_QUEUE": "celery"}
    options = {"cwd": SOURCE / "tests/amqp", "env": environment}
    cluster.spawn([sys.executable, "-Wignore", "-m", "celery", "--app=celery_app", "--quiet", "worker",
                   "--pool=solo", "--without-mingle", "--loglevel=critical"], **options)
    caller = "import celery_app; assert celery_app.add.delay(2, 3).get(120) == 5"
    assert cluster.spawn([sys.executable, "-c", caller], **options).wait() == 0
    assert not admin.json("queue", "list")
