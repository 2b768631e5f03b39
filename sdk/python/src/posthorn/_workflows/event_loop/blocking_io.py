"""Stops a run whose code does blocking I/O, which would stall its worker, and repeat in every replay."""

from __future__ import annotations

import asyncio
import functools
import sys
import traceback

from .loop import WorkflowLoop

_EVENTS = frozenset(
    {
        "http.client.send",
        "os.system",
        "socket.connect",
        "socket.getaddrinfo",
        "socket.sendto",
        "sqlite3.connect",
        "subprocess.Popen",
        "time.sleep",
    }
)
# Log handlers, imports and debuggers may do I/O at any line.
_EXEMPT = ("logging", "importlib", "_frozen_importlib", "bdb", "debugpy", "pydev", "_pydev", "sentry_sdk")


@functools.cache
def watch_blocking_io() -> None:
    """Installs an audit hook, which stays until the process ends."""
    sys.addaudithook(_on_event)


def _on_event(event: str, _: object) -> None:
    if event not in _EVENTS:
        return
    loop = asyncio._get_running_loop()
    if isinstance(loop, WorkflowLoop) and not loop.execution.is_making_value and not _is_exempt():
        loop.refuse(f"`{event}`")


def _is_exempt() -> bool:
    for frame, _ in traceback.walk_stack(sys._getframe()):
        module = str(frame.f_globals.get("__name__"))
        if module == WorkflowLoop.__module__:
            break
        if module.startswith(_EXEMPT) or frame.f_code.co_name == "__del__":
            return True
    return False
