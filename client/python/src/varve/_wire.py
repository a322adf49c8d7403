"""The messages and methods of the gRPC API, and the translation of its errors.

The messages live in a private descriptor pool. The default pool holds only one version of each file, and the program
may have loaded stubs of another release into it.
"""

import importlib.resources
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, NamedTuple

import grpc
from google.protobuf import any_pb2, descriptor_pb2, descriptor_pool, message_factory  # type: ignore[import]

from .errors import (
    AccessError,
    AlreadyExistsError,
    ConflictError,
    FencedError,
    NotFoundError,
    UnavailableError,
    VarveError,
)

FILES = descriptor_pb2.FileDescriptorSet.FromString(
    (importlib.resources.files(__package__) / "v1" / "descriptors.binpb").read_bytes()).file


class Method(NamedTuple):
    path: str
    kind: str  # such as "unary_unary"
    request: Any
    reply: Any

    def bind(self, channel: Any, parse: Callable[[bytes], Any] | None = None) -> Any:
        return getattr(channel, self.kind)(self.path, self._serialize, parse or self.reply.FromString)

    def _serialize(self, request: Any) -> bytes:
        return request.content if isinstance(request, Serialized) else self.request.SerializeToString(request)


class Serialized:
    """Stands for a large request. A message would serialize itself again whenever it is asked for its size."""

    def __init__(self, request: Any) -> None:
        self.content: bytes = request.SerializeToString()

    def ByteSize(self) -> int:
        return len(self.content)


def _columns_file(record: Any) -> Any:
    """Describes another view of a ConsumeGroupReply, in which each field of its records is one list.

    The parser merges all occurrences of a message field that is not repeated, and so appends their repeated fields.
    """
    kinds = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name="columns.proto", syntax="proto3")
    columns = file.message_type.add(name="Columns")
    for each in record.message_type.fields:
        columns.field.add(name=each.name, number=each.number, label=kinds.LABEL_REPEATED,
                          type=kinds.TYPE_BYTES if each.message_type else each.type)
    file.message_type.add(name="ReplyInColumns").field.add(
        name=record.name, number=record.number, label=kinds.LABEL_OPTIONAL, type=kinds.TYPE_MESSAGE,
        type_name=".Columns")
    return file


def _load() -> tuple[SimpleNamespace, dict[str, Method]]:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(any_pb2.DESCRIPTOR.serialized_pb)
    # GetMessageClass replaced GetPrototype in protobuf 4.22.
    class_of = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(pool).GetPrototype
    messages, methods = {}, {}
    for file in FILES:
        pool.AddSerializedFile(file.SerializeToString())
        for name, descriptor in pool.FindFileByName(file.name).message_types_by_name.items():
            messages[name] = class_of(descriptor)
        for service in file.service:
            for each in service.method:
                sides = ["stream" if streams else "unary" for streams in (each.client_streaming, each.server_streaming)]
                request, reply = (messages[name.rpartition(".")[2]] for name in (each.input_type, each.output_type))
                methods[each.name] = Method(f"/varve.v1.{service.name}/{each.name}", "_".join(sides), request, reply)
    records = messages["ConsumeGroupReply"].DESCRIPTOR.fields_by_name["records"]
    pool.AddSerializedFile(_columns_file(records).SerializeToString())
    messages["ReplyInColumns"] = class_of(pool.FindMessageTypeByName("ReplyInColumns"))
    return SimpleNamespace(**messages), methods


pb, METHODS = _load()

_CODE_NAMES = {code.value[0]: code.name for code in grpc.StatusCode}
_CLASS_OF_CODE: dict[str, type[VarveError]] = {
    "NOT_FOUND": NotFoundError,
    "ALREADY_EXISTS": AlreadyExistsError,
    "UNAUTHENTICATED": AccessError,
    "PERMISSION_DENIED": AccessError,
    "UNAVAILABLE": UnavailableError,
    "DEADLINE_EXCEEDED": UnavailableError,
    "CANCELLED": UnavailableError,
    "UNKNOWN": UnavailableError,  # in place of those three, for a write that is unsafe to repeat
}
# gRPC and proxies report a broken connection with any of these codes.
_TRANSPORT_CODES = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "INTERNAL", "UNKNOWN"}


def status_error(status: Any) -> VarveError:
    """Returns the exception for a Status message."""
    info = pb.ErrorInfo.FromString(status.details[0].value if status.details else b"")
    code, details = _CODE_NAMES.get(status.code, "UNKNOWN"), dict(info.metadata)
    kind = _CLASS_OF_CODE.get(code, VarveError)
    if info.reason in ("PRODUCER_FENCED", "MEMBER_FENCED"):
        kind = FencedError
    elif info.reason == "OFFSET_CONFLICT":
        kind = ConflictError
    outcome, retryable = details.pop("outcome", "UNKNOWN"), details.pop("retryable", "") == "true"
    return kind(info.reason or code, status.message, outcome=outcome, retryable=retryable, details=details)


def call_error(call: Any, address: str) -> VarveError:
    """Returns the exception for a failed call."""
    if status := dict(call.trailing_metadata() or ()).get("grpc-status-details-bin"):
        return status_error(pb.Status.FromString(status))
    code, message = call.code().name, f"{address}: {call.details()}"
    if code in _TRANSPORT_CODES:
        reason = code if code == "DEADLINE_EXCEEDED" else "UNAVAILABLE"
        return UnavailableError(reason, message, outcome="UNKNOWN", retryable=True)
    return _CLASS_OF_CODE.get(code, VarveError)(code, message, outcome="UNKNOWN")


def result_errors(results: Any) -> dict[int, VarveError]:
    """Returns the errors of a reply's results, by their index."""
    return {index: status_error(result.error) for index, result in enumerate(results) if result.HasField("error")}
