"""The console's API without a browser: who may call it, and what it does with bad or many requests."""
import json
import select

from console_api import Api, encode, reason_of
from secure_cluster import SecureCluster, password_of
from varve_harness import Cluster, once_per_file, until_file_ends, wait_for

BROWSER = {"User-Agent": "Mozilla/5.0 (KHTML, like Gecko)", "Accept-Language": "en"}


@once_per_file
def lone_broker():
    return until_file_ends(Cluster(settings={"http.allowed_hosts": "Varve.example:8080, db1"}))


def anonymous():
    return Api(lone_broker().brokers[1])


def test_another_origin_changes_nothing():
    api = anonymous()
    for headers in ({"Origin": "http://other.example"}, {"Origin": "null"}, {"Origin": "http://127.0.0.1:1"},
                    {"Sec-Fetch-Site": "same-site"}, {"Content-Type": "text/plain"},
                    {"Host": "other.example", "Origin": "http://other.example"}):
        status, error = api.attempt("TopicService/CreateTopic", {"name": "planted"}, headers=headers)
        assert (status, reason_of(error)) == (403, "PERMISSION_DENIED"), headers
    for method in ("GET", "OPTIONS"):
        status, headers, _ = api.request(method, "/console/api/call?method=varve.v1.TopicService/ListTopics")
        assert (status, headers["Allow"], headers["Access-Control-Allow-Origin"]) == (405, "POST", None)
    assert "planted" not in api.topics()
    own = {"Origin": f"http://{api.address}", "Sec-Fetch-Site": "same-origin"}
    assert api.attempt("TopicService/ListTopics", headers=own)[0] == 200


def test_browsers_need_an_allowed_host_and_programs_do_not():
    api = anonymous()
    for host in ("localhost:1", "[::1]:9644", "10.0.0.7", "varve.example", "VARVE.example.:443", "db1:9644"):
        assert api.attempt("TopicService/ListTopics", headers={"Host": host})[0] == 200, host
    for host in ("other.example", "127.0.0.1.other.example", "localhost.other.example", "db10", ""):
        assert api.attempt("TopicService/ListTopics", headers={"Host": host})[0] == 403, host
    foreign = {"Host": "other.example"}
    for path in ("/", "/metrics", "/admin/fold"):
        status, _, body = api.request("GET", path, headers=foreign | BROWSER)
        assert status == 403 and b"http.allowed_hosts" in body, path
    assert api.request("GET", "/metrics", headers=foreign)[0] == 200
    assert api.request("GET", "/metrics", headers=BROWSER)[0] == 200
    assert api.request("GET", "/readyz", headers=foreign | BROWSER)[0] == 200


def test_bad_requests_name_their_cause():
    api = anonymous()
    topics = "call?method=varve.v1.TopicService/ListTopics"
    for path, body, cause in (
            ("call?method=varve.v1.LogService/Subscribe", {}, "no unary method"),
            ("call?method=varve.internal.v1.PeerService/Hello", {}, "no unary method"),
            ("call?method=sample", {}, "no unary method"),
            (topics + "&node=-1", {}, "node must be a number"),
            (topics + "&timeout_ms=60001", {}, "timeout_ms must be a number"),
            (topics, {"pageSizes": 1}, "no valid ListTopicsRequest"),
            (topics, b'{"pageToken": "\xff', "no valid ListTopicsRequest"),
            (topics, b'{"a":' * 100_000, "no valid ListTopicsRequest"),
            ("decode?format=xml", {}, "the format must be"),
            ("nothing", {}, "no path")):
        status, error = api.post(path, body)
        assert status == 400 and cause in error["message"], (path, status, error)
    assert api.post(topics, headers={"Content-Length": str(3 << 20)})[0] == 413
    assert api.post("decode?format=auto", {"records": [{}] * 1001})[0] == 413
    assert "no address of node 9" in api.post(topics + "&node=9")[1]["message"]
    assert api.request("GET", "/console/../metrics")[0] == 404
    assert api.request("POST", "/%63onsole/api/health", "{}")[0] == 405


def test_values_are_decoded_or_their_fault_is_named():
    values = [b'{"n": 12345678901234567890123}', b"\x81\xa1a\x01", b'{"cut', b"plain"]
    status, answer = anonymous().post("decode?format=auto", {"records": [{"value": encode(each)} for each in values]})
    assert status == 200
    assert [json.loads(each["text"]) for each in answer[:2]] == [{"n": 12345678901234567890123}, {"a": 1}]
    assert answer[1]["format"] == "msgpack" and "not valid JSON" in answer[2]["error"] and answer[3] == {}


def test_probes_answer_while_every_console_thread_waits():
    api = anonymous()
    api.call("TopicService/CreateTopic", {"name": "quiet"})
    fetch = json.dumps({"partitions": [{"topic": "quiet"}], "minBytes": 1, "maxWaitMs": 30_000})
    path = "/console/api/call?method=varve.v1.LogService/Fetch&timeout_ms=50000"
    waiting = [api.send("POST", path, fetch) for _ in range(70)]

    def answered():
        return select.select([connection.sock for connection in waiting], [], [], 0)[0]

    wait_for(lambda: len(answered()) >= 6, "the refusals beyond 64 requests")
    for probe in ("/healthz", "/readyz", "/metrics"):
        assert api.request("GET", probe)[0] == 200
    refused = len(answered())
    assert refused < len(waiting) - 8
    # A record ends the waiting. The console cannot produce it, since it is full.
    lone_broker().varve("produce", "quiet", stdin="wake\n")
    statuses = [connection.getresponse().status for connection in waiting]
    assert (statuses.count(503), statuses.count(200)) == (refused, len(waiting) - refused)


def test_the_console_can_be_turned_off():
    with Cluster(settings={"http.console": "false"}) as cluster:
        api = Api(cluster.brokers[1])
        assert api.request("GET", "/")[0] == 404
        assert api.request("POST", "/console/api/health", "{}")[0] == 405
        assert api.request("GET", "/metrics")[0] == 200


def check_rights_at_another_broker(admin, reader):
    """`reader` may read the topic `open` and nothing else."""
    large = encode(bytes(range(256)) * 3000)
    for topic in ("open", "closed"):
        admin.call("TopicService/CreateTopic", {"name": topic, "partitions": 3})
        partition, node = next(each for each in enumerate(admin.leaders(topic)) if each[1] != 1)
        produce = {"topic": topic, "items": [{"partition": partition, "records": {"records": [{"value": large}]}}]}
        assert "error" not in admin.call("LogService/Produce", produce, node)["results"][0]
        assert reader.attempt("LogService/Produce", produce, node)[0] == 403
        fetch = {"partitions": [{"topic": topic, "partition": partition}], "plainRecords": True}
        status, answer = reader.attempt("LogService/Fetch", fetch, node)
        if topic == "open":
            assert status == 200 and answer["results"][0]["records"][0]["value"] == large
        else:
            assert (status, reason_of(answer)) == (403, "PERMISSION_DENIED")
    assert reader.topics() == ["open"]
    assert [reader.post(path)[0] for path in ("health", "samples")] == [403, 403]


def test_every_broker_holds_the_caller_to_its_own_rights():
    with SecureCluster(3, tls=True) as cluster:
        broker, tls = cluster.brokers[1], cluster.tls_context()
        admin = Api(broker, "admin", password_of("admin"), tls)
        wait_for(lambda: admin.attempt("SecurityService/WhoAmI")[0] == 200, "the first user")
        for stranger in (Api(broker, tls=tls), Api(broker, "admin", "wrong", tls)):
            for path in ("call?method=varve.v1.ClusterService/GetCluster&node=2", "health", "samples", "decode"):
                status, headers, _ = stranger.request("POST", f"/console/api/{path}", "{}")
                assert status == 401 and "Basic" not in headers["WWW-Authenticate"], path
        admin.call("SecurityService/CreateUser", {"user": "reader"})
        admin.call("SecurityService/CreateAcls", {"acls": [{
            "user": "reader", "resource": "ACL_RESOURCE_TOPIC", "name": "open", "operation": "ACL_OPERATION_READ"}]})
        with_certificate = cluster.tls_context()
        with_certificate.load_cert_chain(*cluster.certificate("reader"))
        reader = Api(broker, tls=with_certificate)
        for node in (2, 3):
            wait_for(lambda node=node: reader.attempt("SecurityService/WhoAmI", node=node)[1].get("user") == "reader",
                     "the user at another broker")
        check_rights_at_another_broker(admin, reader)
        wait_for(lambda: sorted(admin.post("samples")[1]) == ["1", "2", "3"], "the counters of all brokers")
        audit = [line for node in (2, 3) for line in cluster.brokers[node].log().splitlines() if "denied" in line]
        assert any("reader" in line and "http" in line for line in audit), audit
