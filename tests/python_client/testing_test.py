"""What `varve.testing` and the type hints give to a program's own checks."""
import asyncio
import os
import signal
import socket
import sys

import pytest
import varve
from client_steps import package_environment, recipe, stored
from varve.testing import Broker, make_async_message, make_message, make_record
from varve_harness import SOURCE, clean_environment, run, wait_for


def test_the_guides_tests_pass(tmp_path):
    (tmp_path / "test_orders.py").write_text(recipe("Tests"))
    assert "3 passed" in run([sys.executable, "-Bm", "pytest", "-Werror::pytest.PytestWarning", tmp_path],
                             environment=package_environment())


def test_a_broker_ignores_the_environment_and_keeps_its_data_through_a_crash(monkeypatch):
    monkeypatch.setenv("VARVE_NODE_ID", "wrong")
    with Broker() as broker, varve.Client(broker.address) as client:
        client.create_topic("orders")
        client.producer().send("orders", b"tea").result()
        broker.kill()
        broker.start()
        assert stored(client, "orders") == [b"tea"]
    assert not broker._directory.exists() and broker._process.poll() and broker._guard.poll()


@pytest.mark.parametrize("forked", [False, True])
@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_a_broker_outlives_its_thread_but_not_its_process(start_program, how, forked):
    def listens():
        with socket.socket() as attempt:
            return attempt.connect_ex(("127.0.0.1", int(port))) == 0

    program = start_program("""
        import os, threading, varve.testing
        broker = varve.testing.Broker(program=sys.argv[1])
        thread = threading.Thread(target=lambda: (broker.__enter__(), broker.kill(), broker.start()))
        thread.start()
        thread.join()
        if sys.argv[2] == "False" or os.fork():
            with varve.Client(broker.address) as client:
                client.create_topic("orders")
            print(broker.address.split(":")[1], broker._directory)
        sys.stdin.read()
        """, os.environ["VARVED"], forked)
    port, directory = program.stdout.readline().split()
    assert listens() and os.path.exists(directory)
    program.send_signal(how)
    wait_for(lambda: not listens() and not os.path.exists(directory), "the broker and its data to go")


def test_a_broker_that_cannot_start_says_why(tmp_path):
    with pytest.raises(RuntimeError, match="no_such_setting"), Broker({"no_such_setting": 1}):
        pass
    with pytest.raises(FileNotFoundError, match="VARVED"):
        Broker(program=tmp_path / "varved")


def test_a_made_record_equals_a_real_one(client, topic):
    options = {"key": b"anna", "headers": {"a": "b", "c": None}, "timestamp_ms": 7}
    client.producer().send(topic, b"tea", **options)
    assert next(client.reader(topic)) == make_record(b"tea", topic=topic, **options)


def test_a_made_message_is_settled_like_a_real_one():
    with make_message([1], value_format="json", attempt=3, reply_to="r") as message:
        assert (message.body, message.value, message.attempt, message.reply_to) == (b"[1]", [1], 3, "r")
    assert isinstance(message, varve.Message) and message.settlement == "ack"
    with pytest.raises(RuntimeError, match="already settled"):
        message.ack()
    message = make_async_message(b"")
    assert asyncio.run(message.retry(2)) and (message.settlement, message.delay) == ("retry", 2)


def test_formats_carry_their_types(tmp_path):
    output = run(["mypy", "--strict", "--follow-imports=silent", f"--cache-dir={tmp_path}",
                  *SOURCE.glob("tests/python_client/typed_program*.py")],
                 environment=clean_environment() | {"MYPYPATH": str(SOURCE / "client/python/src")})
    assert "no issues found in 1 source file" in output
