"""When an empty data directory becomes a new cluster, and who can read the files of a broker."""
import os
import pathlib
import re
import shutil

import pytest
from varve_harness import SOURCE, clean_environment, run, wait_for
from varve_harness.s3_server import KEY_VARIABLES, S3Server, refusal

ON_DEMAND = {"backup.interval": "0s"}


def refused(broker):
    assert broker.try_start() == 78, broker.log()
    return broker.log().splitlines()[-1]


def advised(error, key):
    return re.search(rf"{key}=([\w,-]+\w)", error)[1].rstrip(",")


def values(cluster):
    return [value for _, value in cluster.api.read("orders")]


def write_and_back_up(cluster, value):
    cluster.create_topic("orders")
    cluster.api.produce("orders", [value])
    return cluster.cli.json("backup", "now")["point"]


def test_a_broker_without_known_peers_creates_a_cluster_once(make_cluster):
    cluster = make_cluster(1, start=False)
    broker = cluster[1]
    broker.founds_alone = False
    broker.settings["peer.address"] = "127.0.0.1:0"  # No cluster can call this port, so nothing waits for a call.
    assert "varved new-cluster" in refused(broker)
    command = [broker.program, "new-cluster", f"--data_dir={broker.data_dir}"]
    run(command, environment=clean_environment())
    broker.start()
    assert "holds a cluster already" in run(command, environment=clean_environment())
    assert not (broker.data_dir / "new-cluster").exists()
    broker.wipe()
    for nodes in (None, f"1@{broker.peer}"):
        broker.settings["bootstrap.nodes"] = nodes
        assert "names no other broker" in refused(broker)
    assert not (broker.data_dir / "identity").exists()


def test_the_id_that_the_command_line_shows_keeps_the_broker_in_its_cluster(make_cluster):
    cluster = make_cluster(1)
    shown = cluster.cli.json("cluster", "describe")["cluster_id"]
    cluster.configure({"cluster_id": shown})
    cluster[1].restart()
    cluster[1].wipe()
    assert "cluster_id names a cluster" in refused(cluster[1])


@pytest.mark.parametrize("size", [1, 3])
def test_a_backup_is_abandoned_only_by_name_and_only_once(make_cluster, tmp_path, size):
    cluster = make_cluster(size, {"object_store.url": tmp_path.as_uri(), **ON_DEMAND})

    def lose_everything():
        for broker in cluster:
            broker.wipe()
        for broker in list(cluster)[1:]:
            broker.launch()
        cluster[1].allow_new_cluster()  # An installation does that, and it must not cover a backup.
        return refused(cluster[1])

    write_and_back_up(cluster, "old")
    first = advised(lose_everything(), "bootstrap.abandon")
    cluster.configure({"bootstrap.abandon": first})
    cluster[1].start()
    for broker in cluster:
        broker.await_ready()
    write_and_back_up(cluster, "new")
    assert values(cluster) == ["new"]
    assert first in advised(lose_everything(), "bootstrap.abandon").split(",")


def test_restore_settings_that_were_left_do_not_bring_back_their_point(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": tmp_path.as_uri(), **ON_DEMAND})
    broker = cluster[1]
    point = write_and_back_up(cluster, "good")
    write_and_back_up(cluster, "bad")
    broker.wipe()
    cluster.configure({"restore.url": tmp_path.as_uri(), "restore.point": point, "restore.offset_gap": 0})
    broker.start()
    write_and_back_up(cluster, "later")
    broker.wipe()
    error = refused(broker)
    assert "left over" in error
    cluster.configure({"restore.point": None, "restore.generation": advised(error, "restore.generation")})
    broker.start()
    assert values(cluster) == ["good", "later"]


def test_a_restore_does_not_take_a_lagging_copy_for_the_newest_history(make_cluster, tmp_path):
    store, copy = tmp_path / "store", tmp_path / "copy"
    store.mkdir()
    cluster = make_cluster(1, {"object_store.url": store.as_uri(), **ON_DEMAND})
    write_and_back_up(cluster, "copied")
    shutil.copytree(store, copy)
    write_and_back_up(cluster, "later")
    cluster[1].wipe()
    cluster.configure({"restore.url": copy.as_uri(), "restore.offset_gap": 0})
    assert "a history that the restore point" in refused(cluster[1])


def test_a_failed_restore_leaves_no_way_to_an_empty_cluster(make_cluster, tmp_path):
    cluster = make_cluster(1, {"object_store.url": tmp_path.as_uri(), **ON_DEMAND})
    write_and_back_up(cluster, "old")
    cluster[1].wipe()
    cluster.configure({"restore.url": tmp_path.as_uri(), "restore.without_topics": "none", "restore.offset_gap": 0})
    assert "is not in the restore point" in refused(cluster[1])
    cluster.configure({"restore.url": None, "restore.without_topics": None, "restore.offset_gap": None})
    assert "has a backup" in refused(cluster[1])


def test_only_the_first_start_needs_the_store(make_cluster):
    with S3Server() as s3:
        cluster = make_cluster(1, {"object_store.url": "s3://bucket/varve", "object_store.endpoint": s3.endpoint,
                                   "object_store.timeout": "1s"}, start=False)
        broker = cluster[1]
        broker.environment.update(KEY_VARIABLES)
        s3.script = [refusal(403, "AccessDenied")] * 1000
        assert "cannot show whether it has a backup" in refused(broker)
        s3.script = [refusal(503, "SlowDown")] * 1000
        broker.launch()
        broker.await_log("waits until the store shows")
        assert not broker.ready_file.exists()
        s3.script = []
        broker.await_ready()
        s3.script = [refusal(403, "AccessDenied")] * 1000
        broker.restart()


def test_a_store_inside_the_data_directory_is_refused(make_cluster, tmp_path):
    broker = make_cluster(1, start=False)[1]
    data = tmp_path / "data"
    (data / "backup").mkdir(parents=True)
    (tmp_path / "link").symlink_to(data)
    for data_dir, store in ((data, data), (data, "link/backup"), (tmp_path / "link", "data/backup/missing"),
                            (os.path.relpath(data), "other/../data/backup/"), (f"{tmp_path}/new/", "new/backup")):
        broker.settings.update({"data_dir": data_dir, "object_store.url": f"file://{os.path.join(tmp_path, store)}"})
        assert "inside the data directory" in refused(broker)
    run([*broker.command(**{"data_dir": data, "object_store.url": f"file://{data}-backup"}), "--check-config"],
        environment=clean_environment())


def test_a_file_wins_over_the_image_but_leaves_no_cluster_behind(make_cluster, tmp_path):
    broker = make_cluster(1, start=False)[1]
    file = tmp_path / "varved.yaml"
    image = re.findall(r"(VARVE_\w+)=(\S+)", (SOURCE / "deploy/docker/Dockerfile").read_text().split("\nENV ")[1])
    broker.environment = dict(image) | {"VARVE_DEFAULT_DATA_DIR": str(broker.data_dir),
                                        "VARVE_DEFAULT_CONFIG": str(file)}
    del broker.settings["data_dir"]
    broker.start()
    broker.stop()
    file.write_text(f"data_dir: {tmp_path}/data\n")
    assert f"{broker.data_dir}, holds a cluster" in refused(broker)
    shutil.rmtree(broker.data_dir)
    broker.start()
    assert (tmp_path / "data/identity").exists() and not broker.data_dir.exists()
    broker.kill()
    broker.environment["VARVE_SECURITY_AUTH"] = "required"
    assert "VARVE_SECURITY_AUTH is not a setting" in refused(broker)


def test_the_files_are_private_whatever_the_umask(make_cluster, tmp_path):
    def open_to_others(root: pathlib.Path):
        return [path for path in root.rglob("*") if path.stat().st_mode & 0o077]

    cluster = make_cluster(1, {"object_store.url": tmp_path.as_uri(), **ON_DEMAND}, start=False)
    broker = cluster[1]
    broker.wrapper = ["sh", "-c", 'umask 0; exec "$@"', "sh"]
    broker.start()
    write_and_back_up(cluster, "secret")
    assert broker.ready_file.stat().st_mode & 0o777 == 0o644
    broker.stop()
    assert list((broker.data_dir / "fold").iterdir())
    assert open_to_others(broker.data_dir) + open_to_others(tmp_path) == []

    (tmp_path / "foreign").mkdir()
    earlier = [broker.data_dir, tmp_path / "backup"]
    for path in (*earlier, tmp_path / "foreign"):
        path.chmod(0o755)
    broker.start()
    wait_for(lambda: all(path.stat().st_mode & 0o077 == 0 for path in earlier), "private directories")
    assert open_to_others(tmp_path) == [tmp_path / "foreign"]
