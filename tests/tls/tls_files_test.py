"""The files of TLS: which ones a broker refuses, and what happens when they change while it runs."""
import os
import re
import shutil
import ssl
import subprocess
import time

import pytest
from tls_cluster import PORTS, Load, connect, secured_cluster
from varve_harness import Authority, openssl, wait_for


@pytest.fixture(scope="module")
def cluster(make_shared_cluster):
    """Its broker only checks its settings."""
    return secured_cluster(make_shared_cluster, 1, start=False)


@pytest.fixture
def running(make_cluster):
    cluster = secured_cluster(make_cluster)
    cluster.await_healthy()
    cluster.varve("topic", "create", "t", "-r", "3")
    return cluster


def check(cluster, changes):
    return subprocess.run([*cluster[1].command(**changes), "--check-config"], text=True, capture_output=True,
                          timeout=20, check=False)


def refused(cluster, changes, cause):
    done = check(cluster, changes)
    assert done.returncode != 0, changes
    assert cause in done.stderr


def file(cluster, contents):
    path = cluster.directory / "edited.pem"
    path.write_bytes(contents)
    return path


def test_incomplete_settings(cluster):
    refused(cluster, {"tls.key": ""}, "tls.cert is set, and tls.key is not")
    refused(cluster, {"tls.cert": "", "tls.key": ""}, "tls.ca is set")
    refused(cluster, {"tls.ca": ""}, "tls.ca, with which brokers verify each other")
    refused(cluster, {"tls.ca": "", "tls.client_certificates": "required"}, "needs tls.cert, tls.key and tls.ca")


def test_required_authentication_needs_a_protected_peer_port(cluster):
    reachable = {"peer.address": "0.0.0.0:0", "peer.advertise": cluster[1].peer}
    assert check(cluster, reachable).returncode == 0
    refused(cluster, {**reachable, "tls.mode": "preferred"}, "set tls.mode to required")
    refused(cluster, {**reachable, "tls.cert": "", "tls.key": "", "tls.ca": "", "security.allow_anonymous": "true"},
                 "change everything as a broker")


def test_unusable_files(cluster):
    certificate = cluster[1].cert.read_bytes()
    refused(cluster, {"tls.cert": cluster.directory / "missing"}, "No such file")
    refused(cluster, {"tls.ca": cluster.directory}, "not a regular file")
    refused(cluster, {"tls.cert": file(cluster, b"")}, "holds no certificate")
    refused(cluster, {"tls.cert": cluster[1].key}, "holds no certificate")
    refused(cluster, {"tls.cert": file(cluster, certificate + certificate[:200])},
            "cut off or damaged in certificate 2")
    refused(cluster, {"tls.key": cluster.authority.key}, "is not the key of any certificate")
    encrypted = openssl("pkey", "-in", cluster[1].key, "-aes128", "-passout", "pass:secret")
    refused(cluster, {"tls.key": file(cluster, encrypted)}, "passphrase")


def test_certificates_that_other_brokers_would_refuse(cluster):
    for pair, cause in ((cluster.authority.broker(unit="web"), "lacks OU=varve-broker"),
                        (cluster.authority.broker(names="DNS:elsewhere"), "not valid for the host name 127.0.0.1"),
                        (cluster.authority.broker(usage="serverAuth"), "serverAuth and clientAuth"),
                        (Authority(cluster.directory, "foreign").broker(), "not signed by a CA in tls.ca")):
        refused(cluster, {"tls.cert": pair.cert, "tls.key": pair.key}, cause)


def test_an_advertised_host_that_the_certificate_lacks(cluster):
    done = check(cluster, {"kafka.address": "127.0.0.2:0"})
    assert done.returncode == 0
    assert "not valid for 127.0.0.2, which this broker advertises from kafka.address" in done.stderr
    assert "certificate" not in check(cluster, {}).stderr


def test_one_file_as_an_editor_saves_it(cluster):
    both = cluster[1].cert.read_bytes() + b"a comment\n" + cluster[1].key.read_bytes()
    path = file(cluster, b"\xef\xbb\xbf" + both.replace(b"\n", b"\r\n").rstrip())
    done = check(cluster, {"tls.cert": path, "tls.key": path})
    assert done.returncode == 0, done.stderr


def served(broker, port):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with connect(broker, port, context) as connection:
        return connection.getpeercert(binary_form=True)


def test_files_change_under_load(running):
    load = Load(running, running.cli, "t", "record")
    authority, (in_turn, linked, damaged) = running.authority, running
    renewed = {in_turn: authority.broker(days=3), linked: authority.broker()}
    before = served(in_turn, "grpc"), served(damaged, "grpc")
    good = damaged.cert.read_bytes()

    shutil.copyfile(renewed[in_turn].cert, in_turn.cert)
    for target, path in ((renewed[linked].key, linked.key), (renewed[linked].cert, linked.cert)):
        os.symlink(target, linked.directory / "link")
        os.replace(linked.directory / "link", path)
    damaged.cert.write_bytes(good[:300])

    in_turn.await_log("is not the key of any certificate")
    damaged.await_log("the previous TLS files stay in use")
    assert (served(in_turn, "grpc"), served(damaged, "grpc")) == before
    assert damaged.metric("varve_tls_reload_failed") == 1
    assert re.search("(?s)certificate_not_reloaded.*cut off", running.cli.attempt("doctor").stdout)

    shutil.copyfile(renewed[in_turn].key, in_turn.key)
    damaged.cert.write_bytes(good)
    for broker, pair in renewed.items():
        broker.await_log("reloaded the TLS files")
        for port in PORTS:
            assert served(broker, port) == pair.der(), port
    damaged.await_log("the TLS files are valid again")
    assert damaged.metric("varve_tls_reload_failed") == 0
    assert in_turn.metric("varve_tls_expiry_timestamp_seconds", file="cert") == pytest.approx(
        time.time() + 3 * 86400, abs=600)
    report = running.cli.attempt("doctor").stdout
    assert "certificate_expiring" in report
    assert "certificate_not_reloaded" not in report

    sent = load.finish()
    assert running.cli.run("-q", "consume", "t", "-e", "-f", "%v\\n").split() == sent


def test_the_authority_is_replaced(running):
    old, new = running.authority, Authority(running.directory, "next")
    both = old.cert.read_bytes() + new.cert.read_bytes()
    old.cert.write_bytes(both)  # the clients' file

    def await_reloads(count):
        wait_for(lambda: all(
            broker.metric("varve_tls_reloads_total") == count for broker in running),
                 "a reload")

    for broker in running:
        broker.ca.write_bytes(both)
    await_reloads(1)
    for broker in running:
        broker.use_tls(new, new.broker())
    await_reloads(2)
    # The other two must dial it, and answer it, with what they have reloaded.
    running[1].stop()
    running[1].start()
    running.cli.await_success("doctor")
