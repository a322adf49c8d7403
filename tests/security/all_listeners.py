"""Secured brokers with every listener on, and a client for each listener."""
import base64
import queue

import grpc
import pika
from secure_cluster import SecureCluster, password_of
from varve_harness import rpc

error_pb2, group_pb2, log_pb2, queue_pb2 = (rpc.MODULES[name] for name in ("error", "group", "log", "queue"))

SERVICES = {name: (module, service) for module in (group_pb2, log_pb2, queue_pb2)
            for name, service in module.DESCRIPTOR.services_by_name.items()}


def reason_of(status):
    return error_pb2.ErrorInfo.FromString(status.details[0].value).reason if status.code else "OK"


class Stream:
    """A gRPC stream that stays open after its first request."""

    def __init__(self, begin, first):
        self.requests = queue.Queue()
        self.requests.put(first)
        self.replies = begin(iter(self.requests.get, None))
        self.replies.add_done_callback(lambda _: self.requests.put(None))

    def next_with(self, field):
        return next(getattr(reply, field) for reply in self.replies if reply.HasField(field))

    def await_end(self):
        """Returns the code and the message of its status."""
        try:
            list(self.replies)
        except grpc.RpcError as error:
            return error.code().name, error.details()
        return "OK", ""


class AllListeners(SecureCluster):
    """The user None does not log in."""

    def __init__(self, size=1, settings=None, tls=False):
        super().__init__(size, settings, tls)
        self.channels = {}

    def amqp(self, user, node=1):
        secured = self.ca and not self[node].plaintext_inside
        tls = {"ssl_options": pika.SSLOptions(self.tls_context(), "127.0.0.1")} if secured else {}
        login = (user, password_of(user)) if user else ("guest", "guest")
        return super().amqp(node, credentials=pika.PlainCredentials(*login), **tls)

    def method(self, path, user, node, streams):
        """Returns the function that begins the call "Service/Method", and the class of its requests."""
        if node not in self.channels:
            address, options = self.brokers[node].grpc, [("grpc.enable_http_proxy", 0)]
            self.channels[node] = (
                grpc.secure_channel(address, grpc.ssl_channel_credentials(self.ca.read_bytes()), options)
                if self.ca else grpc.insecure_channel(address, options))
        service_name, name = path.split("/")
        module, service = SERVICES[service_name]
        described = service.methods_by_name[name]
        request, reply = (getattr(module, kind.name) for kind in (described.input_type, described.output_type))
        make = self.channels[node].stream_stream if streams else self.channels[node].unary_unary
        stub = make(f"/varve.v1.{path}", request.SerializeToString, reply.FromString)
        login = [("authorization", "Basic " + base64.b64encode(f"{user}:{password_of(user)}".encode()).decode())]
        metadata = [*rpc.DIRECT.items(), *(login if user else [])]
        return lambda argument: stub(argument, metadata=metadata, timeout=25), request

    def call(self, path, user, node, /, **fields):
        begin, request = self.method(path, user, node, streams=False)
        return begin(request(**fields))

    def stream(self, path, user, node, /, **fields):
        begin, request = self.method(path, user, node, streams=True)
        return Stream(begin, request(**fields))
