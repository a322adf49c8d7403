"""External listeners with TLS and logins of their own, beside main listeners that demand less."""
import re
import shutil
import signal
import ssl
import subprocess
import time

import pytest
from tls_cluster import Load, basic, connect, secured_cluster
from varve_harness import ADMIN_PASSWORD, Authority, Refused, reserved_address, rpc, run, wait_for
from varve_harness.manual import grant_to_anonymous
from wire_client import WireClient, error_codes


@pytest.fixture(scope="module")
def stopped(make_shared_cluster):
    return secured_cluster(make_shared_cluster, 1, start=False, side="external")


def check(cluster, changes):
    return subprocess.run([*cluster[1].command(**changes), "--check-config"], text=True, capture_output=True,
                          timeout=20, check=False)


def test_weaker_or_incomplete_settings_are_refused(stopped):
    broker = stopped[1]
    main_tls = {"tls.cert": broker.cert, "tls.key": broker.key, "tls.ca": broker.ca}
    weaker = "must not be weaker than the main ones, so remove external."
    for changes, cause in [
            ({"security.authentication": "required", "external.authentication": "optional"}, weaker + "authentication"),
            ({"external.authentication": "off"}, weaker + "authentication"),
            (main_tls | {"external.tls.mode": "allowed"}, weaker + "tls.mode"),
            (main_tls | {"tls.client_certificates": "required", "external.tls.client_certificates": "optional"},
             weaker + "tls.client_certificates"),
            ({"security.authentication": "off"}, "set it to optional"),
            ({"external.grpc.address": "", "external.kafka.address": ""}, "needs external.grpc.address or"),
            ({"external.tls.key": ""}, "external.tls.cert is set, which needs external.tls.key"),
            ({"external.tls.cert": ""}, "external.tls.key is set, which needs external.tls.cert"),
            ({"external.tls.cert": "", "external.tls.key": ""}, "external.tls.ca is set, which needs"),
            ({"external.tls.ca": "", "external.tls.client_certificates": "required"}, "needs external.tls.ca"),
            ({"external.tls.client_certificates": "none", "external.tls.user_rules": "dn"}, "other than none"),
            ({"external.tls.user_rules": "san"}, "rule 1 of external.tls.user_rules"),
            ({"external.tls.cert": broker.key}, f"external.tls.cert {broker.key} holds no certificate"),
            ({"external.tls.key": stopped.authority.key}, f"external.tls.key {stopped.authority.key} is not the key"),
            ({"external.tls.ca": stopped.directory}, f"external.tls.ca {stopped.directory} cannot be read")]:
        done = check(stopped, changes)
        assert done.returncode == 78 and cause in done.stderr, (changes, done.stderr)


def test_each_address_is_checked_by_the_policy_of_its_listener(stopped):
    reachable = {"external.kafka.address": "0.0.0.0:0", "external.kafka.advertise": "outside.test:9092"}
    done = check(stopped, reachable | {"advertise": "inside.test:9640"})
    assert done.returncode == 0 and "inside.test" not in done.stderr
    assert "external.tls.cert is not valid for outside.test" in done.stderr
    for changes in (reachable | {"external.authentication": ""}, {"amqp.address": "0.0.0.0:0"}):
        assert "authentication is not required" in check(stopped, changes).stderr


def test_a_certificate_is_critical_on_its_last_day(make_cluster):
    cluster = secured_cluster(make_cluster, 1, side="external")
    broker = cluster[1]
    for days, codes in (1, ["certificate_expires_today", "certificate_expiring"]), (2, ["certificate_expiring"]):
        renewed = cluster.authority.broker(days=days, unit="web", usage="serverAuth")
        shutil.copyfile(renewed.cert, broker.cert)
        shutil.copyfile(renewed.key, broker.key)
        cluster.await_conditions(*codes)
        assert ("critical" in cluster.cli.attempt("doctor").stdout.lower()) == (days == 1)


def test_the_certificate_is_reloaded_and_watched(make_cluster):
    cluster = secured_cluster(make_cluster, 1, side="external")
    broker, renewed = cluster[1], cluster.authority.broker(days=3, unit="web", usage="serverAuth")
    cluster.await_healthy()
    shutil.copyfile(renewed.cert, broker.cert)
    broker.send_signal(signal.SIGHUP)
    broker.await_log("reload failed: external.tls.key")
    assert broker.metric("varve_tls_reload_failed") == 1
    cluster.await_conditions("certificate_not_reloaded")
    shutil.copyfile(renewed.key, broker.key)
    cluster.await_conditions("certificate_expiring")
    assert "external.tls.cert" in cluster.cli.attempt("doctor").stdout
    for port in ("grpc", "kafka"):
        with connect(broker, port, cluster.authority.context()) as connection:
            assert connection.getpeercert(binary_form=True) == renewed.der()
    assert broker.metric("varve_tls_reloads_total") == 1
    for file, days in (("external_cert", 3), ("external_ca", 3650)):
        assert broker.metric("varve_tls_expiry_timestamp_seconds", file=file) == pytest.approx(
            time.time() + days * 86400, abs=600)
    assert broker.http_get("/api/health/checks/certificate-expiration/1/weeks")[0] == 503


def test_each_side_trusts_only_its_own_authority(make_cluster):
    cluster = secured_cluster(make_cluster, 1, {"tls.user_rules": "cn:outside-(.*)/$1/"}, start=False, side="external")
    broker, outside, inside = cluster[1], cluster.authority, Authority(cluster.directory, "inside")
    pair = inside.broker()
    broker.settings |= {"tls.cert": pair.cert, "tls.key": pair.key, "tls.ca": inside.cert, "tls.mode": "allowed"}
    broker.main_kafka = broker.start()["kafka"]
    cluster.cli.await_success("whoami")
    for address, authority, name in ((broker.kafka, outside, "outside-admin"), (broker.main_kafka, inside, "admin")):
        with WireClient(address, authority.context(authority.client(name))) as client:
            assert not error_codes(client.ask("DescribeUserScramCredentials", 0))
    for port, own, other in (("kafka", outside, inside), ("main_kafka", inside, outside), ("peer", inside, outside)):
        with pytest.raises(ssl.SSLError, match="UNKNOWN_CA"), connect(broker, port, own.context(other.broker())) as tls:
            tls.recv(1)
    # tls.mode does not open listeners that have their own certificate.
    with WireClient(broker.kafka) as client:
        assert "TLS" in client.ask("Metadata", 1)["topics"][0]["name"]
    broker.await_log("the external_kafka port refused a connection")
    assert broker.metric("varve_tls_refused_connections_total") == 4


def test_a_login_is_required_outside_with_the_main_certificate(make_cluster):
    outside = reserved_address()
    cluster = secured_cluster(make_cluster, 1, {
        "security.authentication": "optional", "external.authentication": "required",
        "external.kafka.address": outside})
    # The second certificate names no user.
    for pair, cause in ((None, "has not logged in"), (cluster.authority.broker(), "names no user")):
        with WireClient(cluster.bootstrap, cluster.authority.context(pair)) as client:
            assert client.ask("Metadata", 9)["brokers"]
        with WireClient(outside, cluster.authority.context(pair)) as client:
            client.send("Metadata", 9)
            client.await_close()
        assert re.search(f"audit login failed .*listener=kafka .*{cause}.* external=true", cluster[1].log())


def test_tls_outside_alone_reserves_the_descriptors_of_the_relay(make_cluster):
    cluster = make_cluster(start=False, tls=True)
    broker = cluster[1]
    broker.wrapper = ["prlimit", "--nofile=1000"]
    broker.start()
    broker.secure_only_outside()
    broker.restart()
    cluster.varve("topic", "list")
    everywhere, outside = re.findall(r"varved starting .*max_connections=(\d+)", broker.log())
    assert outside == everywhere


@pytest.fixture(scope="module")
def trio(make_shared_cluster):
    """The user ann may write to the topic t, which broker 2 leads."""
    cluster = make_shared_cluster(3, {"rebalance.auto": False}, start=False, tls=True, login=True, cuttable=True)
    for broker in cluster:
        broker.secure_only_outside()
    cluster.start()
    cluster.await_healthy()
    cluster.varve("acl", "allow", "ANONYMOUS", "--topic", "t", "--cluster", "--write", "--describe")
    cluster.varve("acl", "allow", "ANONYMOUS", "--topic", "t", "--delete")
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="her password\n")
    cluster.varve("acl", "allow", "ann", "--topic", "t", "--write")
    cluster.create_topic("t", replicas=3)
    cluster.api.move_leader("t", 2, 0)
    return cluster


def test_the_sides_share_users_and_records(trio):
    inside = trio[1].await_ready()
    run(["kcat", "-b", inside["kafka"], "-P", "-t", "t"], stdin="from inside\n")
    assert "from inside" in trio.kcat(
        "-Xsecurity.protocol=SASL_SSL", f"-Xssl.ca.location={trio.authority.cert}", "-Xsasl.mechanism=SCRAM-SHA-512",
        "-Xsasl.username=admin", f"-Xsasl.password={ADMIN_PASSWORD}", "-C", "-t", "t", "-e")
    ann = {"authorization": basic("ann", "her password")}
    with rpc.open_channel(inside["grpc"], None) as main:
        for channel, mode in ((main, "optional"), (trio[1].channel, "required")):
            assert rpc.call(channel, "WhoAmI", {}, ann, 20).authentication == mode
            with pytest.raises(Refused, match="lacks the right"):
                rpc.call(channel, "DeleteTopic", {"name": "t"}, ann, 20)
    denials = re.findall("audit denied user=ann .*", trio[1].log())
    assert [line.endswith("external=true") for line in denials] == [False, True]


@pytest.mark.parametrize("relayed", [False, True])
def test_a_forwarded_call_keeps_its_caller(trio, cleanup, relayed):
    def delete_records(channel, headers):
        request = {"items": [{"topic": "t", "high_watermark": True}]}
        return rpc.call(channel, "DeleteRecords", request, {"varve-forward": "true", **headers}, 30)

    if relayed:
        trio.cut(1, 2)
        cleanup.callback(trio.heal)
        trio[1].await_log("link_relayed")
    trio[2].forget_log()
    with pytest.raises(Refused, match="requires authentication"):
        delete_records(trio[1].channel, {})
    delete_records(trio[1].channel, trio[1].authorization())
    with rpc.open_channel(trio[1].settings["grpc.address"], None) as main:
        delete_records(main, {})
    changes = re.findall(r"(?m)audit change user=(\w+) .*?( external=true)?$", trio[2].log())
    assert changes == [("admin", " external=true"), ("anonymous", "")]


def test_a_running_cluster_is_secured_outside(make_cluster):
    """The steps of docs/operations/external-listeners.md, under load from both sides."""
    cluster = make_cluster(3, start=False)
    for broker in cluster:
        broker.settings["external.grpc.address"] = reserved_address()
    cluster.start()
    cluster.varve("topic", "create", "t", "-p", "3", "-r", "3")
    old, new = cluster.cli, cluster.command_line(("admin", ADMIN_PASSWORD))
    for client in (old, new):
        client.environment["VARVE_SERVER"] = ",".join(each.settings["external.grpc.address"] for each in cluster)
    new.environment["VARVE_TLS_CA"] = str(cluster.authority.cert)
    inside_load, old_load = Load(cluster, cluster.cli, "t", "inside"), Load(cluster, old, "t", "old")

    def restart(*nodes):
        for node in nodes:
            cluster[node].stop()
            cluster[node].start()
            cluster.await_healthy()

    def laxer_brokers():
        return re.findall(r"external listeners of node (\d) do not require ([\w ]+)",
                          cluster.cli.attempt("doctor").stderr)

    pair, password = cluster.authority.broker(unit="web"), cluster.directory / "password"
    password.write_text(ADMIN_PASSWORD)
    cluster.varve(*grant_to_anonymous())
    cluster.configure({"external.tls.cert": pair.cert, "external.tls.key": pair.key, "external.tls.mode": "allowed",
                       "security.authentication": "optional", "security.admin_password_file": password})
    restart(1, 2, 3)
    new_load, sent = Load(cluster, new, "t", "new"), old_load.finish()
    cluster.configure({"external.tls.mode": None, "external.authentication": "required"})
    restart(1, 2)
    wait_for(lambda: laxer_brokers() == [("3", "TLS"), ("3", "a login")], "doctor to name the last broker")
    restart(3)
    assert laxer_brokers() == []
    sent += inside_load.finish() + new_load.finish()
    assert sorted(new.run("-q", "consume", "t", "-e", "-f", "%v\\n").split()) == sorted(sent)
    assert "requires TLS" in old.attempt("topic", "list").stderr
