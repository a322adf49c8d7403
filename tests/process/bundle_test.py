"""The file of `varve doctor --bundle` shows the cause of an incident, and has no secrets or records."""
import base64
import json
import urllib.parse

import confluent_kafka
from varve_harness import ADMIN_PASSWORD, rpc, wait_for
from varve_harness.identity_provider import IdentityProvider
from varve_harness.s3_server import KEY_VARIABLES, SECRET, S3Server, refusal
from varve_harness.slow_disk import delay_syncs, make_slowable


def await_bundle(cluster, shows):
    def take():
        done = cluster.cli.attempt("doctor", "--bundle", "-")
        return done.returncode == 0 and shows(bundle := json.loads(done.stdout)) and bundle

    return wait_for(take, "the cause in a bundle", pause=1)


def events(bundle, name, **fields):
    return [each for each in bundle.get("timeline", {}).get("events", [])
            if each["event"] == name and fields.items() <= each["fields"].items()]


def brokers_with(bundle, code):
    return {each["node"] for each in bundle.get("doctor", {}).get("conditions", []) if each["code"] == code}


def missing(bundle):
    return {(each["part"], each["node"]) for each in bundle["missing"]}


def test_a_bundle_is_complete_and_replaces_no_file(shared_cluster, tmp_path):
    path = tmp_path / "bundle.json"
    shared_cluster.varve("doctor", "--bundle", path, "--timeout", "60s")
    bundle = json.loads(path.read_text())
    [broker] = bundle["brokers"]
    assert bundle["missing"] == [] and path.stat().st_mode & 0o777 == 0o600
    assert broker["version"] == bundle["varve"]["version"]
    assert broker["settings"]["shards"] == {"value": "2", "source": "--shards"}
    assert any(line.startswith("process_resident_memory_bytes ") for line in broker["metrics"])
    assert events(bundle, "controller_elected")
    shared_cluster.varve("doctor", "--bundle", path, code=1)
    assert json.loads(path.read_text()) == bundle


def test_a_slow_disk(make_cluster):
    cluster = make_cluster(3, start=False)
    make_slowable(cluster)
    cluster.start()
    cluster.create_topic("orders", replicas=3)
    delay_syncs([cluster[2]], 600_000)
    cluster.api.produce("orders", ["x"])
    bundle = await_bundle(cluster, lambda bundle: brokers_with(bundle, "disk_slow") == {2} and not bundle["missing"])
    assert bundle["brokers"][1]["status"]["directory_state"] == "slow"
    assert float(dict(line.rsplit(" ", 1) for line in bundle["brokers"][1]["metrics"])["varve_disk_stalls_total"]) > 0


def test_a_cut_link(make_cluster):
    cluster = make_cluster(3, cuttable=True)
    cluster.cut(1, 2)

    def relayed(bundle):
        return {(each["node"], each["fields"]["broker"])
                for each in events(bundle, "condition_began", condition="link_relayed")}

    await_bundle(cluster, lambda bundle: relayed(bundle) >= {(1, "2"), (2, "1")}
                 and brokers_with(bundle, "link_relayed") == {1, 2})


def test_a_consumer_that_keeps_leaving(shared_cluster, name):
    shared_cluster.create_topic(name)

    def join_and_leave():
        consumer = confluent_kafka.Consumer({"bootstrap.servers": shared_cluster.bootstrap, "group.id": name,
                                             "client.id": "restless", "log_level": 0})
        consumer.subscribe([name])
        wait_for(lambda: consumer.poll(0.05) or consumer.assignment(), "an assignment")
        consumer.close()

    def leavers(bundle):
        return [one["details"]["client_id"] for each in events(bundle, "group_rebalance") if "left" in each["reason"]
                for one in each["occurrences"] if one["group"] == name]

    for _ in range(3):
        join_and_leave()
    await_bundle(shared_cluster, lambda bundle: leavers(bundle) == ["restless"] * 3)


def test_a_quota(shared_cluster, name):
    shared_cluster.create_topic(name)
    shared_cluster.api.call("AlterQuota", client_id="greedy", produce_bytes_per_second=100)
    shared_cluster.kcat("-P", "-t", name, "-X", "client.id=greedy", stdin="x" * 30_000 + "\n")
    bundle = await_bundle(shared_cluster, lambda bundle: not bundle["missing"])
    assert events(bundle, "slow_request", cause="quota", client_id="greedy", quota_bytes_per_second="100")
    assert [each["client_id"] for each in bundle["brokers"][0]["clients"]["throttled"]] == ["greedy"]
    assert bundle["quotas"]["quotas"][0]["produce_bytes_per_second"] == "100"


def test_a_dead_broker_and_then_no_majority(make_cluster, tmp_path):
    cluster = make_cluster(3)
    cluster[1].kill()
    await_bundle(cluster, lambda bundle: events(bundle, "broker_silent", broker="1")
                 and brokers_with(bundle, "broker_unreachable") == {1} and ("everything", 1) in missing(bundle))

    cluster[2].kill()
    cluster[3].kill()
    done = cluster.cli.attempt("doctor", "--bundle", tmp_path / "none.json", "--timeout", "1s")
    assert done.returncode in (6, 7) and not (tmp_path / "none.json").exists()

    cluster[3].launch()
    bundle = await_bundle(cluster, lambda bundle: "metrics" in bundle["brokers"][-1])
    assert missing(bundle) >= {("everything", 1), ("everything", 2)} and bundle["brokers"][2]["settings"]


def test_a_bundle_has_only_what_its_user_may_see(make_cluster):
    cluster = make_cluster(1, login=True)
    cluster.api.call("CreateUser", user="ann", password="ann's password")
    cli = cluster.command_line(("ann", "ann's password"))
    refused = cli.attempt("doctor", "--bundle", "-", "-o", "json")
    assert "PERMISSION_DENIED" in refused.stderr and not refused.stdout
    cluster.api.call("CreateAcls", acls=[{"user": "ann", "resource": "ACL_RESOURCE_CLUSTER",
                                          "operation": "ACL_OPERATION_DESCRIBE"}])
    done = cli.attempt("doctor", "--bundle", "-", "--timeout", "60s")
    bundle = json.loads(done.stdout)
    assert missing(bundle) == {("settings", 1), ("cluster_settings", 1), ("quotas", 1)}
    assert "lacks settings from broker 1" in done.stderr
    assert bundle["brokers"][0]["metrics"] and "settings" not in bundle["brokers"][0]


def plant_in_requests(cluster, token):
    cluster.api.call("CreateUser", user="ann", password="PLANTED-user-password")
    assert cluster.command_line(("ann", "PLANTED-wrong-password")).attempt("topic", "list").returncode != 0
    with rpc.open_channel(cluster[1].grpc, cluster.authority) as channel:
        rpc.call(channel, "WhoAmI", {}, {"authorization": f"Bearer {token}"}, 20)
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["PLANTED-value"], key=b"PLANTED-key")
    cluster.api.call("CommitOffsets", group="billing", offsets=[{"topic": "orders", "metadata": "PLANTED-metadata"}])
    connection = cluster.amqp(client_properties={"connection_name": "amqps://app:PLANTED-name@broker/"})
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare("jobs", durable=True)
    channel.basic_publish("", "jobs", b"PLANTED-body")
    return connection


def plant_in_mirror(cluster, source, provider, directory):
    """The mirror starts with a password, and then fails with a client secret that the provider's refusal repeats."""
    source.create_topic("old")
    file = directory / "source.properties"
    common = f"bootstrap.servers={source.bootstrap}\nsecurity.protocol=SASL_PLAINTEXT\n"
    file.write_text(common + "sasl.mechanism=SCRAM-SHA-256\nsasl.username=admin\nsasl.password=PLANTED-mirror\n")
    cluster.varve("mirror", "create", "copy", "--from", source.bootstrap, "--topics", "old", "--credentials", "source")
    file.write_text(common + "sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.client.id=mirror\n"
                    "sasl.oauthbearer.client.secret=PLANTED-client-secret\n"
                    f"sasl.oauthbearer.token.endpoint.url={provider.issuer}/token?key=PLANTED-endpoint\n")
    source[1].restart()


def test_no_secret_and_no_record_reaches_the_bundle(make_cluster, tmp_path):
    # Without object_store.url, the broker neither uses nor checks the endpoint.
    source = make_cluster(1, {"object_store.endpoint": "key:PLANTED/+ url@store.invalid"}, start=False)
    source.require_login("PLANTED-mirror")
    source.start()
    (tmp_path / "token").write_text("PLANTED-provider-token")
    with IdentityProvider() as provider, S3Server() as s3:
        cluster = make_cluster(1, {
            **provider.settings, "security.oidc.jwks_url": f"{provider.issuer}/keys?key=PLANTED-query",
            "security.oidc.token_file": tmp_path / "token", "mirror.credentials_dir": tmp_path,
            "object_store.url": "s3://bucket/varve", "object_store.endpoint": s3.endpoint, "backup.interval": "1s",
            "log.slow_request": "1ms",
        }, start=False, tls=True, login=True)
        cluster[1].environment |= KEY_VARIABLES
        cluster.start()  # The first start needs a store that answers.
        cluster[1].stop()
        cluster[1].environment["AWS_SESSION_TOKEN"] = "PLANTED-session"
        s3.script = [refusal(403, "AccessDenied")] * 1000
        cluster.start()
        token = provider.token()
        with plant_in_requests(cluster, token):
            plant_in_mirror(cluster, source, provider, tmp_path)
            bundle = await_bundle(cluster, lambda bundle: not bundle["missing"] and "AccessDenied" in str(bundle)
                                  and "HTTP status 401" in str(bundle["mirrors"]))
        text = json.dumps(bundle) + "".join(str(each[1].call("GetBrokerReport")) for each in (cluster, source))
    assert f"{provider.issuer}/keys?[hidden]" in text and "amqps://[hidden]@broker/" in text
    with open(cluster[1].settings["tls.key"]) as key:
        secrets = ["PLANTED", "mirror:PLANTED", ADMIN_PASSWORD, SECRET, token.split(".")[2], key.read().splitlines()[2]]
    for secret in secrets:
        in_base64 = base64.b64encode(secret.encode()[:len(secret) // 3 * 3]).decode()
        for form in secret, urllib.parse.quote_plus(secret), secret.encode().hex(), in_base64:
            at = text.find(form)
            assert at < 0, text[at - 200:at + 100]
