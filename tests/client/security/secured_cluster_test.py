"""The command line against three secured brokers, whose certificates come from `varve tls init`."""
import contextlib
import itertools
import os
import pathlib
import pty
import threading
import unittest

from user_shell import (
    CANARY,
    VARVE,
    Authority,
    Broker,
    Cluster,
    Shell,
    main,
    reserved_ports,
    scratch_directory,
    wait_until,
)

BUILD = pathlib.Path(VARVE).parents[2]
# A command that retried until its deadline would exceed the test's own.
PATIENT = " --timeout 10m"


class SecuredCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = Cluster(cls.addClassCleanup)
        tls = cluster.directory / "tls"
        Shell(cluster.directory).run("tls init 127.0.0.1")
        cluster.password_file.write_text(CANARY + "admin\n")
        cluster.configure({"tls.cert": tls / "127.0.0.1.crt", "tls.key": tls / "127.0.0.1.key",
                           "tls.ca": tls / "ca.crt", "security.authentication": "required", "log.level": "debug",
                           "security.admin_password_file": cluster.password_file})
        for broker, port in zip(cluster.brokers, reserved_ports(3), strict=True):
            broker.settings["kafka.address"] = f"127.0.0.1:{port}"
        cluster.start()
        cls.addresses = [broker.address() for broker in cluster.brokers]
        cls.nobody = Shell(cluster.directory, VARVE_SERVER=",".join(cls.addresses), VARVE_TLS_CA="tls/ca.crt")
        cls.admin = cls.await_login("admin", CANARY + "admin")

    @classmethod
    def await_login(cls, user, password):
        shell = cls.nobody.having(VARVE_USER=user, VARVE_PASSWORD=password)
        for address in cls.addresses:
            wait_until("a login", lambda address=address: shell.attempt("whoami -s " + address).returncode == 0)
        return shell

    def logs(self):
        return "".join(broker.log() for broker in self.cluster.brokers)

    def tearDown(self):
        self.assertNotIn(CANARY, self.logs())

    def create_user(self, name, *rights):
        """The user comes last, so a broker that knows it knows its rights too."""
        for right in rights:
            self.admin.run(f"acl allow {name} {right}")
        self.admin.run(f"user create {name} --password-stdin", stdin=CANARY + name + "\n")
        return self.await_login(name, CANARY + name)

    def await_audit(self, *words):
        wait_until(f"an audit line with {words}",
                   lambda: any(all(word in line for word in ("audit", *words)) for line in self.logs().splitlines()))

    def follow(self, shell, topic, options=""):
        """A consumer that has read a record, and another broker than the one that serves it."""
        self.admin.run(f"produce {topic} first")
        consumer = shell.start(f"consume {topic} --from start -q {options}")
        self.addCleanup(consumer.communicate)
        self.addCleanup(consumer.kill)
        self.assertEqual(consumer.stdout.readline(), "first\n")
        leader = self.admin.json("topic describe " + topic)[0]["partitions"][0]["leader_node"]
        return consumer, self.addresses[leader % 3]

    def test_rights_limit_commands_and_listings(self):
        self.admin.run("topic create shop.orders shop.secret other")
        self.admin.run("acl deny alice --topic shop.secret --all")
        alice = self.create_user("alice", "--topic-prefix shop. --group billing --transactional-id till --read --write")
        alice.run("produce shop.orders tea --transactional-id till")
        self.assertEqual(alice.run("consume shop.orders -g billing -n 1"), "tea\n")
        self.assertEqual([topic["name"] for topic in alice.json("topic list")], ["shop.orders"])
        self.assertEqual(alice.json("topic describe shop.orders")[0]["name"], "shop.orders")
        self.admin.run("consume shop.orders -g hidden -n 1")
        self.assertEqual([group["group"] for group in alice.json("group list")], ["billing"])
        for line in ("produce other x", "produce shop.secret x", "consume other", "consume shop.orders -g hidden",
                     "produce shop.orders x --transactional-id stolen", "topic delete shop.orders -y", "user list",
                     "acl allow alice --cluster --all", "quota set alice --connections 9", "doctor"):
            done = alice.attempt(line + PATIENT)
            self.assertEqual(done.returncode, 5, done)
        self.await_audit("denied", "alice", "other", "127.0.0.1")
        self.await_audit("admin", "CreateUser", "alice", "127.0.0.1")

    def test_acls_are_listed_and_deleted(self):
        def shown(line):
            return [(acl["resource"], acl["name"], acl["operation"]) for acl in self.admin.json(line)]

        self.assertIn("does not exist yet", self.admin.attempt("acl allow User:ghost --cluster --describe").stderr)
        self.admin.run("acl allow ghost --queue-prefix q. --exchange x --write --read")
        self.admin.run("acl allow ghost --topic never --read --dry-run")
        self.assertEqual(len(shown("acl list ghost")), 5)
        self.assertEqual(shown("acl list ghost --queue q.jobs"), [])
        self.assertEqual(shown("acl list ghost --queue q.jobs --read --matching"), [("queue", "q.", "read")])
        for options in (" --dry-run", ""):
            self.assertEqual(shown("acl delete ghost --exchange x --read" + options), [("exchange", "x", "read")])
        self.admin.fails("acl delete ghost --exchange x --read", 3, "nothing was deleted")
        self.admin.fails("acl delete ghost", 2, "--yes")
        self.assertEqual(len(shown("acl delete ghost --yes")), 4)

    def test_users_and_quotas(self):
        self.create_user("bob", "--topic t --read")
        self.admin.fails("user create bob --no-password", 4, "bob")
        self.assertEqual(len(self.admin.json("user create bob --no-password --if-not-exists")[0]["passwords"]), 1)
        self.assertTrue(self.admin.json("user alter bob --super-user")[0]["super_user"])
        self.admin.run("quota set bob --produce-rate 1MiB/s --connections 5")
        self.admin.run("quota set bob --connections 0 --consume-rate 2MB")
        self.admin.run("quota set bob --connections 7 --dry-run")
        self.admin.run("quota delete bob --dry-run")
        self.assertEqual(self.admin.json("quota list bob"), [{
            "user": "bob", "produce_bytes_per_second": 1 << 20, "consume_bytes_per_second": 2000000,
            "connections": None}])
        self.admin.run("quota delete bob")
        self.admin.fails("quota delete bob", 3, "no quota")
        self.admin.run("user delete bob --dry-run")
        self.admin.run("user delete bob --yes")
        self.assertEqual(self.admin.json("acl list bob"), [])
        self.admin.fails("user list bob", 3, "does not exist")
        self.admin.fails("user delete admin --yes", 4, "super user")

    def test_a_wrong_password_and_an_unknown_user_look_alike(self):
        wrong, unknown = (self.nobody.having(VARVE_USER=user, VARVE_PASSWORD=CANARY).attempt("topic list" + PATIENT)
                          for user in ("admin", "mallory"))
        self.assertEqual((wrong.returncode, wrong.stderr), (5, unknown.stderr))
        self.await_audit("login", "mallory", "127.0.0.1")
        for line in ("produce t x", "consume t", "consume t -g g", "produce t x --transactional-id x", "doctor"):
            done = self.nobody.having(VARVE_USER="guess " + line, VARVE_PASSWORD=CANARY).attempt(line + PATIENT)
            self.assertTrue(done.returncode == 5 and "the user name or the password is wrong" in done.stderr, done)
        self.nobody.fails("topic list" + PATIENT, 5, "")

    def test_tls_mistakes_name_their_cause(self):
        self.admin.run("tls init 127.0.0.1 --dir foreign")
        self.admin.run("tls add-user admin --dir foreign")
        foreign = self.admin.having(VARVE_TLS_CA="foreign/ca.crt")
        for line in ("topic list", "topic create x", "produce t x", "consume t", "consume t -g g", "doctor",
                     "produce t x --transactional-id x"):
            done = foreign.attempt(line + PATIENT)
            self.assertTrue(done.returncode == 5 and "signed by an unknown CA" in done.stderr, done)
        self.admin.fails("whoami --tls-server-name db9" + PATIENT, 5, 'for 127.0.0.1, not for the host name "db9"')
        self.admin.fails(f"whoami -s localhost:{self.cluster.brokers[0].ports['grpc']}", 5, "not for the host name")
        self.admin.having(VARVE_TLS_CA="").fails("whoami" + PATIENT, 5, "requires TLS")
        self.nobody.fails("whoami --tls-cert foreign/user-admin.crt --tls-key foreign/user-admin.key" + PATIENT, 5,
                          "CA that the broker does not trust")

    def test_one_bad_bootstrap_broker_is_skipped(self):
        stranger = Broker(self.cluster.directory, 9)
        del stranger.settings["peer.address"]
        stranger.use_tls(self.cluster.authority, self.cluster.authority.broker())
        stranger.start()
        self.addCleanup(stranger.kill)
        stranger.await_ready()
        self.admin.fails("whoami -s " + stranger.address(), 5, "unknown CA")
        servers = f" -s {stranger.address()},{self.addresses[0]}"
        for line in ("topic create skip", "produce skip x --transactional-id skip", "consume skip -g skip -n 1"):
            self.admin.run(line + servers)

    def test_a_certificate_logs_in(self):
        self.admin.run("user create carol --no-password -s " + self.addresses[0])
        self.admin.run("tls add-user carol")
        login = self.admin.json("whoami --tls-cert tls/user-carol.crt --tls-key tls/user-carol.key")
        self.assertEqual((login["user"], login["method"]), ("carol", "certificate"))

    def test_profiles_and_password_sources(self):
        password = CANARY + ' "#: ü\\ '
        self.admin.run("user create dave --password-stdin", stdin="\ufeff" + password + "\r\n")
        self.await_login("dave", password)
        home = Shell(self.cluster.directory, VARVE_PROFILES_FILE="dave/profiles.yaml")
        home.run(f"profile set p -s {self.addresses[0]} --tls-ca tls/ca.crt --user dave --password-stdin", password)
        home.run("profile use p")
        self.assertEqual(home.json("whoami")["user"], "dave")
        self.assertEqual(home.json("whoami --user admin --password-file admin-password")["user"], "admin")
        self.assertEqual(home.having(**self.admin.variables).json("whoami --profile p")["user"], "dave")
        home.fails("whoami --user admin", 2, "no password")
        home.fails("whoami --tls-ca tls/ca.crt -s " + self.addresses[1], 5, "")

        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        process = self.nobody.start("whoami --user dave", stdin=terminal)
        self.assertEqual(process.stderr.read(18), "Password of dave: ")
        os.write(keyboard, password.encode() + b"\n")
        self.assertIn("dave", process.communicate(timeout=60)[0])
        os.set_blocking(keyboard, False)
        self.assertRaises(BlockingIOError, os.read, keyboard, 100)  # nothing was echoed

    def test_a_password_rotates_under_load_without_a_failed_request(self):
        self.admin.run("topic create rotation -p 3")
        old = self.create_user("erin", "--topic rotation --read --write")
        current, results, stop = [old], [], threading.Event()

        def load():
            while not stop.is_set():
                results.append(current[0].attempt(f"produce rotation {len(results)}"))

        def await_requests():
            wanted = len(results) + 3
            wait_until("more requests", lambda: len(results) >= wanted, 60)

        thread = threading.Thread(target=load)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stop.set)
        await_requests()
        self.assertEqual(len(old.json("user add-password erin --password-stdin", CANARY + "2")[0]["passwords"]), 2)
        await_requests()
        current[0] = new = self.await_login("erin", CANARY + "2")
        await_requests()
        stream = new.start("produce rotation -q")
        self.addCleanup(stream.kill)
        print("before", file=stream.stdin, flush=True)
        wait_until("an open stream", lambda: "before" in new.run("consume rotation -e"))
        preview = self.admin.json("user remove-password erin --old --dry-run")
        self.assertEqual(self.admin.json("user remove-password erin --old"), preview)
        await_requests()
        self.assertEqual((stream.communicate("after\n", timeout=60)[1], stream.returncode), ("", 0))
        stop.set()
        thread.join()
        self.assertEqual([done for done in results if done.returncode != 0], [])
        self.assertEqual(sorted(new.run("consume rotation -e").split()),
                         sorted(["before", "after", *map(str, range(len(results)))]))
        old.fails("whoami", 5, "the user name or the password is wrong")

    def test_a_running_client_switches_to_a_new_password(self):
        def answer(line):
            print(line, file=client.stdin, flush=True)
            return client.stdout.readline()

        self.admin.run("topic create fred")
        old = self.create_user("fred", "--topic fred --group fred --read --write")
        client = self.nobody.start(self.addresses[0] + " tls/ca.crt fred", BUILD / "tests/client/varve_rotating_client")
        self.addCleanup(client.kill)
        self.assertEqual(answer(CANARY + "fred\nfirst"), "first OK\n")
        self.admin.run("user add-password fred --password-stdin", CANARY + "2")
        self.await_login("fred", CANARY + "2")
        self.assertEqual(answer("password " + CANARY + "2"), "OK\n")
        removal = self.admin.start("user remove-password fred --old")
        numbers = itertools.count()
        for address in self.addresses:
            while removal.poll() is None or old.attempt("whoami -s " + address).returncode == 0:
                number = next(numbers)
                self.assertEqual(answer(number), f"{number} OK\n")
        removal.communicate()
        self.assertEqual(answer("last"), "last OK\n")
        self.assertEqual((client.communicate(timeout=60)[0], client.returncode), ("", 0))

    def test_a_removal_ends_an_open_consumer_on_another_broker(self):
        for user, options, removal, cause in (("u1", "", "user delete u1 --yes", "has been removed"),
                                              ("u2", "", "acl delete u2 --topic u2", "read on topic"),
                                              ("u3", "", "user set-password u3 --password-stdin", "has been removed"),
                                              ("u4", "-g u4", "acl delete u4 --group u4", "read on group")):
            with self.subTest(removal):
                self.admin.run("topic create " + user)
                shell = self.create_user(user, f"--topic {user} --group {user} --read")
                consumer, elsewhere = self.follow(shell, user, options)
                self.assertNotIn(CANARY.encode(), pathlib.Path(f"/proc/{consumer.pid}/cmdline").read_bytes())
                self.admin.run(removal + " -s " + elsewhere, stdin=CANARY + "other")
                self.assertEqual(consumer.wait(timeout=30), 8)  # it had printed a record
                self.assertIn(cause, consumer.stderr.read())

    def test_doctor_probes_the_kafka_ports_over_tls(self):
        with contextlib.suppress(AssertionError):
            wait_until("a healthy cluster", lambda: self.admin.attempt("doctor").returncode == 0)
        self.admin.run("doctor")

    def test_perf_and_the_example(self):
        metrics = f" --metrics https://{self.cluster.brokers[0].address('http')}/metrics"
        report = self.admin.json("perf produce --records 200" + metrics)
        self.assertEqual((report["records"], report["failed"]), (200, 0))
        self.assertIsNotNone(report["cpu"]["broker_seconds"])
        example = BUILD / "client/varve_example_secure"
        done = self.admin.attempt(self.addresses[0] + " tls/ca.crt admin frank news", program=example)
        self.assertEqual((done.returncode, done.stdout), (0, "OK\n"))
        self.assertEqual(self.admin.json("acl list frank")[0]["name"], "news")


class SingleBroker(unittest.TestCase):
    def setUp(self):
        self.directory = scratch_directory(self.addCleanup)
        self.authority = Authority(self.directory, "authority")
        self.broker = Broker(self.directory, 1)
        del self.broker.settings["peer.address"]
        self.addCleanup(self.broker.kill)
        self.shell = Shell(self.directory, VARVE_SERVER=self.broker.address(), VARVE_TLS_CA=self.authority.cert)

    def start(self):
        self.broker.start()
        self.broker.await_ready()

    def test_tls_to_a_plaintext_port(self):
        self.start()
        self.shell.fails("topic list" + PATIENT, 5, "this port speaks plaintext")

    def test_client_certificates_and_an_expired_broker(self):
        self.broker.use_tls(self.authority, self.authority.broker())
        self.broker.settings["tls.client_certificates"] = "required"
        self.start()
        self.shell.fails("topic list" + PATIENT, 5, "requires a client certificate")
        expired = self.authority.client("alice", days=-1)
        self.shell.fails(f"topic list --tls-cert {expired.cert} --tls-key {expired.key}", 5,
                         "the client certificate has expired")
        self.broker.kill()
        self.broker.use_tls(self.authority, self.authority.broker(days=-1))
        self.start()
        self.shell.fails("topic list" + PATIENT, 5, "its certificate expired on")


main()
