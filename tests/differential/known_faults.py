"""Faults of varve that are not fixed yet. Each matches as little as it can, and goes away with its fix."""
from comparison import Difference, Op
from sequences import SHORT_MS

TOPIC, TRANSACTIONAL = Op("create"), Op("init", transactional=True)
RECREATED_IN_TRANSACTION = [TOPIC, TRANSACTIONAL, Op("produce", producer="p"), Op("delete"), TOPIC]
QUEUE, PUBLISH = Op("declare"), Op("publish")

KAFKA = {
    "unknown_producer": Difference(
        "A partition refuses a producer that it does not know, unless its first sequence number is 0.",
        lambda m: m.op.name in ("produce", "resend") and m.signature[1:] == ("error", 45, 0)
        and (m.op["skip"] or m.after("delete")),
        [TOPIC, Op("init"), Op("produce", producer="p"), Op("delete"), TOPIC, Op("produce", producer="p")],
        diverges=True),
    "recreated_transaction_sequence": Difference(
        "A KIP-890 transaction continues its sequence in a recreated topic, where Kafka demands a start at 0.",
        lambda m: m.signature == ("produce", "error", 0, 45) and m.after("delete")
        and m.after("init", transactional=True) and not m.after("init", classic=True),
        [*RECREATED_IN_TRANSACTION, Op("produce"), Op("produce", producer="p")], diverges=True),
    "recreated_transaction_marker": Difference(
        "A transaction writes no marker into a topic that was recreated while it was open.",
        lambda m: m.signature == ("end", "high_watermark") and m.varve == m.reference - 1 and m.after("delete"),
        [*RECREATED_IN_TRANSACTION, Op("end", producer="p")], diverges=True),
    "keyless_record": Difference(
        "record_errors does not name a record without a key in a compacted topic.",
        lambda m: (m.kind, m.varve) == ("record_errors", []) and None in list(m.op["keys"] or ()),
        [Op("create", policy="compact"), Op("produce", keys=["a", None])]),
    "compacted_gap": Difference(
        "A Fetch at an offset that compaction removed can return only an earlier batch.",
        lambda m: (m.kind, m.reference) == ("stale", []) and m.after("compact"),
        [Op("create", policy="compact"), Op("produce", keys="b"), Op("produce"), Op("produce"), Op("compact"),
         Op("fetch", offset=1, max_bytes=1)]),
    "empty_commit": Difference(
        "EndTxn succeeds without a transaction, where Kafka answers INVALID_TXN_STATE.",
        lambda m: m.signature == ("end", "error", 0, 48) and m.op["even_empty"],
        [TRANSACTIONAL, Op("end", producer="p", even_empty=True)], diverges=True),
    "stable_offset_below_start": Difference(
        "DeleteRecords within an open transaction leaves the last stable offset below the log start offset.",
        lambda m: m.kind == "last_stable_offset" and m.op.name == "delete_records"
        and m.varve < m.reference <= m.context[m.key.replace(m.kind, "start")],
        [TOPIC, TRANSACTIONAL, Op("produce", producer="p"), Op("delete_records")], diverges=True),
    "committed_epoch_0": Difference(
        "An offset that was committed with the leader epoch 0 reads back with -1.",
        lambda m: (m.kind, m.varve, m.reference) == ("committed_leader_epoch", -1, 0),
        [TOPIC, Op("commit", epoch=0)]),
    "committed_negative_offset": Difference(
        "The committed offset -2 reads back as -1.",
        lambda m: m.kind == "committed_offset" and m.reference in (-1, -2) and m.varve in (None, -1),
        [TOPIC, Op("commit", offset=-2)], diverges=True),
    "commit_error_order": Difference(
        "OffsetCommit reports an unknown member before an unknown partition.",
        lambda m: m.signature == ("commit", "error", 25, 3),
        [TOPIC, Op("commit"), Op("commit", partition=2, generation=3)]),
    "create_error_order": Difference(
        "CreateTopics reports an invalid partition count before it reports that the topic exists.",
        lambda m: m.signature == ("create", "error", 37, 36),
        [TOPIC, Op("create", partitions=0)]),
}

RABBITMQ = {
    "shared_prefetch_stays": Difference(
        "A basic.qos for consumers does not lift the channel's shared limit.",
        lambda m: m.kind == "received" and len(m.varve) < len(m.reference) and m.after("qos", shared=True)
        and not [op for op in m.ops if op.name == "qos"][-1]["shared"],
        [QUEUE, Op("qos", shared=True), Op("qos", count=2), PUBLISH, PUBLISH, Op("consume")], diverges=True),
    "get_counts_expired": Difference(
        "The count in basic.get-ok includes expired messages that have just reached the head of the queue.",
        lambda m: m.kind == "remaining" and "empty" not in (m.varve, m.reference) and m.varve > m.reference
        and (m.after("publish", ttl=0) or m.after("publish", ttl=SHORT_MS)),
        [QUEUE, PUBLISH, Op("publish", ttl=SHORT_MS), Op("get")]),
    "no_default_delivery_limit": Difference(
        "A quorum queue has no delivery limit by default, where RabbitMQ's is 20.",
        lambda m: m.kind == "bounced" and len(m.varve) > 21 and m.after("declare", quorum=True)
        and all(op["limit"] is None for op in m.ops),
        [Op("declare", queue="b"), Op("declare", quorum=True, dead_to="b"), PUBLISH, Op("bounce", times=25)],
        diverges=True),
}

KNOWN_FAULTS = {"kafka": KAFKA, "rabbitmq": RABBITMQ}
