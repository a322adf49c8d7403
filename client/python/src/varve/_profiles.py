"""Reads the connection settings that the command line takes from the environment and from its profile file."""

import os
from typing import Any, TypeAlias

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
_NULLS = {"", "~", "null", "Null", "NULL"}
# PyYAML refuses these characters or takes them for line ends, but the command line saves and reads them as they are.
# So they pass through the parser as characters of Unicode's last private area.
_DISGUISE = {code: 0x100000 + code for code in (*range(0x20), *range(0x7F, 0xA0), 0x2028, 0x2029, 0xFFFE, 0xFFFF)
             if chr(code) not in "\t\n\r"}
_REVEAL = {disguised: code for code, disguised in _DISGUISE.items()}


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


def _normalized(key: Any) -> str:
    return str(key.value).lower().replace("-", "_")


def _bad_line(node: Any, problem: str) -> ValueError:
    """No error quotes the line, because it may hold a password."""
    return ValueError(f"line {node.start_mark.line + 1}: {problem}")


def _parse(text: str) -> Any:
    """Returns YAML's nodes and not Python's values, so that a password such as `no` or `0123` stays that text."""
    try:
        import yaml  # type: ignore[import]  # Most programs read no profile, and need not pay for this import.
    except ImportError as error:
        raise ImportError("reading a profile needs the package PyYAML, which Debian calls python3-yaml") from error
    loader = getattr(yaml, "CBaseLoader", yaml.BaseLoader)  # Only the one in C takes a tab between words.
    try:
        documents = [each for each in yaml.compose_all(text.translate(_DISGUISE), loader) if not _is_null(each)]
        if len(documents) > 1:
            raise _bad_line(documents[1], "a second YAML document begins; keep only one")
        return documents[0] if documents else None
    except yaml.YAMLError as error:  # The exception holds the file's text, so it must not become a cause.
        mark = getattr(error, "problem_mark", None)
        if "while scanning" in (getattr(error, "context", None) or "") and "plain scalar" not in error.context:
            mark = error.context_mark or mark  # The scanner may have read far beyond the mistake.
    raise ValueError(f"{f'line {mark.line + 1}: ' if mark else ''}this is not valid YAML; indent with spaces, put "
                     "values with punctuation in double quotes, and write a backslash in them twice")


def _is_null(node: Any) -> bool:
    return node is None or (node.id == "scalar" and not node.style and node.value in _NULLS)


def _text(node: Any) -> str:
    """Returns "" for anything but a text. YAML reads "!x y" as a tag and the value "y"."""
    is_text = node.id == "scalar" and not _is_null(node) and node.tag.endswith(":str")
    return node.value.translate(_REVEAL) if is_text else ""


def _entries(node: Any) -> list[tuple[Any, Any]]:
    """Returns the keys and values of a mapping, which may also be left empty."""
    if _is_null(node):
        return []
    if node.id != "mapping":
        raise _bad_line(node, "expected lines of 'key: value'")
    seen = set()
    for key, _ in node.value:
        if key.id != "scalar":
            raise _bad_line(key, "expected lines of 'key: value'")
        if key.value in seen:
            raise _bad_line(key, "this key appears twice")
        seen.add(key.value)
    return node.value


def _read_profile(profile: Any, directory: str) -> Settings:
    settings = {}
    for written, value in _entries(profile):
        key, text = _normalized(written), _text(value)
        if key not in _KEYS:
            raise _bad_line(written, f"unknown key; a profile has {', '.join(_KEYS)}")
        if key == "tls":
            if text.lower() not in {"y", "n", *_TRUE, *_FALSE}:
                raise _bad_line(written, "tls must be true or false")
            if text.lower() in {"n", *_FALSE}:
                continue
        elif not text:
            raise _bad_line(written, f"{key} must be a text; put it in double quotes")
        elif key in _PATH_KEYS:
            text = variable("HOME") + text[1:] if text.startswith("~/") else os.path.join(directory, text)
        settings[key] = text
    return settings


def _read_file(path: str) -> tuple[str, dict[str, Settings]]:
    """Returns the name of the default profile, which may be empty, and all profiles."""
    default, profiles = "", {}
    text = read_text(path) if os.path.exists(path) else ""
    try:
        for key, value in _entries(_parse(text) if text else None):
            if _normalized(key) == "default" and value.id == "scalar":
                default = _text(value)
            elif _normalized(key) == "profiles":
                for name, profile in _entries(value):
                    profiles[name.value.translate(_REVEAL)] = _read_profile(profile, os.path.dirname(path))
            else:
                raise _bad_line(key, "expected 'default: NAME' or 'profiles:'")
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
