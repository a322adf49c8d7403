"""Faults of varve that are not fixed yet. Each matches as little as it can, and goes away with its fix."""
from comparison import Difference, Op
from sequences import SHORT_MS

TOPIC, TRANSACTIONAL = Op("create"), Op("init", transactional=True)
RECREATED_IN_TRANSACTION = [TOPIC, TRANSACTIONAL, Op("produce", producer="p"), Op("delete"), TOPIC]
QUEUE, PUBLISH = Op("declare"), Op("publish")

KAFKA = {
    "recreated_transaction_sequence": Difference(
        "A KIP-890 transaction continues its sequence in a recreated topic, where Kafka demands a start at 0.",
        lambda m: m.signature == ("produce", "error", 0, 45) and m.after("delete")
        and m.after("init", transactional=True) and not m.after("init", classic=True),
        [*RECREATED_IN_TRANSACTION, Op("produce"), Op("produce", producer="p")], diverges=True),
    "recreated_transaction_marker": Difference(
        "A transaction writes no marker into a topic that was recreated while it was open.",
        lambda m: m.signature == ("end", "high_watermark") and m.varve == m.reference - 1 and m.after("delete"),
        [*RECREATED_IN_TRANSACTION, Op("end", producer="p")], diverges=True),
    "empty_commit": Difference(
        "EndTxn succeeds without a transaction, where Kafka answers INVALID_TXN_STATE.",
        lambda m: m.signature == ("end", "error", 0, 48) and m.op["even_empty"],
        [TRANSACTIONAL, Op("end", producer="p", even_empty=True)], diverges=True),
    "committed_epoch_0": Difference(
        "An offset that was committed with the leader epoch 0 reads back with -1.",
        lambda m: (m.kind, m.varve, m.reference) == ("committed_leader_epoch", -1, 0),
        [TOPIC, Op("commit", epoch=0)]),
    "commit_error_order": Difference(
        "OffsetCommit reports an unknown member or generation before an unknown partition.",
        lambda m: m.signature in {("commit", "error", 25, 3), ("commit", "error", 22, 3)} and m.op["generation"],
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
