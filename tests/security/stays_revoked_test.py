"""Revoked access stays revoked: through an import, a restore and a new user of the same name."""
import json

import pika
import pytest
from secure_cluster import acl
from varve_harness import Cluster
from varve_harness.management import Management, hashed
from wire_client import WireClient

ALL = {"configure": ".*", "write": ".*", "read": ".*"}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, login=True) as started:
        yield started


def set_password(cluster, user, password, how="set-password"):
    cluster.varve("user", how, user, "--password-stdin", stdin=password)


def logs_in(cluster, user, password):
    return Management.of(cluster[1], (user, password)).send("GET", "whoami").status == 200


def kafka_login(broker, user, password):
    client = WireClient(broker.kafka)
    assert client.try_login(user, password)["error_code"] == 0
    return client


@pytest.mark.parametrize("way", ["cli", "api"])
def test_a_second_import_gives_nothing_back(cluster, way):
    api = Management.of(cluster[1])
    reset, plain, gone, barred, narrowed, same = names = [f"{way}{number}" for number in range(6)]
    users = {name: {"name": name, "tags": ["monitoring"], **hashed("leaked")} for name in names}
    users[plain] = {"name": plain, "tags": ["monitoring"], "password": "leaked"}
    file = {"users": list(users.values()), "permissions": [{"user": name, "vhost": "/", **ALL} for name in names]}

    def load(regrant=False):
        if way == "api":
            report = api.call("POST", "definitions" + "?regrant=true" * regrant, file) or {"not_carried_over": []}
        else:
            report = json.loads(cluster.command_line(node=1).run(
                "definitions", "import", "-", "-o", "json", *["--regrant"] * regrant, stdin=json.dumps(file)))
        return {each["name"] for each in report["not_carried_over"]}

    def reads():
        return {each["user"]: each["read"] for each in api.get("permissions") if each["user"] in names}

    assert load() == set()
    assert all(logs_in(cluster, name, "leaked") for name in names)
    assert load() == set()
    api.call("PUT", f"users/{reset}", {"tags": "monitoring", **hashed("fresh")})
    set_password(cluster, plain, "fresh")
    api.call("DELETE", f"users/{gone}")
    api.call("DELETE", f"permissions/%2F/{barred}")
    api.call("PUT", f"users/{barred}", {"tags": ""})
    api.call("PUT", f"permissions/%2F/{narrowed}", ALL | {"read": "^a$"})
    users[same] |= hashed("rotated")

    assert load() == set(names) - {same}
    assert not any(logs_in(cluster, name, "leaked") for name in (reset, plain, gone, same))
    assert logs_in(cluster, reset, "fresh") and logs_in(cluster, plain, "fresh") and logs_in(cluster, same, "rotated")
    assert reads() == {reset: ".*", plain: ".*", narrowed: "^a$", same: ".*"}
    assert api.get(f"users/{barred}")["tags"] == []

    assert load(regrant=True) == {reset, plain}
    assert reads() == dict.fromkeys(names, ".*") and api.get(f"users/{barred}")["tags"] == ["monitoring"]
    assert logs_in(cluster, gone, "leaked") and not logs_in(cluster, reset, "leaked")
    assert load() == {reset, plain}


def test_an_import_gives_a_former_super_user_no_permission(cluster):
    cli, api = cluster.command_line(node=1), Management.of(cluster[1])
    cli.run("user", "create", "boss", "--super-user", "--no-password")
    exported = json.loads(cli.run("definitions", "export"))
    permissions = [each for each in exported["permissions"] if each["user"] == "boss"]
    assert permissions
    cli.run("user", "alter", "boss", "--no-super-user", "--yes")
    cli.run("definitions", "import", "-", stdin=json.dumps({"permissions": permissions}))
    assert api.get("users/boss/permissions") == []
    cli.run("definitions", "import", "-", "--regrant", stdin=json.dumps({"permissions": permissions}))
    assert len(api.get("users/boss/permissions")) == len(permissions)


def test_an_import_that_was_undone_can_be_repeated(cluster):
    binding = {"vhost": "/", "source": "amq.headers", "destination": "undone", "destination_type": "queue"}
    file = {"users": [{"name": "undone", "password": "secret"}], "queues": [{"name": "undone", "vhost": "/"}],
            "bindings": [binding | {"arguments": {"x-match": "some"}}]}
    cli = cluster.command_line(node=1)
    assert "was undone" in cli.attempt("definitions", "import", "-", stdin=json.dumps(file)).stderr
    cli.run("definitions", "import", "-", stdin=json.dumps(file | {"bindings": [binding]}))
    assert logs_in(cluster, "undone", "secret")


def test_the_removal_of_a_password_names_its_clients(cluster):
    set_password(cluster, "fred", "old", "create")
    set_password(cluster, "fred", "new", "add-password")
    for node in cluster.brokers:
        cluster.command_line(("fred", "new"), node).await_success("whoami")
    assert logs_in(cluster, "fred", "old")
    with kafka_login(cluster[2], "fred", "old"), kafka_login(cluster[3], "fred", "new"):
        amqp = cluster.amqp(3, credentials=pika.PlainCredentials("fred", "old"))
        preview = cluster.cli.attempt("user", "remove-password", "fred", "--old", "--dry-run").stderr
        assert "(kafka, broker 2) still uses password" in preview and "(amqp, broker 3) still uses" in preview
        assert "(http, broker 1)" in preview and "(kafka, broker 3)" not in preview and "grpc" not in preview
        code, said = cluster.on_terminal("user", "remove-password", "fred", "--old", answer="no")
        assert code != 0 and "(kafka, broker 2) still uses" in said and logs_in(cluster, "fred", "old")
        amqp.close()
        done = cluster.cli.attempt("user", "remove-password", "fred", "--old", "--yes")
        assert done.returncode == 0 and "(kafka, broker 2) still uses" in done.stderr


def test_every_interface_refuses_an_acl_that_matches_nothing(cluster):
    with kafka_login(cluster[1], *cluster[1].login) as admin:
        creations = [acl("ann", "Read", "topic", "sec*", allow=False),
                     acl("ann", "Read", "topic", "sec", prefixed=True)]
        refused, created = admin.ask("CreateAcls", 3, creations=creations)["results"]
    assert (refused["error_code"], created["error_code"]) == (42, 0)
    assert 'prefixed pattern "sec"' in refused["error_message"]
    with pytest.raises(Exception, match="would match nothing"):
        cluster.api.call("CreateAcls", acls=[{"user": "ann", "resource": "ACL_RESOURCE_QUEUE", "name": "jobs.*",
                                              "operation": "ACL_OPERATION_READ"}])
    assert [each.name for each in cluster[1].call("ListAcls", filter={"user": "ann"}).acls] == ["sec"]


def test_the_certificate_of_a_deleted_user_does_not_log_its_successor_in():
    with Cluster(1, login=True, start=False) as cluster:
        tls = cluster.directory / "tls"
        cluster.varve("tls", "init", "127.0.0.1", "--dir", tls)
        cluster.configure({"tls.cert": tls / "127.0.0.1.crt", "tls.key": tls / "127.0.0.1.key",
                           "tls.ca": tls / "ca.crt"})
        cluster.start()
        holder = cluster.command_line()
        del holder.environment["VARVE_USER"], holder.environment["VARVE_PASSWORD"]
        trust = ["--tls-ca", tls / "ca.crt"]
        cert, key = tls / "user-billing.crt", tls / "user-billing.key"

        def issue():
            for file in cert, key:
                file.unlink(missing_ok=True)
            cluster.varve("tls", "add-user", "billing", "--dir", tls)

        def whoami():
            return holder.attempt("whoami", *trust, "--tls-cert", cert, "--tls-key", key)

        issue()
        cluster.varve("user", "create", "billing", "--no-password", *trust)
        assert whoami().returncode == 0
        cluster.varve("user", "delete", "billing", "--yes", *trust)
        cluster.varve("user", "create", "billing", "--no-password", *trust)
        cluster[1].restart()
        assert "issue a new certificate" in whoami().stderr
        issue()
        assert whoami().returncode == 0


def test_a_password_file_that_differs_is_a_finding():
    with Cluster(1, login=True) as cluster:
        cluster[1].settings["security.admin_password_file"].write_text("the next password\n")
        cluster.await_conditions("admin_password_differs")
        cluster[1].await_log("does not log in as admin")
        set_password(cluster, "admin", "the next password")
        cluster.require_login("the next password")
        cluster.await_conditions()


def test_a_restore_of_an_earlier_point_keeps_revocations_and_an_administrator(tmp_path):
    with Cluster(1, {"object_store.url": tmp_path.as_uri()}, login=True) as cluster:
        broker, stolen = cluster[1], cluster[1].login

        def point(cli=None):
            return (cli or cluster.cli).json("backup", "now")["point"]

        def restore(time, **settings):
            broker.wipe()
            cluster.configure({"bootstrap.abandon": ",".join(generations() - {first}) or None})
            cluster.configure({"restore.url": tmp_path.as_uri(), "restore.point": time, "restore.offset_gap": 0,
                               **settings})
            return broker.try_start()

        def generations():
            return {folder.name for folder in (tmp_path / "backup").iterdir()}

        def users():
            return {each["name"] for each in Management.of(broker).get("users")}

        for user in "mallory", "shop", "temp":
            set_password(cluster, user, "first", "create")
        cluster.varve("acl", "allow", "shop", "--topic", "secrets", "--read")
        before = point()
        (first,) = generations()
        cluster.varve("user", "delete", "mallory", "--yes")
        cluster.varve("acl", "deny", "shop", "--topic", "secrets", "--read")
        cluster.varve("user", "create", "intruder", "--super-user", "--password-stdin", stdin="x")
        intruder = cluster.command_line(("intruder", "x"))
        intruder.run("user", "delete", "admin", "--yes")
        point(intruder)

        assert restore(before) == 78 and "has a password that was revoked" in broker.log()
        cluster.require_login("a fresh password")
        broker.start()
        assert users() == {"admin", "shop", "temp"} and not logs_in(cluster, *stolen)
        assert logs_in(cluster, "shop", "first") and "deny" in cluster.varve("acl", "list", "shop")
        assert "stays deleted" in broker.log()

        # What the restored cluster revokes counts too, when the operator tries the point again.
        point()
        cluster.varve("user", "delete", "temp", "--yes")
        point()
        assert restore(before, **{"restore.generation": first}) is None, broker.log()
        assert users() == {"admin", "shop"}

        cluster.require_login(stolen[1])
        assert restore(before, **{"restore.regrant": True}) is None, broker.log()
        assert users() == {"admin", "mallory", "shop", "temp"}


def test_a_restore_of_an_open_point_still_requires_logins(tmp_path):
    with Cluster(1, {"object_store.url": tmp_path.as_uri()}) as cluster:
        before = cluster.cli.json("backup", "now")["point"]
        cluster.varve("user", "create", "admin", "--super-user", "--password-stdin", stdin="secret")
        admin = cluster.command_line(("admin", "secret"))
        admin.run("cluster", "settings", "--set", "security.authentication=required")
        admin.run("backup", "now")
        cluster[1].wipe()
        cluster.configure({"restore.url": tmp_path.as_uri(), "restore.point": before, "restore.offset_gap": 0})
        assert cluster[1].try_start() == 78 and "set security.admin_password_file" in cluster[1].log()
        (cluster.directory / "password").write_text("secret\n")
        cluster.configure({"security.admin_password_file": cluster.directory / "password"})
        cluster.start()
        assert admin.json("whoami")["authentication"] == "required"
        assert cluster.cli.attempt("topic", "list").returncode != 0
