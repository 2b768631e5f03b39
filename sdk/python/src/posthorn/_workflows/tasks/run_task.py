"""Runs a task `run`: finds or replays the execution, delivers the event, and reports the new entries."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any, TypeVar

from ..._source_lines import describe_error
from ..._wire.items import Bodies, Item, without_none
from ..._worker.task import Task
from ...errors import TooLargeError
from ..data.history import Entry, entry_in, read_history
from ..function_kind import WorkflowKind
from ..replay.execution import Execution
from ..replay.run_state import Ending
from .cache import ExecutionCache
from .lost_signals import LostSignals
from .replay_check import find_nondeterminism

E = TypeVar("E", bound=Execution)


def new_execution(cls: type[E], workflow: WorkflowKind[..., Any], task: Task, history: list[Entry]) -> E:
    item, host = task.item, task.host
    execution = cls(workflow, item["actor"], history, task.body_max, host.environment, host.hang_policy, host.release)
    execution.digests.own_step = item.get("step")
    execution.digests.event_step = item.get("event", {}).get("step")
    execution.task_at = task.item["now"]
    execution.rules = item.get("rules", 0)
    execution.traceparent = task.item.get("traceparent")
    return execution


async def advance_run(workflow: WorkflowKind[..., Any], task: Task) -> None:
    item, cache = task.item, task.host.shared(ExecutionCache)
    with ExitStack() as held:
        if "history" in item:
            history = await read_history(task)
            execution = await _replay(workflow, task, history, held)
        elif cached := cache.claim(item["actor"], item.get("previous")):
            execution, history = held.enter_context(cached), cached.history
            execution.task_at, execution.rules = item["now"], item.get("rules", 0)
        else:
            task.miss()
            return
        known = await _run_code(task, execution, len(history))
        if known is None:
            task.miss()
            return
        await _check_by_replay(task, execution, known)
        if not task.is_aborted:
            _report(task, execution, known)
            if not item.get("probe"):
                _retain(task, execution, cache)


async def advance_after_step(task: Task, execution: Execution, event: Entry) -> None:
    """Delivers the end of a function in its `step` task, which saves a `run` task. Otherwise the task stays open."""
    # With another open step, the node might record that one's end first, and the run would need a replay.
    if task.is_aborted or not execution.awaits_only(event.step) or task.host.silence.is_beat_overdue:
        return
    cache = task.host.shared(ExecutionCache)
    if cache.claim(execution.name, task.item["previous"]) is not execution:
        return
    known = len(execution.history) + 1
    execution.may_log = True
    execution.deliver(event)
    execution.stop_if_stalled()
    await _check_by_replay(task, execution, known)
    _report(task, execution, known, event)
    _retain(task, execution, cache)


async def _check_by_replay(task: Task, execution: Execution, known: int) -> None:
    is_checked = task.host.settings.check_replay and not task.item.get("probe") and not execution.stop_reason
    if is_checked and (reason := await find_nondeterminism(execution, known)):
        _discard_new_entries(execution, known, reason)


async def _replay(
    workflow: WorkflowKind[..., Any],
    task: Task,
    history: list[Entry],
    held: ExitStack,
    earlier: Execution | None = None,
) -> Execution:
    execution = held.enter_context(new_execution(Execution, workflow, task, [*history]))
    if earlier:
        execution.follow(earlier)
    execution.may_log = not task.item.get("probe") and "event" not in task.item
    await execution.replay(lambda: task.is_aborted)
    return await _replay(workflow, task, history, held, execution) if execution.has_assumed_wrongly() else execution


async def _run_code(task: Task, execution: Execution, known: int) -> int | None:
    """Returns the number of entries that the node knows, or `None` if the execution cannot take the event."""
    item = task.item
    if task.host.silence.is_beat_overdue:
        await task.host.silence.catch_up()
    if task.is_aborted:
        # If the code hangs, it would block the worker for a result that does not count.
        return None
    if execution.misuse:
        execution.stop(execution.misuse)
    if "event" in item and not execution.cursor.expected:
        if execution.hang:
            # After a `miss`, the node would ask for the same replay again.
            execution.cursor.matched = known
            return known + 1
        if len(execution.history) > known or (execution.has_code_ended and execution.outcome):
            return None
        execution.may_log = not item.get("probe")
        _deliver(execution, entry_in(item, item["event"]))
        known += 1
    execution.stop_if_stalled()
    return known


def _deliver(execution: Execution, event: Entry) -> None:
    if execution.outcome is None and execution.cursor.is_awaited(event):
        execution.deliver(event)
    elif not execution.stop_reason:
        execution.ending = Ending("stopped", reason=f"its code does not wait for {event.in_words()}")


def _discard_new_entries(execution: Execution, known: int, reason: str) -> None:
    del execution.history[known:]
    execution.progress, execution.attributes = None, {}
    execution.ending = Ending("stopped", reason=reason)


def _report(task: Task, execution: Execution, known: int, step_end: Entry | None = None) -> None:
    if execution.hang:
        # The interruption may have come between a step and its undo.
        _discard_new_entries(execution, known, execution.stop_reason or execution.hang)
    since = step_end.since if step_end else task.item.get("event", {}).get("since")
    try:
        task.result(_result_of(execution, known, since, step_end))
    except TooLargeError as error:
        _discard_new_entries(execution, known, describe_error(error, execution.workflow))
        task.result(_result_of(execution, known, since, step_end))
    execution.progress, execution.attributes = None, {}
    execution.notes.mark_sent()


def _result_of(execution: Execution, known: int, since: int | None, step_end: Entry | None) -> Item:
    ending, matched, bodies = execution.outcome, execution.cursor.matched, Bodies(execution.body_max)
    is_continued = ending and ending.verdict == "continued"
    return {
        "verdict": ending.verdict if ending else "waiting",
        "reason": ending.reason if ending else None,
        "entries": [entry.for_result(bodies) for entry in execution.history[known:matched]],
        "notes": None if is_continued else execution.notes.for_result(bodies) or None,
        "since": since,
        "body": bodies.add(ending.body if ending else None, "the result"),
        "unread": [{"step": one.start.step} for one in execution.unawaited.unread_signals() if ending] or None,
        "progress": bodies.add(execution.progress, "the progress"),
        "attributes": execution.attributes or None,
        "matched": matched if matched < known else None,
        "hung": bool(execution.hang) or None,
        "ended": (execution.stop_reason and execution.has_code_ended) or None,
        "advanced": step_end and without_none({"at": step_end.at, "body": bodies.add(step_end.body, "the result")}),
        "b": bodies.all,
    }


def _retain(task: Task, execution: Execution, cache: ExecutionCache) -> None:
    if execution.outcome and execution.outcome.verdict != "stopped":
        execution.notes.losses += execution.unawaited.losses()
    for loss in execution.notes.losses:
        task.host.shared(LostSignals).add(task.host, execution.workflow.name, execution.name, loss)
    execution.notes.losses.clear()
    if execution.stop_reason:
        task.log(f"the run has stopped: {execution.stop_reason}")
    if execution.outcome:
        cache.drop(execution.name)
        cache.drop_shared(execution.name)
        # An execution may have reference cycles, so its values would stay until the next full garbage collection.
        execution.history.clear()
    else:
        cache.keep(execution, task.item["grant"])
