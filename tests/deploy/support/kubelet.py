"""A stand-in for the kubelets and the DNS of a cluster.

It runs the pods that the scheduler has placed, each in a network namespace with a new address. Commands, variables,
users, volumes and probes come from the pod alone. Names resolve through one hosts file that all pods share.
"""

import base64
import os
import re
import signal
import ssl
import time
import urllib.request
from pathlib import Path

from .cases import wait_for
from .image import Container
from .network import ADDRESS, Network


def field_of(pod, path):
    if label := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
        return pod["metadata"]["labels"].get(label[1], "")
    section, name = path.split(".")
    return pod[section][name]


def expand(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda name: variables.get(name[1], name[0]), text)


def variables_of(pod, container):
    variables = {}
    for entry in container["env"]:
        variables[entry["name"]] = (expand(entry["value"], variables) if "value" in entry else
                                    field_of(pod, entry["valueFrom"]["fieldRef"]["fieldPath"]))
    return variables


class Pod:
    def __init__(self, kubelet, pod):
        self.kubelet, self.pod, self.name, self.spec = kubelet, pod, pod["metadata"]["name"], pod["spec"]
        self.directory = kubelet.work / pod["metadata"]["uid"]
        self.network, self.broker, self.ready = Network(), None, False
        self.volumes = {volume["name"]: self.make_volume(volume) for volume in self.spec["volumes"]}

    def get(self, kind, name):
        return self.kubelet.api.call("GET", f"{self.kubelet.namespace}/{kind}/{name}")

    def files_of(self, source):
        if "configMap" in source:
            return self.get("configmaps", source["configMap"]["name"])["data"]
        if "secret" in source:
            data = self.get("secrets", source["secret"]["secretName"])["data"]
            return {name: base64.b64decode(text).decode() for name, text in data.items()}
        if "serviceAccountToken" in source:
            path = f"{self.kubelet.namespace}/serviceaccounts/{self.spec['serviceAccountName']}/token"
            token = self.kubelet.api.call("POST", path, {"spec": {}})["status"]["token"]
            return {source["serviceAccountToken"]["path"]: token}
        if "projected" in source:
            return {name: text for part in source["projected"]["sources"] for name, text in self.files_of(part).items()}
        assert "emptyDir" in source, source
        return {}

    def make_volume(self, volume):
        """Returns a directory that belongs to root and to the pod's fsGroup."""
        directory = self.directory / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            directory = self.kubelet.work / self.get("persistentvolumeclaims", claim["claimName"])["spec"]["volumeName"]
            (directory / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        else:
            directory.mkdir(parents=True)
        os.chown(directory, 0, self.spec["securityContext"]["fsGroup"])
        directory.chmod(0o2775)
        for name, text in ({} if claim else self.files_of(volume)).items():
            (directory / name).write_text(text)
            (directory / name).chmod(volume.get("secret", {}).get("defaultMode", 0o644))
        return directory

    def start_container(self, container):
        variables, context = variables_of(self.pod, container), self.spec["securityContext"]
        mounts = [(self.volumes[mount["name"]], mount["mountPath"], "ro" if mount.get("readOnly") else "rw")
                  for mount in container["volumeMounts"]]
        return Container(self.kubelet.image, self.directory / "log", variables=variables,
                         command=[expand(word, variables) for word in container["command"] + container.get("args", [])],
                         mounts=[*mounts, (self.kubelet.hosts, "/etc/hosts", "ro")], network=self.network.holder.pid,
                         user=f"{context['runAsUser']}:{context['runAsGroup']}")

    def start(self):
        for container in self.spec.get("initContainers", []):
            assert self.start_container(container).process.wait(120) == 0, self.log()
        (container,) = self.spec["containers"]
        self.broker = self.start_container(container)

    def log(self):
        return f"--- {self.name}\n{(self.directory / 'log').read_text()[-2500:]}"

    def port(self, name):
        (container,) = self.spec["containers"]
        return next(port["containerPort"] for port in container["ports"] if port["name"] == name)

    def probe(self, kind):
        (container,) = self.spec["containers"]
        target = container[kind + "Probe"]["httpGet"]
        port = self.port(target["port"])
        unverified = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # as a kubelet's
        unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
        try:
            url = f"{target['scheme'].lower()}://{self.network.address}:{port}{target['path']}"
            with urllib.request.urlopen(url, context=unverified, timeout=container[kind + "Probe"]["timeoutSeconds"]):
                return True
        except OSError:
            return False

    def stop(self, number):
        """Returns the broker's exit code."""
        code = self.broker and self.broker.stop(number)
        self.network.close()
        return code


class Kubelet:
    """It acts only within wait_for. `held` names pods that it does not start yet."""

    def __init__(self, work, api, image, namespace):
        self.work, self.api, self.image, self.namespace = work, api, image, f"/api/v1/namespaces/{namespace}"
        self.hosts, self.pods, self.held = Path(work, "hosts"), {}, set()
        self.hosts.touch()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for pod in self.pods.values():
            pod.stop(signal.SIGKILL)

    def wait_for(self, what, condition, seconds=180):
        try:
            return wait_for(lambda: self.synchronise() or condition(), what, seconds=seconds)
        except AssertionError:
            print(*(pod.log() for pod in self.pods.values() if pod.broker), sep="\n")
            print([event["message"] for event in self.api.call("GET", self.namespace + "/events")["items"]][-10:])
            raise

    def synchronise(self):
        for pod in self.api.call("GET", self.namespace + "/pods")["items"]:
            name, path = pod["metadata"]["name"], f"{self.namespace}/pods/{pod['metadata']['name']}"
            if "deletionTimestamp" in pod["metadata"]:
                if stopping := self.pods.pop(name, None):
                    assert stopping.stop(signal.SIGTERM) == 0, stopping.log()
                self.api.call("DELETE", path + "?gracePeriodSeconds=0")
            elif name in self.pods:
                self.report_readiness(self.pods[name], path)
            elif pod["spec"].get("nodeName") and name not in self.held:
                self.publish_names()  # DNS lags, so a broker starts before its own name resolves
                self.pods[name] = Pod(self, pod)
                self.pods[name].start()
        self.publish_names()

    def report_readiness(self, pod, path):
        assert pod.broker.process.poll() is None, pod.log()
        if (ready := pod.probe("readiness")) != pod.ready:
            pod.ready = ready
            self.api.call("PATCH", path + "/status", {"status": {
                "phase": "Running", "podIP": pod.network.address,
                "conditions": [{"type": "Ready", "status": str(ready),
                                "lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}]}})

    def publish_names(self):
        """Gives pods the names that the services ask of cluster DNS. Names from outside do not resolve in a pod."""
        lines = ["127.0.0.1 localhost", f"{ADDRESS} kubernetes.default.svc"]
        for service in self.api.call("GET", self.namespace + "/services")["items"]:
            metadata, spec = service["metadata"], service["spec"]
            domain = f"{metadata['name']}.{metadata['namespace']}.svc.cluster.local"
            for pod in self.pods.values():
                if not (spec["selector"].items() <= pod.pod["metadata"]["labels"].items() and
                        (pod.ready or spec.get("publishNotReadyAddresses"))):
                    continue
                names = [domain]
                if spec["clusterIP"] == "None" and pod.spec["subdomain"] == metadata["name"]:
                    names.append(f"{pod.spec['hostname']}.{domain}")
                lines.append(" ".join([pod.network.address, *names]))
        if (text := "\n".join(lines) + "\n") != self.hosts.read_text():
            self.hosts.write_text(text)
