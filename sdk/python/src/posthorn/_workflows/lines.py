"""Finds the lines at which workflow code runs or waits."""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Iterable
from types import FrameType
from typing import Any

from .._source_lines import is_user_file
from .loop import WorkflowLoop
from .watchdog import Watchdog

_LIBRARIES = (os.path.dirname(traceback.__file__) + os.sep, "site-packages", "dist-packages", "<frozen ")
_LINES_MAX = 5


def running_line(module: str, innermost: FrameType | None = None) -> str | None:
    """`innermost` is the running frame if the code runs in another thread."""
    frames = []
    for frame, _ in traceback.walk_stack(innermost or sys._getframe()):
        if frame.f_code is Watchdog.watch.__code__:
            break
        frames.append(frame)
    return _first_line(frames, module)


def waiting_lines(loop: WorkflowLoop, module: str) -> str:
    lines = (_first_line(reversed(_awaiting_frames(task.get_coro())), module) for task in list(loop.tasks))
    return "\n    at ".join(list(dict.fromkeys(filter(None, lines)))[-_LINES_MAX:])


def _awaiting_frames(coroutine: Any) -> list[FrameType]:
    frames = []
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append(frame)
        coroutine = coroutine.cr_await
    return frames


def _first_line(frames: Iterable[FrameType], module: str) -> str | None:
    """Skips libraries, except for the package of the workflow's `module`."""
    for frame in frames:
        path = frame.f_code.co_filename
        is_same_package = str(frame.f_globals.get("__name__")).partition(".")[0] == module.partition(".")[0]
        if is_user_file(path) and (is_same_package or not any(part in path for part in _LIBRARIES)):
            return f"{path}:{frame.f_lineno}"
    return None
