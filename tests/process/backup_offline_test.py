"""`varve backup list|show|verify --store URL` without a cluster, and the scheduled verification."""
import json

from varve_harness import wait_for
from varve_harness.s3_server import KEY_VARIABLES, S3Server


def objects(store):
    return {path: path.read_bytes() for path in store.rglob("*") if path.is_file()}


def flip(store, text):
    [pack] = [path for path, data in objects(store).items() if text in data]
    pack.write_bytes(pack.read_bytes().replace(text, text.upper()))
    return pack


def test_a_store_is_listed_shown_and_verified_without_its_cluster(make_cluster, tmp_path):
    store = tmp_path / "store"
    store.mkdir()
    url = f"file://{store}"
    live = make_cluster(1, {"object_store.url": url, "backup.interval": "0s"})
    live.create_topic("orders")
    older = live.cli.json("backup", "now")["point"]
    live.api.produce("orders", ["first order"])
    live.varve("queue", "create", "jobs")
    for body in ("a", "b", "c"):
        live.varve("queue", "send", "jobs", body)
    newer = live.cli.json("backup", "now")["point"]
    generation = live.cli.json("backup", "list")["generation"]
    live[1].stop()
    before = objects(store)

    def run(*words, store_url=url):
        return live.cli.attempt("backup", *words, "--store", store_url)

    def result(*words):
        done = run(*words, "-o", "json")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    [listed] = result("list")["generations"]
    assert listed["generation"] == generation
    assert [(point["point"], point["state"]) for point in listed["points"]] == [
        (newer, "unchecked"), (older, "unchecked")]
    assert newer in run("list").stdout
    shown = result("show")
    assert [topic["name"] for topic in shown["topics"]] == ["orders"] and shown["topics"][0]["bytes"] > 0
    assert [(queue["name"], queue["virtual_host"], queue["messages"]) for queue in shown["queues"]] == [
        ("jobs", "/", 3)]
    assert result("show", "--point", older)["queues"] == []
    assert "jobs" in run("show").stdout
    verified = run("verify")
    assert verified.returncode == 0 and "complete" in verified.stdout and "read " in verified.stderr
    assert run("verify", "--quiet").stderr == ""
    assert objects(store) == before

    pack = flip(store, b"first order")
    failed = run("verify")
    assert failed.returncode == 1 and pack.name in failed.stderr and "orders/0" in failed.stderr
    assert result("verify", "--point", older)["complete"]

    other = make_cluster(1, {"object_store.url": url, "bootstrap.abandon": generation, "backup.interval": "0s"})
    other.varve("backup", "now")
    assert len(result("list")["generations"]) == 2
    assert generation in run("show").stderr
    assert result("show", "--generation", generation)["point"] == newer
    for words in (("show", "--generation", "x"), ("show", "--generation", generation, "--point", "2001-01-01")):
        assert run(*words).returncode == 2
    assert "does not exist" in run("list", store_url=f"{url}/none").stderr
    assert "--store" in run("list", store_url="ftp://host").stderr
    assert "--varved" in run("list", "--varved", str(tmp_path / "none")).stderr


def test_doctor_and_the_metrics_report_what_the_scheduled_verification_found(make_cluster, tmp_path):
    store = tmp_path / "store"
    store.mkdir()
    live = make_cluster(1, {"object_store.url": f"file://{store}", "backup.interval": "0s",
                            "backup.verify_period": "2s"})
    live.create_topic("orders")
    live.api.produce("orders", ["first order"])
    live.varve("backup", "now")
    pack = flip(store, b"first order")
    wait_for(lambda: "backup_damaged" in live.cli.attempt("doctor").stdout, "the damage to be found")
    assert pack.name in live.cli.attempt("doctor").stdout
    assert live[1].metric("varve_backup_damaged_objects") == 1
    assert 0 < live[1].metric("varve_backup_verification_age_seconds") < 60
    assert live.cli.json("backup", "now")["complete"]
    assert [point["state"] for point in live.cli.json("backup", "list")["points"]] == ["complete", "damaged"]


def test_a_bucket_is_verified_with_the_credentials_of_the_command(make_cluster):
    with S3Server() as s3:
        live = make_cluster(1, {"object_store.url": "s3://bucket/varve", "object_store.endpoint": s3.endpoint,
                                "backup.interval": "0s"}, start=False)
        live[1].environment.update(KEY_VARIABLES)
        live.start()
        live.varve("backup", "now")
        live[1].stop()
        verify = ("backup", "verify", "--store", "s3://bucket/varve", "--endpoint", s3.endpoint)
        cli = live.cli
        cli.environment.update(KEY_VARIABLES)
        assert cli.json(*verify)["state"] == "complete"
        cli.environment["AWS_SECRET_ACCESS_KEY"] = "wrong"
        refused = cli.attempt(*verify)
        assert refused.returncode == 2 and "the secret of" in refused.stderr, refused.stderr


def test_a_point_that_expires_while_it_is_read_is_not_called_damaged(make_cluster, monkeypatch):
    with S3Server() as s3:
        cluster = make_cluster(1, {"object_store.endpoint": s3.endpoint, "object_store.url": "s3://bucket/varve",
                                   "backup.interval": "0s"}, start=False)
        cli = cluster.cli
        for program in (cluster[1], cli):
            program.environment.update(KEY_VARIABLES)
        cluster.start()
        cluster.varve("queue", "create", "jobs")
        point = cluster.cli.json("backup", "now")["point"]
        expiring = [key for key in s3.objects if "/points/" in key or "/packs/" in key]
        cluster.varve("backup", "now")
        cluster[1].stop()
        whole, answer = dict(s3.objects), s3.answer

        def expire_at_first_pack(request):
            for key in expiring if "/packs/" in request.target else ():
                s3.objects.pop(key, None)
            return answer(request)

        monkeypatch.setattr(s3, "answer", expire_at_first_pack)
        for verb in ("show", "verify"):
            s3.objects.update(whole)
            done = cli.attempt("backup", verb, "--store", "s3://bucket/varve", "--endpoint", s3.endpoint,
                               "--point", point)
            assert done.returncode == 2 and "has expired while it was read" in done.stderr, done.stderr


def test_damage_in_the_store_is_not_blamed_on_a_data_directory(make_cluster, tmp_path):
    store = tmp_path / "store"
    store.mkdir()
    url = f"file://{store}"
    live = make_cluster(1, {"object_store.url": url, "backup.interval": "0s"})
    live.create_topic("orders")
    live.varve("queue", "create", "jobs")
    live.varve("queue", "send", "jobs", "first job")
    live.varve("backup", "now")
    queue = ("queue", "restore", "jobs", "--as", "new")

    def check(path, *words):
        done = live.cli.attempt(*words)
        assert done.returncode and path.name in done.stderr, done.stderr
        assert "object back" in done.stderr and "varved inspect" not in done.stderr, done.stderr

    check(flip(store, b"first job"), *queue)
    [manifest] = [path for path in objects(store) if path.parent.name == "points"]
    for content in (manifest.read_bytes().replace(b"orders", b"ORDERS"), b""):
        manifest.write_bytes(content)
        for words in (("backup", "show"), ("backup", "verify"), ("topic", "restore", "orders", "--as", "new"), queue):
            check(manifest, *words, "--store", url)
