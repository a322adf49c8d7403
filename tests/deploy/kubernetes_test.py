"""The chart on three real nodes, while a client counts its records; see README.md.

The cases of a class share a release, and build on each other.
"""

import json

import pytest
from support.cases import require, wait_for
from support.chart import CHART, ZONE, examples, released_chart
from support.kubernetes import SHARED_NODES, Release, is_ready, open_cluster
from support.network import with_hosts
from varve_harness import Skip, program

OPEN = "--set=auth.allowAnonymous=true"
# The operator's own definition is not packaged, so the API server accepts any ServiceMonitor.
SERVICE_MONITORS = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
    "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
             "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                 "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}


@pytest.fixture(scope="module", name="kubernetes")
def running_cluster(work):
    with open_cluster(work) as cluster:
        yield cluster


@pytest.fixture(scope="class", name="release")
def empty_namespace(kubernetes, work):
    with Release(kubernetes, work) as release:
        yield release


@pytest.fixture(autouse=True)
def _state_after_a_failure(release, request):
    failures = request.session.testsfailed
    yield
    if request.session.testsfailed > failures:
        print(release.describe())


def follow(release, label):
    return release.follow("".join(examples("sh " + label)))


def require_own_nodes(release, what):
    if not release.cluster.script:
        raise Skip(f"needs {what} of the test's own cluster")


def expect_refusal(release, reason, *command):
    def state():
        return (release.uids(), release.get("statefulset/varve")["spec"], release.get("configmap/varve")["data"])

    before = state()
    assert release.attempt("helm", *command).returncode != 0
    assert reason in follow(release, "reason")
    assert state() == before


def expect_refused_value(release, reason, value):
    expect_refusal(release, reason, "upgrade", "varve", CHART, "--reuse-values", "--set", value)


def deployed_revision(release):
    history = json.loads(release.helm("history", "varve", "--output=json"))
    return next(each["revision"] for each in history if each["status"] == "deployed")


def expect_racks(release):
    zones = {node: release.get("node", pod["spec"]["nodeName"])["metadata"]["labels"].get(ZONE)
             for node, pod in release.brokers().items()}
    assert {each["node"]: each["rack"] for each in json.loads(release.varve("broker", "list", "-o", "json"))} == zones


class TestInstallation:
    def test_the_manual_installs_a_secure_cluster(self, release):
        release.values += ("--set=settings.recovery_rate=256KiB",)
        for label in "secrets", "install", "verify":
            follow(release, label)
        expect_racks(release)
        assert release.attempt("kubectl", "exec", "varve-1", "--", "env", "-u", "VARVE_USER", "-u",
                               "VARVE_PASSWORD_FILE", "varve", "topic", "list").returncode == 5

    @pytest.mark.parametrize(("value", "reason"), [
        ("settings.log.format=jsno", "jsno"), ("settings.backup.interval=7m", "object_store.url"),
        ("storage.size=40Gi", "storage.size=20Gi"), ("fullnameOverride=log", "fullnameOverride=varve")])
    def test_a_change_that_cannot_succeed_changes_nothing(self, release, value, reason):
        expect_refused_value(release, reason, value)

    def test_the_volumes_grow_without_a_restart(self, release):
        require_own_nodes(release, "the expandable storage class")
        before = release.uids()
        follow(release, "grow")
        release.await_rollout()
        claims = release.get("pvc")["items"] + release.get("statefulset/varve")["spec"]["volumeClaimTemplates"]
        assert [each["spec"]["resources"]["requests"]["storage"] for each in claims] == ["40Gi"] * 4
        assert release.uids() == before

    def test_the_service_monitor_describes_a_working_scrape(self, release):
        require_own_nodes(release, "the network")
        release.kubectl("create", "-f", "-", input=json.dumps(SERVICE_MONITORS))
        follow(release, "monitoring")
        monitor = release.get("servicemonitor/varve")["spec"]
        (service,) = [item for item in release.get("services")["items"]
                      if monitor["selector"]["matchLabels"].items() <= item["metadata"]["labels"].items()]
        assert service["metadata"]["labels"][monitor["jobLabel"]] == "varve"
        (endpoint,) = monitor["endpoints"]
        port = next(port["port"] for port in service["spec"]["ports"] if port["name"] == endpoint["port"])
        name = endpoint["tlsConfig"]["serverName"]
        assert endpoint["tlsConfig"]["ca"]["secret"] == {"name": "varve-tls", "key": "ca.crt"}
        for pod in release.brokers().values():
            assert "varve_build_info" in release.follow(
                'curl --fail --cacert tls/ca.crt --user "prometheus:$(cat prometheus.password)" --resolve '
                f"{name}:{port}:{pod['status']['podIP']} {endpoint['scheme']}://{name}:{port}{endpoint['path']}")

    def test_a_broken_update_stops_after_one_broker_and_can_be_repaired(self, release):
        def restarts(node):
            pod = release.brokers().get(node, {})
            return sum(each["restartCount"] for each in pod.get("status", {}).get("containerStatuses", []))

        working = deployed_revision(release)
        with release.counted_records():
            release.upgrade("--no-hooks", "--set=settings.log.format=jsno")
            # The kubelet refreshes the mounted files of a pod that changes.
            release.kubectl("annotate", "pod/varve-2", "refresh=now")
            wait_for(lambda: restarts(3), "the updated broker to fail")
            release.await_stalled_rollout("varve-3 is not ready")
            assert not release.evict(2)
            release.attempt("kubectl", "exec", "varve-2", "--", "bash", "-c", "kill 1")
            wait_for(lambda: restarts(2) and is_ready(release.brokers()[2]), "the other broker to return")
            release.helm("rollback", "varve", working)
            release.await_rollout()

    def test_brokers_that_lose_their_volumes_in_turn_keep_every_record(self, release):
        # Each broker needs 20 s to copy this, which is longer than its start and its first probe.
        release.varve("topic", "create", "large")
        release.varve("perf", "produce", "--topic=large", "--records=5000", "--warmup=0s")
        with release.counted_records():
            for node in 3, 2, 1:
                before, claim = release.uids(), f"pvc/data-varve-{node}"
                volume = release.get(claim)["spec"]["volumeName"]
                release.kubectl("delete", claim, "--wait=false")
                wait_for(lambda node=node: release.evict(node), "the eviction", seconds=300)
                release.await_new_pods(before, 1)
                assert release.get(claim)["spec"]["volumeName"] != volume
        assert len(release.varve("consume", "large", "-e", "-f", r"%o\n").split()) == 5000
        release.varve("topic", "delete", "large", "--yes")

    def test_the_cluster_returns_after_all_pods_are_deleted(self, release):
        before = release.uids()
        with release.counted_records():
            release.kubectl("delete", "pods", "--selector=app.kubernetes.io/name=varve", "--wait=false")
            release.await_new_pods(before, 3)


def await_update_in_turn(release, before):
    def updated():
        ready = {pod["metadata"]["uid"] for pod in release.brokers().values() if is_ready(pod)}
        assert len(ready) >= 2
        return len(ready - before) == 3

    wait_for(updated, "the update", seconds=300)
    release.await_rollout()


class TestUpgrade:
    def test_a_release_of_0_7_0_is_upgraded_one_broker_at_a_time(self, release):
        release.helm("install", "varve", released_chart("0.7.0", release.directory), *release.values, OPEN)
        release.await_rollout()
        before = release.uids()
        with release.counted_records():
            release.upgrade()
            await_update_in_turn(release, before)
        expect_racks(release)

    def test_a_rollback_drops_brokers_only_after_their_decommissioning(self, release):
        before = release.uids()
        with release.counted_records():
            release.upgrade()
            release.upgrade("--set=replicas=5")
            release.await_rollout()
            expect_refusal(release, "members of the cluster: 4 5.", "rollback", "varve")
            follow(release, "unlock")
            for node in 5, 4:
                release.varve("broker", "decommission", node, "--wait")
            release.helm("rollback", "varve")
            release.await_rollout()
        assert release.uids() == before

    def test_the_manual_secures_the_running_cluster(self, release):
        follow(release, "secrets")
        expect_refused_value(release, "one step per update", "tls.secretName=varve-tls")
        first, second, third = examples("sh secure")
        with release.counted_records():
            release.follow(first + second)
        # The last update also adds the listeners for the next case, which saves one round of restarts.
        outside = "--reuse-values --set external.type=LoadBalancer,external.domain=example.com"
        with release.counted_records():
            release.follow(third.replace("--reuse-values", outside) if release.cluster.script else third)
        assert release.attempt("kubectl", "exec", "varve-1", "--", "env", "-u", "VARVE_USER", "-u",
                               "VARVE_PASSWORD_FILE", "varve", "topic", "list").returncode == 5

    def test_clients_inside_and_outside_get_their_own_addresses(self, release):
        require_own_nodes(release, "the network")
        require("kcat")
        services = [release.get(f"service/varve-{node}") for node in (1, 2, 3)]
        name = "external-dns.alpha.kubernetes.io/hostname"
        (release.directory / "hosts").write_text("".join(
            f"{each['spec']['clusterIP']} {each['metadata']['annotations'][name]}\n" for each in services))

        def client(*command, **options):
            return release.cluster.run(*with_hosts("hosts", *command), cwd=release.directory, timeout=120, **options)

        password = (release.directory / "admin.password").read_text().strip()
        kcat = ("kcat", "-t", "orders", "-Xsecurity.protocol=SASL_SSL", "-Xssl.ca.location=tls/ca.crt",
                "-Xssl.endpoint.identification.algorithm=https", "-Xsasl.mechanism=SCRAM-SHA-256",
                "-Xsasl.username=admin", f"-Xsasl.password={password}")
        domain, sent = f"{release.namespace}.svc.cluster.local", []
        release.varve("topic", "create", "orders", "--partitions=3")
        for host, third in (("varve-2.example.com", "varve-3.example.com"),
                            (f"varve.{domain}", f"varve-3.varve-brokers.{domain}")):
            varve = (program("VARVE"), f"--server={host}:9640", "--tls-ca=tls/ca.crt", "--user=admin",
                     "--password-file=admin.password")
            assert f"{third}:9092" in client(*kcat, "-b", host, "-L")
            assert f"{third}:9640" in client(*varve, "broker", "list")
            sent += [f"kafka-{host}", f"grpc-{host}"]
            client(*kcat, "-b", host, "-P", input=sent[-2] + "\n")
            client(*varve, "produce", "orders", sent[-1])
            assert sorted(client(*kcat, "-b", host, "-C", "-e").split()) == sorted(sent)
            assert sorted(client(*varve, "consume", "orders", "-g", host, "-e").split()) == sorted(sent)


class TestRenderedManifests:
    @staticmethod
    def apply(release, *options):
        release.kubectl("apply", "-f", "-", input=release.helm(
            "template", "varve", CHART, "--kube-version=1.36.0", *release.values, OPEN, *options))

    def test_the_check_passes_before_the_first_sync_and_the_brokers_get_racks(self, release):
        self.apply(release, "--show-only=templates/check.yaml")
        release.kubectl("wait", "jobs", "--all", "--for=condition=Complete", "--timeout=2m")
        self.apply(release)
        release.await_rollout()
        expect_racks(release)

    def test_the_rollout_fails_where_nothing_could_refuse(self, release):
        release.kubectl("scale", "statefulset/varve", "--replicas=4")
        release.await_stalled_rollout("the StatefulSet was scaled to 4")
        release.kubectl("scale", "statefulset/varve", "--replicas=3")
        self.apply(release, "--set=replicas=4")
        release.await_rollout()
        self.apply(release)
        release.await_stalled_rollout("have no pod: 4.")
        release.varve("broker", "decommission", 4, "--wait")
        release.await_rollout()


class TestCorrectedInstallation:
    def test_each_correction_replaces_all_pods(self, release):
        def await_containers(condition):
            def containers():
                pods = release.brokers().values()
                return [each for pod in pods for each in pod["status"].get("containerStatuses", [])]
            wait_for(lambda: sum(map(condition, containers())) == 3, "the containers", seconds=180, seen=containers)

        def apply(*mistake):
            release.helm("upgrade", "--install", "--no-hooks", "varve", CHART, *release.values, OPEN, *mistake,
                         "--reset-values")

        apply("--set=image.pullPolicy=Never", "--set-string=image.tag=missing")
        await_containers(lambda each: each["image"].endswith(":missing"))
        apply("--set=settings.log.format=jsno")
        await_containers(lambda each: each["restartCount"] > 0)
        # These brokers run, but cannot find each other.
        apply("--set=clusterDomain=wrong.test")
        await_containers(lambda each: each["started"] and each["restartCount"] == 0)
        apply()
        release.await_rollout()
        release.await_varve("doctor")


class TestSingleBroker:
    def test_the_founder_grows_to_three_and_rejoins_them_without_its_volume(self, release):
        release.helm("install", "varve", CHART, *release.values, OPEN, "--set=replicas=1")
        release.await_rollout()
        release.varve("topic", "create", "first")
        release.varve("produce", "first", "record")
        release.upgrade("--set=replicas=3")
        release.await_rollout()

        def replicas():
            (described,) = json.loads(release.varve("topic", "describe", "first", "-o", "json"))
            return {(len(each["replica_nodes"]), each["under_replicated"]) for each in described["partitions"]}

        wait_for(lambda: replicas() == {(3, False)}, "three replicas in sync", seconds=240, seen=replicas)
        before = release.uids()
        release.kubectl("delete", "pvc/data-varve-1", "--wait=false")
        wait_for(lambda: release.evict(1), "the eviction", seconds=300)
        release.await_new_pods(before, 1)
        release.await_varve("doctor")
        assert release.varve("consume", "first", "-e") == "record\n"


class TestFewerNodes:
    def test_a_release_of_0_6_0_on_two_nodes_is_upgraded_warned_and_spread(self, release):
        def conditions():
            done = release.attempt("kubectl", "exec", "varve-1", "--", "varve", "doctor", "-o", "json")
            return {each["code"]: each["cause"] for each in json.loads(done.stdout or "{}").get("conditions", [])}

        require_own_nodes(release, "the nodes")
        release.kubectl("cordon", "node-3")
        try:
            # That chart has no value for shared nodes, and always allows them.
            release.helm("install", "varve", released_chart("0.6.0", release.directory), OPEN,
                         *(value for value in release.values if value != SHARED_NODES))
            release.await_rollout()
        finally:
            release.kubectl("uncordon", "node-3")
        before, nodes = release.uids(), [release.node_of(broker) for broker in (1, 2, 3)]
        moved = max(broker for broker in (1, 2, 3) if nodes.count(nodes[broker - 1]) == 2)
        with release.counted_records():
            release.helm("upgrade", "varve", CHART, *release.values, OPEN)
            await_update_in_turn(release, before)
            wait_for(lambda: f'machine "{nodes[moved - 1]}"' in conditions().get("essential_machine", ""),
                     "the warning", seen=conditions)
            expect_refused_value(release, "zones.count=2", "zones.strict=true")
            release.upgrade("--set=nodes.strict=true")
            release.await_unschedulable(moved)
            release.kubectl("delete", "pvc", f"data-varve-{moved}", "--wait=false")
            release.await_rollout()
        assert release.node_of(moved) == "node-3"


class TestLostNodes:
    """These cases come last, because they destroy nodes."""

    @staticmethod
    def crash(release, broker):
        """Returns the name and the zone of the broker's node."""
        node = release.node_of(broker)
        release.cluster.crash_node(node)
        return node, release.get("node", node)["metadata"]["labels"][ZONE]

    def test_a_drained_broker_waits_for_the_successor_of_its_node(self, release):
        require_own_nodes(release, "the nodes")
        release.values += ("--set=zones.strict=true",)
        for label in "secrets", "install", "verify":
            follow(release, label)
        old = release.node_of(3)
        zone = release.get("node", old)["metadata"]["labels"][ZONE]
        with release.counted_records():
            follow(release, "drain")
            release.cluster.crash_node(old)
            release.kubectl("delete", "node", old)
            release.await_unschedulable(3)
            release.cluster.add_node(zone)
            release.kubectl("wait", "pod/varve-3", "--for=condition=Ready", "--timeout=4m")
        assert release.node_of(3) == "node-4"

    def test_the_cluster_serves_without_a_dead_node_and_replaces_it(self, release):
        require_own_nodes(release, "the nodes")
        before = release.uids()
        with release.counted_records() as topic:
            def stored():
                return len(release.varve("consume", topic, "-e", "--timeout=1m").split())

            _, zone = self.crash(release, 3)
            at_the_crash = stored()
            wait_for(lambda: stored() > at_the_crash + 50, "records without the node")
            follow(release, "dead-node")
            release.cluster.add_node(zone)
            release.await_new_pods(before, 1)
        expect_racks(release)

    def test_the_survivor_of_a_lost_majority_continues_with_every_record(self, release):
        require_own_nodes(release, "the nodes")
        before, lost = release.uids(), dict(self.crash(release, broker) for broker in (2, 3))
        release.kubectl("delete", "node", *lost)
        follow(release, "pause")
        wait_for(lambda: "pauseAtStart" in release.attempt("kubectl", "logs", "varve-1", "-c", "settings").stdout,
                 "the paused pod")
        follow(release, "recover")
        release.await_new_pods(before, 1)
        follow(release, "refill")
        for zone in lost.values():
            release.cluster.add_node(zone)
        release.await_new_pods(before, 3)
        release.await_rollout()
        release.expect_every_record()
        with release.counted_records():
            release.helm("test", "varve")
