"""The time of a test, and the timers of its side of the pipe."""

import heapq
import itertools
import math
from collections.abc import Callable


class VirtualClock:
    """Counts milliseconds since 1970. Timers of the same time keep their order."""

    def __init__(self) -> None:
        self.now = 0
        self._numbers = itertools.count()
        self._times: list[tuple[int, int]] = []
        self._actions: dict[int, Callable[[], object]] = {}

    def after(self, delay: float, action: Callable[[], object]) -> Callable[[], object]:
        """Returns the function that cancels the timer."""
        number = next(self._numbers)
        heapq.heappush(self._times, (self.now + math.ceil(delay), number))
        self._actions[number] = action
        return lambda: self._actions.pop(number, None)

    def next_due(self) -> float:
        while self._times and self._times[0][1] not in self._actions:
            heapq.heappop(self._times)
        return self._times[0][0] if self._times else math.inf

    def take_due(self) -> Callable[[], object] | None:
        return self._actions.pop(self._times[0][1]) if self.next_due() <= self.now else None
