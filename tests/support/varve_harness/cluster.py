"""Brokers that form a cluster, and the clients that tests use with them."""
import contextlib
import functools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import tty
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Self

from .broker import Broker
from .certificates import Authority
from .errors import Refused, Skip
from .peer_relay import PeerRelay
from .ports import reserved_address
from .programs import CommandLine, program, run
from .waiting import HANG_SECONDS, wait_for

if TYPE_CHECKING:
    from .api import Api

ADMIN_PASSWORD = "the admin's password"
SMALL = {"shards": 2, "journal.file_bytes": "8MiB", "storage.reserve_bytes": "1MiB"}
OPEN_CLUSTERS: list["Cluster"] = []  # The plugin shows their logs when a test fails.


class Cluster:
    """`with Cluster(3) as cluster:` runs `cluster[1]` to `cluster[3]`, each with all listeners on loopback.
    Kafka clients connect to `bootstrap`, and gRPC clients to `servers`.

    start     False leaves the brokers stopped, so that the caller can change them before `start()`.
    tls       All ports require TLS, with certificates of `authority`.
    login     All ports require a login. The clients of this class log in as admin.
    cuttable  Brokers reach each other through a relay, which `cut` and `isolate` need.
    racks     Broker N is in the rack zoneN.
    small     False keeps the broker's default sizes, as a benchmark should.
    keep      If the test fails, the directory stays, with -failed added to its name.
    varved, varve  The programs, which otherwise come from the variables VARVED and VARVE.
    parent    The directory in which the cluster makes its temporary directory.
    """

    def __init__(self, size: int = 1, settings: Mapping[str, object] | None = None, start: bool = True, *,
                 tls: bool = False, login: bool = False, cuttable: bool = False, small: bool = True,
                 keep: bool = False, varved: str | None = None, varve: str | None = None,
                 parent: pathlib.Path | None = None, racks: bool = False) -> None:
        self._varved, self._varve = varved or program("VARVED"), varve
        self._start, self._tls, self._keep = start, False, keep
        self._racks = racks
        self._login: tuple[str, str] | None = None
        self._cleanup = contextlib.ExitStack()
        self.directory = pathlib.Path(
            self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="varve-", dir=parent)))
        self._relay = self._cleanup.enter_context(contextlib.closing(PeerRelay({}))) if cuttable else None
        self._cuts: set[tuple[int, int]] = set()
        self._settings: dict[str, object] = dict(SMALL) if small else {}
        self.brokers: dict[int, Broker] = {}
        for _ in range(size):
            self.add_broker()
        if size == 1:
            del self[1].settings["peer.address"]
            self[1].settings.pop("peer.advertise", None)
        else:
            self.configure({"bootstrap.nodes": ",".join(
                f"{each.node}@{each.settings.get('peer.advertise', each.peer)}" for each in self)})
        if tls:
            self.require_tls()
        if login:
            self.require_login()
        self.configure(settings or {})

    def __getitem__(self, node: int) -> Broker:
        return self.brokers[node]

    def __iter__(self) -> Iterator[Broker]:
        return iter(list(self.brokers.values()))

    def __enter__(self) -> Self:
        OPEN_CLUSTERS.append(self)
        self._cleanup.callback(OPEN_CLUSTERS.remove, self)
        try:
            if self._start:
                self.start()
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if error and not isinstance(error, Skip) and not (isinstance(error, SystemExit) and not error.code):
            print(self.note_failure(), file=sys.stderr)
        self.close()

    def close(self) -> None:
        """Ends all processes and deletes all files. Fails if a broker has crashed."""
        with self._cleanup:
            self.kill()
            crashes = [f"{crash}\n{broker.log()[-3000:]}" for broker in self if (crash := broker.crash())]
        assert not crashes, "\n".join(crashes)

    def note_failure(self) -> str:
        """Returns what a failed test shows of the cluster."""
        if not self._keep:
            return self.logs()
        self._keep, kept = False, f"{self.directory}-failed"
        self._cleanup.callback(self.directory.rename, kept)
        return f"{self.logs()}\n--- the files stay in {kept}"

    def logs(self) -> str:
        return "\n".join(f"--- log of {broker}\n{broker.log()[-4000:]}" for broker in self)

    def add_broker(self) -> Broker:
        """Returns a stopped broker with the next node ID. It can join a cluster of two or more."""
        broker = Broker(self.directory, max(self.brokers, default=0) + 1, self._varved)
        self.brokers[broker.node] = broker
        self.bootstrap = ",".join(each.kafka for each in self)
        self.servers = ",".join(each.grpc for each in self)
        broker.login = self._login
        if self._tls:
            broker.use_tls(self.authority, self.authority.broker())
        broker.settings.update({"peer.address": broker.peer, **self._settings})
        if self._racks:
            broker.settings["rack"] = f"zone{broker.node}"
        if self._relay:
            broker.settings["peer.advertise"] = reserved_address()
            broker.on_launch = self._relay.know
            self._relay.add({broker.node: (broker.settings["peer.advertise"], broker.peer)})
        return broker

    def configure(self, settings: Mapping[str, object]) -> None:
        """Changes the settings that every broker has at its next launch."""
        self._settings.update(settings)
        for broker in self:
            broker.settings.update(settings)

    def require_tls(self) -> None:
        """Gives every broker a certificate for its next launch."""
        self._tls = True
        for broker in self:
            broker.use_tls(self.authority, self.authority.broker())

    def require_login(self, password: str = ADMIN_PASSWORD) -> None:
        """Makes every broker require a login from its next launch on."""
        self._login, file = ("admin", password), self.directory / "admin-password"
        file.write_text(password + "\n")
        self.configure({"security.authentication": "required", "security.admin_password_file": file})
        for broker in self:
            broker.login = self._login

    def accept_users(self) -> Self:
        """Makes the super user admin in a running cluster, so that it accepts other users and ACLs.

        ANONYMOUS is allowed everything first, so the clients of this class still need no login."""
        self.varve("acl", "allow", "ANONYMOUS", "--all", "--cluster", "--topic", "*", "--group", "*",
                   "--transactional-id", "*", "--queue", "*", "--exchange", "*", "--vhost", "*")
        self.varve("user", "create", "admin", "--super-user", "--password-stdin", stdin=ADMIN_PASSWORD)
        wait_for(lambda: all(each.call("WhoAmI").anonymous_rights == "acls" for each in self.running()),
                 "every broker to know the super user")
        return self

    def start(self) -> None:
        """Starts the brokers that are not running."""
        stopped = [broker for broker in self if not broker.alive()]
        for broker in stopped:
            broker.launch()
        for broker in stopped:
            broker.await_ready()

    def kill(self) -> None:
        for broker in self:
            broker.kill()

    def running(self) -> list[Broker]:
        return [broker for broker in self if broker.alive() and not broker.frozen]

    def await_healthy(self, seconds: float = HANG_SECONDS) -> None:
        self.cli.await_success("doctor", seconds=seconds)

    def await_conditions(self, *codes: str) -> None:
        """Waits until doctor reports these conditions and no others."""
        def reported() -> set[str]:
            report = self.cli.attempt("doctor", "-o", "json").stdout
            return {each["code"] for each in json.loads(report)["conditions"]} if report else set()

        wait_for(lambda: reported() == set(codes), f"the conditions {codes}", pause=0.3)

    def cut(self, node: int, other: int) -> None:
        """Holds back all traffic between two brokers until `heal`. Clients still reach both."""
        self.set_cuts(self._cuts | {(node, other), (other, node)})

    def cut_one_way(self, node: int, other: int) -> None:
        """Holds back only the connections that `node` opens to `other`."""
        self.set_cuts(self._cuts | {(node, other)})

    def isolate(self, node: int) -> None:
        for other in self.brokers.keys() - {node}:
            self.cut(node, other)

    def heal(self) -> None:
        self.set_cuts(set())

    def set_cuts(self, cuts: set[tuple[int, int]]) -> None:
        """Holds back the connections that the first node of each pair opens to the second, and no others."""
        assert self._relay, "link cuts need a cluster with cuttable=True"
        self._cuts = cuts
        self._relay.cut(sorted(cuts))

    @functools.cached_property
    def authority(self) -> Authority:
        return Authority(self.directory, "authority")

    def command_line(self, login: tuple[str, str] | None = None, node: int | None = None) -> CommandLine:
        """The command line for another user and password, or with the address of only one broker."""
        variables = {"VARVE_SERVER": self[node].grpc if node else self.servers, "HOME": str(self.directory),
                     "XDG_CONFIG_HOME": str(self.directory / ".config")}
        if login := login or self._login:
            variables |= {"VARVE_USER": login[0], "VARVE_PASSWORD": login[1]}
        if self._tls:
            variables["VARVE_TLS_CA"] = str(self.authority.cert)
        return CommandLine(self._varve or program("VARVE"), variables)

    @property
    def cli(self) -> CommandLine:
        """Offers `attempt`, `run`, `json` and `await_success`."""
        return self.command_line()

    def varve(self, *arguments: object, stdin: str | None = None, code: int = 0) -> str:
        """Runs the command line, which must exit with `code`, and returns its output."""
        return self.cli.run(*arguments, stdin=stdin, code=code)

    def kcat(self, *arguments: object, stdin: str | None = None, code: int = 0) -> str:
        return run(["kcat", "-b", self.bootstrap, *arguments], stdin, code)

    def spawn(self, command: Sequence[object], **options: Any) -> subprocess.Popen[Any]:
        """Starts a process that has the command line's environment and is killed with the cluster."""
        options.setdefault("env", self.cli.environment)
        process = subprocess.Popen([str(word) for word in command], **options)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        return process

    def on_terminal(self, *arguments: object, answer: str,
                    meanwhile: Callable[[], object] = lambda: None) -> tuple[int, str]:
        """Runs the command line on a terminal, and returns its exit code and its standard error.

        If it asks, this calls `meanwhile` and then types `answer`.
        """
        keyboard, terminal = os.openpty()
        tty.setraw(terminal)
        with open(keyboard, "r+b", buffering=0) as screen:
            try:
                process = self.spawn([self.cli.program, *arguments], stdin=terminal, stdout=subprocess.DEVNULL,
                                     stderr=terminal, env={**self.cli.environment, "TERM": "dumb"})
            finally:
                os.close(terminal)
            said = b""
            with contextlib.suppress(OSError):  # Reading fails once the command has closed the terminal.
                while not said.endswith(b"Type yes: "):
                    said += screen.read(4096)
            if said.endswith(b"Type yes: "):
                meanwhile()
                screen.write(f"{answer}\n".encode())
                with contextlib.suppress(OSError):
                    while more := screen.read(4096):
                        said += more
            process.wait(60)
        return process.returncode, said.decode()

    def amqp(self, node: int = 1, **parameters: Any) -> Any:
        """A new pika.BlockingConnection."""
        import pika
        host, port = self[node].amqp.rsplit(":", 1)
        defaults = {"socket_timeout": 30, "stack_timeout": 60,
                    "credentials": pika.PlainCredentials(*(self._login or ("guest", "guest"))),
                    "ssl_options": pika.SSLOptions(self.authority.context(), host) if self._tls else None}
        return pika.BlockingConnection(pika.ConnectionParameters(host, int(port), **(defaults | parameters)))

    @functools.cached_property
    def api(self) -> "Api":
        from .api import Api
        return Api(self.running)

    def create_topic(self, name: str, partitions: int = 1, replicas: int = 0,
                     settings: Mapping[str, object] | None = None) -> None:
        """Creates a topic unless it exists, and waits until every running broker knows it."""
        def knows(broker: Broker) -> bool:
            try:
                return bool(broker.call("GetTopic", name=name))
            except Refused:
                return False

        try:
            self.api.call("CreateTopic", name=name, partitions=partitions, replication_factor=replicas,
                          settings=[{"name": key, "value": str(value)} for key, value in (settings or {}).items()])
        except Refused as error:
            if error.reason != "TOPIC_EXISTS":
                raise
        wait_for(lambda: all(map(knows, self.running())), f"every broker to know the topic {name}")
