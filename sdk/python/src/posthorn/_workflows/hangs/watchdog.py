"""Notices workflow code that does not yield, and interrupts it."""

from __future__ import annotations

import os
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Protocol

from ..._worker.task import logger
from .interrupts import Interrupted, new_interrupter

EXIT_STATUS = 70

_TICK_SECONDS = 0.05
_LATENESS_SECONDS_MAX = 0.02
_IDLE_TICKS_MAX = 40
_GRACE_SECONDS = 5.0
_DEBUGGERS = ("bdb", "pdb", "debugpy", "pydevd", "_pydevd")


class Watched(Protocol):
    """The watchdog's thread uses this only while the code runs."""

    name: str
    hang: str | None
    """The watchdog sets this to the result of `describe_hang` before it interrupts the code."""

    @property
    def hang_seconds(self) -> float: ...

    @property
    def may_exit(self) -> bool: ...

    def describe_hang(self, frame: FrameType) -> str: ...


class _Section:
    """One call of watched code. Only the watchdog's thread changes it."""

    charged = 0.0
    interrupts = 0
    is_debugged = False
    is_reported = False

    def __init__(self, watched: Watched) -> None:
        self.watched = watched
        self.tracer = sys.gettrace()


class Watchdog:
    """Watches one thread. Its own thread samples which code runs there, and ends when none has run for a while."""

    def __init__(self) -> None:
        self.interrupter = new_interrupter()
        # Under gevent, threads are greenlets, and none runs beside code that does not yield.
        self._can_watch = self.interrupter.thread in sys._current_frames()
        self._current: _Section | None = None
        self._was_used = False
        self.after_fork()

    def after_fork(self) -> None:
        self._lock = threading.Lock()
        self._is_sampling = False

    def watch(self, watched: Watched, code: Callable[[], object]) -> None:
        """Calls `code`, and interrupts it if it hangs. `Interrupted` never leaves this function."""
        section = _Section(watched)
        self.interrupter.begin()
        try:
            try:
                self._current, self._was_used = section, True
                if not self._is_sampling:
                    self._start_sampling()
                code()
            finally:
                self._current = None
                if section.interrupts:
                    with self._lock:
                        self.interrupter.settle()
        except Interrupted:
            self.interrupter.settle()
        finally:
            self.interrupter.end()

    def _start_sampling(self) -> None:
        with self._lock:
            if self._is_sampling or not self._can_watch:
                return
            thread = threading.Thread(target=self._sample, args=[_cpu_clock()], name="posthorn-watchdog", daemon=True)
            # If the process has too many threads, the next call tries again.
            with suppress(RuntimeError):
                thread.start()
                self._is_sampling = True

    def _sample(self, cpu_clock: Callable[[], float]) -> None:
        idle_ticks = 0
        while idle_ticks < _IDLE_TICKS_MAX or not self._stop_sampling():
            section, self._was_used = self._current, False
            # The clock of a thread fails after the thread has ended.
            with suppress(OSError):
                started_at, cpu_before = time.monotonic(), cpu_clock() if section else 0
                time.sleep(_TICK_SECONDS)
                if section and section is self._current:
                    section.charged += time_to_charge(time.monotonic() - started_at, cpu_clock() - cpu_before)
                    self._check(section)
            idle_ticks = 0 if section or self._was_used else idle_ticks + 1

    def _stop_sampling(self) -> bool:
        with self._lock:
            # `watch` sets `_current` before it reads this flag, so one of the two threads sees the other's change.
            self._is_sampling = False
            self._is_sampling = self._current is not None
            return not self._is_sampling

    def _check(self, section: _Section) -> None:
        watched = section.watched
        hang = watched.hang
        if not section.interrupts:
            if section.is_debugged or section.charged < watched.hang_seconds:
                return
            frame = sys._current_frames().get(self.interrupter.thread)
            if frame is None or _is_debugged(section.tracer, frame):
                section.is_debugged = True
                return
            section.charged, hang = 0, watched.describe_hang(frame)
        with self._lock:
            # `watch` reads this count after it has cleared `_current`, and then waits for the lock.
            section.interrupts += 1
            if section is not self._current:
                return
            watched.hang = hang
            self.interrupter.interrupt(is_repeated=section.interrupts > 1)
        if section.charged >= _GRACE_SECONDS and not section.is_reported:
            section.is_reported = True
            _give_up(watched)


def time_to_charge(elapsed: float, cpu_time: float) -> float:
    """Returns how much of one tick counts against code whose thread has used `cpu_time` in it.

    A tick that ends on time shows that the GIL and a CPU core were available, so the code has computed or blocked.
    After a late one, the process was paused or starved, or threads have competed for the GIL. Then the code is charged
    in full only if it has had a quarter of the time. Waiting for the GIL costs less than a hundredth.
    """
    if elapsed <= _TICK_SECONDS + _LATENESS_SECONDS_MAX:
        return elapsed
    return min(elapsed, 4 * cpu_time) if cpu_time > elapsed / 100 else 0


def _cpu_clock() -> Callable[[], float]:
    """Returns a clock of the calling thread's CPU time that other threads can read, or else that of the process."""
    if not hasattr(time, "pthread_getcpuclockid"):
        return time.process_time
    clock = time.pthread_getcpuclockid(threading.get_ident())
    return lambda: time.clock_gettime(clock)


def _is_debugged(tracer: object, innermost: FrameType) -> bool:
    frames = [frame for frame, _ in traceback.walk_stack(innermost)]
    monitoring = getattr(sys, "monitoring", None)
    return (
        any(_is_debugger(one) for one in (tracer, *(frame.f_trace for frame in frames)))
        or any(str(frame.f_globals.get("__name__")).startswith(_DEBUGGERS) and _is_inner(frame) for frame in frames)
        or (monitoring is not None and monitoring.get_tool(monitoring.DEBUGGER_ID) is not None)
    )


def _is_inner(frame: FrameType) -> bool:
    """Returns false for the frames of a debugger that has only started the program."""
    return any(outer.f_code is Watchdog.watch.__code__ for outer, _ in traceback.walk_stack(frame))


def _is_debugger(tracer: object) -> bool:
    return tracer is not None and not type(getattr(tracer, "__self__", tracer)).__module__.startswith("coverage")


def _give_up(watched: Watched) -> None:
    text = "%s: workflow code cannot be interrupted, so the worker %s: %s"
    outcome = f"exits with status {EXIT_STATUS}" if watched.may_exit else "is blocked until the code returns"
    # The code may hang in a log handler, and hold its lock.
    log = threading.Thread(target=logger.critical, args=[text, watched.name, outcome, watched.hang], daemon=True)
    with suppress(RuntimeError):
        log.start()
        log.join(_GRACE_SECONDS)
    if watched.may_exit:
        os._exit(EXIT_STATUS)


_of_thread = threading.local()


def thread_watchdog() -> Watchdog:
    """Returns the watchdog of the calling thread."""
    try:
        watchdog: Watchdog = _of_thread.watchdog
    except AttributeError:
        watchdog = _of_thread.watchdog = Watchdog()
    return watchdog


def _after_fork() -> None:
    if hasattr(_of_thread, "watchdog"):
        thread_watchdog().after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
