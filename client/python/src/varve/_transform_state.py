"""The values that a handler of `transform` keeps for its keys.

Each key has one owner: the member that holds the key's partition in the first input topic. No other member writes
its value. Any producer may, so each transaction is checked before it commits.
"""

import itertools
import time
from collections.abc import Iterable, Mapping
from typing import Any

from ._keys import MOST_KEY_BYTES, MOST_KEYS, REQUEST_BYTES
from ._member import Member
from ._murmur2 import key_hash
from ._records import AnyRecord, TopicPartition, describe
from ._schedule import Job
from ._state_follower import OutsideWrite, OwnRecords, StateConflictError, StateFollower, check_topic_id
from ._wire import pb
from .errors import NotFoundError, UnavailableError, VarveError

_CALL_SECONDS = 3.0  # The loop looks at its partitions and its stop between two calls of this length.
_COMMIT_CHECK_SECONDS = 10.0  # This outlasts an election, because a check that fails aborts its transaction.
# A rebalance may be about to bring the partition, as when a dead member's session runs out.
_OWNERSHIP_SECONDS = 15.0
_CHECK_SECONDS = 0.5  # Cached values would hide that the state topic was deleted and created again.
_MOST_SEARCHES = 100_000  # keys times partitions, in one call
_VALUE_OVERHEAD = 330
_SETTINGS = "--set cleanup.policy=compact --set key.index=true"


def _first_partition_count(topic: Any) -> int:
    """It never changes, so every member names the same owner for a key, also after a growth."""
    return int(next(iter(topic.earlier_partition_counts), topic.partition_count))


def has_state_key(record: AnyRecord) -> bool:
    return record.key is not None and len(record.key) <= MOST_KEY_BYTES


class TransformState:
    """A cache of the state topic, with the changes of the results that wait for their transaction.

    The handler and the loop take turns at it.
    """

    def __init__(self, member: Member, topic: str, cache_bytes: int) -> None:
        subscription = member.options.subscription
        if subscription.pattern or topic in subscription.topics:
            raise ValueError("with a state_topic, the consumer must name its topics, without a pattern, and the state "
                             "topic must not be among them")
        if topic.rpartition(".")[0] != member.options.group:
            raise ValueError("the name of the state_topic must be the group's, a dot and one word, such as "
                             f"{member.options.group + '.state'!r}, so that no two groups share their state")
        self.topic = topic
        self.values: dict[bytes, bytes | None] = {}
        self.used: set[bytes] = set()  # the keys that the waiting results have read or set
        # The partition and offset at which each key was read. It stays in the partition where any producer has put it.
        self._places: dict[bytes, tuple[int, int]] = {}
        self._follower = StateFollower(member.connection, topic)
        self._outdated: VarveError | None = None  # why the waiting results must not commit
        self._next_check = 0.0
        self._connection = member.connection
        self._cache_bytes = cache_bytes
        self._bytes = 0
        self._topic_id = b""
        self._state_partitions = 0
        self._owning_topic: str = min(subscription.topics)
        self._owning_partitions = 0
        self._owned: dict[int, object] = {}  # Each ownership of a partition has an object of its own.
        self._unowned_since: float | None = None
        self._keys_in_call = MOST_KEYS

    async def open(self) -> None:
        """Checks the state topic. It must succeed before the first record."""
        if self._topic_id:
            return
        try:
            topic = (await self._connection.call("GetTopic", name=self.topic)).topic
        except NotFoundError as error:
            error.retryable = False
            error.details["advice"] = f"Create the state topic: varve topic create {self.topic} {_SETTINGS}"
            raise
        settings = {each.name: each.value for each in topic.settings}
        if (settings.get("cleanup.policy"), settings.get("key.index")) != ("compact", "true"):
            raise VarveError("INVALID_CONFIG", f"the state topic {self.topic!r} must be compacted and indexed; "
                                               f"run: varve topic alter {self.topic} {_SETTINGS}")
        self._topic_id, self._state_partitions = topic.id, topic.partition_count

    def follow(self, held: Mapping[TopicPartition, object]) -> None:
        """Takes the member's partitions, while no change waits for its commit."""
        owned = {key.partition: each for key, each in held.items() if key.topic == self._owning_topic}
        if owned.keys() != self._owned.keys() or any(each is not self._owned[key] for key, each in owned.items()):
            self._owned, self._unowned_since = owned, None
            self.clear()
        elif self._bytes > self._cache_bytes or self._outdated or self._follower.is_behind():
            self.clear()

    def clear(self) -> None:
        self.values.clear()
        self.used.clear()
        self._places.clear()
        self._follower.reset()
        self._bytes, self._outdated = 0, None

    def put(self, key: bytes, value: bytes | None) -> None:
        self._bytes += len(value or b"") - (
            len(self.values[key] or b"") if key in self.values else -len(key) - _VALUE_OVERHEAD)
        self.values[key] = value

    def partition_of(self, key: bytes) -> int:
        return self._places[key][0]

    def has(self, key: bytes) -> bool:
        return key in self.values and time.monotonic() < self._next_check

    async def check_before_commit(self, own: OwnRecords, changes: int) -> None:
        """Takes the transaction's durable records, of which `changes` are those of `set_state`.

        After an error the transaction must abort, and `clear` must follow every abort.
        """
        if self._outdated:
            raise self._outdated
        if self.used:
            await self._follower.catch_up(own, self.values, self._note_outside_write, _COMMIT_CHECK_SECONDS)
            self.used.clear()
        if sum(len(each) for ranges in own.values() for each in ranges) > changes:
            self.clear()  # The handler has sent records to the state topic.

    async def is_current(self, key: bytes) -> bool:
        """Returns False if a handler may have failed on an outdated value. The waiting results then cannot commit."""
        had_used = key in self.used
        self.used.add(key)
        try:
            await self._follower.catch_up({}, self.values, self._note_outside_write, _CALL_SECONDS)
        except BaseException as error:
            self._next_check = 0
            self._outdated = error if isinstance(error, VarveError) else StateConflictError("a check was interrupted")
            if self._outdated is not error or not self._outdated.retryable:
                raise
        if not had_used:
            self.used.discard(key)
        return not self._outdated

    def _note_outside_write(self, write: OutsideWrite) -> None:
        partition, offset = self._places[write.key]
        if write.partition == partition and write.offset <= offset:
            return
        # A write behind the transaction's records replaces its value, as if it came after the commit.
        if write.key in self.used and not (write.partition == partition and write.follows_own):
            raise StateConflictError(f"another writer has changed a key that the handler has used, at offset "
                                     f"{write.offset} of partition {write.partition} of the state topic {self.topic!r}")
        self._bytes -= len(write.key) + len(self.values.pop(write.key) or b"") + _VALUE_OVERHEAD
        del self._places[write.key]

    async def fetch(self, job: Job) -> None:
        """Caches the value of the job's record, and with the same call those of the records behind it.

        After a retryable error, the record must come again.
        """
        record = job.record
        if self._outdated:
            raise self._outdated.with_traceback(None)
        if time.monotonic() >= self._next_check:
            topic = (await self._connection.call("GetTopic", _CALL_SECONDS, name=self.topic)).topic
            check_topic_id(self.topic, self._topic_id, topic.id)
            self._state_partitions, self._next_check = topic.partition_count, time.monotonic() + _CHECK_SECONDS
        if record.key in self.values:
            return
        if not self._owning_partitions:
            reply = await self._connection.call("GetTopic", _CALL_SECONDS, name=self._owning_topic)
            self._owning_partitions = _first_partition_count(reply.topic)
        if (home := key_hash(record.key) % self._owning_partitions) not in self._owned:
            raise self._refusal_of_foreign_key(record, home)
        later = (each.record for each in itertools.islice(job.backlog.unfinished, MOST_KEYS))
        asked = self._choose_keys(itertools.chain([record], later))
        try:
            reply = await self._connection.call("ReadKeys", _CALL_SECONDS, topic=self.topic, allow_omitted=True,
                                                keys=list(asked.values()))
        except VarveError:
            self._keys_in_call = max(len(asked) // 2, 1)  # A slow disk may be unable to answer for so many in time.
            raise
        for each in reply.positions:
            check_topic_id(self.topic, self._topic_id, each.position.topic_id)
        self._follower.note_read(reply)
        answered = [(key, result) for key, result in zip(asked, reply.results, strict=True) if not result.omitted]
        count = self._state_partitions
        for key, result in answered:
            self.put(key, result.latest.record.value if result.HasField("latest") else None)
            found = getattr(result, answer) if (answer := result.WhichOneof("answer")) else None
            self._places[key] = (key_hash(key) % count, -1) if found is None else (found.partition, found.record.offset)
        self._keys_in_call = min(2 * (len(answered) if len(answered) < len(asked) else self._keys_in_call), MOST_KEYS)

    def _choose_keys(self, records: Iterable[AnyRecord]) -> dict[bytes, Any]:
        asked: dict[bytes, Any] = {}
        size, most = 0, min(self._keys_in_call, _MOST_SEARCHES // self._state_partitions)
        for record in filter(has_state_key, records):
            if len(asked) >= most or size >= REQUEST_BYTES:
                break
            if (key := record.key) in self.values or key in asked:
                continue
            if key_hash(key) % self._owning_partitions in self._owned:
                asked[key] = pb.KeyToRead(key=key)
                size += len(key)
        return asked

    def _refusal_of_foreign_key(self, record: AnyRecord, home: int) -> VarveError:
        self._unowned_since = self._unowned_since or time.monotonic()
        cause = (f"the state of {describe(record)} belongs to the member that holds partition {home} of topic "
                 f"{self._owning_topic!r}")
        if time.monotonic() - self._unowned_since < _OWNERSHIP_SECONDS:
            return UnavailableError("UNAVAILABLE", cause, retryable=True)
        return VarveError("INVALID_CONFIG", cause, details={
            "advice": "Several members can share state only if each record is in its key's partition (murmur2) of one "
                      "topic that has not grown. Run a single member, or copy the input to a new topic first."})
