"""Runs a worker: `serve` for a program of its own, and `Worker` inside an asyncio program."""

import asyncio
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Self, Unpack, cast

from ._check.checked_program import CHECK_VARIABLE, check_instead_of_serving
from ._code_check import texts_of_refusals
from ._hooks import workflow_hooks
from ._wire.settings import ConnectionOptions
from ._wire.socket_transport import SocketTransport
from ._worker.dispatcher import Dispatcher
from ._worker.options import WorkerOptions
from ._workflows.tasks.cache import ExecutionCache
from .errors import ClosedError

start_observers: list[Callable[[str, str], None]] = []
"""They get the service and the release of each worker that has started."""


class ServeOptions(ConnectionOptions, WorkerOptions, total=False):
    """The options of `serve` and `Worker`."""


class Worker:
    """Runs handlers on the program's event loop, and reconnects by itself. It does not handle signals.

    Args:
        service: The name of the service.
        kinds: Its actors, workflows and activities.
        **options: See `ConnectionOptions` and `WorkerOptions`.

    Example:
        async with posthorn.Worker("shop", [Stock, order]) as worker:
            await worker.wait_closed()
    """

    def __init__(self, service: str, kinds: Iterable[object], **options: Unpack[ServeOptions]) -> None:
        own = dict(options)
        connection = {name: own.pop(name) for name in options if name in ConnectionOptions.__annotations__}
        self._connection = cast(ConnectionOptions, connection)
        self._dispatcher = Dispatcher(service, kinds, SocketTransport(self._connection), cast(WorkerOptions, own))

    @property
    def release(self) -> str:
        """The name of this version of the code."""
        return self._dispatcher.service.release

    @property
    def cached_runs(self) -> int:
        """The number of waiting runs that are in memory now."""
        return self._dispatcher.shared(ExecutionCache).runs

    @property
    def cached_bytes(self) -> int:
        """The size of their histories."""
        return self._dispatcher.shared(ExecutionCache).size

    async def start(self) -> None:
        """Returns when a node has accepted the service.

        Raises:
            TypeError: The code of a kind is certainly wrong.
            RefusedError: The node did not accept the login or the service.
            UnavailableError: No node answered within `connect_timeout`.
        """
        if os.environ.get(CHECK_VARIABLE):
            service = self._dispatcher.service
            workflow_hooks.set(self._dispatcher.settings.hooks)
            await check_instead_of_serving(service.name, service.kinds.values(), self._connection)
        if refusals := texts_of_refusals(self._dispatcher.service.kinds.values()):
            raise TypeError("\n".join(refusals))
        try:
            await self._dispatcher.start()
        except asyncio.CancelledError:
            await self.close()
            raise
        for observe in start_observers:
            observe(self._dispatcher.service.name, self.release)

    async def close(self) -> None:
        """Takes no new work, waits up to `drain_timeout` for running handlers, and disconnects."""
        await self._dispatcher.close()

    async def wait_closed(self) -> None:
        """Returns after `close`.

        Raises:
            RefusedError: A node has refused the worker after its start, as after a revoked permission.
        """
        await self._dispatcher.wait_closed()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


def serve(service: str, kinds: Iterable[object], **options: Unpack[ServeOptions]) -> None:
    """Runs a `Worker` until SIGTERM or SIGINT, and returns when it has drained. A second signal ends the process.

    If the program has its own handler for that signal, `serve` calls it after the drain.

    Args:
        service: The name of the service.
        kinds: Its actors, workflows and activities.
        **options: See `ConnectionOptions` and `WorkerOptions`.

    Raises:
        TypeError: The code of a kind is certainly wrong.
        RefusedError: The node did not accept the login or the service.
        UnavailableError: No node answered within `connect_timeout`.

    Example:
        posthorn.serve("shop", [Stock, order])
    """
    if asyncio._get_running_loop() is not None:
        raise RuntimeError("serve() blocks: in an asyncio program, use 'async with posthorn.Worker(...)'")
    for number in asyncio.run(_serve(Worker(service, kinds, **options))):
        # The program's handler may end the process, or close what the steps use.
        if callable(handler := signal.getsignal(number)) and handler is not signal.default_int_handler:
            handler(number, sys._getframe())


async def _serve(worker: Worker) -> list[int]:
    """Returns the signal that has stopped the worker, if there was one."""
    with _on_first_signal(worker._dispatcher.begin_closing) as received, suppress(ClosedError):
        await worker.start()
        await worker.wait_closed()
    return received


@contextmanager
def _on_first_signal(callback: Callable[[], None]) -> Iterator[list[int]]:
    received: list[int] = []
    loop = asyncio.get_running_loop()
    numbers = (signal.SIGTERM, signal.SIGINT) if threading.current_thread() is threading.main_thread() else ()
    previous = {number: signal.getsignal(number) or signal.SIG_DFL for number in numbers}

    def restore() -> None:
        while previous:
            signal.signal(*previous.popitem())

    def on_signal(first: int, _frame: object) -> None:
        received.append(first)
        for number in numbers:
            signal.signal(number, signal.SIG_DFL)
        loop.call_soon_threadsafe(callback)

    # A child of `multiprocessing` must still end at `terminate`.
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=restore)
    with ExitStack() as stack:
        stack.callback(restore)
        for number in numbers:
            # The loop's handler wakes it even if another thread gets the signal. Ours also runs while it is blocked.
            # In Python 3.11, the loop's handler also runs for the signals of forked children, so it must do nothing.
            with suppress(NotImplementedError):
                loop.add_signal_handler(number, lambda: None)
                stack.callback(loop.remove_signal_handler, number)
            signal.signal(number, on_signal)
        yield received
