"""The fields in which varve's responses may differ from Kafka's, each with its reason."""
from transcript import ABSENT, CONTROL_BATCH, AllowedDifference, FieldMismatch

OUT_OF_RANGE, UNKNOWN_TOPIC, NOT_LEADER, REPLICA_NOT_AVAILABLE = 1, 3, 6, 9
ILLEGAL_GENERATION, UNKNOWN_MEMBER, INVALID_TXN_STATE, GROUP_NOT_FOUND, TRANSACTION_ABORTABLE = 22, 25, 48, 69, 120
FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH = 74, 75
PARTITION = r"Fetch\.responses\.partitions"
# Delegation tokens, features, the KRaft quorum, the share coordinator and streams groups.
MISSING_APIS = {38, 39, 40, 41, 57, 64, 80, 81, 83, 84, 85, 86, 87, 88, 89, 93, 94}
MISSING_FEATURES = {"metadata.version", "kraft.version", "group.version", "streams.version",
                    "eligible.leader.replicas.version"}


def in_step(mismatch: FieldMismatch, *texts: str) -> bool:
    return any(text in mismatch.step for text in texts)


def values(mismatch: FieldMismatch) -> tuple[object, object]:
    return mismatch.varve, mismatch.kafka


def is_marker(mismatch: FieldMismatch) -> bool:
    """The scenario's transactions write one batch each, so every second batch is a marker."""
    return "records[1]" in mismatch.path or "records[3]" in mismatch.path


def lacks_only_the_aborted_batch(mismatch: FieldMismatch) -> bool:
    if mismatch.field.endswith("aborted_transactions"):
        return mismatch.varve == []
    kept = [mismatch.kafka[index] for index in (0, 1, 3)]
    return mismatch.varve[0] == kept[0] and all(
        (ours["base_offset"], ours["attributes"] & CONTROL_BATCH) == (theirs["base_offset"], CONTROL_BATCH)
        for ours, theirs in zip(mismatch.varve[1:], kept[1:], strict=True))


ALLOWED = [
    AllowedDifference(
        r".*\.error_message", "varve explains every error in its own words. Clients only show the text.",
        lambda m: bool(m.varve) and m.kafka != ABSENT),
    AllowedDifference(
        r"FindCoordinator\..*error_message", "Without an error, varve sends no message and Kafka a placeholder.",
        lambda m: m.varve is None and m.kafka in ("", "NONE")),

    AllowedDifference(
        r"ApiVersions\.api_keys(\.count)?", "The guide lists the APIs that are not available.",
        lambda m: m.kafka - m.varve == len(MISSING_APIS) if m.field.endswith("count")
        else m.varve == ABSENT and m.kafka["api_key"] in MISSING_APIS),
    AllowedDifference(
        r"ApiVersions\.api_keys\.max_version", "Clients use the highest version that both sides have.",
        lambda m: m.varve < m.kafka and any(f"[{key}]" in m.path for key in (8, 9, 18, 24, 28, 42))),
    AllowedDifference(
        r"ApiVersions\.(supported|finalized)_features(\.count|_epoch)?",
        "varve has only the features by which clients choose a protocol, and counts their epoch in its own way.",
        lambda m: isinstance(m.varve, int) or any(name in str(m.kafka) for name in MISSING_FEATURES)),
    AllowedDifference(
        r"ListOffsets\.topics\.partitions\.error_code",
        "A follower says that it does not lead, which makes librdkafka's admin client look for the new leader. "
        "After Kafka's error, that client repeats its outdated epoch.",
        lambda m: m.varve == NOT_LEADER and m.kafka in (FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH)),
    AllowedDifference(
        r"Metadata\.controller_id", "Kafka names a random broker, and varve the controller.",
        lambda m: m.varve in (1, 2) or m.varve == 3 and not in_step(m, "stopped")),
    AllowedDifference(
        r"Metadata\.topics\.partitions\.(error_code|replica_nodes)",
        "In version 0 alone, Kafka leaves out a stopped replica with an error that clients ignore.",
        lambda m: m.version == 0 and values(m) in ((0, REPLICA_NOT_AVAILABLE), ([1, 2, 3], [1, 2]))),

    AllowedDifference(
        r"Produce\..*\.log_append_time_ms",
        "For a duplicate, Kafka sends the batch's own timestamp, although the topic does not use LogAppendTime.",
        lambda m: in_step(m, "duplicate") and m.varve == -1),
    AllowedDifference(
        r"Produce\..*\.log_start_offset",
        "Clients read it beside an error only for UNKNOWN_PRODUCER_ID, which neither broker sends.",
        lambda m: in_step(m, "gap", "former epoch") and m.varve == -1),

    AllowedDifference(
        rf"{PARTITION}\.(aborted_transactions|records)",
        "varve leaves an aborted batch out, and Kafka tells the consumer to do so.",
        lambda m: in_step(m, "after the abort, isolation 1") and lacks_only_the_aborted_batch(m)),
    AllowedDifference(
        rf"{PARTITION}\.records\.body",
        "A marker's key is the same. Its value, which clients skip, has further bytes.",
        lambda m: in_step(m, "transactions") and is_marker(m) and m.varve[2:18] == m.kafka[2:18]),
    AllowedDifference(
        rf"{PARTITION}\.records\.producer_epoch",
        "With KIP-890, Kafka's marker has the producer's next epoch. Consumers match markers by the producer id alone.",
        lambda m: m.step.startswith("transactions") and is_marker(m) and m.varve == m.kafka - 1),
    AllowedDifference(
        rf"{PARTITION}\.(error_code|current_leader)|Fetch\.node_endpoints",
        "A follower's bounds may be stale, so it names the leader instead of making the consumer reset its position.",
        lambda m: in_step(m, "follower reads beyond the end", "follower reads before the start")
        and (values(m) == (NOT_LEADER, OUT_OF_RANGE) or m.kafka == ABSENT)),
    AllowedDifference(
        rf"{PARTITION}\.(high_watermark|last_stable_offset|log_start_offset)",
        "varve sends no bounds with a diverging epoch, which tells the reader to disregard the response.",
        lambda m: in_step(m, "reader at the end with epoch") and m.varve == -1),
    AllowedDifference(
        rf"{PARTITION}\.diverging_epoch",
        "varve still knows that the epoch ended earlier when the log is empty. It names the reader's own position.",
        lambda m: in_step(m, "trimmed to the end: reader at the end") and m.kafka == ABSENT),
    AllowedDifference(
        r"ListOffsets\.topics\.partitions\.(timestamp|offset|leader_epoch)",
        "Kafka finds the largest timestamp in a record that has been deleted.",
        lambda m: in_step(m, "trimmed to the end: largest time") and m.varve == -1),

    AllowedDifference(
        r"(OffsetCommit\.topics\.partitions|ConsumerGroupHeartbeat)\.error_code",
        "For a member of an unknown group, varve keeps to the older codes, after which every client joins again.",
        lambda m: in_step(m, "unknown group")
        and values(m) in ((ILLEGAL_GENERATION, GROUP_NOT_FOUND), (UNKNOWN_MEMBER, GROUP_NOT_FOUND))),
    AllowedDifference(
        r"ConsumerGroupHeartbeat\.heartbeat_interval_ms", "The guide states the shorter interval.",
        lambda m: values(m) == (3000, 5000)),
    AllowedDifference(
        r"OffsetFetch\.groups\.(topics|error_code)",
        "OffsetFetch does not check the member. After Kafka's refusal, a client asks again and gets the same offsets.",
        lambda m: m.step in ("consumer group: future epoch", "consumer group: stranger")),
    AllowedDifference(
        r"ShareGroupHeartbeat\.member_epoch", "Kafka uses a further epoch while it stores the partition's first state.",
        lambda m: 0 < m.varve < m.kafka),
    AllowedDifference(
        r"ShareAcknowledge\.(responses\.partitions\.(error_code|current_leader.*)|node_endpoints.*)",
        "A broker that has never led the partition names the leader, whereas Kafka's denies that the partition exists.",
        lambda m: in_step(m, "follower") and m.kafka in (UNKNOWN_TOPIC, 0, ABSENT)),
    AllowedDifference(
        r"EndTxn\.error_code",
        "The commit of an aborted transaction fails alike whoever aborted it, so that the producer can go on.",
        lambda m: in_step(m, "opposite of the abort") and values(m) == (TRANSACTION_ABORTABLE, INVALID_TXN_STATE)),
]
