"""The reference of the gRPC API: a Markdown page for each public proto, with its comments."""

import subprocess
import tempfile
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorSet  # type: ignore[import]
from site_markdown import from_comment, table

FOLDER = "proto/varve/v1"
PACKAGE = ".varve.v1."
# A place in a file is a path of the field numbers of descriptor.proto, each followed by an index.
Place = tuple[int, ...]
FILE_MESSAGE, FILE_ENUM, FILE_SERVICE = 4, 5, 6
MEMBER, NESTED_MESSAGE, NESTED_ENUM, ONEOF = 2, 3, 4, 8


def _types(messages: Any, enums: Any, places: tuple[Place, Place], scope: str) -> Iterator[tuple[str, Place, Any]]:
    """Yields the name, place and descriptor of each message and enum, and of those nested in them."""
    for index, message in enumerate(messages):
        name, place = scope + message.name, (*places[0], index)
        yield name, place, message
        yield from _types(message.nested_type, message.enum_type,
                          ((*place, NESTED_MESSAGE), (*place, NESTED_ENUM)), name + ".")
    for index, enum in enumerate(enums):
        yield scope + enum.name, (*places[1], index), enum


def _types_in(file: Any) -> Iterator[tuple[str, Place, Any]]:
    return _types(file.message_type, file.enum_type, ((FILE_MESSAGE,), (FILE_ENUM,)), "")


def _is_map(descriptor: Any) -> bool:
    return getattr(descriptor.options, "map_entry", False)


class _Page:
    def __init__(self, file: Any, known: dict[str, tuple[str, Any]]) -> None:
        self._file = file
        self._known = known
        self._locations = {tuple(location.path): location for location in file.source_code_info.location}

    def blocks(self) -> Iterator[str]:
        yield f"# {Path(self._file.name).name}"
        yield f"This page is generated from `proto/{self._file.name}`. " \
            "[gRPC API](/docs/reference/wire_api.md) has the rules that span calls."
        for index, service in enumerate(self._file.service):
            yield f"## service {service.name}"
            yield self._comment((FILE_SERVICE, index))
            yield table(["method", "request and reply", "description"],
                        [self._method(method, (FILE_SERVICE, index, MEMBER, number))
                         for number, method in enumerate(service.method)])
        written = [one for one in _types_in(self._file) if not _is_map(one[2])]
        for name, place, descriptor in sorted(written, key=lambda one: self._locations[one[1]].span[0]):
            yield from self._type(name, place, descriptor)

    def _type(self, name: str, place: Place, descriptor: Any) -> Iterator[str]:
        yield f"## {name}"
        yield self._comment(place)
        if hasattr(descriptor, "value"):
            yield table(["value", "description"],
                        [[f"`{value.name}` = {value.number}", self._comment((*place, MEMBER, index))]
                         for index, value in enumerate(descriptor.value)])
            return
        yield table(["field", "type", "description"],
                    [[f"`{field.name}` = {field.number}", self._field_type(field, descriptor),
                      self._comment((*place, MEMBER, index))]
                     for index, field in enumerate(descriptor.field)]) or "It has no fields."
        for index, oneof in enumerate(descriptor.oneof_decl):
            if comment := self._comment((*place, ONEOF, index)):
                yield f"`{oneof.name}`: {comment}"

    def _comment(self, place: Place) -> str:
        location = self._locations.get(place)
        parts = [location.leading_comments, location.trailing_comments] if location else []
        return from_comment("".join(textwrap.dedent(part) for part in parts))

    def _method(self, method: Any, place: Place) -> list[str]:
        request = "stream " * method.client_streaming + self._link(method.input_type)
        reply = "stream " * method.server_streaming + self._link(method.output_type)
        return [f"`{method.name}`", f"{request} → {reply}", self._comment(place)]

    def _field_type(self, field: Any, message: Any) -> str:
        _, entry = self._known.get(field.type_name, ("", None))
        if entry is not None and _is_map(entry):
            return f"map of {self._field_type(entry.field[0], entry)} to {self._field_type(entry.field[1], entry)}"
        name = self._link(field.type_name) or FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
        if field.proto3_optional:
            return f"optional {name}"
        if field.HasField("oneof_index"):
            return f"{name}, in oneof `{message.oneof_decl[field.oneof_index].name}`"
        return f"repeated {name}" if field.label == FieldDescriptorProto.LABEL_REPEATED else name

    def _link(self, full_name: str) -> str:
        if full_name not in self._known:
            return full_name.lstrip(".")
        name = full_name.removeprefix(PACKAGE)
        return f"[{name}](/proto/{self._known[full_name][0]}#{name.replace('.', '').lower()})"


def generate(root: Path) -> dict[str, str]:
    """Returns the pages by the path of their proto."""
    protos = sorted(str(path.relative_to(root / "proto")) for path in (root / FOLDER).glob("*.proto"))
    with tempfile.NamedTemporaryFile() as output:
        subprocess.run(["protoc", "--include_source_info", f"--descriptor_set_out={output.name}", *protos],
                       cwd=root / "proto", check=True)
        files = FileDescriptorSet.FromString(Path(output.name).read_bytes()).file
    known = {PACKAGE + name: (file.name, descriptor) for file in files for name, _, descriptor in _types_in(file)}
    return {f"proto/{file.name}": "\n\n".join(_Page(file, known).blocks()) for file in files}
