"""Clients without a login under security.anonymous_rights, and what doctor says about who can get in."""
import contextlib
import http.client
import json
import re
import shlex
from collections.abc import Callable
from typing import Any

import pytest
from amqp_cluster import get, publish, refused
from varve_harness import ADMIN_PASSWORD, SOURCE, Broker, Cluster, Refused, rpc, wait_for
from varve_harness.management import Management

ACLS = {"security.authentication": "optional", "security.anonymous_rights": "acls"}
NOT_LIMITED = "not limit clients without a login"


def start(cluster: Cluster, *settings: dict[str, str]) -> Any:
    """Gives each broker its settings, and returns the command line of admin. All other clients have no login."""
    (cluster.directory / "password").write_text(ADMIN_PASSWORD)
    for broker, own in zip(cluster, settings, strict=True):
        broker.settings |= {"security.admin_password_file": cluster.directory / "password", **own}
    cluster.start()
    admin = cluster.command_line(("admin", ADMIN_PASSWORD))
    admin.await_success("doctor")
    return admin


def post(broker: Broker, path: str, **body: object) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=30)) as connection:
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read().decode()


def grant_of_the_manual() -> list[str]:
    pages = "".join(page.read_text() for page in (SOURCE / "docs/operations").glob("*.md")).replace("\\\n", "")
    (command,) = set(re.findall(r"varve (acl allow ANONYMOUS .*)", pages))
    return shlex.split(command)


def test_the_manuals_grant_allows_reading_and_writing_but_no_administration(
        make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(start=False)
    admin, broker = start(cluster, ACLS), cluster[1]
    admin.run("user", "create", "ANONYMOUS", "--super-user", "--no-password")  # It lends nobody its status.
    admin.run("topic", "create", "t")
    admin.run("queue", "create", "q")
    api = Management.of(broker)
    pages = ("/healthz", "/readyz?replicas=in-sync", "/metrics", "/admin/peers")
    assert [broker.http_get(page)[0] for page in pages] == [200, 200, 403, 403]
    assert not broker.call("ListTopics").topics and api.get("queues") == []
    assert "granted to ANONYMOUS" in cluster.cli.attempt("produce", "t", "no").stderr
    with cluster.amqp() as amqp, refused(403, "lacks the right"):
        amqp.channel().basic_get("q")

    assert "warning" not in admin.attempt(*grant_of_the_manual()).stderr
    assert [broker.http_get(page)[0] for page in pages] == [200, 200, 200, 404]  # A single broker has no peers.
    cluster.kcat("-P", "-t", "t", "-Xtransactional.id=x", stdin="yes\n")
    assert cluster.varve("consume", "t", "-g", "g", "-n", "1") == "yes\n"
    with cluster.amqp() as amqp:
        (channel := amqp.channel()).queue_declare("new")
        publish(channel, "new", "yes", user_id="guest")
        assert get(channel, "new")[2] == b"yes"
    assert "authenticated user was" in post(broker, "/v1/QueueService/Send", queue="q",
                                            messages=[{"userId": "admin"}])[1]
    assert not cluster.cli.attempt("doctor").stderr
    assert "entities hidden from" in str(api.get("definitions"))
    for path in ("/v1/", "/console/api/call?method=varve.v1."):
        assert "lacks the right alter" in post(broker, path + "SecurityService/CreateUser", user="eve")[1]
    assert b"lacks the right" in api.send("PUT", "users/eve", {"password": "p", "tags": "administrator"}).body
    assert "lacks the right" in cluster.cli.attempt("topic", "delete", "t", "--yes").stderr

    admin.run("acl", "allow", "*", "--cluster", "--alter")
    with pytest.raises(Refused, match="only a super user"):
        broker.call("CreateUser", user="eve", super_user=True)
    assert NOT_LIMITED not in admin.attempt("quota", "set", "*", "--consume-rate", "1KiB").stderr
    broker.call("Send", queue="q", messages=[{"body": bytes(100_000)}])
    broker.call("Peek", queue="q", max_messages=1)
    with pytest.raises(Refused, match="quota"):
        broker.call("Peek", queue="q", max_messages=1)


def test_brokers_that_differ(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, start=False)
    admin = start(cluster, ACLS, {"security.authentication": "optional"}, {})
    said = admin.attempt("doctor").stderr
    assert re.findall(r"warning: the main listeners of node (\d) do not (\w+)", said) == [
        ("2", "hold"), ("3", "check"), ("3", "hold")]
    assert "anybody may administer it" in said

    cluster.command_line(node=2).run("acl", "allow", "ANONYMOUS", "--topic", "shown", "--group", "g0", "--read")
    admin.run("topic", "create", "shown")
    admin.run("topic", "create", "hidden")
    for number in range(6):
        admin.run("group", "reset", f"g{number}", "--topic", "shown", "--to", "end", "--create")
    groups = rpc.call(cluster[1].channel, "ListGroups", {}, {"varve-forward": "true"}, 30).groups
    assert [group.group for group in groups] == ["g0"]

    def topics(entry: int, node: int) -> set[str]:
        path = f"/console/api/call?method=varve.v1.TopicService/ListTopics&node={node}"
        return set(re.findall("shown|hidden", post(cluster[entry], path)[1]))

    wait_for(lambda: topics(2, 3) == topics(3, 2) == {"shown", "hidden"}, "both topics")
    assert topics(1, 2) == topics(1, 3) == topics(2, 1) == {"shown"}

    cluster[3].settings["security.authentication"] = "required"
    cluster[3].stop()
    cluster[3].start()
    wait_for(lambda: re.findall(r"node (\d) do not require a login", admin.attempt("doctor").stderr) == ["1", "2"],
             "doctor to name the open brokers")


def test_the_commands_of_the_chart_work_and_doctor_notes_an_open_acl(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, start=False)
    admin = start(cluster, ACLS, ACLS, ACLS)
    admin.run(*grant_of_the_manual())
    cluster.create_topic("t", replicas=3)
    for command in ("doctor", "broker list", "broker can-stop 1"):
        cluster.cli.await_success(*command.split())
    assert "administer" not in cluster.cli.attempt("doctor").stderr
    admin.run("acl", "allow", "*", "--cluster", "--all")
    assert "anybody may administer" in cluster.cli.attempt("doctor").stderr


def test_rules_that_do_not_bind_them_are_pointed_out(make_cluster: Callable[..., Cluster]) -> None:
    admin = start(make_cluster(start=False), {"security.authentication": "optional"})
    assert not admin.attempt("doctor").stderr  # A single broker on loopback is open on purpose.
    for command in ("acl deny * --topic t --read", "acl list", "quota set * --produce-rate 1MiB", "doctor"):
        assert NOT_LIMITED in admin.attempt(*command.split()).stderr, command
