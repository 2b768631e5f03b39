"""Finds out what an expression stands for, without running any code of the program. `None` means unknown."""

from __future__ import annotations

import ast
import builtins
import inspect
import random
import sys
from contextlib import suppress
from dataclasses import dataclass, fields, is_dataclass
from functools import partial
from itertools import takewhile
from types import FunctionType, MethodType, ModuleType
from typing import Any, TypeAlias

from .._workflows.workflow import Workflow
from .scopes import Place, Scope, Variable, assigned_value
from .source import tree_of


@dataclass(frozen=True)
class Context:
    """This is `w` or a result of `w.with_options`, or else one of their members."""

    member: str = ""
    undo: Scope | None = None


@dataclass(frozen=True)
class Known:
    """An object that exists before the workflow runs. Use `type` on it, because a lazy object loads at `isinstance`."""

    value: Any

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Known) and self.value is other.value

    def __hash__(self) -> int:
        return id(self.value)


@dataclass(frozen=True)
class Instance:
    """An object that the workflow creates, and the names of its attributes that contain `w`."""

    cls: Known
    contexts: frozenset[str]


@dataclass(frozen=True)
class Method:
    function: Known
    owner: Instance | Known


Value: TypeAlias = Context | Known | Instance | Method | Scope | None
"""A `Scope` stands for an inner function."""


def has_context(value: Value) -> bool:
    return value == Context() or (isinstance(value, Instance) and bool(value.contexts))


class Values:
    def __init__(self) -> None:
        self.arguments: dict[Scope, dict[str, Value]] = {}
        """The parameters of each function, as of the call that was followed last."""
        self._scopes: dict[FunctionType, Scope | None] = {}
        self._open: set[Variable] = set()

    def scope_of(self, function: object) -> Scope | None:
        if type(function) is not FunctionType:
            return None
        if function not in self._scopes:
            tree = tree_of(function)
            self._scopes[function] = None if isinstance(tree, str) else Scope.of(tree, function)
        return self._scopes[function]

    def of(self, place: Place | None) -> Value:
        match place and place.node:
            case ast.Name(id=name) if place:
                variable = place.scope.find(name)
                return self.of_variable(variable) if variable else _outer_value(place.scope.origin, name)
            case ast.Attribute(value=owner, attr=name) if place:
                return _attribute(self.of(place[owner]), name)
            case ast.Lambda() if place:
                return place.scope.inner[place.node]
            case ast.Call() if place:
                return self._result(place)
        return None

    def callee(self, call: Place) -> Value:
        return self.of(call[call.node.func])

    def inner_function(self, place: Place) -> Scope | None:
        if isinstance(place.node, ast.Call) and place.node.args and self.callee(place) == Known(partial):
            place = place[place.node.args[0]]
        function = self.of(place)
        return function if isinstance(function, Scope) else None

    def member(self, place: Place) -> str | None:
        """Returns the member of `w` that this node calls."""
        callee = self.callee(place) if isinstance(place.node, ast.Call) else None
        return callee.member if isinstance(callee, Context) else None

    def bind(self, call: Place, function: Scope, *owner: Value) -> dict[str, Value]:
        """Returns the arguments by name. `owner` is the object of a method."""
        names = parameters_of(function)
        given = {name: self.of(one) for name, one in named_arguments(call, names[len(owner) :]).items()}
        return dict(zip(names, owner, strict=False)) | given

    def of_variable(self, variable: Variable) -> Value:
        if len(variable.bindings) != 1 or variable in self._open:
            return None
        [place] = variable.bindings
        if isinstance(node := place.node, ast.arg):
            return self.arguments.get(variable.scope, {}).get(variable.name)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            return None if node.decorator_list else place.scope.inner[node]
        if isinstance(node, ast.alias):
            return _imported(place.up.node, node)
        self._open.add(variable)
        value = self.of(assigned_value(place))
        self._open.remove(variable)
        return value

    def _result(self, call: Place) -> Value:
        match callee := self.callee(call):
            case Context(member="with_options"):
                undo = [call[one][one.value] for one in call.node.keywords if one.arg == "undo"]
                return Context(undo=self.inner_function(undo[0]) if undo else callee.undo)
            case Known(value) if value is random.SystemRandom or (value is random.Random and _lacks_seed(call)):
                return Known(random)
            case Known(value) if issubclass(type(value), type):
                return Instance(callee, frozenset(self._context_attributes(call, callee)))
        return None

    def _context_attributes(self, call: Place, cls: Known) -> list[str]:
        if not any(self.of(one) == Context() for one in arguments_of(call)):
            return []
        if init := self.scope_of(inspect.getattr_static(cls.value, "__init__")):
            self.arguments[init] = self.bind(call, init, Instance(cls, frozenset()))
            stores = ((one.node, assigned_value(one)) for one in init.places if isinstance(one.node, ast.Attribute))
            return [
                target.attr
                for target, value in stores
                if value and isinstance(value.node, ast.Name) and self.of(value) == Context()
            ]
        names = [one.name for one in fields(cls.value) if one.init] if is_dataclass(cls.value) else []
        return [name for name, one in named_arguments(call, names).items() if self.of(one) == Context()]


def parameters_of(function: Scope) -> list[str]:
    return [one.arg for one in (*function.node.args.posonlyargs, *function.node.args.args)]


def arguments_of(call: Place) -> list[Place]:
    return [*(call[one] for one in call.node.args), *(call[one][one.value] for one in call.node.keywords)]


def named_arguments(call: Place, positional: list[str]) -> dict[str, Place]:
    leading = takewhile(lambda one: not isinstance(one, ast.Starred), call.node.args)
    keywords = {one.arg: call[one][one.value] for one in call.node.keywords if one.arg}
    return {name: call[one] for name, one in zip(positional, leading, strict=False)} | keywords


def function_in(value: object) -> object:
    """Passes decorators that take `*args`. Any other one is followed as a function, since it may start a step."""
    for _ in range(100):
        is_followed = type(value) is FunctionType and value.__code__.co_argcount
        if is_followed or (wrapped := inspect.getattr_static(value, "__wrapped__", None)) is None:
            break
        value = wrapped
    return value


def is_async(callee: Value) -> bool:
    if isinstance(callee, Scope):
        return isinstance(callee.node, ast.AsyncFunctionDef)
    known = callee.function if isinstance(callee, Method) else callee
    function = known.value if isinstance(known, Known) else None
    return type(function) is Workflow or (type(function) is FunctionType and inspect.iscoroutinefunction(function))


def _outer_value(function: FunctionType, name: str) -> Known | None:
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    # A variable that is not assigned yet has an empty cell.
    with suppress(KeyError, ValueError):
        if name in cells:
            return Known(cells[name].cell_contents)
        return Known(function.__globals__.get(name, vars(builtins).get(name)))
    return None


def _imported(statement: Any, alias: ast.alias) -> Value:
    """Imports nothing. A module that is not loaded yet is unknown."""
    if isinstance(statement, ast.Import):
        return Known(sys.modules.get(alias.name if alias.asname else alias.name.partition(".")[0]))
    return None if statement.level else _attribute(Known(sys.modules.get(statement.module)), alias.name)


def _attribute(owner: Value, name: str) -> Value:
    if isinstance(owner, Context):
        return None if owner.member else Context(name, owner.undo)
    if isinstance(owner, Instance) and name in owner.contexts:
        return Context()
    if not isinstance(owner, Instance | Known):
        return None
    holder = owner.cls.value if isinstance(owner, Instance) else owner.value
    value = inspect.getattr_static(holder, name, None)
    if type(value) is staticmethod:
        return Known(value.__func__)
    if type(value) is classmethod:
        return Method(Known(value.__func__), owner.cls if isinstance(owner, Instance) else owner)
    is_object = isinstance(owner, Instance) or not issubclass(type(holder), type | ModuleType)
    if is_object and callable(value):
        cls = holder if isinstance(owner, Instance) else type(holder)
        if type(value) is not MethodType and inspect.getattr_static(cls, name, None) is value:
            return Method(Known(value), owner)
    # `__init__` may replace any other attribute of the class.
    return None if isinstance(owner, Instance) else Known(value)


def _lacks_seed(call: Place) -> bool:
    has_seed = any(getattr(node, "attr", None) == "seed" for node in ast.walk(call.scope.function.node))
    return not has_seed and not arguments_of(call)
