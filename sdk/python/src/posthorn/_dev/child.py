"""A child process that does not outlive this one, even after kill -9."""

import os
import signal
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

# The guard reads the id of a process group, and kills that group when its input ends.
_GUARD = 'read -r group || exit; read -r _; kill -s KILL -- "-$group" 2>/dev/null'


class Child:
    """It has its own session, so Ctrl+C does not reach it, and it can still read from the terminal."""

    def __init__(self, command: Sequence[str], **options: Any) -> None:
        self._guard = subprocess.Popen(["/bin/sh", "-c", _GUARD], stdin=subprocess.PIPE, start_new_session=True)
        assert self._guard.stdin
        self._lifeline = self._guard.stdin
        self._process = subprocess.Popen(command, start_new_session=True, **options)
        os.write(self._lifeline.fileno(), b"%d\n" % self._process.pid)

    def poll(self) -> str | None:
        """Returns how the process has ended, or None while it runs. Kills the processes that it has left."""
        code = self._process.poll()
        if code is None:
            return None
        self._lifeline.close()
        self._guard.wait()
        return f"exit code {code}" if code >= 0 else f"signal {-code} ({signal.strsignal(-code)})"

    def stop(self, kill_after: float) -> None:
        self._process.terminate()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(kill_after)
        self._process.kill()
        self._process.wait()
        self.poll()
