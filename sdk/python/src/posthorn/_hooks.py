"""Hooks: context managers of the program around turns, queries, workflow code, steps, activities and client calls."""

import json
import logging
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Literal, TypeAlias

from ._user import User

HookType: TypeAlias = Literal["turn", "query", "workflow", "step", "activity", "call"]

_logger = logging.getLogger("posthorn.hooks")


@dataclass
class HookInfo:
    """Describes the work that a hook surrounds.

    Attributes:
        type: `call` is anything that a client sends to an actor, a run, a queue or an exchange.
        actor: The actor or run as `kind/id`, or the name of the queue or exchange.
        name: The type of the message, or the name of the step, the activity or the workflow.
        attempts: The number of attempts that have failed before.
        traceparent: The W3C trace context. In a `call`, the hook may set it before the call is sent.
    """

    type: HookType
    actor: str
    name: str
    attempts: int = 0
    traceparent: str | None = None
    _body: bytes | None = field(default=None, repr=False)
    _is_replay: Callable[[], bool] = field(default=bool, repr=False)
    _user: Callable[[], User | None] | None = field(default=None, repr=False)

    @cached_property
    def message(self) -> Any:
        """The input as plain JSON values, or as bytes if it is not JSON. A step has none."""
        try:
            return json.loads(self._body) if self._body else None
        except (ValueError, RecursionError):
            return self._body

    @property
    def is_replay(self) -> bool:
        """In a `workflow`, this is the current value of `w.is_replaying`. It is false in any other work."""
        return self._is_replay()

    @property
    def user(self) -> User | None:
        """The caller of a `turn` or a `query`, or the starter of a `workflow`. It is `None` in any other work."""
        return self._user() if self._user else None


Hook: TypeAlias = Callable[[HookInfo], AbstractContextManager[object]]
"""Returns a context manager, which is entered in the thread and with the context variables of the code."""

workflow_hooks: ContextVar[tuple[Hook, ...]] = ContextVar("posthorn.workflow_hooks", default=())
"""A worker sets this for a task, so that each execution of a run has the same hooks."""


def check_hooks(hooks: Sequence[Hook]) -> tuple[Hook, ...]:
    if not isinstance(hooks, Sequence) or not all(map(callable, hooks)):
        raise TypeError(f"'hooks' must be a list of functions that return a context manager, but is {hooks!r}")
    return tuple(hooks)


class Hooked:
    """Enters hooks, the first one outermost. A hook may replace an exception, but cannot suppress it."""

    __slots__ = ("_entered", "_hooks", "_info")

    def __init__(self, hooks: Sequence[Hook], info: HookInfo) -> None:
        self._hooks = hooks
        self._info = info
        self._entered: list[AbstractContextManager[object]] = []

    def __enter__(self) -> None:
        try:
            for hook in self._hooks:
                manager = hook(self._info)
                if not isinstance(manager, AbstractContextManager):
                    raise TypeError(f"the hook {hook!r} must return a context manager: use @contextlib.contextmanager")
                manager.__enter__()
                self._entered.append(manager)
        except BaseException as error:
            self.__exit__(None, error, None)
            raise

    def __exit__(self, _type: object, original: BaseException | None, _traceback: object) -> None:
        error = original
        while self._entered:
            try:
                self._entered.pop().__exit__(*_exception_info(error))
            except BaseException as raised:
                if error is None and isinstance(raised, Exception):
                    _logger.exception("%s: a hook failed after '%s' had succeeded", self._info.actor, self._info.name)
                else:
                    error = raised
        if error is not None and error is not original:
            raise error


def _exception_info(error: BaseException | None) -> tuple[Any, Any, Any]:
    return (None, None, None) if error is None else (type(error), error, error.__traceback__)
