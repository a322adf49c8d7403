"""TLS and logins, and the channels that use them."""

import base64
import ipaddress
import logging
import os
import re
import ssl
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc

from . import _arguments
from ._local_files import is_in_hosts_file, read_password
from ._logging import log_later
from ._threads import calling_program, sending
from ._waiting import blocking
from .errors import AccessError, VarveError

_CHANNEL_OPTIONS = {
    "grpc.http2.max_pings_without_data": 0,
    "grpc.max_receive_message_length": 80 << 20,
    "grpc.use_local_subchannel_pool": 1,  # A new channel must not inherit a dead connection or its back-off.
}
# gRPC's resolver asks a name server for the address family that /etc/hosts lacks, and waits for the answer. After this
# time it goes on with the addresses that it has.
_LISTED_NAME_LOOKUP_MS = 300


@dataclass(frozen=True)
class Tls:
    """The paths of PEM files. Without `ca`, the system's CAs are trusted. `cert` and `key` identify the client.

    `server_name` is the host name to expect in every broker's certificate, instead of the one in its address.
    """

    ca: str | os.PathLike[str] | None = None
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None
    server_name: str | None = None


def _read_pem(path: str | os.PathLike[str] | None) -> bytes | None:
    if path is None:
        return None
    content = Path(path).read_bytes()
    if b"-----BEGIN " not in content:
        raise ValueError(f"{path} is not a PEM file")
    return content


class _TlsFiles:
    """Reads the files for each new channel, and keeps the previous ones while a renewal is half done."""

    def __init__(self, tls: Tls) -> None:
        if not isinstance(tls, Tls):
            raise TypeError(f"tls must be a varve.Tls, not {type(tls).__name__}")
        if (tls.cert is None) != (tls.key is None):
            raise ValueError("a client certificate needs both cert and key")
        ca = ssl.get_default_verify_paths().cafile if tls.ca is None else tls.ca
        self._paths = [None if path is None else Path(path).absolute() for path in (ca, tls.key, tls.cert)]
        self._contents = list(map(_read_pem, self._paths))
        self.server_name = None if tls.server_name is None else metadata_value("server_name", tls.server_name)

    def credentials(self) -> Any:
        try:
            contents = list(map(_read_pem, self._paths))
            if contents != self._contents:
                self._verify()
                self._contents = contents
        except (OSError, ValueError) as error:
            log_later(logging.WARNING, "the previous TLS files stay in use, because the new ones fail: %s", error)
        return grpc.ssl_channel_credentials(*self._contents)

    def _verify(self) -> None:
        context, (ca, key, cert) = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), self._paths
        if ca:
            context.load_verify_locations(ca)
        if cert:
            context.load_cert_chain(cert, key, password="")


def _is_loopback(address: str) -> bool:
    host = address.rpartition(":")[0].strip("[]")
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def metadata_value(what: str, value: object) -> str:
    text = _arguments.name(what, value).strip()
    if not re.fullmatch(r"[ -~]+", text):
        raise ValueError(f"{what} must consist of printable ASCII characters")
    return text


class Security:
    def __init__(self, tls: Tls | None, user: str | None, password: str | None,
                 token: str | Callable[[], str] | None, password_file: str | os.PathLike[str] | None = None) -> None:
        if password is not None and password_file is not None:
            raise ValueError("give either password or password_file")
        if (user is None) != (password is None and password_file is None):
            raise ValueError("a login needs both user and password")
        if user is not None and token is not None:
            raise ValueError("give either a user and a password, or a token")
        self._tls = None if tls is None else _TlsFiles(tls)
        self._user = user
        if callable(token):
            _arguments.function("token", token)
        self._get_token = token if callable(token) else None
        self._authorization = ""
        self._password_file: str | None = None  # A pipe can be read only once, and is not kept.
        self._password_in_file: str | None = None
        self._rereading = threading.RLock()
        if password_file is not None:
            password = self._password_in_file = read_password(os.fspath(password_file))
            if os.path.isfile(password_file):
                self._password_file = os.path.abspath(password_file)
        if password is not None:
            self.set_password(password)
        elif token is not None and not callable(token):
            self._authorization = "Bearer " + metadata_value("token", token)

    def set_password(self, password: str) -> None:
        if self._user is None:
            raise RuntimeError("the client was created without a user")
        login = f"{_arguments.name('user', self._user)}:{_arguments.name('password', password)}"
        self._authorization = "Basic " + base64.b64encode(login.encode()).decode()

    def fixed_login(self) -> str:
        """Returns the login in use, for `refuses_replaced_password`. It is empty with a token function."""
        return self._authorization

    def refuses_replaced_password(self, error: VarveError, login: str) -> bool:
        """Returns whether the error refuses `login`, and the program or the password file has replaced that since.

        A file may get its new password before the cluster does, so only a refusal makes the client read it.
        """
        if error.reason != "UNAUTHENTICATED":
            return False
        with self._rereading:
            if self._password_file and login == self._authorization:
                try:
                    if (password := read_password(self._password_file)) != self._password_in_file:
                        self._password_in_file = password
                        self.set_password(password)
                except (OSError, ValueError) as failure:
                    log_later(logging.WARNING, "the previous password stays in use, because its file fails: %s",
                              failure)
            return login != self._authorization

    def allows(self, address: str) -> bool:
        """A secret never leaves the machine in plaintext."""
        return bool(self._tls) or _is_loopback(address) or not (self._authorization or self._get_token)

    def open_channel(self, address: str, connect_seconds: float, keepalive: Mapping[str, int]) -> Any:
        options: list[tuple[str, int | str]] = [*_CHANNEL_OPTIONS.items(), *keepalive.items()]
        # Despite its name, this option is the time for a connection attempt, which is 20 s by default.
        options.append(("grpc.min_reconnect_backoff_ms", round(1000 * max(connect_seconds + 1, 20))))
        if is_in_hosts_file(address.rpartition(":")[0]):
            options.append(("grpc.dns_ares_query_timeout", _LISTED_NAME_LOOKUP_MS))
        if _is_loopback(address):
            options.append(("grpc.enable_http_proxy", 0))
        if self._tls:
            if self._tls.server_name:
                options.append(("grpc.ssl_target_name_override", self._tls.server_name))
            return grpc.secure_channel(address, self._tls.credentials(), options)
        return grpc.insecure_channel(address, options)

    def metadata(self) -> list[tuple[str, str]]:
        if not self._get_token:
            return [("authorization", self._authorization)] if self._authorization else []
        try:
            with calling_program.set_to(bool(sending)), blocking.set_to(False):
                return [("authorization", "Bearer " + metadata_value("token", self._get_token()))]
        except Exception as error:
            raise AccessError("UNAUTHENTICATED", f"the token function has failed: {error!r}", retryable=True) from error
