"""The recipes of the guide work as they are printed, with the libraries from PyPI."""
import asyncio
import http.client
import socket
import subprocess
import sys

import pytest
import varve
from client_steps import fill, package_environment, recipe, stored
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider


def load(heading):
    exec(recipe(heading), names := {"__name__": __name__})
    return names


def test_pydantic(client, topic):
    names = load("pydantic")
    order = names["Order"](item="tea", count=2)
    client.producer(value_format=names["ORDER"]).send(topic, order).result()
    fill(client, topic, [b'{"item": "tea"}'])
    reader = client.reader(topic, value_format=names["ORDER"])
    assert next(reader).value == order
    with pytest.raises(varve.DecodeError, match="count"):
        next(reader)


def test_opentelemetry(client, topic):
    def handle(record):
        spans.append(trace.get_current_span())
        consumer.stop()

    trace.set_tracer_provider(TracerProvider())
    names, consumer, spans = load("OpenTelemetry"), client.consumer(topic, group=topic), []
    with names["tracer"].start_as_current_span("request") as request:
        names["send_traced"](client.producer(), topic, b"tea")
    consumer.run(names["traced"](handle), concurrency=2)
    assert spans[0].context.trace_id == request.context.trace_id and spans[0].parent.is_remote


def test_opentelemetry_with_an_async_handler(shared_cluster, client, topic):
    async def handle(record):
        await asyncio.sleep(0)
        spans.append((trace.get_current_span(), trace.get_current_span().is_recording()))
        consumers[0].stop()

    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            await names["send_traced"](other.producer(), topic, b"tea")
            consumers.append(other.consumer(topic, group=topic))
            await consumers[0].run(names["traced"](handle))

    trace.set_tracer_provider(TracerProvider())
    names, consumers, spans = load("OpenTelemetry"), [], []
    with pytest.raises(TypeError, match="plain function"):
        client.consumer(topic, group=topic).run(names["traced"](handle))
    asyncio.run(main())
    assert [(span.parent.is_remote, was_open) for span, was_open in spans] == [(True, True)]


@pytest.mark.parametrize("heading, server", [
    ("FastAPI", "uvicorn --fd {}"), ("gunicorn", "gunicorn --preload -w 2 -b fd://{}"),
    ("gunicorn", "gunicorn --preload -k gevent -b fd://{}")], ids=["FastAPI", "gunicorn", "gunicorn with gevent"])
def test_a_web_server_stores_its_requests(cluster, tmp_path, cleanup, heading, server):
    cluster.create_topic("orders")
    (tmp_path / "app.py").write_text(recipe(heading))
    listener = cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    process = subprocess.Popen([sys.executable, "-Bm", *server.format(listener.fileno()).split(), "app:app"],
                               cwd=tmp_path, env=package_environment(BROKERS=cluster.servers, HOME=str(tmp_path)),
                               pass_fds=[listener.fileno()])
    cleanup.callback(process.wait, 60)
    cleanup.callback(process.terminate)
    for offset in range(4):
        connection = http.client.HTTPConnection(*listener.getsockname(), timeout=60)
        connection.request("POST", "/orders", b'{"item":"tea"}', {"Content-Type": "application/json"})
        assert int(connection.getresponse().read()) == offset
        connection.close()
    with varve.Client(cluster.servers) as client:
        assert stored(client, "orders") == [b'{"item":"tea"}'] * 4


def test_other_greenlets_run_while_a_consumer_waits(shared_cluster, topic, start_program):
    program = start_program("""
        import gevent.monkey
        gevent.monkey.patch_all()
        with varve.Client(sys.argv[1]) as client:
            topic = sys.argv[2]
            consumer = client.consumer(topic, group=topic,
                                       on_assigned=lambda _: gevent.spawn(client.producer().send, topic, b"tea"))
            reading = gevent.spawn(next, client.reader(topic))
            consumer.run(lambda record: consumer.stop(), concurrency=2)
            print(reading.get().value.decode(), client.lag(topic)[0].committed)
        """, shared_cluster.servers, topic)
    assert program.communicate(timeout=60)[0].split() == ["tea", "1"] and program.returncode == 0


def test_calls_work_if_gevent_leaves_threads_alone(shared_cluster, topic, start_program):
    program = start_program("""
        import gevent.monkey
        gevent.monkey.patch_all(thread=False)
        with varve.Client(sys.argv[1]) as client:
            print(client.append(sys.argv[2], [b"tea"], partition=0, expected_offset=0) == 1)
        """, shared_cluster.servers, topic)
    assert program.communicate(timeout=60)[0] == "True\n" and program.returncode == 0


def test_reading_under_eventlet_is_refused(shared_cluster, topic, start_program):
    program = start_program("""
        import eventlet
        eventlet.monkey_patch()
        try:
            varve.Client(sys.argv[1]).consumer(sys.argv[2], group="green").poll()
        except RuntimeError as error:
            print(error)
        """, shared_cluster.servers, topic)
    assert "eventlet" in program.communicate(timeout=60)[0]
