"""The definition of a workflow."""

from __future__ import annotations

import inspect
import math
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import is_dataclass
from functools import cached_property
from typing import Any, Concatenate, ParamSpec, TypeAlias, TypeVar, Unpack

from .._arguments import check_integer, check_string
from .._codec import signature_of
from .._duration import Duration
from .._kind import KindOptions, manifest_options
from .._output import Outputs
from .._worker.task import Task, TaskHost
from ..errors import DecodeError, PosthornError, Reject
from .data.history import Entry
from .data.readers import InputReader
from .event_loop.loop import Abandoned
from .function_kind import WorkflowKind, check_name
from .messages import Signal, Update
from .options import IdReuse, check_reuse
from .replay.execution import Execution
from .replay.notes import Subject, Unreadable
from .steps.context import WorkflowContext
from .tasks.cache import ExecutionCache
from .tasks.run_task import advance_run
from .tasks.step_task import attempt_step

__all__ = ["IdReuse", "Workflow", "WorkflowOptions", "check_reuse", "remote_workflow", "workflow"]

P = ParamSpec("P")
R = TypeVar("R")

_TIMEOUT_MILLISECONDS = 30_000
_REVISION_MAX = 65_535

Code: TypeAlias = Callable[Concatenate[WorkflowContext, P], Coroutine[Any, Any, R]]


class WorkflowOptions(KindOptions, total=False):
    """The options of a workflow.

    Attributes:
        signals: The signals that the runs accept. Default: all that the program has defined.
        updates: The updates that the runs accept. Default: all that the program has defined.
        reuse: Applies to a start whose id already has a run. Default: `refuse`.
        retention: An ended run is then erased, and its id is free. Default: 7 days, and the id stays taken for 400.
        revisions: Raise the number of a step here when you change its data on purpose, so that a replay does not
            compare it. The key is the name of the function, the activity, the child's workflow or the update, or else
            the type of the message. Default: 0.
    """

    signals: Sequence[Signal[Any]]
    updates: Sequence[Update[Any, Any]]
    reuse: IdReuse
    retention: Duration
    revisions: Mapping[str, int]


def _takes_context(function: Callable[..., object]) -> bool:
    hint = next(iter(signature_of(function).parameters.values())).annotation
    return not (hint in (str, int, float, bool) or is_dataclass(hint))


def _checked_revisions(revisions: object) -> dict[str, int]:
    if not isinstance(revisions, Mapping):
        raise TypeError(f"'revisions' must map names to numbers, as in {{'charge': 1}}, but is {revisions!r}")
    for name, number in revisions.items():
        what = f"the revision of '{check_string(name, 'a key of `revisions`')}'"
        if check_integer(number, what, 0) > _REVISION_MAX:
            raise ValueError(f"{what} may be at most {_REVISION_MAX}, but is {number}")
    return dict(revisions)


class Workflow(WorkflowKind[P, R]):
    """A kind of runs, which `posthorn.workflow` makes. Calling it runs its code as a part of the caller's run."""

    def __init__(self, name: str, function: Code[P, R], options: WorkflowOptions, *, is_remote: bool = False) -> None:
        super().__init__(name, function, "start", 1, is_remote)
        if not inspect.iscoroutinefunction(inspect.unwrap(function)) or not _takes_context(function):
            raise TypeError(f"the workflow '{name}' must be an `async def` whose first parameter is its context")
        self.reuse: IdReuse | None = None if is_remote else check_reuse(options.get("reuse")) or "refuse"
        self._function = function
        self.code = getattr(inspect.unwrap(function), "__code__", None)
        self._options = manifest_options(name, {**options, "reuse": self.reuse}, WorkflowOptions)
        self.timeout = self._options.get("timeout", _TIMEOUT_MILLISECONDS) / 1000 or math.inf
        self._signals = self._options.pop("signals", None)
        self._updates = self._options.pop("updates", None)
        self.outputs = Outputs(name, self._options.pop("outputs", ()))
        self.revisions = _checked_revisions(self._options.pop("revisions", {}))

    def __call__(self, w: WorkflowContext, /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]:
        if self.is_remote:
            raise TypeError(f"the code of '{self.name}' is in another program: use `w.child` or a client")
        if self.revisions and isinstance(w, WorkflowContext):
            w._execution.revisions = self.revisions | w._execution.revisions
        return self._function(w, *args, **kwargs)

    def outer_values(self) -> Iterator[object]:
        for cell in getattr(inspect.unwrap(self._function), "__closure__", None) or ():
            with suppress(ValueError):
                yield cell.cell_contents

    @cached_property
    def _input(self) -> InputReader:
        return InputReader(self.signature)

    @cached_property
    def accepted(self) -> dict[str, Any]:  # type: ignore[override]
        """The first manifest fixes the defaults."""
        return {"signals": Signal.forms(self._signals), "updates": Update.forms(self._updates)}

    def manifest(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "type": "workflow",
            "messages": {"start": self.signature.form()},
            **self.accepted,
            "options": self._options,
            **self.outputs.manifest(),
        }

    async def run(self, task: Task) -> None:
        if task.item["do"] == "run":
            await advance_run(self, task)
        elif task.item["do"] == "step":
            await attempt_step(self, task)
        else:
            raise PosthornError(f"a workflow cannot run a task '{task.item['do']}'")

    def drop_execution(self, host: TaskHost, run: str, grant: str) -> None:
        cache = host.shared(ExecutionCache)
        if cache.find(run, grant):
            cache.drop(run)

    async def execute(self, execution: Execution, begun: Entry) -> bytes | None:
        try:
            value = execution.notes.read(Subject(begun, self._input, None, None), execution.is_event_new)
        except Unreadable:
            raise Abandoned from None
        except DecodeError as error:
            # A run that has steps got its input under other hints, so it must stop instead of failing.
            if execution.cursor.is_replaying:
                raise
            raise Reject(str(error)) from None
        args, kwargs = self._input.arguments(value)
        result = await self._function(WorkflowContext(execution, {}), *args, **kwargs)
        if execution.unwinding.busy_handlers:
            # They may still change the objects of the result.
            await execution.unwinding.wait_for_handlers()
        return self.signature.result.encode_result(result, "result")


def workflow(name: str, /, **options: Unpack[WorkflowOptions]) -> Callable[[Code[P, R]], Workflow[P, R]]:
    """Defines a function that survives crashes, because the outcomes of its steps are recorded and replayed.

    Its code must depend only on its arguments and these outcomes, and does its I/O in steps.

    Example:
        @posthorn.workflow("trial")
        async def trial(w: posthorn.WorkflowContext, email: str) -> None:
            await w.sleep(timedelta(days=14))
            await w.step(send_reminder, email)
    """
    check_name(name, "workflow")
    return lambda function: Workflow(name, function, options)


def remote_workflow(name: str, /) -> Callable[[Code[P, R]], Workflow[P, R]]:
    """Declares a workflow of another program by its signature. It can be started, but not served."""
    check_name(name, "remote_workflow")
    return lambda function: Workflow(name, function, {}, is_remote=True)
