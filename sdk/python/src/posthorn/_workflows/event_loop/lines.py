"""Finds the lines at which workflow code runs or waits."""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Iterable
from types import FrameType
from typing import Any

from ..._source_lines import is_user_file
from ..hangs.watchdog import Watchdog
from .loop import WorkflowLoop

_LIBRARIES = (os.path.dirname(traceback.__file__) + os.sep, "site-packages", "dist-packages", "<frozen ")
_LINES_MAX = 5


def running_line(module: str, innermost: FrameType | None = None) -> str | None:
    """`innermost` is the running frame if the code runs in another thread."""
    frames = []
    for frame, line in traceback.walk_stack(innermost or sys._getframe()):
        if frame.f_code is Watchdog.watch.__code__:
            break
        frames.append((frame, line))
    return _first_line(frames, module)


def calling_line() -> str | None:
    """Is a cheap form of `running_line`, for every step. It does not skip libraries."""
    frame: FrameType | None = sys._getframe(3)
    while frame is not None and frame.f_code is not Watchdog.watch.__code__:
        if is_user_file(path := frame.f_code.co_filename):
            return f"{path}:{frame.f_lineno}"
        frame = frame.f_back
    return None


def raising_line(error: BaseException, module: str) -> str | None:
    return _first_line(reversed([*traceback.walk_tb(error.__traceback__)]), module)


def waiting_lines(loop: WorkflowLoop, module: str) -> str:
    lines = (_first_line(reversed(awaiting_frames(task.get_coro())), module) for task in list(loop.tasks))
    return "\n    at ".join(list(dict.fromkeys(filter(None, lines)))[-_LINES_MAX:])


def awaiting_frames(coroutine: Any) -> list[tuple[FrameType, int]]:
    frames = []
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append((frame, frame.f_lineno))
        coroutine = coroutine.cr_await
    return frames


def _first_line(frames: Iterable[tuple[FrameType, int]], module: str) -> str | None:
    """Skips libraries, except for the package of the workflow's `module`."""
    for frame, line in frames:
        path = frame.f_code.co_filename
        is_same_package = str(frame.f_globals.get("__name__")).partition(".")[0] == module.partition(".")[0]
        if is_user_file(path) and (is_same_package or not any(part in path for part in _LIBRARIES)):
            return f"{path}:{line}"
    return None
