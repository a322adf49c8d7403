"""varve against a real Kafka broker."""
import pytest

import references
from comparison import Comparison
from intended import INTENDED
from kafka_driver import KafkaDriver
from known_faults import KNOWN_FAULTS
from search import search, show
from sequences import KAFKA_AREAS
from varve_harness import wait_for


@pytest.fixture(scope="module")
def reference(start_reference):
    return start_reference(references.kafka)


@pytest.fixture(scope="module")
def shared_cluster(make_shared_cluster):
    return make_shared_cluster(1, {"storage.sync_interval": "500ms"})  # Compaction waits for a sync of the segment.


@pytest.fixture
def comparison(reference, shared_cluster):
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

    return Comparison(lambda: KafkaDriver(broker.kafka, compact_varve), lambda: KafkaDriver(address, compact_kafka),
                      [*INTENDED["kafka"].values(), *KNOWN_FAULTS["kafka"].values()])


@pytest.mark.parametrize("area", KAFKA_AREAS)
def test_clients_see_the_same(comparison, area, say):
    say(*search(comparison, KAFKA_AREAS[area]))


@pytest.mark.parametrize("name", INTENDED["kafka"])
def test_an_intended_difference_exists(comparison, name):
    assert show(comparison, INTENDED["kafka"][name]), "remove it from intended.py and from the guide"


if KNOWN_FAULTS["kafka"]:  # pytest reports a test without parameters as skipped.
    @pytest.mark.parametrize("name", KNOWN_FAULTS["kafka"])
    def test_a_known_fault(comparison, name, say):
        if show(comparison, KNOWN_FAULTS["kafka"][name]):
            pytest.xfail(KNOWN_FAULTS["kafka"][name].text)
        say(f"NOTE: {name} is fixed; remove it from known_faults.py")
