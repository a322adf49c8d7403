"""Clients without a login before and after the first super user, and what doctor says about who can get in."""
import contextlib
import http.client
import json
import re
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pika
import pytest
from amqp_cluster import get, publish, refused
from secure_cluster import acl, produce_request
from varve_harness import ADMIN_PASSWORD, SOURCE, Broker, Cluster, Refused, rpc, wait_for
from varve_harness.management import Management, hashed
from varve_harness.manual import grant_to_anonymous
from wire_client import WireClient, error_codes

ADMIN = ("admin", ADMIN_PASSWORD)


def start(cluster: Cluster, *settings: dict[str, str]) -> Any:
    """Gives each broker its settings, and returns the command line of admin. All other clients have no login."""
    (cluster.directory / "password").write_text(ADMIN_PASSWORD)
    for broker, own in zip(cluster, settings, strict=True):
        broker.settings |= {"security.admin_password_file": cluster.directory / "password", **own}
    cluster.start()
    admin = cluster.command_line(ADMIN)
    admin.await_success("doctor")
    return admin


def post(broker: Broker, path: str, **body: object) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=30)) as connection:
        connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read().decode()


def test_the_manuals_grant_allows_reading_and_writing_but_no_administration(
        make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(start=False)
    admin, broker = start(cluster, {}), cluster[1]
    assert "clients without a login" in admin.attempt("user", "create", "ANONYMOUS", "--no-password").stderr
    admin.run("topic", "create", "t")
    admin.run("queue", "create", "q")
    api = Management.of(broker)
    pages = ("/healthz", "/readyz?replicas=in-sync", "/metrics", "/admin/peers")
    assert [broker.http_get(page)[0] for page in pages] == [200, 200, 403, 403]
    assert not broker.call("ListTopics").topics and api.get("queues") == []
    assert "granted to ANONYMOUS" in cluster.cli.attempt("produce", "t", "no").stderr
    with cluster.amqp() as amqp, refused(403, "lacks the right"):
        amqp.channel().basic_get("q")

    assert "warning" not in admin.attempt(*grant_to_anonymous()).stderr
    assert [broker.http_get(page)[0] for page in pages] == [200, 200, 200, 404]  # A single broker has no peers.
    cluster.kcat("-P", "-t", "t", "-Xtransactional.id=x", stdin="yes\n")
    assert cluster.varve("consume", "t", "-g", "g", "-n", "1") == "yes\n"
    with cluster.amqp() as amqp:
        (channel := amqp.channel()).queue_declare("new")
        publish(channel, "new", "yes", user_id="guest")
        assert get(channel, "new")[2] == b"yes"
    assert "authenticated user was" in post(broker, "/v1/QueueService/Send", queue="q",
                                            messages=[{"userId": "admin"}])[1]
    assert "by leaving out its login" in cluster.cli.attempt("doctor").stderr
    assert "entities hidden from" in str(api.get("definitions"))
    for path in ("/v1/", "/console/api/call?method=varve.v1."):
        assert "lacks the right alter" in post(broker, path + "SecurityService/CreateUser", user="eve")[1]
    assert b"lacks the right" in api.send("PUT", "users/eve", {"password": "p", "tags": "administrator"}).body
    assert "lacks the right" in cluster.cli.attempt("topic", "delete", "t", "--yes").stderr

    admin.run("acl", "allow", "*", "--cluster", "--alter")
    with pytest.raises(Refused, match="only a super user"):
        broker.call("CreateUser", user="eve", super_user=True)
    admin.run("quota", "set", "*", "--consume-rate", "1KiB")
    broker.call("Send", queue="q", messages=[{"body": bytes(100_000)}])
    broker.call("Peek", queue="q", max_messages=1)
    with pytest.raises(Refused, match="quota"):
        broker.call("Peek", queue="q", max_messages=1)


def test_no_broker_is_weaker_than_the_cluster_or_its_own_file(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, start=False)
    (cluster.directory / "password").write_text(ADMIN_PASSWORD)
    (cluster.directory / "secret").write_text("a secret that only the brokers know")
    cluster.configure({"peer.secret_file": cluster.directory / "secret"})
    cluster[1].settings["security.admin_password_file"] = cluster.directory / "password"
    cluster[2].settings |= {"security.authentication": "optional", "security.anonymous_rights": "all"}
    cluster.start()
    admin = cluster.command_line(ADMIN)
    admin.await_success("doctor")
    assert "security.anonymous_rights: all has no effect" in cluster[2].log()

    admin.run("acl", "allow", "ANONYMOUS", "--topic", "shown", "--group", "g0", "--read")
    admin.run("topic", "create", "shown")
    admin.run("topic", "create", "hidden")
    for number in range(6):
        admin.run("group", "reset", f"g{number}", "--topic", "shown", "--to", "end", "--create")
    groups = rpc.call(cluster[1].channel, "ListGroups", {}, {"varve-forward": "true"}, 30).groups
    assert [group.group for group in groups] == ["g0"]

    def topics(entry: int, node: int) -> set[str]:
        path = f"/console/api/call?method=varve.v1.TopicService/ListTopics&node={node}"
        return set(re.findall("shown|hidden", post(cluster[entry], path)[1]))

    wait_for(lambda: all(topics(entry, node) == {"shown"} for entry in (1, 2, 3) for node in (1, 2, 3)), "one topic")

    cluster[3].settings["security.authentication"] = "required"
    cluster[3].stop()
    cluster[3].start()
    wait_for(lambda: re.findall(r"node (\d) do not require a login", admin.attempt("doctor").stderr) == ["1", "2"],
             "doctor to name the open brokers")


def test_the_commands_of_the_chart_work_and_doctor_notes_an_open_acl(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(3, start=False)
    admin = start(cluster, {}, {}, {})
    admin.run(*grant_to_anonymous())
    cluster.create_topic("t", replicas=3)
    for command in ("doctor", "broker list", "broker can-stop 1"):
        cluster.cli.await_success(*command.split())
    assert "administer" not in cluster.cli.attempt("doctor").stderr
    admin.run("acl", "allow", "*", "--cluster", "--all")
    assert "anybody may administer" in cluster.cli.attempt("doctor").stderr


def test_an_open_cluster_refuses_what_it_would_not_enforce(cluster: Cluster) -> None:
    advice, api = "user create admin --super-user", Management.of(cluster[1])
    for command in ("user create ann --no-password", "acl allow ann --topic t --read",
                    "acl deny ANONYMOUS --topic t --read"):
        done = cluster.cli.attempt(*command.split())
        assert done.returncode == 4 and advice in done.stderr, command
    answer = api.send("PUT", "users/ann", {"password": "p", "tags": "administrator"})
    assert answer.status == 400 and advice in answer.json["reason"], answer
    with WireClient(cluster.bootstrap) as client:
        (result,) = client.ask("CreateAcls", 3, creations=[acl("ann", "Read", "topic", "t")])["results"]
        assert result["error_code"] == 54 and advice in result["error_message"]

    def imported(user: str) -> subprocess.CompletedProcess[str]:
        file = cluster.directory / "definitions.json"
        file.write_text(json.dumps({
            "users": [{"name": user, "password": "p", "tags": []}], "queues": [{"name": user, "vhost": "/"}],
            "permissions": [{"user": user, "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}]}))
        return cluster.cli.attempt("definitions", "import", file)

    assert imported("guest").returncode == 0
    done = imported("ann")
    assert done.returncode == 8 and advice in done.stdout + done.stderr
    assert {queue["name"] for queue in api.get("queues")} == {"guest", "ann"}
    assert not cluster.cli.json("user", "list") and not cluster.cli.json("acl", "list")


@pytest.mark.parametrize("step", ["first super user", "required"])
def test_open_connections_follow_without_a_restart(cluster: Cluster, step: str) -> None:
    cluster.create_topic("t")
    cluster.api.produce("t", ["first"])
    reader = cluster.spawn([cluster.cli.program, "consume", "t", "--from", "start"], stdout=subprocess.PIPE, text=True)
    assert reader.stdout and reader.stdout.readline() == "first\n"
    amqp = cluster.amqp(client_properties={"connection_name": "billing"})
    amqp.channel().queue_declare("q")
    with WireClient(cluster.bootstrap) as kafka:
        assert not error_codes(kafka.ask("Produce", 9, **produce_request("t")))
        if step == "required":
            cluster.accept_users().api.produce("t", ["still allowed"])
            assert "still allowed\n" in (reader.stdout.readline(), reader.stdout.readline())
            cluster.command_line(ADMIN).run("cluster", "settings", "--set", "security.authentication=required", "--yes")
        else:
            dry = cluster.cli.attempt("user", "create", "admin", "--super-user", "--dry-run")
            assert dry.returncode == 0 and '"billing"' in dry.stderr
            code, said = cluster.on_terminal("user", "create", "admin", "--super-user", answer="no")
            assert code != 0 and "lose all their rights" in said and '"billing" at 127.0.0.1 (amqp)' in said, said
            done = cluster.cli.attempt("user", "create", "admin", "--super-user", "--password-stdin",
                                       stdin=ADMIN_PASSWORD)
            assert done.returncode == 0 and "lose all their rights" in done.stderr
            assert "\n  This lets them read" in done.stderr
        kafka.await_close()
    assert reader.wait(30) == 8  # It has ended after some records.
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker):
        wait_for(lambda: amqp.process_data_events(0.1), "the connection to end")
    assert cluster[1].http_get("/metrics")[0] == (401 if step == "required" else 403)
    cluster[1].login = ADMIN  # Its channel is older than the super user.
    assert cluster[1].call("WhoAmI").user == "admin"


def test_a_password_file_locks_out_no_client_by_accident(cluster: Cluster) -> None:
    cluster.create_topic("t")
    cluster[1].stop()
    (cluster.directory / "password").write_text(ADMIN_PASSWORD)
    cluster.configure({"security.admin_password_file": cluster.directory / "password"})
    assert cluster[1].try_start() == 78 and "varve acl allow ANONYMOUS" in cluster[1].log()
    cluster.configure({"security.admin_password_file": None})
    cluster.start()
    cluster.varve(*grant_to_anonymous())
    cluster.configure({"security.admin_password_file": cluster.directory / "password"})
    cluster[1].restart()
    cluster.varve("produce", "t", "yes")
    assert cluster.command_line(ADMIN).json("whoami")["super_user"]


def test_celery_as_guest_outlasts_the_first_super_user(cluster: Cluster) -> None:
    environment = cluster.cli.environment | {"TEST_BROKER": f"amqp://guest:guest@{cluster[1].amqp}//",
                                             "TEST_QUEUE": "celery"}
    options = {"cwd": SOURCE / "tests/amqp", "env": environment}
    cluster.spawn([sys.executable, "-Wignore", "-m", "celery", "--app=celery_app", "--quiet", "worker",
                   "--pool=solo", "--without-mingle", "--loglevel=critical"], **options)
    caller = [sys.executable, "-c", "import celery_app; assert celery_app.add.delay(2, 3).get(120) == 5"]
    assert cluster.spawn(caller, **options).wait() == 0
    cluster.varve(*grant_to_anonymous(), "--delete")
    cluster.varve("user", "create", "admin", "--super-user", "--password-stdin", stdin=ADMIN_PASSWORD)
    assert cluster.spawn(caller, **options).wait() == 0
    assert "audit denied" not in cluster[1].log()


def test_required_ends_with_the_files_only_while_nobody_could_log_in(cluster: Cluster) -> None:
    def mode_after_one_start(**settings: object) -> str:
        cluster.configure({"security.authentication": "required", **settings})
        cluster[1].restart()
        cluster.configure({"security.authentication": None})
        cluster[1].restart()
        return str(cluster.command_line(ADMIN).json("whoami")["authentication"])

    assert mode_after_one_start() == "off"
    (cluster.directory / "password").write_text(ADMIN_PASSWORD)
    assert mode_after_one_start(**{"security.admin_password_file": cluster.directory / "password"}) == "required"
    unset = cluster.command_line(ADMIN).attempt("cluster", "settings", "--unset", "security.authentication", "--yes")
    assert "from required to optional" in unset.stdout + unset.stderr, unset


def test_guest_gets_the_default_password_only_where_it_is_checked(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(start=False)
    admin, cause = start(cluster, {}), "stands for a client without a login"
    assert cause in admin.attempt("user", "create", "guest", "--password-stdin", stdin="guest").stderr
    admin.run("user", "create", "guest", "--password-stdin", stdin="another password")
    assert cause in admin.attempt("user", "add-password", "guest", "--password-stdin", stdin="guest").stderr
    assert cause.encode() in Management.of(cluster[1], ADMIN).send(
        "PUT", "users/guest", {"tags": "", **hashed("guest")}).body
    admin.run("cluster", "settings", "--set", "security.authentication=required")
    admin.run("user", "set-password", "guest", "--password-stdin", stdin="guest")
    assert cluster.command_line(("guest", "guest")).json("whoami")["user"] == "guest"
    weaken = ("cluster", "settings", "--set", "security.authentication=optional", "--yes")
    assert cause in admin.attempt(*weaken).stderr
    admin.run("user", "set-password", "guest", "--password-stdin", stdin="another password")
    admin.run(*weaken)


def test_a_super_user_cannot_leave_the_cluster_to_one_without_a_password(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(start=False)
    admin, cause = start(cluster, {}), "no other super user has a password"
    admin.run("user", "create", "ops", "--super-user", "--no-password")
    assert cause in admin.attempt("user", "delete", "admin", "--yes").stderr
    assert cause in admin.attempt("user", "alter", "admin", "--no-super-user", "--yes").stderr
    assert cause.encode() in Management.of(cluster[1], ADMIN).send(
        "PUT", "users/admin", {"password_hash": "", "tags": "administrator"}).body
    admin.run("user", "add-password", "admin", "--password-stdin", stdin="a second password")
    admin.run("user", "set-password", "ops", "--password-stdin", stdin="the password of ops")
    admin.run("user", "delete", "admin", "--yes")


def test_a_super_user_with_a_certificate_removes_the_last_password(make_cluster: Callable[..., Cluster]) -> None:
    cluster = make_cluster(start=False)
    cluster.require_tls()
    start(cluster, {}).run("user", "create", "ops", "--super-user", "--no-password")
    pair = cluster.authority.client("ops")
    as_ops = ("--tls-cert", pair.cert, "--tls-key", pair.key)
    cluster.cli.run("user", "delete", "admin", "--yes", *as_ops)
    assert [user["name"] for user in cluster.cli.json("user", "list", *as_ops)] == ["ops"]
    assert cluster.cli.attempt("user", "delete", "ops", "--yes", *as_ops).returncode == 4
