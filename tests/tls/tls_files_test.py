"""The files of TLS: which ones a broker refuses, and what happens when they change while it runs."""
import os
import re
import shutil
import ssl
import subprocess
import time
import unittest

from tls_cluster import ADMIN_PASSWORD, Authority, Cluster, Load, basic, main, openssl, wait_until


class CheckConfig(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.addClassCleanup, size=1)
        cls.cluster.secure()
        cls.broker, cls.authority = cls.cluster.brokers[0], cls.cluster.authority

    def check(self, changes):
        return subprocess.run([*self.broker.command(**changes), "--check-config"], text=True, capture_output=True,
                              timeout=20, check=False)

    def refused(self, changes, cause):
        done = self.check(changes)
        self.assertNotEqual(done.returncode, 0, changes)
        self.assertIn(cause, done.stderr)

    def file(self, contents):
        path = self.cluster.directory / "edited.pem"
        path.write_bytes(contents)
        return path

    def test_incomplete_settings(self):
        self.refused({"tls.key": ""}, "tls.cert is set, and tls.key is not")
        self.refused({"tls.cert": "", "tls.key": ""}, "tls.ca is set")
        self.refused({"tls.ca": ""}, "tls.ca, with which brokers verify each other")
        self.refused({"tls.ca": "", "tls.client_certificates": "required"}, "needs tls.cert, tls.key and tls.ca")

    def test_required_authentication_needs_a_protected_peer_port(self):
        reachable = {"peer.address": "0.0.0.0:0", "peer.advertise": self.broker.address("peer")}
        self.assertEqual(self.check(reachable).returncode, 0)
        self.refused({**reachable, "tls.mode": "preferred"}, "set tls.mode to required")
        self.refused({**reachable, "tls.cert": "", "tls.key": "", "tls.ca": "", "security.allow_anonymous": "true"},
                     "change everything as a broker")

    def test_unusable_files(self):
        certificate = self.broker.cert.read_bytes()
        self.refused({"tls.cert": self.cluster.directory / "missing"}, "No such file")
        self.refused({"tls.ca": self.cluster.directory}, "not a regular file")
        self.refused({"tls.cert": self.file(b"")}, "holds no certificate")
        self.refused({"tls.cert": self.broker.key}, "holds no certificate")
        self.refused({"tls.cert": self.file(certificate + certificate[:200])}, "cut off or damaged in certificate 2")
        self.refused({"tls.key": self.authority.key}, "is not the key of any certificate")
        encrypted = openssl("pkey", "-in", self.broker.key, "-aes128", "-passout", "pass:secret")
        self.refused({"tls.key": self.file(encrypted)}, "passphrase")

    def test_certificates_that_other_brokers_would_refuse(self):
        for pair, cause in ((self.authority.broker(unit="web"), "lacks OU=varve-broker"),
                            (self.authority.broker(names="DNS:elsewhere"), "not valid for the host name 127.0.0.1"),
                            (self.authority.broker(usage="serverAuth"), "serverAuth and clientAuth"),
                            (Authority(self.cluster.directory, "foreign").broker(), "not signed by a CA in tls.ca")):
            self.refused({"tls.cert": pair.cert, "tls.key": pair.key}, cause)

    def test_an_advertised_host_that_the_certificate_lacks(self):
        done = self.check({"kafka.address": "127.0.0.2:0"})
        self.assertEqual(done.returncode, 0)
        self.assertIn("not valid for 127.0.0.2, which this broker advertises from kafka.address", done.stderr)
        self.assertNotIn("certificate", self.check({}).stderr)

    def test_one_file_as_an_editor_saves_it(self):
        both = self.broker.cert.read_bytes() + b"a comment\n" + self.broker.key.read_bytes()
        path = self.file(b"\xef\xbb\xbf" + both.replace(b"\n", b"\r\n").rstrip())
        done = self.check({"tls.cert": path, "tls.key": path})
        self.assertEqual(done.returncode, 0, done.stderr)


class RunningCluster(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(self.addCleanup)
        self.cluster.secure()
        self.cluster.start()
        self.admin = self.cluster.client()
        self.admin.await_success("doctor")
        self.admin.run("topic", "create", "t", "-r", "3")

    def served(self, broker, port):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with broker.connect(port, context) as connection:
            return connection.getpeercert(binary_form=True)

    def metric(self, broker, series):
        status, _, page = broker.get("/metrics", self.cluster.authority.context(), basic("admin", ADMIN_PASSWORD))
        self.assertEqual(status, 200, page)
        return float(re.search(rf"^{re.escape(series)} (\S+)$", page, re.MULTILINE).group(1))


class Reload(RunningCluster):
    def test_files_change_under_load(self):
        load = Load(self.addCleanup, self.admin, "t", "record")
        authority, (in_turn, linked, damaged) = self.cluster.authority, self.cluster.brokers
        renewed = {in_turn: authority.broker(days=3), linked: authority.broker()}
        before = self.served(in_turn, "grpc"), self.served(damaged, "grpc")
        good = damaged.cert.read_bytes()

        shutil.copyfile(renewed[in_turn].cert, in_turn.cert)
        for target, path in ((renewed[linked].key, linked.key), (renewed[linked].cert, linked.cert)):
            os.symlink(target, linked.directory / "link")
            os.replace(linked.directory / "link", path)
        damaged.cert.write_bytes(good[:300])

        in_turn.await_log("is not the key of any certificate")
        damaged.await_log("the previous TLS files stay in use")
        self.assertEqual((self.served(in_turn, "grpc"), self.served(damaged, "grpc")), before)
        self.assertEqual(self.metric(damaged, "varve_tls_reload_failed"), 1)
        self.assertRegex(self.admin.attempt("doctor").stdout, "(?s)certificate_not_reloaded.*cut off")

        shutil.copyfile(renewed[in_turn].key, in_turn.key)
        damaged.cert.write_bytes(good)
        for broker, pair in renewed.items():
            broker.await_log("reloaded the TLS files")
            for port in broker.ports:
                self.assertEqual(self.served(broker, port), pair.der(), port)
        damaged.await_log("the TLS files are valid again")
        self.assertEqual(self.metric(damaged, "varve_tls_reload_failed"), 0)
        self.assertAlmostEqual(self.metric(in_turn, 'varve_tls_expiry_timestamp_seconds{file="cert"}'),
                               time.time() + 3 * 86400, delta=600)
        report = self.admin.attempt("doctor").stdout
        self.assertIn("certificate_expiring", report)
        self.assertNotIn("certificate_not_reloaded", report)

        sent = load.finish()
        self.assertEqual(self.admin.run("-q", "consume", "t", "-e", "-f", "%v\\n").split(), sent)


class NewAuthority(RunningCluster):
    def test_the_authority_is_replaced(self):
        old, new = self.cluster.authority, Authority(self.cluster.directory, "next")
        both = old.cert.read_bytes() + new.cert.read_bytes()
        old.cert.write_bytes(both)  # the clients' file

        def await_reloads(count):
            wait_until("a reload", lambda: all(
                self.metric(broker, "varve_tls_reloads_total") == count for broker in self.cluster.brokers))

        for broker in self.cluster.brokers:
            broker.ca.write_bytes(both)
        await_reloads(1)
        for broker in self.cluster.brokers:
            broker.use_tls(new, new.broker())
        await_reloads(2)
        # The other two must dial it, and answer it, with what they have reloaded.
        self.cluster.brokers[0].stop()
        self.cluster.brokers[0].start()
        self.cluster.brokers[0].await_ready()
        self.admin.await_success("doctor")


main()
