"""Shared by the Python examples. Needs python3-grpcio, python3-protobuf and protoc."""
import pathlib
import subprocess
import sys
import tempfile
import time
from typing import Any

import grpc

PROTO = pathlib.Path(__file__).resolve().parents[2] / "proto"
with tempfile.TemporaryDirectory() as generated:  # a real program generates these at build time
    subprocess.run(["protoc", f"-I{PROTO}", f"--python_out={generated}",
                    *PROTO.glob("varve/v1/*.proto")], check=True)
    sys.path.insert(0, generated)
    from varve.v1 import cluster_pb2, error_pb2, group_pb2, log_pb2, topic_pb2, transaction_pb2
groups, log, topics, transactions = group_pb2, log_pb2, topic_pb2, transaction_pb2


class Cluster:
    """Sends each request to the broker that leads its partition, group or transaction."""

    def __init__(self, bootstrap: str) -> None:
        self.brokers = bootstrap.split(",")
        self.channels: dict[str, grpc.Channel] = {}
        self.leaders: dict[object, str] = {}
        found = self.call("ClusterService/GetCluster", cluster_pb2.GetClusterRequest(),
                          cluster_pb2.GetClusterReply)
        self.brokers += [b.address for b in found.brokers if b.address not in ("", *self.brokers)]

    def call(self, method: str, request: Any, reply_type: Any, about: object = None, expected: str = "") -> Any:
        """Retries for a minute, so `request` must be safe to repeat. Requests `about` the same thing
        share a leader. Returns None for the `expected` error reason and exits on any other."""
        deadline = time.monotonic() + 60
        while True:
            address = self.leaders.setdefault(about, self.brokers[0])
            if address not in self.channels:  # a record may be larger than gRPC's default of 4 MiB
                self.channels[address] = grpc.insecure_channel(address, [
                    ("grpc.max_receive_message_length", -1), ("grpc.max_reconnect_backoff_ms", 1000)])
            try:
                reply = self.channels[address].unary_unary(
                    f"/varve.v1.{method}", type(request).SerializeToString, reply_type.FromString)(request, timeout=10)
                items = getattr(reply, "results", getattr(reply, "offsets", []))
                error = next((item.error for item in items if item.HasField("error")), None)
                if error is None:
                    return reply
            except grpc.RpcError as failure:  # a connection error has no details
                details = dict(failure.trailing_metadata() or ()).get("grpc-status-details-bin", b"")
                error = error_pb2.Status.FromString(details)
                error.message = f"{address}: {failure.details()}"
            info = error_pb2.ErrorInfo.FromString(error.details[0].value if error.details else b"")
            if expected and info.reason == expected:
                return None
            final = info.metadata.get("retryable") == "false" and info.metadata["outcome"] != "UNKNOWN"
            if final or time.monotonic() > deadline:
                sys.exit(f"{info.reason or 'UNAVAILABLE'}: {error.message}")
            self.brokers.append(self.brokers.pop(0))
            self.leaders[about] = info.metadata.get("leader_address") or self.brokers[0]
            time.sleep(0.05)
