"""The console's pages for queues, exchanges, consumers, policies and virtual hosts, and the text of records."""
import json
import urllib.parse
from typing import Any

import confluent_kafka
import msgpack
import pika
from console_api import Api
from console_page import Page, submit
from varve_harness import Cluster, once_per_file, until_file_ends

HOST = "shop/<b>&"
IN_HOST = urllib.parse.urlencode({"vhost": HOST})


@once_per_file
def world() -> tuple[Any, Any, Any]:
    cluster = until_file_ends(Cluster(1, {"shards": 1})).accept_users()
    return cluster, Api(cluster.brokers[1]), until_file_ends(Page(cluster.brokers[1].http))


def test_the_overview_shows_a_mirrors_lag() -> None:
    cluster, _, page = world()
    with Cluster(1) as source:
        source.varve("topic", "create", "mirrored")
        cluster.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", "mirrored", "--wait")
        page.open("")
        page.see("Mirrors", "following", source.bootstrap, "100%")
        cluster.varve("mirror", "delete", "old", "--keep-topics")
        cluster.varve("topic", "delete", "mirrored", "--yes")


def test_the_filter_finds_what_the_page_shows() -> None:
    cluster, _, page = world()
    cluster.varve("topic", "create", "texts")
    long = "two  spaces, a:b {c} " * 20
    values = [json.dumps({"name": "Zoë"}), '{"name":"Zoë"}', msgpack.packb({"name": "Zoë", "n": 4711}), "Zoe\u0308",
              b"\x00\xca\xfe", "  a  b\nc\u200b", "ΟΣΑ", json.dumps({"quote": 'say "hi"'}),
              json.dumps([long]), "[-0]"]
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap})
    for value in values:
        producer.produce("texts", value)
    assert producer.flush(30) == 0
    page.open("topics/texts/records?from=oldest")
    page.rows("records", lambda rows: len(rows) == len(values) and rows[8][4].endswith("…"))
    # innerText is the text as it is laid out, without the spaces that the browser collapses.
    shown = page.script("return [...document.querySelectorAll('.preview code')].map((code) => code.innerText)")
    assert (shown[5], shown[8], shown[9]) == ("  a  b\\nc\\u200b", f'["{long}'[:300] + "…", "[-0]"), shown
    page.picture("texts")
    searches = {"zoË": [0, 1, 2, 3], '"name": "Zoë"': [0, 1, 2], '"n": 4711': [2], "ca fe": [4], "ΟΣ": [6],
                'say "hi"': [7], "a  b": [5], "a b": [], shown[5]: [5], shown[7]: [7], shown[8][:-1]: [8]}
    for text, offsets in searches.items():
        page.open("topics/texts/records?" + urllib.parse.urlencode({"from": "oldest", "filter": text}))
        page.until(lambda text=text: page.find("input", "Filter").get_attribute("value") == text, text)
        page.see(f"{len(offsets)} found · read {len(values)} of")
        if offsets:
            assert [int(row[1]) for row in page.rows("records")] == offsets, text


def test_a_virtual_host_gets_a_queue_an_exchange_and_messages() -> None:
    _, api, page = world()
    page.open("vhosts")
    submit(page, "Create virtual host", "Create", Name=HOST, Description="The web shop")
    page.rows("virtual hosts", lambda rows: [row[0] for row in rows] == ["/", HOST])
    page.picture("vhosts")
    page.press(HOST)
    page.press("Create queue")
    page.fill("Name", "mail")
    page.fill("Arguments", "x-max-priority=many")
    page.press("Create")
    page.see("Invalid arg")
    page.press("Cancel")
    submit(page, "Create queue", "Create", Name="mail", Arguments="x-max-priority=5")
    submit(page, "Publish a message", "Publish", Body="grüße", Priority=2, Headers='tries=1\nzip="01"')
    page.press("Queues")
    page.rows("queues", lambda rows: [row[:2] for row in rows] == [["mail priorities", "1"]])
    page.press("Exchanges")
    submit(page, "Create exchange", "Create", Name="events")
    page.press("Publish a message")
    page.press("Publish")
    page.see("has no binding that matches")
    page.press("Cancel")
    for key in ("order", "typo"):
        submit(page, "Bind", "Bind", Name="mail", Routing_key=key)
    page.rows("bindings", lambda rows: [row[:2] for row in rows] == [["mail", "typo"], ["mail", "order"]])
    page.picture("exchange")
    submit(page, "Unbind", "Unbind")
    page.rows("bindings", lambda rows: [row[1] for row in rows] == ["order"])
    submit(page, "Publish a message", "Publish", Routing_key="order", Body="routed")
    page.press("Exchanges")
    page.rows("exchanges", lambda rows: len(rows) == 7)
    page.picture("exchanges")
    page.choose("Virtual host", "/")
    page.rows("exchanges", lambda rows: len(rows) == 6)
    peeked = api.call("QueueService/Peek", {"virtualHost": HOST, "queue": "mail", "maxMessages": 5})
    first, second = peeked["deliveries"]
    assert first["message"]["headers"] == {"tries": {"integer": "1"}, "zip": {"text": "01"}}
    assert (first["message"]["priority"], second["exchange"]) == (2, "events")


def test_a_queue_shows_its_consumers_and_its_policy() -> None:
    cluster, _, page = world()
    address, port = cluster.brokers[1].settings["amqp.address"].split(":")
    with pika.BlockingConnection(pika.ConnectionParameters(
            address, int(port), HOST, heartbeat=0, client_properties={"connection_name": "mailer"})) as connection:
        channel = connection.channel()
        channel.basic_get("mail")
        channel.basic_qos(prefetch_count=4)
        channel.basic_consume("mail", lambda *_: None, consumer_tag="<i>worker")
        page.open(f"policies?{IN_HOST}")
        submit(page, "Set policy", "Save", Name="short", Pattern="^m", Definition="max-length=5\noverflow=drop-head")
        submit(page, "Edit", "Save", Priority=3)
        page.rows("policies", lambda rows: [row[:5] for row in rows] == [
            ["short", "^m", "Queues", "3", '{max-length: 5, overflow: "drop-head"}']])
        page.picture("policies")
        page.press("Consumers")
        page.rows("consumers", lambda rows: [[row[0], row[1], row[2], row[6], row[7]] for row in rows] == [
            ["mail", "Not subscribed amqp", "mailer", "–", "1"], ["mail", "<i>worker amqp", "mailer", "4", "1"]])
        page.picture("consumers")
        page.press("mail")
        page.see("policy short", "<i>worker", "Rates", "events")
        page.picture("queue-consumers")
        page.press("127.0.0.1:")
        page.rows("connections", lambda rows: [(row[0], row[5]) for row in rows] == [("mailer", HOST)])
    page.open(f"policies?{IN_HOST}")
    submit(page, "Delete", "Delete policy")
    page.see("No policies yet")


def test_acls_name_their_virtual_host_and_go_with_it() -> None:
    def of_ada(rows):
        return [row for row in rows if row[0] == "ada"]

    _, _, page = world()
    page.open("access/acls")
    for count, host in enumerate(("/", HOST, "Every virtual host"), 1):
        page.press("Add ACL")
        page.choose("Resource", "Queue")
        page.until(lambda: HOST in page.find("select", "Virtual host").text, "the virtual hosts")
        page.choose("Virtual host", host)
        page.fill("User", "ada")
        page.fill("Name", "mail")
        page.press("Add")
        page.rows("ACLs", lambda rows, count=count: len(of_ada(rows)) == count)
    page.picture("acls-vhosts")
    page.fill("Filter ACLs", "virtual host /")
    page.rows("ACLs", lambda rows: len(rows) == 1)
    submit(page, "Delete", "Delete ACL")
    page.see("Deleted 1 ACL.")
    page.open(f"exchanges/events?{IN_HOST}")
    submit(page, "Delete", "Delete exchange", Type_events="events")
    page.rows("exchanges", lambda rows: len(rows) == 6)
    page.press("Virtual hosts")
    submit(page, "Delete", "Delete virtual host", Type=HOST)
    page.see("with 1 queue and 2 messages")
    page.open("access/acls")
    page.rows("ACLs", lambda rows: [row[5] for row in of_ada(rows)] == ["every one"])
    assert page.script_errors() == []
