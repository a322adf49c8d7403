"""One varved process."""
import base64
import http.client
import os
import pathlib
import re
import shutil
import signal
import subprocess
from collections.abc import Callable
from typing import Any

from .certificates import Authority, Pair
from .ports import reserved_address
from .programs import clean_environment
from .waiting import HANG_SECONDS, wait_for

CRASH_SIGNALS = (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV)
SANITIZER_REPORT = re.compile(r"(?:ERROR|WARNING): \w+Sanitizer.*|: runtime error: .*")


class Broker:
    """A broker keeps its ports and its data across restarts. `grpc`, `http`, `kafka`, `amqp` and `peer` are HOST:PORT.

    Each launch reads `program`, `settings` (None keeps the default), `flags` (further arguments), `environment`
    (further variables) and `wrapper` (a command that executes the broker, such as ["prlimit", "--nofile=200"]).
    """

    def __init__(self, directory: pathlib.Path, node: int, program: str) -> None:
        self.directory, self.node, self.program = directory, node, program
        self.grpc, self.http, self.kafka, self.amqp, self.peer = (reserved_address() for _ in range(5))
        self.data_dir, self.ready_file, self.log_file = (directory / f"{x}{node}" for x in ("data", "ready", "log"))
        self.cert, self.key, self.ca = (directory / f"{x}{node}.pem" for x in ("cert", "key", "ca"))
        self.settings: dict[str, object] = {
            "data_dir": self.data_dir, "node_id": node, "grpc.address": self.grpc, "http.address": self.http,
            "kafka.address": self.kafka, "amqp.address": self.amqp}
        self.flags: list[str] = []
        self.environment: dict[str, str] = {}
        self.wrapper: list[str] = []
        self.authority: Authority | None = None  # Clients of the harness use TLS if this is set.
        self.login: tuple[str, str] | None = None  # They log in with this user and password.
        self.plaintext_inside = False
        self.founds_alone = True  # Whether its first launch may create a cluster although it knows no peers.
        self.on_launch: Callable[[int, int], None] = lambda node, pid: None
        self.process: subprocess.Popen[bytes] | None = None
        self.frozen = False
        self._unexamined: list[subprocess.Popen[bytes]] = []
        self._channel: Any = None
        self._forgotten = 0

    def __repr__(self) -> str:
        return f"broker {self.node}"

    def use_tls(self, authority: Authority, pair: Pair) -> None:
        for source, target in ((pair.cert, self.cert), (pair.key, self.key), (authority.cert, self.ca)):
            shutil.copyfile(source, target)
        self.settings.update({"tls.cert": self.cert, "tls.key": self.key, "tls.ca": self.ca})
        self.authority = authority

    def secure_only_outside(self) -> None:
        """Makes `grpc` and `kafka` external listeners, which take over the settings for TLS and logins. The main
        listeners get new ports. They and all other ports speak plaintext and need no login."""
        for key in [key for key in self.settings if key.startswith("tls.")]:
            self.settings["external." + key] = self.settings.pop(key)
        for key in ("grpc.address", "kafka.address"):
            self.settings.update({"external." + key: self.settings[key], key: reserved_address()})
        if mode := self.settings.get("security.authentication"):
            self.settings.update({"external.authentication": mode, "security.authentication": "optional"})
        self.plaintext_inside = True

    def command(self, **changes: object) -> list[str]:
        settings = [f"--{key}={str(value).lower() if isinstance(value, bool) else value}"
                    for key, value in {**self.settings, **changes}.items() if value is not None]
        return [*self.wrapper, str(self.program), *settings, *self.flags]

    def allow_new_cluster(self) -> None:
        """Does what `varved new-cluster` does, also for a release that lacks the command."""
        data_dir = pathlib.Path(str(self.settings["data_dir"]))
        data_dir.mkdir(exist_ok=True)
        (data_dir / "new-cluster").touch()

    def launch(self) -> None:
        """Starts the process without waiting for it."""
        assert not self.alive(), f"{self} is already running"
        self.ready_file.unlink(missing_ok=True)
        seeds = {int(node) for node in re.findall(r"(\d+)@", str(self.settings.get("bootstrap.nodes")))}
        if self.founds_alone and not self.process and self.settings.get("peer.address") and seeds <= {self.node}:
            self.allow_new_cluster()
        with self.log_file.open("a") as log:
            self.process = subprocess.Popen(
                [*self.command(), f"--ready-file={self.ready_file}"], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**clean_environment(), **self.environment})
        self._unexamined.append(self.process)
        self.frozen, self._channel = False, None
        self.on_launch(self.node, self.process.pid)

    def await_ready(self, seconds: float = HANG_SECONDS) -> dict[str, str]:
        """Returns the fields of the ready file."""
        wait_for(lambda: self.ready_file.exists() or not self.alive(), f"{self} to be ready", seconds)
        assert self.alive(), f"{self} ended:\n{self.log()[-3000:]}"
        return dict(part.split("=", 1) for part in self.ready_file.read_text().split())

    def start(self) -> dict[str, str]:
        self.launch()
        return self.await_ready()

    def try_start(self) -> int | None:
        """Returns the exit code if the broker ends instead of getting ready."""
        self.launch()
        wait_for(lambda: self.ready_file.exists() or not self.alive(), f"{self} to be ready or to end")
        return self.process and self.process.poll()

    def alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def pid(self) -> int:
        assert self.process and self.alive(), f"{self} is not running"
        return self.process.pid

    def send_signal(self, number: int) -> None:
        os.kill(self.pid, number)

    def await_exit(self, seconds: float = HANG_SECONDS) -> int:
        """Returns the exit code. The caller judges it, so it does not count as a crash."""
        assert self.process, f"{self} was never launched"
        code = self.process.wait(seconds)
        self._unexamined = [each for each in self._unexamined if each is not self.process]
        return code

    def stop(self) -> None:
        """Shuts the broker down in order."""
        self.thaw()
        self.send_signal(signal.SIGTERM)
        code = self.await_exit()
        assert code == 0, f"{self} exited {code}:\n{self.log()[-3000:]}"

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self._channel = None

    def restart(self) -> None:
        """Kills the broker and starts it again."""
        self.kill()
        self.start()

    def wipe(self) -> None:
        """Kills the broker and deletes its data."""
        self.kill()
        shutil.rmtree(self.data_dir)

    def freeze(self) -> None:
        self.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.frozen = True

    def thaw(self) -> None:
        self.send_signal(signal.SIGCONT)
        self.frozen = False

    def crash(self) -> str | None:
        """Describes a crash or a sanitizer's report in any run of this broker."""
        if report := SANITIZER_REPORT.search(self._log_from(0)):
            return f"{self}: {report.string[report.start():][:6000]}"
        for process in self._unexamined:
            if -(process.poll() or 0) in CRASH_SIGNALS:
                return f"{self} died of {signal.Signals(-process.returncode).name}"
        return None

    def log(self) -> str:
        return self._log_from(self._forgotten)

    def forget_log(self) -> None:
        """Makes `log` return only what the broker says from now on."""
        self._forgotten = self.log_file.stat().st_size

    def _log_from(self, begin: int) -> str:
        return self.log_file.read_bytes()[begin:].decode(errors="replace") if self.log_file.exists() else ""

    def await_log(self, text: str, seconds: float = HANG_SECONDS) -> None:
        try:
            wait_for(lambda: text in self.log(), f"{self} to log: {text}", seconds)
        except AssertionError as error:
            error.add_note(self.log()[-3000:])
            raise

    def memory_mib(self, field: str = "VmRSS") -> int:
        return int(pathlib.Path(f"/proc/{self.pid}/status").read_text().split(field + ":")[1].split()[0]) // 1024

    def cpu_seconds(self) -> float:
        fields = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def authorization(self) -> dict[str, str]:
        """The header that carries `login`, for HTTP and gRPC."""
        if not self.login:
            return {}
        return {"authorization": "Basic " + base64.b64encode(":".join(self.login).encode()).decode()}

    def http_get(self, path: str, seconds: float = 30) -> tuple[int, str]:
        """The status and the body of a page."""
        connection = (http.client.HTTPSConnection(self.http, timeout=seconds, context=self.authority.context())
                      if self.authority and not self.plaintext_inside
                      else http.client.HTTPConnection(self.http, timeout=seconds))
        try:
            connection.request("GET", path, headers=self.authorization())
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def metrics(self) -> dict[str, float]:
        """Every series, named with its labels as on the metrics page."""
        status, page = self.http_get("/metrics")
        assert status == 200, page
        lines = (line.rsplit(" ", 1) for line in page.splitlines() if line and not line.startswith("#"))
        return {series: float(value) for series, value in lines}

    def metric(self, name: str, /, **labels: object) -> float | None:
        """The sum of a metric's series that have these labels, or None if there is no such series."""
        wanted = {(label, str(value)) for label, value in labels.items()}
        values = [value for series, value in self.metrics().items() if series.split("{")[0] == name
                  and wanted <= set(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', series))]
        return sum(values) if values else None

    @property
    def channel(self) -> Any:
        """The gRPC channel to this broker, for streams."""
        from . import rpc
        self._channel = self._channel or rpc.open_channel(self.grpc, self.authority)
        return self._channel

    def call(self, method: str, /, _timeout: float = 20, **fields: Any) -> Any:
        """Makes one gRPC call, such as call("GetTopic", name="orders"). Returns the reply or raises Refused."""
        from . import rpc
        return rpc.call(self.channel, method, fields, self.authorization(), _timeout)
