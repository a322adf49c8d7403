"""Kafka's command line tools. What one tool changes is checked over gRPC or with another call."""
import functools
import json

from java_programs import tool
from varve_harness import Cluster


def rows(table):
    """Returns the rows of a tool's table as dictionaries. Only trailing cells may be empty."""
    heading, *lines = (line.split() for line in table.splitlines() if line.strip())
    return [dict(zip(heading, line, strict=False)) for line in lines]


def test_topics_and_configs():
    with Cluster(3) as cluster:
        topics = functools.partial(tool, cluster.bootstrap, "topics")
        configs = functools.partial(tool, cluster.bootstrap, "configs", "--topic", "t")
        topics("--create", "--topic", "t", "--partitions", "2", "--replication-factor", "3",
               "--config", "retention.ms=3600000")
        topics("--alter", "--topic", "t", "--partitions", "4")
        described = " ".join(topics("--describe", "--topic", "t").split())
        assert "PartitionCount: 4 ReplicationFactor: 3" in described and "retention.ms=3600000" in described, described
        assert described.count("Leader: ") == 4, described
        configs("--alter", "--add-config", "max.message.bytes=2000", "--delete-config", "retention.ms")
        described = configs("--describe")
        assert "max.message.bytes=2000" in described and "retention.ms" not in described, described
        assert topics("--list").split() == ["t"]
        topics("--delete", "--topic", "t")
        assert json.loads(cluster.varve("topic", "list", "-o", "json")) == []


def test_quotas_of_client_ids():
    with Cluster() as cluster:
        configs = functools.partial(tool, cluster.bootstrap, "configs", "--entity-type", "clients")
        configs("--entity-default", "--alter", "--add-config", "producer_byte_rate=1000")
        cluster.varve("quota", "set", "--client-id", "app", "--consume-rate", "2000")
        described = configs("--describe")
        assert "default client-id are producer_byte_rate=1000" in described, described
        assert "client-id 'app' are consumer_byte_rate=2000" in described, described


def test_console_clients_and_consumer_groups():
    with Cluster() as cluster:
        groups = functools.partial(tool, cluster.bootstrap, "consumer-groups")

        def consume(protocol, count):
            return tool(cluster.bootstrap, "console-consumer", "--topic", "t", "--group", "g",
                        "--from-beginning", "--max-messages", str(count),
                        "--command-property", f"group.protocol={protocol}").split()

        tool(cluster.bootstrap, "console-producer", "--topic", "t", stdin="a\nb\nc\nd\n")
        assert cluster.varve("consume", "t", "-e").split() == ["a", "b", "c", "d"]
        assert consume("classic", 3) == ["a", "b", "c"]
        (row,) = rows(groups("--describe", "--group", "g").split("no active members.")[-1])
        assert (row["CURRENT-OFFSET"], row["LOG-END-OFFSET"], row["LAG"]) == ("3", "4", "1"), row
        groups("--reset-offsets", "--group", "g", "--topic", "t", "--to-offset", "1", "--execute")
        assert consume("consumer", 3) == ["b", "c", "d"]
        assert groups("--list").split() == ["g"]
        groups("--delete", "--group", "g")
        assert json.loads(cluster.varve("group", "list", "-o", "json")) == []


def test_share_groups():
    with Cluster(3) as cluster:
        share = functools.partial(tool, cluster.bootstrap, "share-groups")
        configs = functools.partial(tool, cluster.bootstrap, "configs", "--entity-type", "groups")

        def consume(count):
            return tool(cluster.bootstrap, "console-share-consumer", "--topic", "t", "--group", "jobs",
                        "--max-messages", str(count), "--timeout-ms", "60000").split()

        def offsets():
            described = share("--describe", "--group", "jobs", "--verbose").split("no active members.")[-1]
            return [(row["START-OFFSET"], row["LAG"]) for row in rows(described)] if described.strip() else []

        cluster.varve("topic", "create", "t", "--partitions", "1")
        cluster.varve("produce", "t", stdin="a\nb\nc\n")
        configs("--entity-name", "jobs", "--alter", "--add-config", "share.auto.offset.reset=earliest")
        assert "share.auto.offset.reset=earliest" in configs("--describe")
        assert consume(3) == ["a", "b", "c"]
        cluster.varve("produce", "t", stdin="d\n")
        assert offsets() == [("3", "1")]
        assert rows(share("--list", "--state")) == [{"GROUP": "jobs", "STATE": "Empty"}]
        assert rows(tool(cluster.bootstrap, "groups", "--list")) == [
            {"GROUP": "jobs", "TYPE": "Share", "PROTOCOL": "share"}]
        share("--reset-offsets", "--group", "jobs", "--all-topics", "--to-earliest", "--execute")
        assert consume(4) == ["a", "b", "c", "d"]
        assert "Successful" in share("--delete-offsets", "--group", "jobs", "--topic", "t")
        assert offsets() == []
        assert "was successful" in share("--delete", "--group", "jobs")
        assert json.loads(cluster.varve("group", "list", "-o", "json")) == []


def test_transactions():
    with Cluster() as cluster:
        transactions = functools.partial(tool, cluster.bootstrap, "transactions")
        cluster.varve("topic", "create", "t", "--partitions", "1")
        cluster.kcat("-P", "-t", "t", "-X", "transactional.id=till", stdin="a\n")
        (listed,) = rows(transactions("list"))
        assert (listed["TransactionalId"], listed["TransactionState"]) == ("till", "CompleteCommit"), listed
        (before,) = rows(transactions("describe", "--transactional-id", "till"))
        (producer,) = rows(transactions("describe-producers", "--topic", "t", "--partition", "0"))
        assert producer["ProducerId"] == before["ProducerId"] == listed["ProducerId"], (producer, before)
        assert rows(transactions("find-hanging", "--broker-id", "1")) == []
        transactions("forceTerminateTransaction", "--transactionalId", "till")
        (after,) = rows(transactions("describe", "--transactional-id", "till"))
        assert int(after["ProducerEpoch"]) > int(before["ProducerEpoch"]), (before, after)
