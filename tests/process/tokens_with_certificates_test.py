"""Tokens on a cluster that also has TLS, client certificates, local users and quotas."""
import shutil
import subprocess

import pika
import pytest
from varve_harness import Authority, CommandLine, Refused, program, wait_for
from varve_harness.identity_provider import CLIENT_SECRET, IdentityProvider
from wire_client import WireClient, error_codes


@pytest.fixture(scope="module")
def provider():
    with IdentityProvider() as running:
        yield running


def start(make, provider):
    cluster = make(1, provider.settings, tls=True, login=True)
    cluster.varve("acl", "allow", "group:staff", "--topic", "*", "--queue", "*", "--all")
    cluster.create_topic("t")
    return cluster


@pytest.fixture(scope="module")
def secured(make_shared_cluster, provider):
    return start(make_shared_cluster, provider)


def with_certificate(cluster, pair, ca=None):
    return CommandLine(program("VARVE"), {
        "VARVE_SERVER": cluster.servers, "HOME": str(cluster.directory), "VARVE_TLS_CLIENT_KEY": str(pair.key),
        "VARVE_TLS_CLIENT_CERT": str(pair.cert), "VARVE_TLS_CA": str(ca or cluster.authority.cert)})


def log_in(client, token):
    client.ask("SaslHandshake", 1, mechanism="OAUTHBEARER")
    assert not error_codes(client.ask("SaslAuthenticate", 2, auth_bytes=f"n,,\1auth=Bearer {token}\1\1".encode()))


@pytest.mark.parametrize("user", ["oidc:ann", "group:staff", "ann\ngroup:staff", "*"])
def test_no_local_user_or_certificate_has_a_name_of_tokens(secured, user):
    with pytest.raises(Refused):
        secured[1].call("CreateUser", user=user, password="secret")
    done = with_certificate(secured, secured.authority.client(user)).attempt("whoami")
    assert done.returncode != 0 and "the client certificate names" in done.stderr


def test_a_token_gains_nothing_from_the_certificate_of_its_connection(secured, provider, tmp_path):
    pair = secured.authority.client("admin")
    cli, file = with_certificate(secured, pair), tmp_path / "token"
    file.write_text(provider.token("admin"))
    assert '"oidc:admin" lacks the right' in cli.attempt("user", "list", "--token-file", file).stderr
    file.write_text(provider.token(aud="other"))
    assert "audience" in cli.attempt("whoami", "--token-file", file).stderr
    with WireClient(secured.bootstrap, secured.authority.context(pair)) as client:
        log_in(client, provider.token("admin"))
        assert error_codes(client.ask("DescribeUserScramCredentials", 0))


def test_the_user_of_a_large_token_is_listed_and_has_quotas(secured, provider, tmp_path):
    subject = "auth0|" + "x" * 200
    token, user = provider.token(subject, groups=["staff"], padding="x" * 8500), f"oidc:{subject}"
    (file := tmp_path / "token").write_text(token)
    assert secured.cli.json("whoami", "--token-file", file)["user"] == user
    secured[1].call("AlterQuota", user=user, client_id="app", consume_bytes_per_second=1000)
    secured.api.produce("t", [bytes(100_000)])
    with (WireClient(secured.bootstrap, secured.authority.context(), client_id="app") as client,
          secured.amqp(credentials=pika.PlainCredentials("", token))):
        log_in(client, token)
        fetch = [{"topic": "t", "partitions": [{"partition_max_bytes": 1}]}]
        assert client.ask("Fetch", 12, topics=fetch)["throttle_time_ms"] > 0
        listed = {row["protocol"] for row in secured.cli.json("client", "list") if row["user"] == user}
        assert listed >= {"kafka", "amqp"}


def test_a_client_renews_its_certificate_and_its_token_with_a_secret_from_a_pipe(make_cluster, provider, monkeypatch):
    monkeypatch.setattr(provider, "lifetime", 2)  # The allowed clock skew keeps each token valid.
    cluster = start(make_cluster, provider)
    pair, ca = cluster.authority.client("nobody"), shutil.copyfile(cluster.authority.cert, cluster.directory / "ca")
    cluster.api.produce("t", ["before"])
    reader = cluster.spawn(
        [program("VARVE"), "consume", "t", "--oidc-issuer", provider.issuer, "--oidc-client-id", "app",
         "--oidc-scope", "staff", "--oidc-client-secret-file", "/dev/stdin"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=with_certificate(cluster, pair, ca).environment)
    with reader.stdin:
        reader.stdin.write(CLIENT_SECRET)
    assert "before" in reader.stdout.readline()
    successor = Authority(cluster.directory, "successor")
    renewed = successor.client("nobody")
    for source, target in ((renewed.cert, pair.cert), (renewed.key, pair.key), (successor.cert, ca)):
        shutil.copyfile(source, target)
    cluster[1].use_tls(successor, successor.broker())
    cluster[1].restart()
    wait_for(lambda: provider.requests.count("/token") > 1, "a second token")
    cluster.api.produce("t", ["after"])
    assert "after" in reader.stdout.readline()
