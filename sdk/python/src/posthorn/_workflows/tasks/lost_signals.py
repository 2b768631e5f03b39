"""Lists the signals and updates that a run has not read, or has read only in part, although their sender got no error.

A worker does not know whether a newer release could read them. So it cannot stop the run for that release: any sender
of an invalid signal could then stop a run.
"""

from __future__ import annotations

from ..._worker.task import TaskHost
from ..replay.notes import Loss

# The node lists 32 warnings of a worker. Senders must not fill that list.
_LISTED_MAX = 8


class LostSignals:
    """Belongs to one worker. It lists a skipped signal for each run, and an ignored field for the first run."""

    def __init__(self, _settings: object) -> None:
        self._skipped: set[tuple[str, str]] = set()
        self._partial: set[tuple[str, str]] = set()

    def close(self) -> None:
        pass

    def add(self, host: TaskHost, kind: str, run: str, loss: Loss) -> None:
        listed, key = (self._partial, (kind, loss.subject)) if loss.is_partial else (self._skipped, (run, loss.subject))
        if key in listed or len(listed) == _LISTED_MAX:
            return
        listed.add(key)
        rest = ". This worker lists no further such runs" if len(listed) == _LISTED_MAX else ""
        host.warn(kind, f"in the run '{run}', {loss.text}{rest}", "unread_signal")
