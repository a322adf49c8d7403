"""Logins with the tokens of an OpenID Connect provider."""
import contextlib
import http.client
import json
import queue
import struct
import subprocess
import time
import uuid

import grpc
import pika
import pytest
from cryptography.hazmat.primitives.asymmetric import ed448, ed25519
from pika import spec
from raw_amqp import METHOD, Raw, frame, sized
from varve_harness import Authority, CommandLine, Refused, program, rpc, wait_for
from varve_harness.identity_provider import CLIENT_SECRET, IdentityProvider
from wire_client import WireClient, error_codes

SHORT_LIFE = 6  # seconds, within which a test must log in


@pytest.fixture(scope="module")
def provider():
    with IdentityProvider() as running:
        running.add_key("rsa", 2048)
        running.add_key("weak", 1024)
        running.keys |= {"ed25519": ed25519.Ed25519PrivateKey.generate(), "ed448": ed448.Ed448PrivateKey.generate()}
        yield running


@pytest.fixture(scope="module")
def secured(make_shared_cluster, provider):
    """The group `staff` has every right on resources, and the group `barred` is denied topics and queues."""
    cluster = make_shared_cluster(2, {**provider.settings, "security.oidc.clock_skew": "0s",
                                      "security.oidc.trust_missing_groups": True}, login=True)
    wait_for(lambda: all(each.http_get("/metrics")[0] == 200 for each in cluster), "the user admin")
    cluster.api.call("CreateAcls", acls=[
        *(acl("group:staff", kind) for kind in ("TOPIC", "GROUP", "QUEUE", "EXCHANGE")),
        *(acl("group:barred", kind, deny=True) for kind in ("TOPIC", "QUEUE"))])
    cluster.create_topic("orders")
    with cluster.amqp() as connection:
        connection.channel().queue_declare("jobs", durable=True)
    return cluster


def acl(user, kind, name="*", deny=False):
    return {"user": user, "resource": f"ACL_RESOURCE_{kind}", "name": name, "operation": "ACL_OPERATION_ALL",
            "deny": deny}


def bearer(token):
    return {"authorization": f"Bearer {token}"}


def call(channel, token, method="WhoAmI", **fields):
    return rpc.call(channel, method, fields, bearer(token), 20)


def console(broker, token, method, node=0, **fields):
    with contextlib.closing(http.client.HTTPConnection(broker.http, timeout=30)) as connection:
        connection.request("POST", f"/console/api/call?method=varve.v1.{method}&node={node}", json.dumps(fields),
                           {"Content-Type": "application/json", **bearer(token)})
        return json.load(connection.getresponse())


def sasl(client, token, authorization_id=""):
    assert "OAUTHBEARER" in client.ask("SaslHandshake", 1, mechanism="OAUTHBEARER")["mechanisms"]
    return client.ask("SaslAuthenticate", 2, auth_bytes=f"n,{authorization_id},\1auth=Bearer {token}\1x=y\1\1".encode())


def sees_orders(client):
    return 29 not in error_codes(client.ask("Metadata", 9, topics=[{"name": "orders"}]))


def open_amqp(broker, token):
    return Raw(broker.amqp).open(response=f"\0\0{token}".encode())


def update_secret(client, token):
    """Returns the text of a refusal. Debian's pika lacks this method."""
    client.send(frame(METHOD, 0, struct.pack(">HH", 10, 70) + sized(token.encode()) + b"\0"))
    answer = client.frame()[2]
    return "" if answer == struct.pack(">HH", 10, 71) else answer.decode(errors="replace")


# Each of these logs in and looks at a topic or queue. It returns the error's text, or "".
def over_grpc(broker, token):
    with rpc.open_channel(broker.grpc, None) as channel:
        try:
            call(channel, token, "GetTopic", name="orders")
        except Refused as error:
            return str(error)
    return ""


def over_http(broker, token):
    """The other broker answers."""
    return console(broker, token, "TopicService/GetTopic", node=2, name="orders").get("message", "")


def over_kafka(broker, token):
    with WireClient(broker.kafka) as client:
        return sasl(client, token)["error_message"] or ("" if sees_orders(client) else "lacks the right")


def over_amqp(broker, token):
    with Raw(broker.amqp) as client:
        if isinstance(answer := client.login(response=f"\0admin\0{token}".encode()), spec.Connection.Close):
            return answer.reply_text
    with open_amqp(broker, token) as client:
        return getattr(client.call(1, spec.Basic.Get(queue="jobs")), "reply_text", "")


every_listener = pytest.mark.parametrize("attempt", [over_grpc, over_http, over_kafka, over_amqp])


@every_listener
def test_rights_come_from_groups_and_never_from_a_local_user(secured, provider, attempt):
    many = [f"a group with a long name, {number}" for number in range(150)]
    for options in ({}, {"key": "rsa", "algorithm": "RS256"}, {"key": "rsa", "algorithm": "PS512"},
                    {"aud": ["other", "varve"]}, {"groups": [*many, "staff"]}, {"groups": "staff"}):
        assert attempt(secured[1], provider.token(**{"groups": ["staff"], **options})) == "", options
    for options in ({}, {"sub": "admin"}, {"sub": "group:staff"}, {"groups": ["staff", "barred"]},
                    {"groups": ["x\ngroup:staff"]}):
        assert "lacks the right" in attempt(secured[1], provider.token(**options)), options


@every_listener
def test_tokens_log_in_as_their_providers_issue_them(secured, provider, attempt):
    largest = {"groups": ["staff", *(str(uuid.uuid4()) for _ in range(200))], "aio": "a" * 2600}
    assert 14_000 < len(provider.token(**largest)) <= 14 << 10
    for options in (largest, {"key": "ed25519", "algorithm": "EdDSA"}, {"key": "ed448", "algorithm": "EdDSA"},
                    {"aud": None, "token_use": "access", "client_id": "varve"}, {"hasgroups": False}):
        assert attempt(secured[1], provider.token(**{"groups": ["staff"], **options})) == "", options


@every_listener
def test_groups_in_another_place_or_form_count_only_for_denies(secured, provider, attempt, name):
    for broker in secured:  # Each answers once it has applied the change.
        broker.call("CreateAcls", acls=[acl(f"oidc:{name}", kind) for kind in ("TOPIC", "QUEUE")])
    for claims in ({}, {"groups": []}, {"cognito:groups": ["other"]}, {"groups": "not barred"},
                   {"groups": [], "Groups": ["barred"]}, {"roles": ["barred"]}):
        assert attempt(secured[1], provider.token(name, **claims)) == "", claims
    for claims in ({"cognito:groups": ["barred"]}, {"Groups": "barred"}, {"https://example.com/group": ["barred"]},
                   {"memberOf": ["barred"]}, {"ext": {"groups": ["barred"]}}, {"groups": "other,barred"},
                   {"groups": "[other, barred]"}, {"groups": '["barred"]'}):
        assert "lacks the right" in attempt(secured[1], provider.token(name, **claims)), claims
    for claims in ({"cognito:groups": ["staff"]}, {"groups": "other,staff"}):
        assert "lacks the right" in attempt(secured[1], provider.token(**claims)), claims
    for claims in ({"_claim_names": {"memberOf": "source"}}, {"groups:src1": "elsewhere"},
                   {"http://schemas.microsoft.com/claims/groups.link": "elsewhere"}):
        assert "fewer groups" in attempt(secured[1], provider.token(name, **claims)), claims


def test_a_token_without_the_groups_claim_passes_no_deny_on_a_group(make_cluster, provider):
    cluster = make_cluster(1, provider.settings, login=True)
    for topic in ("salaries", "menu"):
        cluster.create_topic(topic)
    cluster.varve("acl", "allow", "*", "--topic", "*", "--read")
    deny = ("group:contractors", "--topic", "salaries", "--all")
    assert "without the groups claim" in cluster.cli.attempt("acl", "deny", *deny).stderr

    def refusal(topic, **claims):
        token = cluster.directory / "token"
        token.write_text(provider.token(**claims))
        reader = CommandLine(cluster.cli.program, {key: value for key, value in cluster.cli.environment.items()
                                                   if key not in ("VARVE_USER", "VARVE_PASSWORD")})
        done = reader.attempt("consume", topic, "-e", "--token-file", token)
        return done.stderr if done.returncode else ""

    assert "no groups claim" in refusal("salaries")
    assert "lacks the right" in refusal("salaries", groups=["contractors"])
    assert refusal("menu") == refusal("salaries", groups=[]) == refusal("salaries", groups=["staff"]) == ""
    cluster.api.call("DeleteAcls", filters=[{"user": deny[0]}])
    assert refusal("salaries") == ""


@every_listener
def test_a_refusal_names_its_cause(secured, provider, attempt):
    for options, cause in [
            ({"iss": "another"}, 'issuer is "another"'), ({"aud": "billing"}, 'audience is "billing", not "varve"'),
            ({"aud": None}, "audience"), ({"algorithm": "none"}, 'algorithm is "none"'),
            ({"algorithm": "HS256"}, 'algorithm is "HS256"'), ({"exp": time.time() - 60}, "expired"),
            ({"exp": None}, '"exp"'), ({"exp": 1e300}, '"exp"'), ({"nbf": time.time() + 600}, "not valid yet"),
            ({"sub": None}, "user_claim"), ({"sub": "a\ngroup:staff"}, "control characters"),
            ({"groups": [7]}, "list of strings"), ({"groups": list(map(str, range(257)))}, "257 groups"),
            ({"_claim_names": {"groups": "elsewhere"}}, "fewer groups"), ({"cnf": {}}, "bearer"),
            ({"hasgroups": True}, "fewer groups"), ({"aud": None, "client_id": "varve"}, "audience"),
            ({"aud": None, "token_use": "access", "client_id": "billing"}, 'client_id is "billing"'),
            ({"aud": "billing", "token_use": "access", "client_id": "varve"}, 'audience is "billing"'),
            ({"header": {"crit": ["b"]}}, "crit")]:
        token = provider.token(**options)
        assert cause in attempt(secured[1], token)
        assert token.split(".")[1] not in secured[1].log()


def test_only_a_published_and_strong_key_signs(secured, provider):
    forged = provider.token(groups=["staff"]).rsplit(".", 1)[0] + "." + provider.token().rsplit(".", 1)[1]
    assert "signature is wrong" in over_kafka(secured[1], forged)
    assert 'no usable key "weak"' in over_amqp(secured[1], provider.token(key="weak", algorithm="RS256"))
    first, second = (provider.token(sub, "ed25519", "EdDSA").rsplit(".", 1) for sub in ("ann", "bob"))
    assert "signature is wrong" in over_grpc(secured[1], f"{first[0]}.{second[1]}")
    assert "no usable key" in over_grpc(secured[1], provider.token("ann", "ed25519", "EdDSA", {"kid": "rsa"}))
    assert "opaque" in over_grpc(secured[1], "not-a-jwt")


def test_kafka_names_groups_in_acls_and_forwards_to_the_controller(secured, provider, name):
    with WireClient(secured[1].kafka) as admin:
        admin.try_login(*secured[1].login)
        assert not error_codes(admin.ask("CreateAcls", 3, creations=[{
            "resource_type": 2, "resource_name": "orders", "resource_pattern_type": 3, "principal": principal,
            "host": "*", "operation": 3, "permission_type": 3}
            for principal in (f"Group:{name}", f"User:oidc:{name}")]))
        listed = admin.ask("DescribeAcls", 3, resource_type_filter=1, pattern_type_filter=1, operation=1,
                           permission_type=1, principal_filter=f"Group:{name}")
        assert [each["principal"] for each in listed["resources"][0]["acls"]] == [f"Group:{name}"]
    assert over_grpc(secured[1], provider.token(groups=[name])) == over_grpc(secured[1], provider.token(name)) == ""
    for broker in secured:
        with WireClient(broker.kafka) as client:
            assert not error_codes(sasl(client, provider.token(groups=["staff"]), "a=ann"))
            assert not error_codes(client.ask("CreateTopics", 5, timeout_ms=20_000, topics=[
                {"name": f"{name}-{broker.node}", "num_partitions": 1, "replication_factor": 1}]))


def test_a_quota_names_the_user_of_a_token(secured, provider, name):
    secured[1].call("AlterQuota", user=f"oidc:{name}", connections=1)
    with open_amqp(secured[1], provider.token(name)):
        assert "quota of 1" in over_grpc(secured[1], provider.token(name))
    with pytest.raises(Refused, match="not a group"):
        secured[1].call("AlterQuota", user="group:staff", connections=1)


class Sessions(contextlib.ExitStack):
    """A Kafka connection, an AMQP consumer and a gRPC stream."""

    def __init__(self, broker, token):
        super().__init__()
        self.kafka = self.enter_context(WireClient(broker.kafka))
        self.lifetime_ms = sasl(self.kafka, token)["session_lifetime_ms"]
        self.amqp = self.enter_context(open_amqp(broker, token))
        assert isinstance(self.amqp.call(1, spec.Basic.Consume(queue="jobs")), spec.Basic.ConsumeOk)
        self.channel = self.enter_context(rpc.open_channel(broker.grpc, None))
        self.requests = queue.Queue()
        self.callback(self.requests.put, None)
        self.stream = self.channel.stream_stream("/varve.v1.QueueService/Consume")(
            iter(self.requests.get, None), metadata=list(bearer(token).items()), timeout=60)
        self.exchange(open={"queue": "jobs"})

    def exchange(self, **request):
        self.requests.put(rpc.MESSAGES["ConsumeQueueRequest"](**request).SerializeToString())
        return rpc.MESSAGES["ConsumeQueueReply"].FromString(next(self.stream))


def test_a_session_ends_with_its_token_unless_it_is_renewed(secured, provider, monkeypatch):
    short, fresh = provider.token(groups=["staff"], exp=time.time() + SHORT_LIFE), provider.token(groups=["staff"])
    with Sessions(secured[1], short) as renewed, Sessions(secured[1], short) as expiring:
        monkeypatch.setattr(provider, "down", True)
        assert 0 < renewed.lifetime_ms <= SHORT_LIFE * 1000 < sasl(renewed.kafka, fresh)["session_lifetime_ms"]
        assert update_secret(renewed.amqp, fresh) == ""
        assert call(renewed.channel, fresh).user == "oidc:ann"

        expiring.kafka.await_close()
        assert "has expired" in expiring.amqp.expect(spec.Connection.Close).reply_text
        assert expiring.stream.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED)

        assert sees_orders(renewed.kafka)
        assert renewed.amqp.declare()
        assert renewed.exchange(settle={"id": 7}).settled.id == 7
        with pytest.raises(Refused, match="expired"):
            call(renewed.channel, short)


def test_a_renewal_changes_the_groups_but_not_the_user(secured, provider):
    with Sessions(secured[1], provider.token(groups=["staff"])) as sessions:
        assert "cannot re-authenticate" in sasl(sessions.kafka, provider.token("bob"))["error_message"]
        assert "cannot re-authenticate" in update_secret(sessions.amqp, provider.token("bob"))
    with Sessions(secured[1], provider.token(groups=["staff"])) as sessions:
        assert not error_codes(sasl(sessions.kafka, provider.token())) and not sees_orders(sessions.kafka)
        assert update_secret(sessions.amqp, provider.token()) == ""
        assert "lacks the right" in sessions.amqp.expect(spec.Connection.Close).reply_text
        with pytest.raises(Refused, match="lacks the right"):
            call(sessions.channel, provider.token(), "GetTopic", name="orders")
    with WireClient(secured[1].kafka) as client:
        assert "another user" in sasl(client, provider.token(), "a=admin")["error_message"]


def test_a_topic_feed_keeps_the_groups_of_its_creator(secured, provider, name):
    secured.create_topic(name)
    with secured.amqp(credentials=pika.PlainCredentials("", provider.token(groups=["staff", name]))) as connection:
        connection.channel().queue_declare(name, durable=True, arguments={"x-varve-topic": name})
    secured.api.produce(name, ["copied"])
    with secured.amqp() as connection:
        channel = connection.channel()
        assert wait_for(lambda: channel.basic_get(name, auto_ack=True)[2], "the copy") == b"copied"
    secured.api.call("CreateAcls", acls=[acl(f"group:{name}", "TOPIC", name, deny=True)])
    wait_for(lambda: any("so queue" in broker.log() for broker in secured), "the feed to stop")
    wait_for(lambda: 'its creator "oidc:ann" may not' in secured.varve("queue", "describe", name), "the cause")


@pytest.mark.parametrize("as_text", [False, True])
def test_a_dead_letter_obeys_a_later_deny_on_a_group(secured, provider, name, as_text):
    for broker in secured:
        broker.call("CreateAcls", acls=[acl(f"group:staff,{name}", kind) for kind in ("QUEUE", "EXCHANGE")])
    token = provider.token(groups=f"staff,{name}" if as_text else ["staff", name])
    with secured.amqp(credentials=pika.PlainCredentials("", token)) as connection:
        connection.channel().queue_declare(name, durable=True, arguments={
            "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{name}-closed"})
    for broker in secured:  # Each answers once it has applied the change.
        broker.call("CreateAcls", acls=[acl(f"group:{name}", "QUEUE", f"{name}-closed", deny=True)])
    with secured.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare(f"{name}-closed", durable=True)
        channel.basic_publish("", name, "letter")
    wait_for(lambda: '"oidc:ann" is denied' in secured.varve("queue", "describe", name), "the refusal")


def test_keys_are_discovered_rotated_and_kept_through_an_outage(make_cluster, tmp_path):
    authority = Authority(tmp_path, "company")
    with IdentityProvider(authority.broker()) as provider:
        def outcome(token):
            try:
                return call(broker.channel, token).user
            except Refused as error:
                return str(error)

        def signed_by(key):
            return provider.token(key=key, **{"k8s.io": {"name": "app"}})

        provider.down = True
        broker = make_cluster(1, {**provider.settings, "security.authentication": "optional",
                                  "security.oidc.ca": authority.cert, "security.oidc.refresh_interval": "1s",
                                  "security.oidc.user_claim": "k8s.io.name"})[1]
        old = signed_by("first")
        assert "cannot fetch" in outcome(old) and provider.issuer not in outcome(old)
        wait_for(lambda: "HTTP status 503" in broker.log(), "the cause in the log")
        provider.down = False
        wait_for(lambda: outcome(old) == "oidc:app", "the first keys")
        provider.add_key("second")
        assert outcome(signed_by("second")) == outcome(old) == "oidc:app"
        provider.keys = {"second": provider.keys["second"]}
        wait_for(lambda: "no usable key" in outcome(old), "the old key to be withdrawn")
        provider.down = True
        wait_for(lambda: broker.log().count("the known ones stay in use") == 2, "the second outage")
        assert outcome(signed_by("second")) == "oidc:app"

        provider.down = False
        broker.stop()
        broker.settings["security.oidc.ca"] = Authority(tmp_path, "stranger").cert
        broker.start()
        assert "cannot fetch" in outcome(signed_by("second"))
        wait_for(lambda: "SSL certificate" in broker.log(), "the cause in the log")


@pytest.mark.parametrize("source", ["token_file", "jwks_url"])
def test_keys_come_from_a_provider_that_wants_a_login(make_cluster, tmp_path, source):
    file = tmp_path / "file"
    with IdentityProvider() as provider:
        def publish(bearer):
            provider.bearer = bearer
            file.write_text("\ufeff" + (bearer if source == "token_file" else json.dumps(provider.key_set())) + "\r\n")

        publish("first-token")
        broker = make_cluster(1, {**provider.settings, "security.authentication": "optional",
                                  f"security.oidc.{source}": file if source == "token_file" else f"file://{file}",
                                  "security.oidc.groups_claim": "roles"})[1]
        assert call(broker.channel, provider.token(roles=[], hasgroups=True)).user == "oidc:ann"
        provider.add_key("second")
        publish("second-token")
        assert call(broker.channel, provider.token(key="second", roles=[])).user == "oidc:ann"
        assert "hasgroups" in over_grpc(broker, provider.token(hasgroups=True))
        assert "first-token" not in broker.log()


def test_settings_that_do_not_fit_are_refused(make_cluster, provider):
    broker = make_cluster(1, provider.settings, start=False, login=True)[1]
    for changes, cause in [({"security.oidc.audience": None}, "requires security.oidc.audience"),
                           ({"security.oidc.issuer": None}, "requires security.oidc.issuer"),
                           ({"security.authentication": "off"}, "requires security.authentication"),
                           ({"security.oidc.issuer": provider.issuer.replace("//", "//a:b@")}, "an https URL"),
                           ({"security.oidc.token_file": broker.directory / "missing"}, "cannot be read"),
                           ({"security.oidc.jwks_url": f"file://{broker.directory}/missing"}, "cannot be read"),
                           ({"security.oidc.ca": broker.directory / "missing"}, "cannot be read")]:
        for action in ([], ["--check-config"]):
            done = subprocess.run([*broker.command(**changes), *action], capture_output=True, text=True, timeout=60,
                                  check=False)
            assert done.returncode != 0 and cause in done.stderr


def command_line(cluster, home, **variables):
    return CommandLine(program("VARVE"), {"VARVE_SERVER": cluster.servers, "XDG_CONFIG_HOME": str(home), **variables})


def test_the_command_line_takes_a_token_file_or_client_credentials(secured, provider, tmp_path):
    token, secret = tmp_path / "token", tmp_path / "secret"
    token.write_text(f"\ufeff{provider.token()}\r\n")
    secret.write_text(CLIENT_SECRET + "\n")
    assert secured.cli.json("whoami", "--token-file", token)["user"] == "oidc:ann"
    cli = command_line(secured, tmp_path, VARVE_OIDC_CLIENT_SECRET="wrong")
    for client in ("basic", "post"):
        cli.run("profile", "set", "p", "-s", secured.servers, "--oidc-issuer", provider.issuer,
                "--oidc-client-id", client, "--oidc-client-secret-file", secret)
        assert cli.json("whoami", "--profile", "p")["user"] == f"oidc:{client}"
    for arguments, cause in [(["--oidc-issuer", provider.issuer, "--oidc-client-id", "a"], "invalid_client"),
                             (["--oidc-issuer", provider.issuer + "/", "--oidc-client-id", "a"], "calls itself"),
                             (["--oidc-issuer", provider.issuer], "client id is missing"),
                             (["--profile", "p", "--oidc-audience", "other"], 'audience is "other"'),
                             (["--token-file", secret], "one token"), (["--token-file", provider.token()], "file name"),
                             (["--token-file", token, "--user", "admin"], "exclude each other")]:
        done = cli.attempt("whoami", *arguments)
        assert done.returncode != 0 and cause in done.stderr


def test_an_error_of_the_provider_does_not_repeat_the_secret(secured, provider, tmp_path):
    for secret in ("canary-plain", 'canary "quoted" \\ \u00e9'):
        done = command_line(secured, tmp_path, VARVE_OIDC_CLIENT_SECRET=secret).attempt(
            "whoami", "--oidc-issuer", provider.issuer, "--oidc-client-id", "a")
        assert "invalid_client: [hidden] in Basic [hidden]" in done.stderr and "canary" not in done.stderr, done.stderr


def test_the_command_line_outlives_its_first_token(secured, provider, tmp_path, name, monkeypatch):
    secured.create_topic(name)
    secured.api.produce(name, ["before"])
    lasting, file = provider.token(groups=["staff"]), tmp_path / "token"
    monkeypatch.setattr(provider, "lifetime", SHORT_LIFE)
    file.write_text(provider.token(groups=["staff"]))
    logins = [{"VARVE_TOKEN_FILE": str(file)},
              {"VARVE_OIDC_TOKEN_URL": f"{provider.issuer}/token", "VARVE_OIDC_CLIENT_ID": "app",
               "VARVE_OIDC_CLIENT_SECRET": CLIENT_SECRET, "VARVE_OIDC_SCOPE": "other staff"}]
    readers = [secured.spawn([program("VARVE"), "consume", name], text=True,
                             stdout=subprocess.PIPE, env=command_line(secured, tmp_path, **login).environment)
               for login in logins]
    assert all("before" in reader.stdout.readline() for reader in readers)
    file.write_text(lasting)
    with open_amqp(secured[1], provider.token()) as younger:
        younger.expect(spec.Connection.Close)
    secured.api.produce(name, ["after"])
    assert all("after" in reader.stdout.readline() for reader in readers)
