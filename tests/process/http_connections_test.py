"""How connections to the HTTP port end."""
import socket

import pytest


@pytest.fixture(scope="module", params=[False, True], ids=["plaintext", "tls"])
def ask(request, make_shared_cluster):
    """Sends all bytes, and only then reads until the broker closes the connection."""
    cluster = make_shared_cluster(1, {"http.idle_timeout": "1s"}, tls=request.param)
    host, port = cluster[1].http.rsplit(":", 1)

    def send(data):
        client = socket.create_connection((host, int(port)), timeout=60)
        if request.param:
            client = cluster.authority.context().wrap_socket(client, server_hostname=host)
        with client, client.makefile("rb") as answer:
            client.sendall(data)
            return answer.read()

    return send


@pytest.mark.parametrize("path", [b"/healthz", b"/readyz", b"/healthz?from=probe"])
def test_a_probe_closes_the_connection(ask, path):
    answer = ask(b"GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n" % path)
    assert answer.startswith(b"HTTP/1.1 200") and b"Connection: close\r\n" in answer


def test_the_idle_time_is_a_setting(ask):
    assert b"Keep-Alive: timeout=1\r\n" in ask(b"HEAD /metrics HTTP/1.1\r\n\r\n")


@pytest.mark.parametrize(("rest", "status"), [
    (b"Content-Length: 16777216\r\n\r\n", 413), (b"Transfer-Encoding: chunked\r\n\r\n1000000\r\n", 413),
    (b"Origin: http://other.example\r\nContent-Length: 16777216\r\n\r\n", 403),
    (b"Content-Length: many\r\n\r\n", 400), (b"Cookie: ", 431)])
def test_a_refusal_reaches_a_client_that_is_still_sending(ask, rest, status):
    head = b"POST /v1/LogService/Produce HTTP/1.1\r\nContent-Type: application/json\r\n" + rest
    assert ask(head + b"x" * (16 << 20)).startswith(b"HTTP/1.1 %d" % status)
