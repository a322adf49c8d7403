"""`Client.from_environment` chooses the connection that the command line chooses."""
import asyncio
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import varve
from varve._environment import connection_options
from varve._waiting import block
from varve_harness import ADMIN_PASSWORD, run, wait_for
from varve_harness.identity_provider import IdentityProvider

PROFILES = """\
default: prod
profiles:
  prod:
    server: db1.invalid:9640,db2.invalid:9640
    tls_ca: ca.crt          # relative to this file
    user: alice
    password: "s3 #cret: ä"
  test:
    server: test.invalid
"""


@pytest.fixture(autouse=True)
def file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The place of the profile file, in an environment without any settings."""
    for name in [name for name in os.environ if name.startswith(("VARVE_", "XDG_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    (path := tmp_path / ".config/varve/profiles.yaml").parent.mkdir(parents=True)
    path.touch(0o600)
    return path


@pytest.fixture(scope="module")
def provider() -> Iterator[IdentityProvider]:
    with IdentityProvider() as started:
        yield started


@pytest.fixture(scope="module")
def secure(make_shared_cluster, provider: IdentityProvider):
    return make_shared_cluster(1, provider.settings, tls=True, login=True)


def command_line(*arguments: object, stdin: str | None = None) -> str:
    return run([os.environ["VARVE"], *arguments], stdin=stdin, environment=os.environ)


def set_variables(monkeypatch: pytest.MonkeyPatch, variables: dict[str, object]) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(f"VARVE_{name}", str(value))


OPTIONS = ["address", "tls", "user", "password", "password_file", "token"]


def chosen(profile: str | None = None, **given: Any) -> dict[str, Any]:
    options = connection_options(profile, **dict.fromkeys(OPTIONS) | given)
    return {name: value for name, value in options.items() if value is not None}


def logged_in_user(client: varve.Client) -> str:
    return block(client._inner._connection.call("WhoAmI")).user


def test_profiles_that_the_command_line_has_saved_log_in(secure, tmp_path: Path) -> None:
    async def topics() -> list[varve.TopicInfo]:
        async with varve.aio.Client.from_environment("by-certificate", timeout=30) as client:
            return await client.list_topics()

    pair, common = secure.authority.client("admin"), ["--server", secure.servers, "--tls-ca", secure.authority.cert]
    (tmp_path / "password").write_text(f"\ufeff{ADMIN_PASSWORD}\r\nignored\r\n")
    command_line("profile", "set", "prod", *common, "--user", "admin", "--password-file", tmp_path / "password")
    command_line("profile", "set", "by-certificate", *common, "--tls-cert", pair.cert, "--tls-key", pair.key)
    command_line("profile", "use", "prod")
    with varve.Client.from_environment() as client:
        assert "admin" in logged_in_user(client)
    assert asyncio.run(topics()) == []
    with pytest.raises(varve.AccessError):
        varve.Client(secure.servers, tls=varve.Tls(secure.authority.cert))


@pytest.mark.parametrize("password", ["a\\b \"c\" 'd' #e: f", " ä€😀\xa0\x85\t\x7f\u2028 ", "null"])
def test_any_password_that_the_command_line_has_saved_comes_back(password: str) -> None:
    command_line("profile", "set", "null", "--server", "db.invalid", "--tls", "--user", "ann", "--password-stdin",
                 stdin=password)
    command_line("profile", "set", "empty")
    assert chosen("null") == {"address": "db.invalid", "tls": varve.Tls(), "user": "ann", "password": password}
    assert chosen("empty") == {"address": "localhost:9640"}


def test_a_token_file_is_followed(secure, provider: IdentityProvider, monkeypatch: pytest.MonkeyPatch, tmp_path: Path,
                                  caplog: pytest.LogCaptureFixture) -> None:
    (path := tmp_path / "token").write_text(provider.token() + "\r\n")
    set_variables(monkeypatch, {"SERVER": secure.servers, "TLS_CA": secure.authority.cert, "TOKEN_FILE": path})
    with varve.Client.from_environment() as client:
        path.unlink()
        wait_for(lambda: "ann" in logged_in_user(client) and "previous token" in caplog.text, "the warning")
        path.write_text(provider.token(sub="ben"))
        wait_for(lambda: "ben" in logged_in_user(client), "the new token")


@pytest.mark.parametrize(("variables", "given", "expected"), [
    ({}, {}, {}),
    ({"SERVER": "env.invalid\r\n"}, {}, {"address": "env.invalid", "tls": None, "user": None, "password": None}),
    ({}, {"address": ["a:1", "b:2"]}, {"address": "a:1,b:2", "tls": None, "user": None, "password": None}),
    ({"SERVER": "env.invalid", "PROFILE": "prod"}, {}, {"address": "env.invalid"}),
    ({"PASSWORD": "new"}, {}, {"password": "new"}),
    ({"USER": "bob", "PASSWORD": "his"}, {}, {"user": "bob", "password": "his"}),
    ({"USER": "bob", "PASSWORD": "his"}, {"user": "eve"}, {"user": "eve", "password": "his"}),
    ({"SERVER": "env.invalid", "USER": "bob", "PASSWORD": "his", "OIDC_SCOPE": "x"}, {"profile": "prod"}, {}),
    ({"PASSWORD": "his"}, {"profile": "test", "user": "bob"},
     {"address": "test.invalid", "tls": None, "user": "bob", "password": "his"}),
    ({"OIDC_ISSUER": "https://id.invalid"}, {"token": "t"}, {"user": None, "password": None, "token": "t"}),
    ({"TLS_CA": "/a", "TLS_CLIENT_CERT": "/c", "TLS_CLIENT_KEY": "/k", "TLS_SERVER_NAME": "n", "TLS_KEY": "/broker"},
     {}, {"tls": varve.Tls("/a", "/c", "/k", "n"), "user": None, "password": None}),
    ({"TLS": "ON", "PROFILE": "test"}, {},
     {"address": "test.invalid", "tls": varve.Tls(), "user": None, "password": None}),
])
def test_options_override_variables_which_override_the_profile(file: Path, monkeypatch: pytest.MonkeyPatch,
                                                               variables: dict[str, object], given: dict[str, Any],
                                                               expected: dict[str, Any]) -> None:
    file.write_text(PROFILES)
    set_variables(monkeypatch, variables)
    default = {"address": "db1.invalid:9640,db2.invalid:9640", "tls": varve.Tls(str(file.parent / "ca.crt")),
               "user": "alice", "password": "s3 #cret: ä"}
    assert chosen(**given) == {name: value for name, value in (default | expected).items() if value is not None}


@pytest.mark.parametrize(("variables", "cause"), [
    ({"OIDC_ISSUER": "https://id.invalid"}, "VARVE_OIDC_ISSUER"),
    ({"TLS": "maybe"}, "VARVE_TLS must be true or false"),
    ({"USER": "bob"}, "no password for user 'bob'"),
    ({"USER": "bob:his"}, "colon"),
    ({"SERVER": "localhost", "PASSWORD": "his"}, "no user"),
    ({"SERVER": "localhost", "USER": "bob", "PASSWORD_FILE": "-"}, "standard input"),
    ({"USER": "bob", "TOKEN_FILE": "token"}, "exclude each other"),
    ({"TOKEN_FILE": "eyJhbGci"}, "not the token itself"),
    ({"PROFILE": "stage"}, "no profile 'stage'"),
])
def test_settings_that_cannot_work_are_refused(file: Path, monkeypatch: pytest.MonkeyPatch,
                                               variables: dict[str, object], cause: str) -> None:
    file.write_text(PROFILES)
    set_variables(monkeypatch, variables)
    with pytest.raises(ValueError, match=cause):
        varve.Client.from_environment()


def test_a_password_that_other_users_can_read_is_refused(file: Path) -> None:
    file.write_text(PROFILES)
    file.chmod(0o644)
    with pytest.raises(PermissionError, match="chmod 600"):
        chosen()
    assert chosen("test") == {"address": "test.invalid"}


@pytest.mark.parametrize("content", [
    PROFILES.replace("\n", "\r\n").encode("utf-8-sig"),
    PROFILES.rstrip().encode(),
    ("# mine\n---\n" + PROFILES.replace("\n", " \t\n\n") + "...\n").encode(),
    PROFILES.replace("  ", "    ").replace("user: ", "user :\t").encode(),
    PROFILES.replace("tls_ca", "TLS-CA").replace("profiles", "Profiles").replace('"', "'").encode(),
    PROFILES.replace("  prod:", '  "prod":  # mine').replace("ä", r"\xe4").replace("test:", "x: {}\n  test:").encode(),
    (PROFILES + '  other: {server: "other.invalid:9640", tls: yes}\n').encode(),
    (PROFILES.replace("default: prod", "default: same").replace("prod:", "prod: &it") + "  same: *it\n").encode(),
    PROFILES.replace("user: alice", "user: >-\n      alice").encode(),
], ids=["Notepad", "no last newline", "markers and blanks", "spacing", "letter case", "quotes", "one line", "anchor",
        "folded"])
def test_a_file_as_people_save_it_gives_the_same_connection(file: Path, content: bytes) -> None:
    file.write_text(PROFILES)
    expected = chosen()
    file.write_bytes(content)
    assert chosen() == expected and "db1.invalid" in command_line("profile", "list")


@pytest.mark.parametrize("password", ["no", "0123", "1e3", "0x1F", "1_000", "12:30", "2020-01-01", "=", "<<", "'null'"])
def test_a_password_that_looks_like_another_type_stays_its_text(file: Path, password: str) -> None:
    file.write_text(PROFILES.replace('"s3 #cret: ä"', password))
    assert chosen()["password"] == password.strip("'")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "latin-1"])
def test_a_file_in_another_encoding_is_refused(file: Path, encoding: str) -> None:
    file.write_text(PROFILES, encoding=encoding)
    with pytest.raises(ValueError, match=r"line \d+: .*save it as UTF-8"):
        chosen()


def test_a_second_document_is_refused(file: Path) -> None:
    profiles = "---\nprofiles:\n  prod:\n    server: db.invalid\n"
    file.write_text(profiles * 2)
    with pytest.raises(ValueError, match="line 6: a second YAML document"):
        chosen("prod")


@pytest.mark.parametrize(("line", "cause"), [
    ("\tuser: alice", "indent with spaces"),
    ("     user: alice", "indent with spaces"),
    ("   user: alice", "indent with spaces"),
    ("    password: null", "must be a text"),
    ("    password: [secret]", "must be a text"),
    ("    password: !secret word", "must be a text"),
    ("    password: *secret", "double quotes"),
    ("    [secret]: word", "key: value"),
    ("    server: secret", "twice"),
    ("    pasword: secret", "unknown key"),
    ("    password:secret", "not valid YAML"),
    ("    password: !secret", "double quotes"),
    ("    password: a: secret", "double quotes"),
    ('    password: "secret', "double quotes"),
    ("    password: #secret", "must be a text"),
    (r'    password_file: "C:\secret"', "backslash"),
    ("    tls: secret", "true or false"),
    ("server: secret", "profiles:"),
])
def test_a_wrong_line_is_named_but_not_shown(file: Path, line: str, cause: str) -> None:
    file.write_text(f"profiles:\n  prod:\n    server: db.invalid\n{line}\n")
    with pytest.raises(ValueError, match=f"profiles.yaml', line 4: .*{cause}") as raised:
        chosen("prod")
    assert "secret" not in str(raised.value).replace("client_secret_file", "").split("line 4")[1]
