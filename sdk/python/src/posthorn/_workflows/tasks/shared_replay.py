"""One replay serves all `step` tasks of a run that name the same history."""

from __future__ import annotations

from collections.abc import Callable, Container
from concurrent.futures import Future
from enum import Enum
from functools import partial
from types import BuiltinFunctionType, CellType, FunctionType, MethodType, ModuleType
from typing import Any

from ..._worker.task import Task
from ..data.history import Entry, read_history
from ..function_kind import WorkflowKind
from ..functions.call import Call
from ..functions.captures import values_of
from ..functions.fingerprint import Fingerprint, Parts, attributes_of, fingerprint, plain_parts_of
from ..replay.execution import Execution
from ..steps.steps import Steps
from .cache import ExecutionCache
from .replay_check import length_for_step
from .run_task import new_execution

# A function may read only `id` and `name` of `w`.
_LEAVES = (type, ModuleType, Enum, Steps)
_IMMUTABLE_TYPE = 1 << 8


class SharedReplay(Execution):
    """Serves a compensation if nothing that it reaches has changed since the code first waited after it."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.last_recorded_step = max(entry.step for entry in self.history)
        self.reached: dict[int, object] = {}
        """The objects that the compensations reach."""
        self.skipped: Container[int] | None = None
        """The changes of these objects do not count. It is `None` if the replay serves no compensations."""
        self._given_count = len(self.history)
        self._last_seen_step = 0
        self._fingerprints: dict[int, Fingerprint] = {}

    def call_for(self, step: int) -> Call | None:
        """Returns `None` if the function needs a replay that ends at its step."""
        call = self.functions.get(step)
        is_valid = step <= self.last_recorded_step and step not in self.digests.changed_functions
        if call is None or not is_valid or self.stop_reason or self.misuse:
            return None
        if step in self.cursor.open:
            return None if call.captures and call.captures.may_have_changed(self.event_count) else call
        first = self._fingerprints.get(step)
        return call if first and first.is_complete and first == self._fingerprint_of(call) else None

    def history_for(self, step: int) -> list[Entry]:
        given = self.history[: self._given_count]
        return given[: length_for_step(given, step)]

    def _run(self, first: Callable[[], object]) -> None:
        super()._run(first)
        while self.skipped is not None and self._last_seen_step < self.cursor.step_count:
            step = self._last_seen_step = self._last_seen_step + 1
            if (call := self.functions.get(step)) and step not in self.cursor.open:
                self._fingerprints[step] = self._fingerprint_of(call)

    def _fingerprint_of(self, call: Call) -> Fingerprint:
        roots = [call.bound_function, *call.arguments.args, *call.arguments.kwargs.values()]
        # With more parts, a replay is cheaper.
        return fingerprint(roots, _parts_of, 1000 + 20 * self._given_count, self.skipped or (), self.reached)


def _parts_of(value: Any) -> Parts | None:
    cls = type(value)
    if issubclass(cls, _LEAVES) or (cls is FunctionType and "<locals>" not in value.__code__.co_qualname):
        return ()
    if cls is FunctionType:
        return value.__closure__ or (), (value.__defaults__, value.__kwdefaults__, value.__dict__)
    if cls is CellType:
        return (values_of({"": value}).values(),)
    if cls in (MethodType, BuiltinFunctionType):
        return ((value.__self__, getattr(value, "__func__", None)),)
    if cls is partial:
        return ((value.func, value.args, value.keywords),)
    if str(cls.__module__).partition(".")[0] in ("posthorn", "asyncio"):
        return None
    # This class is the first one that is not written in Python.
    if next(base for base in cls.__mro__ if base.__flags__ & _IMMUTABLE_TYPE) is object:
        return attributes_of(value)
    items = plain_parts_of(value)
    return None if items is None else [*items, *attributes_of(value)]


async def shared_replay_for(workflow: WorkflowKind[..., Any], task: Task) -> SharedReplay | None:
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


async def _replay(workflow: WorkflowKind[..., Any], task: Task, cache: ExecutionCache) -> SharedReplay:
    ended: Future[None] = Future()
    # A waiting task that is cancelled cannot cancel a running future.
    ended.set_running_or_notify_cancel()
    cache.shared_replays[task.item["actor"]] = ended
    try:
        history, skipped = await read_history(task, shared=True), None
        if any(one.step == task.item["step"] and one.kind == "on_failure" for one in history):
            # An object that two replays have in common is the program's, such as a client. Steps may change it.
            with new_execution(SharedReplay, workflow, task, [*history]) as twin:
                twin.skipped = skipped = twin.reached
                await _replay_for_all(twin, cache)
        with new_execution(SharedReplay, workflow, task, history) as shared:
            shared.skipped = skipped
            await _replay_for_all(shared, cache)
            cache.keep_shared(shared, task.item["historyId"])
            shared.hold()
            return shared
    finally:
        del cache.shared_replays[task.item["actor"]]
        ended.set_result(None)


async def _replay_for_all(execution: SharedReplay, cache: ExecutionCache) -> None:
    """Other tasks wait for the replay, so neither the step nor an abort of this one may end it."""
    execution.digests.own_step = 0
    await execution.replay(lambda: not cache.is_enabled)
