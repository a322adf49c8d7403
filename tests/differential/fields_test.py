"""Three brokers of varve and three of Kafka, all with racks, give the same value in every field of their responses."""
import copy

import pytest

import coordinator_scenario
import references
from field_differences import ALLOWED
from log_scenario import LogScenario
from transcript import Transcript, mismatches, report
from varve_harness import Cluster


def responses_of(brokers):
    with Transcript({node: broker.kafka for node, broker in brokers.items()}) as out:
        coordinator_scenario.run(out)
        LogScenario(out, brokers).run()
        return out.named_responses()


@pytest.fixture(scope="module")
def kafka(work):
    with references.kafka_with_racks(work) as brokers:
        return responses_of(brokers)


@pytest.fixture(scope="module")
def varve():
    with Cluster(3, {"rebalance.auto": False}, racks=True) as cluster:
        return responses_of(cluster.brokers)


def unexplained(varve, kafka):
    return [each for each in mismatches(varve, kafka) if not any(allowed.covers(each) for allowed in ALLOWED)]


def test_every_field_is_the_same_or_has_a_reason(kafka, varve):
    if found := unexplained(varve, kafka):
        pytest.fail(report(found), pytrace=False)


def test_every_listed_difference_exists(kafka, varve):
    found = mismatches(varve, kafka)
    assert not [allowed.reason for allowed in ALLOWED if not any(map(allowed.covers, found))]


@pytest.mark.parametrize("api", ["Produce", "Fetch", "ShareFetch"])
def test_a_missing_rack_is_found(kafka, varve, api):
    altered = copy.deepcopy({key: response for key, response in varve.items() if key[1] == api})
    for response in altered.values():
        for endpoint in response.get("node_endpoints", {}).values():
            if isinstance(endpoint, dict):
                endpoint["rack"] = None
    assert {each.field for each in unexplained(varve | altered, kafka)} == {f"{api}.node_endpoints.rack"}


@pytest.mark.parametrize("stage", ["second leader", "trimmed within a batch", "restarted broker leads"])
def test_the_current_epoch_at_the_earliest_offset_is_found(kafka, varve, stage):
    def partition(response):
        return response["topics"][0]["partitions"][0]

    earliest, latest = ((f"{stage}: {step}", "ListOffsets", 7) for step in ("earliest", "latest"))
    altered = copy.deepcopy(varve[earliest])
    partition(altered)["leader_epoch"] = partition(varve[latest])["leader_epoch"]
    assert [each.field for each in unexplained(varve | {earliest: altered}, kafka)] == [
        "ListOffsets.topics.partitions.leader_epoch"]
