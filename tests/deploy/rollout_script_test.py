"""The rollout script of the chart against a mock API server and a mock broker whose probes a mesh has rewritten."""
import contextlib
import http.server
import os
import random
import ssl
import subprocess
import threading

import pytest

from varve_harness import SOURCE, Authority, clean_environment, wait_for

STATEFUL_SET = """metadata:
  annotations:
    checksum/release: sum
  generation: 2
spec:
  minReadySeconds: 1
  replicas: 1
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
  updateRevision: new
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
    status: "True"
    type: Ready
  podIP: {address}
"""


@contextlib.contextmanager
def serve(address, answer, pair=None):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, text = answer(self)
            self.send_response(status)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode())

        def do_POST(self):
            self.do_GET()

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(address, Handler) as server:
        if pair:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pair.cert, pair.key)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@pytest.mark.parametrize(("scheme", "tls"), [("HTTPS", True), ("HTTP", True), ("HTTPS", False)])
def test_a_pod_is_replaced_once_its_replicas_are_in_sync(tmp_path, scheme, tls):
    # The port is fixed, so the broker gets a loopback address of its own.
    address = f"127.{random.randrange(1, 255)}.{os.getpid() % 256}.{random.randrange(1, 255)}"
    statuses, hosts, evictions = [503], set(), []

    def broker(request):
        hosts.add(request.headers["Host"])
        return statuses[-1], "a replica lags"

    def api(request):
        if request.path.endswith("/eviction"):
            evictions.append(request.path)
        return 200, (STATEFUL_SET if "statefulsets" in request.path else POD).format(scheme=scheme, address=address)

    (tmp_path / "token").write_text("token")
    log, pair = tmp_path / "log", Authority(tmp_path, "ca").broker() if tls else None
    with serve((address, 9644), broker, pair), serve(("127.0.0.1", 0), api) as port, log.open("w") as output:
        script = subprocess.Popen(
            ["bash", SOURCE / "deploy/helm/varve/files/rollout.sh"], stdout=output, env=clean_environment() | {
                "API_SERVER": f"http://127.0.0.1:{port}", "ACCOUNT": str(tmp_path), "NAMESPACE": "shop",
                "STATEFUL_SET": "varve", "CHECKSUM": "sum", "DONE_FILE": str(tmp_path / "done"), "INTERVAL": "0.1"})
        try:
            wait_for(lambda: "a replica lags" in log.read_text(), "the script to wait")
            assert not evictions
            statuses.append(200)
            wait_for(lambda: evictions, "the eviction")
        finally:
            script.terminate()
            script.wait()
    assert hosts == {"varve-1.varve-brokers.shop.svc:9644"}
