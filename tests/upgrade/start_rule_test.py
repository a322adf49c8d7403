"""What a broker does with data below feature level 11, and with peers that support less."""
import pytest
from cluster_samples import SMALL_FILES, check_orders, level_of, stopped_sample, unpack
from old_peer import OldPeer
from varve_harness import Cluster, wait_for

CANNOT_RUN = 78  # systemd does not restart a broker after this exit code.
METADATA_GROUP = 1


def start(cluster: Cluster, *nodes: int) -> None:
    for node in nodes:
        cluster[node].launch()
    for node in nodes:
        cluster[node].await_ready()


def test_only_the_metadata_replica_runs_until_the_level_has_risen(make_cluster):
    cluster = stopped_sample(make_cluster, 9)
    with OldPeer(cluster, 2, level=11) as peer:
        cluster[1].launch()
        # At a later level the broker begins to serve without a controller after 50 heartbeats.
        wait_for(lambda: peer.heartbeats > 70 and peer.groups, "heartbeats and an election")
        assert peer.groups == {METADATA_GROUP} and not cluster[1].ready_file.exists()
    cluster.start()
    cluster[1].await_ready()
    check_orders(cluster)


def test_a_broker_exits_beside_an_old_one(make_cluster):
    cluster = stopped_sample(make_cluster, 9)
    with OldPeer(cluster, 2, level=10) as peer:
        assert cluster[1].try_start() == CANNOT_RUN
        assert not peer.groups
    assert "node 2 runs a release before 0.5.0" in cluster[1].log()
    assert "Stop all brokers" in cluster[1].log() and "0.7.0 first" in cluster[1].log()
    cluster.start()
    check_orders(cluster)


def test_a_hold_on_one_broker_keeps_the_level_and_ends_that_broker(make_cluster):
    cluster = stopped_sample(make_cluster, 9)
    cluster[2].settings["upgrade.hold"] = True
    for node in 1, 2:
        cluster[node].launch()
    assert cluster[2].await_exit() == CANNOT_RUN
    assert "at feature level 9" in cluster[2].log() and "upgrade.hold is set on node 2" in cluster[2].log()
    assert "finalize-upgrade" in cluster[2].log() and "remove upgrade.hold" in cluster[2].log()
    cluster.kill()
    assert "feature_level_raised" not in cluster[1].log() + cluster[2].log()
    assert "max_feature_level" not in cluster[2].log()
    del cluster[2].settings["upgrade.hold"]
    cluster.start()
    check_orders(cluster)


@pytest.mark.parametrize(("level", "exit_code"), [("10_share", CANNOT_RUN), ("11", None), ("12", None)])
def test_a_single_broker_holds_only_from_level_11_on(make_cluster, level, exit_code):
    cluster = make_cluster(1, {**SMALL_FILES, "upgrade.hold": True}, start=False)
    unpack(f"feature_level_{level}", cluster.directory)
    assert cluster[1].try_start() == exit_code
    if exit_code:
        assert cluster[1].await_exit() == exit_code and "upgrade.hold is set" in cluster[1].log()
    else:
        assert level_of(cluster) == int(level)


def test_the_level_rises_to_11_without_an_absent_broker_and_further_with_it(make_cluster):
    cluster = stopped_sample(make_cluster, 1)
    start(cluster, 1, 2)
    assert level_of(cluster) == 11
    check_orders(cluster)
    cluster[3].start()
    wait_for(lambda: level_of(cluster) == cluster[1].metric("varve_max_feature_level"), "the highest level")
    cluster.api.move_leader("orders", 3)
    check_orders(cluster)


def test_a_serving_broker_exchanges_only_heartbeats_with_an_old_one(make_cluster):
    cluster = stopped_sample(make_cluster, 9)
    start(cluster, 1, 2)
    with OldPeer(cluster, 3, level=10) as peer:
        wait_for(lambda: peer.heartbeats > 20, "heartbeats")
        cluster.api.produce("orders", ["new"])
        seen = peer.heartbeats
        wait_for(lambda: peer.heartbeats > seen + 20, "more heartbeats")
        assert not peer.groups
        assert [cluster[node].metric("varve_peer_live", peer=3) for node in (1, 2)] == [0, 0]
        peer.level = 11
        wait_for(lambda: peer.groups and cluster[1].metric("varve_peer_live", peer=3), "the upgraded peer's messages")


def test_a_crash_directly_after_the_raise_loses_nothing(make_cluster):
    cluster = stopped_sample(make_cluster, 8)
    for node in 1, 2:
        cluster[node].launch()
    wait_for(lambda: "feature_level_raised" in cluster[1].log() + cluster[2].log(), "the raise", pause=0.001)
    cluster.kill()
    cluster.start()
    check_orders(cluster)
    assert cluster.cli.json("backup", "now")["complete"]
