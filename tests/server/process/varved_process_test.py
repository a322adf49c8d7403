"""The process varved as its operator meets it: start, stop, refusals, what it leaves behind."""
import json
import os
import shutil
import socket
from pathlib import Path

import pytest
from varve_harness import HOST, CommandLine, run


@pytest.fixture
def broker(make_cluster):
    """It is not started yet."""
    return make_cluster(start=False, small=False)[1]


def fold(broker):
    code, body = broker.http_get("/admin/fold")
    assert code == 200, body
    return json.loads(body)


def settled_fold(broker):
    """What the start itself wrote may still be on its way into the fold."""
    last, equal = fold(broker), 0
    while equal < 20:
        again = fold(broker)
        last, equal = again, equal + 1 if again == last else 0
    return last


def fold_after_start(broker, data):
    broker.settings["data_dir"] = data
    broker.start()
    found = fold(broker)
    broker.stop()
    return found


def attempt(broker, *flags, stdin=None, **changes):
    """Runs another process with the broker's settings, on ports of its own."""
    ports = {f"{name}.address": f"{HOST}:0" for name in ("grpc", "http", "kafka", "amqp")}
    varved, *settings = broker.command(**ports | changes)
    return CommandLine(varved, {}).attempt(*settings, *flags, stdin=stdin, seconds=30)


def refused(broker, *flags, **changes):
    done = attempt(broker, *flags, **changes)
    errors = [line for line in done.stderr.splitlines() if line.startswith("varved: error: ")]
    assert len(errors) == 1, done.stderr
    return done.returncode, errors[0]


def test_serves_and_stops_on_sigterm(broker):
    assert int(broker.start()["pid"]) == broker.pid
    assert broker.http_get("/readyz") == (200, "ok\n")
    assert broker.http_get("/healthz") == (200, "ok\n")
    code, metrics = broker.http_get("/metrics")
    assert code == 200 and "varve_ready 1\n" in metrics, metrics
    assert broker.http_get("/admin/fold?group=x")[0] == 400
    assert broker.http_get("/admin/fold?group=77")[0] == 404
    broker.stop()
    assert "stopped" in broker.log()


def test_idle_memory_is_small(broker):
    """Most of the resident memory is mapped code, and the tarball's libraries are larger than the system's."""
    broker.start()
    allocated = broker.memory_mib("RssAnon")
    assert allocated <= 16
    most = 72 if os.environ.get("ONLY_PROGRAMS") else 64
    assert allocated <= broker.metric("process_resident_memory_bytes") / (1 << 20) <= most


def test_fold_is_a_cache(broker):
    broker.start()
    broker.stop()
    # Copies, since every start moves the position on, which is part of the hash.
    kept, removed, damaged = broker.directory / "kept", broker.directory / "removed", broker.directory / "damaged"
    for copy in (kept, removed, damaged):
        shutil.copytree(broker.data_dir, copy)
    shutil.rmtree(removed / "fold")
    (damaged / "fold" / "CURRENT").write_text("damaged\n")
    expected = fold_after_start(broker, kept)
    assert fold_after_start(broker, removed) == expected
    broker.forget_log()
    assert fold_after_start(broker, damaged) == expected
    assert "rebuilt from the logs" in broker.log()


def test_kill_loses_no_metadata(broker):
    broker.start()
    kept = broker.directory / "kept"
    before = fold(broker)
    broker.kill()
    shutil.copytree(broker.data_dir, kept)
    shutil.rmtree(broker.data_dir / "fold")
    after = fold_after_start(broker, broker.data_dir)
    assert after["applied"] >= before["applied"] and after["term"] > before["term"], (before, after)
    assert fold_after_start(broker, kept) == after


def test_directory_in_use(broker):
    broker.start()
    before = settled_fold(broker)
    code, error = refused(broker)
    assert code == 4 and "Another varved runs" in error, (code, error)
    after = fold(broker)
    assert after == before, (before, after)
    broker.stop()


def test_directory_of_another_node(broker):
    broker.start()
    broker.stop()
    code, error = refused(broker, node_id=2)
    assert code == 11 and "another cluster or node" in error, (code, error)
    code, error = refused(broker, "--cluster_id=00000000-0000-4000-8000-000000000001")
    assert code == 11 and "another cluster or node" in error, (code, error)


def test_ports_in_use(broker):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        for door in ("grpc", "http"):
            code, error = refused(broker, **{f"{door}.address": f"127.0.0.1:{port}"})
            assert code == 4 and str(port) in error, (code, error)
    assert not broker.data_dir.exists(), "a refused start must leave nothing behind"


def test_data_dir_that_cannot_be_one(broker):
    for path in (broker.data_dir / "no" / "parent", Path("/etc/passwd")):
        code, error = refused(broker, data_dir=path)
        assert code == 78 and str(path) in error, (code, error)


def test_configuration_errors(broker):
    file = broker.directory / "varved.yaml"
    file.write_text("shards: 1\ngrpc:\n  adress: x\n")
    code, error = refused(broker, f"--config={file}")
    assert code == 78 and f"{file}:3" in error and '"grpc.address"' in error, (code, error)
    code, error = refused(broker, "--\x1b[2J\n=1")
    assert code == 78 and "\\x1b[2J\\n is not a setting" in error.replace("x1B", "x1b"), (code, error)
    code, error = refused(broker, **{"grpc.address": "0.0.0.0:0"})
    assert code == 78 and "security.allow_anonymous: true" in error, (code, error)


def test_configuration_from_a_pipe(broker):
    done = attempt(broker, "--config=/dev/stdin", "--print-config", stdin="node_id: 7\n", node_id=None)
    assert done.returncode == 0 and "node_id: 7 " in done.stdout, done.stdout + done.stderr


def test_shards_follow_the_cpu_affinity(broker):
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(allowed)})
    try:
        broker.start()
    finally:
        os.sched_setaffinity(0, allowed)
    names = [(task / "comm").read_text() for task in Path(f"/proc/{broker.pid}/task").iterdir()]
    broker.stop()
    assert [name for name in names if name.startswith("shard-")] == ["shard-0\n"], names


def test_inspect_after_a_clean_stop(broker):
    broker.start()
    broker.stop()
    assert json.loads(run([broker.program, "inspect", broker.data_dir, "--json"]))["damaged_files"] == 0
