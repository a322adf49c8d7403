"""The rollout script of the chart against a mock API server and a mock broker whose probes a mesh has rewritten."""
import contextlib
import os
import random
import subprocess
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
from support.mock_server import serve
from varve_harness import SOURCE, Authority, clean_environment, wait_for

STATEFUL_SET = """metadata:
  annotations:
    checksum/release: sum
  generation: 2
spec:
  minReadySeconds: 1
  replicas: {pods}
  serviceName: varve-brokers
  template:
    spec:
      containers:
      - name: varved
        readinessProbe:
          httpGet:
            scheme: {scheme}
status:
  observedGeneration: 2
  readyReplicas: 1
  replicas: 1
  updateRevision: new
  updatedReplicas: {updated}
"""
POD = """metadata:
  labels:
    controller-revision-hash: old
  uid: one
spec:
  containers:
  - name: varved
    readinessProbe:
      httpGet:
        port: 15020
        scheme: HTTP
status:
  conditions:
  - lastTransitionTime: "2020-01-01T00:00:00Z"
    status: "{ready}"
    type: Ready
  podIP: {address}
"""


@contextlib.contextmanager
def rollout(directory, broker, scheme="HTTP", tls=False, *, updated=0, replicas=1, pods=1, unready=None):
    """Yields the evictions and deletions. The command line is a mock that runs the file named after its verb."""
    # The port is fixed, so the broker gets a loopback address of its own.
    address = f"127.{random.randrange(1, 255)}.{os.getpid() % 256}.{random.randrange(1, 255)}"
    evictions = []

    def api(request):
        if request.path.endswith("/eviction") or request.command == "DELETE":
            evictions.append(request.path)
        text = STATEFUL_SET if "statefulsets" in request.path else POD
        ready = not request.path.endswith(f"/varve-{unready}")
        return 200, text.format(scheme=scheme, address=address, updated=updated, pods=pods, ready=ready)

    (directory / "token").write_text("token")
    (directory / "varve").write_text(f'#!/bin/sh\n. "{directory}/$2"\nexit 6\n')
    (directory / "varve").chmod(0o755)
    output, pair = directory / "log", Authority(directory, "ca").broker() if tls else None
    with serve((address, 9644), broker, pair), serve(("127.0.0.1", 0), api) as port, output.open("w") as log:
        script = subprocess.Popen(
            ["bash", SOURCE / "deploy/helm/varve/files/rollout.sh"], stdout=log, env=clean_environment() | {
                "API_SERVER": f"http://127.0.0.1:{port}", "ACCOUNT": str(directory), "NAMESPACE": "shop",
                "STATEFUL_SET": "varve", "CHECKSUM": "sum", "DONE_FILE": str(directory / "done"), "INTERVAL": "0.1",
                "REPLICAS": str(replicas), "PATH": f"{directory}:{os.environ['PATH']}"})
        try:
            yield evictions
        finally:
            script.terminate()
            script.wait()


def test_a_pod_is_replaced_once_it_can_stop(tmp_path):
    (tmp_path / "list").write_text("""echo '{"answered":true}'; exit 0""")
    (tmp_path / "can-stop").write_text("printf 'OBSTACLE  WHAT\\nno_majority  orders/0\\n'; exit 9")
    probes = []
    with rollout(tmp_path, lambda request: probes.append(request) or (200, "")) as evictions:
        wait_for(lambda: "no_majority orders/0" in (tmp_path / "log").read_text(), "the script to wait")
        assert not evictions and not probes
        (tmp_path / "yes").write_text('[ "$3" = 1 ] && exit 0')
        (tmp_path / "yes").replace(tmp_path / "can-stop")
        wait_for(lambda: evictions, "the eviction")
    assert not probes


@pytest.mark.parametrize(("scheme", "tls", "listing"), [
    ("HTTPS", True, "exit 5"), ("HTTP", True, "exit 6"), ("HTTPS", False, """echo '{"answered":false}'; exit 0""")])
def test_the_probes_decide_if_the_command_line_cannot_ask(tmp_path, scheme, tls, listing):
    statuses, hosts = [503], set()

    def broker(request):
        hosts.add(request.headers["Host"])
        return statuses[-1], "a replica lags"

    (tmp_path / "list").write_text(listing)
    (tmp_path / "can-stop").write_text("exit 9")
    with rollout(tmp_path, broker, scheme, tls) as evictions:
        wait_for(lambda: "a replica lags" in (tmp_path / "log").read_text(), "the script to wait")
        assert not evictions
        statuses.append(200)
        wait_for(lambda: evictions, "the eviction")
    assert hosts == {"varve-1.varve-brokers.shop.svc:9644"}


def test_a_broker_that_serves_while_it_catches_up_is_replaced_only_if_it_can_stop(tmp_path: Path) -> None:
    (tmp_path / "list").write_text("""echo '{"answered":true}'; exit 0""")
    (tmp_path / "can-stop").write_text("printf 'OBSTACLE  WHAT\\nno_majority  orders/0\\n'; exit 9")
    with rollout(tmp_path, lambda _: (200, ""), replicas=3, pods=3, unready=2) as stops:
        wait_for(lambda: stops or "no_majority orders/0" in (tmp_path / "log").read_text(), "the script to wait")
        assert not stops
        (tmp_path / "yes").write_text("exit 0")
        (tmp_path / "yes").replace(tmp_path / "can-stop")
        wait_for(lambda: stops, "the deletion")
    assert {path.split("/")[-1] for path in stops} == {"varve-2"}


def test_without_the_command_line_a_broker_that_catches_up_waits_only_until_the_others_serve(tmp_path: Path) -> None:
    (tmp_path / "list").write_text("exit 5")
    silent = ["varve-3."]

    def broker(request: BaseHTTPRequestHandler) -> tuple[int, str]:
        fails = "in-sync" in request.path or request.headers["Host"].startswith(tuple(silent))
        return 503 if fails else 200, ""

    with rollout(tmp_path, broker, replicas=3, pods=3, unready=2) as stops:
        wait_for(lambda: stops or "varve-3 serves no clients" in (tmp_path / "log").read_text(), "the script to wait")
        assert not stops
        silent.clear()
        wait_for(lambda: stops, "the deletion")
    assert {path.split("/")[-1] for path in stops} == {"varve-2"}


def expect_report(directory, text):
    wait_for(lambda: text in (directory / "log").read_text() or (directory / "done").exists(), text)
    assert not (directory / "done").exists()


def test_a_scaled_stateful_set_fails_the_rollout(tmp_path):
    with rollout(tmp_path, lambda _: (200, ""), updated=1, replicas=3):
        expect_report(tmp_path, "kubectl -n shop scale statefulset varve --replicas=3")


def test_a_member_without_a_pod_fails_the_rollout(tmp_path):
    (tmp_path / "list").write_text("""printf '{"node":%d,"answered":%s}\\n' 1 true 2 false 3 false; exit 0""")
    with rollout(tmp_path, lambda _: (200, ""), updated=1):
        expect_report(tmp_path, "have no pod: 2 3.")
        # A member that answers runs somewhere else.
        (tmp_path / "new").write_text("""printf '{"node":%d,"answered":true}\\n' 1 7; exit 0""")
        (tmp_path / "new").replace(tmp_path / "list")
        wait_for((tmp_path / "done").exists, "the end of the rollout")


def test_without_a_login_the_rollout_ends_once_the_replicas_are_in_sync(tmp_path):
    (tmp_path / "list").write_text("exit 5")
    statuses = [503]
    with rollout(tmp_path, lambda _: (statuses[-1], "a partition has no leader"), updated=1):
        expect_report(tmp_path, "a partition has no leader")
        statuses.append(200)
        wait_for((tmp_path / "done").exists, "the end of the rollout")
