"""The records and exit status of a process that ends, a fork after a close, and a process that cannot run."""
import signal

import grpc
import pytest
from client_steps import stored

KEEPS_ITS_POLLER = grpc.__version__.startswith("1.5")
# The records of these jobs stay in the buffer until SIGTERM has come, so no test depends on who is faster.
JOBS = """
import asyncio, sys, threading, varve._children, varve.aio
terminated = threading.Event()

def hold_records(seconds):
    from varve._send_buffer import SendBuffer
    run, drain = SendBuffer._run, SendBuffer.drain
    SendBuffer._run = lambda *arguments: terminated.wait() and run(*arguments)
    if seconds:
        SendBuffer.drain = lambda *arguments: terminated.set() or drain(*arguments)
    varve._children._DRAIN_SECONDS, varve._children._LOG_SECONDS = seconds, 60

def start(interface, seconds=60):
    global producer
    hold_records(seconds)
    producer = (varve.aio if interface == "asyncio" else varve).Client(sys.argv[1]).producer()

def send(value):
    if asyncio.iscoroutine(sent := producer.send(sys.argv[2], value)):
        asyncio.run(sent)

def send_on_a_thread(value):
    (thread := threading.Thread(target=send, args=[value])).start()
    thread.join()
"""


@pytest.mark.parametrize("send", ["varve.Client(sys.argv[1]).producer().send('nowhere', b'')",
                                  "asyncio.run(varve.aio.Client(sys.argv[1]).producer().send('nowhere', b''))"],
                         ids=["blocking", "asyncio"])
def test_a_lost_record_fails_the_program_and_its_cleanup_still_runs(shared_cluster, start_program, tmp_path, send):
    program = start_program(f"""
        import asyncio, atexit, varve.aio
        unclosed = open(sys.argv[2], "w")
        atexit.register(print, "cleaned up", file=unclosed)
        atexit.register(print, "flushed", file=sys.stderr, flush=True)
        {send}
        """, shared_cluster.servers, tmp_path / "file")
    assert program.wait(60) == 120
    assert (tmp_path / "file").read_text() == "cleaned up\n"


def test_a_failure_that_the_program_has_seen_leaves_its_exit_status(shared_cluster, client, topic, start_program):
    program = start_program("""
        producer = varve.Client(sys.argv[1]).producer()
        try:
            producer.send("nowhere", b"").result()
        except varve.DeliveryError:
            pass
        producer.send(sys.argv[2], b"last")
        """, shared_cluster.servers, topic)
    assert program.wait(60) == 0
    assert stored(client, topic) == [b"last"]


@pytest.mark.parametrize("exists", [True, False])
def test_a_client_that_an_exit_handler_creates_is_closed(shared_cluster, client, topic, start_program, exists):
    program = start_program("""
        import atexit
        atexit.register(lambda: varve.Client(sys.argv[1]).producer().send(sys.argv[2], b"late"))
        """, shared_cluster.servers, topic if exists else "nowhere")
    assert program.wait(60) == (0 if exists else 120)
    assert stored(client, topic) == [b"late"] * exists


@pytest.fixture
def run_with_jobs(shared_cluster, topic, start_program, tmp_path):
    """Returns the output of a program that succeeds. Children of "spawn" import their functions from a file."""
    def run(text, *arguments):
        (tmp_path / "jobs.py").write_text(JOBS)
        program = start_program(f"""
        sys.path.append({str(tmp_path)!r})
        import jobs, multiprocessing, os, signal, threading
        os.dup2(1, 2)
        fork = multiprocessing.get_context("fork"){text}""", shared_cluster.servers, topic, *arguments)
        output = program.communicate(timeout=120)[0]
        assert program.returncode == 0, output
        return output

    return run


@pytest.mark.parametrize("method, interface, job", [("fork", "blocking", "send"), ("spawn", "asyncio", "send"),
                                                    ("fork", "blocking", "send_on_a_thread")])
def test_the_end_of_a_pool_waits_for_the_records_of_its_jobs(client, topic, run_with_jobs, method, interface, job):
    run_with_jobs("""
        with multiprocessing.get_context(sys.argv[3]).Pool(2, jobs.start, [sys.argv[4]]) as pool:
            pool.map(getattr(jobs, sys.argv[5]), [b"job"] * 20)
        """, method, interface, job)
    assert stored(client, topic) == [b"job"] * 20


def test_a_terminated_child_logs_the_records_that_it_loses(run_with_jobs):
    assert "3 records may be lost" in run_with_jobs("""
        with fork.Pool(1, jobs.start, ["blocking", 0]) as pool:
            pool.map(jobs.send, [b"job"] * 3)
        """)


@pytest.mark.parametrize("stuck", [
    "__import__('re').match('(a*)*b', 'a' * 99)",
    "signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]); threading.Event().wait()"],
    ids=["holding the GIL", "deaf to signals"])
def test_a_stuck_child_can_still_be_terminated(client, topic, run_with_jobs, stuck):
    output = run_with_jobs(f"""
        def work():
            jobs.start("blocking")
            jobs.send(b"job")
            varve._children._EXIT_SECONDS = 0.1
            ready.release()
            {stuck}
        ready = fork.Semaphore(0)
        (child := fork.Process(target=work, daemon=True)).start()
        assert ready.acquire(timeout=60)
        child.terminate()
        child.join(60)
        print(-child.exitcode if child.exitcode else child.kill())
        """)
    assert int(output.split()[-1]) in (signal.SIGTERM, signal.SIGKILL)
    assert stored(client, topic) == [b"job"]


def test_only_a_daemonic_child_without_a_handler_gets_one(run_with_jobs):
    run_with_jobs("""
        def work(handler):
            signal.signal(signal.SIGTERM, handler)
            with varve.Client(sys.argv[1]) as client:
                client.producer().send(sys.argv[2], b"")
            assert signal.getsignal(signal.SIGTERM) is handler and signal.set_wakeup_fd(-1) == -1
        for handler, daemon in (print, True), (signal.SIG_DFL, False):
            (child := fork.Process(target=work, args=[handler], daemon=daemon)).start()
            child.join()
            assert child.exitcode == 0
        work(signal.SIG_DFL)
        """)


def test_a_forked_child_fails_if_it_has_not_seen_the_failure_of_a_record(run_with_jobs):
    run_with_jobs("""
        def work(looks):
            future = varve.Client(sys.argv[1]).producer().send("nowhere", b"")
            def read():
                threading.main_thread().join()
                try:
                    future.result()
                except varve.DeliveryError:
                    pass
            if looks:
                threading.Thread(target=read).start()
        children = [fork.Process(target=work, args=[looks]) for looks in (False, True)]
        for step in fork.Process.start, fork.Process.join:
            for child in children:
                step(child)
        assert [child.exitcode for child in children] == [1, 0]
        """)


def test_both_processes_work_after_a_fork_that_follows_a_close(shared_cluster, start_program):
    """After it has resolved a name, gRPC often shuts down in the background. Its threads have names of their own."""
    program = start_program("""
        import contextlib, os, pathlib, signal
        varve._forks._SHUTDOWN_SECONDS = 60
        for _ in range(4):
            varve.Client(sys.argv[1]).close()
            if not os.fork():
                signal.alarm(60)
                varve.Client(sys.argv[1]).close()
                os._exit(0)
            for thread in pathlib.Path("/proc/self/task").iterdir():
                with contextlib.suppress(OSError):
                    assert (thread / "comm").read_text() == pathlib.Path("/proc/self/comm").read_text()
            assert os.wait()[1] == 0
        """, shared_cluster.servers.replace("127.0.0.1", "localhost"),
        GRPC_ENABLE_FORK_SUPPORT="0", **({"GRPC_POLL_STRATEGY": "poll"} if KEEPS_ITS_POLLER else {}))
    assert program.wait(200) == 0


def test_a_child_is_refused_only_if_it_would_share_the_poller_of_its_parent(shared_cluster, start_program):
    program = start_program("""
        import os
        varve._forks._SHUTDOWN_SECONDS = 60
        varve.Client(sys.argv[1]).close()
        if not os.fork():
            try:
                varve.Client(sys.argv[1]).close()
            except RuntimeError as error:
                print(error)
            os._exit(0)
        assert os.wait()[1] == 0
        varve.Client(sys.argv[1]).close()
        """, shared_cluster.servers)
    assert ("GRPC_POLL_STRATEGY" in program.communicate(timeout=120)[0]) == KEEPS_ITS_POLLER
    assert program.returncode == 0


def test_a_job_that_holds_the_gil_beyond_its_lease_comes_again_and_is_logged(shared_cluster, client, name,
                                                                             start_program):
    client.create_queue(name)
    client.enqueue(name, b"job")
    program = start_program("""
        import ctypes, logging, threading
        logged = threading.Event()
        logging.getLogger("varve").addFilter(lambda record: "has held the GIL" in record.msg and logged.set())
        with varve.Client(sys.argv[1]) as client:
            message = client.worker(sys.argv[2], lease=1).receive(60)
            print("received")
            ctypes.PyDLL(None).read(0, ctypes.create_string_buffer(1), 1)  # PyDLL keeps the GIL.
            assert not message.ack()
            assert logged.wait(60)
        """, shared_cluster.servers, name)
    assert "received\n" in program.stdout
    assert client.worker(name).receive(60).ack()
    program.communicate("\n", timeout=90)
    assert program.returncode == 0
