"""Restore settings that cannot take effect, and the generations that restores leave in a store."""
import shutil
import sys

import pytest
from varve_harness import SOURCE, Refused, run

NO_EFFECT = "the restore settings have no effect"


@pytest.fixture
def backup(make_cluster, tmp_path):
    """The store's URL, and the points after a good and after a bad record."""
    (tmp_path / "store").mkdir()
    url = f"file://{tmp_path}/store"
    live = make_cluster(1, {"object_store.url": url, "backup.interval": "0s"})
    live.create_topic("orders")
    live.varve("queue", "create", "jobs")
    points = []
    for value in ("good", "bad"):
        live.api.produce("orders", [value])
        live.varve("queue", "send", "jobs", value)
        points.append(live.cli.json("backup", "now")["point"])
    live.close()
    return url, *points


def values(cluster, topic="orders"):
    return [value for _, value in cluster.api.read(topic)]


def refusal(broker):
    broker.launch()
    assert broker.await_exit() == 78
    return broker.log().splitlines()[-1]


def test_a_restored_directory_restarts_only_with_the_same_settings_or_none(make_cluster, backup):
    url, good, _ = backup
    cluster = make_cluster(1, {"restore": url, "restore.offset_gap": 0})
    broker = cluster[1]
    assert NO_EFFECT not in broker.log()
    broker.restart()
    assert NO_EFFECT in broker.log()
    broker.stop()
    for name, value in {"point": good, "without_topics": "orders", "offset_gap": 5, "accept_loss": True}.items():
        cluster.configure({f"restore.{name}": value})
        assert "was restored with other settings" in refusal(broker)
        cluster.configure({f"restore.{name}": None})
    cluster.configure({"restore": None})
    cluster.start()
    assert values(cluster) == ["good", "bad"]

    # Release 0.3.0 did not record the settings.
    broker.stop()
    (broker.data_dir / "restore-settings").unlink()
    warnings = broker.log().count(NO_EFFECT)
    cluster.configure({"restore": url, "restore.offset_gap": 0, "restore.point": good})
    cluster.start()
    assert broker.log().count(NO_EFFECT) == warnings + 1


def test_a_restore_changes_nothing_until_the_offset_gap_is_chosen(make_cluster, backup):
    url, _, _ = backup
    cluster = make_cluster(3, {"restore": url, "object_store.url": url, "backup.interval": "0s"}, start=False)
    for broker in cluster:
        said = refusal(broker)
        assert "--restore.offset_gap=random if a job" in said and "--restore.offset_gap=0 if all" in said
        assert not list(broker.data_dir.glob("*"))
    cluster.configure({"restore.offset_gap": 0})
    cluster.start()
    # A cluster that an earlier release has restored may still have only restore.url.
    cluster[1].stop()
    cluster.configure({"restore.offset_gap": None})
    cluster[1].start()

    cluster.cli.await_success("backup", "now")
    cluster.varve("topic", "delete", "orders", "--yes")
    refused = cluster.cli.attempt("topic", "restore", "orders")
    assert refused.returncode == 2 and "Flink and Spark" in refused.stderr and "Kafka Streams" in refused.stderr
    with pytest.raises(Refused, match="requires an offset gap"):
        cluster.api.call("RestoreTopic", topic="orders", new_name="orders")
    cluster.varve("topic", "restore", "orders", "--as", "copy")
    cluster.varve("topic", "restore", "orders", "--offset-gap", 0)
    assert values(cluster) == values(cluster, "copy") == ["good", "bad"]


def test_a_second_attempt_does_not_keep_its_point_against_the_settings(make_cluster, backup, tmp_path):
    url, good, bad = backup
    packs = {path: path.read_bytes() for path in tmp_path.glob("store/backup/*/packs/*")}
    for path, data in packs.items():
        if b"good" in data:
            path.unlink()
    cluster = make_cluster(1, {"restore": url, "restore.offset_gap": 0, "restore.point": good}, start=False)
    assert "is missing" in refusal(cluster[1])
    for path, data in packs.items():
        path.write_bytes(data)
    for point in (bad, None):
        cluster.configure({"restore.point": point})
        assert f"holds a part of restore point {good}" in refusal(cluster[1])
    cluster.configure({"restore.point": good})
    cluster.start()
    assert values(cluster) == ["good"]


def test_only_the_first_broker_chooses_and_a_replaced_one_joins(make_cluster, backup):
    url, good, _ = backup
    cluster = make_cluster(3, {"restore": url, "restore.offset_gap": 0}, start=False)
    cluster[2].settings["restore.point"] = good
    for node in (1, 3):
        cluster[node].launch()
    assert f"restore.point={good} has no effect" in refusal(cluster[2])
    del cluster[2].settings["restore.point"]
    cluster[2].launch()
    for broker in cluster:
        broker.await_ready()
    assert values(cluster) == ["good", "bad"]

    cluster.cli.await_success("doctor")
    cluster[3].stop()
    shutil.rmtree(cluster[3].data_dir)
    cluster[3].launch()
    cluster[3].await_log(NO_EFFECT)


def test_the_commands_reach_an_earlier_generation_until_it_is_dropped(make_cluster, backup, tmp_path):
    url, good, bad = backup
    cluster = make_cluster(1, {"restore": url, "restore.offset_gap": 0, "object_store.url": url,
                               "backup.interval": "0s"})
    own = cluster.cli.json("backup", "now")["point"]
    listing = cluster.cli.json("backup", "list")
    [earlier] = listing["other_generations"]
    assert [point["point"] for point in listing["points"]] == [own]
    assert earlier["ancestor"] and earlier["points"] == [bad, good]
    assert f"in earlier generation {earlier['id']}" in cluster.varve("backup", "list")

    cluster.varve("topic", "restore", "orders", "--as", "old", "--point", good)
    assert values(cluster, "old") == ["good"]
    assert cluster.cli.json("queue", "restore", "jobs", "--as", "old", "--point", good)["messages"] == 1
    assert cluster.cli.json("backup", "verify", "--point", good)["complete"]
    assert cluster.cli.json("backup", "show", "--store", url, "--point", "2999-01-01")["point"] == own
    unclear = cluster.cli.attempt("backup", "show", "--store", url)
    assert unclear.returncode == 2 and "--generation" in unclear.stderr and earlier["id"] in unclear.stderr

    drop = ("backup", "drop-generation", earlier["id"])
    assert good in cluster.varve(*drop, "--dry-run")
    assert "--yes" in cluster.cli.attempt(*drop).stderr
    assert "--force" in cluster.cli.attempt(*drop, "--yes").stderr
    dropped = cluster.cli.attempt(*drop, "--yes", "--force")
    assert dropped.returncode == 0 and f"remote segments of generation {earlier['id']}" in dropped.stderr
    assert not [path for path in tmp_path.glob(f"store/*/{earlier['id']}/**/*") if path.is_file()]
    assert cluster.cli.json("backup", "list")["other_generations"] == []
    assert values(make_cluster(1, {"restore": url, "restore.offset_gap": 0})) == ["good", "bad"]


def test_the_advice_for_a_topic_that_was_created_again_loses_no_record(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    cluster.create_topic("orders")
    cluster.api.produce("orders", ["old"])
    cluster.varve("backup", "now")
    cluster.varve("topic", "delete", "orders", "--yes")
    cluster.kcat("-P", "-t", "orders", stdin="new\n")
    cluster.varve("backup", "now")
    advice = cluster.cli.attempt("topic", "restore", "orders", "--offset-gap", 0).stderr
    assert "first stop all its clients" in advice
    assert "another partitioner, as librdkafka" in advice
    save, delete, point, append = (command.split() for command in advice.split("'")[1::2])
    saved = cluster.varve(*save[1:-2])
    cluster.varve(*delete[1:], "--yes")
    cluster.varve("topic", "restore", "orders", "--offset-gap", 0, *point)
    cluster.varve(*append[1:-2], stdin=saved)
    assert values(cluster) == ["old", "new"]


def test_the_manuals_script_places_keys_as_librdkafka_does(make_cluster):
    cluster = make_cluster(1)
    for topic, partitions in (("expected", 5), ("saved", 2), ("restored", 5)):
        cluster.varve("topic", "create", topic, "--partitions", partitions)
    records = "".join(f"é{key}:value\né{key}:\n" for key in range(20))
    for topic in ("expected", "saved"):
        cluster.kcat("-P", "-t", topic, "-K:", "-Z", stdin=records)
    script = (SOURCE / "docs/operations/backup.md").read_text().split("```python\n")[1].split("```")[0]
    placed = run([sys.executable, "-c", script, 5], cluster.varve("consume", "saved", "-e", "-o", "jsonl"))
    cluster.varve("produce", "restored", "--records", "jsonl", "--keep-partitions", stdin=placed)
    expected, restored = (sorted(cluster.varve("consume", topic, "-e", "-f", "%p %k %V\n").splitlines())
                          for topic in ("expected", "restored"))
    assert len(restored) == 40 and restored == expected
