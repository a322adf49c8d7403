"""A channel answers in order, and a connection ends without a reset of a client that still writes."""
import socket
from typing import Any

import pytest
from pika import spec
from raw_amqp import Raw, message, method

EARLIER = {"acknowledgement": (method(1, spec.Basic.Ack(99)), "unknown delivery tag"),
           "publish": (message(1, "key", b"x", exchange="missing"), "no exchange")}
LATER = [spec.Basic.Qos(), spec.Confirm.Select(), spec.Tx.Select(), spec.Channel.Flow(True), spec.Access.Request(),
         spec.Tx.Commit(), spec.Basic.Get(queue=""), spec.Basic.Recover(requeue=False)]


@pytest.mark.parametrize("earlier", EARLIER)
@pytest.mark.parametrize("later", LATER, ids=lambda later: later.NAME)
def test_no_answer_overtakes_an_earlier_error(shared_cluster: Any, earlier: str, later: Any) -> None:
    frames, text = EARLIER[earlier]
    with Raw(shared_cluster[1].amqp).open() as client:
        client.send(frames, method(1, later))
        assert text in client.expect(spec.Channel.Close).reply_text


@pytest.mark.parametrize("end", ["close", "bad frame", "hard error"])
def test_a_client_may_finish_its_writes(shared_cluster: Any, end: str) -> None:
    # More than the socket buffers hold, so that the write succeeds only if the broker reads it.
    rest = message(1, "nowhere", bytes(8 << 20))
    with Raw(shared_cluster[1].amqp).open() as client:
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 20)
        if end == "close":
            assert isinstance(client.call(0, spec.Connection.Close(200, "", 0, 0)), spec.Connection.CloseOk)
            client.send(rest)
        elif end == "bad frame":
            client.send(b"\1\0\1\0\0\0\0\0", rest)
            assert client.expect(spec.Connection.Close).reply_code == 501
        else:
            assert client.call(1, spec.Channel.Flow(False)).reply_code == 540
            client.send(method(0, spec.Connection.CloseOk()), rest)
        assert client.input.read() == b""


def test_a_client_of_another_protocol_gets_its_answer_after_a_long_request(shared_cluster: Any) -> None:
    with Raw(shared_cluster[1].amqp) as client:
        client.send(b"AMQP\0\1\0\0", bytes(8 << 20))
        assert client.input.read() == b"AMQP\0\0\x09\x01"
