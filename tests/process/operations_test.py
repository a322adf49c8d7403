"""What deployment tools rely on: SIGHUP, the probe for rolling restarts, and the archive of the three-host guide."""
import os
import shutil
import signal
import ssl

import pytest
from varve_harness import wait_for

IN_SYNC = "/readyz?replicas=in-sync"
CAUGHT_UP = "/readyz?caught-up=true"


def served_certificate(broker):
    host, port = broker.http.split(":")
    return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((host, int(port))))


def test_sighup_does_not_count_as_a_signal_to_stop(cluster):
    cluster[1].send_signal(signal.SIGHUP)
    cluster[1].await_log("nothing to reload")
    assert cluster[1].http_get("/readyz")[0] == 200
    cluster[1].send_signal(signal.SIGTERM)
    cluster[1].await_log("asked to stop")
    cluster[1].process.send_signal(signal.SIGHUP)
    assert cluster[1].await_exit() == 0


def test_sighup_reloads_certificates_even_before_the_cluster_has_formed(make_cluster):
    cluster = make_cluster(3, start=False, tls=True)
    broker, renewed = cluster[1], cluster.authority.broker()
    broker.launch()
    broker.await_log("waiting")
    before = served_certificate(broker)

    shutil.copyfile(renewed.cert, broker.cert)
    broker.send_signal(signal.SIGHUP)
    broker.await_log("reload failed: tls.key")
    assert served_certificate(broker) == before
    assert broker.metric("varve_tls_reload_failed") == 1

    shutil.copyfile(renewed.key, broker.key)
    broker.send_signal(signal.SIGHUP)
    broker.await_log("reload complete")
    assert served_certificate(broker) == renewed.der()
    assert broker.metric("varve_tls_reload_failed") == 0


def await_in_sync(cluster):
    wait_for(lambda: all(each.http_get(IN_SYNC)[0] == 200 for each in cluster), "replicas in sync", pause=0.3)
    wait_for(lambda: all(each.http_get(CAUGHT_UP)[0] == 200 for each in cluster), "brokers to catch up", pause=0.3)


def await_problem(cluster, problem):
    wait_for(lambda: any(each.http_get(IN_SYNC) == (503, problem + "\n") for each in cluster.running()),
             problem, pause=0.3)
    assert all(each.http_get("/readyz")[0] == 200 for each in cluster.running())


def test_replicas_are_not_in_sync_while_one_is_down_or_being_copied(make_cluster):
    cluster = make_cluster(3, {"recovery_rate": "1MiB"})
    cluster.create_topic("orders")
    for _ in range(20):
        cluster.api.produce("orders", [os.urandom(500_000)])
    await_in_sync(cluster)
    cluster[3].stop()
    await_problem(cluster, "a partition is under-replicated")
    cluster[3].start()
    await_in_sync(cluster)
    cluster[3].wipe()
    cluster[3].start()
    await_problem(cluster, "a replica is being copied")
    assert cluster[3].http_get(CAUGHT_UP)[0] == 503
    await_in_sync(cluster)


def test_one_of_five_brokers_catches_up_on_a_new_disk_during_its_maintenance(make_cluster):
    cluster = make_cluster(5)
    cluster.create_topic("orders", replicas=5)
    await_in_sync(cluster)
    cluster.varve("broker", "maintenance", 2, "on", "--wait")
    cluster[2].wipe()
    cluster[2].start()
    wait_for(lambda: cluster[2].http_get(CAUGHT_UP)[0] == 200, "the broker to catch up", pause=0.3)


@pytest.mark.parametrize("size", [1, 2, 4])
def test_the_probe_needs_no_login_and_accepts_learners_of_the_metadata(make_cluster, size):
    cluster = make_cluster(size, tls=True, login=True)
    for broker in cluster:
        broker.login = None
    await_in_sync(cluster)
    assert cluster[1].http_get("/readyz?replicas=all")[0] == 400
