"""The package neither deadlocks its program nor keeps it or its objects alive."""
import asyncio
import contextlib
import gc
import inspect
import logging
import subprocess
import sys
import threading

import pytest
import varve
from client_steps import committed, fill, held_back, lost_replies, numbers, stored, take, values
from varve_harness import wait_for


def test_a_crashed_program_sends_what_it_has_and_exits(shared_cluster, client, topic, start_program):
    program = start_program("""
        import threading
        producer = varve.Client(sys.argv[1]).producer()
        def report():
            while True:
                producer.send(sys.argv[2], b"reading").result()
        threading.Thread(target=report, daemon=True).start()
        producer.send(sys.argv[2], b"last words")
        raise KeyError
        """, shared_cluster.servers, topic)
    assert program.wait(60) == 1
    assert b"last words" in stored(client, topic)


def test_a_large_batch_is_sent_although_no_thread_can_start(shared_cluster, client, topic, start_program):
    """Python 3.12.1 starts none after the main thread has ended."""
    program = start_program("""
        import _thread, atexit, threading, varve._send_buffer
        def refuse(*_):
            raise RuntimeError("can't create new thread at interpreter shutdown")
        def run_late(*arguments, run=varve._send_buffer.SendBuffer._run):
            threading.main_thread().join()
            _thread.start_new_thread = threading.Thread.start = refuse
            run(*arguments)
        varve._send_buffer.SendBuffer._run = run_late
        client, large = varve.Client(sys.argv[1]), bytes(500_000)
        client.producer().send(sys.argv[2], large)
        atexit.register(client.append, sys.argv[2], [large], partition=0, expected_offset=1)
        """, shared_cluster.servers, topic)
    assert program.wait(60) == 0
    assert list(map(len, stored(client, topic))) == [500_000] * 2


def test_the_records_of_an_exit_handler_outlast_an_outage(shared_cluster, client, topic, start_program):
    program = start_program("""
        import atexit
        producer = varve.Client(sys.argv[1]).producer()
        atexit.register(producer.send, sys.argv[2], b"last words")
        producer.send(sys.argv[2], b"first").result()
        print("ready", flush=True)
        input()
        """, shared_cluster.servers, topic)
    assert program.stdout.readline()
    shared_cluster[1].freeze()
    try:
        print(file=program.stdin, flush=True)
        with pytest.raises(subprocess.TimeoutExpired):
            program.wait(3)
    finally:
        shared_cluster[1].thaw()
    assert program.wait(60) == 0
    assert stored(client, topic) == [b"first", b"last words"]


def test_a_child_of_multiprocessing_sends_without_closing(shared_cluster, client, topic, start_program):
    program = start_program("""
        import multiprocessing
        def child():
            varve.Client(sys.argv[1]).producer().send(sys.argv[2], b"child")
        multiprocessing.get_context("fork").Process(target=child).start()
        """, shared_cluster.servers, topic)
    assert program.wait(60) == 0
    assert stored(client, topic) == [b"child"]


@pytest.mark.parametrize("logged_by", ["client", "callback"])
def test_a_log_handler_may_wait_for_a_producer_whose_thread_logs(shared_cluster, client, topic, start_program,
                                                                 logged_by):
    program = start_program("""
        import contextlib, logging
        with varve.Client(sys.argv[1]) as client:
            producer = client.producer(buffer_bytes=1)
            class ToTopic(logging.Handler):
                def emit(self, record):
                    if record.msg == "start":
                        if sys.argv[3] == "client":
                            with contextlib.suppress(varve.DeliveryError):
                                producer.send("nowhere", b"").result()
                        else:
                            producer.send(sys.argv[2], b"").add_done_callback(logging.warning)
                        producer.send(sys.argv[2], b"shipped")
            logging.root.addHandler(ToTopic())
            logging.warning("start")
        """, shared_cluster.servers, topic, logged_by)
    assert program.wait(60) == 0
    assert b"shipped" in stored(client, topic)


def ship_log(cleanup, emit):
    handler = logging.Handler()
    handler.emit = emit
    logging.root.addHandler(handler)
    cleanup.callback(logging.root.removeHandler, handler)


def test_a_log_message_that_cannot_be_shipped_causes_no_further_one(client, cleanup):
    producer, futures = client.producer(), []
    ship_log(cleanup, lambda record: futures.append(producer.send("nowhere", b"")))
    logging.warning("start")
    wait_for(lambda: len(futures) >= 2, "the message about the failure")
    with pytest.raises(varve.DeliveryError, match="2 records"):
        client.close()
    assert len(futures) == 2


def test_a_retry_does_not_reenter_the_log_handler_that_made_the_call(client, name, cleanup, caplog):
    def emit(record):
        threads.append(threading.current_thread())
        client.enqueue(name, b"")

    threads = []
    client.create_queue(name)
    caplog.set_level(logging.INFO)
    ship_log(cleanup, emit)
    with lost_replies("Send"):
        logging.warning("start")
    wait_for(lambda: "repeating" in caplog.text, "the message about the retry")
    assert threads.count(threading.current_thread()) == 1


def test_a_signal_handler_works_or_raises_at_every_line_of_send(client, topic):
    """A trace function interrupts its thread as a signal handler or a finalizer does."""
    def interrupt(frame, event, argument):
        if frame.f_code.co_name != "append":
            return None
        value = b"%d" % len(futures)
        futures[value] = producer.send(topic, value)
        for wait in futures[value].result, producer.flush:
            try:
                wait(20)
            except RuntimeError:
                refused.append(wait)
        return interrupt

    producer, futures, refused = client.producer(), {}, []
    sys.settrace(interrupt)
    try:
        futures[b"outer"] = producer.send(topic, b"outer")
    finally:
        sys.settrace(None)
    producer.flush()
    assert 0 < len(refused) < 2 * (len(futures) - 1)
    assert stored(client, topic) == sorted(futures, key=lambda value: futures[value].result())


def test_a_callback_that_closes_the_client_is_refused_before_it_does_harm(client, topic, caplog):
    with client.producer() as producer:
        with held_back("Produce"):
            producer.send(topic, b"0").add_done_callback(lambda _: client.close())
        producer.flush()
        producer.send(topic, b"1")
    wait_for(lambda: "must not wait" in caplog.text, "the callback's failure")
    assert stored(client, topic) == numbers(2)


@pytest.mark.parametrize("kind", varve.aio.__all__)
def test_mocks_of_the_blocking_classes_are_synchronous(kind):
    """From Python 3.14 on, a mock's method is asynchronous if the unwrapped original is."""
    for name, method in inspect.getmembers(getattr(varve, kind), inspect.isfunction):
        if not name.startswith("_"):
            assert not inspect.iscoroutinefunction(inspect.unwrap(method))


@pytest.fixture
def without_collector():
    """Reference counts must suffice, because a waiting program allocates too little to start a collection."""
    gc.disable()
    yield
    gc.enable()


def test_an_ended_loop_commits_and_leaves_its_group(client, topic, without_collector):
    fill(client, topic, numbers(5))
    for record in client.consumer(topic, group=topic, auto_commit=True):
        if record.offset == 2:
            break
    assert values(take(client.consumer(topic, group=topic, auto_commit=True), 3)) == numbers(2, 5)
    assert committed(client, topic) == [2]
    wait_for(lambda: not any(topic in each.name for each in threading.enumerate()), "the threads to end")
    assert not client._inner._children


def test_a_consumer_that_a_read_has_ended_leaves_its_group(client, topic, without_collector):
    fill(client, topic, [b"{"])
    with contextlib.suppress(varve.DecodeError):
        next(client.consumer(topic, group=topic, value_format="json"))
    assert values(take(client.consumer(topic, group=topic), 1)) == [b"{"]


@pytest.mark.parametrize("settled", [False, True])
def test_a_dropped_worker_stays_only_for_a_message_that_can_be_settled(client, name, settled, without_collector):
    client.create_queue(name)
    client.enqueue(name, b"job")
    message = client.worker(name).receive(60)
    if settled:
        assert message.retry()
    else:
        del message
    assert client.worker(name).receive(60).ack()
    wait_for(lambda: not client._inner._children, "the workers to end")


@pytest.mark.parametrize("wait", ["producer.flush()", "producer.send(topic, b'').result()"])
def test_waiting_under_a_lock_that_a_callback_needs_raises(shared_cluster, topic, start_program, wait):
    program = start_program(f"""
        import threading
        varve._threads._BLOCKED_CALL_SECONDS = 0.1
        topic, lock = sys.argv[2], threading.RLock()
        with varve.Client(sys.argv[1]) as client, client.producer() as producer, lock:
            with client._inner._connection.lock:  # It keeps the record pending.
                (first := producer.send(topic, b"")).add_done_callback(lambda _: lock.acquire())
            first.result()
            try:
                {wait}
            except RuntimeError as error:
                print(error)
            varve._threads._BLOCKED_CALL_SECONDS = 60
        """, shared_cluster.servers, topic)
    assert program.wait(30) == 0
    assert "lock" in program.stdout.read()


def test_no_exception_of_a_callback_ends_the_sending(client, topic):
    def cancelled(future):
        later.append(producer.send(topic, b""))
        raise asyncio.CancelledError

    producer, later = client.producer(), []
    with held_back("Produce"):
        producer.send(topic, b"").add_done_callback(cancelled)
    producer.flush()
    producer.close(20)
    assert later[0].result().offset == 1


def test_the_client_keeps_a_dropped_producer_only_for_its_records_and_failures(client, topic, without_collector):
    client.producer().send("nowhere", b"")
    for _ in range(10):
        client.producer().send(topic, b"").result()
    wait_for(lambda: client.producer() and len(client._inner._children) == 2, "the producers to be forgotten")
    with pytest.raises(varve.DeliveryError):
        client.close()
