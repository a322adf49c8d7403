#!/usr/bin/python3
"""Writes the TypeScript types of the messages and unary methods of proto/varve/v1.

It needs Debian's python3-protobuf. tsc and editors find the types in build/console through
console/tsconfig.json.
"""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from google.protobuf import descriptor_pb2  # type: ignore[import]

ROOT = Path(__file__).resolve().parent.parent
OUTPUT = ROOT / "build/console"
Field = descriptor_pb2.FieldDescriptorProto
# Protobuf's JSON mapping writes bytes and 64-bit integers as strings.
NUMBERS = {Field.TYPE_INT32, Field.TYPE_UINT32, Field.TYPE_SINT32, Field.TYPE_DOUBLE, Field.TYPE_FLOAT}


def type_name(full_name: str) -> str:
    if full_name == ".google.protobuf.Any":  # Only Status.details has this type.
        return "ErrorInfo"
    return full_name.removeprefix(".varve.v1.").replace(".", "_")


def value_type(field: Any) -> str:
    if field.type_name:
        return type_name(field.type_name)
    if field.type == Field.TYPE_BOOL:
        return "boolean"
    return "number" if field.type in NUMBERS else "string"


def member(field: Any, message: Any) -> str:
    for entry in message.nested_type:
        if entry.options.map_entry and field.type_name.endswith(f".{entry.name}"):
            return f"{field.json_name}: Record<string, {value_type(entry.field[1])}>"
    if field.label == Field.LABEL_REPEATED:
        return f"{field.json_name}: {value_type(field)}[]"
    optional = field.type == Field.TYPE_MESSAGE or field.HasField("oneof_index")
    return f"{field.json_name}{'?' if optional else ''}: {value_type(field)}"


def declarations(prefix: str, messages: Any, enums: Any) -> Iterator[str]:
    for enum in enums:
        yield f"export type {prefix}{enum.name} = {' | '.join(repr(value.name) for value in enum.value)};"
    for message in messages:
        members = "; ".join(member(field, message) for field in message.field)
        yield f"export interface {prefix}{message.name} {{ {members} }}"
        yield from declarations(f"{prefix}{message.name}_", message.nested_type, message.enum_type)


def write_types() -> None:
    OUTPUT.mkdir(parents=True, exist_ok=True)
    descriptors = OUTPUT / "descriptors.bin"
    protos = sorted(map(str, (ROOT / "proto/varve/v1").glob("*.proto")))
    subprocess.run(["protoc", f"-I{ROOT / 'proto'}", f"-o{descriptors}", *protos], check=True)
    files = descriptor_pb2.FileDescriptorSet.FromString(descriptors.read_bytes()).file
    lines = [line for file in files for line in declarations("", file.message_type, file.enum_type)]
    lines.append("export interface Methods {")
    lines += [f"'{service.name}/{method.name}': [{type_name(method.input_type)}, {type_name(method.output_type)}];"
              for file in files for service in file.service for method in service.method
              if not method.client_streaming and not method.server_streaming]
    (OUTPUT / "wire.d.ts").write_text("\n".join([*lines, "}", ""]))


if __name__ == "__main__":
    write_types()
