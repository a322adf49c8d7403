"""A Kubernetes cluster with real kubelets, and releases of the chart in it. The caller's context is never used."""

import contextlib
import itertools
import json
import os
import secrets
import subprocess
from pathlib import Path

from varve_harness import SOURCE, Skip, program

from .cases import attempt, conda_environment, require, require_namespaces, run, wait_for
from .chart import CHART

NODES = Path(__file__).with_name("nodes.sh")
# YAML must quote the name of the first zone.
ZONES = ("3", "b", "c")
# Several cases have more brokers than nodes.
SHARED_NODES = "--set=nodes.strict=false"
NAMED = ("TESTED_KUBECONFIG", "TESTED_CONTEXT", "TESTED_IMAGE")
# The producer sends the numbers from 1, ten a second. It succeeds only if all of them were acknowledged.
PRODUCER = """set -o pipefail
{ for ((n = 1; ; ++n)); do echo $n; [ ! -e /tmp/stop ] || break; sleep 0.1; done; echo $n >/tmp/sent; } |
  varve produce "$0" --delivery-timeout 4m && cat /tmp/sent"""


class Kubernetes:
    """Runs commands where helm and kubectl reach this cluster and no other."""

    def __init__(self, prefix, image, script=None):
        """`script` is the command of nodes.sh, if that has started the cluster."""
        self.prefix, self.image, self.script = prefix, image, script
        self.numbers = itertools.count(len(ZONES) + 1)

    def add_node(self, zone):
        run(*self.script, "add", next(self.numbers), zone)

    def crash_node(self, name):
        run(*self.script, "crash", name.removeprefix("node-"))

    def attempt(self, *command, **options):
        return attempt(*self.prefix, *command, **options)

    def run(self, *command, **options):
        return run(*self.prefix, *command, **options)


def named_cluster(work):
    assert all(map(os.environ.get, NAMED)), f"set all of {', '.join(NAMED)}, or none"
    file, context, image = (os.environ[name] for name in NAMED)
    require("helm", "kubectl")
    config = work / "kubeconfig"
    config.touch(0o600)
    config.write_text(run("kubectl", "config", "view", "--kubeconfig", file, "--context", context, "--minify",
                          "--flatten"))
    return Kubernetes(("env", "-i", f"PATH={os.environ['PATH']}", f"HOME={work}", f"KUBECONFIG={config}",
                       "AWS_EC2_METADATA_DISABLED=true"), image)


@contextlib.contextmanager
def contained_nodes(work):
    require_namespaces()
    require("apt-get", "curl", "mawk", "openssl")
    if not Path("/sys/fs/cgroup/memory").is_dir():
        raise Skip(f"needs cgroup v1, or a cluster that {', '.join(NAMED)} name")
    version, image = os.environ.get("KUBERNETES_VERSION", "1.34"), "localhost/varve:test"
    tools = conda_environment(f"node-{version}", "kubernetes-helm", "etcd", "coredns",
                              *(f"kubernetes-{part}={version}" for part in ("server", "node", "client")))
    node = ("env", f"K8S_HOME={work}/node", NODES)
    run(*node, "tools", tools)
    run(*node, "image", image, program("VARVED"), program("VARVE"))
    # The cluster ends when this pipe closes, even if the test and its children are killed.
    with subprocess.Popen(["setsid", "--fork", "sh", "-c", 'read -r _; exec "$@" down', "sh", *node],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as guard:
        try:
            run(*node, "up", *ZONES)
            yield Kubernetes((*node, "run"), image, node)
        finally:
            guard.communicate()


def open_cluster(work):
    return contextlib.nullcontext(named_cluster(work)) if any(map(os.environ.get, NAMED)) else contained_nodes(work)


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        (each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", []))


class Release:
    """The release varve in a new namespace at the Pod Security level restricted."""

    def __init__(self, cluster, work):
        self.cluster, self.namespace = cluster, "test-" + secrets.token_hex(4)
        self.directory, self.counts = work / self.namespace, {}
        repository, _, tag = cluster.image.rpartition(":")
        self.values = (f"--set-string=image.repository={repository},image.tag={tag}",
                       "--set=resources.requests.cpu=100m,resources.requests.memory=256Mi,minReadySeconds=1",
                       SHARED_NODES)

    def __enter__(self):
        self.directory.mkdir()
        (self.directory / "deploy").symlink_to(SOURCE / "deploy")
        self.kubectl("create", "namespace", self.namespace)
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        return self

    def __exit__(self, *_):
        self.kubectl("delete", "clusterrole,clusterrolebinding", f"varve:{self.namespace}", "--ignore-not-found")
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def attempt(self, tool, *arguments, **options):
        return self.cluster.attempt(tool, "--namespace", self.namespace, *arguments, **options)

    def kubectl(self, *arguments, **options):
        return self.cluster.run("kubectl", "--namespace", self.namespace, *arguments, **options)

    def helm(self, *arguments):
        return self.cluster.run("helm", "--namespace", self.namespace, *arguments)

    def upgrade(self, *arguments):
        self.helm("upgrade", "varve", CHART, "--reuse-values", *arguments)

    def get(self, *arguments):
        return json.loads(self.kubectl("get", "--output=json", *arguments))

    def varve(self, *arguments):
        return self.kubectl("exec", "varve-1", "--", "varve", *arguments)

    def await_varve(self, *arguments):
        def ask():
            return self.attempt("kubectl", "exec", "varve-1", "--", "varve", *arguments)
        wait_for(lambda: ask().returncode == 0, f"varve {arguments}", seconds=240, seen=ask)

    def follow(self, commands):
        """Runs commands of the manual, with this namespace and the tested image."""
        for text, own in {"kubectl create namespace varve\n": "", "-n varve": f"-n {self.namespace}",
                          ".varve.svc": f".{self.namespace}.svc",
                          "--set image.repository=registry.example.com/varve": " ".join(self.values)}.items():
            commands = commands.replace(text, own)
        commands = commands.replace(SHARED_NODES, "")
        return self.cluster.run("bash", "-ec", 'varve() { "$0" "$@"; }\n' + commands, program("VARVE"),
                                cwd=self.directory)

    def brokers(self):
        pods = self.get("pods", "--selector=app.kubernetes.io/name=varve")["items"]
        return {int(pod["metadata"]["name"].rpartition("-")[2]): pod for pod in pods}

    def node_of(self, broker):
        return self.brokers()[broker]["spec"].get("nodeName")

    def await_unschedulable(self, broker):
        def reasons():
            status = self.brokers().get(broker, {}).get("status", {})
            return [each.get("reason") for each in status.get("conditions", [])]
        wait_for(lambda: "Unschedulable" in reasons(), f"pod {broker} to wait for a node", seen=reasons)

    def uids(self):
        return {pod["metadata"]["uid"] for pod in self.brokers().values()}

    def await_rollout(self):
        self.kubectl("rollout", "status", "deployment/varve-rollout", "--timeout=5m")

    def await_stalled_rollout(self, reason):
        def log():
            return self.attempt("kubectl", "logs", "--tail=1", "--selector=pod-template-hash").stdout
        wait_for(lambda: reason in log(), reason, seen=log)
        wait_for(lambda: not self.get("deployment/varve-rollout")["status"].get("readyReplicas"), "an unready rollout")

    def await_new_pods(self, old, count):
        wait_for(lambda: count == sum(is_ready(pod) and pod["metadata"]["uid"] not in old
                                      for pod in self.brokers().values()), "the new pods", seconds=240, pause=1)

    def evict(self, node):
        """Sends the request of 'kubectl drain', and returns whether it was granted."""
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"varve-{node}"}}
        path = f"/api/v1/namespaces/{self.namespace}/pods/varve-{node}/eviction"
        return self.attempt("kubectl", "create", "--raw", path, "-f", "-", input=json.dumps(body)).returncode == 0

    def describe(self):
        commands = (("get", "pods"), ("events", "--types=Warning"),
                    ("logs", "--selector=app.kubernetes.io/instance", "--prefix", "--tail=8", "--ignore-errors"))
        return "\n".join(self.attempt("kubectl", *command).stdout[-8000:] for command in commands)

    @contextlib.contextmanager
    def counted_records(self):
        """Runs a producer beside broker 1, with the rollout pod's present login, and yields its topic."""
        name = "counted-" + secrets.token_hex(3)
        self.varve("topic", "create", name, "--partitions=3", "--replication=3")
        spec = self.get("deployment/varve-rollout")["spec"]["template"]["spec"]
        spec |= {"restartPolicy": "Never", "nodeName": self.node_of(1)}
        spec["containers"][0] |= {"command": ["bash", "-c", PRODUCER, name], "readinessProbe": None}
        self.kubectl("create", "-f", "-", input=json.dumps({
            "apiVersion": "v1", "kind": "Pod", "spec": spec,
            "metadata": {"name": name, "labels": {"app.kubernetes.io/instance": "client"}}}))
        wait_for(lambda: self.varve("consume", name, "-e"), "the first record")
        try:
            yield name
        finally:
            self.attempt("kubectl", "exec", name, "--", "touch", "/tmp/stop")
        wait_for(lambda: self.get("pod", name)["status"]["phase"] != "Running", "the producer's end", seconds=300)
        log = self.kubectl("logs", name)
        assert self.get("pod", name)["status"]["phase"] == "Succeeded", log
        (self.counts[name],) = (int(line) for line in log.splitlines() if line.isdigit())
        self.expect_every_record()

    def expect_every_record(self):
        """The cluster must become healthy, and hold each record of every producer so far once."""
        self.await_varve("doctor")
        for topic, count in self.counts.items():
            numbers = self.varve("consume", topic, "-e", "--timeout=1m").split()
            assert sorted(map(int, numbers)) == list(range(1, count + 1)), topic
        print(f"all {sum(self.counts.values())} acknowledged records were read once")
