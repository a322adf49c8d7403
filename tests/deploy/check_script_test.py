"""The chart's check before an upgrade or a rollback, with the real programs and a mock API server."""
import os

import pytest
import yaml
from support.cases import attempt
from support.mock_server import serve
from varve_harness import SOURCE, clean_environment, program, reserved_address, wait_for

STATEFUL_SET = """metadata:
  labels:
    app.kubernetes.io/version: {version}
spec:
  replicas: {replicas}
  template:
    spec:
      initContainers:
      - command:
        - |
          a script

          with an empty line
  volumeClaimTemplates:
  - spec:
      resources:
        requests:
          storage: 1536Mi
"""


def pod(node, ready):
    return {"metadata": {"labels": {"statefulset.kubernetes.io/pod-name": f"varve-{node}"},
                         "annotations": {"varve/tls-mode": "allowed"}},
            "status": {"conditions": [{"lastTransitionTime": "2020-01-01T00:00:00Z", "status": str(ready),
                                       "type": "Ready"}]}}


@pytest.fixture(name="refusal")
def script(tmp_path):
    """Returns the output of a refusal, or "" if the change may proceed. `status` is that of the StatefulSet."""
    (tmp_path / "token").write_text("token")
    for name in "varve", "varved":
        (tmp_path / name).symlink_to(program(name.upper()))

    def refusal(brokers=3, unready=(), status=200, version="0.9.0", **variables):
        pods = {f"varve-{node}": pod(node, node not in unready) for node in range(1, brokers + 1)}

        def api(request):
            if "statefulsets" in request.path:
                return status, STATEFUL_SET.format(replicas=brokers, version=version)
            found = pods.get(request.path.rpartition("/")[2], {"items": list(pods.values())})
            return 200, yaml.safe_dump(found).replace("'", '"')

        with serve(("127.0.0.1", 0), api) as port:
            done = attempt("bash", SOURCE / "deploy/helm/varve/files/check.sh", env=clean_environment() | {
                "API_SERVER": f"http://127.0.0.1:{port}", "ACCOUNT": str(tmp_path), "NAMESPACE": "shop",
                "RELEASE": "varve", "STATEFUL_SET": "varve", "REPLICAS": "3", "INTERVAL": "0",
                "SERVERS": reserved_address(), "STORAGE_SIZE": "1536Mi", "STORAGE_CLASS": "", "TLS_MODE": "allowed",
                "SECRET_DIRECTORIES": "", "HAS_ALL_INPUTS": "true", "VARVE_DATA_DIR": str(tmp_path / "data"),
                "ZONE_COUNT": "1", "POLICY_CHOSEN": "false",
                "PATH": f"{tmp_path}:{os.environ['PATH']}"} | variables)
        assert ("REFUSED" if done.returncode else "no obstacle") in done.stdout, done.stdout + done.stderr
        return done.stdout if done.returncode else ""
    return refusal


def test_the_default_network_policy_of_0_8_0_is_deleted_only_on_request(refusal):
    assert "networkPolicy.enabled=false" in refusal(version="0.8.0")
    assert not refusal(version="0.8.0", POLICY_CHOSEN="true")
    assert not refusal(version="0.7.0")
    assert not refusal(version="0.9.0")


def test_a_member_is_dropped_only_after_its_decommissioning(refusal, make_cluster):
    cluster = make_cluster(4)
    servers = cluster[1].grpc
    assert "members of the cluster: 4." in refusal(5, SERVERS=servers)
    assert "members of the cluster: 4." in refusal(4, unready={4}, status=404, SERVERS=servers)
    assert not refusal(2, SERVERS=servers), "a change that brings members back is a repair"
    cluster.varve("broker", "decommission", 4, "--wait")
    assert not refusal(5, SERVERS=servers)
    wait_for(lambda: cluster[4].http_get("/readyz")[0] == 503, "the signal on which a check without a login relies")


def test_without_a_login_only_pods_that_are_not_ready_are_dropped(refusal, make_cluster):
    cluster = make_cluster(start=False)
    cluster.require_login()
    cluster.start()
    assert "still serve clients: 5." in refusal(5, unready={4}, SERVERS=cluster[1].grpc)
    assert not refusal(5, unready={4, 5}, SERVERS=cluster[1].grpc)


def test_strict_zones_are_refused_if_the_brokers_share_fewer(refusal, make_cluster):
    cluster = make_cluster(3, start=False)
    for broker, rack in zip(cluster, "aab", strict=True):
        broker.settings["rack"] = rack
    cluster.start()
    wait_for(lambda: all(each["rack"] for each in cluster.cli.json("broker", "list")), "the racks")
    assert "Set zones.count=2" in refusal(SERVERS=cluster[1].grpc, ZONE_COUNT="3")
    assert not refusal(SERVERS=cluster[1].grpc, ZONE_COUNT="2")
    assert not refusal(ZONE_COUNT="3"), "a cluster that does not answer may need this change"


@pytest.mark.parametrize(("change", "advice"), [
    ({"VARVE_LOG_FORMAT": "jsno"}, "jsno"),
    ({"STORAGE_SIZE": "1536M"}, "storage.size=1536Mi"),
    ({"STORAGE_CLASS": "fast"}, "--cascade=orphan"),
    ({"STATEFUL_SET": "log"}, "fullnameOverride=varve"),
    ({"status": 403}, "upgrade.skipChecks")])
def test_what_can_never_succeed_is_refused_in_any_cluster(refusal, change, advice):
    assert advice in refusal(**change)
    assert advice in refusal(unready={1, 2, 3}, **change)


@pytest.mark.parametrize(("change", "advice"), [
    ({"TLS_MODE": "required"}, "one step per update"), ({"VARVE_TLS_CERT": "missing"}, "tls.key")])
def test_what_may_be_a_repair_is_refused_only_in_a_ready_cluster(refusal, change, advice):
    assert advice in refusal(**change)
    assert not refusal(unready={3}, **change)


@pytest.mark.parametrize("change", [
    {"STORAGE_SIZE": "1.5Gi"}, {"STORAGE_SIZE": "1610612736"}, {"STORAGE_SIZE": "2Gi", "status": 404},
    {"brokers": 0, "status": 404}, {"REPLICAS": "5"}, {"TLS_MODE": "none"}, {"TLS_MODE": "preferred"}, {"TLS_MODE": ""},
    {"TLS_MODE": "required", "brokers": 1, "REPLICAS": "1"}, {"VARVE_TLS_CERT": "missing", "HAS_ALL_INPUTS": "false"},
    {"VARVE_TLS_CERT": "missing", "SECRET_DIRECTORIES": "missing"}])
def test_an_ordinary_change_passes(refusal, change):
    assert not refusal(**change)
