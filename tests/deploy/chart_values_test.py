"""What helm renders from the chart's values. No cluster takes part."""

import os
import re
import shutil

import pytest
import yaml
from support.cases import attempt, run
from support.chart import CHART, RELEASES, ZONE, broker_pod, examples, helm_program, released_chart, render, template

OPEN = ("auth.allowAnonymous=true",)
OPEN_OUTSIDE = (*OPEN, "external.type=NodePort", "external.auth.allowAnonymous=true")
SECURE = ("tls.secretName=tls", "auth.adminPasswordSecret=admin")
POLICY = ("networkPolicy.enabled=true", "networkPolicy.clients=all")
DIGEST = "sha256:" + "0123456789abcdef" * 4


def pods_of(items):
    return {kind: item["spec"].get("template", item)["spec"] for (kind, _), item in items.items()
            if kind in ("StatefulSet", "Deployment", "Job", "Pod")}


def variables(*values):
    return {each["name"]: each.get("value") for each in broker_pod(render(*values))["containers"][0]["env"]}


class PodFiles:
    """The volumes of a broker's pod as directories, on which the commands of its init containers run."""

    def __init__(self, directory, items, node=2):
        self.directory, self.pod = directory, broker_pod(items)
        self.file = f"broker-{node}.yaml"
        self.fields = {"metadata.labels['apps.kubernetes.io/pod-index']": str(node), "spec.nodeName": "node",
                       f"metadata.labels['{ZONE}']": "3"}
        for volume in self.pod["volumes"]:
            (directory / volume["name"]).mkdir()
        self.update(items)

    def update(self, items):
        for name, text in items["ConfigMap", "varve"]["data"].items():
            (self.directory / "chart" / name).write_text(text)

    def start(self):
        """Returns the settings that the broker would read, or the output of the init container that failed."""
        for container in self.pod.get("initContainers", []):
            mounts = {each["mountPath"]: self.directory / each["name"] for each in container["volumeMounts"]}
            given = {each["name"]: each.get("value") or self.fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
                     for each in container["env"]}
            given = {name: value.replace("/var/lib/varve", f"{self.directory}/data") for name, value in given.items()}
            done = attempt(*(mounts.get(word, word) for word in container["command"]),
                           env=given | {"PATH": os.environ["PATH"]})
            if done.returncode != 0:
                return done.stderr
        mounts = {each["mountPath"]: each["name"] for each in self.pod["containers"][0]["volumeMounts"]}
        return yaml.safe_load((self.directory / mounts["/etc/varve/config"] / self.file).read_text())


@pytest.mark.parametrize("rack_from", ["auto", "podLabel", "none"])
def test_a_pod_keeps_its_settings_when_it_starts_again(tmp_path, rack_from):
    values = (*OPEN, f"zones.rackFrom={rack_from}")
    pod = PodFiles(tmp_path, render(*values, "settings.log.format=json"))
    assert pod.start()["log"] == {"format": "json"}
    pod.update(render(*values, "settings.log.format=jsno"))
    assert pod.start()["log"] == {"format": "json"}


@pytest.mark.parametrize("change", ["settings.log.format=json", "external.hosts={a,d,c}", "clusterDomain=test"])
def test_a_pod_never_takes_the_settings_of_another_revision(tmp_path, change):
    values = (*OPEN_OUTSIDE, "external.hosts={a,b,c}")
    pod = PodFiles(tmp_path, render(*values))
    pod.update(render(*values, change))
    assert "another revision" in pod.start()
    pod.update(render(*values))
    assert pod.start()["external.kafka.advertise"] == "b:31102"


def test_a_pod_beyond_replicas_says_why_it_does_not_start(tmp_path):
    assert "raise the value replicas" in PodFiles(tmp_path, render(*OPEN), node=4).start()


@pytest.mark.parametrize("replicas", [1, 2])
def test_only_the_single_broker_of_a_release_may_create_a_cluster_alone(tmp_path, replicas):
    assert "advertise" in PodFiles(tmp_path, render(*OPEN, f"replicas={replicas}"), node=1).start()
    assert (tmp_path / "data/data/new-cluster").exists() == (replicas == 1)


def test_a_single_broker_that_cannot_write_to_its_volume_says_so(tmp_path):
    pod = PodFiles(tmp_path, render(*OPEN, "replicas=1"), node=1)
    (tmp_path / "data").mkdir(exist_ok=True)
    (tmp_path / "data/data").touch()
    assert "the volume must be writable" in pod.start()


def test_more_brokers_change_no_pod():
    old, new = (render(*OPEN_OUTSIDE, "external.hosts={a}", f"replicas={count}") for count in (3, 5))
    assert old["StatefulSet", "varve"]["spec"]["template"] == new["StatefulSet", "varve"]["spec"]["template"]


def test_the_manifests_do_not_depend_on_the_version_of_kubernetes():
    assert render(*OPEN, options=["--kube-version=1.28.0"]) == render(*OPEN, options=["--kube-version=1.36.0"])


def test_a_cluster_that_is_known_to_label_its_pods_needs_no_cluster_role():
    discovered = ["--api-versions=apps/v1/StatefulSet"]
    assert "ClusterRole" not in {kind for kind, _ in render(*OPEN, options=discovered)}
    assert "ClusterRole" in {kind for kind, _ in render(*OPEN, options=[*discovered, "--kube-version=1.34.0"])}


def test_the_zone_label_of_the_pod_becomes_the_rack(tmp_path):
    assert PodFiles(tmp_path, render(*OPEN)).start()["rack"] == "3"
    items = render(*OPEN, "zones.rackFrom=podLabel")
    assert "ClusterRole" not in {kind for kind, _ in items}
    assert {"name": "VARVE_RACK", "valueFrom": {"fieldRef": {"fieldPath": f"metadata.labels['{ZONE}']"}}} in \
        broker_pod(items)["containers"][0]["env"]


@pytest.mark.parametrize("version", RELEASES)
def test_the_values_of_a_released_chart_give_the_same_brokers(tmp_path, version):
    """With --reuse-values, helm replaces the chart's defaults with those of the installed chart."""
    old, chart = released_chart(version, tmp_path), shutil.copytree(CHART, tmp_path / "chart")
    shutil.copy(old / "values.yaml", chart)
    if version == "0.8.0":
        assert "set networkPolicy.clients=all" in template(*SECURE, chart=chart).stderr
        reused, fresh = render(*SECURE, "networkPolicy.clients=all", chart=chart), render(*SECURE, *POLICY)
    else:
        reused, fresh = render(*SECURE, chart=chart), render(*SECURE, "nodes.strict=false", "upgrade.hold=false")
    assert reused["StatefulSet", "varve"]["spec"] == fresh["StatefulSet", "varve"]["spec"]
    assert [kind for kind, _ in reused] == [kind for kind, _ in fresh]
    # The pods that the update has not reached yet still mount these files.
    files = render(*SECURE, "zones.rackFrom=node", chart=old)["ConfigMap", "varve"]["data"]
    assert files.keys() <= reused["ConfigMap", "varve"]["data"].keys()


def test_helm_lint_accepts_the_chart():
    assert "0 chart(s) failed" in run(helm_program(), "lint", "--strict", CHART, "--set", ",".join(SECURE))


@pytest.mark.parametrize(("values", "cause"), [
    ((), "auth.allowAnonymous=true"),
    (("auth.adminPasswordSecret=admin",), "needs tls.secretName"),
    ((*SECURE, "auth.oidc.audience=varve"), "auth.oidc needs an issuer"),
    ((*SECURE, "image.tag=new", f"image.digest={DIGEST}"), "either image.tag or image.digest"),
    ((*SECURE, "image.digest=latest"), "digest"),
    ((*SECURE, "fullnameOverride=a.b"), "have no dot"),
    ((*SECURE, "networkPolicy.enabled=true"), "networkPolicy.enabled needs networkPolicy.clients"),
    ((*SECURE, "networkPolicy.clients=none"), "set networkPolicy.enabled=true"),
    ((*SECURE, "networkPolicy.enabled=false", "networkPolicy.clients=all"), "clear networkPolicy.clients"),
    ((*SECURE, "pauseAtStart={4}"), "pauseAtStart names broker 4"),
    ((*SECURE, "settings.machine=one"), "the chart sets machine"),
    ((*SECURE, "replica=5"), "replica"),
    ((*SECURE, "external.type=NodePort"), "either external.domain or external.hosts"),
    ((*SECURE, "external.type=LoadBalancer", "external.hosts={a}"), "each of the 3 brokers"),
    ((*SECURE, "external.type=LoadBalancer", "external.hosts={a,b,a}"), "a host twice"),
    ((*SECURE, "settings.external.kafka.address=off"), "the chart sets external.kafka"),
    ((*SECURE, "serviceMonitor.enabled=true"), "serviceMonitor.loginSecret"),
    ((*SECURE, "extraEnv[0].name=VARVE_DATA_DIR"), "the chart sets VARVE_DATA_DIR"),
    ((*SECURE, "objectStore.url=file:///srv/varve"), "extraVolumeMounts"),
    ((*SECURE, "objectStore.url=file:///var/lib/varve/backup"), "on the broker's own volume"),
    ((*SECURE, "settings.kafka.address=off"), "the chart sets kafka.address")])
def test_wrong_values_are_refused_with_their_cause(values, cause):
    done = template(*values)
    assert done.returncode != 0 and cause in done.stderr, done.stderr


def test_a_broker_advertises_the_node_ports_of_its_service():
    items = render(*SECURE, "external.type=NodePort", "external.hosts={nodes.test}", "settings.max_connections=1000000")
    ports = {port["name"]: port["nodePort"] for port in items["Service", "varve-2"]["spec"]["ports"]}
    pod = "varve-2.varve-brokers.default.svc.cluster.local"
    assert yaml.safe_load(items["ConfigMap", "varve"]["data"]["broker-2.yaml"]) == {
        "advertise": f"{pod}:9640", "kafka.advertise": f"{pod}:9092",
        "external.grpc.address": "0.0.0.0:9642", "external.grpc.advertise": f"nodes.test:{ports['grpc']}",
        "external.kafka.address": "0.0.0.0:9094", "external.kafka.advertise": f"nodes.test:{ports['kafka']}",
        "max_connections": 1000000}


def test_the_memory_limit_and_the_token_settings_reach_the_broker():
    found = variables(*SECURE, "resources.limits.memory=2Gi", "auth.oidc.issuer=https://id.test",
                      "auth.oidc.audience=varve", "auth.oidc.userClaim=email", "auth.oidc.caSecret=company")
    assert found["VARVE_MEMORY_LIMIT"] == "2Gi"
    assert re.findall(r"OIDC_(\w+)", " ".join(sorted(found))) == ["AUDIENCE", "CA", "ISSUER", "USER_CLAIM"]


def test_the_hold_is_a_variable_because_an_older_image_refuses_unknown_keys():
    assert variables(*SECURE)["VARVE_UPGRADE_HOLD"] == "true"
    assert "VARVE_UPGRADE_HOLD" not in variables(*SECURE, "upgrade.hold=false")
    assert "use the value upgrade.hold" in template(*SECURE, "settings.upgrade.hold=false").stderr
    assert "upgrade" not in render(*SECURE)["ConfigMap", "varve"]["data"]["broker-1.yaml"]


def test_the_values_in_the_manual_reach_the_pods(tmp_path):
    for text in examples("yaml values") + examples("yaml values", "oidc.md"):
        (tmp_path / "values.yaml").write_text(text)
        given, items = yaml.safe_load(text), render(*SECURE, options=["--values", tmp_path / "values.yaml"])
        pod = broker_pod(items)
        for key, found in (("extraVolumes", pod["volumes"]), ("extraEnv", pod["containers"][0]["env"]),
                           ("extraVolumeMounts", pod["containers"][0]["volumeMounts"])):
            assert all(each in found for each in given.get(key, [])), (key, found)
        assert {port["appProtocol"] for port in items["Service", "varve-brokers"]["spec"]["ports"]} == {"tcp"}


def test_the_backup_settings_reach_the_broker():
    values = (*SECURE, "objectStore.url=s3://new", "objectStore.credentialsSecret=aws", "restore.url=s3://old")
    pod, found = broker_pod(render(*values)), variables(*values)
    assert (found["VARVE_OBJECT_STORE_URL"], found["VARVE_RESTORE_URL"]) == ("s3://new", "s3://old")
    (volume,) = (each["name"] for each in pod["volumes"] if each.get("secret", {}).get("secretName") == "aws")
    (mount,) = (each["mountPath"] for each in pod["containers"][0]["volumeMounts"] if each["name"] == volume)
    assert found["VARVE_OBJECT_STORE_CREDENTIALS_FILE"] == mount + "/credentials"


@pytest.mark.parametrize("gap", [None, 0, 1000000, "random"])
def test_the_chart_passes_on_the_choice_of_an_offset_gap_and_makes_none(tmp_path, gap):
    restore = {"url": "s3://old"} | ({} if gap is None else {"offsetGap": gap})
    (tmp_path / "values.yaml").write_text(yaml.safe_dump({"restore": restore}))
    pod = broker_pod(render(*SECURE, options=["--values", tmp_path / "values.yaml"]))
    found = [each["value"] for each in pod["containers"][0]["env"] if each["name"] == "VARVE_RESTORE_OFFSET_GAP"]
    assert found == ([] if gap is None else [str(gap)])


def test_logins_are_optional_while_anonymous_clients_are_allowed():
    found = variables(*SECURE, *OPEN, "settings.tls.mode=allowed", "serviceMonitor.enabled=true")
    assert (found["VARVE_SECURITY_AUTHENTICATION"], found["VARVE_SECURITY_ALLOW_ANONYMOUS"]) == ("optional", "true")
    assert variables(*SECURE)["VARVE_SECURITY_AUTHENTICATION"] == "required"


def test_the_digest_applies_to_every_container():
    pods = pods_of(render(*OPEN, f"image.digest={DIGEST}")).values()
    assert {each["image"] for pod in pods for each in pod["containers"] + pod.get("initContainers", [])} == {
        f"varve@{DIGEST}"}


def test_the_full_name_applies_to_every_object_and_address():
    items = render(*SECURE, "fullnameOverride=log")
    assert all(name.startswith("log") for _, name in items)
    assert set(re.findall(r"(\w+)(?:-brokers)?\.default\.svc\.cluster", str(items))) == {"log"}


def test_an_affinity_replaces_only_the_default_of_its_kind():
    rule = "preferredDuringSchedulingIgnoredDuringExecution"
    given = {rule: [{"weight": 7}]}
    pods = pods_of(render(*OPEN, f"affinity.nodeAffinity.{rule}[0].weight=7"))
    assert all(pod["affinity"]["nodeAffinity"] == given for pod in pods.values())
    assert pods["StatefulSet"]["affinity"]["podAntiAffinity"][rule][0]["weight"] == 100
    pods = pods_of(render(*OPEN, "nodes.strict=false", f"affinity.podAntiAffinity.{rule}[0].weight=7"))
    assert {kind: pod["affinity"] for kind, pod in pods.items() if "affinity" in pod} == {
        "StatefulSet": {"podAntiAffinity": given}}


def test_different_nodes_are_required_beside_a_given_anti_affinity():
    rule = "requiredDuringSchedulingIgnoredDuringExecution"
    assert rule not in broker_pod(render(*OPEN, "nodes.strict=false"))["affinity"]["podAntiAffinity"]
    pod = broker_pod(render(*OPEN, f"affinity.podAntiAffinity.{rule}[0].topologyKey=row"))
    terms = pod["affinity"]["podAntiAffinity"][rule]
    assert [each["topologyKey"] for each in terms] == ["row", "kubernetes.io/hostname"]


def test_only_strict_zones_wait_for_a_zone_without_nodes():
    def domains(*values):
        return broker_pod(render(*OPEN, *values))["topologySpreadConstraints"][0].get("minDomains")

    assert (domains(), domains("zones.strict=true"), domains("zones.strict=true", "zones.count=2")) == (None, None, 2)


def test_the_autoscaler_may_evict_every_empty_dir():
    key, items = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes", render(*OPEN, "podAnnotations.a=b")
    for name in ("StatefulSet", "varve"), ("Deployment", "varve-rollout"):
        pod = items[name]["spec"]["template"]
        assert pod["metadata"]["annotations"][key].split(",") == [
            each["name"] for each in pod["spec"]["volumes"] if "emptyDir" in each]


def test_pausing_a_broker_changes_no_pod():
    old, new = render(*OPEN), render(*OPEN, "pauseAtStart={2}")
    assert old["StatefulSet", "varve"]["spec"] == new["StatefulSet", "varve"]["spec"]
    assert new["ConfigMap", "varve"]["data"].keys() - old["ConfigMap", "varve"]["data"].keys() == {"pause-2"}


def test_no_guard_asks_the_cluster():
    """Argo CD and a rollback evaluate no lookup, so one may only fill in a missing zones.count."""
    asking = {file.name for file in (CHART / "templates").iterdir()
              if re.search(r"\blookup\b|\.Release\.(Is|Revision)", file.read_text())}
    assert asking == {"_zone_count.tpl"}


@pytest.mark.parametrize(("values", "chosen"), [
    ((), "false"), (("networkPolicy=null",), "false"), (("networkPolicy.enabled=false",), "true")])
def test_without_a_request_there_is_no_network_policy_and_no_right_to_read_one(values, chosen):
    items = render(*OPEN, *values)
    assert "networking.k8s.io" not in str(items)
    assert {"name": "POLICY_CHOSEN", "value": chosen} in pods_of(items)["Job"]["containers"][0]["env"]


@pytest.mark.parametrize("clients", ["all", "none"])
def test_a_chosen_network_policy_is_that_of_0_8_0(tmp_path, clients):
    """The check of 0.8.0 refuses a rollback beside a policy that lacks the label."""
    values, name = (*OPEN, *POLICY, f"networkPolicy.clients={clients}"), ("NetworkPolicy", "varve-peer-port")
    old, new = render(*values, chart=released_chart("0.8.0", tmp_path)), render(*values)
    assert new[name]["spec"] == old[name]["spec"]
    assert "varve/peer-policy" in new[name]["metadata"]["labels"]
    assert {"name": "POLICY_CHOSEN", "value": "true"} in pods_of(new)["Job"]["containers"][0]["env"]


def test_only_brokers_reach_the_peer_port():
    def sources(port, *values):
        rules = render(*OPEN, *POLICY, *values)["NetworkPolicy", "varve-peer-port"]["spec"]["ingress"]
        return {rule["from"][0]["podSelector"]["matchLabels"]["app.kubernetes.io/name"] if "from" in rule else "all"
                for rule in rules for each in rule["ports"]
                if each["port"] <= port <= each.get("endPort", each["port"])}

    assert sources(9641) == sources(9641, "networkPolicy.clients=none") == {"varve"}
    assert sources(9092) == sources(15008) == {"all"}
    assert sources(9640, "networkPolicy.clients=none") == {"varve", "varve-rollout"}
    assert not sources(9092, "networkPolicy.clients=none")


def test_the_peer_secret_reaches_the_brokers():
    assert variables(*OPEN, "peerSecret=join")["VARVE_PEER_SECRET_FILE"] == "/etc/varve/peer/secret"
    pod = broker_pod(render(*OPEN, "peerSecret=join"))
    assert {"name": "peer", "mountPath": "/etc/varve/peer", "readOnly": True} in pod["containers"][0]["volumeMounts"]
    assert [each["secret"]["secretName"] for each in pod["volumes"] if each["name"] == "peer"] == ["join"]


def test_the_check_needs_nothing_that_the_change_creates():
    items = render(*SECURE, "extraEnvFrom[0].secretRef.name=new", "extraVolumes[0].name=new",
                   "extraEnv[0].name=VARVE_LOG_LEVEL", "extraEnv[0].valueFrom.secretKeyRef.name=new",
                   "extraEnv[1].name=VARVE_LOG_FORMAT", "extraEnv[1].value=json")
    hooks = {key for key, item in items.items()
             if item["metadata"].get("annotations", {}).get("helm.sh/hook") == "pre-upgrade,pre-rollback"}
    pod = pods_of(items)["Job"]
    assert ("ServiceAccount", pod["serviceAccountName"]) in hooks
    assert ("ConfigMap", pod["volumes"][0]["configMap"]["name"]) in hooks
    assert [each["secret"]["optional"] for each in pod["volumes"] if "secret" in each] == [True, True]
    assert "'new'" not in str(pod)
    found = {each["name"]: each["value"] for each in pod["containers"][0]["env"]}
    assert (found["VARVE_LOG_FORMAT"], found["HAS_ALL_INPUTS"], found["TLS_MODE"]) == ("json", "false", "")


def test_the_check_can_be_turned_off():
    assert not [name for _, name in render(*OPEN, "upgrade.skipChecks=true") if "check" in name]
