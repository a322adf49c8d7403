"""Generates the sequences of each area from a seed."""
import random
from collections.abc import Callable, Sequence
from typing import Any

from comparison import Op

LENGTH = 30
SHORT_MS = 200  # A message with this TTL expires before the next operation.
LONG_MS = 600_000  # One with this TTL never does.
_ = object()  # Leaves an argument at its default.
FLAG, RARE = (_, True), (_, _, _, _, True)
Template = Callable[[random.Random], Op]
Area = Callable[[random.Random], list[Op]]


def op(name: str, /, **choices: Sequence[Any]) -> Template:
    """Draws each argument from its choices."""
    return lambda rng: Op(name, **{key: value for key, values in choices.items()
                                   if (value := rng.choice(values)) is not _})


def area(first: Sequence[Template], weights: dict[Template, float], last: Sequence[Template] = ()) -> Area:
    """Each sequence leaves out some of the rarer operations, so that no frequent difference ends all of them early."""
    def generate(rng: random.Random) -> list[Op]:
        kept = {template: weight for template, weight in weights.items() if weight > 2 or rng.random() < 0.7}
        return [template(rng) for template in (*first, *rng.choices(list(kept), list(kept.values()), k=LENGTH), *last)]

    return generate


def _kafka_areas() -> dict[str, Area]:
    partition, keys, offsets = (_, _, 1), (_, "b", "c", "ab", "bca", "aa"), range(12)
    two_partitions = op("create", partitions=[2])
    fetch = op("fetch", partition=partition, offset=offsets, committed=FLAG, max_bytes=(_, 1))
    trim = op("delete_records", offset=(_, -2, *offsets))

    def transactions(classic: object) -> Area:
        anyone = ("p", "p", "p", "q", "q", "old p")
        init = {"transactional": [True], "classic": [classic]}
        return area([two_partitions, op("init", **init), op("init", producer="q", **init)], {
            op("produce", producer=(*anyone, _), partition=partition, keys=keys): 10, fetch: 3, trim: 0.5,
            op("end", producer=anyone, abort=FLAG): 6, op("end", producer=anyone, abort=FLAG, even_empty=[True]): 1,
            op("commit", producer=(*anyone, _), offset=offsets): 2,
            op("init", resume=RARE, timeout_ms=(_, _, _, _, 0, 3_600_001), **init): 1.5, op("resend", producer="pq"): 1,
            op("add_partition", producer="pq", partition=(_, 1, 2)): 1, op("describe", producer="pq"): 2,
            op("fetch_offset", stable=FLAG): 2, op("list_offset", committed=FLAG): 1})

    return {
        "records": area([two_partitions, op("init")], {
            op("produce", partition=partition, keys=(*keys, [None], [""]), tombstone=RARE, at=range(0, 50, 5),
               gzip=RARE, headers=RARE, producer=(_, "p", "p"), skip=(*[_] * 9, 2)): 10, fetch: 4, trim: 2,
            op("resend", producer="p", back=range(1, 8)): 2, op("init", resume=FLAG): 0.5,
            op("list_offset", partition=partition, at=(-1, -2, -3, -3, *range(0, 56, 7))): 5}),
        "compaction": area([op("create", policy=("compact", "compact,delete")),
                            op("init", transactional=FLAG, classic=FLAG)], {
            op("produce", keys=keys, tombstone=RARE, gzip=RARE, headers=RARE, producer=(_, _, "p")): 12,
            op("produce", keys=(["a", None], [""])): 1, op("end", producer="p", abort=FLAG): 4, op("compact"): 3,
            op("fetch", offset=offsets, committed=FLAG, max_bytes=(_, 1)): 8, op("resend", producer="p"): 1,
            trim: 0.5}),
        "transactions": transactions(_),
        "classic_transactions": transactions(True),
        "offsets": area([two_partitions], {
            op("commit", partition=(_, _, 1, 2), offset=(-2, -1, 2**62, *offsets), epoch=(_, _, 0, 7),
               metadata_bytes=(_, _, _, None, 3, 4096, 4097), generation=(*[_] * 9, 3)): 8, op("describe_group"): 2,
            op("fetch_offset", partition=(_, 1, 2), stable=FLAG): 4, op("delete_offset", partition=(_, 1, 2)): 2,
            op("delete_group"): 1, op("produce"): 1, op("grow", partitions=[3]): 0.5}),
        "recreation": area([two_partitions, op("init", transactional=FLAG, classic=FLAG)], {
            op("delete"): 2.5, op("create", partitions=(_, 2, 2, 0)): 6, op("grow", partitions=(1, 2, 3)): 1, fetch: 2,
            op("produce", partition=partition): 3, op("produce", producer="p"): 5, trim: 1,
            op("commit", partition=partition, producer=(_, _, "p")): 2, op("end", producer="p", abort=FLAG): 2,
            op("fetch_offset", stable=FLAG): 1, op("describe_group"): 1, op("leader_epoch"): 1})}


def _amqp_areas() -> dict[str, Area]:
    client, queue = (_, _, 1), (_, _, "b")
    publish, consume, cancel = op("publish"), op("consume", no_ack=RARE), op("cancel")
    get, disconnect = op("get", client=client, no_ack=RARE), op("disconnect", client=client)
    held = {"client": client, "index": (_, 1, 2), "multiple": RARE}
    ack, requeue, reject = op("ack", **held), op("nack", requeue=[True], **held), op("nack", **held)
    letters = op("declare", queue="b")
    drain = [op("disconnect"), op("disconnect", client=[1]), op("drain"), op("drain", queue="b")]
    declare = op("declare", queue=queue, client=client, exclusive=RARE, auto_delete=FLAG, expires=RARE)
    return {
        "quorum_priorities": area([op("declare", quorum=[True]), op("qos")], {
            op("publish", priority=(_, 4, 5, 9)): 14, op("get", no_ack=RARE): 4, op("ack"): 3, op("bounce"): 1,
            op("consume"): 0.5, op("purge"): 0.3}, [op("cancel"), op("drain")]),
        "prefetch": area([op("declare"), op("qos", count=(_, 2, 3), shared=RARE)], {
            publish: 10, consume: 3, cancel: 1, op("qos", count=(0, _, 2, 3), shared=RARE): 2, ack: 5, reject: 1,
            requeue: 2, get: 1, op("reopen"): 0.5}, drain),
        "requeues": area([op("declare", priorities=(_, _, 3))], {
            op("publish", priority=(_, _, 1, 2, 9)): 8, get: 8, requeue: 4, ack: 2, consume: 1, cancel: 1,
            op("recover", client=client): 1, op("reopen", client=client): 1, disconnect: 1, op("purge"): 0.5,
            op("ack_unknown"): 0.5}, drain),
        "ttl": area([letters, op("declare", ttl=(_, _, 0, SHORT_MS, LONG_MS), dead_to=(_, "b", "b")), op("qos")], {
            op("publish", ttl=(_, _, 0, SHORT_MS, LONG_MS)): 8, get: 4, op("get", queue="b"): 2, consume: 2, cancel: 1,
            ack: 3, requeue: 2, reject: 1}, drain),
        "dead_letters": area([op("declare", queue="b", dead_to=(_, "a")),
                              op("declare", dead_to="b", max_length=(_, _, 0, 2, 3), max_bytes=(_, _, _, 5),
                                 overflow=(_, _, "reject-publish", "reject-publish-dlx"))], {
            op("publish", ttl=(_, _, LONG_MS)): 8, op("get", queue=queue): 8, reject: 6, requeue: 2, ack: 1,
            op("purge"): 0.5, op("delete", queue="b"): 0.3, op("republish"): 1}, drain),
        "delivery_limits": area([letters, op("declare", quorum=[True], dead_to=(_, "b", "b"), limit=(_, _, 0, 1, 2))], {
            publish: 4, op("get"): 8, op("nack", requeue=[True]): 7, op("nack"): 1, op("ack"): 1,
            op("bounce", times=(3, 25)): 1}, [op("ack", index=[-1], multiple=[True]), *drain]),
        "lifetimes": area([declare], {
            declare: 5, op("publish", queue=queue, mandatory=FLAG): 5, op("cancel", client=client): 2, disconnect: 2,
            op("consume", queue=queue, client=client): 4, op("reopen", client=client): 1, get: 2, ack: 1, requeue: 1,
            op("delete", queue=queue, client=client, if_unused=RARE, if_empty=RARE): 2, op("idle"): 1,
            op("purge", client=client): 1}, drain)}


def _sharing_areas() -> dict[str, Area]:
    """Both clients consume from both queues."""
    client, queue = (_, _, 1), (_, _, "b")
    held = {"client": client, "index": (_, 1, 2), "multiple": RARE}
    ack, reject = op("ack", **held), op("nack", **held)
    # The cancellations come first, because redeliveries from two queues would race to the other client.
    drain = [*[op("cancel", client=[1])] * 2, op("disconnect"), op("disconnect", client=[1]), op("drain"),
             op("drain", queue="b")]
    both = [op("declare"), op("declare", queue="b")]
    join = op("join", queue="ab", client=(_, 1))
    ranked = [op("join", queue=name, client=[number], priority=[number]) for name in "ab" for number in (0, 1)]
    return {
        # No limit is reached here, so the consumers of a queue take strict turns.
        "turns": area([*both, *(op("qos", client=[number], count=[50], shared=FLAG) for number in (0, 1)),
                       join, join], {
            op("publish", queue=queue): 10, join: 3, op("cancel", client=client): 1, ack: 3,
            op("nack", client=client, requeue=[True]): 2}, drain),
        # The consumers' priorities decide who gets a message when both have room.
        "full_workers": area([*both, *(op("qos", client=[number], count=(_, 2, 3), shared=FLAG) for number in (0, 1)),
                              *ranked], {
            op("publish", queue=queue): 8, op("ack", client=(_, 1, 1), index=(_, 1), multiple=RARE): 8, reject: 1})}


def _policy_areas() -> dict[str, Area]:
    rank, default_type = range(3), op("default_type", quorum=FLAG)
    typed = {"quorum": RARE, "classic": RARE, "auto_delete": (*[_] * 7, True)}
    # These keys have no effect in varve, but each decides which queue types the policy reaches.
    selectors = ({"queue-mode": "lazy"}, {"queue-version": 2}, {"max-age": "7D"}, {"max-in-memory-length": 5},
                 {"target-group-size": 1}, {"queue-leader-locator": "balanced"}, {"initial-cluster-size": 1},
                 # check-allow(vocabulary): RabbitMQ's name
                 {"queue-master-locator": "client-local"}, {"stream-filter-size-bytes": 16},
                 {"stream-max-segment-size-bytes": 1000}, {"max-in-memory-bytes": 9}, {"alternate-exchange": "x"})
    settings = ({"max-length": 7}, {"max-length": 9}, {"message-ttl": LONG_MS}, {"expires": LONG_MS},
                {"delivery-limit": -1}, {"delivery-limit": 2}, {"dead-letter-strategy": "at-most-once"},
                {"overflow": "drop-head"}, {"overflow": "reject-publish"}, {"consumer-timeout": LONG_MS},
                {"max-length": -1}, {"max-size": 1})
    targets = (_, _, _, "all", "classic_queues", "quorum_queues", "streams", "exchanges")
    dead_to_b = {"dead-letter-exchange": "", "dead-letter-routing-key": "b"}
    lengths = [{"max-length": length} for length in (1, 3)]
    return {
        "reach": area([default_type, op("declare", **typed)], {
            op("policy", rank=rank, operator=FLAG, target=targets, selector=(*[_] * 9, *selectors), setting=settings,
               more=(*[_] * 12, *settings), pattern=(_, "", "^(?!a)", "(?<!^a)$", "(?i)^B$", "^(.)\\1*$", "(")): 10,
            op("unset", rank=rank, operator=FLAG): 2, default_type: 1, op("declare", queue="ab", **typed): 3,
            op("delete", queue="ab"): 1}),
        "effects": area([default_type, op("declare", queue="b", classic=[True]), op("declare", **typed)], {
            op("policy", rank=rank, target=targets[:6], letters=(_, dead_to_b, dead_to_b), length=(_, *lengths),
               other=(_, _, {"delivery-limit": 1}, {"queue-mode": "lazy", "overflow": "reject-publish"},
                      {"max-age": "7D"})): 4,
            op("policy", operator=[True], length=lengths): 1, op("unset", rank=rank, operator=RARE): 1,
            op("publish"): 8, op("get"): 3, op("nack"): 3, op("bounce", times=[3]): 2},
            [op("ack", index=[-1], multiple=[True]), op("drain"), op("drain", queue="b")])}


KAFKA_AREAS, AMQP_AREAS, POLICY_AREAS = _kafka_areas(), _amqp_areas() | _sharing_areas(), _policy_areas()
