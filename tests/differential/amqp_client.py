"""An AMQP connection with one channel in confirm mode. It records all that the broker sends."""
import socket
from dataclasses import dataclass
from typing import Any

import pika
from pika import spec

import raw_amqp


class Closed(Exception):
    """The broker closed the channel or the connection with this code. The client has opened it again."""

    def __init__(self, code: int) -> None:
        self.code = code


@dataclass
class Message:
    method: Any
    properties: Any
    body: bytes


class AmqpClient:
    def __init__(self, address: str, virtual_host: str = "/") -> None:
        self._address, self._virtual_host = address, virtual_host
        self.received: list[Message] = []  # Deliveries and results of basic.get, since the owner last cleared it.
        self.returned: list[int] = []
        self.cancellations = 0
        self.connect()

    def connect(self) -> None:
        self._raw = raw_amqp.Raw(self._address).open(virtual_host=self._virtual_host,
                                                     capabilities=("consumer_cancel_notify", "basic.nack"))
        self._raw.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._reset_channel()

    def close(self) -> None:
        with self._raw:
            self._raw.send(raw_amqp.method(0, spec.Connection.Close(200, "", 0, 0)))
            self._reply()

    def open_channel(self) -> None:
        self.call(spec.Channel.Open())
        self._reset_channel()

    def _reset_channel(self) -> None:
        self.held: list[Message] = []
        self.consumers: dict[str, Any] = {}  # The basic.consume of each consumer, by its tag.
        self.call(spec.Confirm.Select())

    def call(self, method: Any) -> Any:
        self._raw.send(raw_amqp.method(1, method))
        return self._reply(method)

    def send(self, *methods: Any) -> None:
        """Sends methods that have no reply, and waits until the channel has processed them."""
        self._raw.send(*(raw_amqp.method(1, each) for each in methods))
        self.call(spec.Exchange.Declare(exchange="amq.direct", type="direct", passive=True))

    def publish(self, queue: str, body: bytes, properties: Any, mandatory: bool = False) -> bool:
        """Returns whether the broker confirmed the message."""
        self._raw.send(raw_amqp.message(1, queue, body, b"".join(properties.encode()), mandatory=mandatory))
        return isinstance(self._reply(), spec.Basic.Ack)

    def _content(self, method: Any) -> Message:
        header, body = pika.frame.decode_frame(raw_amqp.frame(*self._raw.frame()))[1], b""
        while len(body) < header.body_size:
            body += self._raw.frame()[2]
        return Message(method, header.properties, body)

    def _receive(self, method: Any, request: Any) -> None:
        self.received.append(self._content(method))
        if not (request and request.no_ack):
            self.held.append(self.received[-1])

    def _reply(self, request: Any = None) -> Any:
        while True:
            match method := self._raw.method():
                case spec.Basic.Deliver():
                    self._receive(method, self.consumers.get(method.consumer_tag))
                case spec.Basic.GetOk():
                    self._receive(method, request)
                    return method
                case spec.Basic.Return():
                    self.returned.append(self._content(method).method.reply_code)
                case spec.Basic.Cancel():
                    self.consumers.pop(method.consumer_tag, None)
                    self.cancellations += 1
                case spec.Channel.Close():
                    self._raw.send(raw_amqp.method(1, spec.Channel.CloseOk()))
                    self.open_channel()
                    raise Closed(method.reply_code)
                case spec.Connection.Close():
                    with self._raw:
                        self._raw.send(raw_amqp.method(0, spec.Connection.CloseOk()))
                    self.connect()
                    raise Closed(method.reply_code)
                case _:
                    return method
