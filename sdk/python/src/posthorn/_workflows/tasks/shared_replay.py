"""One replay serves all `step` tasks of a run that name the same history."""

from __future__ import annotations

import sys
from collections.abc import Callable
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from ..._worker.task import Task
from ..attempts.attempt import Call
from ..data.history import Entry, read_history
from ..data.program_objects import ProgramObjects
from ..replay.execution import Execution
from .cache import ExecutionCache
from .frozen_calls import FrozenCall
from .replay_check import length_for_step

if TYPE_CHECKING:
    from ..workflow import Workflow


class SharedReplay(Execution):
    def __init__(self, workflow: Workflow[..., Any], task: Task, history: list[Entry]) -> None:
        item, host = task.item, task.host
        super().__init__(workflow, item["actor"], history, task.body_max, host.environment, host.hang_policy)
        self.task_at = item["now"]
        self.last_recorded_step = max(entry.step for entry in history)
        self._given_count = len(history)
        self._serves_compensations = any(one.step == item["step"] and one.kind == "on_failure" for one in history)
        self._last_frozen_step = 0
        # Each compensation is here as it was when the code first waited after its registration.
        self._frozen: dict[int, FrozenCall] = {}
        self._alive: dict[int, object] = {}
        self._programs: dict[int, ProgramObjects] = {}

    def call_for(self, step: int) -> Call | None:
        """Returns `None` if the function needs a replay that ends at its step."""
        call = self.functions.get(step)
        if call is None or step > self.last_recorded_step or self.stop_reason or self.misuse:
            return None
        if step in self.cursor.open:
            return None if call.captures and call.captures.have_changed(self) else call
        frozen = self._frozen.get(step)
        return frozen.call if frozen and frozen.is_intact() else None

    def history_for(self, step: int) -> list[Entry]:
        given = self.history[: self._given_count]
        return given[: length_for_step(given, step)]

    def _run(self, first: Callable[[], object]) -> None:
        super()._run(first)
        while self._serves_compensations and self._last_frozen_step < self.cursor.step_count:
            step = self._last_frozen_step = self._last_frozen_step + 1
            if (call := self.functions.get(step)) and step not in self.cursor.open:
                # With more parts, a replay is cheaper.
                parts_max = 1000 + 20 * self._given_count
                self._frozen[step] = FrozenCall(call, self._program_of(call), self._alive, parts_max)

    def _program_of(self, call: Call) -> ProgramObjects:
        names = getattr(call.function, "__globals__", None) or {}
        if id(names) not in self._programs:
            workflow = self.workflow
            module = getattr(sys.modules.get(workflow.module), "__dict__", {})
            variables = [*names.values(), *module.values(), *workflow.outer_cells(), *workflow.outer_values()]
            self._programs[id(names)] = ProgramObjects(lambda: variables)
        return self._programs[id(names)]


async def shared_replay_for(workflow: Workflow[..., Any], task: Task) -> SharedReplay | None:
    """Finds the replay for a task that has a `historyId`, waits for it, or runs it. The caller must release it.

    Returns `None` after an abort.
    """
    run, cache = task.item["actor"], task.host.shared(ExecutionCache)
    while not task.is_aborted:
        kept = cache.find_shared(run, task.item["historyId"])
        if isinstance(kept, SharedReplay) and task.item["step"] <= kept.last_recorded_step:
            kept.hold()
            return kept
        if run not in cache.shared_replays:
            return await _replay(workflow, task, cache)
        await task.host.environment.wait_for(cache.shared_replays[run])
    return None


async def _replay(workflow: Workflow[..., Any], task: Task, cache: ExecutionCache) -> SharedReplay:
    ended: Future[None] = Future()
    # A waiting task that is cancelled cannot cancel a running future.
    ended.set_running_or_notify_cancel()
    cache.shared_replays[task.item["actor"]] = ended
    try:
        with SharedReplay(workflow, task, await read_history(task, shared=True)) as shared:
            # Other tasks wait for the replay, so an abort of this one does not end it.
            await shared.replay(lambda: not cache.is_enabled)
            cache.keep_shared(shared, task.item["historyId"])
            shared.hold()
            return shared
    finally:
        del cache.shared_replays[task.item["actor"]]
        ended.set_result(None)
