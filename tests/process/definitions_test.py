"""varve definitions import and export. RabbitMQ 4.2.5 wrote the files in definitions/."""
import json
import pathlib

import pytest
from varve_harness.management import Management, hashed

SAMPLES = pathlib.Path(__file__).with_name("definitions")
BROKER, SHOP = SAMPLES / "rabbitmq-4.2.json", SAMPLES / "rabbitmq-4.2-shop.json"


@pytest.fixture
def api(shared_cluster):
    return Management.of(shared_cluster[1])


@pytest.fixture(scope="module")
def secured(make_shared_cluster):
    return make_shared_cluster(1, login=True)


def load(cluster, definitions, *options, code=0):
    text = json.dumps(definitions)
    return json.loads(cluster.varve("definitions", "import", "-", "-o", "json", *options, stdin=text, code=code))


def left_out(report):
    return {(each["kind"], each["name"]) for each in report["not_carried_over"]}


def test_an_export_of_a_broker_moves_in_and_out(make_cluster):
    cluster = make_cluster(3, login=True)
    api = Management.of(cluster[1])
    empty = cluster.varve("definitions", "export")
    planned = cluster.cli.json("definitions", "import", BROKER, "--dry-run", code=8)
    assert cluster.varve("definitions", "export") == empty

    report = cluster.cli.json("definitions", "import", BROKER, code=8)
    assert report == planned | {"dry_run": False}
    assert report["created"] == {"virtual_hosts": 2, "users": 4, "permissions": 6, "limits": 2,
                                 "exchanges": 4, "queues": 6, "bindings": 5, "policies": 3}
    assert left_out(report) == {("user", "guest"), ("queue", "stream"), ("policy", "mixed"), ("parameter", "up")}
    jobs = api.get("queues/shop/jobs")
    assert (jobs["arguments"]["x-message-ttl"], jobs["policy"]) == (600000, "ttl")
    assert api.get("vhosts/q")["default_queue_type"] == "quorum"
    assert [user.name for user in cluster[1].call("ListUsers").users if user.super_user] == ["admin"]
    assert not any(cluster.cli.json("definitions", "import", BROKER, code=8)["created"].values())

    exported, original = json.loads(cluster.varve("definitions", "export")), json.loads(BROKER.read_text())
    assert api.get("definitions") == exported
    for kind in ("exchanges", "queues", "bindings", "policies"):
        kept = [each for each in original[kind] if each.get("name") != "stream"]
        assert len(exported[kind]) == len(kept) and all(each in kept for each in exported[kind])
    for kind in ("permissions", "topic_permissions"):
        assert all(each in exported[kind] for each in original[kind])


def test_permissions_allow_what_they_do_in_rabbitmq(make_cluster):
    cluster = make_cluster(1, login=True)
    patterns = {"any": ".*", "own": r"^app\.", "both": r"^(app\..*|amq\.default)$", "star": r"^\*$",
                "odd": "^(?!secret)", "keys": ".*"}
    report = load(cluster, {
        "vhosts": [{"name": "/"}, {"name": "other"}],
        "users": [{"name": user, "password": "secret", "tags": "administrator"} for user in [*patterns, "*"]],
        "permissions": [{"user": user, "vhost": "/", "configure": "", "read": "", "write": pattern}
                        for user, pattern in (patterns | {"*": ".*"}).items()],
        "topic_permissions": [{"user": "keys", "vhost": "/", "exchange": "app.x", "write": "^a$", "read": ""}],
        "queues": [{"name": name, "vhost": "/"} for name in ("app.q", "secret")],
        "exchanges": [{"name": "app.x", "vhost": host, "type": "topic"} for host in ("/", "other")]}, code=8)
    assert {name for kind, name in left_out(report) if kind == "permission of"} == {"*"}

    def reaches(user):
        api = Management.of(cluster[1], (user, "secret"))
        targets = [("%2F/app.x", "b"), ("other/app.x", "b"), ("%2F/amq.default", "app.q"),
                   ("%2F/amq.default", "secret")]
        return [api.send("POST", f"exchanges/{exchange}/publish", {
            "routing_key": key, "properties": {}, "payload": "", "payload_encoding": "string"}).status == 200
            for exchange, key in targets]

    assert {user: reaches(user) for user in patterns} == {
        "any": [True, False, True, True], "own": [True, False, False, False], "both": [True, False, True, True],
        "star": [False] * 4, "odd": [True, False, True, True], "keys": [False, False, True, True]}


def test_a_second_import_changes_users_and_permissions(secured, name):
    def granting(read, password, tags):
        return {"vhosts": [{"name": name}],
                "users": [{"name": user, "tags": tags} | hashed(password) for user in (name, "admin")],
                "permissions": [{"user": name, "vhost": name, "configure": "", "write": "", "read": read}]}

    def who(password):
        return Management.of(secured[1], (name, password)).send("GET", "whoami").json.get("tags")

    load(secured, granting("^a$", "first", []))
    assert who("first") == []
    report = load(secured, granting("^b$", "second", ["monitoring"]), "--yes")
    assert (report["changed"]["users"], report["changed"]["permissions"]) == (1, 1)
    assert left_out(report) == {("user", "admin")}
    assert (who("first"), who("second")) == (None, ["monitoring"])
    assert Management.of(secured[1]).get(f"permissions/{name}/{name}")["read"] == "^b$"


def test_guest_gets_no_password_that_works_from_other_machines(secured):
    report = load(secured, {"users": [{"name": "guest", "password": "guest"}]})
    assert left_out(report) == {("user", "guest")}
    assert Management.of(secured[1], ("guest", "guest")).send("GET", "whoami").status == 401


def test_an_export_says_that_it_lacks_what_its_user_may_not_see(secured, name):
    load(secured, {"vhosts": [{"name": name}], "users": [{"name": name, "password": "secret"}],
                   "permissions": [{"user": name, "vhost": name, "configure": ".*", "write": ".*", "read": ".*"}],
                   "policies": [{"name": "cap", "vhost": name, "pattern": "", "definition": {"max-length": 1}}]})
    done = secured.command_line((name, "secret")).attempt("definitions", "export", "--vhost", name)
    assert json.loads(done.stdout)["policies"] == [] and "describe-configs" in done.stderr
    assert secured.cli.attempt("definitions", "export", "--vhost", name).stderr == ""


def test_one_virtual_host_goes_where_it_is_told(shared_cluster, api, name, tmp_path):
    shared_cluster.varve("definitions", "import", SHOP, "--vhost", name, code=8)
    assert len(api.get(f"queues/{name}")) == 5
    report = shared_cluster.cli.json("definitions", "import", BROKER, "--vhost", "q", "--dry-run")
    assert (report["created"]["queues"], report["created"]["users"]) == (1, 0)

    file = tmp_path / "host.json"
    shared_cluster.varve("definitions", "export", file, "--vhost", name)
    shared_cluster.varve("definitions", "export", file, code=1)
    api.call("DELETE", f"vhosts/{name}")
    shared_cluster.varve("definitions", "import", file)
    assert api.get(f"definitions/{name}") == json.loads(file.read_text())


def test_the_forms_of_rabbitmq_3_are_read(shared_cluster, api, name):
    old = {"rabbit_version": "3.8.2", "parameters": [],
           "queues": [{"name": "q", "durable": True, "auto_delete": False, "arguments": []},
                      {"name": "lazy", "durable": True, "auto_delete": False, "arguments": {"x-queue-mode": "lazy"}}],
           "exchanges": [{"name": "dice", "type": "x-random", "durable": True, "arguments": {}}],
           "bindings": [{"source": source, "destination": queue, "destination_type": "queue", "routing_key": "#"}
                        for source, queue in (("dice", "q"), ("amq.rabbitmq.log", "q"), ("amq.topic", "q"),
                                              ("amq.topic", "amq.gen-1"))],
           "policies": [{"name": "ha", "pattern": "^q$", "priority": 1, "definition": {"ha-mode": "all"}},
                        {"name": "ttl", "pattern": "", "priority": 0, "definition": {"message-ttl": 1000}}]}
    assert "--vhost" in shared_cluster.cli.attempt("definitions", "import", "-", stdin=json.dumps(old)).stderr
    report = load(shared_cluster, old, "--vhost", name, code=8)
    assert left_out(report) == {("exchange", "dice"), ("binding from", "dice"), ("binding from", "amq.rabbitmq.log"),
                                ("binding from", "amq.topic"), ("policy", "ha"), ("queue argument", "x-queue-mode")}
    assert report["created"]["bindings"] == 1
    # The policy without an effect still keeps the TTL away from its queue.
    assert {queue["name"]: queue["effective_policy_definition"] for queue in api.get(f"queues/{name}")} == {
        "lazy": {"message-ttl": 1000}, "q": {"ha-mode": "all"}}


def test_a_bad_file_changes_nothing(secured):
    api = Management.of(secured[1])
    api.call("PUT", "vhosts/taken", {"description": "old"})
    policy = {"name": "taken", "vhost": "/", "pattern": "^x$", "definition": {"max-length": 1}}
    api.call("PUT", "policies/%2F/taken", policy)
    before = api.get("definitions")
    binding = {"vhost": "new", "source": "amq.headers", "destination": "q", "destination_type": "queue"}
    good = {"vhosts": [{"name": "new", "metadata": {"protected_from_deletion": True}},
                       {"name": "taken", "description": "new", "tags": ["a"], "default_queue_type": "quorum"}],
            "users": [{"name": "new", "tags": []}],
            "permissions": [{"user": "new", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
            "queues": [{"name": "q", "vhost": "new"}, {"name": "q", "vhost": "/"}], "bindings": [binding]}
    for kind, entry, cause in (
            ("policies", policy | {"pattern": "("}, "the pattern is not valid"),
            ("policies", policy | {"vhost": "new", "definition": {"max-length": "x"}}, "max-length"),
            ("queues", {"name": "bad", "vhost": "new", "arguments": {"x-message-ttl": -1}}, "x-message-ttl"),
            ("queues", {"name": "q", "vhost": "new", "durable": False}, "defined twice"),
            ("queues", {"name": "q", "vhost": "absent"}, 'virtual host "absent" is neither'),
            ("queues", {"vhost": "new"}, 'entry 3 of "queues": "name" is missing'),
            ("bindings", binding | {"source": "absent"}, 'exchange "absent" is neither'),
            ("bindings", binding | {"arguments": {"x-match": "some"}}, "the import was undone")):
        bad = good | {kind: [*good.get(kind, []), entry]}
        done = secured.cli.attempt("definitions", "import", "-", stdin=json.dumps(bad))
        assert done.returncode != 0 and cause in done.stderr, done.stderr
        assert api.get("definitions") == before, cause


def test_the_export_of_a_running_rabbitmq_during_a_move_is_imported(shared_cluster, api, name):
    move = {"pattern": "", "apply-to": "quorum_queues", "priority": -1, "definition": {"delivery-limit": -1}}
    api.call("PUT", f"vhosts/{name}")
    api.call("PUT", f"exchanges/{name}/events", {"type": "direct", "durable": True})
    report = load(shared_cluster, {
        "queues": [{"name": "worker-7", "auto_delete": True},
                   {"name": "expiring", "auto_delete": True, "arguments": {"x-expires": 600_000}}],
        "exchanges": [{"name": "events", "type": "fanout"}],
        "bindings": [{"source": "events", "destination": queue, "destination_type": "queue"}
                     for queue in ("worker-7", "an-exclusive-queue")],
        "parameters": [{"component": "operator_policy", "name": "move", "value": move}]}, "--vhost", name, code=8)
    assert left_out(report) == {("exchange", "events"), ("binding from", "events"), ("operator policy", "move")}
    assert [each["name"] for each in report["warnings"]] == ["worker-7"]
    assert report["created"]["bindings"] == 1 and api.get(f"operator-policies/{name}") == []
    invalid = {"exchanges": [{"name": "late", "type": "x-delayed-message"}]}
    assert "x-delayed-type" in shared_cluster.cli.attempt("definitions", "import", "-", "--vhost", name,
                                                          stdin=json.dumps(invalid)).stderr


def test_files_from_windows_read_alike_or_name_the_cause(secured, tmp_path):
    api = Management.of(secured[1])
    text = json.dumps({"users": [{"name": "zoë🐇", "password_hash": "x"}]}, indent=2, ensure_ascii=False)
    file = tmp_path / "definitions.json"

    def attempt(content):
        file.write_bytes(content)
        return secured.cli.attempt("definitions", "import", file, "--dry-run")

    clean = attempt(text.encode()).stdout
    assert 'user "zoë🐇": Its password hash is left out' in clean
    assert attempt(text.replace("\n", "\r\n").encode("utf-8-sig")).stdout == clean
    for content, cause in ((text.encode("cp1252", "replace"), "Windows-1252"), (text.encode("utf-16"), "UTF-16"),
                           (b"", "empty"), (text.encode()[:30], "line 4"), (b'{"name": "x"}', "no definitions")):
        done = attempt(content)
        assert done.returncode == 2 and cause in done.stderr, done.stderr
    form = (b'--b\r\nContent-Disposition: form-data; name="file"; filename="d.json"\r\n\r\n' +
            text.encode("utf-8-sig") + b"\r\n--b--\r\n")
    answer = api.send("POST", "definitions?dry_run", form, {"Content-Type": "multipart/form-data; boundary=b"})
    assert left_out(answer.json) == {("user", "zoë🐇")}


def test_an_export_leaves_out_what_rabbitmq_would_refuse(shared_cluster, api, name):
    limit = {"x-delivery-limit": 3}
    load(shared_cluster, {"queues": [{"name": "limited", "arguments": limit},
                                     {"name": "mixed", "arguments": limit | {"x-max-priority": 5}}],
                          "policies": [{"name": "slow", "pattern": "x", "definition": {"varve-backoff-ms": 9,
                                                                                       "expires": 9000}}]},
         "--vhost", name)
    with shared_cluster.amqp(virtual_host=name) as connection:
        channel = connection.channel()
        channel.queue_bind(channel.queue_declare("mine", exclusive=True).method.queue, "amq.fanout")
        done = shared_cluster.cli.attempt("definitions", "export", "--vhost", name)
    exported = json.loads(done.stdout)
    assert [queue["arguments"] for queue in exported["queues"]] == [limit | {"x-queue-type": "quorum"},
                                                                    {"x-max-priority": 5}]
    assert (exported["bindings"], exported["policies"][0]["definition"]) == ([], {"expires": 9000})
    assert "x-delivery-limit" in done.stderr and "varve-backoff-ms" in done.stderr
