"""Certificates as companies issue them, and the other files that a secured broker and its clients read."""
import contextlib
import http.client
import shutil
import subprocess
import textwrap
import time

import pika
import pytest
from varve_harness import (ADMIN_PASSWORD, HOST, Authority, CommandLine, clean_environment, openssl, program, run,
                           wait_for)
from wire_client import WireClient, error_codes

RULES = r"""
http.allowed_hosts: [one.example, two.example]
tls:
  user_rules:
    - 'spiffe:acme.com\/ns\/(\w+)\/sa\/(\w+)/$1-$2/'
    - spiffe
    - 'uri:urn:acme:(.*)/$1/'
    - 'upn:(.*)@acme\.com/$1/L'
    - email
    - 'dns:(\w{1,9})\.apps\.acme\.com/$1/'
    - 'RULE:^CN=([^,]*),CN=Users,DC=acme$/$1/L, dn:CN=[^,]*,O=Whole/$0/'
    - cn
"""


def join(path, *pairs):
    path.write_text("".join(pair.cert.read_text() for pair in pairs))
    return path


def command_line(cluster, ca, pair=None):
    variables = {"VARVE_SERVER": cluster.servers, "HOME": str(cluster.directory), "VARVE_TLS_CA": str(ca)}
    if pair:
        variables |= {"VARVE_TLS_CLIENT_CERT": str(pair.cert), "VARVE_TLS_CLIENT_KEY": str(pair.key)}
    return CommandLine(program("VARVE"), variables)


def check_config(broker, changes):
    return subprocess.run([*broker.command(**changes), "--check-config"], text=True, capture_output=True, timeout=60,
                          env=clean_environment(), check=False)


@pytest.fixture(scope="module")
def company(make_shared_cluster):
    cluster = make_shared_cluster(1, tls=True, login=True, start=False)
    (settings := cluster.directory / "rules.yaml").write_text(RULES)
    cluster[1].flags.append(f"--config={settings}")
    cluster.start()
    return cluster


def test_a_cluster_trusts_its_issuing_ca_and_not_the_others_of_the_root(make_cluster):
    cluster = make_cluster(3, tls=True, login=True, start=False)
    root = cluster.authority
    issuing, other = (Authority(cluster.directory, name, root) for name in ("issuing", "other"))
    for broker in cluster:
        broker.use_tls(issuing, issuing.broker())
    cluster.start()
    for trusted in (issuing, root):
        command_line(cluster, trusted.cert, issuing.client("admin")).await_success("doctor")
    outsider = other.client("admin")
    join(outsider.cert, outsider, other, root)
    assert "the broker does not trust" in command_line(cluster, root.cert, outsider).attempt("whoami").stderr
    assert "unknown CA" in command_line(cluster, other.cert).attempt("whoami").stderr


def test_intermediates_may_be_anywhere_and_each_is_watched(make_cluster):
    cluster = make_cluster(1, tls=True, login=True, start=False)
    root, broker = cluster.authority, cluster[1]
    upper = Authority(cluster.directory, "upper", root, days=5)
    lower = Authority(cluster.directory, "lower", upper)
    broker.use_tls(root, own := lower.broker())
    join(broker.cert, lower, own)
    join(broker.ca, upper, root)
    cluster.start()

    def await_warning(authority, days):
        text = f'the CA "CN={authority}" in tls.ca'
        wait_for(lambda: text in " ".join(cluster.cli.attempt("doctor").stdout.split()), text)
        assert broker.metric("varve_tls_expiry_timestamp_seconds", file="ca") == pytest.approx(
            time.time() + days * 86400, abs=3600)

    await_warning("upper", 5)
    client = lower.client("admin")
    assert "admin" in command_line(cluster, join(cluster.directory / "both", root, lower), client).run("whoami")
    join(client.cert, root, lower, client, upper)
    assert "admin" in command_line(cluster, root.cert, client).run("whoami")
    join(broker.ca, root, Authority(cluster.directory, "clients", root, days=2), upper)
    await_warning("clients", 2)


def test_every_client_port_names_its_cas(company):
    for address in (company[1].grpc, company[1].kafka, company[1].amqp, company[1].http):
        shown = openssl("s_client", "-connect", address, "-nameopt", "RFC2253", stdin=b"")
        assert b"Acceptable client certificate CA names\nCN=authority\n" in shown, address


@pytest.mark.parametrize(("subject", "names", "user"), [
    ("/O=Acme", "URI:spiffe://acme.com/ns/shop/sa/till", "shop-till"),
    ("/CN=admin", "URI:spiffe://other.com/ns/shop/sa/till", "other.com/ns/shop/sa/till"),
    ("/", "critical,URI:urn:acme:robot", "robot"),
    ("/O=Acme", "otherName:msUPN;UTF8:Uma@acme.com", "uma"),
    ("/O=Acme", "email:eve@acme.com", "eve@acme.com"),
    ("/O=Acme", "DNS:admin.apps.acme.com.example,DNS:billing.apps.acme.com", "billing"),
    ("/DC=acme/CN=Users/CN=Ann", "IP:10.0.0.1", "ann"),
    ("/O=Whole/CN=Will", "IP:10.0.0.1", "CN=Will,O=Whole"),
    ("/CN=admin,CN=Users,DC=acme", "IP:10.0.0.1", "admin,CN=Users,DC=acme")])
def test_the_first_matching_rule_names_the_user(company, subject, names, user):
    company.api.call("CreateUser", user=user)
    pair = company.authority.issue(subject, ["subjectAltName=" + names], 1)
    assert command_line(company, company.authority.cert, pair).json("whoami")["user"] == user


def metrics_page(cluster, context):
    with contextlib.closing(http.client.HTTPSConnection(cluster[1].http, context=context, timeout=60)) as connection:
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        return response.status, response.read().decode()


def amqp_external(cluster, context):
    return cluster.amqp(credentials=pika.credentials.ExternalCredentials(), ssl_options=pika.SSLOptions(context, HOST))


def test_the_rules_apply_on_every_port(company):
    context = company.authority.context(company.authority.issue("/O=Acme", ["subjectAltName=URI:urn:acme:admin"], 1))
    assert metrics_page(company, context)[0] == 200
    amqp_external(company, context).close()
    with WireClient(company.bootstrap, context) as client:
        assert not error_codes(client.ask("DescribeUserScramCredentials", 0))


@pytest.mark.parametrize(("subject", "names", "cause"), [
    ("/O=Acme", "URI:spiffe://acme.com/a,URI:spiffe://acme.com/b", "none of the broker's tls.user_rules matches"),
    ("/CN=Staff/CN=admin", "IP:10.0.0.1", "gives 2 different names"),
    ("/CN=oidc:admin", "IP:10.0.0.1", "a user name has no colon"),
    ("/OU=varve-broker", "URI:urn:acme:admin", "marks it as a broker's")])
def test_a_certificate_without_a_user_gets_the_cause_and_may_use_a_password(company, subject, names, cause):
    pair = company.authority.issue(subject, ["subjectAltName=" + names], 1)
    context = company.authority.context(pair)
    assert cause in command_line(company, company.authority.cert, pair).attempt("whoami").stderr
    status, text = metrics_page(company, context)
    assert status == 401 and cause in text
    with pytest.raises(pika.exceptions.AMQPConnectionError, match="names no user"):
        amqp_external(company, context)
    assert "admin" in company.varve("whoami", "--tls-cert", pair.cert, "--tls-key", pair.key, "--user", "admin",
                                    "--password-file", company[1].settings["security.admin_password_file"])
    with WireClient(company.bootstrap, context) as client:
        assert client.try_login("admin", ADMIN_PASSWORD)["error_code"] == 0


@pytest.mark.parametrize(("rules", "cause"), [
    ("cn, san", 'rule 2 of tls.user_rules begins with "san"'), ("uri", "needs a pattern"),
    ("dn:(/$1/", "invalid pattern"), ("dn:(.*)/$2/", "the pattern has 1"), (r"dn:(.*)/\1/", "write a group as $1"),
    ("spiffe:acme/(.*)/$1/", "any other slash"), ("dn:x\\", "must have the form")])
def test_a_wrong_rule_is_refused(company, rules, cause):
    done = check_config(company[1], {"tls.user_rules": rules})
    assert done.returncode != 0 and cause in done.stderr


def test_a_running_client_connects_with_its_renewed_files(make_cluster):
    cluster = make_cluster(1, tls=True, login=True)
    cluster.create_topic("t")
    pair, ca = cluster.authority.client("admin"), join(cluster.directory / "client-ca", cluster.authority)
    output = cluster.directory / "output"
    with output.open("w") as file:
        reader = cluster.spawn([program("VARVE"), "consume", "t"], stdout=file, stderr=file,
                               env=command_line(cluster, ca, pair).environment)

    def restart_and_read(value):
        cluster[1].restart()
        cluster.api.produce("t", [value])
        wait_for(lambda: value in output.read_text() or reader.poll() is not None, value)
        assert reader.poll() is None, output.read_text()

    cluster.api.produce("t", ["first record"])
    wait_for(lambda: "first record" in output.read_text(), "the first record")
    successor = Authority(cluster.directory, "successor")
    renewed = successor.client("admin")
    shutil.copyfile(renewed.cert, pair.cert)
    restart_and_read("while the key does not match")
    shutil.copyfile(renewed.key, pair.key)
    join(ca, successor)
    cluster[1].use_tls(successor, successor.broker())
    restart_and_read("when only the new files are accepted")


@pytest.mark.parametrize("save", [
    lambda text: text.replace("-----BEGIN", "\ufeff-----BEGIN").encode(),
    lambda text: text.replace("\n", "\r").encode(),
    lambda text: text.replace("\n", " \r\n\r\n").encode("utf-8-sig"), lambda text: textwrap.indent(text, "  ").encode(),
    lambda text: text.replace("-\n-", "--").encode()])
def test_broker_and_client_read_pem_as_it_is_saved(company, tmp_path, save):
    pair = company.authority.client("admin")
    path = join(tmp_path / "all.pem", company.authority, pair)
    path.write_bytes(save(path.read_text() + pair.key.read_text()))
    done = check_config(company[1], {"tls.cert": path, "tls.key": path, "tls.ca": path})
    assert done.returncode == 0, done.stderr
    assert "admin" in command_line(company, path).run("whoami", "--tls-cert", path, "--tls-key", path)


def test_pem_in_another_encoding_is_refused_with_the_cause(company, tmp_path):
    path = join(tmp_path / "ca.pem", company.authority)
    path.write_text(path.read_text(), "utf-16")
    for done in (check_config(company[1], {"tls.ca": path}), command_line(company, path).attempt("whoami")):
        assert done.returncode != 0 and "not UTF-8" in done.stderr


def test_the_password_file_of_a_broker_logs_the_command_line_in(make_cluster):
    cluster = make_cluster(1, login=True, start=False)
    path = cluster[1].settings["security.admin_password_file"]
    path.write_bytes(b"\xef\xbb\xbf caf\xc3\xa9 \r\n" + b"a note\n" * 1000)
    cluster.start()
    assert "only the first is the password" in cluster[1].log()
    login = ("whoami", "--user", "admin", "--password-file", path)
    assert "admin" in cluster.varve(*login)
    cluster[1].kill()
    for contents, cause in ((b"\nsecret", "must be on the first line"), ("secret".encode("utf-16"), "UTF-16"),
                            (b"caf\xe9", "not UTF-8"), (b"x" * 1025, "more than 1024 bytes")):
        path.write_bytes(contents)
        start = subprocess.run(cluster[1].command(), text=True, capture_output=True, timeout=60, check=False)
        for done in (cluster.cli.attempt(*login), start, check_config(cluster[1], {})):
            assert done.returncode != 0 and cause in done.stderr


def test_every_list_setting_takes_a_yaml_list(company):
    printed = subprocess.run([*company[1].command(), "--print-config"], text=True, capture_output=True, check=True)
    assert 'http.allowed_hosts: "one.example, two.example"' in printed.stdout
    for section in run([program("VARVED"), "--print-config-docs"]).split("\n## ")[1:]:
        assert "comma" not in section.replace("command", "") or "Allowed: a list of texts" in section, section
