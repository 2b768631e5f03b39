"""Finds the user's file and line for the report of a mistake."""

import asyncio
import inspect
import os
import sys
import sysconfig
import traceback
from functools import partial
from types import FrameType

ASYNCIO_FOLDER = os.path.dirname(asyncio.__file__) + os.sep
_OWN_FOLDERS = (os.path.dirname(__file__) + os.sep, ASYNCIO_FOLDER)
_STANDARD_PREFIXES = (sysconfig.get_path("stdlib") + os.sep, "<frozen ")
_LIBRARY_FOLDERS = (f"{os.sep}site-packages{os.sep}", f"{os.sep}dist-packages{os.sep}")
_SUMMARY_SIZE_MAX = 1000


def is_user_file(path: str) -> bool:
    return not path.startswith(_OWN_FOLDERS)


def is_library_file(path: str) -> bool:
    return path.startswith(_STANDARD_PREFIXES) or _is_installed(path)


def _is_installed(path: str) -> bool:
    return any(folder in path for folder in _LIBRARY_FOLDERS)


def describe_error(error: BaseException, function: object = None) -> str:
    """Returns an error with the user's frames, innermost first. If there are none, it names the line of `function`."""
    summary = _summary_of(error)
    if error.__cause__ is not None:
        summary += f" (cause: {_summary_of(error.__cause__)})"
    lines = [
        f"{frame.f_code.co_filename}:{line} in {frame.f_code.co_name}"
        for frame, line in traceback.walk_tb(error.__traceback__)
        if is_user_file(frame.f_code.co_filename)
    ]
    return with_line(summary, "\n    at ".join(reversed(lines)) or line_of_function(function))


def with_line(text: str, line: str | None) -> str:
    return f"{text}\n    at {line}" if line else text


def line_in_task() -> str | None:
    """Returns `file:line` of the user's running code. It ignores the standard library, and what runs the event loop."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and not (file := frame.f_code.co_filename).startswith(ASYNCIO_FOLDER):
        if is_user_file(file) and (not file.startswith(_STANDARD_PREFIXES) or _is_installed(file)):
            return f"{file}:{frame.f_lineno}"
        frame = frame.f_back
    return None


def line_of_function(function: object) -> str | None:
    """Returns `file:line` of the definition of a function or a class."""
    if isinstance(function, type):
        try:
            return f"{inspect.getfile(function)}:{inspect.getsourcelines(function)[1]}"
        except (OSError, TypeError):
            return None
    while isinstance(function, partial):
        function = function.func
    code = getattr(inspect.unwrap(function), "__code__", None) if callable(function) else None
    return None if code is None else f"{code.co_filename}:{code.co_firstlineno}"


def _summary_of(error: BaseException) -> str:
    summary = "".join(traceback.format_exception_only(error)).strip()
    return summary.removeprefix(f"{type(error).__module__}.")[:_SUMMARY_SIZE_MAX]
