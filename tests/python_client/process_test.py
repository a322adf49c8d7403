"""The exit status of a program that has lost records, a fork after a close, and a process that cannot run."""
import grpc
import pytest
from client_steps import stored

KEEPS_ITS_POLLER = grpc.__version__.startswith("1.5")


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
        assert producer.send("nowhere", b"").exception()
        producer.send(sys.argv[2], b"last")
        """, shared_cluster.servers, topic)
    assert program.wait(60) == 0
    assert stored(client, topic) == [b"last"]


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
