"""Faults of varve that are not fixed yet. Each matches as little as it can, and goes away with its fix."""
from comparison import Difference, Op
from sequences import SHORT_MS

QUEUE, PUBLISH = Op("declare"), Op("publish")

KAFKA: dict[str, Difference] = {}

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
