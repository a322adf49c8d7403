"""varve tls and varve profile, and the mistakes that are found before any broker is asked."""
import select
import socket
import unittest

from user_shell import CANARY, Shell, main, openssl, scratch_directory


class LocalTest(unittest.TestCase):
    def setUp(self):
        self.directory = scratch_directory(self.addCleanup)
        self.shell = Shell(self.directory)

    def mode(self, name):
        return (self.directory / name).stat().st_mode & 0o777


class Certificates(LocalTest):
    def verify(self, name, *checks):
        openssl("verify", "-x509_strict", "-CAfile", self.directory / "tls/ca.crt", *checks, self.directory / name)
        return openssl("x509", "-noout", "-subject", "-ext", "extendedKeyUsage", "-in", self.directory / name).decode()

    def contents(self):
        return {path.name: path.read_bytes() for path in (self.directory / "tls").iterdir()}

    def test_init_issues_certificates_that_openssl_accepts(self):
        made = self.shell.json("tls init 'DB1.example.com, 10.0.0.1,[::1]' db2")
        self.assertEqual([each["names"] for each in made], [[], ["db1.example.com", "10.0.0.1", "::1"], ["db2"]])
        for each in made:
            self.assertEqual((self.mode(each["key"]), self.mode(each["certificate"])), (0o600, 0o644))
        for check in (("-verify_hostname", "db1.example.com"), ("-verify_ip", "10.0.0.1"), ("-verify_ip", "::1"),
                      ("-purpose", "sslserver"), ("-purpose", "sslclient")):
            self.assertIn("OU = varve-broker", self.verify("tls/db1.example.com.crt", *check))

    def test_a_user_certificate_is_not_a_brokers_whatever_its_name(self):
        self.shell.run("tls init db1")
        made = self.shell.json("tls add-user '../x/OU=varve-broker' --days 36500")[0]
        self.assertEqual(made["certificate"], "tls/user-.._x_OU_varve-broker.crt")
        shown = self.verify(made["certificate"], "-purpose", "sslclient")
        self.assertTrue(shown.startswith("subject=CN = "), shown)
        self.assertNotIn("Server", shown)
        ends = {openssl("x509", "-noout", "-enddate", "-in", self.directory / name)
                for name in (made["certificate"], "tls/ca.crt")}
        self.assertEqual(len(ends), 1)

    def test_nothing_is_overwritten(self):
        self.shell.run("tls init db1")
        before = self.contents()
        self.shell.fails("tls init db2", 4, "ca.crt exists already")
        self.shell.fails("tls add-broker db2 db1", 4, "--out")
        self.shell.run("tls add-broker db2 --dry-run")
        self.shell.run("tls add-broker db1 --out renewed")
        self.assertEqual(self.contents(), before)
        self.verify("renewed/db1.crt", "-verify_hostname", "db1")

    def test_bad_names_write_nothing(self):
        for hosts in ("db1:9640", "https://db1", "db1,", "10.0.0.256", "db1,DNS:other", "bücher.example"):
            self.shell.fails("tls init good " + hosts, 2, "neither a host name nor an IP address")
        self.shell.fails("tls init 0.0.0.0", 2, "cannot connect")
        self.shell.fails("tls init ca", 2, "two certificates")
        self.shell.fails("tls add-user alice", 1, "varve tls init")
        self.assertEqual(list(self.directory.iterdir()), [])


class Profiles(LocalTest):
    FILE = ".config/varve/profiles.yaml"

    def test_set_merges_and_keeps_the_password_private(self):
        self.shell.run("profile set a -s one:1 --user alice --password-stdin", stdin=CANARY + ' "#: ü\r\n')
        self.shell.run("profile set a --tls")
        self.shell.run("profile use a")
        self.assertEqual(self.mode(self.FILE), 0o600)
        [saved] = self.shell.json("profile list")
        self.assertEqual([saved[key] for key in ("server", "user", "tls", "default", "password_saved")],
                         ["one:1", "alice", True, True, True])
        self.shell.run("profile set a --user bob")
        self.assertFalse(self.shell.json("profile list")[0]["password_saved"])
        self.shell.run("profile delete a --dry-run")
        self.shell.run("profile delete a")
        self.shell.fails("profile use a", 2, "no profile")

    def test_the_file_may_be_saved_on_windows(self):
        text = "Default: a\r\nprofiles:\r\n  a:\r\n    Server: one:1 \r\n    tls-ca: ca.crt # ours\r\n    TLS: Yes"
        path = self.directory / "p.yaml"
        for encoding in ("utf-8", "utf-8-sig", "utf-16"):
            path.write_bytes(text.encode(encoding))
            [saved] = self.shell.having(VARVE_PROFILES_FILE=path).json("profile list")
            self.assertEqual((saved["default"], saved["server"], saved["tls_ca"]),
                             (True, "one:1", str(self.directory / "ca.crt")))

    def test_a_broken_file_is_named_by_line_and_left_alone(self):
        path = self.directory / "p.yaml"
        shell = self.shell.having(VARVE_PROFILES_FILE=path)
        for line in ("pasword: %s", "password: #%s", "password: !%s x", "password: [%s]", "%s: x", "password: *%s"):
            text = "profiles:\n  a:\n    " + line % CANARY + "\n"
            path.write_text(text)
            shell.fails("profile set b --user bob", 2, "p.yaml: line 3")
            self.assertEqual(path.read_text(), text)


class Mistakes(LocalTest):
    """The server is a socket that must never be contacted."""

    def setUp(self):
        super().setUp()
        self.server = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(self.server.close)
        self.port = self.server.getsockname()[1]
        self.shell = self.shell.having(VARVE_SERVER=f"127.0.0.1:{self.port}")

    def tearDown(self):
        self.assertEqual(select.select([self.server], [], [], 0)[0], [])

    def test_no_password_leaves_in_plaintext(self):
        # Linux delivers 0.0.0.0 to the socket above, but the client cannot know that.
        remote = self.shell.having(VARVE_SERVER=f"0.0.0.0:{self.port}")
        remote.having(VARVE_USER="alice", VARVE_PASSWORD=CANARY).fails("topic list", 5, "password is not sent")
        remote.fails("user create bob --password-stdin", 5, "password is not sent", stdin=CANARY)

    def test_passwords_in_the_wrong_place(self):
        self.shell.fails("topic list --password " + CANARY, 2, "VARVE_PASSWORD")
        self.shell.fails("user create bob --password=" + CANARY, 2, "--password-stdin")
        self.shell.fails("topic list --user alice:" + CANARY, 2, "colon")
        self.shell.fails("topic list --user alice", 2, "no password for user")
        self.shell.having(VARVE_PASSWORD=CANARY).fails("topic list", 2, "no user")
        self.shell.fails("user create bob", 2, "--password-stdin", stdin=CANARY)
        self.shell.fails("user create bob --password-stdin", 2, "empty", stdin="\r\n")
        self.shell.fails("user create bob --password-stdin", 2, "several lines", stdin="bob\n" + CANARY)
        self.shell.run(f"profile set blank -s 127.0.0.1:{self.port} --user bob --password-stdin", stdin="a b \r\n \n")
        self.assertIn('password: "a b "', (self.directory / Profiles.FILE).read_text())

    def test_a_profile_with_a_password_must_be_private(self):
        self.shell.run(f"profile set a -s 127.0.0.1:{self.port} --user alice --password-stdin", stdin=CANARY)
        (self.directory / Profiles.FILE).chmod(0o644)
        self.shell.fails("topic list --profile a", 1, "chmod 600")

    def test_tls_files(self):
        self.shell.run("tls init a b")
        openssl("pkey", "-in", self.directory / "tls/a.key", "-aes128", "-passout", "pass:x", "-out",
                self.directory / "locked.key")
        self.shell.fails("topic list --tls-ca nowhere", 2, "No such file")
        self.shell.fails("topic list --tls-ca tls/ca.key", 2, "no certificate in PEM format")
        self.shell.fails("topic list --tls-cert tls/a.crt", 2, "must both be given")
        self.shell.fails("topic list --tls-cert tls/a.crt --tls-key tls/b.key", 2, "does not match")
        self.shell.fails("topic list --tls-cert tls/a.crt --tls-key locked.key", 2, "is encrypted")

    def test_acls_that_would_have_no_effect(self):
        self.shell.fails("acl allow alice --read", 2, "no resource")
        self.shell.fails("acl allow alice --topic t", 2, "no operation")
        self.shell.fails("acl allow alice --topic t --group g --write", 2, "applies to --group")
        self.shell.fails("acl deny alice --topic orders,refunds --read", 2, "Repeat the option")
        self.shell.fails("acl allow alice --group g --read --write", 2, "--write applies to none")
        self.shell.fails("acl deny alice --topic 'orders.*' --read", 2, "--topic-prefix orders.")
        self.shell.fails("quota set alice", 2, "no limit")


main()
