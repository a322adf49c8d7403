"""The data directory and the object store of feature level 9 stay readable.

The sample is what one broker left when it was killed after `write_sample`.
The broker was of commit 78aa67a0. Never write it again with a newer broker.

The sample of users and their rights comes from `write_access_sample`, with a broker of 0.3.0 before its release.
"""
import pathlib
import shutil
import tarfile
import tempfile

import pytest
from varve_harness import Cluster, wait_for
from varve_harness.management import Management, hashed

SAMPLE = pathlib.Path(__file__).resolve().parent / "golden/feature_level_9.tar.xz"
ACCESS_SAMPLE = SAMPLE.with_name("feature_level_9_access.tar.xz")
LOGINS = {"security.authentication": "optional"}
PERMISSION = {"user": "ann", "vhost": "shop", "configure": r"^app\.(?!secret)", "write": "", "read": ".*"}
TOPIC_PERMISSION = {"user": "ann", "vhost": "shop", "exchange": "amq.topic", "write": "^{username}$", "read": ""}


def settings(store):
    return {"journal.file_bytes": "4MiB", "object_store.url": f"file://{store}", "backup.interval": "0s"}


def values(cluster, topic="orders"):
    return [value for _, value in cluster.api.read(topic)]


def back_up(cluster, value):
    cluster.api.produce("orders", [value])
    cluster.varve("backup", "now")


def write_sample():
    with tempfile.TemporaryDirectory() as store, Cluster(1, settings(store)) as cluster:
        assert cluster.cli.json("cluster", "describe")["feature_level"] == 9
        cluster.create_topic("orders", settings={"retention.ms": -1})
        back_up(cluster, "shared")
        cluster[1].stop()
        with Cluster(1, settings(store), start=False) as clone:
            shutil.copytree(cluster[1].data_dir, clone[1].data_dir, dirs_exist_ok=True)
            clone.start()
            back_up(clone, "cloned")
        cluster.start()
        back_up(cluster, "original")
        back_up(cluster, "latest")
        wait_for((cluster[1].data_dir / "clock").exists, "the clock file")
        assert list(pathlib.Path(store).rglob("identity-*"))
        assert cluster.cli.json("backup", "list")["other_branches"]
        cluster[1].kill()
        with tarfile.open(SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(store, "store")


def write_access_sample():
    with tempfile.TemporaryDirectory() as store, Cluster(1, settings(store) | LOGINS) as cluster:
        api = Management.of(cluster[1])
        api.call("POST", "definitions", {
            "vhosts": [{"name": "shop"}], "permissions": [PERMISSION], "topic_permissions": [TOPIC_PERMISSION],
            "users": [{"name": "ann", "tags": ["management"]} | hashed("unused", 512),
                      {"name": "bob", "tags": ["monitoring"]} | hashed("used")]})
        api.call("PUT", "user-limits/ann/max-channels", {"value": 7})
        api.call("PUT", "vhost-limits/shop/max-queues", {"value": 9})
        cluster.varve("acl", "allow", "ann", "--vhost", "shop", "--queue", "jobs", "--write")
        Management.of(cluster[1], ("bob", "used")).get("whoami")
        wait_for(lambda: cluster[1].call("ListUsers", users=["bob"]).users[0].credentials[0].mechanisms, "SCRAM")
        cluster.varve("backup", "now")
        cluster[1].kill()
        with tarfile.open(ACCESS_SAMPLE, "x:xz") as archive:
            archive.add(cluster[1].data_dir, "data1")
            archive.add(store, "store")


@pytest.mark.parametrize("restored", [False, True])
def test_users_keep_their_hashes_tags_permissions_and_limits(make_cluster, tmp_path, restored):
    restore = {"restore": f"file://{tmp_path}/store", "restore.offset_gap": 0, "security.anonymous_rights": "all"}
    source = restore if restored else settings(tmp_path / "store")
    cluster = make_cluster(1, source | LOGINS, start=False)
    with tarfile.open(ACCESS_SAMPLE) as archive:
        for member in archive:
            if member.name.startswith("store"):
                archive.extract(member, tmp_path)
            elif not restored:
                archive.extract(member, cluster.directory)
    cluster.start()
    api, ann = Management.of(cluster[1]), Management.of(cluster[1], ("ann", "unused"))
    assert ann.get("whoami")["tags"] == ["management"]
    assert Management.of(cluster[1], ("bob", "used")).get("whoami")["tags"] == ["monitoring"]
    assert (api.get("permissions"), api.get("topic-permissions")) == ([PERMISSION], [TOPIC_PERMISSION])
    assert [api.get(f"{kind}-limits")[0]["value"] for kind in ("user", "vhost")] == [
        {"max-channels": 7}, {"max-queues": 9}]
    assert [ann.send("PUT", f"queues/shop/app.{name}").status for name in ("jobs", "secret")] == [201, 401]
    api.call("DELETE", "permissions/shop/ann")
    assert [acl["name"] for acl in cluster.cli.json("acl", "list")] == ["jobs"]


@pytest.fixture
def sample(make_cluster, tmp_path):
    cluster = make_cluster(1, settings(tmp_path / "store"), start=False)
    with tarfile.open(SAMPLE) as archive:
        for member in archive:
            archive.extract(member, tmp_path if member.name.startswith("store") else cluster.directory)
    assert (cluster[1].data_dir / "clock").exists()
    cluster.start()
    return cluster


def test_the_cluster_knows_its_store_and_continues_its_own_branch(sample, tmp_path):
    assert values(sample) == ["shared", "original", "latest"]
    sample.varve("backup", "verify")
    back_up(sample, "new")
    listing = sample.cli.json("backup", "list")
    assert len(listing["points"]) == 4 and len(listing["other_branches"]) == 1
    [identity] = tmp_path.rglob("identity-*")
    identity.unlink()
    assert "varve backup adopt" in sample.cli.attempt("backup", "now").stderr


def test_the_other_branch_can_be_restored(sample, make_cluster, tmp_path):
    [branch] = sample.cli.json("backup", "list")["other_branches"]
    restored = make_cluster(1, {"restore": f"file://{tmp_path}/store", "restore.offset_gap": 0,
                                "restore.branch": branch["id"]})
    assert values(restored) == ["shared", "cloned"]


def test_the_manifest_knows_the_offsets_of_a_lost_last_pack(sample, tmp_path):
    [pack] = (path for path in tmp_path.glob("store/backup/*/packs/*") if b"latest" in path.read_bytes())
    pack.unlink()
    report = sample.cli.json("topic", "restore", "orders", "--as", "copy", "--accept-loss", code=8)
    assert any(loss.startswith("orders/0: offsets 2 to 2 are lost") for loss in report["losses"])
    assert values(sample, "copy") == ["shared", "original"]
