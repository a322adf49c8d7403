"""RabbitMQ's management API on the HTTP port."""
import contextlib
import json
import socket

import pika
import pytest
from varve_harness import ADMIN_PASSWORD, wait_for
from varve_harness.management import ACCESS_CONVERSATION, Management, hashed, unexpected_answers
from wire_client import WireClient

BROWSER = {"User-Agent": "Mozilla/5.0 Gecko/20100101 Firefox/140.0", "Accept-Language": "en"}


@pytest.fixture(scope="module")
def secured(make_shared_cluster):
    return make_shared_cluster(3, login=True, tls=True)


@pytest.fixture(scope="module")
def shared_cluster(make_shared_cluster):
    return make_shared_cluster().accept_users()


@pytest.fixture
def api(shared_cluster):
    return Management.of(shared_cluster[1])


def test_it_answers_as_rabbitmq_does(secured):
    assert unexpected_answers(Management.of(secured[2])) == []


@pytest.mark.parametrize(("arguments", "policy", "limit"), [
    ({}, {"max-length": 9}, "unlimited"),
    ({}, {"dead-letter-exchange": "dead"}, 20),
    ({"x-dead-letter-exchange": "dead"}, {"delivery-limit": -1}, "unlimited"),
    ({"x-delivery-limit": 3}, {"delivery-limit": -1}, 3),
    ({"x-delivery-limit": 3}, {"delivery-limit": 0}, 0)])
def test_a_quorum_queue_shows_its_delivery_limit(api, name, arguments, policy, limit):
    """Without the member, NServiceBus takes its own policy of -1 for a limit of 0, and refuses to start."""
    api.call("PUT", f"policies/%2F/{name}", {"pattern": f"^{name}$", "definition": policy})
    api.call("PUT", f"queues/%2F/{name}", {"durable": True, "arguments": {"x-queue-type": "quorum", **arguments}})
    assert api.get(f"queues/%2F/{name}")["delivery_limit"] == limit


def test_it_shows_the_messages_and_clients_of_all_brokers(secured, name):
    api = Management.of(secured[1])
    connection = secured.amqp(3)
    channel = connection.channel()
    channel.queue_declare(name, durable=True)
    channel.confirm_delivery()
    for _ in range(3):
        channel.basic_publish("", name, b"job")
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(name, lambda *delivery: None, consumer_tag="worker")
    wait_for(lambda: api.get(f"queues/%2F/{name}")["messages_unacknowledged"] == 1, "the delivery")

    queue = api.get(f"queues/%2F/{name}")
    assert (queue["messages"], queue["messages_ready"], queue["consumers"]) == (3, 2, 1)
    assert queue["message_stats"]["publish"] == 3 and "rate" in queue["message_stats"]["deliver_get_details"]
    assert [each["consumer_tag"] for each in queue["consumer_details"]] == ["worker"]
    overview = api.get("overview")
    assert overview["queue_totals"] == {"messages": 3, "messages_ready": 2, "messages_unacknowledged": 1}
    assert [overview["object_totals"][kind] for kind in ("queues", "consumers", "channels", "connections")] == [1] * 4
    assert api.get("vhosts/%2F")["messages"] == 3
    assert [(node["name"], node["running"]) for node in api.get("nodes")] == [(f"varve@{n}", True) for n in (1, 2, 3)]

    [listed], [used] = api.get("connections"), api.get("channels")
    assert (listed["node"], listed["user"], listed["vhost"], listed["ssl"]) == ("varve@3", "admin", "/", True)
    assert (used["connection_details"]["name"], used["messages_unacknowledged"]) == (listed["name"], 1)
    path = "connections/" + listed["name"].replace(" ", "%20")
    assert api.send("DELETE", path.replace("127.0.0.1", "127.0.0.2")).status == 404
    api.call("DELETE", path)
    wait_for(lambda: api.get(f"queues/%2F/{name}")["messages_ready"] == 3, "the held message to return")
    api.call("DELETE", f"queues/%2F/{name}")


def test_logins_rights_and_the_audit_log_apply(secured):
    admin, ann = Management.of(secured[1]), Management.of(secured[1], ("ann", "secret"))
    refused = Management(secured[1].http, None, secured.authority.context()).send("GET", "overview")
    assert refused.status == 401 and refused.headers["WWW-Authenticate"].startswith("Basic")
    for login in (("guest", "guest"), ("admin", "wrong")):
        assert Management.of(secured[1], login).send("GET", "shovels").status == 401
    admin.call("PUT", "vhosts/rights")
    admin.call("PUT", "queues/rights/other")
    admin.call("PUT", "users/ann", {"password": "secret", "tags": ""})
    granted = admin.send("PUT", "permissions/rights/ann/", {key: r"^ann\." for key in ("configure", "write", "read")})
    assert granted.status == 201 and "Varve-Warning" not in granted.headers

    ann.call("PUT", "queues/rights/ann.jobs")
    assert [queue["name"] for queue in ann.get("queues")] == ["ann.jobs"]
    assert ann.get("whoami") == {"name": "ann", "tags": []}
    assert ann.get("overview")["object_totals"]["queues"] == 1
    for method, path, body in [("DELETE", "queues/rights/other", None), ("PUT", "queues/%2F/ann.jobs", {}),
                               ("GET", "users", None), ("GET", "nodes", None), ("GET", "definitions", None),
                               ("PUT", "users/ann", {"tags": "administrator"}), ("PUT", "vhosts/mine", None),
                               ("POST", "definitions/rights", {"queues": [{"name": "ann.a"}, {"name": "b"}]})]:
        answer = ann.send(method, path, body)
        assert (answer.status, answer.json["error"]) == (401, "not_authorised"), path
    assert [queue["name"] for queue in admin.get("queues/rights")] == ["ann.jobs", "other"]
    lines = [line for line in secured[1].log().splitlines() if "user=ann" in line and "listener=http" in line]
    assert any("audit change" in line and "ann.jobs" in line for line in lines)
    assert any("audit denied" in line and "other" in line for line in lines)
    admin.call("DELETE", "vhosts/rights")


def test_tags_decide_which_queues_a_user_sees(make_cluster):
    cluster = make_cluster(1, login=True)
    admin, ann = Management.of(cluster[1]), Management.of(cluster[1], ("ann", "secret"))
    admin.call("POST", "definitions", {
        "vhosts": [{"name": "ours"}, {"name": "theirs"}], "users": [{"name": "ann", "tags": []} | hashed("secret")],
        "permissions": [{"user": "ann", "vhost": "ours", "configure": "", "write": "^amq", "read": "^own"}],
        "topic_permissions": [{"user": "ann", "vhost": "ours", "exchange": "amq.topic", "write": "^a$", "read": ""}],
        "policies": [{"vhost": host, "name": host, "pattern": "^none", "definition": {"max-length": 1}}
                     for host in ("ours", "theirs")],
        "queues": [{"vhost": "ours", "name": "own"}, {"vhost": "ours", "name": "peer"},
                   {"vhost": "theirs", "name": "secret"}]})
    message = {"properties": {}, "payload": "x", "payload_encoding": "string"}
    admin.call("POST", "exchanges/theirs/amq.default/publish", message | {"routing_key": "secret"})
    assert [ann.send("POST", "exchanges/ours/amq.topic/publish", message | {"routing_key": key}).status
            for key in "ab"] == [200, 401]
    with cluster.amqp(virtual_host="ours", credentials=pika.PlainCredentials("ann", "secret")) as connection:
        connection.channel().queue_declare("peer", passive=True)

    for tag, names, messages in [("", {"own"}, 0), ("management", {"own", "peer"}, 0),
                                 ("administrator", {"own", "peer", "secret"}, 1), ("monitoring", {"own", "peer"}, 1)]:
        admin.call("POST", "definitions", {"users": [{"name": "ann", "tags": tag}]})
        assert {queue["name"] for queue in ann.get("queues")} == names, tag
        assert ann.get("overview")["queue_totals"]["messages"] == messages, tag
        assert {each["name"] for each in ann.get("policies")} == {
            "": set(), "administrator": {"ours", "theirs"}}.get(tag, {"ours"}), tag
    assert ann.get("policies/theirs") == []
    for verdict, listed in (("allow", 2), ("deny", 0)):
        cluster.varve("acl", verdict, "ann", "--cluster", "--describe-configs")
        assert len(ann.get("policies")) == listed
    assert ann.get("vhosts/theirs")["messages"] == sum(host["messages"] for host in ann.get("vhosts")) == 1
    assert ann.send("GET", "queues/theirs/secret").status == 401
    for path in ("queues/theirs", "bindings", "definitions/theirs"):
        assert b"secret" not in ann.send("GET", path).body, path

    [listed] = cluster.cli.json("user", "list", "ann")
    assert (listed["tags"], listed["permissions"]) == (["monitoring"], [
        {"virtual_host": "ours", "configure": "", "write": "^amq", "read": "^own"},
        {"virtual_host": "ours", "exchange": "amq.topic", "write": "^a$", "read": ""}])
    rows = [line.split() for line in cluster.varve("user", "list").splitlines()]
    assert ["ann", "monitoring"] in rows and ["ann", "ours", "-", "^$", "^amq", "^own"] in rows


def test_a_change_of_a_permission_warns_of_the_rights_that_remain(shared_cluster, api, name):
    def warning(method):
        answer = api.send(method, f"permissions/{name}/{name}", {"configure": "", "write": "", "read": ".*"})
        assert answer.status < 300, answer.body
        return answer.headers.get("Varve-Warning", "")

    for path in (f"vhosts/{name}/permissions", f"users/{name}/permissions"):
        assert api.send("GET", path).status == 404
    api.call("PUT", f"vhosts/{name}")
    api.call("PUT", f"users/{name}", {"tags": ""})
    assert (warning("PUT"), warning("DELETE")) == ("", "")
    for whose, host in ((name, "*"), ("*", name)):
        shared_cluster.varve("acl", "allow", whose, "--vhost", host, "--queue", name, "--read")
        assert "further rights" in warning("PUT") and "further rights" in warning("DELETE")
        shared_cluster.varve("acl", "delete", whose, "--vhost", host, "--queue", name)
    Management.of(shared_cluster[1], ("admin", ADMIN_PASSWORD)).call("PUT", f"users/{name}", {"tags": "administrator"})
    assert "super user" in warning("PUT") and "super user" in warning("DELETE")


def test_a_page_of_another_site_cannot_use_it(api, name):
    for headers in ({"Origin": "https://example.com"}, {"Origin": "null"}, {"Origin": f"http://{api.address}"},
                    {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, BROWSER | {"Accept": "image/*"},
                    BROWSER | {"Accept": "text/html", "Host": "rebound.example.com"}):
        for method, path in (("GET", "queues"), ("POST", "definitions"), ("OPTIONS", "queues")):
            answer = api.send(method, path, {"queues": [{"name": name, "vhost": "/"}]}, headers)
            assert answer.status == 403 and "Access-Control-Allow-Origin" not in answer.headers, headers
    assert api.send("PUT", f"queues/%2F/{name}", {}, BROWSER | {"Accept": "text/html"}).status == 403
    assert api.send("GET", f"queues/%2F/{name}").status == 404
    visit = api.send("GET", "queues", None, BROWSER | {"Accept": "text/html"})
    assert visit.status == 200 and visit.headers["Cross-Origin-Resource-Policy"] == "same-origin"
    assert api.send("GET", "queues", None, {"Host": "rabbitmq.default.svc"}).status == 200
    assert api.send("GET", "queues", None, {"User-Agent": "Deno/2.8.0", "Accept-Language": "*"}).status == 200
    assert api.send("GET", "queues", None, {"Accept-Language": "*", "Host": "rebound.example.com"}).status == 403


def test_it_is_off_with_the_console(make_cluster):
    broker = make_cluster(1, {"http.console": "false"})[1]
    status, page = broker.http_get("/api/overview")
    assert status == 404 and "/api" not in page
    assert Management.of(broker).send("PUT", "queues/%2F/jobs", {}).status == 405


def test_guest_stands_for_no_login_while_logins_are_optional(make_cluster):
    broker = make_cluster(1, {"security.authentication": "optional"})[1]
    assert Management.of(broker).get("whoami")["name"] == "anonymous"
    assert Management.of(broker, ("guest", "other")).send("GET", "whoami").status == 401


def test_missing_features_have_empty_lists_and_refuse_writes(api):
    for path in ("shovels", "federation-links", "parameters", "global-parameters"):
        assert api.get(path) == []
    for path, word in (("parameters/shovel/%2F/x", "shovels"), ("parameters/federation-upstream/%2F/x", "federation"),
                       ("global-parameters/x", "global parameters")):
        answer = api.send("PUT", path, {"value": 1})
        assert answer.status == 400 and word in answer.json["reason"]
    md5 = hashed("secret") | {"hashing_algorithm": "rabbit_password_hashing_md5", "tags": ""}
    assert "only SHA-256 and SHA-512" in api.send("PUT", "users/x", md5).json["reason"]


def test_tools_read_back_users_rights_and_limits(api):
    assert unexpected_answers(api, ACCESS_CONVERSATION) == []


def test_a_hashed_user_logs_in_and_keeps_its_connection(secured, name):
    admin = Management.of(secured[1])
    admin.call("PUT", f"users/{name}", hashed("secret", 512) | {"tags": ""})
    admin.call("PUT", f"permissions/%2F/{name}", {"configure": "^amq.gen", "write": "", "read": ""})
    assert Management.of(secured[1], (name, "wrong")).send("GET", "whoami").status == 401
    with secured.amqp(credentials=pika.PlainCredentials(name, "secret")) as connection:
        channel = connection.channel()
        inbox = channel.queue_declare("", exclusive=True).method.queue
        wait_for(lambda: secured[2].call("ListUsers", users=[name]).users[0].credentials[0].mechanisms, "SCRAM")
        for again in ({"password": "secret"}, hashed("secret", salt=b"else")):
            admin.call("PUT", f"users/{name}", again | {"tags": "management"})
            channel.queue_declare(inbox, passive=True)
        admin.call("PUT", f"users/{name}", {"password": "another", "tags": ""})
        with pytest.raises(pika.exceptions.ConnectionClosedByBroker):
            connection.sleep(20)


def test_a_publish_with_an_unknown_outcome_gets_a_status_that_no_proxy_repeats(make_cluster):
    cluster = make_cluster(3, {"security.allow_plaintext_passwords": "true"}).accept_users()
    api = Management.of(cluster[1])
    api.call("PUT", "queues/%2F/jobs")
    publish = "POST", "exchanges/%2F/amq.default/publish", {
        "routing_key": "jobs", "payload": "job", "payload_encoding": "string", "properties": {}}
    api.call(*publish)
    cluster[2].freeze()
    cluster[3].freeze()
    answer = api.send(*publish)
    cluster[2].thaw()
    cluster[3].thaw()
    assert (answer.status, answer.json["error"]) == (422, "outcome_unknown"), answer.json


def test_a_broker_that_does_not_answer_is_named_and_a_starting_one_blames_no_password(make_cluster):
    cluster = make_cluster(3, {"security.allow_plaintext_passwords": "true"}).accept_users()
    api = Management.of(cluster[1])
    api.call("PUT", "users/app", {"password": "secret", "tags": ""})
    api.call("PUT", "queues/%2F/jobs")
    assert cluster.cli.attempt("doctor").stderr.count("allow_plaintext_passwords") == 3
    wait_for(lambda: api.send("GET", "health/checks/node-is-quorum-critical").status == 200, "replicas in sync")
    cluster[3].kill()
    early = api.send("GET", "connections")
    assert early.status == 503 and "varve@3" in early.json["reason"] or "varve@3" not in api.get("queues")[0]["online"]
    wait_for(lambda: api.send("GET", "health/checks/node-is-quorum-critical").status == 503, "the check to fail")
    for path in ("connections", "channels", "exchanges", "overview"):
        wait_for(lambda path=path: "varve@3" in api.send("GET", path).headers.get("Varve-Warning", ""), path)

    cluster[1].kill()
    cluster[2].kill()
    cluster[1].launch()

    def refusal():
        try:
            pika.BlockingConnection(pika.URLParameters(f"amqp://app:secret@{cluster[1].amqp}/%2F")).close()
        except pika.exceptions.AMQPConnectionError as error:
            assert not isinstance(error, pika.exceptions.ProbableAuthenticationError)
            return "(320)" in str(error)
        return True

    wait_for(refusal, "the broker to refuse connection.open")
    with WireClient(cluster[1].kafka) as client:
        assert client.ask("SaslHandshake", 1, mechanism="PLAIN")["error_code"] == 0
        cluster[2].launch()  # The login waits until the two brokers have a leader.
        assert client.ask("SaslAuthenticate", 2, auth_bytes=b"\0app\0secret")["error_code"] == 0


def test_it_has_what_the_exporter_reads(shared_cluster, api, name):
    api.call("PUT", f"vhosts/{name}")
    with shared_cluster.amqp(virtual_host=name) as connection:
        channel, _idle = connection.channel(), connection.channel()
        channel.confirm_delivery()
        for queue in ("a", "b"):
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, "amq.fanout")
        for _ in range(3):
            channel.basic_publish("amq.fanout", "", b"12345")
        channel.basic_get("a")
        assert api.get(f"exchanges/{name}/amq.fanout")["message_stats"] == {"publish_in": 3, "publish_out": 6}
        queue = api.get(f"queues/{name}")[0]
        assert [queue[f"message_bytes{kind}"] for kind in ("", "_ready", "_unacknowledged")] == [15, 10, 5]
        assert queue["node"] in queue["online"] and queue["online"] == queue["members"]
        [listed] = api.get(f"vhosts/{name}/connections")
        assert listed["channels"] == len(api.get(f"vhosts/{name}/channels")) == 2 and listed["recv_cnt"] > 3
    for node in api.get("nodes"):
        assert 0 < node["mem_used"] < node["mem_limit"] and 0 < node["fd_used"] < node["fd_total"]
        assert node["disk_free"] > 0 and node["sockets_total"] > 0


def test_a_list_takes_lookaheads_and_refuses_a_pattern_that_it_cannot_finish(api, name):
    api.call("POST", "definitions", {"vhosts": [{"name": name}], "queues": [
        {"vhost": name, "name": queue} for queue in ("jobs.mail", "jobs.dead", "a" * 99 + "!")]})
    below = f"queues/{name}?page=1&use_regex=true&name="
    for pattern in ("%5EJOBS.(%3F!dead)", "JOBS.(?=m)"):
        assert [queue["name"] for queue in api.get(below + pattern)["items"]] == ["jobs.mail"]
    assert "too many steps" in api.send("GET", below + "%5E(a%2B)%2B$").json["reason"]


def test_a_body_may_come_in_chunks(api, name):
    def status(*parts):
        host, port = api.address.rsplit(":", 1)
        with socket.create_connection((host, int(port)), timeout=30) as client:
            client.sendall(f"PUT /api/queues/%2F/{name} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n".encode())
            for part in parts:
                api.get("whoami")  # Gives the broker time to find the body incomplete.
                client.sendall(part)
            return int(client.makefile("rb").readline().split()[1])

    assert status(b'5;x=1\r\n{"dur\r\nC', b'\r\nable": true}\r', b"\n0\r\nTrailer: 1\r\n\r\n") == 201
    assert api.get(f"queues/%2F/{name}")["durable"]
    assert [status(part) for part in (b"zz\r\n", b"1\r\n{}\r\n0\r\n\r\n", b"200000\r\n")] == [400, 400, 413]


def test_bad_requests_name_their_cause(api):
    for path, body, status, cause in (
            ("queues/%2F/%ff", {}, 400, "UTF-8"), ("queues/%2F/%f", {}, 400, "hexadecimal"),
            ("queues/%2F/x", b'{"a":' * 100, 400, "nest"), ("queues/%2F/x", b'{"a":1,"a":2}', 400, "twice"),
            ("queues/%2F/x", {"a": [0] * 10_000}, 400, "10000 values"),
            ("queues/%2F/x", {"exclusive": True}, 400, "connection")):
        answer = api.send("PUT", path, body)
        assert answer.status == status and cause in answer.json["reason"]
    assert api.send("PUT", "queues/%2F/x", None, {"Content-Length": str(2 << 20)}).status == 413
    assert "secret" not in api.send("PUT", "users/x", b'{"password": "secret').json["reason"]


def test_a_rejecting_get_makes_a_dead_letter(api, name):
    api.call("PUT", f"queues/%2F/{name}.dead")
    api.call("PUT", f"queues/%2F/{name}",
             {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{name}.dead"}})
    payload = "x" * (2 << 20)
    api.call("POST", "exchanges/%2F/amq.default/publish",
             {"routing_key": name, "properties": {}, "payload": payload, "payload_encoding": "string"})
    [got] = api.call("POST", f"queues/%2F/{name}/get",
                     {"count": 5, "ackmode": "reject_requeue_false", "encoding": "auto"})
    assert got["payload"] == payload
    wait_for(lambda: api.get(f"queues/%2F/{name}.dead")["messages"] == 1, "the dead letter")


def test_a_binding_with_arguments_is_found_by_its_location(api, name):
    api.call("PUT", f"queues/%2F/{name}")
    below = "bindings/%2F/e/amq.headers/q/"
    places = [api.send("POST", below + name, {"routing_key": "a b", "arguments": {"n": n}}).headers["Location"]
              for n in (1, 2)]
    api.call("DELETE", below + places[0])
    assert api.get(below + name) == [api.get(below + places[1])]
    assert api.get(below + places[1])["arguments"] == {"n": 2}


def test_columns_reach_into_arrays(shared_cluster, api, name):
    with shared_cluster.amqp() as connection:
        channel = connection.channel()
        channel.queue_declare(name)
        channel.basic_consume(name, print, consumer_tag="one")
        columns = "consumers,consumer_details.consumer_tag,consumer_details.queue.name,absent.x"
        assert api.get(f"queues/%2F/{name}?columns={columns}") == {
            "consumers": 1, "consumer_details": [{"consumer_tag": "one", "queue": {"name": name}}]}


def test_long_lists_come_in_parts_and_leave_the_probes_alone(cluster):
    api, names = Management.of(cluster[1]), [f"q{number:04}" for number in range(1100)]
    api.call("POST", "definitions/%2F", {"queues": [{"name": name, "arguments": {"x-max-length": number % 7}}
                                                    for number, name in enumerate(names)]})
    answer = api.send("GET", "queues")
    assert answer.headers["Transfer-Encoding"] == "chunked"
    assert [queue["name"] for queue in answer.json] == names
    assert api.send("HEAD", "queues").body == b""
    page = api.get("queues?page=3&page_size=500&columns=name")
    assert (page["total_count"], page["items"]) == (1100, [{"name": name} for name in names[1000:]])
    by_length = sorted(names, key=lambda name: (int(name[1:]) % 7, name), reverse=True)
    page = api.get("queues?page=2&page_size=150&sort=arguments.x-max-length&sort_reverse=true")
    assert [queue["name"] for queue in page["items"]] == by_length[150:300]

    host, port = cluster[1].http.rsplit(":", 1)
    with contextlib.ExitStack() as cleanup:
        readers = [cleanup.enter_context(socket.socket()) for _ in range(10)]
        for reader in readers:
            reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            reader.connect((host, int(port)))
            reader.sendall(b"GET /api/queues HTTP/1.0\r\n\r\n")
        assert [cluster[1].http_get(path)[0] for path in ("/healthz", "/readyz", "/metrics")] == [200] * 3
        assert len(json.loads(readers[0].makefile("rb").read().split(b"\r\n\r\n", 1)[1])) == 1100
        cluster[1].stop()
