"""varve against a real Kafka broker."""
import pytest

import references
from comparison import Comparison
from intended import INTENDED, INTENDED_FOR_SHARING
from kafka_driver import KafkaDriver
from known_faults import KNOWN_FAULTS
from search import search, show
from sequences import KAFKA_AREAS
from share_driver import ShareDriver
from share_sequences import SHARE_AREAS, SHARE_SCENARIOS
from varve_harness import wait_for


@pytest.fixture(scope="module")
def reference(start_reference):
    return start_reference(references.kafka)


@pytest.fixture(scope="module")
def shared_cluster(make_shared_cluster):
    return make_shared_cluster(1, {"storage.sync_interval": "500ms",  # Compaction waits for a sync of the segment.
                                   "group.share.max.size": references.SHARE_GROUP_SIZE})


@pytest.fixture
def compare(reference, shared_cluster):
    """Takes the class of the driver, and the listed differences."""
    (address, directory), broker = reference, shared_cluster[1]

    def compact_varve(topic, append):
        passes = broker.metric("varve_compactions_total")
        broker.call("CompactTopic", name=topic)
        wait_for(lambda: (now := broker.metrics())["varve_compactions_total"] > passes
                 and not now["varve_compaction_waiting_bytes"], "varve to compact", pause=0.55)
        append()

    def compact_kafka(topic, append):
        line, checkpoint = f"{topic} 0 {append()}\n", directory / "data/cleaner-offset-checkpoint"
        wait_for(lambda: line in checkpoint.read_text(), "Kafka to compact")

    return lambda driver, listed: Comparison(lambda: driver(broker.kafka, compact_varve),
                                             lambda: driver(address, compact_kafka), listed)


@pytest.fixture
def comparison(compare):
    return compare(KafkaDriver, [*INTENDED["kafka"].values(), *KNOWN_FAULTS["kafka"].values()])


@pytest.fixture
def sharing(compare):
    return compare(ShareDriver, list(INTENDED_FOR_SHARING.values()))


@pytest.mark.parametrize("area", KAFKA_AREAS)
def test_clients_see_the_same(comparison, area, say):
    say(*search(comparison, KAFKA_AREAS[area]))


@pytest.mark.parametrize("name", INTENDED["kafka"])
def test_an_intended_difference_exists(comparison, name):
    assert show(comparison, INTENDED["kafka"][name]), "remove it from intended.py and from the guide"


@pytest.mark.parametrize("area", SHARE_AREAS)
def test_share_groups_see_the_same(sharing, area, say):
    say(*search(sharing, SHARE_AREAS[area]))


@pytest.mark.parametrize("name", SHARE_SCENARIOS)
def test_a_share_group_scenario_is_the_same(sharing, name):
    """A stalled machine can cause a mismatch, so it must occur twice."""
    mismatch = sharing.run(SHARE_SCENARIOS[name]) and sharing.run(SHARE_SCENARIOS[name])
    assert not mismatch, str(mismatch)


@pytest.mark.parametrize("name", INTENDED_FOR_SHARING)
def test_an_intended_difference_of_share_groups_exists(sharing, name):
    assert show(sharing, INTENDED_FOR_SHARING[name]), "remove it from intended.py and from the guide"


if KNOWN_FAULTS["kafka"]:  # pytest reports a test without parameters as skipped.
    @pytest.mark.parametrize("name", KNOWN_FAULTS["kafka"])
    def test_a_known_fault(comparison, name, say):
        if show(comparison, KNOWN_FAULTS["kafka"][name]):
            pytest.xfail(KNOWN_FAULTS["kafka"][name].text)
        say(f"NOTE: {name} is fixed; remove it from known_faults.py")
