"""The time, the random values and the threads of a test's workers and client."""

import decimal
from collections.abc import Callable
from concurrent.futures import Executor, Future
from functools import partial
from random import Random
from typing import Any, TypeVar
from uuid import UUID

from .._environment import Environment
from ._open_call import OpenCall
from ._simulation import Simulation

T = TypeVar("T")


class _LockstepExecutor(Executor):
    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        return OpenCall(self._simulation, partial(function, *args, **kwargs))


def simulated_environment(simulation: Simulation, seed: int) -> Environment:
    random, lockstep = Random(seed), simulation.lockstep
    decimal_context = decimal.getcontext()
    return Environment(
        is_real_time=False,
        now=lambda: simulation.clock.now,
        random=random.random,
        uuid=lambda: UUID(int=random.getrandbits(128), version=4),
        executor=_LockstepExecutor(simulation),
        wait=lambda future: lockstep.block(future) if lockstep.is_in_thread() else future.result(),
        wait_for=simulation.wait,
        decimal_context=lambda: decimal_context,
    )
