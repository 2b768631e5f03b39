"""Checks the code of a kind once, before it runs. It refuses only what is certainly wrong."""

import inspect
import logging
from collections.abc import Iterable
from types import FunctionType
from typing import Any
from weakref import WeakKeyDictionary

from .._actors.actor_kind import ActorKind
from .._kind import Kind
from .._workflows.workflow import Workflow
from .calls import missing_awaits, missing_awaits_in, unrecorded_values
from .flow import Flow
from .scopes import Place
from .source import tree_of
from .values import Instance, Known
from .variables import mistakes_in_variables

_logger = logging.getLogger("posthorn.worker")
_refusals: WeakKeyDictionary[Kind, list[str]] = WeakKeyDictionary()


def refusals_of(kinds: Iterable[Kind]) -> dict[Kind, list[str]]:
    """Returns the mistakes of each kind that has any."""
    served = list(kinds)
    for kind in served:
        if kind not in _refusals:
            _refusals[kind] = _check(kind)
    return {kind: _refusals[kind] for kind in served if _refusals[kind]}


def texts_of_refusals(kinds: Iterable[Kind]) -> list[str]:
    return [text for texts in refusals_of(kinds).values() for text in texts]


def _check(kind: Any) -> list[str]:
    try:
        if isinstance(kind, ActorKind):
            members = ((name, one) for cls in kind.cls.__mro__ for name, one in vars(cls).items())
            methods = [one for name, one in members if not name.startswith("__")]
            found = missing_awaits_in(methods, Instance(Known(kind.cls), frozenset()))
            return [f"the actor '{kind.name}' is refused: {text}" for text in _with_lines(found)]
        if not isinstance(kind, Workflow):
            return [f"the activity '{kind.name}' is refused: {text}" for text in _with_lines(missing_awaits_in([kind]))]
        function = inspect.unwrap(kind)
        reason = tree_of(function) if type(function) is FunctionType else "it is not a plain function"
        if not isinstance(reason, str):
            return [f"the workflow '{kind.name}' is refused: {text}" for text in mistakes_in(kind)]
    except RecursionError:
        reason = "its code is nested too deeply"
    _logger.warning("the %s '%s' was not checked: %s", kind.manifest()["type"], kind.name, reason)
    return []


def mistakes_in(workflow: Any) -> list[str]:
    flow = Flow(workflow)
    of_steps = (place for step in flow.steps for place in step.places)
    awaits = [*missing_awaits(flow, [*flow.calls, *of_steps]), *missing_awaits_in(flow.step_functions)]
    return _with_lines([*awaits, *unrecorded_values(flow), *mistakes_in_variables(flow)])


def _with_lines(mistakes: Iterable[tuple[Place, str]]) -> list[str]:
    found = {(place.scope.origin.__code__.co_filename, *place.start, text) for place, text in mistakes}
    return [f"{text}\n    at {file}:{line}" for file, line, _, text in sorted(found)]
