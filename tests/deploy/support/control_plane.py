"""A real Kubernetes control plane: etcd, the API server, the scheduler and the controllers that a StatefulSet needs."""

import contextlib
import json
import secrets
import ssl
import subprocess
import urllib.error
import urllib.request

from .cases import attempt, run, wait_for
from .image import DIES_WITH_TEST
from .network import ADDRESS, make_bridge

CONTROLLERS = ("statefulset", "serviceaccount", "root-ca-certificate-publisher", "persistentvolume-binder",
               "disruption")


class ControlPlane:
    """It listens on a bridge in the test's own network namespace; see isolate_network."""

    def __init__(self, work, tools):
        self.work, self.tools, self.token = work, tools, secrets.token_hex()
        self.kubeconfig, self.authority = work / "kubeconfig", work / "certificates/apiserver.crt"
        self.processes = []

    def __enter__(self):
        make_bridge()
        self.start_api_server()
        shared = (f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0")
        self.start("kube-scheduler", *shared)
        self.start("kube-controller-manager", *shared, f"--root-ca-file={self.authority}",
                   "--controllers=" + ",".join(name + "-controller" for name in CONTROLLERS))
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()

    def start(self, program, *arguments):
        with open(self.work / f"{program}.log", "w") as log:
            self.processes.append(subprocess.Popen([*DIES_WITH_TEST, self.tools / "bin" / program, *arguments],
                                                   cwd=self.work, stdout=log, stderr=log))

    def start_api_server(self):
        group = "system:masters"  # check-allow(vocabulary): the name of a group in Kubernetes
        (self.work / "tokens.csv").write_text(f"{self.token},test,1,{group}\n")
        run("openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", self.work / "accounts.key")
        self.start("etcd", "--data-dir=etcd", "--listen-client-urls=http://127.0.0.1:2379",
                   "--advertise-client-urls=http://127.0.0.1:2379")
        self.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=certificates",
                   f"--bind-address={ADDRESS}", f"--advertise-address={ADDRESS}", "--secure-port=443",
                   "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
                   "--service-cluster-ip-range=10.79.0.0/24",
                   "--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=accounts.key",
                   "--service-account-signing-key-file=accounts.key",
                   "--disable-admission-plugins=TaintNodesByCondition")
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{ADDRESS}",
                                                      "certificate-authority": str(self.authority)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        wait_for(self.is_ready, "the API server")

    def is_ready(self):
        assert self.processes[-1].poll() is None, (self.work / "kube-apiserver.log").read_text()[-2000:]
        with contextlib.suppress(OSError):
            self.tls = ssl.create_default_context(cafile=self.authority)
            return self.request("GET", "/readyz")[0] == 200

    def request(self, method, path, body=None):
        """Returns the status and the text of the answer."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        request = urllib.request.Request(f"https://{ADDRESS}{path}", body and json.dumps(body).encode(), method=method,
                                         headers={"Authorization": "Bearer " + self.token, "Content-Type": kind})
        try:
            with urllib.request.urlopen(request, context=self.tls, timeout=60) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as refusal:
            return refusal.code, refusal.read().decode()

    def call(self, method, path, body=None):
        status, text = self.request(method, path, body)
        assert status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text)

    def run_tool(self, program, *arguments, **options):
        """Runs helm or kubectl against this control plane alone."""
        variables = {"KUBECONFIG": str(self.kubeconfig), "HOME": str(self.work)}
        return attempt(self.tools / "bin" / program, *arguments, env=variables, **options)
