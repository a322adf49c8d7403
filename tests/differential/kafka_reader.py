"""Reads record batches as Kafka's Java consumer does."""
import struct
from collections.abc import Iterator
from typing import Any

from kafka.record.default_records import DefaultRecordBatch

ABORT_MARKER_KEY = b"\0\0\0\0"


def batches(data: bytes) -> Iterator[tuple[int, Any]]:
    """The producer ID and the contents of each whole batch."""
    while len(data) >= 12 and len(data) >= (size := 12 + struct.unpack_from(">i", data, 8)[0]):
        yield struct.unpack_from(">q", data, 43)[0], DefaultRecordBatch(data[:size])
        data = data[size:]


def visible_records(partition: dict[str, Any], position: int) -> tuple[list[Any], int]:
    """Takes one partition of a Fetch response. Returns its records without markers and without the transactions that
    it lists as aborted, and the offset of the next Fetch. The first batch can have records below `position`."""
    listed = sorted((each["first_offset"], each["producer_id"]) for each in partition["aborted_transactions"] or [])
    aborted, records = set(), []
    for producer, batch in batches(partition["records"] or b""):
        position = max(position, batch.base_offset + batch.last_offset_delta + 1)
        while listed and listed[0][0] < position:
            aborted.add(listed.pop(0)[1])
        if batch.is_control_batch:
            if any(marker.key == ABORT_MARKER_KEY for marker in batch):
                aborted.discard(producer)
        elif not (batch.is_transactional and producer in aborted):
            records += list(batch)
    return records, position
