"""Runs a task `step`: finds the function of a step or a compensation, and attempts it."""

from __future__ import annotations

from typing import Any

from ..._source_lines import line_of_function, with_line
from ..._wire.items import Item, body_at
from ..._worker.task import Task
from ..attempts.attempt import result_of_attempt, run_attempt
from ..data.history import Entry, read_history
from ..function_kind import WorkflowKind
from ..replay.execution import Execution
from .cache import ExecutionCache
from .closures import Closure
from .replay_check import Replica, length_for_step, may_replay_for_step
from .run_task import advance_after_step, new_execution
from .shared_replay import shared_replay_for

# After a longer function, this clock may have drifted from the node's.
_ADVANCE_MILLISECONDS_MAX = 1000


async def attempt_step(workflow: WorkflowKind[..., Any], task: Task) -> None:
    # The attempt holds its execution, whose `finally` blocks could otherwise change the function's variables.
    step, cache = task.item["step"], task.host.shared(ExecutionCache)
    cached = cache.find(task.item["actor"], task.item.get("previous"))
    call = cached.functions.get(step) if cached else None
    if cached and call and task.host.settings.check_replay and may_replay_for_step(cached):
        with cached:
            await _attempt_in_replica(task, cached, step)
    elif cached and call and not (call.captures and call.captures.may_have_changed(cached.event_count)):
        with cached:
            await _attempt_and_advance(task, cached, step)
    elif "historyId" in task.item and cache.is_enabled and not task.host.settings.check_replay:
        await _attempt_in_shared_replay(workflow, task, step)
    elif "history" in task.item:
        cache.drop_shared(task.item["actor"])
        await _attempt_after_replay(workflow, task, step, await read_history(task))
    else:
        task.miss()


async def _attempt_and_advance(task: Task, execution: Execution, step: int) -> None:
    started_at = task.host.environment.now()
    if result := await result_of_attempt(task, execution.functions[step], f"step {step}"):
        await _advance_or_report(task, execution, result, started_at)


async def _advance_or_report(task: Task, execution: Execution, result: Item, started_at: float) -> None:
    item, took = task.item, int(task.host.environment.now() - started_at)
    if item.get("mayAdvance") and result["verdict"] == "done" and took <= _ADVANCE_MILLISECONDS_MAX:
        event = Entry("ended", item["step"], at=item["now"] + took, end="done", body=body_at(result, result["body"]))
        event.since = event.at if item.get("inOrder") else None
        await advance_after_step(task, execution, event)
    if not task.has_ended:
        task.result(result)


async def _attempt_in_shared_replay(workflow: WorkflowKind[..., Any], task: Task, step: int) -> None:
    if shared := await shared_replay_for(workflow, task):
        try:
            if call := shared.call_for(step):
                await run_attempt(task, call, f"step {step}")
            else:
                await _attempt_after_replay(workflow, task, step, shared.history_for(step))
        finally:
            shared.release()


async def _attempt_after_replay(workflow: WorkflowKind[..., Any], task: Task, step: int, history: list[Entry]) -> None:
    with new_execution(Execution, workflow, task, history) as execution:
        is_recorded = any(entry.step == step for entry in execution.history)
        await execution.replay(lambda: task.is_aborted)
        if task.is_aborted:
            return
        if not is_recorded or step not in execution.functions:
            _stop(task, execution, step)
        elif task.host.settings.check_replay and step in execution.cursor.open and may_replay_for_step(execution):
            # Otherwise a run that the check has stopped would go on under the next worker, with the same mistake.
            await _attempt_in_replica(task, execution, step)
        else:
            await run_attempt(task, execution.functions[step], f"step {step}")


async def _attempt_in_replica(task: Task, cached: Execution, step: int) -> None:
    """Runs the function as it would run after a restart of the worker, and checks the variables that it shares."""
    twin, started_at = cached.functions[step], task.host.environment.now()
    with Replica(cached, length_for_step(cached.history, step)) as replica:
        await replica.replay(lambda: task.is_aborted)
        if task.is_aborted:
            return
        if step not in replica.functions:
            _stop(task, replica, step)
            return
        call, has_gone_on = replica.functions[step], cached.event_count > replica.event_count
        closure = Closure(call, twin)
        line = getattr(replica.cursor.open.get(step), "line", None) or line_of_function(call.function)
        if closure.unequal and (step in cached.cursor.open or not has_gone_on):
            text = f"a step reads {closure.unequal}, which " + (
                "the workflow changes while the step is open: pass the value as an argument"
                if has_gone_on
                else "has another value in a replay: take times and random values from `w`"
            )
            task.result(_refusal(task, text, line))
            return
        result = await result_of_attempt(task, call, f"step {step}")
        if result and (changed := closure.changed()):
            text = f"a step changes {changed}, which belongs to the workflow, and a replay does not repeat that"
            result = {**_refusal(task, f"{text}: return the new value from the step", line), "started": True}
        if result:
            await _advance_or_report(task, cached, result, started_at)


def _refusal(task: Task, text: str, line: str | None) -> Item:
    text = with_line(text, line)
    task.log(f"the run has stopped: {text}")
    return {"verdict": "stopped", "reason": text}


def _stop(task: Task, execution: Execution, step: int) -> None:
    reason = execution.stop_reason or f"its code does not reach step {step}"
    task.log(f"the run has stopped: {reason}")
    task.result({"verdict": "stopped", "reason": reason, "hung": bool(execution.hang) or None})
