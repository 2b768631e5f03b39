"""The future of a function that runs beside the test."""

from collections.abc import Callable
from concurrent.futures import Future
from typing import TypeVar

from .._duration import milliseconds
from ._simulation import Simulation

T = TypeVar("T")


class OpenCall(Future[T]):
    """Waiting for it runs the simulation. A timeout is in virtual seconds."""

    def __init__(self, simulation: Simulation, function: Callable[[], T]) -> None:
        super().__init__()
        self._simulation = simulation
        self.set_running_or_notify_cancel()
        simulation.run_now(lambda: simulation.lockstep.start_thread(lambda: self._run(function)))

    def result(self, timeout: float | None = None) -> T:
        self.exception(timeout)
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        if not self.done():
            self._simulation.block_for(self, milliseconds(timeout))
        return super().exception(0)

    def _run(self, function: Callable[[], T]) -> None:
        try:
            self.set_result(function())
        except BaseException as error:
            self.set_exception(error)
