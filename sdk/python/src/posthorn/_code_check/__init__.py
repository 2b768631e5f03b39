"""Checks the code of a workflow once, before it runs. It refuses only what is certainly wrong."""

import inspect
import logging
from collections.abc import Iterable
from types import FunctionType
from typing import Any
from weakref import WeakKeyDictionary

from .._workflows.workflow import Workflow
from .calls import mistakes_in_calls
from .flow import Flow
from .source import tree_of
from .variables import mistakes_in_variables

_logger = logging.getLogger("posthorn.worker")
_refusals: WeakKeyDictionary[Workflow[..., Any], list[str]] = WeakKeyDictionary()


def refusals_of(kinds: Iterable[object]) -> dict[str, list[str]]:
    """Returns the mistakes of each workflow that has any."""
    workflows = [kind for kind in kinds if isinstance(kind, Workflow)]
    for workflow in workflows:
        if workflow not in _refusals:
            _refusals[workflow] = _check(workflow)
    return {workflow.name: _refusals[workflow] for workflow in workflows if _refusals[workflow]}


def _check(workflow: Workflow[..., Any]) -> list[str]:
    function = inspect.unwrap(workflow)
    tree = tree_of(function) if type(function) is FunctionType else "it is not a plain function"
    try:
        if not isinstance(tree, str):
            return [f"the workflow '{workflow.name}' is refused: {text}" for text in mistakes_in(workflow)]
    except RecursionError:
        tree = "its code is nested too deeply"
    _logger.warning("the workflow '%s' was not checked: %s", workflow.name, tree)
    return []


def mistakes_in(function: Any) -> list[str]:
    flow = Flow(function)
    found = {
        (place.scope.origin.__code__.co_filename, *place.start, text)
        for place, text in (*mistakes_in_calls(flow), *mistakes_in_variables(flow))
    }
    return [f"{text}\n    at {file}:{line}" for file, line, _, text in sorted(found)]
