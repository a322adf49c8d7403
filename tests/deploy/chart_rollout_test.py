"""Updates of the Helm chart on a real Kubernetes control plane: no pod is replaced while another one is unavailable.

The test reports the pods' status in place of a kubelet, and a mock answers for the brokers. The cases build on each
other. KUBERNETES_VERSION selects the control plane.
"""

import http.server
import os
import threading
import time

import pytest
from support.cases import conda_environment, require_namespaces, wait_for
from support.chart import CHART, ZONE, examples, released_chart
from support.control_plane import ControlPlane
from support.rollout import Rollout
from varve_harness import isolate_network

PODS = "/api/v1/namespaces/default/pods"
BUDGET = "/apis/policy/v1/namespaces/default/poddisruptionbudgets/varve"
MIN_READY = 3600


class MockBroker(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        address = self.connection.getsockname()[0]
        lags = self.path == "/readyz?replicas=in-sync" and address == self.server.lagging
        self.send_response(503 if lags or address == self.server.down else 200)
        self.end_headers()

    def log_message(self, *_):
        pass


class Release:
    def __init__(self, api, brokers):
        self.api, self.brokers, self.known = api, brokers, {}

    def helm(self, *values, chart=CHART):
        return self.api.run_tool("helm", "upgrade", "--install", "--reuse-values", "--no-hooks", "varve", chart,
                                 *(f"--set={value}" for value in values))

    def upgrade(self, *values):
        done = self.helm(*values)
        assert done.returncode == 0, done.stderr
        return Rollout(self.api, "default")

    def pods(self):
        return {int(pod["metadata"]["name"][-1]): pod["metadata"]["uid"] for pod in self.api.call("GET", PODS)["items"]}

    def report(self, node, ready=True, age=2 * MIN_READY):
        since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - age))
        self.api.call("PATCH", f"{PODS}/varve-{node}/status", {"status": {
            "phase": "Running", "podIP": f"127.0.0.{node}", "conditions": [
                {"type": "Initialized", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"},
                {"type": "Ready", "status": str(ready), "lastTransitionTime": since}]}})

    def expect_new_pod(self, node):
        # If its controller does not see an evicted pod go, the disruption budget counts that pod for two more minutes.
        wait_for(lambda: self.pods().get(node, self.known[node]) != self.known[node], f"a new pod {node}", seconds=180)
        self.known[node] = self.pods()[node]
        assert self.pods() == self.known

    def expect_wait(self, rollout, reason):
        wait_for(lambda: rollout.says(reason), reason, seconds=60)
        assert self.pods() == self.known
        assert not rollout.done.exists()

    def finish(self, rollout, *order):
        for node in order:
            self.expect_new_pod(node)
            self.expect_wait(rollout, f"varve-{node} is not ready")
            self.report(node)
        wait_for(rollout.done.exists, "the end of the rollout")
        assert self.pods() == self.known


@pytest.fixture(scope="module", name="release")
def release_0_7_0(work):
    require_namespaces()
    old = released_chart("0.7.0", work)
    version = os.environ.get("KUBERNETES_VERSION", "1.33")
    tools = conda_environment(f"kubernetes-{version}", f"kubernetes-server={version}", "kubernetes-helm", "etcd",
                              f"kubernetes-client={version}")
    isolate_network()
    with ControlPlane(work, tools) as api, http.server.HTTPServer(("", 9644), MockBroker) as brokers:
        brokers.lagging = brokers.down = None
        threading.Thread(target=brokers.serve_forever, daemon=True).start()
        release = Release(api, brokers)
        done = release.helm("auth.allowAnonymous=true", f"minReadySeconds={MIN_READY}", chart=old)
        assert done.returncode == 0, done.stderr
        wait_for(lambda: len(release.pods()) == 3, "the pods")
        release.known = release.pods()
        for node in release.known:
            release.report(node)
        yield release
        brokers.shutdown()


def test_an_upgrade_from_0_7_0_while_a_pod_is_down_stops_no_other(release):
    release.report(1, ready=False)
    with release.upgrade("image.tag=second") as rollout:
        release.finish(rollout, 1, 3, 2)


def test_each_step_waits_for_min_ready_seconds_replicas_and_the_budget(release):
    with release.upgrade("settings.log.level=warn") as rollout:
        release.expect_new_pod(3)
        release.report(3, age=0)
        release.expect_wait(rollout, "varve-3 has not been ready for minReadySeconds")
        release.brokers.lagging = "127.0.0.1"
        release.report(3)
        release.expect_wait(rollout, "varve-1 does not report its replicas in sync")
        release.api.call("PATCH", BUDGET, {"spec": {"maxUnavailable": 0}})
        release.brokers.lagging = None
        release.expect_wait(rollout, "disruption budget")
        release.api.call("PATCH", BUDGET + "?fieldManager=helm", {"spec": {"maxUnavailable": 1}})
        release.finish(rollout, 2, 1)


def test_a_broken_update_stops_at_one_pod_and_can_be_undone(release):
    with release.upgrade("image.tag=broken") as first:
        release.expect_new_pod(3)
        release.report(1, ready=False)
        release.expect_wait(first, "varve-3 is not ready")
        with release.upgrade("image.tag=second") as second:
            # Pod 3 has never started, so it does not wait for pod 1.
            release.expect_new_pod(3)
            release.expect_wait(first, "does not show this release")
            release.expect_wait(second, "varve-1 is not ready")
            release.report(1)
            release.report(3)
            release.finish(second)


def test_a_broker_that_restarts_during_a_broken_update_keeps_its_revision_for_a_while(release):
    with release.upgrade("image.tag=broken") as rollout:
        release.expect_new_pod(3)
        release.brokers.down = "127.0.0.1"
        release.report(1, ready=False, age=0)
        release.report(2, ready=False)
        release.report(3, age=0)
        release.expect_wait(rollout, "varve-3 has not been ready for minReadySeconds")
        release.report(1, ready=False)
        release.expect_new_pod(1)
        release.brokers.down = None
        release.report(1)
        release.report(3)
        release.finish(rollout, 2)


def test_a_lost_pod_returns_while_another_is_down(release):
    release.report(1, ready=False)
    release.api.call("DELETE", PODS + "/varve-2")
    release.expect_new_pod(2)


def test_the_rollout_pod_is_restricted_and_is_no_broker(release):
    api = release.api
    pod = api.call("GET", "/apis/apps/v1/namespaces/default/deployments/varve-rollout")["spec"]["template"]
    assert not api.call("GET", BUDGET)["spec"]["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
    api.call("PATCH", "/api/v1/namespaces/default",
             {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    api.call("POST", PODS + "?dryRun=All", {"metadata": {"name": "rollout"}, "spec": pod["spec"]})


def test_the_api_server_accepts_every_variant(release):
    secure = "tls.secretName=tls,auth.adminPasswordSecret=admin,"
    variants = [("", values) for values in (
        "auth.allowAnonymous=true,replicas=1,zones.rackFrom=none,listenHost=[::],fullnameOverride=" + "n" * 50,
        secure + "auth.oidc.issuer=https://id.test,auth.oidc.audience=varve,auth.oidc.caSecret=company",
        secure + "external.type=LoadBalancer,external.hosts={a.test,b.test,192.0.2.1},zones.strict=true,"
        "external.sourceRanges={192.0.2.0/24},external.annotations.a=b,image.pullSecrets={registry},"
        "storage.className=fast,nodeSelector.disk=ssd,tolerations[0].operator=Exists,podAnnotations.a=b,"
        "priorityClassName=system-cluster-critical,updateStrategy=OnDelete",
        "auth.allowAnonymous=true,external.type=LoadBalancer,external.domain=example.com,"
        "external.tls.secretName=outside,external.tls.clientCaSecret=ca,external.auth.adminPasswordSecret=a",
        secure + "external.type=NodePort,external.hosts={nodes.test},zones.rackFrom=podLabel",
        secure + "networkPolicy.enabled=true,networkPolicy.clients=all",
        secure + "networkPolicy.enabled=true,networkPolicy.clients=none",
        secure + "objectStore.url=s3://new,objectStore.credentialsSecret=aws,restore.url=s3://old")]
    variants += [(text, secure) for text in examples("yaml values") + examples("yaml values", "oidc.md")]
    for text, values in variants:
        done = release.api.run_tool("helm", "template", "other", CHART, "--values=-", "--set", values, input=text)
        assert done.returncode == 0, done.stderr
        done = release.api.run_tool("kubectl", "create", "--dry-run=server", "--validate=strict", "-f", "-",
                                    input=done.stdout)
        assert done.returncode == 0, done.stderr


def test_the_scheduler_spreads_the_brokers_over_zones(release):
    # Most nodes are in one zone, so that spreading over nodes alone would not do.
    for name in "a1", "a2", "a3", "a4", "b1", "c1":
        release.api.call("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {ZONE: name[0], "kubernetes.io/hostname": name}},
            "status": {"capacity": {"cpu": "8", "memory": "16Gi", "pods": "10"}}})
    for number in range(3):
        release.api.call("POST", "/api/v1/persistentvolumes", {
            "metadata": {"name": f"volume-{number}"},
            "spec": {"capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/x"}}})

    def zones():
        return [pod["spec"].get("nodeName", "")[:1] for pod in release.api.call("GET", PODS)["items"]]

    wait_for(lambda: all(zones()), "the scheduler")
    assert sorted(zones()) == ["a", "b", "c"]
