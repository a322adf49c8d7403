"""Streams whose other end falls silent without a reset, directly and behind nginx. All cases wait together."""
import contextlib
import queue
import threading

import grpc
from varve_harness import rpc, wait_for
from varve_harness.dark_relay import DarkRelay
from varve_harness.load_balancer import start_nginx

METHODS = {"group": ("GroupService/ConsumeGroup", "ConsumeGroupRequest", "ConsumeGroupReply"),
           "queue": ("QueueService/Consume", "ConsumeQueueRequest", "ConsumeQueueReply")}


class BusyClient:
    """Takes one record or message of the topic or queue `name`, and never finishes it."""

    def __init__(self, address, kind, name, heartbeats="true"):
        method, request, reply = METHODS[kind]
        self.has_work, self.end, self._heartbeats = False, None, heartbeats == "true"
        self._requests = queue.Queue()
        opening = {"group": name, "subscription": {"topics": [name]}} if kind == "group" else {
            "queue": name, "lease_ms": 600_000}
        self._requests.put(rpc.MESSAGES[request](open=opening).SerializeToString())
        self._channel = grpc.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])
        self._call = self._channel.stream_stream(f"/varve.v1.{method}")(
            self._send(), metadata=[("varve-heartbeats", heartbeats)])
        threading.Thread(target=self._read, args=(rpc.MESSAGES[reply],), daemon=True).start()

    def _send(self):
        while self.end is None:
            with contextlib.suppress(queue.Empty):
                yield self._requests.get(timeout=5)
            if self._heartbeats:
                yield b""

    def _read(self, reply_type):
        with contextlib.suppress(grpc.RpcError):
            for reply in map(reply_type.FromString, self._call):
                self.has_work |= any(field.name in ("records", "deliveries") for field, _ in reply.ListFields())
        self.end = self._call.code().name


def add_work(cluster, kind, name):
    if kind == "group":
        cluster.create_topic(name)
        cluster.api.produce(name, ["job"])
    else:
        cluster.api.call("CreateQueue", queue=name)
        cluster.api.call("Send", queue=name, messages=[{"body": b"job"}])


def test_both_ends_notice_a_silent_death_and_a_busy_client_stays(make_cluster):
    cluster = make_cluster(1)
    broker = cluster[1].grpc
    nginx, behind_nginx = start_nginx(cluster), DarkRelay(broker)
    direct, before_nginx = DarkRelay(broker), DarkRelay(nginx)
    cases = {"busy": (nginx, "true"), "busy-without-heartbeats": (nginx, "false"),
             "vanishes": (direct.address, "false"), "vanishes-before-nginx": (before_nginx.address, "true"),
             "loses-its-broker": (start_nginx(cluster, [behind_nginx.address]), "true")}
    clients = {}
    for case, (address, heartbeats) in cases.items():
        for kind in METHODS:
            add_work(cluster, kind, f"{case}-{kind}")
            clients[case, kind] = BusyClient(address, kind, f"{case}-{kind}", heartbeats)
    wait_for(lambda: all(each.has_work for each in clients.values()), "the first deliveries")
    direct.dark = before_nginx.dark = behind_nginx.dark = True
    standbys = {(case, kind): BusyClient(broker, kind, f"{case}-{kind}") for case, kind in clients}

    def standbys_with_work():
        return {case for case in cases if all(standbys[case, kind].has_work for kind in METHODS)}

    # The progress timeout and the leases are far longer than this wait.
    wait_for(lambda: len(standbys_with_work()) >= 3, "the work of the silent clients to move", seconds=120)
    for (case, kind), client in clients.items():
        if case.startswith("busy"):
            assert (client.end, standbys[case, kind].has_work) == (None, False), (case, kind)
    wait_for(lambda: all(clients["loses-its-broker", kind].end for kind in METHODS), "nginx to end the calls")
    assert {clients["loses-its-broker", kind].end for kind in METHODS} <= {"UNAVAILABLE", "INTERNAL"}

    for kind in METHODS:
        mistyped = BusyClient(broker, kind, f"busy-{kind}", heartbeats="yes")
        assert wait_for(lambda client=mistyped: client.end, "the refusal") == "INVALID_ARGUMENT"
