"""Every page and action of the console in Chromium. The tests share three brokers, and the last kills one."""
import contextlib
import http.server
import json
import tempfile
import threading
import time
import urllib.parse

import confluent_kafka
import msgpack
import pika
from console_api import Api
from console_page import FOREIGN_NAME, Page
from secure_cluster import SecureCluster, password_of
from selenium.webdriver.common.keys import Keys
from varve_harness import Cluster, once_per_file, until_file_ends, wait_for
from varve_harness.identity_provider import IdentityProvider
from wire_client import WireClient

MARKUP = '<img src=x onerror="document.title=1"><script>document.title=1</script>'
ORDERS = 3000


@once_per_file
def world():
    """Three brokers with the topic `orders`, and a browser at the first one."""
    cluster = Cluster(3, {"security.authentication": "optional", "shards": 1, "amqp.address": "off"})
    cluster[1].settings["amqp.address"] = cluster[1].amqp
    until_file_ends(cluster)
    api = Api(cluster.brokers[1])
    api.call("TopicService/CreateTopic", {"name": "orders", "partitions": 3})
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for number in range(ORDERS):
        value = json.dumps({"order": number, "item": "needle" if number == 1234 else "tea", "paid": True})
        producer.produce("orders", value, f"customer-{number}", partition=number % 3)
    assert producer.flush(30) == 0
    return cluster, api, until_file_ends(Page(cluster.brokers[1].http))


def test_empty_pages_say_what_to_do():
    _, _, page = world()
    for route, advice in (("groups", "varve consume"), ("transactions", "No reader is held back"),
                          ("queues", "varve queue create"), ("consumers", "Workers appear here"),
                          ("policies", "Choose Set policy"), ("exchanges/missing", "Choose one from the list"),
                          ("access", "Choose Create user"),
                          ("topics/missing", "varve topic"), ("nowhere", "Choose one from the menu")):
        page.open(route)
        page.see(advice)
        page.picture("empty-" + route.replace("/", "-"))


def test_overview_shows_every_broker_and_live_rates():
    cluster, _, page = world()
    page.open("")
    page.see("Healthy", "3 of 3 brokers answered")
    addresses = [broker.grpc for broker in cluster.brokers.values()]
    page.rows("brokers", lambda rows: [row[2] for row in rows] == addresses)
    cluster.varve("topic", "create", "ticks")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})

    def latency_is_charted():
        producer.produce("ticks", "tick")
        producer.flush(30)
        return "ms" in page.script("return document.querySelector('[aria-label=\"Produce latency\"]').innerText")

    page.until(latency_is_charted, "a produce latency")
    page.picture("overview")
    background = "return getComputedStyle(document.body).backgroundColor"
    light = page.script(background)
    page.press("Dark theme")
    page.driver.refresh()
    page.see("Healthy", "Light theme")
    assert page.script(background) != light
    page.script("localStorage.clear()")
    page.driver.refresh()


def test_a_connection_to_another_broker_is_shown_and_closed():
    cluster, _, page = world()
    with WireClient(cluster.bootstrap.split(",")[1], client_id=MARKUP) as client:
        client.ask("Metadata", 12)
        page.open("clients")
        page.see(MARKUP)
        page.picture("clients")
        page.fill("Filter connections", "onerror")
        (row,) = page.rows("connections", lambda rows: len(rows) == 1)
        assert row[:3] + row[4:5] == [MARKUP, "anonymous", "kafka", "2"], row
        page.press("Close")
        page.see_in_dialog(MARKUP)
        page.press("Close connection")
        page.see("Closed connection 2-", "No connections match")


def test_a_throttled_client_is_shown():
    cluster, _, page = world()
    leader = cluster.api.leader("orders")
    cluster.api.call("AlterQuota", client_id=MARKUP, consume_bytes_per_second=1)
    wait_for(lambda: leader.call("ListQuotas", with_client_ids=True).quotas, "the quota")
    with WireClient(leader.kafka, client_id=MARKUP) as client:
        client.ask("Fetch", 12, topics=[{"topic": "orders", "partitions": [{"partition_max_bytes": 1}]}])
    page.open("clients")
    (row,) = page.rows("throttled clients", lambda rows: len(rows) == 1)
    cluster.api.call("AlterQuota", client_id=MARKUP, consume_bytes_per_second=0)
    assert row[:3] + row[4:6] == [MARKUP, "anonymous", "kafka", str(leader.node), "consume 1 B/s"], row


def test_a_topic_is_created_altered_written_and_deleted():
    cluster, api, page = world()
    page.open("topics")
    page.press("Create topic")
    page.fill("Name", "no spaces")
    page.press("Create")
    page.see("Use 1 to 249")
    page.fill("Name", "notes")
    page.fill("Partitions", 3)
    page.fill("Settings", "retention.ms=86400000")
    page.picture("topic-create")
    page.press("Create")
    page.see("Created the topic notes", "No records here")
    partition = next(number for number, node in enumerate(api.leaders("notes")) if node != 1)
    page.press("Produce a record")
    page.fill("Partition", partition)
    page.fill("Value", "grüße")
    page.picture("produce")
    page.press("Produce")
    assert [(row[0], row[4]) for row in page.rows("records")] == [(str(partition), "grüße")]
    assert cluster.varve("consume", "notes", "--from", "start", "-e") == "grüße\n"
    page.press("Settings")
    page.press("Edit: Change retention.ms")
    page.fill("Value", 7200000)
    page.press("Save")
    page.rows("settings", lambda rows: ["retention.ms", "7200000", "2 h"] in [row[:3] for row in rows])
    page.picture("topic-settings")
    page.open("topics")
    page.rows("topics", lambda rows: {("notes", "2 h"), ("orders", "forever")} <= {(row[0], row[4]) for row in rows})
    page.open("topics/notes/settings")
    page.press("Add partitions")
    page.press("Add")
    page.see("notes has 4 partitions now")
    page.press("Delete")
    page.press("Delete topic")
    assert "notes" in api.topics()
    page.fill("Type notes", "notes")
    page.picture("topic-delete")
    page.press("Delete topic")
    page.rows("topics", lambda rows: rows and rows[0][0] == "orders" and "3,000 records" in rows[0][3])
    page.picture("topics")
    assert "notes" not in api.topics()


def listed_records(page):
    return int(page.script("return document.querySelector('.progress b').textContent").split()[0].replace(",", ""))


def test_records_are_browsed_filtered_and_followed():
    cluster, _, page = world()
    page.open("topics/orders")
    assert max(int(row[1]) for row in page.rows("records")) == ORDERS // 3 - 1
    page.see("Load more")
    first = listed_records(page)
    assert 100 <= first < ORDERS
    page.picture("records")
    page.press("Load more")
    page.until(lambda: listed_records(page) >= first + 100, "another page of records")
    page.find("a", "Records").send_keys("/")
    page.driver.switch_to.active_element.send_keys("NEEDLE", Keys.ENTER)
    page.see("1 found", "read 3,000 of 3,000 offsets")
    assert [row[3] for row in page.rows("records")] == ["customer-1234"]
    page.open("topics/orders/records?from=oldest&filter=needle&in=key")
    page.see("No record matches")
    page.open("topics/orders/records?from=offset&at=998&partition=2")
    page.rows("records", lambda rows: [row[:2] for row in rows] == [["2", "998"], ["2", "999"]])
    page.open("topics/orders/records?from=tail&filter=later")
    page.see("Waiting for records")
    since = int(time.time() * 1000)
    cluster.varve("produce", "orders", stdin="later\n")
    assert [row[4] for row in page.rows("records")] == ["later"]
    page.open(f"topics/orders/records?from=time&at={since}")
    page.see("read 1 of 1 offset")
    page.press("Partitions")
    page.rows("partitions", lambda rows: [row[1] for row in rows] == ["in sync"] * 3)
    page.picture("partitions")


def test_the_newest_records_are_found_before_the_gap_of_a_restore():
    with tempfile.TemporaryDirectory() as store, Cluster(1, {"object_store.url": f"file://{store}"}) as cluster:
        cluster.varve("topic", "create", "restored")
        cluster.varve("produce", "restored", stdin="old\n" * 150)
        cluster.varve("backup", "now")
        cluster.varve("topic", "delete", "restored", "--yes")
        cluster.varve("topic", "restore", "restored", "--offset-gap", "random")
        cluster.varve("produce", "restored", stdin="new\n")
        with Page(cluster.brokers[1].http) as page:
            page.open("topics/restored")
            page.rows("records", lambda rows: len(rows) > 2 and [rows[0][4], rows[1][1]] == ["new", "149"])
            page.see("unknown")


def test_tables_with_long_names_fit_the_window():
    _, _, page = world()
    name = "billing.invoices.europe_west.reconciliation.nightly_export.second_attempt.v2"
    cluster = Cluster(1, {"shards": 1, "rack": "europe-west4-a"})
    broker = cluster[1]
    # No client of this test connects to the advertised address.
    broker.settings["kafka.advertise"] = "varve-0.varve-headless.messaging.svc.cluster.test:9092"
    broker.settings["amqp.address"] = broker.amqp
    url = pika.URLParameters(f"amqp://{broker.amqp}")
    url.client_properties = {"connection_name": name}
    with cluster, pika.BlockingConnection(url) as connection:
        cluster.varve("topic", "create", name, "--set", "retention.ms=7d", "--set", "retention.bytes=100GiB")
        cluster.varve("produce", name, "--key", name, stdin=name * 3)
        cluster.varve("consume", name, "--group", name, "--from", "start", "-e")
        channel = connection.channel()
        channel.queue_declare(name, auto_delete=True, arguments={"x-single-active-consumer": True})
        channel.basic_consume(name, print, consumer_tag=name)
        for route, table in (("", "brokers"), ("topics", "topics"), (f"topics/{name}", "records"),
                             ("clients", "connections"), ("queues", "queues"), ("consumers", "consumers"),
                             ("groups", "groups"), (f"groups/{name}", "partitions")):
            page.open(route, f"http://{broker.http}")
            page.rows(table)
            page.picture(f"long-{table}")
        page.press("Reset offsets")
        page.press("Preview")
        page.rows("preview")
        page.open("")


def test_values_are_readable_and_stay_text():
    cluster, _, page = world()
    cluster.varve("topic", "create", "mixed")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    packed = msgpack.packb({"id": 2**63, "tags": ["a", "b"]})
    for value in (MARKUP, packed, '{"cut": ', b"\x00\x01\xfe", None, "a\u202eb"):
        producer.produce("mixed", value, MARKUP, headers={MARKUP: MARKUP})
    assert producer.flush(30) == 0
    page.open("topics/mixed/records?from=oldest")
    shown = [MARKUP, 'MessagePack {"id": 9223372036854775808, "tags": ["a", "b"]}', 'not valid JSON {"cut":',
             "00 01 fe", "null", "a\\u202eb"]
    page.rows("records", lambda rows: [row[4] for row in rows] == shown)
    page.picture("formats")
    page.press("1")
    page.see("Partition 0, offset 1", '"tags": [\n    "a",')
    page.picture("record")
    assert page.script("return document.querySelectorAll('main img, main script').length") == 0
    page.driver.switch_to.active_element.send_keys(Keys.ESCAPE)
    page.until(lambda: page.script("return document.activeElement.textContent") == "1", "the focus to return")
    page.press("2")
    page.see("The value is not valid JSON")
    assert page.script_errors() == []
    assert page.script("try { document.body.innerHTML = '<b>'; } catch (error) { return error.name; }") == "TypeError"
    assert any("TrustedHTML" in error for error in page.script_errors())


def consume_orders(cluster, group):
    """Returns a member of the group that has committed offset 400 in every partition."""
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": group,
                                         "client.id": "till-7", "enable.auto.commit": False})
    consumer.subscribe(["orders"])
    wait_for(lambda: consumer.poll(0.05) or consumer.assignment(), "an assignment")
    consumer.commit(offsets=[confluent_kafka.TopicPartition("orders", each, 400) for each in range(3)],
                    asynchronous=False)
    return consumer


def test_a_group_shows_its_lag_and_is_reset_after_a_preview():
    cluster, _, page = world()
    group = "billing/<b>?#"
    with contextlib.closing(consume_orders(cluster, group)):
        page.open("groups")
        page.rows("groups", lambda rows: rows and rows[0][0] == group and rows[0][4].startswith("1,80"))
        page.picture("groups")
        page.press(group)
        assert page.rows("members")[0][1:3] == ["till-7 at 127.0.0.1", "orders 0–2"]
        page.picture("group")
    page.see("No members")
    page.press("Reset offsets")
    page.press("Preview")
    assert [row[4] for row in page.rows("preview")] == ["reads 400 again"] * 3
    page.picture("group-reset")
    page.choose("Move to", "An offset")
    page.fill("Offset", 450)
    page.press("Preview")
    page.rows("preview", lambda rows: [row[2:] for row in rows] == [["400", "450", "skips 50"]] * 3)
    page.press("Reset offsets")
    page.rows("partitions", lambda rows: [row[2] for row in rows] == ["450"] * 3)
    page.driver.refresh()
    page.press("Delete")
    page.press("Delete group")
    page.see("No consumer groups yet")


def test_a_share_group_shows_its_type_and_start_offsets_and_is_reset():
    cluster, _, page = world()
    topics = [{"topic_name": "orders", "partitions": [{"partition_index": n, "start_offset": 400} for n in range(3)]}]

    def creates_group(broker):
        with WireClient(broker.kafka) as client:
            client.ask("FindCoordinator", 3, key="packers")
            return client.ask("AlterShareGroupOffsets", 0, group_id="packers", topics=topics)["error_code"] == 0

    wait_for(lambda: any(map(creates_group, cluster)), "the share group")
    page.open("groups")
    page.rows("groups", lambda rows: rows and rows[0][2] == "Kafka share" and rows[0][4].startswith("1,80"))
    page.press("packers")
    page.see("Start offset")
    page.press("Reset offsets")
    page.press("Preview")
    assert [row[4] for row in page.rows("preview")] == ["reads 400 again"] * 3
    page.press("Reset offsets")
    page.rows("partitions", lambda rows: [row[2] for row in rows] == ["0"] * 3)
    page.driver.refresh()
    page.press("Delete")
    page.press("Delete group")
    page.see("No consumer groups yet")


def test_a_transaction_shows_whom_it_holds_back_and_is_aborted():
    cluster, _, page = world()
    cluster.varve("consume", "orders", "--group", "shipping", "--from", "start", "-e")
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "checkout-1"})
    producer.init_transactions(30)
    producer.begin_transaction()
    for _ in range(2):
        producer.produce("orders", "undecided", partition=1)
    assert producer.flush(30) == 0
    page.open("transactions")
    assert page.rows("transactions")[0][:2] == ["checkout-1", "ongoing"]
    page.picture("transactions")
    page.press("checkout-1")
    page.see("holds back 2 records")
    assert page.rows("groups") == [["shipping", "1", "0"]]
    page.picture("transaction")
    page.open("groups/shipping")
    page.see("An open transaction holds this group back", "in 1 partition of this group")
    page.press("checkout-1")
    page.see("holds back 2 records")
    page.press("Abort")
    page.press("Abort transaction")
    assert page.rows("transactions")[0][1:3] == ["aborted", "an operator"]


def test_a_queue_is_peeked_redriven_and_purged():
    cluster, api, page = world()
    cluster.varve("queue", "create", "jobs", "--dead-letter-queue", "jobs.dead")
    host, port = cluster.brokers[1].settings["amqp.address"].split(":")
    with pika.BlockingConnection(pika.ConnectionParameters(host, int(port))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_bind("jobs", "amq.topic", "resize.*")
        for number in range(5):
            channel.basic_publish("amq.topic", "resize.png", json.dumps({"image": number}))
        for _ in range(2):
            channel.basic_reject(channel.basic_get("jobs")[0].delivery_tag, requeue=False)
    page.open("queues")
    page.rows("queues", lambda rows: [row[1] for row in rows] == ["3", "2"])
    page.picture("queues")
    page.press("jobs")
    assert page.rows("bindings") == [["amq.topic", "resize.*", "", "Unbind"]]
    page.press("Peek")
    page.rows("messages", lambda rows: [row[2] for row in rows] == [f'{{"image": {each}}}' for each in (2, 3, 4)])
    page.picture("queue")
    page.press("jobs.dead")
    page.see("No bindings")
    page.press("Peek")
    assert [row[2] for row in page.rows("messages")] == ["rejected in jobs"] * 2
    page.press("1")
    page.see("x-death")
    page.picture("queue-message")
    page.press("Close")
    page.press("Redrive")
    page.press("Redrive")
    page.see("Moved 2 messages")
    page.open("queues/jobs")
    page.see("resize.*")
    page.press("Purge")
    page.press("Cancel")
    assert api.call("QueueService/DescribeQueue", {"queue": "jobs"})["queue"]["statistics"]["ready"] == "5"
    page.press("Purge")
    page.press("Purge queue")
    page.see("Purged 5 messages")
    page.press("Delete")
    page.fill("Type jobs", "jobs")
    page.press("Delete queue")
    page.rows("queues", lambda rows: [row[0] for row in rows] == ["jobs.dead"])


def log_in(page, user, password):
    page.fill("User", user)
    page.fill("Password", password)
    page.press("Log in")


def test_a_user_is_created_logs_in_and_is_held_to_its_acls(cluster):
    _, _, page = world()
    for topic in ("mixed", "orders"):
        cluster.create_topic(topic)
    cluster.accept_users().api.produce("orders", ["tea"])
    origin = f"http://{cluster[1].http}"
    page.open("access", origin)
    page.press("Create user")
    page.fill("Name", "ada")
    page.fill("Password", "first")
    page.press("Create")
    page.see("Created the user ada")
    page.fill("Filter users", "ada")
    page.rows("users", lambda rows: len(rows) == 1)
    page.press("Set password")
    page.fill("Password", "sécret:2")
    page.press("Set password")
    page.see("Changed the password")
    page.picture("users")
    page.press("ACLs")
    for topic in ("mixed", "orders"):
        page.press("Add ACL")
        page.fill("User", "ada")
        page.fill("Name", topic)
        page.picture("acl-add")
        page.press("Add")
        page.rows("ACLs", lambda rows, topic=topic: topic in [row[4] for row in rows])
    page.picture("acls")
    page.fill("Filter ACLs", "ada")
    page.rows("ACLs", lambda rows: len(rows) == 2)
    page.press("Delete")
    page.see("allow ada read on topic mixed")
    page.press("Delete ACL")
    page.rows("ACLs", lambda rows: [row[4] for row in rows] == ["orders"])
    page.press("Log in")
    log_in(page, "ada", "first")
    page.see("Provide valid credentials")
    page.picture("login")
    page.tick("Stay logged in")
    log_in(page, "ada", "sécret:2")
    page.see("Log out")
    page.open("topics", origin)
    page.driver.refresh()
    assert [row[0] for row in page.rows("topics")] == ["orders"]
    page.open("", origin)
    page.see("The overview needs Describe on the cluster")
    page.picture("denied")
    page.open("topics/orders", origin)
    page.rows("records")
    cluster.api.call("DeleteUser", user="ada")
    page.press("Continue without a login")
    page.see("anonymous")
    page.open("")


def test_a_token_logs_in():
    _, _, page = world()
    with IdentityProvider() as provider, SecureCluster(settings={"shards": 1, **provider.settings}) as cluster:
        page.open("topics", f"http://{cluster.brokers[1].http}")
        page.press("Use a token")
        for audience, shown in (("billing", 'audience is "billing"'), ("varve", "oidc:ann")):
            page.fill("Access token", provider.token(aud=audience))
            page.press("Log in")
            page.see(shown)
        page.press("Log out")
        page.see("Log in to varve")
        page.open("")


def test_a_secured_broker_shows_nothing_before_a_login():
    _, _, page = world()
    with SecureCluster(settings={"shards": 1}, tls=True) as cluster:
        cluster.create_topics("public", "private")
        cluster.add_user("reader", ("Read", "topic", "public"))
        origin = f"https://{cluster.brokers[1].http}"
        page.open("topics", origin)
        page.see("Log in to varve")
        assert "public" not in page.text() and "without a login" not in page.text()
        log_in(page, "reader", password_of("reader"))
        assert [row[0] for row in page.rows("topics")] == ["public"]
        page.press("public")
        page.press("Produce a record")
        page.press("Produce")
        page.see("lacks the right write")
        page.picture("produce-denied")
        page.press("Cancel")
        page.press("Log out")
        log_in(page, "admin", password_of("admin"))
        page.press("Overview")
        page.see("1 of 1 broker answered")
        page.open("")


class OtherSite(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        pass


def test_another_site_neither_reads_nor_changes_anything():
    _, api, page = world()
    assert page.script_errors() == []
    attempt = """
        const [url, init, done] = arguments;
        fetch(url, init).then((response) => done(response.status), () => done('blocked'));"""
    create = "/console/api/call?method=" + urllib.parse.quote("varve.v1.TopicService/CreateTopic")
    post = {"method": "POST", "body": '{"name": "planted"}', "headers": {"Content-Type": "application/json"}}
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), OtherSite) as site:
        threading.Thread(target=site.serve_forever, args=(0.01,), daemon=True).start()
        page.driver.get(f"http://127.0.0.1:{site.server_port}/")
        site.shutdown()
    for path, init in ((create, post), (create, post | {"mode": "no-cors"}), ("/metrics", {})):
        assert page.driver.execute_async_script(attempt, f"http://{page.address}{path}", init) == "blocked", init
    page.driver.get(f"http://{page.address.replace('127.0.0.1', FOREIGN_NAME)}/healthz")
    for path, init in ((create, post), ("/metrics", {}), ("/metrics", {"headers": {"Accept-Language": ""}})):
        assert page.driver.execute_async_script(attempt, path, init) == 403, path
    assert "planted" not in api.topics()
    page.script_errors()


def test_every_broker_shows_the_whole_cluster():
    cluster, _, page = world()
    for node in (2, 3):
        origin = f"http://{cluster.brokers[node].http}"
        page.open("", origin)
        page.see("3 of 3 brokers answered")
        for partition in range(3):
            page.open(f"topics/orders/records?partition={partition}", origin)
            page.rows("records", lambda rows, wanted=str(partition): {row[0] for row in rows} == {wanted})
        page.open("groups", origin)
        page.see("shipping")


def test_the_page_reports_a_killed_broker_and_keeps_working():
    cluster, api, page = world()
    partition, node = next(each for each in enumerate(api.leaders("orders")) if each[1] != 1)
    page.open("")
    page.see("3 of 3 brokers answered")
    cluster.brokers[node].kill()
    page.see("2 of 3 brokers answered", "broker_unreachable", "under_replicated")
    nested = "return document.querySelector('[aria-label=\"Consequences of broker_unreachable\"]')?.innerText ?? ''"
    page.until(lambda: "under_replicated" in page.script(nested), "the consequence under its cause")
    doctor = json.loads(cluster.varve("doctor", "-o", "json", code=9))
    page.see(next(each["advice"] for each in doctor["conditions"] if each["code"] == "broker_unreachable"))
    assert page.rows("brokers")[node - 1][1].startswith("unreachable")
    page.picture("overview-broker-down")
    page.open("topics/orders/partitions")
    page.rows("partitions", lambda rows: rows and all(f"{node} down" in row[3] for row in rows))
    page.picture("partitions-broker-down")
    page.open(f"topics/orders/records?from=tail&partition={partition}")
    page.press("Produce a record")
    page.fill("Partition", partition)
    page.fill("Value", "after the failover")
    page.press("Produce")
    page.rows("records", lambda rows: rows and rows[0][4] == "after the failover")
    page.open("groups")
    page.see(f"Node {node} did not answer", "shipping")
    cluster.brokers[1].kill()
    page.see("open the HTTP address of another broker", "shipping")
    page.picture("connection-lost")
    assert page.script_errors() == []
