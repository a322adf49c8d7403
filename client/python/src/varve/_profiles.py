"""Reads the connection settings that the command line takes from the environment and from its profile file."""

import os
from typing import TypeAlias

from . import _yaml
from ._local_files import read_text

# Values by their keys in a profile. No value is empty, and "tls" is present only if it is on.
Settings: TypeAlias = dict[str, str]

OIDC_KEYS = ("oidc_issuer", "oidc_token_url", "oidc_client_id", "oidc_client_secret_file", "oidc_scope",
             "oidc_audience", "oidc_ca")
_KEYS = ("tls", "server", "user", "password", "password_file", "tls_ca", "tls_cert", "tls_key", "tls_server_name",
         "token_file", *OIDC_KEYS)
_PATH_KEYS = {"password_file", "tls_ca", "tls_cert", "tls_key", "token_file"}
# VARVE_TLS_CERT and VARVE_TLS_KEY name the broker's own certificate and key.
_IRREGULAR_VARIABLES = {"tls_cert": "VARVE_TLS_CLIENT_CERT", "tls_key": "VARVE_TLS_CLIENT_KEY"}
_TRUE, _FALSE = {"true", "yes", "on"}, {"false", "no", "off"}


def variable(name: str) -> str:
    """A value from a file often keeps that file's line ending."""
    return os.environ.get(name, "").rstrip("\r\n")


def from_variables() -> Settings:
    settings = {key: variable(_IRREGULAR_VARIABLES.get(key, f"VARVE_{key.upper()}")) for key in _KEYS}
    if settings["tls"].lower() in {"", "0", *_FALSE}:
        del settings["tls"]
    elif settings["tls"].lower() not in {"1", *_TRUE}:
        raise ValueError(f"VARVE_TLS must be true or false, not {settings['tls']!r}")
    return {key: value for key, value in settings.items() if value}


def _file_path() -> str:
    if path := variable("VARVE_PROFILES_FILE"):
        return path
    if directory := variable("XDG_CONFIG_HOME"):
        return f"{directory}/varve/profiles.yaml"
    return f"{home}/.config/varve/profiles.yaml" if (home := variable("HOME")) else ""


def _normalized(key: str) -> str:
    return key.lower().replace("-", "_")


def _read_profile(profile: _yaml.Node, directory: str) -> Settings:
    settings = {}
    for written, node in profile.mapping().items():
        key, text = _normalized(written), node.text or ""
        if key not in _KEYS:
            raise node.error(f"unknown key; a profile has {', '.join(_KEYS)}")
        if key == "tls":
            if text.lower() not in {"y", "n", *_TRUE, *_FALSE}:
                raise node.error("tls must be true or false")
            if text.lower() in {"n", *_FALSE}:
                continue
        elif not text:
            raise node.error(f"{key} must be a text; put it in double quotes")
        elif key in _PATH_KEYS:
            text = variable("HOME") + text[1:] if text.startswith("~/") else os.path.join(directory, text)
        settings[key] = text
    return settings


def _read_file(path: str) -> tuple[str, dict[str, Settings]]:
    """Returns the name of the default profile, which may be empty, and all profiles."""
    default, profiles = "", {}
    text = read_text(path) if os.path.exists(path) else ""
    try:
        for key, node in _yaml.parse(text).entries.items():
            if _normalized(key) == "default" and not node.entries:
                default = node.text or ""
            elif _normalized(key) == "profiles":
                for name, profile in node.mapping().items():
                    profiles[name] = _read_profile(profile, os.path.dirname(path))
            else:
                raise node.error("expected 'default: NAME' or 'profiles:'")
    except ValueError as error:
        raise ValueError(f"{path!r}, {error}") from None
    return default, profiles


def saved(name: str) -> Settings:
    """An empty name stands for the default profile, of which there may be none."""
    default, profiles = _read_file(path := _file_path())
    if not (name := name or default):
        return {}
    if name not in profiles:
        raise ValueError(f"there is no profile {name!r} in {path!r}; choose one of 'varve profile list'")
    if "password" in profiles[name] and os.name == "posix" and os.stat(path).st_mode & 0o077:
        raise PermissionError(f"{path!r} holds a password, but other users have access to it; run chmod 600 on it")
    return profiles[name]
