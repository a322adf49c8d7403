"""The JSON API on the HTTP port."""
import base64
import concurrent.futures
import http.client
import json
import re
import socket

import pytest
from varve_harness import SOURCE, run, wait_for

BASE64 = {"varve-base64": "true"}


def post(broker, method, body=None, headers=None, verb="POST"):
    connection = http.client.HTTPConnection(broker.http, timeout=60)
    try:
        connection.request(verb, f"/v1/{method}", body if isinstance(body, bytes) else json.dumps(body or {}),
                           {"content-type": "application/json"} | broker.authorization() | (headers or {}))
        response = connection.getresponse()
        text = response.read()
        return response.status, json.loads(text) if text.startswith(b"{") else text
    finally:
        connection.close()


def outcome(*arguments, **options):
    status, error = post(*arguments, **options)
    return status, error["details"][0]["reason"]


@pytest.fixture(scope="module")
def trio(make_shared_cluster):
    return make_shared_cluster(3)


def test_the_manuals_commands_work_at_every_broker(trio):
    script = "".join(re.findall(r"```sh\n(.*?)```", (SOURCE / "docs/reference/json-api.md").read_text(), re.DOTALL))
    for broker in trio:
        commands = script.replace("localhost:9644", broker.http).replace("orders", f"orders-{broker.node}")
        fetched = json.loads(run(["bash", "-ec", commands], environment=trio.cli.environment).splitlines()[-1])
        assert [(each["keyText"], each["valueText"]) for each in fetched["results"][0]["records"]] == [("17", "paid")]


def encoded(data):
    return base64.b64encode(data).decode()


def test_records_are_given_and_read_as_text(trio, name):
    trio.create_topic(name)
    every_character = "".join(map(chr, [*range(0xD800), *range(0xE000, 0x10100), 0xE0001, 0x10FFFF]))
    records = [{"keyText": "k", "valueText": every_character, "headers": [{"key": "h", "valueText": "é"}]},
               {"key": encoded(b"\xff"), "value": "paid", "headers": [{"key": "h", "value": encoded(b"\xed\xa0\x80")}]},
               {"keyText": "", "valueText": "", "headers": [{"key": "h"}]},
               {"keyText": "0", "valueText": '{"keyText":0}', "headers": [{"key": '"valueText":1', "valueText": "1"}]},
               {"headers": []}]
    produce = {"topic": name, "items": [{"records": {"records": records}}]}
    assert post(trio[1], "LogService/Produce", produce, BASE64)[0] == 200

    def fetch(query, **fields):
        result = post(trio[2], f"LogService/Fetch{query}", {"partitions": [{"topic": name}], **fields})[1]["results"][0]
        return [{key: each[key] for key in each.keys() - {"offset", "timestampMs"}} for each in result["records"]]

    assert fetch("?text=true") == records
    assert fetch("", plainRecords=True)[0] == {"key": encoded(b"k"), "value": encoded(every_character.encode()),
                                               "headers": [{"key": "h", "value": encoded("é".encode())}]}


def test_messages_are_given_and_read_as_text(trio, name):
    trio.api.call("CreateQueue", queue=name)
    messages = [{"body": None, "body_text": "job"}, {"body": encoded(b"\xc3")}, {}]
    assert post(trio[1], "QueueService/Send", {"queue": name, "messages": messages}, BASE64)[0] == 200

    def bodies(method):
        deliveries = post(trio[1], f"QueueService/{method}", {"queue": name, "maxMessages": 3})[1]["deliveries"]
        return [{key: value for key, value in each["message"].items() if "body" in key} for each in deliveries]

    assert bodies("Peek") == bodies("Peek?text=false") == [{"body": "am9i"}, {"body": "ww=="}, {"body": ""}]
    assert bodies("Peek?text=true") == bodies("Receive?text=true") == [
        {"bodyText": "job"}, {"body": "ww=="}, {"bodyText": ""}]


def test_a_mistyped_settlement_is_refused_and_keeps_the_message(trio, name):
    trio.api.call("CreateQueue", queue=name)
    trio.api.call("Send", queue=name, messages=[{"body": b"job"}])
    received = post(trio[1], "QueueService/Receive", {"queue": name, "waitMs": 20_000, "leaseMs": 600_000})[1]

    def settlement(**fields):
        return {"settlements": [{"receipt": received["deliveries"][0]["receipt"], **fields}]}

    for mistake in {"acton": "RELEASE"}, {"action": "RELAESE"}, {"action": ""}, {"action": 9}, {"delayMs": 5}:
        assert outcome(trio[1], "QueueService/Settle", settlement(**mistake)) == (400, "INVALID_REQUEST"), mistake
    status, reply = post(trio[1], "QueueService/Settle", settlement(action="RELEASE"))
    assert (status, reply["results"]) == (200, [{}])


def test_doubtful_text_is_refused(trio):
    for message in (b'{"body": "am9i", "bodyText": "job"}', b'{"bodyText": "\xff"}', b'{"bodyText": "\\ud800"}',
                    b'{"bodyText": "\\udc00"}', b'{"bodyText": {"id": 1}}', b'{"bodyText": 1}'):
        send = b'{"queue": "q", "messages": [%s]}' % message
        for headers in {}, BASE64:
            assert outcome(trio[1], "QueueService/Send", send, headers) == (400, "INVALID_REQUEST"), message
    assert outcome(trio[1], "QueueService/Send?text=true", {"queue": "q", "messages": [{}]}) == (400, "INVALID_REQUEST")
    assert outcome(trio[1], "QueueService/Peek?text=yes", {"queue": "q"}) == (400, "INVALID_REQUEST")


def test_the_openapi_document_has_the_methods_that_are_served(trio):
    document = post(trio[1], "openapi.json", b"", verb="GET")[1]
    protos = "".join(path.read_text() for path in (SOURCE / "proto/varve/v1").glob("*.proto"))
    methods = [f"{service}/{method}" for service, body in re.findall(r"^service (\w+) {(.*?)^}", protos, re.M | re.S)
               for method in re.findall(r"rpc (\w+)", body)]
    served = {f"/v1/{method}" for method in methods if post(trio[1], method, {"noSuchField": 1})[0] == 400}
    assert served == set(document["paths"]) > {"/v1/LogService/Fetch"}
    operations = [path["post"] for path in document["paths"].values()]
    assert len({each["operationId"] for each in operations}) == len(operations)
    for kind, target in re.findall(r'"#/components/(\w+)/([^"]+)"', json.dumps(document)):
        assert target in document["components"][kind]
    record = document["components"]["schemas"]["PlainRecord"]["properties"]
    assert record["offset"] == {"type": "string", "format": "int64", "description": "set in replies only"}
    assert record["valueText"]["type"] == "string"


@pytest.mark.parametrize("tls", [False, True])
def test_one_connection_serves_every_route_until_the_broker_stops(make_cluster, tls):
    cluster = make_cluster(1, tls=tls)
    cluster.create_topic("t")
    connection = (http.client.HTTPSConnection(cluster[1].http, timeout=30, context=cluster.authority.context()) if tls
                  else http.client.HTTPConnection(cluster[1].http, timeout=30))
    fetch = json.dumps({"partitions": [{"topic": "t"}], "minBytes": 1, "maxWaitMs": 1})
    # The first eight heads exceed what a TLS client may send without being admitted.
    for verb, path, body in [*[("HEAD", "/metrics", None)] * 8, ("GET", "/metrics", None),
                             ("POST", "/v1/LogService/Fetch", fetch), ("PUT", "/api/queues/%2F/q", iter([b"{}"])),
                             ("GET", "/api/queues", None), ("DELETE", "/api/queues/%2F/q", None),
                             ("POST", "/console/api/health", "{}"), ("GET", "/v1/openapi.json", None)]:
        connection.request(verb, path, body, {"content-type": "application/json", "padding": "x" * 4000})
        response = connection.getresponse()
        response.read()
        assert response.status < 300 and not response.will_close, path
    cluster[1].stop()
    assert connection.sock.recv(1) == b""


def test_waiting_calls_hold_no_thread(trio, name):
    trio.create_topic(name)
    leader = trio.api.leader(name)
    other = trio[leader.node % 3 + 1]
    fetch = {"partitions": [{"topic": name}], "plainRecords": True, "minBytes": 1, "maxWaitMs": 25_000}
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        waiting = [pool.submit(post, other, "LogService/Fetch", fetch) for _ in range(12)]
        wait_for(lambda: leader.metric("varve_requests_in_flight") >= 12, "all fetches to wait", 20)
        value = base64.b64encode(bytes(1_000_000)).decode()
        produce = {"topic": name, "items": [{"records": {"records": [{"value": value}]}}]}
        assert post(other, "LogService/Produce", produce, BASE64 | {"Expect": "100-continue"})[0] == 200
        assert all(each.result()[1]["results"][0]["records"][0]["value"] == value for each in waiting)


def test_a_receive_takes_no_message_after_its_client_has_hung_up(trio, name):
    trio.api.call("CreateQueue", queue=name)
    receive = json.dumps({"queue": name, "waitMs": 10_000, "autoAcknowledge": True})
    connection = http.client.HTTPConnection(trio[1].http, timeout=30)
    connection.request("POST", "/v1/QueueService/Receive", receive, {"content-type": "application/json"})
    connection.sock.shutdown(socket.SHUT_WR)  # The broker sees a hang-up, and the test still gets the answer.
    assert b"CANCELLED" in connection.getresponse().read()
    trio.api.call("Send", queue=name, messages=[{"body": b"job"}])
    assert [each.message.body for each in trio.api.call("Receive", queue=name).deliveries] == [b"job"]


def test_a_receive_that_was_given_up_before_it_began_takes_no_message(cluster):
    cluster.api.call("CreateQueue", queue="q")
    cluster.api.call("Send", queue="q", messages=[{"body": b"job"}])
    connection = http.client.HTTPConnection(cluster[1].http, timeout=30)
    cluster[1].freeze()
    connection.request("POST", "/v1/QueueService/Receive", '{"queue": "q", "autoAcknowledge": true}',
                       {"content-type": "application/json"})
    connection.sock.shutdown(socket.SHUT_WR)
    cluster[1].thaw()
    assert b"CANCELLED" in connection.getresponse().read()
    assert [each.message.body for each in cluster.api.call("Receive", queue="q").deliveries] == [b"job"]


def test_a_waiting_heartbeat_ends_when_its_client_hangs_up(trio, name):
    trio.create_topic(name)
    member = {"group": name, "member": "m", "session": 1}
    epoch = post(trio[1], "GroupService/Heartbeat", member | {"subscription": {"topics": [name]}})[1]["epoch"]
    connection = http.client.HTTPConnection(trio[1].http, timeout=30)
    connection.request("POST", "/v1/GroupService/Heartbeat", json.dumps(member | {"epoch": epoch, "maxWaitMs": 10_000}),
                       {"content-type": "application/json"})
    connection.sock.shutdown(socket.SHUT_WR)
    assert b"CANCELLED" in connection.getresponse().read()


def test_a_fetch_over_tls_ends_when_its_client_hangs_up(make_cluster):
    cluster = make_cluster(1, tls=True)
    cluster.create_topic("t")
    fetch = json.dumps({"partitions": [{"topic": "t"}], "minBytes": 1, "maxWaitMs": 25_000})
    connection = http.client.HTTPSConnection(cluster[1].http, context=cluster.authority.context())
    connection.request("POST", "/v1/LogService/Fetch", fetch, {"content-type": "application/json"})
    wait_for(lambda: cluster[1].metric("varve_requests_in_flight") >= 1, "the fetch to wait", 20)
    connection.close()
    wait_for(lambda: cluster[1].metric("varve_requests_in_flight") == 0, "the fetch to end", 10)


def test_bad_requests_get_a_status_and_a_reason(trio, name):
    broker, topics = trio[1], "TopicService/ListTopics"
    with_bom = b"\xef\xbb\xbf{\r\n}\r\n"
    assert post(broker, topics, with_bom, {"content-type": "Application/JSON; charset=utf-8"})[0] == 200
    assert outcome(broker, topics, verb="GET") == (405, "INVALID_REQUEST")
    assert outcome(broker, topics, headers={"content-type": "text/plain"}) == (415, "INVALID_REQUEST")
    assert outcome(broker, topics, headers={"Content-Length": str(3 << 20)}) == (413, "REQUEST_TOO_LARGE")
    for method in "LogService/Subscribe", "sample", "", "../console/api/health":
        assert outcome(broker, method) == (404, "INVALID_REQUEST"), method
    for method, body in (topics, {"pageSizes": 1}), (topics, b"{"), (topics + "?node=2", {}), (
            topics + "?timeout_ms=60001", {}):
        assert outcome(broker, method, body) == (400, "INVALID_REQUEST"), method
    assert outcome(broker, "GroupService/DescribeGroup", {"group": name}) == (404, "UNKNOWN_GROUP")
    trio.create_topic(name)
    trio.api.call("Heartbeat", group=name, member="m", session=1, subscription={"topics": [name]})
    assert outcome(broker, "GroupService/DeleteGroup", {"group": name}) == (409, "GROUP_NOT_EMPTY")


def test_a_web_page_can_change_nothing(trio):
    for headers in ({"Origin": "http://other.example"}, {"Origin": "null"}, {"Sec-Fetch-Site": "cross-site"},
                    {"Host": "other.example", "Origin": "http://other.example"},
                    {"User-Agent": "Gecko/20100101 Firefox/60.0"}):
        assert outcome(trio[1], "TopicService/CreateTopic", {"name": "planted"}, headers) == (403, "PERMISSION_DENIED")
    assert post(trio[1], "TopicService/GetTopic", {"name": "planted"}, {"Host": "any.example"})[0] == 404


def test_a_program_that_resembles_a_browser_is_served(trio):
    for headers in ({"User-Agent": "Deno/2.8.0", "Accept-Language": "*"},
                    {"Accept-Language": "en", "Host": "any.example"}):
        assert post(trio[1], "TopicService/ListTopics", {}, headers)[0] == 200


def test_a_login_and_its_rights_are_required(make_cluster):
    broker = make_cluster(login=True)[1]
    wait_for(lambda: post(broker, "SecurityService/CreateUser", {"user": "ann", "password": "a password"})[0] == 200,
             "the admin to exist")
    for broker.login, expected in ((None, (401, "UNAUTHENTICATED")), (("ann", "wrong"), (401, "UNAUTHENTICATED")),
                                   (("ann", "a password"), (403, "PERMISSION_DENIED"))):
        assert outcome(broker, "LogService/Fetch", {"partitions": [{"topic": "t"}]}) == expected


def test_a_call_counts_against_the_connection_quota(make_cluster):
    cluster = make_cluster(login=True)
    broker = cluster[1]
    wait_for(lambda: broker.http_get("/metrics")[0] == 200, "the admin to exist")
    broker.call("CreateUser", user="ann", password="a password", super_user=True)
    broker.call("AlterQuota", user="ann", connections=1)
    cluster.create_topic("t")
    ann = {"authorization": "Basic " + base64.b64encode(b"ann:a password").decode()}
    fetch = {"partitions": [{"topic": "t"}], "minBytes": 1, "maxWaitMs": 25_000}
    wait_for(lambda: broker.metric("varve_requests_in_flight") == 0, "the earlier requests to end")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(post, broker, "LogService/Fetch", fetch, ann)
        wait_for(lambda: broker.metric("varve_requests_in_flight") > 0, "the fetch to wait")
        status, error = post(broker, "TopicService/ListTopics", {}, ann)
        cluster.api.produce("t", ["x"])
    assert status == 429
    assert error["details"][0]["reason"] == "QUOTA_EXCEEDED"
    assert waiting.result()[0] == 200
    assert [post(broker, "TopicService/ListTopics", {}, ann)[0] for _ in range(5)] == [200] * 5


def test_long_polls_leave_requests_for_writes_other_users_and_the_console(make_cluster):
    cluster = make_cluster(login=True)
    broker = cluster[1]
    users = [f"user-{number}" for number in range(7)]
    wait_for(lambda: broker.http_get("/metrics")[0] == 200, "the admin to exist")
    for user in users:
        broker.call("CreateUser", user=user, password="a password", super_user=True)
    cluster.create_topic("t")
    fetch = {"partitions": [{"topic": "t"}], "minBytes": 1, "maxWaitMs": 55_000}
    produce = {"topic": "t", "items": [{"records": {"records": [{"valueText": "x"}]}}]}
    wait_for(lambda: broker.metric("varve_requests_in_flight") == 0, "the earlier requests to end")
    waiting, shares = [], []
    with concurrent.futures.ThreadPoolExecutor(70) as pool:
        for user in users:
            login = {"authorization": "Basic " + base64.b64encode(f"{user}:a password".encode()).decode()}
            before = len(waiting)
            while len(waiting) < 64:
                call = pool.submit(post, broker, "LogService/Fetch", fetch, login)
                wait_for(lambda call=call: call.done()
                         or broker.metric("varve_requests_in_flight") > len(waiting), "the fetch")
                if call.done():
                    assert call.result()[0] == 429, call.result()
                    assert call.result()[1]["details"][0]["reason"] == "OVERLOADED"
                    break
                waiting.append(call)
            shares.append(len(waiting) - before)
        pages = [broker.http_get(path)[0] for path in ("/metrics", "/readyz", "/api/whoami")]
        first = {"authorization": "Basic " + encoded(b"user-0:a password")}
        assert post(broker, "LogService/Fetch", {"partitions": [{"topic": "t"}]}, first)[0] == 200
        writes = list(pool.map(lambda _: post(broker, "LogService/Produce", produce, first), range(20)))
    assert [(status, "error" in reply["results"][0]) for status, reply in writes] == [(200, False)] * 20
    assert shares == [24, 12, 6, 3, 2, 1, 0]
    assert pages == [200, 200, 200]
    assert {call.result()[0] for call in waiting} == {200}
    assert post(broker, "LogService/Fetch", fetch, login)[0] == 200


def test_it_is_off_with_the_console(make_cluster):
    assert post(make_cluster(1, {"http.console": False})[1], "TopicService/ListTopics")[0] == 405


def test_a_broker_stops_while_a_call_waits(cluster):
    cluster.create_topic("t")
    fetch = {"partitions": [{"topic": "t"}], "minBytes": 1, "maxWaitMs": 25_000}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(post, cluster[1], "LogService/Fetch", fetch)
        wait_for(lambda: cluster[1].metric("varve_requests_in_flight") >= 1, "the fetch to wait")
        cluster[1].stop()
        assert waiting.exception() or waiting.result()[0] == 503
