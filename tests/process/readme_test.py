"""Runs the README's three clients, with only the broker's address changed."""
import pathlib
import re
import subprocess
import sys

import pytest
from varve_harness import SOURCE, program, run


def snippet(word, default_address, address):
    blocks = re.findall(r"^```\w+\n(.*?)^```", (SOURCE / "README.md").read_text(), re.MULTILINE | re.DOTALL)
    (text,) = [block for block in blocks if word in block and default_address in block]
    return text.replace(default_address, address)


def test_the_kafka_client(cluster):
    cluster.create_topic("orders")
    assert run([sys.executable, "-c", snippet("kafka", "localhost:9092", cluster[1].kafka)]) == "b'first order'\n"


def test_the_celery_app(cluster, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "tasks.py").write_text(snippet("celery", "localhost:5672", cluster[1].amqp))
    with subprocess.Popen([sys.executable, "-m", "celery", "-A", "tasks", "worker", "--pool=solo"]) as worker:
        try:
            assert run([sys.executable, "-c", "from tasks import add; print(add.delay(2, 3).get())"]) == "5\n"
        finally:
            worker.kill()


def test_the_cpp_client(cluster, tmp_path):
    cluster.create_topic("orders")
    library = pathlib.Path(program("VARVE")).parents[1]
    if re.search(r"^VARVE_SANITIZE:\w+=.", (library.parent / "CMakeCache.txt").read_text(), re.MULTILINE):
        pytest.skip("a plain program cannot link a library that was built with a sanitizer")
    run(["c++", "-std=c++20", "-xc++", "-", f"-I{SOURCE}/client/include", f"-L{library}", f"-Wl,-rpath,{library}",
         "-lvarve", "-o", tmp_path / "client"], stdin=snippet("varve.h", "localhost:9640", cluster[1].grpc))
    run([tmp_path / "client"])
    assert cluster.api.read("orders") == [(0, "second order")]
