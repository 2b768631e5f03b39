"""Finds the user's file and line for the report of a mistake."""

import asyncio
import inspect
import os
import traceback

_OWN_FOLDERS = (os.path.dirname(__file__) + os.sep, os.path.dirname(asyncio.__file__) + os.sep)
_SUMMARY_SIZE_MAX = 1000


def is_user_file(path: str) -> bool:
    return not path.startswith(_OWN_FOLDERS)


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


def line_of_caller() -> str | None:
    """Returns `file:line` of the user's code that is running."""
    for frame, line in traceback.walk_stack(inspect.currentframe()):
        if is_user_file(frame.f_code.co_filename):
            return f"{frame.f_code.co_filename}:{line}"
    return None


def line_of_function(function: object) -> str | None:
    code = getattr(inspect.unwrap(function), "__code__", None) if callable(function) else None
    return None if code is None else f"{code.co_filename}:{code.co_firstlineno}"


def _summary_of(error: BaseException) -> str:
    summary = "".join(traceback.format_exception_only(error)).strip()
    return summary.removeprefix(f"{type(error).__module__}.")[:_SUMMARY_SIZE_MAX]
