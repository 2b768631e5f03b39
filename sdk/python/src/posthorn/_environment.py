"""The time and the random values of workers and clients. A test node replaces them, so that a seed repeats."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from random import SystemRandom
from uuid import UUID, uuid4


@dataclass(frozen=True)
class Environment:
    is_real_time: bool
    now: Callable[[], float]
    """Returns a monotonic time in milliseconds."""
    random: Callable[[], float]
    uuid: Callable[[], UUID]


REAL_ENVIRONMENT = Environment(True, lambda: time.monotonic() * 1000, SystemRandom().random, uuid4)
