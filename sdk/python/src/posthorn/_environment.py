"""The time, random values and threads of workers and clients. A test node replaces them, so that a seed repeats."""

import asyncio
import decimal
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor, Future
from dataclasses import dataclass
from random import SystemRandom
from typing import Any
from uuid import UUID, uuid4


@dataclass(frozen=True)
class Environment:
    is_real_time: bool
    now: Callable[[], float]
    """Returns a monotonic time in milliseconds."""
    random: Callable[[], float]
    uuid: Callable[[], UUID]
    executor: Executor | None = None
    """Runs `def` handlers in place of the worker's own threads."""
    wait: Callable[[Future[Any]], Any] = Future.result
    """Blocks the thread of a handler until the event loop has ended the future."""
    wait_for: Callable[[Future[None]], Awaitable[None]] = asyncio.wrap_future
    """Lets other tasks run and time pass while a task on the event loop waits for the future."""
    decimal_context: Callable[[], decimal.Context] = decimal.getcontext
    """Returns the program's context. Each handler gets a copy, so that its changes do not reach the others."""


REAL_ENVIRONMENT = Environment(True, lambda: time.monotonic() * 1000, SystemRandom().random, uuid4)
