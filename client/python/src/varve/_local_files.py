"""Reads the small files that configure a connection."""

import logging
import re

from ._logging import log_later
from ._waiting import Deadline

_MAX_FILE_BYTES = 1 << 20
_MAX_PASSWORD_BYTES = 1024
_MAX_TOKEN_BYTES = 14 << 10  # the broker's limit
_TOKEN_SECONDS = 1


def read_text(path: str) -> str:
    """Takes UTF-8, and drops a byte order mark."""
    with open(path, "rb") as file:
        content = file.read(_MAX_FILE_BYTES + 1)
    if len(content) > _MAX_FILE_BYTES:
        raise ValueError(f"{path!r} has more than 1 MiB; check that it is the right file")
    text = content.decode("utf-8-sig", "surrogateescape")
    if wrong := re.search("[\0\udc80-\udcff]", text):
        line = text.count("\n", 0, wrong.start()) + 1
        raise ValueError(f"{path!r}, line {line}: this is not UTF-8 text; save it as UTF-8")
    return text


def is_in_hosts_file(host: str) -> bool:
    try:
        with open("/etc/hosts", errors="replace") as file:
            return any(host.lower() in line.partition("#")[0].lower().split()[1:] for line in file)
    except OSError:
        return False


def read_password(path: str) -> str:
    if path == "-":
        raise ValueError('the password file is "-", but a library does not read standard input; name a file')
    password = re.split(r"[\r\n]", read_text(path), maxsplit=1)[0]
    if not 0 < len(password.encode()) <= _MAX_PASSWORD_BYTES:
        raise ValueError(f"the first line of {path!r} must be a password of 1 to {_MAX_PASSWORD_BYTES} bytes")
    return password


class TokenFile:
    """A token function for a file that another program keeps fresh. It reads the file at most once a second."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._token = self._read()
        self._valid = Deadline(_TOKEN_SECONDS)
        self._failing = False

    def __call__(self) -> str:
        if not self._valid.left():
            self._valid = Deadline(_TOKEN_SECONDS)
            try:
                self._token, self._failing = self._read(), False
            except (OSError, ValueError) as error:
                if not self._failing:
                    log_later(logging.WARNING, "the previous token stays in use, because its file fails: %s", error)
                self._failing = True
        return self._token

    def _read(self) -> str:
        token = read_text(self._path).strip()
        if len(token) > _MAX_TOKEN_BYTES or not re.fullmatch(r"[A-Za-z0-9._~+/=-]+", token):
            raise ValueError(f"{self._path!r} must hold only a token, of at most {_MAX_TOKEN_BYTES} bytes")
        return token
