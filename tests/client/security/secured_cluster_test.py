"""The command line against three secured brokers, whose certificates come from `varve tls init`."""
import contextlib
import itertools
import os
import pathlib
import pty
import threading

import pytest
from user_shell import CANARY, Shell
from varve_harness import program, wait_for

# A command that retried until its deadline would exceed the test's own.
PATIENT = " --timeout 10m"


class Site:
    """The cluster, and shells without a login and as its administrator."""

    def __init__(self, cluster):
        self.cluster = cluster
        tls = cluster.directory / "tls"
        Shell(cluster.directory).run("tls init 127.0.0.1")
        cluster.require_login(CANARY + "admin")
        cluster.configure({"tls.cert": tls / "127.0.0.1.crt", "tls.key": tls / "127.0.0.1.key",
                           "tls.ca": tls / "ca.crt", "log.level": "debug"})
        cluster.start()
        self.addresses = [broker.grpc for broker in cluster]
        self.nobody = Shell(cluster.directory, VARVE_SERVER=cluster.servers, VARVE_TLS_CA="tls/ca.crt")
        self.admin = self.await_login("admin", CANARY + "admin")

    def await_login(self, user, password):
        shell = self.nobody.having(VARVE_USER=user, VARVE_PASSWORD=password)
        for address in self.addresses:
            wait_for(lambda address=address: shell.attempt("whoami -s " + address).returncode == 0, "a login")
        return shell

    def logs(self):
        return "".join(broker.log() for broker in self.cluster)

    def create_user(self, name, *rights):
        """The user comes last, so a broker that knows it knows its rights too."""
        for right in rights:
            self.admin.run(f"acl allow {name} {right}")
        self.admin.run(f"user create {name} --password-stdin", stdin=CANARY + name + "\n")
        return self.await_login(name, CANARY + name)

    def await_audit(self, *words):
        wait_for(lambda: any(all(word in line for word in ("audit", *words)) for line in self.logs().splitlines()),
                 f"an audit line with {words}")

    def follow(self, cleanup, shell, topic, options=""):
        """A consumer that has read a record, and another broker than the one that serves it."""
        self.admin.run(f"produce {topic} first")
        consumer = shell.start(f"consume {topic} --from start -q {options}")
        cleanup.callback(consumer.communicate)
        cleanup.callback(consumer.kill)
        assert consumer.stdout.readline() == "first\n"
        leader = self.admin.json("topic describe " + topic)[0]["partitions"][0]["leader_node"]
        return consumer, self.addresses[leader % 3]


@pytest.fixture(scope="module")
def shared_site(make_shared_cluster):
    return Site(make_shared_cluster(3, start=False))


@pytest.fixture
def site(shared_site):
    yield shared_site
    assert CANARY not in shared_site.logs()


def test_rights_limit_commands_and_listings(site):
    site.admin.run("topic create shop.orders shop.secret other")
    site.admin.run("acl deny alice --topic shop.secret --all")
    alice = site.create_user("alice", "--topic-prefix shop. --group billing --transactional-id till --read --write")
    alice.run("produce shop.orders tea --transactional-id till")
    assert alice.run("consume shop.orders -g billing -n 1") == "tea\n"
    assert [topic["name"] for topic in alice.json("topic list")] == ["shop.orders"]
    assert alice.json("topic describe shop.orders")[0]["name"] == "shop.orders"
    site.admin.run("consume shop.orders -g hidden -n 1")
    assert [group["group"] for group in alice.json("group list")] == ["billing"]
    for line in ("produce other x", "produce shop.secret x", "consume other", "consume shop.orders -g hidden",
                 "produce shop.orders x --transactional-id stolen", "topic delete shop.orders -y", "user list",
                 "acl allow alice --cluster --all", "quota set alice --connections 9", "doctor"):
        done = alice.attempt(line + PATIENT)
        assert done.returncode == 5, done
    site.await_audit("denied", "alice", "other", "127.0.0.1")
    site.await_audit("admin", "CreateUser", "alice", "127.0.0.1")


def test_acls_are_listed_and_deleted(site):
    def shown(line):
        return [(acl["resource"], acl["name"], acl["operation"]) for acl in site.admin.json(line)]

    assert "does not exist yet" in site.admin.attempt("acl allow User:ghost --cluster --describe").stderr
    assert "--no-super-user" in site.admin.attempt("acl deny admin --topic never --read --dry-run").stderr
    site.admin.run("acl allow ghost --queue-prefix q. --exchange x --write --read")
    site.admin.run("acl allow ghost --topic never --read --dry-run")
    assert len(shown("acl list ghost")) == 5
    assert shown("acl list ghost --queue q.jobs") == []
    assert shown("acl list ghost --queue q.jobs --read --matching") == [("queue", "q.", "read")]
    for options in (" --dry-run", ""):
        assert shown("acl delete ghost --exchange x --read" + options) == [("exchange", "x", "read")]
    site.admin.fails("acl delete ghost --exchange x --read", 3, "nothing was deleted")
    unconfirmed = site.admin.attempt("acl delete ghost --all-resources")
    assert unconfirmed.returncode == 2 and "--yes" in unconfirmed.stderr, unconfirmed
    assert unconfirmed.stderr.startswith("4 ACLs would be deleted:\n"), unconfirmed
    assert len(shown("acl delete ghost --all-resources --yes")) == 4


def test_users_and_quotas(site):
    site.create_user("bob", "--topic t --read")
    site.admin.fails("user create bob --no-password", 4, "bob")
    assert len(site.admin.json("user create bob --no-password --if-not-exists")[0]["passwords"]) == 1
    assert site.admin.json("user alter bob --super-user")[0]["super_user"]
    site.admin.run("quota set bob --produce-rate 1MiB/s --connections 5")
    site.admin.run("quota set bob --connections 0 --consume-rate 2MB")
    site.admin.run("quota set bob --connections 7 --dry-run")
    site.admin.run("quota delete bob --dry-run")
    assert site.admin.json("quota list bob") == [{
        "user": "bob", "produce_bytes_per_second": 1 << 20, "consume_bytes_per_second": 2000000,
        "connections": None}]
    site.admin.run("quota delete bob")
    site.admin.fails("quota delete bob", 3, "no quota")
    site.admin.run("user delete bob --dry-run")
    site.admin.run("user delete bob --yes")
    assert site.admin.json("acl list bob") == []
    site.admin.fails("user list bob", 3, "does not exist")
    site.admin.fails("user delete admin --yes", 4, "super user")


def test_a_wrong_password_and_an_unknown_user_look_alike(site):
    wrong, unknown = (site.nobody.having(VARVE_USER=user, VARVE_PASSWORD=CANARY).attempt("topic list" + PATIENT)
                      for user in ("admin", "mallory"))
    assert (wrong.returncode, wrong.stderr) == (5, unknown.stderr)
    site.await_audit("login", "mallory", "127.0.0.1")
    for line in ("produce t x", "consume t", "consume t -g g", "produce t x --transactional-id x", "doctor"):
        done = site.nobody.having(VARVE_USER="guess " + line, VARVE_PASSWORD=CANARY).attempt(line + PATIENT)
        assert done.returncode == 5 and "the user name or the password is wrong" in done.stderr, done
    site.nobody.fails("topic list" + PATIENT, 5, "")


def test_tls_mistakes_name_their_cause(site):
    site.admin.run("tls init 127.0.0.1 --dir foreign")
    site.admin.run("tls add-user admin --dir foreign")
    foreign = site.admin.having(VARVE_TLS_CA="foreign/ca.crt")
    for line in ("topic list", "topic create x", "produce t x", "consume t", "consume t -g g", "doctor",
                 "produce t x --transactional-id x"):
        done = foreign.attempt(line + PATIENT)
        assert done.returncode == 5 and "signed by an unknown CA" in done.stderr, done
    site.admin.fails("whoami --tls-server-name db9" + PATIENT, 5, 'for 127.0.0.1, not for the host name "db9"')
    site.admin.fails(f"whoami -s localhost:{site.addresses[0].split(':')[1]}", 5, "not for the host name")
    site.admin.having(VARVE_TLS_CA="").fails("whoami" + PATIENT, 5, "requires TLS")
    site.nobody.fails("whoami --tls-cert foreign/user-admin.crt --tls-key foreign/user-admin.key" + PATIENT, 5,
                      "CA that the broker does not trust")


def test_one_bad_bootstrap_broker_is_skipped(site, make_cluster):
    stranger = make_cluster(tls=True)[1]
    site.admin.fails("whoami -s " + stranger.grpc, 5, "unknown CA")
    servers = f" -s {stranger.grpc},{site.addresses[0]}"
    for line in ("topic create skip", "produce skip x --transactional-id skip", "consume skip -g skip -n 1"):
        site.admin.run(line + servers)


def test_a_certificate_logs_in(site):
    site.admin.run("user create carol --no-password -s " + site.addresses[0])
    site.admin.run("tls add-user carol")
    login = site.admin.json("whoami --tls-cert tls/user-carol.crt --tls-key tls/user-carol.key")
    assert (login["user"], login["method"]) == ("carol", "certificate")


def test_profiles_and_password_sources(site, cleanup):
    password = CANARY + ' "#: ü\\ '
    site.admin.run("user create dave --password-stdin", stdin="\ufeff" + password + "\r\n")
    site.await_login("dave", password)
    home = Shell(site.cluster.directory, VARVE_PROFILES_FILE="dave/profiles.yaml")
    home.run(f"profile set p -s {site.addresses[0]} --tls-ca tls/ca.crt --user dave --password-stdin", password)
    home.run("profile use p")
    assert home.json("whoami")["user"] == "dave"
    assert home.json("whoami --user admin --password-file admin-password")["user"] == "admin"
    assert home.having(**site.admin.variables).json("whoami --profile p")["user"] == "dave"
    home.fails("whoami --user admin", 2, "no password")
    home.fails("whoami --tls-ca tls/ca.crt -s " + site.addresses[1], 5, "")

    keyboard, terminal = pty.openpty()
    cleanup.callback(os.close, keyboard)
    cleanup.callback(os.close, terminal)
    process = site.nobody.start("whoami --user dave", stdin=terminal)
    assert process.stderr.read(18) == "Password of dave: "
    os.write(keyboard, password.encode() + b"\n")
    assert "dave" in process.communicate(timeout=60)[0]
    os.set_blocking(keyboard, False)
    pytest.raises(BlockingIOError, os.read, keyboard, 100)  # nothing was echoed


def test_a_password_rotates_under_load_without_a_failed_request(site, cleanup):
    site.admin.run("topic create rotation -p 3")
    old = site.create_user("erin", "--topic rotation --read --write")
    current, results, stop = [old], [], threading.Event()

    def load():
        while not stop.is_set():
            results.append(current[0].attempt(f"produce rotation {len(results)}"))

    def await_requests():
        wanted = len(results) + 3
        wait_for(lambda: len(results) >= wanted, "more requests", 60)

    thread = threading.Thread(target=load)
    thread.start()
    cleanup.callback(thread.join)
    cleanup.callback(stop.set)
    await_requests()
    assert len(old.json("user add-password erin --password-stdin", CANARY + "2")[0]["passwords"]) == 2
    await_requests()
    current[0] = new = site.await_login("erin", CANARY + "2")
    await_requests()
    stream = new.start("produce rotation -q")
    cleanup.callback(stream.kill)
    print("before", file=stream.stdin, flush=True)
    wait_for(lambda: "before" in new.run("consume rotation -e"), "an open stream")
    preview = site.admin.json("user remove-password erin --old --dry-run")
    assert site.admin.json("user remove-password erin --old") == preview
    await_requests()
    assert (stream.communicate("after\n", timeout=60)[1], stream.returncode) == ("", 0)
    stop.set()
    thread.join()
    assert [done for done in results if done.returncode != 0] == []
    assert sorted(new.run("consume rotation -e").split()) == sorted(["before", "after", *map(str, range(len(results)))])
    old.fails("whoami", 5, "the user name or the password is wrong")


def test_a_running_client_switches_to_a_new_password(site, cleanup):
    def answer(line):
        print(line, file=client.stdin, flush=True)
        return client.stdout.readline()

    site.admin.run("topic create fred")
    old = site.create_user("fred", "--topic fred --group fred --read --write")
    client = site.nobody.start(site.addresses[0] + " tls/ca.crt fred", program("ROTATING_CLIENT"))
    cleanup.callback(client.kill)
    assert answer(CANARY + "fred\nfirst") == "first OK\n"
    site.admin.run("user add-password fred --password-stdin", CANARY + "2")
    site.await_login("fred", CANARY + "2")
    assert answer("password " + CANARY + "2") == "OK\n"
    removal = site.admin.start("user remove-password fred --old")
    numbers = itertools.count()
    for address in site.addresses:
        while removal.poll() is None or old.attempt("whoami -s " + address).returncode == 0:
            number = next(numbers)
            assert answer(number) == f"{number} OK\n"
    removal.communicate()
    assert answer("last") == "last OK\n"
    assert (client.communicate(timeout=60)[0], client.returncode) == ("", 0)


def test_a_removal_ends_an_open_consumer_on_another_broker(site, cleanup):
    for user, options, removal, cause in (("u1", "", "user delete u1 --yes", "has been removed"),
                                          ("u2", "", "acl delete u2 --topic u2", "read on topic"),
                                          ("u3", "", "user set-password u3 --password-stdin", "has been removed"),
                                          ("u4", "-g u4", "acl delete u4 --group u4", "read on group")):
        site.admin.run("topic create " + user)
        shell = site.create_user(user, f"--topic {user} --group {user} --read")
        consumer, elsewhere = site.follow(cleanup, shell, user, options)
        assert CANARY.encode() not in pathlib.Path(f"/proc/{consumer.pid}/cmdline").read_bytes()
        site.admin.run(removal + " -s " + elsewhere, stdin=CANARY + "other")
        assert consumer.wait(timeout=30) == 8  # it had printed a record
        assert cause in consumer.stderr.read()


def test_doctor_probes_the_kafka_ports_over_tls(site):
    with contextlib.suppress(AssertionError):
        wait_for(lambda: site.admin.attempt("doctor").returncode == 0, "a healthy cluster")
    site.admin.run("doctor")


def test_perf_and_the_example(site):
    metrics = f" --metrics https://{site.cluster[1].http}/metrics"
    report = site.admin.json("perf produce --records 200" + metrics)
    assert (report["records"], report["failed"]) == (200, 0)
    assert report["cpu"]["broker_seconds"] is not None
    renamed = metrics.replace("127.0.0.1", "localhost") + " --tls-server-name 127.0.0.1"
    assert site.admin.json("perf produce --records 1" + renamed)["cpu"]["broker_seconds"] is not None
    done = site.admin.attempt(site.addresses[0] + " tls/ca.crt admin frank news", executable=program("EXAMPLE_SECURE"))
    assert (done.returncode, done.stdout) == (0, "OK\n")
    assert site.admin.json("acl list frank")[0]["name"] == "news"


def trusting(cluster):
    return Shell(cluster.directory, VARVE_SERVER=cluster.servers, VARVE_TLS_CA=cluster.authority.cert)


def test_tls_to_a_plaintext_port(cluster):
    trusting(cluster).fails("topic list" + PATIENT, 5, "this port speaks plaintext")


def test_client_certificates_and_an_expired_broker(make_cluster):
    cluster = make_cluster(1, {"tls.client_certificates": "required"}, tls=True)
    shell = trusting(cluster)
    shell.fails("topic list" + PATIENT, 5, "requires a client certificate")
    expired = cluster.authority.client("alice", days=-1)
    shell.fails(f"topic list --tls-cert {expired.cert} --tls-key {expired.key}", 5,
                     "the client certificate has expired")
    cluster[1].kill()
    cluster[1].use_tls(cluster.authority, cluster.authority.broker(days=-1))
    cluster.start()
    shell.fails("topic list" + PATIENT, 5, "its certificate expired on")
