"""Finds the code that runs as a part of a workflow, the code of its steps, and where its values go."""

from __future__ import annotations

import ast
import inspect
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable
from dataclasses import is_dataclass
from types import SimpleNamespace
from typing import NamedTuple

from .scopes import MUTATORS, Place, Scope, Variable, assigned_value, may_overlap
from .values import (
    Context,
    Instance,
    Known,
    Method,
    Value,
    Values,
    arguments_of,
    function_in,
    has_context,
    named_arguments,
    parameters_of,
)

_HANDLERS = ("on_signal", "on_update", "on_cancel", "condition")
_FUNCTION_POSITIONS = {"step": 0, "on_failure": 0, "run": 1}
CONTAINER_LITERALS = (ast.List, ast.Dict, ast.Set, ast.ListComp, ast.DictComp, ast.SetComp)
_CONTAINERS = (list, dict, set, deque, defaultdict, Counter, OrderedDict, SimpleNamespace)


class StepCode(NamedTuple):
    """`places` are the nodes of an inner function and of those that it calls. `call` starts or registers it."""

    places: set[Place]
    call: Place
    is_compensation: bool


class Flow(Values):
    """Follows inner functions, handlers, and the functions and methods that get `w`."""

    def __init__(self, function: Callable[..., object]) -> None:
        super().__init__()
        self.calls: dict[Place, Value] = {}
        """The calls in the workflow's code, each with its callee."""
        self.steps: list[StepCode] = []
        self.step_functions: list[object] = []
        """The functions of steps that are defined outside of the workflow."""
        self.callers: dict[Scope, list[Place | None]] = defaultdict(list)
        """The calls of each function of the workflow's code. `None` stands for the SDK."""
        self.root = self.scope_of(inspect.unwrap(function))
        self._parameters: dict[Place, Variable | None] = {}
        self._followed: set[object] = set()
        for scope in filter(None, (self.scope_of(function_in(function)), self.root)):
            self._follow(scope, dict.fromkeys(parameters_of(scope)[:1], Context()), None)

    def _follow(self, scope: Scope, arguments: dict[str, Value], caller: Place | None) -> None:
        self.callers[scope].append(caller)
        if (key := (scope, frozenset(arguments.items()))) in self._followed:
            return
        self._followed.add(key)
        for call in _calls_in(scope):
            self.arguments[scope] = arguments
            self.calls[call] = callee = self.callee(call)
            if isinstance(callee, Context):
                self._add_functions(call, callee)
            elif isinstance(callee, Scope):
                self._follow_call(call, callee)
            elif isinstance(callee, Known | Method):
                self._follow_helper(call, callee)

    def _follow_helper(self, call: Place, callee: Known | Method) -> None:
        function, owner = (callee.function, [callee.owner]) if isinstance(callee, Method) else (callee, [])
        helper = function.value
        if isinstance(made := self.of(call), Instance):
            helper, owner = inspect.getattr_static(helper, "__init__"), [made]
        given = [*owner, *map(self.of, arguments_of(call))]
        if any(map(has_context, given)) and (scope := self.scope_of(function_in(helper))):
            self._follow_call(call, scope, *owner)

    def _follow_call(self, call: Place, scope: Scope, *owner: Value) -> None:
        for name, argument in named_arguments(call, parameters_of(scope)[len(owner) :]).items():
            self._parameters[argument] = scope.variables.get(name)
        self._follow(scope, self.bind(call, scope, *owner), call)

    def _add_functions(self, call: Place, callee: Context) -> None:
        for position, argument in enumerate(call[one] for one in call.node.args):
            function = self.inner_function(argument)
            if function and callee.member in _HANDLERS:
                self._follow(function, {}, None)
            elif position != _FUNCTION_POSITIONS.get(callee.member):
                continue
            elif isinstance(known := self.of(argument), Known):
                self.step_functions.append(known.value)
            elif function or getattr(argument.node, "attr", None) in MUTATORS:
                # The other form is a method of a variable, as in `w.step(items.append, item)`.
                places = self._reached_from(function) if function else {*argument.children.values()}
                self.steps.append(StepCode(places, call, callee.member == "on_failure"))
        if callee.undo and callee.member == "step":
            self.steps.append(StepCode(self._reached_from(callee.undo), call, True))

    def _reached_from(self, function: Scope) -> set[Place]:
        scopes = [function]
        # The loop also visits the functions that it adds.
        for scope in scopes:
            for callee in map(self.callee, _calls_in(scope)):
                if isinstance(callee, Scope) and callee not in scopes:
                    scopes.append(callee)
        return {place for scope in scopes for place in scope.places}

    def is_used(self, place: Place) -> bool:
        """Returns true if the value reaches a step, a wait, a result or a decision, and not only a log or a metric."""
        return self._any_used([place], set())

    def _any_used(self, places: Iterable[Place], seen: set[Place]) -> bool:
        for place in places:
            if place not in seen:
                seen.add(place)
                if any(place in step.places for step in self.steps) or self._is_used(place, seen):
                    return True
        return False

    def _is_used(self, place: Place, seen: set[Place]) -> bool:
        for one in place.outwards():
            if one is not place and self._acts(one):
                return True
            if one in self._parameters:
                return (parameter := self._parameters[one]) is not None and self._any_used(parameter.reads, seen)
            if isinstance(one.node, ast.NamedExpr) and self._is_target_used(one[one.node.target], seen):
                return True
            if isinstance(one.node, ast.stmt):
                return self._has_effect(one, seen)
        return self._is_result_used(place.scope.function, seen)

    def _acts(self, place: Place) -> bool:
        return isinstance(place.node, ast.Await) or bool(self.member(place))

    def _has_effect(self, statement: Place, seen: set[Place]) -> bool:
        match node := statement.node:
            case ast.Assign():
                return any(self._is_target_used(statement[target], seen) for target in node.targets)
            case ast.AnnAssign() | ast.AugAssign():
                return self._is_target_used(statement[node.target], seen)
            case ast.Expr(value=ast.Call(func=ast.Attribute(attr=method) as function) as call) if method in MUTATORS:
                return self._is_target_used(statement[call][function], seen)
            case ast.Return():
                return self._is_result_used(statement.scope.function, seen)
            case ast.If():
                first, last = statement[node.body[0]].start, statement.end
                inside = (one for one in statement.scope.function.places if hasattr(one.node, "lineno"))
                return any(
                    self._acts(one) or self._has_effect(one, seen) for one in inside if first <= one.start < last
                )
        return isinstance(node, ast.While | ast.For | ast.AsyncFor | ast.Match | ast.Raise | ast.Break | ast.Continue)

    def _is_target_used(self, target: Place, seen: set[Place]) -> bool:
        if isinstance(target.node, ast.Tuple | ast.List):
            return any(self._is_target_used(target[one], seen) for one in target.node.elts)
        while isinstance(target.node, ast.Attribute | ast.Subscript):
            target = target[target.node.value]
        variable = target.scope.find(target.node.id) if isinstance(target.node, ast.Name) else None
        # A parameter such as `self` may be a program's object that collects metrics.
        if variable is None or (target not in variable.bindings and not self.is_data(variable)):
            return False
        return self._any_used((one for one in variable.reads if may_overlap(one, target)), seen)

    def _is_result_used(self, function: Scope, seen: set[Place]) -> bool:
        callers = self.callers.get(function, [])
        return None in callers or self._any_used(filter(None, callers), seen)

    def is_data(self, variable: Variable) -> bool:
        """Returns true if it always contains an input, a step's result, or a new container or record."""
        return all(self._is_data(one) for one in variable.bindings)

    def _is_data(self, binding: Place) -> bool:
        if isinstance(binding.node, ast.arg):
            return binding.scope is self.root and self.of_variable(binding.scope.variables[binding.node.arg]) is None
        if (value := assigned_value(binding)) is None:
            return False
        if isinstance(value.node, ast.Await):
            return bool(self.member(value[value.node.value]))
        if isinstance(value.node, ast.Call) and isinstance(made := self.of(value), Instance):
            return _is_data_class(made.cls.value)
        return isinstance(value.node, (ast.Constant, *CONTAINER_LITERALS))


def _is_data_class(cls: type) -> bool:
    is_model = inspect.getattr_static(cls, "__pydantic_fields_set__", None) is not None
    return is_model or is_dataclass(cls) or any(cls is one for one in _CONTAINERS)


def _calls_in(scope: Scope) -> list[Place]:
    return [one for one in scope.places if isinstance(one.node, ast.Call)]
