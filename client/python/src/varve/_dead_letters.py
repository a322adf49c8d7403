"""The headers of a dead letter, and the record that its copy in a redrive topic stands for.

libvarve reads and writes the same headers. docs/internals/groups.md describes them.
"""

import re

from ._records import AnyRecord, Record, TopicPartition

_ORIGIN = ("varve-topic", "varve-partition", "varve-offset", "varve-timestamp-ms")
_SOURCE = "varve-source"
_REDRIVEN = "varve-redriven"
_ERROR_CHARACTERS = 1000
_REDRIVE_PREFIX = "__redrive."
_REDRIVE_TOPIC = re.compile(r"__redrive\.[0-9a-f]{16}\.(.+)")
_PLACE = re.compile(rb"\S+ (\d{1,10}) (\d{1,19}) (-?\d{1,19})")


def dead_letter_headers(record: AnyRecord, group: str, error: Exception) -> list[tuple[str, bytes | None]]:
    """A record that already has an origin keeps it."""
    place = (record.topic, record.partition, record.offset, record.timestamp_ms)
    has_origin = {name for name, value in record.headers if value is not None}.issuperset(_ORIGIN)
    own: dict[str, object] = dict(zip(_ORIGIN, place, strict=True))
    if has_origin:
        own = {_SOURCE: " ".join(map(str, place))}
    own |= {"varve-error": repr(error)[:_ERROR_CHARACTERS], "varve-group": group}
    headers = [each for each in record.headers if each[0] not in own and each[0] not in (_SOURCE, _REDRIVEN)]
    return headers + [(name, str(value).encode(errors="replace")) for name, value in own.items()]


def _source_topic(topic: str) -> str | None:
    match = _REDRIVE_TOPIC.fullmatch(topic) if topic.startswith(_REDRIVE_PREFIX) else None
    return match[1] if match else None


def is_redrive_topic(topic: str) -> bool:
    return topic.startswith(_REDRIVE_PREFIX) and _source_topic(topic) is not None


def source_of_redrive(key: TopicPartition) -> TopicPartition | None:
    """For a partition of a redrive topic, returns the partition whose dead letters it has."""
    topic = _source_topic(key.topic)
    return TopicPartition(topic, key.partition) if topic else None


def original(record: AnyRecord) -> AnyRecord:
    """Turns the copy of a dead letter into the record that had failed. Any other record stays as it is."""
    if not record.headers or not (topic := _source_topic(record.topic)):
        return record
    name, value = record.headers[-1]
    if name != _SOURCE or not (place := _PLACE.fullmatch(value or b"")):
        return record
    partition, offset, timestamp_ms = map(int, place.groups())
    return Record(topic, partition, offset, record.key, record.value, timestamp_ms, record.headers[:-1])
