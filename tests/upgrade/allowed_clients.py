"""A cluster of 0.7.0 with users is upgraded, while every client that it admitted goes on working."""
import contextlib
import subprocess

from protocol_loads import AmqpLoad, KafkaLoad
from varve_harness import ADMIN_PASSWORD, CommandLine, program, wait_for
from varve_harness.management import Management

ADMIN, APP = ("admin", ADMIN_PASSWORD), ("app", "the app's password")
# The settings of 0.7.0, and the logins with which its gRPC and HTTP clients worked. None is no login.
LOGIN_MODES = {
    "off": ({}, [None, APP, ("app", "never checked"), ("nobody", "x"), ("admin", "never checked")]),
    "optional": ({"security.authentication": "optional", "security.anonymous_rights": "all"}, [None, APP]),
    "acls": ({"security.authentication": "optional", "security.anonymous_rights": "acls"}, [None, APP]),
    "required": ({"security.authentication": "required"}, [APP])}


def start_old_cluster_with_users(make_cluster, old_build, mode):
    cluster = make_cluster(3, LOGIN_MODES[mode][0], start=False, varved=str(old_build / "server/varved"),
                           varve=str(old_build / "client/cli/varve"), login=mode == "required")
    (cluster.directory / "password").write_text(ADMIN_PASSWORD)
    cluster.configure({"security.admin_password_file": cluster.directory / "password"})
    cluster.start()
    admin = cluster.command_line(ADMIN)
    admin.await_success("doctor")
    admin.run("user", "create", "app", "--password-stdin", stdin=APP[1])
    admin.run("topic", "create", "orders", "private")
    # With logins off, neither a missing right nor a deny kept a user's clients out.
    admin.run("acl", "deny" if mode == "off" else "allow", "app", "--topic", "orders", "--topic", "kafka-app",
              "--group", "*", "--cluster", "--all")
    if mode == "acls":
        admin.run("acl", "allow", "ANONYMOUS", "--topic", "orders", "--topic-prefix", "kafka-", "--group", "*",
                  "--queue", "*", "--cluster", "--read", "--write", "--create", "--describe")
    return cluster


def check_allowed_clients(cluster, mode):
    logins = LOGIN_MODES[mode][1]
    admin = CommandLine(program("VARVE"), {"VARVE_SERVER": cluster.servers, "VARVE_USER": "admin",
                                           "VARVE_PASSWORD": ADMIN_PASSWORD})
    before, clients, sent = admin.json("acl", "list"), [cluster.command_line(login) for login in logins], []
    readers = [cluster.spawn([each.program, "-q", "consume", "orders", "--from", "start"], env=each.environment,
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) for each in clients]
    with contextlib.ExitStack() as cleanup:
        loads = [AmqpLoad(cluster, "amqp-load"), *([] if mode == "off" else [KafkaLoad(cluster, "kafka-app", APP)]),
                 *([] if mode == "required" else [KafkaLoad(cluster, "kafka-anonymous")])]
        for load in loads:
            cleanup.enter_context(load)

        def check_clients():
            for login, client in zip(logins, clients, strict=True):
                sent.append(f"{len(sent)}\n")
                client.run("produce", "orders", stdin=sent[-1])
                assert [reader.stdout.readline() for reader in readers] == [sent[-1]] * len(readers)
                for broker in cluster:
                    Management(broker.http, login).get("whoami")
            for load in loads:
                load.await_progress()

        check_clients()
        for broker in cluster:
            broker.stop()
            broker.program = program("VARVED")
            broker.start()
            admin.await_success("doctor")
            check_clients()
        wait_for(lambda: all(broker.call("WhoAmI").anonymous_rights != "all" for broker in cluster), "the upgrade")
        wait_for(lambda: admin.json("cluster", "describe")["feature_level"] >= 13, "the feature level to rise")
        check_clients()
        cluster[1].stop()
        cluster[1].start()
        check_clients()
        for load in loads:
            load.finish()
    assert not [broker for broker in cluster if "audit denied" in broker.log()]
    check_rights_after_the_upgrade(admin, clients, before, mode)


def check_rights_after_the_upgrade(admin, clients, before, mode):
    added = [acl for acl in admin.json("acl", "list") if acl not in before]
    assert {acl["user"] for acl in added} == ({"ANONYMOUS"} if mode in ("off", "optional") else set())
    if mode != "required":
        assert "lacks the right alter" in clients[0].attempt("user", "create", "eve", "--no-password").stderr
        assert (clients[0].attempt("produce", "private", "x").returncode == 0) == (mode != "acls")
    if mode == "off":
        advice = "cluster settings --set security.authentication=optional"
        assert advice in admin.attempt("user", "create", "ann", "--no-password").stderr
        assert advice in admin.attempt("doctor").stderr
        admin.run(*advice.split(), "--yes")
        wait_for(lambda: all(each.attempt("produce", "orders", "x").returncode == 5 for each in clients[1:]), "logins")
    admin.run("user", "create", "ann", "--no-password")
