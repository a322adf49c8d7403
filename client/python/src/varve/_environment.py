"""Combines a program's options, the environment and a profile, by the rules of the command line."""

import os
from collections.abc import Callable, Iterable, Sequence
from typing import TypedDict

from . import _arguments, _profiles
from ._connection import parse_addresses
from ._local_files import TokenFile
from ._profiles import OIDC_KEYS, Settings
from ._security import Tls

_DEFAULT_SERVER = "localhost:9640"
_PASSWORD_KEYS = ("password", "password_file")
_TOKEN_KEYS = ("token", "token_file", *OIDC_KEYS)  # "token" marks the program's own option.
_CERTIFICATE_KEYS = ("tls_cert", "tls_key")
_TLS_KEYS = ("tls", "tls_ca", "tls_server_name", *_CERTIFICATE_KEYS)


class ConnectionOptions(TypedDict):
    address: str
    tls: Tls | None
    user: str | None
    password: str | None
    password_file: str | None
    token: str | Callable[[], str] | None


def _has_any(settings: Settings, keys: Iterable[str]) -> bool:
    return not settings.keys().isdisjoint(keys)


def _take_together(lower: Settings, chosen: Settings, keys: Sequence[str]) -> None:
    if not _has_any(chosen, keys):
        chosen.update({key: lower[key] for key in keys if key in lower})


def _fill(lower: Settings, chosen: Settings) -> None:
    """Takes what is still open, except the password. The higher source chooses the kind of login."""
    if not _has_any(chosen, ("user", "tls_cert", *_TOKEN_KEYS)):
        _take_together(lower, chosen, ("user", *_TOKEN_KEYS))
    for keys in _CERTIFICATE_KEYS, ["server"], ["tls"], ["tls_ca"], ["tls_server_name"]:
        _take_together(lower, chosen, keys)


def _as_settings(address: str | Sequence[str] | None, tls: Tls | None, user: str | None,
                 password: str | None) -> Settings:
    settings = {}
    if address is not None:
        settings["server"] = ",".join(parse_addresses(address))
    if user is not None:
        settings["user"] = _arguments.name("user", user)
    if password is not None:
        settings["password"] = _arguments.name("password", password)
    if tls is not None:
        if not isinstance(tls, Tls):
            raise TypeError(f"tls must be a varve.Tls, not {type(tls).__name__}")
        values = {"tls": "true", "tls_ca": tls.ca, "tls_cert": tls.cert, "tls_key": tls.key,
                  "tls_server_name": tls.server_name}
        settings |= {key: os.fspath(value) for key, value in values.items() if value is not None}
    return settings


def _choose(profile: str | None, chosen: Settings) -> None:
    environment = _profiles.from_variables()
    if profile is None:
        _fill(environment, chosen)
        _take_together(environment, chosen, _PASSWORD_KEYS)
    name = _profiles.variable("VARVE_PROFILE") if profile is None else _arguments.name("profile", profile)
    if name or "server" not in chosen:  # The default profile's password must not go to another cluster.
        saved = _profiles.saved(name)
        _fill(saved, chosen)
        if chosen.get("user") == saved.get("user"):
            _take_together(saved, chosen, _PASSWORD_KEYS)
    if "user" in chosen:
        _take_together(environment, chosen, _PASSWORD_KEYS)


def _password_file(chosen: Settings) -> str | None:
    """Checks the login, and returns the file from which it takes its password."""
    if "user" not in chosen:
        if _has_any(chosen, _PASSWORD_KEYS) and not _has_any(chosen, ("tls_cert", *_TOKEN_KEYS)):
            raise ValueError("there is a password, but no user; set VARVE_USER")
        return None
    if _has_any(chosen, _TOKEN_KEYS):
        raise ValueError("a user name and a token exclude each other; remove one of them")
    if ":" in chosen["user"]:
        raise ValueError("the user name contains a colon; give the password in VARVE_PASSWORD")
    if not _has_any(chosen, _PASSWORD_KEYS):
        raise ValueError(f"there is no password for user {chosen['user']!r}; set VARVE_PASSWORD or "
                         "VARVE_PASSWORD_FILE, or save one in the profile")
    return None if "password" in chosen else chosen["password_file"]


def _token_file(chosen: Settings) -> TokenFile | None:
    for key in OIDC_KEYS:
        if key in chosen:
            raise ValueError(f"VARVE_{key.upper()} or a profile's {key} is set, but the Python client does not get "
                             "tokens from a provider; use a token file, or pass a function as `token`")
    if "token_file" not in chosen:
        return None
    if os.path.basename(chosen["token_file"]).startswith("eyJ"):  # An error would quote the path.
        raise ValueError("the token file must be a file name, not the token itself")
    return TokenFile(os.path.abspath(chosen["token_file"]))


def connection_options(profile: str | None, address: str | Sequence[str] | None, tls: Tls | None, user: str | None,
                       password: str | None, password_file: str | os.PathLike[str] | None,
                       token: str | Callable[[], str] | None) -> ConnectionOptions:
    """The given options take the place of the command line's flags."""
    chosen = _as_settings(address, tls, user, password)
    if password_file is not None:
        if password is not None:
            raise ValueError("give either password or password_file")
        chosen["password_file"] = os.fspath(password_file)
    if token is not None:
        chosen["token"] = "given"
    _choose(profile, chosen)
    tls = Tls(chosen.get("tls_ca"), chosen.get("tls_cert"), chosen.get("tls_key"), chosen.get("tls_server_name"))
    return ConnectionOptions(address=chosen.get("server", _DEFAULT_SERVER),
                             tls=tls if _has_any(chosen, _TLS_KEYS) else None,
                             user=chosen.get("user"), password=chosen.get("password") if "user" in chosen else password,
                             password_file=_password_file(chosen), token=_token_file(chosen) or token)
