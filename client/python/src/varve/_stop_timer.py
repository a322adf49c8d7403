"""Divides the `stop_timeout` of a loop among the steps of its stop."""

import math
import time

from ._member import Member

_LONGEST_STEP = 2.0
_SHORTEST_WAIT = 1.0
_LONGEST_COMMIT = 5.0


class StopTimer:
    """The time runs from the first call that finds the member stopped. Any thread may use it.

    Handlers start until two steps before its end. The first step is for the records that they have sent, and the
    second for the last commit.
    """

    def __init__(self, member: Member) -> None:
        self.timeout = math.inf
        self._member = member
        self._end = math.inf

    def _before_end(self, steps: float) -> float:
        if self._member.stopped and self._end == math.inf:
            self._end = time.monotonic() + self.timeout
        return self._end - steps * min(self.timeout / 4, _LONGEST_STEP)

    def end_of_handling(self) -> float:
        return self._before_end(2)

    def ends_sends(self) -> bool:
        return time.monotonic() >= self._before_end(1)

    def seconds_for_sends(self) -> float:
        """If a slow handler has used up the time, a longer wait can still save its work."""
        now = time.monotonic()
        return _LONGEST_STEP if now >= self._before_end(0) else max(self._before_end(1) - now, _SHORTEST_WAIT)

    def seconds_for_commit(self) -> float:
        left = self._before_end(0.1) - time.monotonic()
        if left == math.inf:
            return left
        return _LONGEST_COMMIT if left <= 0 else min(max(left, _SHORTEST_WAIT), _LONGEST_COMMIT)
