"""The faults that the harness injects take effect, and its reports reach scripts/test."""
import os
import subprocess
import sys

import pytest

from varve_harness import SOURCE, CommandLine, Refused


def test_a_restart_keeps_the_data_and_a_wipe_does_not(cluster):
    cluster.create_topic("orders", settings={"retention.ms": 600_000})
    cluster.varve("produce", "orders", stdin="first\n")
    producer = cluster.api.init_producer("payments")
    cluster.api.produce("orders", ["second"], producer=producer, transactional_id="payments")
    cluster.api.end_transaction("payments", producer, commit=True)
    cluster[1].restart()
    assert cluster.api.read("orders", isolation=2) == [(0, "first"), (1, "second")]
    cluster[1].wipe()
    cluster[1].environment["VARVE_RACK"] = "west"
    cluster.start()
    assert cluster.api.call("GetCluster").brokers[0].rack == "west"
    with pytest.raises(Refused, match="TOPIC"):
        cluster[1].call("GetTopic", name="orders")
    cluster[1].stop()


def test_a_cut_and_a_freeze_each_depose_a_leader(make_cluster):
    cluster = make_cluster(3, cuttable=True)
    cluster.create_topic("orders", replicas=3)
    cluster.api.move_leader("orders", 1)
    cluster.isolate(1)
    second = cluster.api.leader("orders", among=[cluster[2], cluster[3]])
    cluster.heal()
    second.freeze()
    assert cluster.api.leader("orders") is not second
    with pytest.raises(TimeoutError):
        second.http_get("/metrics", seconds=0.2)
    second.thaw()
    cluster.add_broker().start()
    assert len(cluster[4].call("GetCluster").brokers) == 4


def test_every_client_reaches_a_secured_broker(make_cluster):
    cluster = make_cluster(tls=True, login=True)
    cluster.create_topic("orders")
    assert [topic["name"] for topic in cluster.cli.json("topic", "list")] == ["orders"]
    assert cluster.command_line(("admin", "wrong")).attempt("topic", "list").returncode != 0
    with cluster.amqp():
        assert cluster[1].metric("varve_amqp_connections") == 1
    assert cluster[1].metric("varve_amqp_connections", no_such="label") is None


SAMPLE = """
import os, signal, pytest
def test_passes(): pass
def test_skips(): pytest.skip("needs a tape drive")
def test_fails(cluster): assert 1 == 2
def test_crashes(make_cluster):
    broker = make_cluster(start=False)[1]
    broker.wrapper = ["sh", "-c", "ulimit -c 0; kill -ABRT $$"]
    broker.launch()
    broker.process.wait()
"""


def test_the_summary_names_failures_crashes_and_skips(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(SOURCE / "scripts/testing")
    from test_report import read_own_counts
    (tmp_path / "sample_test.py").write_text(SAMPLE)
    done = subprocess.run([sys.executable, "-m", "pytest", "-p", "varve_harness.plugin", tmp_path], text=True,
                          env={**os.environ, "PYTHONPATH": str(SOURCE / "tests/support")}, capture_output=True)
    report = read_own_counts(done.stdout, "sample")
    assert (done.returncode, report.summary()) == (1, "1 passed, 2 failed, 1 skipped")
    assert report.skips == [("sample: test_skips", "needs a tape drive")]
    assert sorted(reason for _, reason in report.failures) == [
        "test_crashes: AssertionError: broker 1 died of SIGABRT", "test_fails: assert 1 == 2"]
    assert "--- log of broker 1" in done.stdout


def test_a_successful_command_must_not_complain(tmp_path, monkeypatch):
    noisy = tmp_path / "varve"
    noisy.write_text('#!/bin/sh\necho "$2" >&2\n')
    noisy.chmod(0o755)
    monkeypatch.setenv("VARVE", str(noisy))
    CommandLine(str(noisy), {}).run("warning: on purpose")
    with pytest.raises(AssertionError, match="printed to standard error"):
        CommandLine(str(noisy), {}).run("libvarve: this can crash")
