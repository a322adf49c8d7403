"""Builds the contents of a `_pb2_grpc` module."""

from types import ModuleType
from typing import Any

import grpc

from .._wire import METHODS


def define_service(service: Any, messages: ModuleType) -> dict[str, Any]:
    """Returns the stub, the servicer and its registration function, under the names that gRPC's plugin uses."""
    methods = {each.name: METHODS[each.name]._replace(request=getattr(messages, each.input_type.name),
                                                      reply=getattr(messages, each.output_type.name))
               for each in service.methods if each.name in METHODS}

    def initialize_stub(stub: object, channel: Any) -> None:
        for name, method in methods.items():
            setattr(stub, name, method.bind(channel))

    def unimplemented(servicer: object, request: object, context: Any) -> None:
        context.abort(grpc.StatusCode.UNIMPLEMENTED, "the servicer does not implement this method")

    def add_to_server(servicer: object, server: Any) -> None:
        handlers = {}
        for name, method in methods.items():
            handler = getattr(grpc, f"{method.kind}_rpc_method_handler")
            handlers[name] = handler(getattr(servicer, name), method.request.FromString, method.reply.SerializeToString)
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service.full_name, handlers)])

    stub, servicer = f"{service.name}Stub", f"{service.name}Servicer"
    return {stub: type(stub, (), {"__init__": initialize_stub}),
            servicer: type(servicer, (), dict.fromkeys(methods, unimplemented)),
            f"add_{servicer}_to_server": add_to_server}
