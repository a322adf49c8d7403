"""Client::FromEnvironment finds the same servers, TLS files and login as the command line."""
import pathlib
from collections.abc import Callable

import pytest
from user_shell import CANARY, Shell
from varve_harness import Cluster, program, wait_for

PROFILES = """default: usual
profiles:
  usual:
    server: {servers}
    tls_ca: tls/ca.crt
    user: admin
    password_file: admin-password
  other:
    server: {servers}
    tls_ca: tls/ca.crt
    user: bob
"""


def user_of(shell: Shell, arguments: str = "") -> str:
    """The user who has logged in, or the error."""
    return str(shell.attempt(arguments, executable=program("ENVIRONMENT_CLIENT")).stdout)


@pytest.fixture(scope="module")
def secured(make_shared_cluster: Callable[..., Cluster]) -> Cluster:
    cluster = make_shared_cluster(1, start=False)
    tls = cluster.directory / "tls"
    Shell(cluster.directory).run("tls init 127.0.0.1")
    cluster.require_login(CANARY + "admin")
    cluster.configure({"tls.cert": tls / "127.0.0.1.crt", "tls.key": tls / "127.0.0.1.key", "tls.ca": tls / "ca.crt"})
    cluster.start()
    (cluster.directory / "profiles.yaml").write_text(PROFILES.format(servers=cluster.servers))
    admin = Shell(cluster.directory, VARVE_PROFILES_FILE="profiles.yaml")
    wait_for(lambda: admin.attempt("whoami").returncode == 0, "a login")
    admin.run("user create bob --password-stdin", stdin=CANARY + "bob")
    return cluster


def test_precedence(secured: Cluster) -> None:
    home = Shell(secured.directory, VARVE_PROFILES_FILE="profiles.yaml")
    bob = home.having(VARVE_USER="bob", VARVE_PASSWORD=CANARY + "bob\r")
    for shell, profile, user in [
            (home, "", "admin"), (bob, "", "bob"), (bob, "usual", "admin"),
            (bob.having(VARVE_SERVER=f" {secured.servers},{secured.servers}\r", VARVE_TLS_CA="tls/ca.crt"), "", "bob"),
            (home.having(VARVE_PROFILE="other", VARVE_PASSWORD=CANARY + "bob"), "", "bob")]:
        assert user_of(shell, profile) == user
        assert shell.json("whoami" + (f" --profile {profile}" if profile else ""))["user"] == user
    # The default profile's password does not go to a server that a variable names.
    assert user_of(home.having(VARVE_SERVER=secured.servers, VARVE_TLS_CA="tls/ca.crt")).startswith("UNAUTHENTICATED")


def test_the_options_name_the_server_if_nothing_else_does(secured: Cluster) -> None:
    shell = Shell(secured.directory, VARVE_TLS_CA="tls/ca.crt", VARVE_USER="admin",
                  VARVE_PASSWORD_FILE="admin-password")
    assert user_of(shell, f"'' {secured.servers}") == "admin"


@pytest.mark.parametrize(("encoding", "line_end"), [("utf-8-sig", "\r\n"), ("utf-8", "\r")])
def test_files_as_editors_save_them(secured: Cluster, encoding: str, line_end: str) -> None:
    text = PROFILES.format(servers=secured.servers).replace("tls_ca", "TLS-CA").replace("admin-password", "saved")
    (secured.directory / "saved.yaml").write_text(text, encoding, newline=line_end)
    (secured.directory / "saved").write_text(CANARY + "admin\n", "utf-8-sig", newline="\r\n")
    assert user_of(Shell(secured.directory, VARVE_PROFILES_FILE="saved.yaml")) == "admin"


@pytest.mark.parametrize(("variables", "text", "words"), [
    ({"VARVE_TLS": "maybe"}, "", "VARVE_TLS"),
    ({"VARVE_SERVER": "https://127.0.0.1:1"}, "", "is a URL"),
    ({"VARVE_USER": "bob"}, "", "no password"),
    ({"VARVE_PASSWORD": CANARY}, "", "no user"),
    ({"VARVE_SERVER": "127.0.0.1:1", "VARVE_USER": "bob", "VARVE_PASSWORD_FILE": "missing"}, "", "cannot open missing"),
    ({"VARVE_PROFILE": "b"}, "", 'no profile "b"'),
    ({}, f"profiles:\n  a:\n    pasword: {CANARY}\n", "p.yaml: line 3"),
    ({}, f'profiles:\n  a:\n    password: "{CANARY}\n    user: bob\n', "not valid YAML"),
    ({"VARVE_PROFILE": "a"}, f"profiles:\n  a:\n    user: bob\n    password: {CANARY}\n", "chmod 600")])
def test_mistakes(tmp_path: pathlib.Path, variables: dict[str, str], text: str, words: str) -> None:
    (tmp_path / "p.yaml").write_text(text)
    (tmp_path / "p.yaml").chmod(0o644)
    error = user_of(Shell(tmp_path, VARVE_PROFILES_FILE="p.yaml", **variables))
    assert error.startswith("INVALID_CONFIG") and words in error
