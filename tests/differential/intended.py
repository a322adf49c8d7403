"""The intended differences. Each text is a quotation from "Differences" in the reference's "Coming from" guide."""
from comparison import Difference, Op

INTENDED = {
    "kafka": {
        "leader_epoch": Difference(
            "The leader epoch is the Raft term.",
            lambda m: m.kind == "leader_epoch" and m.reference == 0 and (m.varve or 0) > 0,
            [Op("create"), Op("leader_epoch")]),
        "delete_records_when_compacted": Difference(
            "DeleteRecords also works on topics that are only compacted.",
            lambda m: m.signature in {("delete_records", "error", 0, 44), ("delete_records", "error", 1, 44)},
            [Op("create", policy="compact"), Op("delete_records")], diverges=True),
        "config_resources": Difference(
            "ListConfigResources lists only topics and brokers.",
            lambda m: (m.kind, m.varve, m.reference) == ("loggers", 0, 1),
            [Op("create"), Op("config_resources")]),
        "offsets_partition": Difference(
            "DescribeTransactions does not list the internal partition that holds a group's offsets.",
            lambda m: (m.kind, m.varve, m.reference) == ("other_topics", [], ["__consumer_offsets"]),
            [Op("create"), Op("init", transactional=True), Op("commit", producer="p"), Op("describe", producer="p")]),
        "recreated_transaction_marker": Difference(
            "A transaction writes no marker into a topic that was recreated while it was open",
            lambda m: m.signature == ("end", "high_watermark") and m.varve == m.reference - 1 and m.after("delete"),
            [Op("create"), Op("init", transactional=True), Op("produce", producer="p"), Op("delete"), Op("create"),
             Op("end", producer="p")], diverges=True),
        "pending_offsets_of_deleted_topic": Difference(
            "Deleting a topic also discards the offsets that open transactions have sent for it",
            lambda m: m.signature == ("fetch_offset", "error", 0, 88) and m.after("delete"),
            [Op("create"), Op("init", transactional=True), Op("commit", producer="p"), Op("delete"),
             Op("fetch_offset", stable=True)], diverges=True),
    },
    "rabbitmq": {
        "delivery_count": Difference(
            "Every redelivered message has the header `x-delivery-count`",
            lambda m: m.kind == "x-delivery-count" and m.reference is None
            and (m.context.get(m.key.replace(m.kind, "redelivered")) or m.after("republish")),
            [Op("declare"), Op("publish"), Op("get"), Op("nack", requeue=True), Op("get")]),
        "order_of_requeues": Difference(
            "returns to its original place",
            lambda m: m.kind in ("received", "bounced") and m.after("declare", quorum=True)
            and len(m.varve) == len(m.reference) and m.varve < m.reference and m.after("nack", requeue=True),
            [Op("declare", quorum=True), Op("publish"), Op("publish"), Op("get"), Op("get"),
             Op("nack", index=1, requeue=True), Op("nack", requeue=True), Op("get")], diverges=True),
        "published_deaths": Difference(
            "Later deaths add to its entries and counts, whereas RabbitMQ 4 replaces it.",
            lambda m: m.kind.startswith(("x-death", "x-first-death")) and m.varve and m.reference
            and m.after("republish"),
            [Op("declare", queue="b"), Op("declare", dead_to="b"), Op("publish"), Op("get"), Op("nack"),
             Op("get", queue="b"), Op("republish"), Op("get"), Op("nack", index=1), Op("get", queue="b")]),
        "refused_dead_letter": Difference(
            "A target at its length limit that refuses one is offered it again",
            lambda m: m.after("declare", queue="b", dead_to="a") and m.after("get", queue="b") and m.after("nack")
            and any(op["overflow"] for op in m.ops)
            and (m.key == "ready a" and m.varve > m.reference or m.key == "ready b" and m.varve < m.reference),
            [Op("declare", queue="b", dead_to="a"),
             Op("declare", dead_to="b", max_length=0, overflow="reject-publish-dlx"), Op("publish"),
             Op("get", queue="b"), Op("nack")], diverges=True),
    },
}
