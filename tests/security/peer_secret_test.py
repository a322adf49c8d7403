"""Who may join a cluster that has no TLS between its brokers."""
import shutil

import pytest
from varve_harness import ADMIN_PASSWORD, wait_for

CLOSED = "other brokers must prove"
WAY_BACK = "copy the file peer-secret from the data directory of a running broker"
NO_LOGINS = {"security.authentication": None, "security.admin_password_file": None}


def refusal(broker):
    broker.log_file.touch()
    broker.forget_log()
    assert broker.try_start() == 78, broker.log()
    assert not (broker.data_dir / "identity").exists()
    return broker.log()


def secret_file(cluster, name, text):
    (cluster.directory / name).write_text(text + "\n")
    return cluster.directory / name


def test_only_the_current_password_of_admin_admits_a_broker(make_cluster):
    cluster = make_cluster(2, login=True)
    stray = cluster.add_broker()
    own = stray.settings["security.admin_password_file"]
    stray.settings |= NO_LOGINS
    assert "this one has none" in refusal(stray)
    stray.settings |= {"security.authentication": "required",
                       "security.admin_password_file": secret_file(cluster, "guess", "another password")}
    assert WAY_BACK in refusal(stray)
    cluster[1].await_log("refused a broker that did not prove")
    assert len(cluster.cli.json("broker", "list")) == 2

    cluster.varve("user", "set-password", "admin", "--password-stdin", stdin="the new password\n")
    admin = cluster.command_line(("admin", "the new password"))
    for node in 1, 2:
        wait_for(lambda node=node: cluster.command_line(("admin", ADMIN_PASSWORD), node).attempt("whoami").returncode,
                 "the end of the old password")
    stray.settings["security.admin_password_file"] = own
    assert "both need the current password of admin" in refusal(stray)
    own.write_text("the new password\n")
    wait_for(lambda: stray.try_start() is None, "the others to read the file again")
    admin.await_success("topic", "create", "orders", "--replication", 3)


def test_a_first_super_user_closes_the_port_and_every_member_stays(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders")
    wait_for(lambda: all((each.data_dir / "peer-secret").exists() for each in cluster), "the secret")
    cluster[3].stop()
    cluster.varve("user", "create", "root", "--super-user", "--password-stdin", stdin="the password of root\n")
    root = cluster.command_line(("root", "the password of root"))
    for node in 1, 2:
        cluster[node].await_log(CLOSED)
    cluster[3].start()
    root.await_success("produce", "orders", "secured")

    # The first seed would create a second cluster if it took the refusals for an empty one.
    cluster[1].wipe()
    assert WAY_BACK in refusal(cluster[1])
    cluster[1].data_dir.mkdir(exist_ok=True)
    shutil.copy(cluster[2].data_dir / "peer-secret", cluster[1].data_dir)
    cluster[1].start()
    cluster.kill()
    cluster.start()
    root.await_success("doctor")
    assert root.run("consume", "orders", "-e").split() == ["secured"]


def test_a_secret_file_admits_brokers_and_their_calls(make_cluster):
    cluster = make_cluster(3, start=False)
    cluster.configure({"peer.secret_file": secret_file(cluster, "secret", "0123456789abcdef")})
    cluster.start()
    cluster.varve("queue", "create", "tasks")
    for broker in cluster:
        cluster.command_line(node=broker.node).run("topic", "create", f"through-{broker.node}")
        with cluster.amqp(broker.node) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish("", "tasks", b"job", mandatory=True)
    stray = cluster.add_broker()
    stray.settings |= {"peer.secret_file": secret_file(cluster, "other", "fedcba9876543210")}
    assert "another secret" in refusal(stray)


@pytest.mark.parametrize(("text", "cause"), [("short", "fewer than 16 characters"), (None, "cannot be read")])
def test_an_unusable_secret_file_is_refused(make_cluster, text, cause):
    cluster = make_cluster(2, start=False)
    cluster.configure({"peer.secret_file": secret_file(cluster, "secret", text) if text else cluster.directory / "no"})
    assert cause in refusal(cluster[1])
