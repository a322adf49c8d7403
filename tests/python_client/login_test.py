"""TLS, passwords, client certificates and tokens."""
import pytest
import varve
from client_steps import fill, take, values
from varve._security import Security
from varve_harness import ADMIN_PASSWORD
from varve_harness.identity_provider import IdentityProvider


@pytest.fixture(scope="module")
def provider():
    with IdentityProvider() as started:
        yield started


@pytest.fixture(scope="module")
def secure(make_shared_cluster, provider):
    cluster = make_shared_cluster(1, provider.settings, tls=True, login=True)
    cluster.create_topic("orders")
    return cluster


def connect(cluster, **login):
    return varve.Client(cluster.servers, tls=varve.Tls(cluster.authority.cert), **login)


def test_a_password_logs_in(secure):
    with connect(secure, user="admin", password=ADMIN_PASSWORD) as client:
        assert [each.name for each in client.list_topics()] == ["orders"]
    for login in {}, {"user": "admin", "password": "wrong"}, {"token": "wrong"}:
        with pytest.raises(varve.AccessError):
            connect(secure, **login)


def test_a_password_file_logs_in(secure, tmp_path):
    (file := tmp_path / "password").write_text(ADMIN_PASSWORD + "\n")
    with connect(secure, user="admin", password_file=file) as client:
        assert [each.name for each in client.list_topics()] == ["orders"]
    with pytest.raises(ValueError, match="either password or password_file"):
        connect(secure, user="admin", password=ADMIN_PASSWORD, password_file=file)
    file.write_text("wrong\n")
    with pytest.raises(varve.AccessError):
        connect(secure, user="admin", password_file=file)


def test_a_certificate_logs_in(secure):
    pair = secure.authority.client("admin")
    with varve.Client(secure.servers, tls=varve.Tls(secure.authority.cert, pair.cert, pair.key)) as client:
        assert [each.name for each in client.list_topics()] == ["orders"]


def test_a_token_needs_only_the_rights_to_its_topic_and_group(secure, provider):
    secure.varve("acl", "allow", "oidc:ann", "--topic", "orders", "--group", "kitchen", "--read", "--write")
    with connect(secure, token=provider.token) as client:
        fill(client, "orders", [b"tea"])
        consumer = client.consumer("orders", group="kitchen")
        assert values(records := take(consumer, 1)) == [b"tea"] and consumer.commit(records)
        with pytest.raises(varve.AccessError, match="PERMISSION_DENIED"):
            client.consumer("orders", group="office").poll(60)


def test_a_forbidden_dead_letter_topic_names_the_right_to_write(secure, provider):
    secure.varve("acl", "allow", "oidc:ann", "--topic", "orders", "--group", "cellar", "--read")
    with connect(secure, token=provider.token) as client, pytest.raises(varve.AccessError, match="the right write"):
        client.consumer("orders", group="cellar").run(print, dead_letter_topic="spilled")


def test_the_certificate_must_have_the_server_name(secure):
    with pytest.raises(varve.UnavailableError):
        varve.Client(secure.servers, tls=varve.Tls(secure.authority.cert, server_name="other.invalid"),
                     user="admin", password=ADMIN_PASSWORD)
    by_name = secure.servers.replace("127.0.0.1", "localhost")
    with varve.Client(by_name, tls=varve.Tls(secure.authority.cert, server_name="127.0.0.1"), user="admin",
                      password=ADMIN_PASSWORD) as client:
        assert client.list_topics()


@pytest.mark.parametrize("tls", [None, varve.Tls()])
def test_wrong_tls_settings_fail_without_retries(secure, tls):
    with pytest.raises(varve.VarveError, match="TLS"):
        varve.Client(secure.servers, tls=tls, timeout=3600)


def test_a_secret_goes_in_plaintext_only_to_loopback():
    security = Security(None, "ann", "secret", None)
    assert all(map(security.allows, ["localhost:1", "127.0.0.2:1", "[::1]:1"]))
    assert not any(map(security.allows, ["localhost.example:1", "192.0.2.1:1"]))
