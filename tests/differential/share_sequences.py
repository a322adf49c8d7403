"""The sequences for share groups: seeded areas, and fixed scenarios for errors, limits and timers."""
from comparison import Op
from sequences import FLAG, RARE, Area, _, area, op

RESET, LIMIT, LOCK = "share.auto.offset.reset", "share.delivery.count.limit", "share.record.lock.duration.ms"
DEAD_LETTERS, COPY = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"
HOURS_AGO = -7_200_000


def _areas() -> dict[str, Area]:
    member, keys = (_, _, "b"), (_, "ab", "abc", "abcde")
    create, produce = op("create"), op("produce", keys=keys, gzip=RARE)
    earliest = op("configure", value=["earliest"])
    acquire = op("acquire", member=member, records=(_, 1, 2, 3))
    held = {"member": member, "skip": (_, _, 1, 2), "count": (_, 1, 2, 3), "fetch": RARE}
    ack = op("ack", types=(_, "r", "r", "j", "n", "g", "ar", "rja", "na"), **held)
    drain = [op("end_session"), op("end_session", member="b"), op("acquire")]
    return {
        "membership": area([op("create", partitions=(1, 2))], {
            op("join", member="abc", topics=(_, _, _, ["x"], ["", "x"], []), rack=(_, _, "r1", "r2")): 8,
            op("leave", member="abc"): 4, op("heartbeat", member="abc", epoch=(_, _, 1000, -2)): 3,
            op("grow", partitions=(2, 3)): 1, op("delete"): 0.5, create: 1, op("delete_group"): 2,
            op("list_group", types=(_, ["share"], ["Share"], ["consumer"]), states=(_, _, ["Empty"], ["stable"])): 3}),
        "acquisition": area([create, earliest], {
            produce: 8, op("acquire", member=member, records=(1, 2, 4, 7), whole_batches=[True]): 8,
            op("ack", types=(_, "j", "aj"), **held): 5, op("offsets"): 1}, drain),
        "acknowledgements": area([create, earliest, op("configure", name=[LIMIT], value=(2, 3, 5)), produce], {
            produce: 3, acquire: 10, ack: 12, op("offsets"): 1, op("disconnect", member=member): 1,
            op("end_session", member=member, types=(_, _, "a", "rj"), fetch=FLAG): 1.5}, drain),
        "dead_letters": area([
            op("create", partitions=(1, 3)), earliest, op("configure", name=[LIMIT], value=(2, 3)),
            op("create_dead_letter_topic", partitions=(1, 2)), op("name_dead_letter_topic"),
            op("configure", name=[COPY], value=("true", "true", "false")), produce], {
            op("produce", partition=(_, _, 1, 2), keys=(_, "abc", [None]), gzip=RARE, headers=RARE, tombstone=RARE): 4,
            op("acquire", member=member): 10, op("ack", types=("r", "r", "j", "g", "rja"), **held): 12,
            op("disconnect", member=member): 1, op("end_session", member=member, types=(_, "rj")): 1}, drain),
        "offsets": area([create, op("produce", keys=keys, at=[HOURS_AGO]), produce,
                         op("configure", value=("earliest", "latest", "by_duration:PT1H"))], {
            produce: 4, op("acquire", records=(_, 1, 2)): 6, op("ack", types=(_, _, "r", "ar")): 5, op("leave"): 5,
            op("alter_offset", offset=range(3)): 3, op("delete_offsets"): 2, op("delete_group"): 1,
            op("offsets", partitions=(_, [0])): 3}, drain),
        "trimmed": area([create, earliest, produce], {
            produce: 6, acquire: 8, op("ack", types=(_, "r", "r", "ar"), **held): 6,
            op("delete_records", offset=(_, *range(12))): 3}, drain),
        "transactions": area([create, earliest, op("init", transactional=[True]),
                              op("init", producer="q", transactional=[True]),
                              op("configure", name=["share.isolation.level"],
                                 value=("read_committed", "read_committed", "read_uncommitted"))], {
            op("produce", producer=("p", "p", "q", _), keys=keys): 8, op("end", producer="pq", abort=FLAG): 6,
            acquire: 6, op("ack", types=(_, "r", "ar"), **held): 5}, drain)}


def _settings() -> list[Op]:
    """Each value is deleted again, so that an accepted one does not affect the next."""
    values: dict[str, list[object]] = {
        RESET: ["earliest", "latest", "none", "EARLIEST", "by_duration:P1DT2H3M4.5S", "by_duration:pt5m",
                "by_duration", "by_duration:", "by_duration:-PT1H", "by_duration:1h", "by_duration:P1M", ""],
        LIMIT: [1, 2, 25, 26, "two"], LOCK: [999, 1000, 3_600_000, 3_600_001, "1s"],
        "share.partition.max.record.locks": [99, 100, 10_000, 10_001],
        "share.isolation.level": ["read_committed", "READ_COMMITTED", "serializable"],
        "share.renew.acknowledge.enable": ["false", "no"],
        "share.session.timeout.ms": [0, 45_000, 60_000, 2**31], "share.heartbeat.interval.ms": [0, 5000, 15_000],
        "consumer.session.timeout.ms": [0, 45_000, 60_000], "consumer.heartbeat.interval.ms": [0, 5000, 15_000],
        DEAD_LETTERS: ["dlq.jobs", "jobs", "", "__jobs", "dlq." + "x" * 245], COPY: ["true", "no"],
        "share.unknown": [1], "retention.ms": [1]}
    return [Op("settings"), Op("configure", value="earliest", validate_only=True),
            Op("configure", value="earliest", operation=2),
            *(each for name, tried in values.items() for value in tried
              for each in (Op("configure", name=name, value=value), Op("configure", name=name))),
            Op("configure", name="share.heartbeat.interval.ms", value=7000), Op("settings"), Op("create"), Op("join")]


def _scenarios() -> dict[str, list[Op]]:
    start = [Op("create"), Op("configure", value="earliest")]
    six = [*start, Op("produce", keys="abc"), Op("produce", keys="def")]
    other = Op("acquire", member="b")

    def both(**arguments: object) -> list[Op]:
        return [Op("request", **arguments), Op("request", fetch=True, **arguments)]

    invalid: list[list[tuple[int, int, str]]] = [
        [(2, 1, "a")], [(1, 2, "")], [(1, 3, "aa")], [(1, 1, "?")], [(2, 3, "a"), (1, 1, "a")],
        [(1, 3, "a"), (2, 3, "a")], [(4, 4, "a")], [(1, 4, "a")], [(1, 1, "a"), (5, 5, "a")], [(2, 2, "r")],
        [(5, 6, "a")], [(9, 9, "a")], [(0, 0, "a")], [(0, 0, "r")]]
    return {
        "heartbeat_errors": [
            Op("create"), Op("heartbeat", epoch=1), Op("heartbeat", epoch=-1), Op("heartbeat"), Op("join", topics=[]),
            Op("join", rack=""), Op("join"), Op("heartbeat", member_id=""), Op("heartbeat", group_id=""),
            Op("heartbeat", member="b", epoch=1), Op("heartbeat", member="b", epoch=-1), Op("heartbeat", epoch=1000),
            Op("heartbeat", epoch=-2), Op("heartbeat"), Op("delete_group"), Op("leave"), Op("delete_group")],
        "session_errors": [
            *six, Op("join"), *both(share_session_epoch=1), *both(share_session_epoch=-1), *both(acks=[(0, 0, "a")]),
            Op("acquire", records=2), *both(share_session_epoch=99), *both(share_session_epoch=-2),
            *both(member_id=""), *both(member_id=None), *both(member_id="m" * 37), *both(group_id=None),
            Op("request", fetch=True, is_renew_ack=True, max_records=1), Op("request", fetch=True, version=1),
            Op("request", fetch=True, share_session_epoch=0), other, Op("ack", count=1), Op("end_session"),
            *both(share_session_epoch=1), other, Op("disconnect", member="b"),
            *both(member="b", share_session_epoch=1), Op("acquire")],
        "unknown_partitions": [
            *six, Op("acquire"), *both(partition=7, acks=[(0, 0, "a")]), Op("forget", partition=7),
            Op("request", topic_id=b"x" * 16, acks=[(0, 0, "a")])],
        "invalid_acknowledgements": [
            *six, Op("acquire", records=4), other, Op("request", acks=[(0, 0, "a"), (2, 2, "a")]),
            *(each for acks in invalid for each in both(acks=acks)), *both(acks=[(1, 1, "n")], is_renew_ack=False),
            *both(acks=[(1, 1, "n")], version=1), Op("request", acks=[(0, 1, "a"), (3, 3, "r")]), other,
            Op("ack", member="b"), *both(acks=[(6, 6, "a")])],
        "two_partitions": [
            Op("create", partitions=2), start[1], Op("produce"), Op("produce", partition=1, keys="bc"), Op("acquire"),
            Op("ack", types="ra"), Op("forget"), Op("acquire"), Op("ack"), Op("offsets")],
        "lock_expiry": [*six, Op("configure", name=LOCK, value=1000), Op("outlast", ms=1500), Op("offsets")],
        "renewal": [*six, Op("configure", name=LOCK, value=1000), Op("outlast", ms=1500, renew=True)],
        "expiry_at_the_limit": [
            *six, Op("configure", name=LOCK, value=1000), Op("configure", name=LIMIT, value=2),
            *[Op("acquire", records=2), Op("idle", ms=1500)] * 2, other],
        "renewal_switched_off": [
            *six, Op("configure", name="share.renew.acknowledge.enable", value="false"), Op("acquire"),
            Op("ack", types="n"), Op("ack", types="an", fetch=True), Op("ack")],
        "delivery_limit": [*start, Op("produce"), *[Op("acquire"), Op("ack", types="r")] * 6, Op("offsets")],
        "poison_record": [*start, Op("produce", keys="a" * 16), Op("poison", offset=15), Op("offsets")],
        "latest": [Op("create"), Op("produce"), Op("acquire"), Op("produce"), Op("acquire"), Op("ack"), Op("leave"),
                   Op("produce"), Op("acquire")],
        "added_partition": [*start, Op("acquire"), Op("grow"), Op("produce", partition=1), Op("end_session"),
                            Op("acquire")],
        "added_partition_with_latest": [Op("create"), Op("acquire"), Op("grow"), Op("produce", partition=1),
                                        Op("acquire")],
        "recreated_topic": [*six, Op("acquire"), Op("ack", count=2), Op("delete"), Op("ack"), Op("disconnect"),
                            Op("create"), Op("produce"), Op("acquire"), Op("ack"), Op("offsets")],
        "compacted_topic": [Op("create", policy="compact"), start[1], *[Op("produce", keys="aab")] * 3,
                            Op("produce", keys="ca"), Op("compact"), Op("acquire"), Op("ack"), Op("offsets")],
        "offset_requests": [
            *six, Op("offsets"), Op("offsets", partitions=[0, 7]), Op("offsets", partitions=[0], suffix="x"),
            Op("delete_offsets"), Op("alter_offset", offset=2), Op("list_group"), Op("offsets"),
            Op("alter_offset", partition=7), Op("alter_offset", suffix="x"), Op("delete_offsets", suffix="x"),
            Op("acquire"), Op("alter_offset"), Op("delete_offsets"), Op("ack"), Op("leave"),
            Op("alter_offset", offset=4), Op("acquire"), Op("leave"), Op("delete_offsets"), Op("offsets"),
            Op("delete_offsets"), Op("acquire")],
        "settings": _settings(),
        "consumer_settings": [Op("create"), Op("configure", name="consumer.heartbeat.interval.ms", value=9000),
                              Op("join_consumer"), Op("join_consumer", leave=True)],
    }


def _bounds() -> dict[str, list[Op]]:
    start = [Op("create"), Op("configure", value="earliest")]
    six = [*start, Op("produce", keys="abc"), Op("produce", keys="def")]
    other = Op("acquire", member="b")
    return {
        "lock_of_an_hour": [*six, Op("configure", name=LOCK, value=3_600_000), Op("acquire"), Op("ack")],
        "most_deliveries": [*start, Op("configure", name=LIMIT, value=25), Op("produce"),
                            *[Op("acquire"), Op("ack", types="r")] * 26],
        "record_locks": [
            *start, Op("configure", name="share.partition.max.record.locks", value=100),
            *[Op("produce", keys="a" * 25)] * 6, Op("acquire"), other, Op("ack", skip=1), other, Op("ack", types="r"),
            other, Op("ack", member="b"), other],
        "most_record_locks": [
            *start, Op("configure", name="share.partition.max.record.locks", value=10_000),
            *[Op("produce", keys="a" * 500)] * 21, Op("acquire", records=20_000), other],
        "group_size": [Op("create"), *(Op("join", member=name) for name in "abcdefghijk"), Op("leave"),
                       Op("join", member="k")],
        "transactions_behind_a_slow_job": [
            *start, Op("configure", name="share.isolation.level", value="read_uncommitted"),
            Op("init", transactional=True), *[Op("produce", producer="p"), Op("end", producer="p")] * 20,
            Op("acquire", records=1), other, Op("ack", member="b", types="aj"), Op("ack", types="r"), other],
        "byte_rate_beside_other_quotas": [Op("quota", request_percentage=50), Op("quota", controller_mutation_rate=5),
                                          Op("quota", request_percentage=-1), Op("quota", unknown=1)],
    }


def _dead_letters() -> dict[str, list[Op]]:
    start = [Op("create"), Op("configure", value="earliest"), Op("configure", name=COPY, value="true"),
             Op("name_dead_letter_topic")]
    ready = [*start, Op("create_dead_letter_topic"), Op("produce", keys="abc")]
    return {
        "dead_letters_of_expired_locks": [
            *ready, Op("configure", name=LOCK, value=1000), Op("configure", name=LIMIT, value=2),
            *[Op("acquire", records=2), Op("idle", ms=1500)] * 2, Op("offsets")],
        "dead_letter_of_a_rejected_last_attempt": [
            *ready, Op("configure", name=LIMIT, value=2), Op("acquire"), Op("ack", types="r"), Op("acquire"),
            Op("ack", types="jra"), Op("offsets")],
        "dead_letters_of_deleted_records": [
            *ready, Op("acquire"), Op("delete_records", offset=3), Op("ack", types="j"), Op("offsets")],
    }


def _type_clashes() -> dict[str, list[Op]]:
    as_consumer_group = [Op("join_classic"), Op("join_consumer"), Op("commit"), Op("fetch_offset"),
                         Op("delete_offset"), Op("describe_group"), Op("describe_consumers"), Op("list_group")]
    as_share_group = [Op("join"), Op("heartbeat", epoch=1), Op("heartbeat", epoch=-1), Op("alter_offset"),
                      Op("delete_offsets"), Op("offsets"), Op("list_group")]
    return {
        "share_group_refuses_consumers": [
            Op("create"), Op("join"), *as_consumer_group, Op("leave"), *as_consumer_group, Op("delete_group"),
            Op("commit")],
        "consumer_group_refuses_sharing": [
            Op("create"), Op("join_consumer"), *as_share_group[:-1], Op("commit"), Op("join_consumer", leave=True),
            *as_share_group, Op("delete_group"), Op("join")],
        "committed_offsets_refuse_sharing": [Op("create"), Op("commit"), *as_share_group],
    }


SHARE_AREAS = _areas()
SHARE_SCENARIOS = _scenarios() | _bounds() | _dead_letters() | _type_clashes()
