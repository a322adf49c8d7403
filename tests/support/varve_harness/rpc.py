"""Calls the public gRPC methods by name. It compiles the protos of this tree, and needs grpcio, protobuf and protoc."""
import contextlib
import hashlib
import importlib
import os
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

from .certificates import Authority
from .errors import Refused
from .programs import SOURCE

os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")  # Child processes only execute other programs.
import grpc  # noqa: E402

CHANNEL_OPTIONS = [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0),
                   ("grpc.use_local_subchannel_pool", 1), ("grpc.initial_reconnect_backoff_ms", 100),
                   ("grpc.max_reconnect_backoff_ms", 300)]
ITEM_ERRORS = {"varve-item-errors": "true"}
DIRECT = ITEM_ERRORS | {"varve-forward": "false"}


def _generate(protos: list[pathlib.Path], cache: pathlib.Path) -> pathlib.Path:
    """Returns the folder of the generated modules. Tests that start together may each generate them."""
    generated = cache / f"protos-{hashlib.sha256(b''.join(proto.read_bytes() for proto in protos)).hexdigest()}"
    if not generated.exists():
        cache.mkdir(parents=True, exist_ok=True)
        fresh = tempfile.mkdtemp(dir=cache)
        subprocess.run(["protoc", f"-I{SOURCE}/proto", f"--python_out={fresh}", *protos], check=True)
        with contextlib.suppress(OSError):
            os.rename(fresh, generated)
    return generated


def _compile_protos() -> dict[str, Any]:
    """Under CTest, all tests share the generated modules in Python's cache."""
    protos = sorted(SOURCE.glob("proto/varve/v1/*.proto"))
    with tempfile.TemporaryDirectory() as own:
        generated = str(_generate(protos, pathlib.Path(sys.pycache_prefix or own)))
        sys.path.insert(0, generated)
        modules = {proto.stem: importlib.import_module(f"varve.v1.{proto.stem}_pb2") for proto in protos}
        sys.path.remove(generated)
    return modules


MODULES = _compile_protos()
MESSAGES = {name: getattr(module, name) for module in MODULES.values()
            for name in module.DESCRIPTOR.message_types_by_name}
METHODS = {method.name: method for module in MODULES.values()
           for service in module.DESCRIPTOR.services_by_name.values() for method in service.methods}


def open_channel(address: str, authority: Authority | None) -> Any:
    if authority:
        return grpc.secure_channel(address, grpc.ssl_channel_credentials(authority.cert.read_bytes()), CHANNEL_OPTIONS)
    return grpc.insecure_channel(address, CHANNEL_OPTIONS)


def refusal(status: Any) -> Refused:
    """The exception for a varve.v1.Status."""
    info = MESSAGES["ErrorInfo"].FromString(status.details[0].value if status.details else b"")
    return Refused(info.reason, status.message, dict(info.metadata))


def call(channel: Any, name: str, fields: dict[str, Any], headers: dict[str, str], seconds: float) -> Any:
    """Shows what this one broker answers for each item. Only appends and calls by key are forwarded unasked."""
    anywhere = name.startswith(("Append", "ReadKey", "ProduceOnce")) or fields.get("partition_by_key")
    return stub_call(channel, name, fields, (ITEM_ERRORS if anywhere else DIRECT) | headers, seconds)


def stub_call(channel: Any, name: str, fields: dict[str, Any], headers: dict[str, str], seconds: float) -> Any:
    """Calls as a generated stub does, with no other metadata than `headers`."""
    method = METHODS[name]
    request = MESSAGES[method.input_type.name](**fields).SerializeToString()
    try:
        reply = channel.unary_unary(f"/{method.containing_service.full_name}/{name}")(
            request, timeout=seconds, metadata=list(headers.items()))
    except grpc.RpcError as error:
        if details := dict(error.trailing_metadata() or ()).get("grpc-status-details-bin"):
            raise refusal(MESSAGES["Status"].FromString(details)) from None
        raise Refused("grpc:" + error.code().name, error.details() or "") from None
    return MESSAGES[method.output_type.name].FromString(reply)
