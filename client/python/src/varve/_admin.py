"""The client's methods for managing topics, queues and groups."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from . import _arguments
from ._connection import Connection
from ._offsets import LogPosition, look_up_with_epochs
from ._queue_values import decode_table, encode_table
from ._wire import pb
from .errors import AlreadyExistsError, NotFoundError

_DELIVERY_LIMIT = 20  # The brokers give the same to a quorum queue with a dead-letter exchange.


class TopicInfo(NamedTuple):
    name: str
    partitions: int
    replication: int


class QueueInfo(NamedTuple):
    name: str
    ready: int
    unacknowledged: int
    delayed: int
    consumers: int
    arguments: dict[str, Any]


class PartitionLag(NamedTuple):
    """`committed` is None before the first commit, and the lag while the partition's leader does not answer."""

    topic: str
    partition: int
    committed: int | None
    records: int | None
    seconds: float | None
    member: str | None


class PartitionOffsets(NamedTuple):
    """`start` is the first offset that retention has kept, and `end` the offset after the last readable record."""

    topic: str
    partition: int
    start: LogPosition
    end: LogPosition


class Admin:
    def __init__(self, connection: Connection, virtual_host: str) -> None:
        self._connection = connection
        self._virtual_host = _arguments.name("virtual_host", virtual_host)

    async def _list(self, method: str, field: str, **fields: Any) -> list[Any]:
        items: list[Any] = []
        token = None
        while True:
            reply = await self._connection.call(method, page_token=token, **fields)
            items.extend(getattr(reply, field))
            if not (token := reply.next_page_token):
                return items

    async def _delete(self, method: str, missing_ok: bool, **fields: Any) -> None:
        try:
            await self._connection.call(method, **fields)
        except NotFoundError as error:
            if not missing_ok and error.outcome == "NOT_APPLIED":  # Otherwise an earlier attempt may have deleted it.
                raise

    def _queue(self, name: str) -> dict[str, Any]:
        return {"queue": _arguments.name("queue", name), "virtual_host": self._virtual_host}

    async def create_topic(self, name: str, partitions: int = 1, *, replication: int | None = None,
                           settings: Mapping[str, str | int] | None = None, exist_ok: bool = False) -> None:
        """Returns when every partition has a leader. With `exist_ok`, an existing topic is left as it is."""
        try:
            await self._connection.call(
                "CreateTopic", name=_arguments.name("topic", name),
                partitions=_arguments.integer("partitions", partitions, 1),
                replication_factor=0 if replication is None else _arguments.integer("replication", replication, 1),
                settings=[{"name": key, "value": str(value).lower() if isinstance(value, bool) else str(value)}
                          for key, value in (settings or {}).items()])
        except AlreadyExistsError:
            if not exist_ok:
                raise

    async def list_topics(self) -> list[TopicInfo]:
        """Returns the topics in order of name."""
        return [TopicInfo(each.name, each.partition_count, each.replication_factor)
                for each in await self._list("ListTopics", "topics")]

    async def topic_settings(self, name: str) -> dict[str, str]:
        """Returns all settings of a topic, its defaults included."""
        reply = await self._connection.call("GetTopic", name=_arguments.name("topic", name))
        return {setting.name: setting.value for setting in reply.topic.settings}

    async def offsets(self, topic: str, *, read_uncommitted: bool = False) -> list[PartitionOffsets]:
        """Returns the bounds of each partition. Without `read_uncommitted`, it ends at its oldest open transaction."""
        reply = await self._connection.call("GetTopic", name=_arguments.name("topic", topic))
        numbers = range(reply.topic.partition_count)

        async def whole(position: Any) -> list[LogPosition]:
            found = await look_up_with_epochs(self._connection, topic, dict.fromkeys(numbers, position),
                                              read_uncommitted)
            return [LogPosition(found[number], found[number].leader_epoch, reply.topic.id) for number in numbers]

        starts, ends = await whole(pb.Position(start=True)), await whole(pb.Position(end=True))
        return [PartitionOffsets(topic, number, starts[number], ends[number]) for number in numbers]

    async def delete_topic(self, name: str, *, missing_ok: bool = False) -> None:
        """Deletes a topic with its records."""
        await self._delete("DeleteTopic", missing_ok, name=_arguments.name("topic", name))

    async def create_queue(self, name: str, *, delivery_limit: int | None = None, backoff: float | None = None,
                           dead_letter_queue: str | None = None, dedup_window: float | None = None,
                           arguments: Mapping[str, Any] | None = None) -> None:
        """Creates a queue unless an equivalent one exists, and its dead-letter queue if that is missing."""
        if dead_letter_queue is not None and delivery_limit is None and "x-delivery-limit" not in (arguments or {}):
            delivery_limit = _DELIVERY_LIMIT
        options = {
            "x-delivery-limit": delivery_limit,
            "x-varve-backoff-ms": _arguments.milliseconds("backoff", backoff),
            "x-varve-dedup-ms": _arguments.milliseconds("dedup_window", dedup_window),
            "x-dead-letter-exchange": None if dead_letter_queue is None else "",
            "x-dead-letter-routing-key": dead_letter_queue,
        }
        table = encode_table({key: value for key, value in options.items() if value is not None})
        if twice := table.keys() & (arguments or {}).keys():
            raise ValueError(f"{min(twice)} is given both in arguments and by an option")
        request = {"arguments": table | encode_table(arguments or {}), **self._queue(name)}
        if dead_letter_queue == name:
            raise ValueError(f"queue {name!r} cannot be its own dead-letter queue")
        if dead_letter_queue is not None:  # It comes first, so that no dead letter lacks its target.
            await self._connection.call("CreateQueue", validate_only=True, **request)
            try:
                await self._connection.call("DescribeQueue", **self._queue(dead_letter_queue))
            except NotFoundError:
                await self._connection.call("CreateQueue", **self._queue(dead_letter_queue))
        await self._connection.call("CreateQueue", **request)

    async def list_queues(self) -> list[QueueInfo]:
        """Returns the queues of the client's virtual host in order of name."""
        return [QueueInfo(each.name, each.statistics.ready, each.statistics.unacknowledged, each.statistics.delayed,
                          each.statistics.consumers, decode_table(each.arguments))
                for each in await self._list("ListQueues", "queues", virtual_host=self._virtual_host)]

    async def delete_queue(self, name: str, *, missing_ok: bool = False) -> None:
        """Deletes a queue with its messages."""
        await self._delete("DeleteQueue", missing_ok, **self._queue(name))

    async def lag(self, group: str) -> list[PartitionLag]:
        """Returns how far a group is behind in each partition that it holds or has committed."""
        reply = await self._connection.call("DescribeGroup", group=_arguments.name("group", group))
        lags = [PartitionLag(each.committed.topic, each.committed.partition,
                             each.committed.offset if each.committed.offset >= 0 else None,
                             each.lag_records if each.HasField("lag_records") else None,
                             each.lag_ms / 1000 if each.HasField("lag_ms") else None, each.member or None)
                for each in reply.partitions]
        return sorted(lags, key=lambda each: (each.topic, each.partition))
