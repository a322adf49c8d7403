"""varve tls and varve profile, and the mistakes that are found before any broker is asked."""
import select
import socket

import pytest
from user_shell import CANARY, Shell
from varve_harness import HOST, openssl

PROFILES = ".config/varve/profiles.yaml"


@pytest.fixture
def shell(tmp_path):
    return Shell(tmp_path)


@pytest.fixture
def offline(tmp_path):
    """A shell whose server is a socket that must never be contacted."""
    with socket.create_server((HOST, 0)) as server:
        shell = Shell(tmp_path, VARVE_SERVER=f"{HOST}:{server.getsockname()[1]}")
        shell.port = server.getsockname()[1]
        yield shell
        assert select.select([server], [], [], 0)[0] == []


def mode(shell, name):
    return (shell.directory / name).stat().st_mode & 0o777


def verify(shell, name, *checks):
    openssl("verify", "-x509_strict", "-CAfile", shell.directory / "tls/ca.crt", *checks, shell.directory / name)
    return openssl("x509", "-noout", "-subject", "-nameopt", "oneline", "-ext", "extendedKeyUsage",
                   "-in", shell.directory / name).decode()


def contents(shell):
    return {path.name: path.read_bytes() for path in (shell.directory / "tls").iterdir()}


def test_init_issues_certificates_that_openssl_accepts(shell):
    made = shell.json("tls init 'DB1.example.com, 10.0.0.1,[::1]' db2")
    assert [each["names"] for each in made] == [[], ["db1.example.com", "10.0.0.1", "::1"], ["db2"]]
    for each in made:
        assert (mode(shell, each["key"]), mode(shell, each["certificate"])) == (0o600, 0o644)
    for check in (("-verify_hostname", "db1.example.com"), ("-verify_ip", "10.0.0.1"), ("-verify_ip", "::1"),
                  ("-purpose", "sslserver"), ("-purpose", "sslclient")):
        assert "OU = varve-broker" in verify(shell, "tls/db1.example.com.crt", *check)


def test_a_user_certificate_is_not_a_brokers_whatever_its_name(shell):
    shell.run("tls init db1")
    made = shell.json("tls add-user '../x/OU=varve-broker' --days 36500")[0]
    assert made["certificate"] == "tls/user-.._x_OU_varve-broker.crt"
    shown = verify(shell, made["certificate"], "-purpose", "sslclient")
    assert shown.startswith("subject=CN = "), shown
    assert "Server" not in shown
    ends = {openssl("x509", "-noout", "-enddate", "-in", shell.directory / name)
            for name in (made["certificate"], "tls/ca.crt")}
    assert len(ends) == 1


def test_nothing_is_overwritten(shell):
    shell.run("tls init db1")
    before = contents(shell)
    shell.fails("tls init db2", 4, "ca.crt exists already")
    shell.fails("tls add-broker db2 db1", 4, "--out")
    shell.run("tls add-broker db2 --dry-run")
    shell.run("tls add-broker db1 --out renewed")
    assert contents(shell) == before
    verify(shell, "renewed/db1.crt", "-verify_hostname", "db1")


def test_bad_names_write_nothing(shell):
    for hosts in ("db1:9640", "https://db1", "db1,", "10.0.0.256", "db1,DNS:other", "bücher.example"):
        shell.fails("tls init good " + hosts, 2, "neither a host name nor an IP address")
    shell.fails("tls init 0.0.0.0", 2, "cannot connect")
    shell.fails("tls init ca", 2, "two certificates")
    shell.fails("tls add-user alice", 1, "varve tls init")
    assert list(shell.directory.iterdir()) == []


def test_set_merges_and_keeps_the_password_private(shell):
    shell.run("profile set a -s one:1 --user alice --password-stdin", stdin=CANARY + ' "#: ü\r\n')
    shell.run("profile set a --tls")
    shell.run("profile use a")
    assert mode(shell, PROFILES) == 0o600
    [saved] = shell.json("profile list")
    assert [saved[key] for key in ("server", "user", "tls", "default", "password_saved")] == [
        "one:1", "alice", True, True, True]
    shell.run("profile set a --user bob")
    assert not shell.json("profile list")[0]["password_saved"]
    shell.run("profile delete a --dry-run")
    shell.run("profile delete a")
    shell.fails("profile use a", 2, "no profile")


def test_the_file_may_be_saved_on_windows(shell):
    text = "Default: a\r\nprofiles:\r\n  a:\r\n    Server: one:1 \r\n    tls-ca: ca.crt # ours\r\n    TLS: Yes"
    path = shell.directory / "p.yaml"
    for encoding in ("utf-8", "utf-8-sig"):
        path.write_bytes(text.encode(encoding))
        [saved] = shell.having(VARVE_PROFILES_FILE=path).json("profile list")
        assert (saved["default"], saved["server"], saved["tls_ca"]) == (True, "one:1", str(shell.directory / "ca.crt"))
    for encoding in ("utf-16", "utf-16-le", "utf-32"):
        path.write_bytes(text.encode(encoding))
        shell.having(VARVE_PROFILES_FILE=path).fails("profile list", 2, "p.yaml: line 1: the text is not UTF-8")


def test_a_broken_file_is_named_by_line_and_left_alone(shell):
    path = shell.directory / "p.yaml"
    shell = shell.having(VARVE_PROFILES_FILE=path)
    for line in ("pasword: %s", "password: #%s", "password: !%s x", "password: [%s]", "%s: x", "password: *%s"):
        text = "profiles:\n  a:\n    " + line % CANARY + "\n"
        path.write_text(text)
        shell.fails("profile set b --user bob", 2, "p.yaml: line 3")
        assert path.read_text() == text


def test_no_password_leaves_in_plaintext(offline):
    # Linux delivers 0.0.0.0 to the socket above, but the client cannot know that.
    remote = offline.having(VARVE_SERVER=f"0.0.0.0:{offline.port}")
    remote.having(VARVE_USER="alice", VARVE_PASSWORD=CANARY).fails("topic list", 5, "password is not sent")
    remote.fails("user create bob --password-stdin", 5, "password is not sent", stdin=CANARY)


def test_passwords_in_the_wrong_place(offline):
    offline.fails("topic list --password " + CANARY, 2, "VARVE_PASSWORD")
    offline.fails("user create bob --password=" + CANARY, 2, "--password-stdin")
    offline.fails("topic list --user alice:" + CANARY, 2, "colon")
    offline.fails("topic list --user alice", 2, "no password for user")
    offline.having(VARVE_PASSWORD=CANARY).fails("topic list", 2, "no user")
    offline.fails("user create bob", 2, "--password-stdin", stdin=CANARY)
    offline.fails("user create bob --password-stdin", 2, "empty", stdin="\r\n")
    offline.fails("user create bob --password-stdin", 2, "several lines", stdin="bob\n" + CANARY)
    offline.run(f"profile set blank -s 127.0.0.1:{offline.port} --user bob --password-stdin", stdin="a b \r\n \n")
    assert 'password: "a b "' in (offline.directory / PROFILES).read_text()


def test_a_profile_with_a_password_must_be_private(offline):
    offline.run(f"profile set a -s 127.0.0.1:{offline.port} --user alice --password-stdin", stdin=CANARY)
    (offline.directory / PROFILES).chmod(0o644)
    offline.fails("topic list --profile a", 1, "chmod 600")


def test_tls_files(offline):
    offline.run("tls init a b")
    openssl("pkey", "-in", offline.directory / "tls/a.key", "-aes128", "-passout", "pass:x", "-out",
            offline.directory / "locked.key")
    offline.fails("topic list --tls-ca nowhere", 2, "No such file")
    offline.fails("topic list --tls-ca tls/ca.key", 2, "no certificate in PEM format")
    offline.fails("topic list --tls-cert tls/a.crt", 2, "must both be given")
    offline.fails("topic list --tls-cert tls/a.crt --tls-key tls/b.key", 2, "does not match")
    offline.fails("topic list --tls-cert tls/a.crt --tls-key locked.key", 2, "is encrypted")


def test_acls_that_would_have_no_effect(offline):
    offline.fails("acl allow alice --read", 2, "no resource")
    offline.fails("acl allow alice --topic t", 2, "no operation")
    offline.fails("acl allow alice --topic t --group g --write", 2, "applies to --group")
    offline.fails("acl deny alice --topic orders,refunds --read", 2, "Repeat the option")
    offline.fails("acl allow alice --group g --read --write", 2, "--write applies to none")
    offline.fails("acl deny alice --topic 'orders.*' --read", 2, "--topic-prefix orders.")
    offline.fails("quota set alice", 2, "no limit")
