"""The intended differences. Each text is a quotation from "Differences" in the reference's "Coming from" guide."""
from comparison import Difference, Mismatch, Op
from sequences import SHORT_MS

OWN_EPOCH_BUMP = [Op("create"), Op("init", transactional=True), Op("produce", producer="p"),
                  Op("init", resume=True, transactional=True)]


def is_overridden(mismatch: Mismatch) -> bool:
    """Whether a plain commit of the fetched partition followed one by a producer."""
    by_producer = [bool(op["producer"]) for op in mismatch.ops
                   if op.name == "commit" and (op["partition"] or 0) == (mismatch.op["partition"] or 0)]
    return True in by_producer and not all(by_producer[by_producer.index(True):])


def surplus(mismatch: Mismatch, queue: str) -> int:
    """How many more ready messages varve has. It is 0 for another kind of mismatch, or if a broker lacks the queue."""
    if mismatch.key != f"ready {queue}" or None in (mismatch.varve, mismatch.reference):
        return 0
    return int(mismatch.varve - mismatch.reference)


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
            "ListConfigResources lists only topics, groups and brokers.",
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
        "overridden_offset_is_stable": Difference(
            "Consumers get it at once, whereas Kafka makes them wait until the transaction ends.",
            lambda m: m.signature == ("fetch_offset", "error", 0, 88) and is_overridden(m),
            [Op("create"), Op("init", transactional=True), Op("commit", producer="p"), Op("commit", offset=2),
             Op("fetch_offset", stable=True)]),
        "state_after_own_epoch_bump": Difference(
            "DescribeTransactions then shows `CompleteAbort` instead of `Empty`",
            lambda m: m.kind == "transaction_state" and (m.varve, m.reference) == ("CompleteAbort", "Empty")
            and m.after("init", resume=True),
            [*OWN_EPOCH_BUMP, Op("describe", producer="p")]),
        "commit_after_own_epoch_bump": Difference(
            "a commit with the former epoch gets `TRANSACTION_ABORTABLE` instead of `PRODUCER_FENCED`",
            lambda m: m.signature == ("end", "error", 120, 90) and m.op["producer"].startswith("old")
            and m.after("init", resume=True),
            [*OWN_EPOCH_BUMP, Op("end", producer="old p")]),
        "abort_after_own_epoch_bump": Difference(
            "An abort with that epoch counts as a repetition, and succeeds",
            lambda m: m.signature == ("end", "error", 0, 90) and m.op["producer"].startswith("old") and m.op["abort"]
            and m.after("init", resume=True),
            [*OWN_EPOCH_BUMP, Op("end", producer="old p", abort=True)], diverges=True),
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
        "loop_yields": Difference(
            "Without a limit, a message that has come back 20 times lets others pass and is never dropped.",
            lambda m: m.kind == "bounced" and m.varve[:10] == m.reference[:10] and m.after("bounce", times=25)
            and not any(op["limit"] is not None or op["quorum"] and op["dead_to"] for op in m.ops),
            [Op("declare", quorum=True), Op("publish"), Op("bounce", times=25)], diverges=True),
        "longest_wait": Difference(
            "the next message goes to the one whose last delivery is longest ago",
            lambda m: m.kind == "received" and m.after("join", client=1) and m.after("ack")
            and any(op.name == "qos" and op["count"] is None for op in m.ops)
            and all(op["priority"] is None for op in m.ops),
            [Op("declare"), Op("qos"), Op("qos", client=1), Op("join"), Op("join", client=1), *[Op("publish")] * 3,
             Op("ack", client=1), Op("ack", client=1), Op("ack"), Op("publish")], diverges=True),
        "queues_take_turns": Difference(
            "Queues with waiting messages take turns at a channel's shared limit.",
            lambda m: m.op.name in ("ack", "nack") and m.after("join", queue="b")
            and any(op["shared"] and (op["client"] or 0) == (m.op["client"] or 0) for op in m.ops)
            and m.key == f"received {m.op['client'] or 0}" and len(m.varve) == len(m.reference),
            [Op("declare"), Op("declare", queue="b"), Op("qos", shared=True), Op("join"), Op("join", queue="b"),
             *[Op("publish")] * 4, *[Op("publish", queue="b")] * 4, *[Op("ack")] * 4], diverges=True),
        "no_ack_beyond_shared_limit": Difference(
            "A consumer with `no-ack` gets messages even while other consumers fill the channel's shared limit.",
            lambda m: surplus(m, "a") < 0 and m.after("qos", shared=True) and m.after("consume", no_ack=True)
            and m.after("cancel"),
            [Op("declare"), Op("consume"), Op("publish"), Op("cancel"), Op("qos", shared=True), Op("publish"),
             Op("consume", no_ack=True)], diverges=True),
        "published_deaths": Difference(
            "Later deaths add to its entries and counts, whereas RabbitMQ 4 replaces it.",
            lambda m: m.kind.startswith(("x-death", "x-first-death")) and m.varve and m.reference
            and m.after("republish"),
            [Op("declare", queue="b"), Op("declare", dead_to="b"), Op("publish"), Op("get"), Op("nack"),
             Op("get", queue="b"), Op("republish"), Op("get"), Op("nack", index=1), Op("get", queue="b")]),
        "redeclared_without_type": Difference(
            "A declare without `x-queue-type` accepts an existing queue of either type.",
            lambda m: m.signature == ("declare", "error", None, 406) and not (m.op["quorum"] or m.op["classic"])
            and any(op["quorum"] for op in m.ops),
            [Op("declare", quorum=True), Op("declare")], diverges=True),
        "temporary_quorum_queue": Difference(
            "They may also be transient, exclusive or auto-delete",
            lambda m: m.signature == ("declare", "error", None, 406) and m.op["quorum"] and m.op["auto_delete"],
            [Op("declare", quorum=True, auto_delete=True)], diverges=True),
        "held_is_not_empty": Difference(
            "`if-empty` also refuses a queue with unacknowledged messages",
            lambda m: m.signature == ("delete", "error", 406, None) and m.op["if_empty"]
            and (m.after("get") or m.after("consume")),
            [Op("declare"), Op("publish"), Op("get"), Op("delete", if_empty=True)], diverges=True),
        "held_prevents_expiry": Difference(
            "The timer waits while a client holds a message",
            lambda m: m.op.name == "idle" and (m.kind, m.varve, m.reference) == ("refusal", None, 404)
            and (m.after("get") or m.after("cancel")),
            [Op("declare", expires=True), Op("publish"), Op("get"), Op("idle")], diverges=True),
        "expiry_behind_a_requeued_message": Difference(
            "A message that waits behind a requeued one expires on time.",
            lambda m: surplus(m, "a") < 0 and m.after("publish", ttl=SHORT_MS)
            and m.after("nack", requeue=True),
            [Op("declare"), Op("publish"), Op("get"), Op("nack", requeue=True), Op("publish", ttl=SHORT_MS)],
            diverges=True),
        "new_limit_keeps_messages": Difference(
            "A policy that sets a length limit together with `reject-publish` drops no message.",
            lambda m: m.op.name in ("policy", "unset") and surplus(m, "a") > 0
            and (m.context["effective_policy_definition a"] or {}).get("overflow") == "reject-publish",
            [Op("declare"), Op("publish"), Op("publish"),
             Op("policy", length={"max-length": 1}, other={"overflow": "reject-publish"})], diverges=True),
        "refused_dead_letter": Difference(
            "A target at its length limit that refuses one is offered it again",
            lambda m: m.after("declare", queue="b", dead_to="a") and m.after("get", queue="b") and m.after("nack")
            and any(op["overflow"] for op in m.ops)
            and (surplus(m, "a") > 0 or surplus(m, "b") < 0),
            [Op("declare", queue="b", dead_to="a"),
             Op("declare", dead_to="b", max_length=0, overflow="reject-publish-dlx"), Op("publish"),
             Op("get", queue="b"), Op("nack")], diverges=True),
    },
}

# These are for share_driver.py, and quote "Coming from Kafka" too.
INTENDED_FOR_SHARING = {
    "start_at_assignment": Difference(
        "A group's start offset is fixed before the partition is first assigned, not at the first fetch.",
        lambda m: m.op.name == "acquire" and m.kind == "acquired" and len(m.varve) > len(m.reference)
        and [op.name for op in m.ops[-3:]] == ["join", "produce", "acquire"] and not m.after("configure"),
        [Op("create"), Op("join"), Op("produce"), Op("acquire")], diverges=True),
    "start_is_kept": Difference(
        "It is kept even if all members leave before the first acknowledgement.",
        lambda m: m.kind == "acquired" and m.after("leave") and m.varve and m.varve[0][2] == 1
        and all(each[1] > m.varve[0][1] for each in m.reference)
        and all(op["value"] == "latest" for op in m.ops if op.name == "configure"),
        [Op("create"), Op("acquire"), Op("produce"), Op("leave"), Op("acquire")], diverges=True),
    "start_known_early": Difference(
        "The start offset and the lag are known from the assignment on",
        lambda m: m.kind in ("start_offset", "lag") and m.reference == -1 and m.varve is not None
        and (m.after("acquire") or m.after("join")),
        [Op("create"), Op("join"), Op("offsets")]),
    "start_is_current": Difference(
        "The reported start offset includes the latest acknowledgement.",
        lambda m: m.kind == "start_offset" and None not in (m.varve, m.reference) and m.varve > m.reference >= 0
        and any(map(m.after, ("acquire", "outlast", "poison"))),
        [Op("create"), Op("acquire"), Op("produce"), Op("acquire"), Op("ack"), Op("offsets")]),
    "duration_without_records": Difference(
        "`by_duration` starts at the end of the log if no record is that new.",
        lambda m: (m.kind, m.varve, m.reference) == ("partition_error_code", None, 78),
        [Op("create"), Op("produce"), Op("configure", value="by_duration:PT1S"), Op("acquire")], diverges=True),
    "deleted_records": Difference(
        "A deleted record is never delivered.",
        lambda m: m.kind == "acquired" and m.reference and any(
            op.name == "delete_records" and m.reference[0][1] < (op["offset"] or 0)
            and all(each[1] >= op["offset"] for each in m.varve) for op in m.ops),
        [Op("create"), Op("acquire"), Op("produce"), Op("acquire"), Op("produce", keys="abc"),
         Op("delete_records", offset=3), Op("acquire")], diverges=True),
    "dead_letters_wait": Difference(
        "A failed record stays in flight until its dead letter is stored.",
        lambda m: m.kind in ("start_offset", "lag") and m.after("name_dead_letter_topic")
        and not m.after("create_dead_letter_topic"),
        [Op("create"), Op("name_dead_letter_topic"), Op("acquire"), Op("produce"), Op("acquire"),
         Op("ack", types="j"), Op("idle", ms=500), Op("offsets")], diverges=True),
    "dead_letter_prefix": Difference(
        "The topic's name needs no prefix",
        lambda m: m.kind == "dead_letters" and m.varve and not m.reference
        and any(op.name == "create_dead_letter_topic" and op["prefix"] for op in m.ops),
        [Op("create"), Op("create_dead_letter_topic", prefix="failed."), Op("name_dead_letter_topic"), Op("acquire"),
         Op("produce"), Op("acquire"), Op("ack", types="j"), Op("idle", ms=500)], diverges=True),
    "consumer_defaults": Difference(
        "KIP-848 groups have a heartbeat interval of 3 s and no assignment interval.",
        lambda m: (m.key, m.varve, m.reference) in [
            ("setting consumer.heartbeat.interval.ms", ("3000", False), ("5000", False)),
            ("setting consumer.assignment.interval.ms", ("0", False), ("1000", False)),
            ("value", ("3000", False), ("5000", False)), ("heartbeat_interval_ms", 3000, 5000)],
        [Op("settings")]),
    "committed_by_default": Difference(
        "Share groups read only committed records by default.",
        lambda m: m.key in ("setting share.isolation.level", "value")
        and (m.varve, m.reference) == (("read_committed", False), ("read_uncommitted", False)),
        [Op("settings")]),
    "shorter_times": Difference(
        "allow shorter times than Kafka's",
        lambda m: m.signature == ("configure", "error", 0, 40) and m.op["name"] == "share.heartbeat.interval.ms"
        and 500 <= m.op["value"] < 5000,
        [Op("configure", name="share.heartbeat.interval.ms", value=500)], diverges=True),
    "letter_case": Difference(
        "Their values may have any letter case.",
        lambda m: m.signature == ("configure", "error", 0, 40) and m.op["value"] in ("EARLIEST", "READ_COMMITTED"),
        [Op("configure", value="EARLIEST")]),
    "streams_settings": Difference(
        "There are no `streams.*` settings",
        lambda m: m.key.startswith("setting streams.") and m.varve is None,
        [Op("settings")]),
    "deleting_unknown_setting": Difference(
        "deleting an unknown setting is an error.",
        lambda m: m.signature == ("configure", "error", 40, 0) and m.op["value"] is None
        and m.op["name"] in ("share.unknown", "retention.ms"),
        [Op("configure", name="share.unknown")]),
}
