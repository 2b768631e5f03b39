"""Repairs the terminal. A worker that is killed at a debugger's prompt leaves it without echo."""

import os
import termios
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def restored_terminal() -> Iterator[None]:
    modes = termios.tcgetattr(0) if _is_in_foreground() else None
    try:
        yield
    finally:
        if modes and _is_in_foreground():
            termios.tcsetattr(0, termios.TCSANOW, modes)


def _is_in_foreground() -> bool:
    try:
        return os.tcgetpgrp(0) == os.getpgrp()
    except OSError:
        return False
