"""The modules that protoc would generate for the gRPC API, such as `log_pb2` and `log_pb2_grpc`.

Generated code works only with some versions of protobuf, so these modules are built from `descriptors.binpb` when they
are imported. A program's own stubs in a folder `varve/v1` on `sys.path` take precedence. The client uses neither.
A `varve/__init__.py` of the program's own would hide this package, so delete it.
"""

import importlib
import importlib.abc
import os
import sys
from collections.abc import Iterator
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING, Any

from google.protobuf import descriptor_pool  # type: ignore[import]
from google.protobuf.internal import builder  # type: ignore[import]

from .._wire import FILES
from ._services import define_service

if TYPE_CHECKING:
    def __getattr__(name: str) -> Any: ...


def _module_name(proto: str) -> str:
    return proto.removesuffix(".proto").replace("/", ".") + "_pb2"


_FILES = {_module_name(file.name): file for file in FILES}


class _SearchPath:
    """Follows later changes of sys.path, as the namespace package of generated stubs does."""

    def __iter__(self) -> Iterator[str]:
        folders = [os.path.abspath(os.path.join(entry, "varve", "v1")) for entry in sys.path]
        return iter(dict.fromkeys([*folders, os.path.dirname(__file__)]))


class _Importer(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    """Comes last in sys.meta_path, so it supplies only the modules for which there is no file."""

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(fullname, self) if fullname.removesuffix("_grpc") in _FILES else None

    def exec_module(self, module: ModuleType) -> None:
        name, members = module.__name__, vars(module)
        if name not in _FILES:
            messages = importlib.import_module(name.removesuffix("_grpc"))
            for service in messages.DESCRIPTOR.services_by_name.values():
                members.update(define_service(service, messages))
            return
        for dependency in _FILES[name].dependency:
            importlib.import_module(_module_name(dependency))
        descriptor = descriptor_pool.Default().AddSerializedFile(_FILES[name].SerializeToString())
        members["DESCRIPTOR"] = descriptor
        builder.BuildMessageAndEnumDescriptors(descriptor, members)
        builder.BuildTopDescriptorsAndMessages(descriptor, name, members)


__path__ = _SearchPath()  # type: ignore[assignment]
sys.meta_path.append(_Importer())
