"""Runs a task `step`: finds the function of a step or a compensation, and attempts it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from .._worker.task import Task
from .attempt import run_attempt
from .cache import ExecutionCache
from .run_task import new_execution

if TYPE_CHECKING:
    from .workflow import Workflow


async def attempt_step(workflow: Workflow[..., Any], task: Task) -> None:
    # The attempt holds its execution, whose `finally` blocks could otherwise change the function's arguments.
    step = task.item["step"]
    cached = task.host.shared(ExecutionCache).find(task.item["actor"], task.item.get("previous"))
    if cached and step in cached.functions:
        with cached:
            await run_attempt(task, cached.functions[step], f"step {step}")
    elif "history" in task.item:
        await _attempt_after_replay(workflow, task, step)
    else:
        task.miss()


async def _attempt_after_replay(workflow: Workflow[..., Any], task: Task, step: int) -> None:
    with await new_execution(workflow, task) as execution:
        is_recorded = any(entry.step == step for entry in execution.history)
        await execution.replay()
        if is_recorded and step in execution.functions:
            await run_attempt(task, execution.functions[step], f"step {step}")
        else:
            reason = execution.stop_reason or f"its code does not reach step {step}"
            task.log(f"the run has stopped: {reason}")
            task.result({"verdict": "stopped", "reason": reason})
