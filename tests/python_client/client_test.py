"""The client as part of a process: addresses, failover, Ctrl-C, forks and generated stubs."""
import asyncio
import contextvars
import pickle
import signal
import sys
import threading

import grpc
import pytest
import varve
from client_steps import fill, intercepted, numbers, stored, take, values
from varve_harness import SOURCE, reserved_address, run


def test_topics_are_created_listed_and_deleted(client, name):
    client.create_topic(name, 2, settings={"retention.ms": 60_000})
    client.create_topic(name, exist_ok=True)
    with pytest.raises(varve.AlreadyExistsError) as raised:
        client.create_topic(name)
    assert vars(pickle.loads(pickle.dumps(raised.value))) == vars(raised.value)
    assert (name, 2, 1) in client.list_topics()
    assert client.topic_settings(name)["retention.ms"] == "60000"
    client.delete_topic(name)
    client.delete_topic(name, missing_ok=True)
    assert name not in [each.name for each in client.list_topics()]


def test_a_wrong_address_fails_without_retries(shared_cluster):
    for address in reserved_address(), shared_cluster[1].kafka, shared_cluster[1].http:
        with pytest.raises(varve.UnavailableError, match=address):
            varve.Client(address, timeout=3600)
    for address in "", "http://localhost:9640", "localhost:99999", 9640, []:
        with pytest.raises((TypeError, ValueError), match="address"):
            varve.Client(address)


def test_one_address_outlives_its_broker(make_cluster):
    cluster = make_cluster(3)
    cluster.create_topic("orders", replicas=3)
    cluster.await_healthy()
    with varve.Client(cluster[1].grpc) as client:
        client.create_queue("jobs")
        worker, consumer = client.worker("jobs"), client.consumer("orders", group="kitchen")
        assert worker.receive(0) is None
        fill(client, "orders", numbers(10))
        assert values(records := take(consumer, 10)) == numbers(10) and consumer.commit(records)
        cluster[1].stop()
        fill(client, "orders", numbers(10, 20))
        client.enqueue("jobs", b"job")
        assert values(take(consumer, 10)) == numbers(10, 20)
        assert worker.receive(60).body == b"job"
        assert stored(client, "orders") == numbers(20)


def test_ctrl_c_ends_every_wait_at_a_frozen_broker(cluster, start_program):
    cluster.create_topic("orders")
    program = start_program("""
        import os, signal, threading
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with varve.Client(sys.argv[1], timeout=3600) as client:
            producer = client.producer(buffer_bytes=1, delivery_timeout=3600)
            input("connected\\n")
            future = producer.send("orders", b"")
            for wait in (future.result, producer.flush, lambda: producer.send("orders", b""), client.list_topics,
                         client.consumer("orders", group="g").poll, client.worker("jobs").receive):
                try:
                    threading.Timer(0.1, os.kill, [os.getpid(), signal.SIGINT]).start()
                    wait()
                except KeyboardInterrupt:
                    print("interrupted")
            raise KeyboardInterrupt
        """, cluster.servers)
    assert program.stdout.readline() == "connected\n"
    cluster[1].freeze()
    assert program.communicate("\n", 60)[0].split() == ["interrupted"] * 6
    assert program.returncode == -signal.SIGINT


def test_the_main_thread_takes_no_lock_of_grpcio(shared_cluster, name):
    """A signal handler that raised just then would leave the lock held, and the calls of other threads would hang."""
    def watch(frame, event, _):
        if event == "call" and frame.f_code is threading.Condition.__enter__.__code__:
            if frame.f_back.f_globals["__name__"].startswith("grpc."):
                takers.add(frame.f_back.f_code.co_name)

    async def in_a_task():
        async with varve.aio.Client(shared_cluster.servers) as other:
            await other.append(name, [b"1"], partition=0, expected_offset=1)
            waiting = asyncio.create_task(other.list_topics())
            await asyncio.sleep(0)
            waiting.cancel()

    takers = set()
    sys.setprofile(watch)
    try:
        with varve.Client(shared_cluster.servers) as client:
            client.create_topic(name)
            client.create_queue(name)
            client.enqueue(name, b"")
            client.append(name, [b"0"], partition=0, expected_offset=0)
            with pytest.raises(varve.ConflictError):
                client.append(name, [b"0"], partition=0, expected_offset=0)
            consumer = client.consumer(name, group=name)
            assert consumer.commit(take(consumer, 1))
            consumer.close(timeout=0)
        asyncio.run(in_a_task())
    finally:
        sys.setprofile(None)
    assert takers <= {"__del__"}  # Nobody else needs the lock of a call that has ended.


def test_an_interceptor_sees_the_context_of_the_main_thread(shared_cluster, topic, monkeypatch):
    """OpenTelemetry's instrumentation of gRPC finds the parent of its span in this way."""
    class Interceptor(grpc.UnaryUnaryClientInterceptor):
        def intercept_unary_unary(self, proceed, details, request):
            seen[details.method.rpartition("/")[2]] = span.get(None)
            return proceed(details, request)

    span, seen, open_channel = contextvars.ContextVar("span"), {}, grpc.insecure_channel
    monkeypatch.setattr(grpc, "insecure_channel",
                        lambda *args, **options: grpc.intercept_channel(open_channel(*args, **options), Interceptor()))
    with varve.Client(shared_cluster.servers) as client:
        span.set("first")
        client.list_topics()
        span.set("second")
        client.append(topic, [b"0"], partition=0, expected_offset=0)
    assert (seen["ListTopics"], seen["Append"]) == ("first", "second")


def test_a_program_can_join_all_threads_after_closing(shared_cluster, topic, start_program):
    program = start_program("""
        import _thread, asyncio, threading, time, varve.aio
        async def main():
            async with varve.aio.Client(sys.argv[1]) as client:
                await client.list_topics()
                await (await client.producer().send(sys.argv[2], bytes(500_000)))
        asyncio.run(main())
        while _thread._count():
            time.sleep(0)
        for thread in threading.enumerate():
            if thread is not threading.current_thread():
                thread.join()
        """, shared_cluster.servers, topic)
    assert program.wait(60) == 0


def test_a_forked_child_gets_an_error_and_the_parent_goes_on(shared_cluster, topic, start_program):
    program = start_program("""
        import os
        with varve.Client(sys.argv[1]) as client:
            producer, consumer = client.producer(), client.consumer(sys.argv[2], group="forked")
            producer.send(sys.argv[2], b"")
            next(consumer)
            if not os.fork():
                for call in (client.list_topics, lambda: producer.send("t", b""), consumer.poll,
                             lambda: varve.Client(sys.argv[1])):
                    try:
                        call()
                    except RuntimeError as error:
                        print("forked" in str(error))
                client.close()
                os._exit(0)
            os.wait()
            producer.send(sys.argv[2], b"")
            print(next(consumer).offset)
        """, shared_cluster.servers, topic)
    assert program.communicate(timeout=60)[0].split() == ["True"] * 4 + ["1"]


def test_the_bundled_stubs_call_and_serve(shared_cluster, topic, start_program):
    program = start_program("""
        import concurrent.futures, grpc, importlib, pickle
        for name in sys.argv[4:]:
            importlib.import_module(f"varve.v1.{name}_pb2_grpc")
        from varve.v1 import log_pb2, topic_pb2, topic_pb2_grpc

        def stub(address):
            return topic_pb2_grpc.TopicServiceStub(grpc.insecure_channel(address))

        class Relay(topic_pb2_grpc.TopicServiceServicer):
            def GetTopic(self, request, context):
                return stub(sys.argv[1]).GetTopic(request)

        server = grpc.server(concurrent.futures.ThreadPoolExecutor())
        topic_pb2_grpc.add_TopicServiceServicer_to_server(Relay(), server)
        server.add_insecure_port(sys.argv[2])
        server.start()
        reply = stub(sys.argv[2]).GetTopic(topic_pb2.GetTopicRequest(name=sys.argv[3]))
        print(pickle.loads(pickle.dumps(reply)).topic.name, log_pb2.ACKS_LEADER)
        server.stop(0).wait()
        """, shared_cluster.servers, reserved_address(), topic,
        *[path.stem for path in SOURCE.glob("proto/varve/v1/*.proto")])
    assert program.communicate(timeout=60)[0].split() == [topic, "2"]


def test_a_program_keeps_its_own_older_stubs(shared_cluster, topic, start_program, tmp_path):
    folder = tmp_path / "varve/v1"
    folder.mkdir(parents=True)
    for name in "error.proto", "log.proto":
        text = (SOURCE / "proto/varve/v1" / name).read_text()
        (folder / name).write_text(text.replace("bool partition_by_key = 5;", ""))
    run(["protoc", f"-I{tmp_path}", f"--python_out={tmp_path}", *folder.iterdir()])
    program = start_program("""
        sys.path.append(sys.argv[3])
        from varve.v1 import group_pb2, log_pb2, log_pb2_grpc
        print(hasattr(log_pb2.ProduceRequest(), "partition_by_key"))
        print(varve.Client(sys.argv[1]).producer().send(sys.argv[2], b"").result().offset)
        """, shared_cluster.servers, topic, tmp_path)
    assert program.communicate(timeout=60)[0].split() == ["False", "0"]


def test_a_read_by_key_names_the_cause_of_its_timeout(client, name):
    def fail():
        raise next(failures)

    client.create_topic(name, settings={"key.index": "true"})
    failures = iter([varve.VarveError("OFFSET_NOT_AVAILABLE", "its transaction is still open", retryable=True),
                     varve.UnavailableError("DEADLINE_EXCEEDED", "the last attempt had no time")])
    with intercepted("ReadKeys", before=fail), pytest.raises(varve.VarveError, match="still open"):
        client.indexed_topic(name).latest(b"k")
