"""Takes groups, share groups and transactional producers through their steps and their errors."""
from typing import Any

from leader_moves import NODES
from log_scenario import UNKNOWN_ID, Topic, batch
from transcript import Transcript
from varve_harness import wait_for
from wire_client import error_codes

GROUP, TRANSACTION = 0, 1
NOT_COORDINATOR, REBALANCE_IN_PROGRESS = 16, 27


def find_coordinator(out: Transcript, key: str, key_type: int = GROUP) -> tuple[int, int]:
    """Returns the coordinator and another broker. Each cluster chooses its own, so the transcript has only the role."""
    def agreed() -> int:
        found = {out.client(node).ask("FindCoordinator", 1, key=key, key_type=key_type)["node_id"] for node in NODES}
        return max(found.pop(), 0) if len(found) == 1 else 0

    def loaded() -> bool:
        """Kafka names a new coordinator before that broker knows of its role."""
        api, version, fields = (("OffsetFetch", 2, offset_query(key)) if key_type == GROUP
                                else ("DescribeTransactions", 0, {"transactional_ids": [key]}))
        return NOT_COORDINATOR not in error_codes(out.client(node).ask(api, version, **fields))

    node = wait_for(agreed, f"the coordinator of {key}")
    wait_for(loaded, f"broker {node} to coordinate {key}")
    for version in out.versions("FindCoordinator")[key_type:]:
        response = out.ask(f"coordinator of {key}", 1, "FindCoordinator", version, key=key, key_type=key_type,
                           coordinator_keys=[key])
        for each in response.get("coordinators", [response]):
            if (each["node_id"], f"{each['host']}:{each['port']}") == (node, out.addresses[node]):
                each["node_id"] = each["port"] = "<of the coordinator>"
    return node, node % len(NODES) + 1


def offsets(topic: str = "work", partition: int = 0, offset: int = 1, **more: Any) -> list[dict[str, Any]]:
    return [{"name": topic, "partitions": [{"partition_index": partition, "committed_offset": offset, **more}]}]


def offset_query(group: str, topic: str | None = "work", **member: Any) -> dict[str, Any]:
    topics = [{"name": topic, "partition_indexes": [0]}] if topic else None
    return {"group_id": group, "topics": topics, "groups": [{"group_id": group, "topics": topics, **member}]}


def committed_offsets(out: Transcript, epoch: int) -> None:
    out.stage = "offsets"
    node, other = find_coordinator(out, "plain")
    out.ask_all("unknown group", node, "OffsetFetch", **offset_query("plain"))
    for step, fields in {"unknown topic": {"topics": offsets("missing")},
                         "unknown partition": {"topics": offsets(partition=1)},
                         "member of an unknown group": {"topics": offsets(), "member_id": "nobody",
                                                        "generation_id_or_member_epoch": 1},
                         "no metadata": {"topics": offsets()},
                         "large metadata": {"topics": offsets(committed_metadata="m" * 5000)},
                         "epoch": {"topics": offsets(committed_leader_epoch=epoch, committed_metadata="m")}}.items():
        out.ask_all(step, node, "OffsetCommit", group_id="plain", **fields)
        out.ask_all(f"after {step}", node, "OffsetFetch", **offset_query("plain"))
    out.ask_all("all topics", node, "OffsetFetch", 2, **offset_query("plain", None))
    out.ask_all("unknown topic", node, "OffsetFetch", **offset_query("plain", "missing"))
    out.ask_all("wrong broker", other, "OffsetCommit", group_id="plain", topics=offsets())
    out.ask_all("wrong broker", other, "OffsetFetch", **offset_query("plain"))


def classic_group(out: Transcript, version: int) -> None:
    """Two members join and leave with this version of JoinGroup. The second is static if the version allows it."""
    group = out.stage = f"classic group {version}"
    node, other = find_coordinator(out, group)
    join = {"group_id": group, "session_timeout_ms": 60_000, "rebalance_timeout_ms": 60_000,
            "protocol_type": "custom", "protocols": [{"name": "range", "metadata": b"topics"}]}
    out.ask("wrong broker", other, "JoinGroup", version, **join)
    out.ask("short session", node, "JoinGroup", version, **join | {"session_timeout_ms": 1})
    out.ask("unknown group", node, "JoinGroup", version, **join, member_id="nobody")
    joined = out.ask("join", node, "JoinGroup", version, **join)
    first = joined["member_id"]
    out.name("member", first, "first")
    if joined["error_code"]:
        joined = out.ask("join with the id", node, "JoinGroup", version, **join, member_id=first)
    me = {"group_id": group, "member_id": first, "generation_id": joined["generation_id"]}
    sync = {**me, "protocol_type": "custom", "protocol_name": "range",
            "assignments": [{"member_id": first, "assignment": b"all"}]}

    def commit(step: str, to: int = node, **changes: Any) -> None:
        asked = me | changes
        out.ask_all(step, to, "OffsetCommit", generation_id_or_member_epoch=asked.pop("generation_id"),
                    topics=offsets(), **asked)

    commit("before the assignment")
    out.ask_all("assign", node, "SyncGroup", **sync)
    for step, (to, changes) in {"stable": (node, {}), "wrong broker": (other, {}),
                                "wrong generation": (node, {"generation_id": 9}),
                                "unknown member": (node, {"member_id": "nobody"})}.items():
        out.ask_all(step, to, "Heartbeat", **me | changes)
        out.ask_all(step, to, "SyncGroup", **sync | changes)
        commit(step, to, **changes)
    out.ask("other protocol", node, "SyncGroup", 5, **sync | {"protocol_name": "sticky"})
    out.ask("other protocol", node, "JoinGroup", version, **join | {"protocol_type": "connect"})
    out.ask("unknown member", node, "JoinGroup", version, **join, member_id="nobody")

    connection, static = out.connect(node), {"group_instance_id": "instance"}
    second = connection.ask("JoinGroup", 4, **join)["member_id"] if version == 4 else ""
    connection.send("JoinGroup", version, **join, **static, member_id=second)
    wait_for(lambda: out.client(node).ask("Heartbeat", 4, **me)["error_code"] == REBALANCE_IN_PROGRESS, "a rebalance")
    out.ask_all("rebalance", node, "Heartbeat", **me)
    out.ask_all("rebalance", node, "SyncGroup", **sync)
    commit("rebalance")
    me["generation_id"] = out.ask("leader rejoins", node, "JoinGroup", version, **join,
                                  member_id=first)["generation_id"]
    second = out.record("second joins", "JoinGroup", version, connection.response("JoinGroup", version))["member_id"]
    out.name("member", second, "second")
    out.ask("assign again", node, "SyncGroup", 5, **sync | me)
    out.ask_all("no assignment", node, "SyncGroup", **sync | me | {"member_id": second, "assignments": []})
    if version >= 5:
        out.name("member", out.ask("restart", node, "JoinGroup", version, **join, **static)["member_id"], "restarted")
        out.ask_all("fenced", node, "Heartbeat", 3, **me | static | {"member_id": second})
        out.ask("fenced", node, "JoinGroup", version, **join, **static, member_id=second)
    for step, to, member in (("wrong broker", other, first), ("unknown member", node, "nobody")):
        out.ask_all(step, to, "LeaveGroup", group_id=group, member_id=member, members=[{"member_id": member}])
    out.ask("leave", node, "LeaveGroup", min(version, 5), group_id=group, member_id=first,
            members=[{"member_id": first}])


def await_assignment(out: Transcript, node: int, api: str, join: dict[str, Any]) -> dict[str, Any]:
    """Records the first heartbeat that brings a partition. Returns the fields of the member's next heartbeat."""
    me = {"group_id": join["group_id"], "member_id": join["member_id"], "member_epoch": 0}

    def assigned() -> Any:
        response = out.client(node).ask(api, 1, **(me if me["member_epoch"] else join))
        me["member_epoch"] = response["member_epoch"]
        return (response["assignment"] or {}).get("topic_partitions") and response

    out.record("assigned", api, 1, wait_for(assigned, "an assignment", pause=0.2))
    return me


def consumer_group(out: Transcript, topic: Topic) -> None:
    group, api = "consumers", "ConsumerGroupHeartbeat"
    out.stage = "consumer group"
    node, other = find_coordinator(out, group)
    join = {"group_id": group, "member_id": "m" * 22, "rebalance_timeout_ms": 60_000, "rack_id": "zone1",
            "subscribed_topic_names": ["work"], "topic_partitions": []}
    out.ask_all("wrong broker", other, api, **join)
    out.ask_all("unknown assignor", node, api, **join, server_assignor="missing")
    out.ask("wrong pattern", node, api, 1, **join, subscribed_topic_regex="(")
    out.ask_all("no subscription", node, api, **join | {"subscribed_topic_names": None})
    out.ask_all("unknown group", node, api, group_id=group, member_id="nobody", member_epoch=1)
    me = await_assignment(out, node, api, join)
    out.ask_all("acknowledge", node, api, **me, topic_partitions=[{"topic_id": topic.id, "partitions": [0]}])
    out.ask_all("idle", node, api, **me)
    out.ask_all("unknown member", node, api, **me | {"member_id": "nobody"})
    member, epoch = me["member_id"], me["member_epoch"]
    for step, claimed in {"member": (member, epoch), "future epoch": (member, epoch + 1),
                          "stranger": ("nobody", epoch)}.items():
        out.ask(step, node, "OffsetCommit", 9, group_id=group, member_id=claimed[0],
                generation_id_or_member_epoch=claimed[1], topics=offsets())
        out.ask(step, node, "OffsetFetch", 9, **offset_query(group, member_id=claimed[0], member_epoch=claimed[1]))
    out.ask("future epoch", node, api, 1, **me | {"member_epoch": epoch + 1})
    out.ask("leave", node, api, 1, **me | {"member_epoch": -1})


def share_group(out: Transcript) -> None:
    group, api = "sharers", "ShareGroupHeartbeat"
    out.stage = "share group"
    topic = Topic.create(out, "jobs")
    out.name("epoch", topic.settle(out, 1), "number 1")
    node, other = find_coordinator(out, group)
    join = {"group_id": group, "member_id": "c2hhcmVzaGFyZXNoYXJlcw", "rack_id": "zone1",
            "subscribed_topic_names": ["jobs"]}
    out.ask("wrong broker", other, api, 1, **join)
    me = await_assignment(out, node, api, join)
    out.ask("idle", node, api, 1, **me)
    out.ask("unknown member", node, api, 1, **me | {"member_id": "nobody"})

    def request(epoch: int, first: int | None = None, topic_id: bytes = topic.id) -> dict[str, Any]:
        accepted = [] if first is None else [{"first_offset": first, "last_offset": first, "acknowledge_types": [1]}]
        return {"group_id": group, "member_id": me["member_id"], "share_session_epoch": epoch,
                "topics": [{"topic_id": topic_id, "partitions": [{"acknowledgement_batches": accepted}]}]}

    limits = {"max_records": 10, "batch_size": 10, "min_bytes": 1}
    out.ask_all("follower", 2, "ShareFetch", **request(0), **limits)
    out.ask("follower", 2, "ShareAcknowledge", 2, **request(1, 0))
    out.ask_all("unknown topic", 3, "ShareFetch", **request(0, topic_id=UNKNOWN_ID), **limits)
    out.ask_all("no session", 1, "ShareFetch", **request(1), **limits)
    out.ask_all("no session", 1, "ShareAcknowledge", **request(1, 0))
    out.ask("empty", 1, "ShareFetch", 2, **request(0), **limits, max_wait_ms=3000)
    out.ask("write", 1, "Produce", 13, **topic.produce(batch()))
    out.ask("acquire", 1, "ShareFetch", 2, **request(1), **limits, max_wait_ms=30_000)
    out.ask_all("wrong epoch", 1, "ShareFetch", **request(9), **limits)
    out.ask("accept", 1, "ShareAcknowledge", 2, **request(2, 0))
    out.ask("accept twice", 1, "ShareAcknowledge", 2, **request(3, 0))
    out.ask("accept and fetch", 1, "ShareFetch", 2, **request(4, 1), **limits)
    out.ask("leave", node, api, 1, **me | {"member_epoch": -1})


def idempotent_producer(out: Transcript, topic: Topic) -> None:
    out.stage = "idempotence"
    for version in out.versions("InitProducerId"):
        producer = out.ask("init", 1, "InitProducerId", version)["producer_id"]
        out.name("producer", producer, f"idempotent {version}")
    for step, (epoch, sequence) in {"first": (0, 0), "duplicate": (0, 0), "gap": (0, 9), "new epoch": (1, 0),
                                    "former epoch": (0, 2), "new epoch with a gap": (2, 5)}.items():
        out.ask(step, 1, "Produce", 13, **topic.produce(batch(producer=(producer, epoch), sequence=sequence)))


def transactions(out: Transcript, classic: bool) -> None:
    """Commits one transaction and aborts one, with the versions of the classic protocol or of KIP-890."""
    name = out.stage = "classic-transactions" if classic else "transactions"
    topic = Topic.create(out, name)
    out.name("epoch", topic.settle(out, 1), "number 1")
    node, other = find_coordinator(out, name, TRANSACTION)
    group_node = find_coordinator(out, f"{name}-group")[0]
    produce, commit, end = (11, 4, 4) if classic else (13, 5, 5)
    init = {"transactional_id": name, "transaction_timeout_ms": 600_000}
    out.ask_all("wrong broker", other, "InitProducerId", **init)
    out.ask_all("long timeout", node, "InitProducerId", **init | {"transaction_timeout_ms": 2**31 - 1})
    got = out.ask_all("init", node, "InitProducerId", **init)
    me = {"transactional_id": name, "producer_id": got["producer_id"], "producer_epoch": got["producer_epoch"]}
    out.name("producer", got["producer_id"], name)

    def add(step: str, to: int = node, partitions: tuple[int, ...] = (0,), **changes: Any) -> None:
        fields = me | changes | {"topics": [{"name": name, "partitions": list(partitions)}]}
        out.ask_all(step, to, "AddPartitionsToTxn", **{f"v3_and_below_{key}": each for key, each in fields.items()})

    def write(step: str, sequence: int) -> None:
        records = batch(producer=(me["producer_id"], me["producer_epoch"]), sequence=sequence, transactional=True)
        out.ask(step, 1, "Produce", produce, **topic.produce(records, transactional_id=name))

    def read(step: str) -> None:
        for level in (0, 1):
            out.ask_all(f"{step}, isolation {level}", 1, "Fetch", isolation_level=level, **topic.fetch(0))
            out.ask_all(f"{step}, isolation {level}", 1, "ListOffsets", isolation_level=level, **topic.list_offset(-1))
        out.ask_all(step, group_node, "OffsetFetch", require_stable=True, **offset_query(f"{name}-group", name))

    def completed(offset: int) -> bool:
        stable = out.client(1).ask("ListOffsets", 5, isolation_level=1, **topic.list_offset(-1))
        fetched = out.client(group_node).ask("OffsetFetch", 7, require_stable=True,
                                             **offset_query(f"{name}-group", name))
        return stable["topics"][0]["partitions"][0]["offset"] == offset and not error_codes(fetched)

    out.ask("commit of nothing", node, "EndTxn", end, **me, committed=True)
    if classic:
        write("partition not added", 0)
        add("unknown partition", partitions=(0, 1))
    for number, outcome in enumerate(("commit", "abort")):
        if classic:
            add(f"before the {outcome}")
            out.ask_all(f"before the {outcome}", node, "AddOffsetsToTxn", **me, group_id=f"{name}-group")
        write(f"before the {outcome}", 2 * number * classic)
        out.ask(f"before the {outcome}", group_node, "TxnOffsetCommit", commit, **me, group_id=f"{name}-group",
                topics=offsets(name, offset=number + 1))
        read(f"before the {outcome}")
        ended = out.ask(outcome, node, "EndTxn", end, **me, committed=outcome == "commit")
        wait_for(lambda offset=3 * number + 3: completed(offset), "the markers")
        out.ask(f"repeated {outcome}", node, "EndTxn", end, **me, committed=outcome == "commit")
        out.ask(f"opposite of the {outcome}", node, "EndTxn", end, **me, committed=outcome != "commit")
        me["producer_epoch"] = ended.get("producer_epoch", me["producer_epoch"])
        read(f"after the {outcome}")
    out.ask("successor", node, "InitProducerId", 5, **init)
    out.ask("second successor", node, "InitProducerId", 5, **init)
    for step, (to, changes) in {"fenced": (node, {}), "wrong broker": (other, {}),
                                "wrong producer": (node, {"producer_id": 1 << 60})}.items():
        add(step, to, **changes)
        out.ask_all(step, to, "AddOffsetsToTxn", **me | changes, group_id=f"{name}-group")
        out.ask_all(step, to, "EndTxn", **me | changes, committed=True)
    write("fenced", 4 * classic)
    out.ask_all("fenced", group_node, "TxnOffsetCommit", **me, group_id=f"{name}-group", topics=offsets(name))
    out.ask_all("fenced", node, "InitProducerId", 3, **init | me)


def run(out: Transcript) -> None:
    topic = Topic.create(out, "work")
    epoch = topic.settle(out, 1)
    out.name("epoch", epoch, "number 1")
    idempotent_producer(out, topic)
    committed_offsets(out, epoch)
    for version in out.versions("JoinGroup"):
        classic_group(out, version)
    consumer_group(out, topic)
    share_group(out)
    for classic in (True, False):
        transactions(out, classic)
