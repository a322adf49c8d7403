"""How deploy/local_cluster.sh watches its brokers start, with a mock in place of varved."""

import os
import re
import subprocess

from support.cases import attempt, run, wait_for
from varve_harness import SOURCE

SCRIPT = SOURCE / "deploy/local_cluster.sh"
MOCK = """#!/usr/bin/python3
import pathlib, signal, sys
pathlib.Path(sys.argv[-1].removeprefix("--ready-file=")).write_text(sys.argv[-3].replace("--http.address", "http"))
signal.pause()
"""
SECOND_FAILS = """#!/usr/bin/python3
import signal, sys
if "--node_id=2" not in sys.argv:
    signal.alarm(120)  # `wipe` misses a broker that has only just been forked.
    signal.pause()
"""


def test_a_broker_that_is_slow_to_be_executed_is_waited_for(work):
    mock, cluster = work / "varved", work / "slow"
    mock.write_text(MOCK)
    mock.chmod(0o755)
    cluster.mkdir()
    os.mkfifo(cluster / "1.log")  # The shell's child cannot execute the broker until this has a reader.
    script = subprocess.Popen([SCRIPT, "start", cluster], env=os.environ | {"VARVED": str(mock)},
                              stdout=subprocess.DEVNULL)
    try:
        wait_for((cluster / "3.ready").exists, "the last broker")
        with (cluster / "1.log").open():
            wait_for((cluster / "1.ready").exists, "the first broker")
        assert script.wait(60) == 0
    finally:
        run(SCRIPT, "wipe", cluster)


def test_a_broker_that_exits_is_reported(work):
    done = attempt(SCRIPT, "start", work / "failing", env=os.environ | {"VARVED": "/bin/false"})
    assert done.returncode == 1
    assert "broker 1 exited" in done.stderr, done.stderr


def test_a_later_broker_that_exits_is_reported_while_the_first_waits_for_it(work):
    mock = work / "second_fails"
    mock.write_text(SECOND_FAILS)
    mock.chmod(0o755)
    try:
        done = attempt(SCRIPT, "start", work / "second", env=os.environ | {"VARVED": str(mock)})
        assert done.returncode == 1 and "broker 2 exited" in done.stderr, done.stderr
    finally:
        run(SCRIPT, "wipe", work / "second")


def test_brokers_are_found_under_any_spelling_of_their_directory(work):
    mock = work / "varved"
    mock.write_text(MOCK)
    mock.chmod(0o755)
    try:
        # The output is a pipe, so `start` returns only if the brokers do not hold it open.
        said = run(SCRIPT, "start", "spelt", cwd=work, env=os.environ | {"VARVED": str(mock)}, timeout=60)
        assert "three brokers are ready" in said
        assert run(SCRIPT, "status", f"{work}/spelt/").count(" runs, ") == 3
    finally:
        run(SCRIPT, "wipe", "spelt", cwd=work)


def test_prometheus_gets_the_brokers_and_the_alerts(work):
    mock, cluster = work / "varved", work / "watched cluster"
    mock.write_text(MOCK)
    mock.chmod(0o755)
    assert "run 'start' first" in attempt(SCRIPT, "prometheus", cluster).stderr
    port = 9665
    with (work / "printed").open("w") as printed:
        subprocess.run([SCRIPT, "start", cluster], env=os.environ | {"VARVED": str(mock)},
                       stdout=printed, check=True)
    try:
        consoles = re.findall(r"console at http://(.*)/", (work / "printed").read_text())
        assert consoles == [f"127.0.0.1:{port - 21 + 10 * i}" for i in range(3)], consoles
        # The mocks do not listen, so Prometheus would scrape ports that are not this test's.
        stub = work / "bin/prometheus"
        stub.parent.mkdir()
        stub.write_text("#!/usr/bin/python3\nimport signal\nprint('Server is ready', flush=True)\nsignal.pause()\n")
        stub.chmod(0o755)
        for _ in range(2):
            said = run(SCRIPT, "prometheus", cluster, env=os.environ | {"PATH": f"{stub.parent}:{os.environ['PATH']}"})
            assert f"http://127.0.0.1:{port}/alerts" in said, said
        assert all(console in (cluster / "prometheus/targets.yml").read_text() for console in consoles)
        assert "alerts.yml\n  SUCCESS" in run("promtool", "check", "config", cluster / "prometheus/prometheus.yml")
        assert "Prometheus is at" in run(SCRIPT, "status", cluster)
    finally:
        run(SCRIPT, "wipe", cluster)
    assert not cluster.exists()


def test_wipe_spares_a_directory_that_is_no_cluster(work):
    (work / "disks/data1").mkdir(parents=True)
    done = attempt(SCRIPT, "wipe", work / "disks")
    assert (work / "disks/data1").exists()
    assert done.returncode == 1 and "nothing was removed" in done.stderr, done.stderr
