"""Data directories that release 0.3.0 has replaced or recovered.

It builds that release as rolling_upgrade_test.py does.
"""
import pytest
from rolling_upgrade_test import Release, build_of
from varve_harness import program, run


@pytest.fixture(scope="module")
def old():
    return str(build_of(Release("0.3.0", "02f4a004", 9, True)) / "server/varved")


def test_a_replaced_directory_does_not_ask_an_old_controller_to_admit_it(make_cluster, old):
    cluster = make_cluster(3, varved=old)
    cluster.create_topic("orders", replicas=3)
    cluster.await_healthy()
    broker = cluster[3]
    broker.stop()
    volume = broker.data_dir.rename(broker.data_dir.with_name("volume"))
    broker.start()
    cluster.await_healthy()
    broker.stop()
    present = broker.data_dir.rename(broker.data_dir.with_name("present"))
    volume.rename(broker.data_dir)
    broker.program = program("VARVED")
    broker.launch()
    assert broker.await_exit() == 11 and "has retired this data directory" in broker.log()
    broker.data_dir.rename(volume)
    present.rename(broker.data_dir)
    broker.start()
    cluster.await_healthy()


def test_a_directory_that_the_old_release_has_recovered_goes_on_alone(make_cluster, old):
    cluster = make_cluster(3, varved=old)
    cluster.create_topic("orders", replicas=3)
    cluster.api.produce("orders", ["kept"])
    cluster.await_healthy()
    for broker in cluster:
        broker.kill()
        broker.program = program("VARVED")
    run([old, "recover", cluster[1].data_dir, "--only-survivor", "--accept-loss"])
    cluster[1].start()
    assert cluster.api.read("orders") == [(0, "kept")]
    cluster[2].launch()
    assert cluster[2].await_exit() in (10, 11) and "recovered without this broker" in cluster[2].log()
    for node in (2, 3):
        cluster[node].wipe()
    cluster.start()
    cluster.await_healthy()
