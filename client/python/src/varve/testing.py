"""Helps to test programs that use varve. `pytest_plugins = ["varve.testing"]` in conftest.py enables the fixtures.

This word keeps pytest from warning when a test file has imported the module first: PYTEST_DONT_REWRITE
"""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Self

from . import Client, _broker_guard
from ._samples import AsyncSampleMessage, SampleMessage, make_async_message, make_message, make_record
from ._waiting import Deadline

__all__ = ["AsyncSampleMessage", "Broker", "SampleMessage", "make_async_message", "make_message", "make_record"]

_START_SECONDS = 60
_SETTINGS = {"grpc.address": "127.0.0.1:0", "http.address": "127.0.0.1:0", "kafka.address": "off",
             "amqp.address": "off", "shards": 1, "journal.file_bytes": "8MiB", "storage.reserve_bytes": "1MiB"}


class Broker:
    """A real broker on a free port of loopback. It runs, and its temporary data exists, during a `with` block.

    The program is `program`, or else the one that the variable VARVED names, or else `varved` on the PATH.
    If the test process is killed, another process ends the broker and removes the data.
    """

    address: str

    def __init__(self, settings: Mapping[str, object] | None = None, *,
                 program: str | os.PathLike[str] | None = None) -> None:
        name = os.fspath(program or os.environ.get("VARVED") or "varved")
        if not (found := shutil.which(name)):
            raise FileNotFoundError(f"{name} was not found; install varve, or set VARVED to the broker's path")
        self._program = os.path.abspath(found)
        self._settings = {**_SETTINGS, **(settings or {})}
        if "data_dir" in self._settings:
            raise ValueError("a test broker has a temporary data_dir of its own")
        self._process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self._directory = Path(tempfile.mkdtemp(prefix="varve-test-"))
        self._guard = subprocess.Popen([sys.executable, "-IS", _broker_guard.__file__, self._directory],
                                       stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, process_group=0)
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exception: Any) -> None:
        self.kill()
        shutil.rmtree(self._directory)
        with self._guard:
            self._guard.kill()

    def start(self) -> None:
        """Starts the broker again after `kill`, with its data and at its address."""
        if self._process and self._process.poll() is None:
            raise RuntimeError("the broker is already running")
        ready = self._directory / "ready"
        ready.unlink(missing_ok=True)
        flags = [f"--{name}={str(value).lower() if isinstance(value, bool) else value}"
                 for name, value in (self._settings | {"data_dir": self._directory / "data"}).items()]
        # Such variables could make the broker join a real cluster or use its object store.
        environment = {name: value for name, value in os.environ.items() if not name.startswith("VARVE_")}
        with (self._directory / "log").open("ab") as log:
            self._process = subprocess.Popen([self._program, *flags, f"--ready-file={ready}"], env=environment,
                                             stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                             process_group=self._guard.pid)
        deadline = Deadline(_START_SECONDS)
        while not ready.exists():
            if self._process.poll() is not None or not deadline.left():
                raise RuntimeError(f"the broker did not start:\n{self.log()}")
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(0.01)
        self.address = dict(field.split("=", 1) for field in ready.read_text().split())["grpc"]
        self._settings["grpc.address"] = self.address

    def kill(self) -> None:
        """Ends the broker as a crash would."""
        if self._process:
            self._process.kill()
            self._process.wait()

    def log(self) -> str:
        return (self._directory / "log").read_text(errors="replace")


with contextlib.suppress(ModuleNotFoundError):  # The rest also serves unittest.
    import pytest

    @pytest.fixture
    def varve_broker() -> Iterator[Broker]:
        """An empty broker for one test."""
        with Broker() as broker:
            yield broker

    @pytest.fixture
    def varve_client(varve_broker: Broker) -> Iterator[Client]:
        """A blocking client of `varve_broker`."""
        with Client(varve_broker.address) as client:
            yield client
