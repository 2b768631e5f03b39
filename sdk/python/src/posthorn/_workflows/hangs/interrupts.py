"""Raises an exception in a thread that does not yield."""

from __future__ import annotations

import signal
import sys
import threading
import traceback
from contextlib import suppress
from types import FrameType
from typing import Any

from ..._source_lines import is_user_file

_PULSE_CPU_SECONDS = 0.1
_LOCK_FUNCTIONS = ("acquire", "release", "_acquireLock", "_releaseLock")


class Interrupted(BaseException):
    """Unwinds workflow code that has not yielded in time."""


class Interrupter:
    """Interrupts the thread that has created it. This form reaches only Python code, and no blocking call."""

    def __init__(self) -> None:
        self.thread = threading.get_ident()

    def begin(self) -> None:
        """The thread calls this before code that may hang, and `end` afterwards. Such pairs may be nested."""

    def end(self) -> None:
        pass

    def interrupt(self, is_repeated: bool) -> None:
        """Another thread calls this."""
        # Some builds of Python have no `ctypes`.
        with suppress(ImportError, AttributeError):
            import ctypes

            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(self.thread), ctypes.py_object(Interrupted))

    def settle(self) -> None:
        """The thread calls this after the last `interrupt`. A pending exception is raised here or never."""


class _SignalInterrupter(Interrupter):
    """Interrupts the main thread, also in a blocking call."""

    def __init__(self) -> None:
        super().__init__()
        self._depth = 0
        self._is_due = self._is_repeated = False
        self._replaced_tracers: list[Any] = []
        signal.signal(signal.SIGVTALRM, self._on_signal)

    def begin(self) -> None:
        # A regular expression holds the GIL, but runs signal handlers. Each of them lets the other threads run.
        if self._depth == 0:
            signal.setitimer(signal.ITIMER_VIRTUAL, _PULSE_CPU_SECONDS, _PULSE_CPU_SECONDS)
        self._depth += 1

    def end(self) -> None:
        self._depth -= 1
        if self._depth == 0:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)

    def interrupt(self, is_repeated: bool) -> None:
        self._is_due, self._is_repeated = True, is_repeated
        signal.pthread_kill(self.thread, signal.SIGVTALRM)

    def settle(self) -> None:
        self._is_due = False
        while self._replaced_tracers:
            sys.settrace(self._replaced_tracers.pop())

    def _on_signal(self, _: int, frame: FrameType | None) -> None:
        if self._is_due and frame is not None and not _would_leak_log_lock(frame):
            self._is_due = False
            if self._is_repeated:
                self._raise_again_at_next_line(frame)
            raise Interrupted

    def _raise_again_at_next_line(self, innermost: FrameType) -> None:
        """Gets past a bare `except` in a loop, by raising the exception inside that handler too."""
        self._replaced_tracers.append(sys.gettrace())
        for frame, _ in traceback.walk_stack(innermost):
            if frame.f_globals.get("__package__") == __package__ and frame.f_code.co_name == "watch":
                break
            if is_user_file(frame.f_code.co_filename) and _top_package(frame) not in sys.stdlib_module_names:
                frame.f_trace = _raise_at_line
        sys.settrace(_trace_nothing)


def _would_leak_log_lock(frame: FrameType) -> bool:
    """Before Python 3.13, `logging` takes its locks without `with`. The next interruption comes at another line."""
    return _top_package(frame) == "logging" and frame.f_code.co_name.startswith(_LOCK_FUNCTIONS)


def _top_package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def _raise_at_line(_: FrameType, event: str, __: object) -> Any:
    if event == "line":
        raise Interrupted
    return _raise_at_line


def _trace_nothing(*_: object) -> None:
    pass


def new_interrupter() -> Interrupter:
    """Uses SIGVTALRM in the main thread, unless the program has a handler for it. Ours stays until the process ends."""
    is_main = threading.current_thread() is threading.main_thread()
    if is_main and hasattr(signal, "SIGVTALRM") and signal.getsignal(signal.SIGVTALRM) is signal.SIG_DFL:
        # A subinterpreter cannot handle signals.
        with suppress(ValueError):
            return _SignalInterrupter()
    return Interrupter()
