"""Follower reads, group migration, throttles and the quorum, with current clients and Kafka's own tools."""
import json
import os
import re
import time

import pytest
from java_programs import java, tool, write_properties
from operator_calls import RATE, TOPIC, ask, create_on, is_moving, member_types, start_in_racks, throttles
from registry_clients import HERE, python
from varve_harness import wait_for


@pytest.fixture
def racks(make_cluster):
    return start_in_racks(make_cluster)


class Consumers:
    """Members of the group `g` that read `orders`. They append their events to one file, which orders them."""

    def __init__(self, cluster, client):
        self.cluster, self.client = cluster, client
        self.log = cluster.directory / "events"
        self.started = 0

    def start(self, protocol, settings):
        self.started += 1
        if self.client == "java":
            file = write_properties(self.cluster.directory / f"{self.started}.properties", settings)
            strategy = settings.get("partition.assignment.strategy")
            command = java("org.apache.kafka.tools.VerifiableConsumer", "--bootstrap-server", self.cluster.bootstrap,
                           "--topic", "orders", "--group-id", "g", "--group-protocol", protocol, "--verbose",
                           "--command-config", file, *(["--assignment-strategy", strategy] if strategy else []))
        else:
            settings = {"bootstrap.servers": self.cluster.bootstrap, "group.id": "g", "group.protocol": protocol,
                        **settings}
            command = [python(), HERE / "python/reporting_consumer.py", "orders",
                       *(f"{key}={value}" for key, value in settings.items())]
        with self.log.open("a") as output:
            return self.cluster.spawn(command, stdout=output)

    def events(self):
        return [json.loads(line) for line in self.log.read_text().split("\n")[:-1] if line.startswith("{")]

    def values(self):
        return [event["value"] for event in self.events() if event["name"] == "record_data"]

    def await_values(self, values):
        wait_for(lambda: set(values) <= set(self.values()), f"the records {values}", seconds=120, pause=0.2)

    def owned(self):
        owned = set()
        for event in self.events():
            partitions = {each["partition"] for each in event.get("partitions", [])}
            if event["name"] == "partitions_assigned":
                assert not owned & partitions, "a partition has two owners"
                owned |= partitions
            elif event["name"] == "partitions_revoked":
                owned -= partitions
        return owned


@pytest.mark.parametrize("fault", ["kill", "cut"])
@pytest.mark.parametrize("client", ["java", "librdkafka"])
def test_a_consumer_reads_in_its_rack_and_falls_back(make_cluster, client, fault):
    racks = start_in_racks(make_cluster, cuttable=fault == "cut")
    create_on(racks, "orders", [1, 2, 3])
    producer = racks.api.init_producer("t")
    for value in ("aborted", "committed"):
        racks.api.produce("orders", [value], producer=producer, transactional_id="t")
        producer = racks.api.end_transaction("t", producer, commit=value == "committed")
    racks.await_healthy()
    consumers = Consumers(racks, client)
    consumers.start("consumer", {"client.rack": "r3", "isolation.level": "read_committed"})
    consumers.await_values(["committed"])
    assert [each.node for each in racks if each.metric("varve_records_out_total", topic="orders", api="kafka")] == [3]
    if fault == "kill":
        racks[3].kill()
    else:
        racks.isolate(3)
    racks.api.produce("orders", ["later"])
    consumers.await_values(["later"])
    assert consumers.values() == ["committed", "later"]


def coordinator(cluster):
    return cluster[wait_for(lambda: max(ask(cluster[1], "FindCoordinator", 1, key="g")["node_id"], 0), "a coordinator")]


def has_settled(cluster, protocols):
    broker = coordinator(cluster)
    group = ask(broker, "DescribeGroups", 5, groups=["g"])["groups"][0]
    types = sorted(int(each == "consumer") for each in protocols) if "consumer" in protocols else []
    return (group["group_state"], len(group["members"]), member_types(broker, "g")) == ("Stable", len(protocols), types)


@pytest.mark.parametrize(("client", "assignor"), [
    ("java", "org.apache.kafka.clients.consumer.RangeAssignor"),
    ("java", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"),
    ("librdkafka", "range"), ("librdkafka", "cooperative-sticky")])
def test_a_rolling_restart_changes_the_protocol_of_a_group(racks, client, assignor):
    racks.create_topic("orders", partitions=4)
    consumers, written = Consumers(racks, client), []
    settings = {"classic": {"partition.assignment.strategy": assignor, "heartbeat.interval.ms": 500}, "consumer": {}}
    protocols = ["classic", "classic"]
    members = [consumers.start(each, settings[each]) for each in protocols]

    def check():
        wait_for(lambda: has_settled(racks, protocols) and len(consumers.owned()) == 4,
                 f"a stable group of {protocols}", seconds=120, pause=0.3)
        producer = racks.api.init_producer()
        for partition in range(4):
            written.append(str(len(written)))
            racks.api.produce("orders", written[-1:], partition, producer=producer)
        consumers.await_values(written)

    check()
    for protocol in ("consumer", "classic"):
        for index in range(2):
            members[index].terminate()
            members[index].wait(90)
            members[index], protocols[index] = consumers.start(protocol, settings[protocol]), protocol
            if index == 0:
                wait_for(lambda: member_types(coordinator(racks), "g") == [0, 1], "a mixed group", 120, 0.2)
                coordinator(racks).kill()
                racks.start()
            check()


def test_the_reassignment_tool_sets_and_removes_a_throttle(racks):
    create_on(racks, "orders", [1, 2])
    for _ in range(20):
        racks.api.produce("orders", [os.urandom(100_000)])
    plan = racks.directory / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 3]}]}))
    reassign = (racks.bootstrap, "reassign-partitions", "--reassignment-json-file", plan)
    tool(*reassign, "--execute", "--throttle", "1")
    described = tool(racks.bootstrap, "configs", "--describe", "--entity-type", "brokers", "--entity-name", "3")
    assert f"{RATE.format('follower')}=1 " in described and is_moving(racks[1])
    tool(*reassign, "--execute", "--additional", "--throttle", "200000")
    started = time.monotonic()
    wait_for(lambda: not is_moving(racks[1]), "the move", pause=0.2)
    assert time.monotonic() - started > 6  # The copy takes 10 s, and began before the tool ended.
    assert "is completed" in tool(*reassign, "--verify")
    wait_for(lambda: not any(throttles(each) or throttles(each, TOPIC, "orders") for each in racks), "the removal")


def test_the_quorum_tool_shows_a_lagging_voter(racks):
    status = tool(racks.bootstrap, "metadata-quorum", "describe", "--status")
    assert all(each.peer in status for each in racks)
    stopped = racks[int(re.search(r"LeaderId:\s+(\d)", status)[1]) % 3 + 1]
    stopped.kill()
    racks.create_topic("orders", replicas=1)
    table = tool(racks.running()[0].kafka, "metadata-quorum", "describe", "--replication")
    header, *rows = (line.split() for line in table.strip().splitlines())
    assert sorted(row[-1] for row in rows) == ["Follower", "Follower", "Leader"]
    assert {int(row[0]): int(row[header.index("Lag")]) for row in rows}[stopped.node] > 0


def test_the_configs_tool_lists_config_resources(cluster):
    assert not tool(cluster.bootstrap, "configs", "--describe", "--entity-type", "client-metrics").strip()
