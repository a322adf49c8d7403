"""Kafka's tools against three brokers, with each of their options that names a broker."""
import json
import subprocess

import pytest
from java_programs import TOOLS, java
from operator_calls import create_on, is_moving
from registry_clients import HERE, need
from varve_harness import wait_for

NODES = (1, 2, 3)


@pytest.fixture(scope="module")
def three(make_shared_cluster):
    return make_shared_cluster(3, {"rebalance.auto": False})


@pytest.fixture(scope="module")
def tool(three):
    """Takes a tool's name and its arguments in one text, and returns its output with single spaces."""
    need("javac")
    process = three.spawn(java(HERE / "java/Tools.java"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(command, code=0):
        name, *words = command.split()
        at = int(name == "cluster")  # This tool takes its address after the action.
        words[at:at] = ["--bootstrap-server", three.bootstrap]
        print(TOOLS[name], *words, sep="\t", file=process.stdin, flush=True)
        output = ""
        while not (line := process.stdout.readline()).startswith("\f"):
            assert line, output
            output += line
        assert int(line[1:]) == code, output
        return " ".join(output.split())

    return run


def test_configs(tool, three, name):
    three.create_topic(name)
    tool("configs --entity-type brokers --entity-default --alter --add-config log.retention.ms=604800000")
    assert "log.retention.ms=604800000" in tool("configs --broker-defaults --describe")
    wait_for(lambda: "synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=604800000, DEFAULT_CONFIG:"
             in tool(f"configs --topic {name} --describe --all"), "the default")
    for node in NODES:
        tool(f"configs --broker {node} --alter --add-config leader.replication.throttled.rate={node}00")
        described = tool(f"configs --entity-type brokers --entity-name {node} --describe --all")
        assert f"node.id={node} " in described and f"leader.replication.throttled.rate={node}00 " in described
    described = tool("configs --entity-type brokers --describe")
    assert all(f"throttled.rate={node}00 " in described for node in NODES), described
    assert "--entity-default" in tool("configs --broker 2 --alter --add-config log.retention.ms=5000", code=1)
    for node in NODES:
        tool(f"configs --broker {node} --alter --delete-config leader.replication.throttled.rate")
    tool("configs --broker-defaults --alter --delete-config log.retention.ms")
    wait_for(lambda: "retention" not in tool("configs --broker-defaults --describe"), "the removal")


def test_transactions(tool, three, name):
    create_on(three, name, [1, 2, 3], [2, 3, 1])
    producer = three.api.init_producer(name)
    three.api.produce(name, ["open"], producer=producer, transactional_id=name)
    for node in NODES:
        wait_for(lambda node=node: f"CurrentTransactionStartOffset {producer[0]} {producer[1]} " in tool(
            f"transactions describe-producers --topic {name} --partition 0 --broker-id {node}"), "the producer")
        # The coordinator knows this transaction, so it does not hang.
        found = tool(f"transactions find-hanging --broker-id {node} --max-transaction-timeout 0")
        assert found.startswith("Topic Partition") and name not in found, found


def test_assignments_elections_and_log_directories(tool, three, name, tmp_path):
    def replicas():
        return [list(each.replica_nodes) for each in three.api.call("GetTopic", name=name).topic.partitions]

    def reassign(plan, options):
        (tmp_path / "plan").write_text(plan)
        tool(f"reassign-partitions --reassignment-json-file {tmp_path}/plan --execute {options}")
        wait_for(lambda: not any(map(is_moving, three)), "the move")
        verified = tool(f"reassign-partitions --reassignment-json-file {tmp_path}/plan --verify")
        assert "completed" in verified and "Clearing broker-level throttles" in verified, verified
        return verified

    tool(f"topics --create --topic {name} --replica-assignment 3")
    tool(f"topics --alter --topic {name} --partitions 2 --replica-assignment 3,2")
    wait_for(lambda: replicas() == [[3], [2]], "the assignment")
    three.api.produce(name, ["moves"])
    listed = tool(f"log-dirs --describe --broker-list 1,3 --topic-list {name}")
    assert {each["broker"]: len(each["logDirs"][0]["partitions"])
            for each in json.loads(listed[listed.index("{"):])["brokers"]} == {1: 0, 3: 1}

    (tmp_path / "topics").write_text(json.dumps({"version": 1, "topics": [{"topic": name}]}))
    generated = tool(f"reassign-partitions --generate --topics-to-move-json-file {tmp_path}/topics --broker-list 1")
    current, proposed = (word for word in generated.split() if word.startswith("{"))
    reassign(proposed, "--throttle 10000000")
    assert replicas() == [[1], [1]]
    # The tool's plan for a rollback names the log directories.
    assert "Reassignment of replica" in reassign(current, "--replica-alter-log-dirs-throttle 1000")
    assert replicas() == [[3], [2]] and three.api.read(name) == [(0, "moves")]

    reassign(json.dumps({"version": 1, "partitions": [{"topic": name, "partition": 0, "replicas": [2, 1, 3]}]}), "")
    tool(f"leader-election --election-type preferred --topic {name} --partition 0")
    assert three.api.leader(name).node == 2


def test_the_cluster_and_each_broker(tool, three):
    for command in ("broker-api-versions", "cluster list-endpoints --include-fenced-brokers"):
        listed = tool(command)
        assert all(each.kafka.rsplit(":", 1)[1] in listed for each in three), listed
    for node in NODES:
        assert "transaction.version" in tool(f"features describe --node-id {node}")
    assert "does not support" in tool("cluster unregister --id 3")
    assert len(three.api.call("GetCluster").brokers) == 3


def test_replica_verification(three, name, tmp_path):
    create_on(three, name, [1, 2, 3], [2, 3, 1])
    three.api.produce(name, ["a", "b"])
    with (tmp_path / "output").open("w") as output:
        process = three.spawn(java(TOOLS["replica-verification"], "--broker-list", three.bootstrap, "--time", "-2",
                                   "--topics-include", name, "--report-interval-ms", "500"),
                              stdout=output, stderr=output)
    wait_for(lambda: "among 2 partitions" in (tmp_path / "output").read_text(), "a report", pause=0.3)
    process.kill()
    assert "max lag is 0 " in (tmp_path / "output").read_text()
