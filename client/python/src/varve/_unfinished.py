"""The records of one partition that a consumer has returned, and that the program has not named as finished."""

import bisect
import operator
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from ._records import AnyRecord

# Each hole in the offsets starts a span. Beyond this number a span includes the holes, which bounds the memory of a
# program that names nothing. A commit may then wait at such a hole until the whole span is finished.
_MOST_EXACT_SPANS = 5000
_stop_of = operator.attrgetter("stop")


@dataclass(slots=True)
class _Span:
    """The offsets from `first` to before `stop`, of which `count` have an unfinished record."""

    first: int
    stop: int
    count: int
    end: Any
    record_type: type
    named: set[int] | None = None  # the finished offsets above `first`

    def finish(self, offset: int) -> None:
        if offset == self.first:
            self.count -= 1
            self.advance(offset + 1)
        elif offset > self.first:
            if self.named is None:
                self.named = set()
            if offset not in self.named:
                self.named.add(offset)
                self.count -= 1

    def advance(self, first: int) -> None:
        while self.named and first in self.named:
            self.named.remove(first)
            first += 1
        self.first = first

    def narrow(self, first: int, stop: int) -> None:
        self.stop = min(self.stop, stop)
        self.named = {each for each in self.named or () if first <= each < stop}
        self.advance(max(self.first, first))
        self.count = max(min(self.count, self.stop - self.first - len(self.named)), 0)


class Unfinished:
    """The caller holds the member's lock. It keeps offsets but no records, and nothing of a span that is finished."""

    def __init__(self) -> None:
        self._spans: list[_Span] = []  # in the order of their offsets
        self._since = 0.0
        self._highest_named = -1

    def __bool__(self) -> bool:
        return bool(self._spans)

    def first(self) -> tuple[int, Any] | None:
        """Returns the position of the first unfinished record."""
        return (self._spans[0].first, self._spans[0].end) if self._spans else None

    def holds_back_finished(self) -> bool:
        """Returns whether a finished record lies behind the first unfinished one."""
        return bool(self._spans) and self._highest_named > self._spans[0].first

    def seconds_held(self) -> float:
        """Returns for how long the first unfinished record has been the first."""
        return time.monotonic() - self._since if self._spans else 0

    def add(self, records: Sequence[AnyRecord], end: Any) -> None:
        """Takes records of one reply, in order."""
        first, stop = records[0].offset, records[-1].offset + 1
        if self._spans and first < self._spans[-1].stop:
            self.forget_from(first)
        if stop - first == len(records):
            self._add(first, stop, end, type(records[0]))
        else:
            for record in records:
                self._add(record.offset, record.offset + 1, end, type(record))

    def _add(self, first: int, stop: int, end: Any, record_type: type) -> None:
        spans = self._spans
        if not spans:
            self._since = time.monotonic()
        elif (not (last := spans[-1]).named and (last.stop == first or len(spans) >= _MOST_EXACT_SPANS)
              and last.record_type is record_type and last.end.leader_epoch == end.leader_epoch):
            last.stop = stop
            last.count += stop - first
            return
        spans.append(_Span(first, stop, stop - first, end, record_type))

    def finish(self, records: Iterable[AnyRecord]) -> bool:
        """Returns whether the first unfinished record was among them."""
        spans, moved = self._spans, False
        for record in records:
            if not spans:
                break
            offset = record.offset
            index = 0 if offset < spans[0].stop else bisect.bisect_right(spans, offset, key=_stop_of)
            if index < len(spans) and type(record) is (span := spans[index]).record_type:
                first = span.first
                span.finish(offset)
                if offset > self._highest_named:
                    self._highest_named = offset
                if span.count <= 0:
                    del spans[index]
                if index == 0 and (span.first != first or span.count <= 0):
                    moved = True
        if moved:
            self._since = time.monotonic()
        return moved

    def finish_before(self, offset: int) -> bool:
        """Returns whether there was an unfinished record below the offset."""
        spans = self._spans
        if not spans or spans[0].first >= offset:
            return False
        del spans[:bisect.bisect_right(spans, offset, key=_stop_of)]
        if spans:
            spans[0].narrow(offset, spans[0].stop)
            if not spans[0].count:
                del spans[0]
        self._since = time.monotonic()
        return True

    def forget_from(self, offset: int) -> None:
        """Drops the records that the log has lost, whose offsets other records will get."""
        spans, self._highest_named = self._spans, min(self._highest_named, offset - 1)
        while spans and spans[-1].stop > offset:
            spans[-1].narrow(0, offset)
            if not spans[-1].count:
                del spans[-1]

    def clear(self) -> None:
        self._spans.clear()
        self._highest_named = -1
