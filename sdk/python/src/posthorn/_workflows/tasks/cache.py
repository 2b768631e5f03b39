"""Keeps the executions of waiting runs, so that an event needs no replay."""

from __future__ import annotations

from collections import OrderedDict
from concurrent.futures import Future
from dataclasses import dataclass

from ..._worker.options import WorkerSettings
from ..replay.execution import Execution


@dataclass(slots=True)
class _Cached:
    execution: Execution
    size: int
    grants: set[str]
    """The grants of all tasks that have advanced the execution."""
    head: str | None
    """The last of those grants. There is none while a task advances the execution."""


class ExecutionCache:
    """Holds the most recently used executions, at most one for each run, and one for its shared history."""

    def __init__(self, settings: WorkerSettings) -> None:
        self.size = 0
        self.shared_replays: dict[str, Future[None]] = {}
        """The end of each replay of a shared history that is in progress, by its run."""
        self._runs: OrderedDict[str, _Cached] = OrderedDict()
        self._runs_max = settings.cached_runs
        self._bytes_max = settings.cached_bytes

    @property
    def runs(self) -> int:
        return len(self._runs)

    @property
    def is_enabled(self) -> bool:
        return self._runs_max > 0 and self._bytes_max > 0

    def claim(self, run: str, previous: str | None) -> Execution | None:
        """Returns the execution as the grant `previous` left it, to one caller only."""
        cached = self._runs.get(run)
        if cached is None or cached.head is None or cached.head != previous:
            return None
        cached.head = None
        return cached.execution

    def find(self, run: str, previous: str | None) -> Execution | None:
        """Returns the execution if it has passed the grant `previous`, even while it is claimed."""
        cached = self._runs.get(run)
        return cached.execution if cached and previous in cached.grants else None

    def keep(self, execution: Execution, grant: str) -> None:
        """Adds an execution that the caller holds."""
        before = self._runs.get(execution.name)
        grants = before.grants if before and before.execution is execution else set()
        grants.add(grant)
        self._add(execution.name, _Cached(execution, execution.size, grants, grant))

    def find_shared(self, run: str, history_id: str) -> Execution | None:
        if found := self.find(_shared_key(run), history_id):
            self._runs.move_to_end(_shared_key(run))
        return found

    def keep_shared(self, execution: Execution, history_id: str) -> None:
        """Adds an execution that the caller holds."""
        self._add(_shared_key(execution.name), _Cached(execution, execution.size, {history_id}, None))

    def drop_shared(self, run: str) -> None:
        self.drop(_shared_key(run))

    def drop(self, run: str) -> None:
        if cached := self._runs.pop(run, None):
            self.size -= cached.size
            cached.execution.release()

    def close(self) -> None:
        self._runs_max = 0
        for run in list(self._runs):
            self.drop(run)

    def _add(self, key: str, cached: _Cached) -> None:
        self.drop(key)
        if cached.size > self._bytes_max:
            return
        cached.execution.hold()
        self._runs[key] = cached
        self.size += cached.size
        while self.runs > self._runs_max or self.size > self._bytes_max:
            self.drop(next(iter(self._runs)))


def _shared_key(run: str) -> str:
    """The name of a run never begins with a slash."""
    return f"/{run}"
