"""Reads from bytecode whether a workflow depends on an attribute of one of its objects.

A client may keep a token, a counter or a cache in its attributes. It works without them after a replay, because each
function that reads such an attribute also fills it. So only the workflow's own code and other readers count.
"""

from __future__ import annotations

import dis
import inspect
from collections.abc import Iterator, Mapping
from functools import cached_property, lru_cache
from itertools import pairwise
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any, NamedTuple

from ..data.named_parts import attributes_assigned_by
from ..data.own_objects import Item, is_of_application, parts_of
from ..event_loop.lines import awaiting_frames
from .execution import Execution

_CHANGING_METHODS = frozenset(
    {"add", "append", "appendleft", "clear", "discard", "extend", "insert", "pop", "popleft", "popitem", "remove"}
    | {"setdefault", "update"}
)
_CHANGING_OPERATIONS = ("STORE_SUBSCR", "DELETE_SUBSCR", "STORE_SLICE")


class _Scope(NamedTuple):
    code: CodeType
    variables: frozenset[str]
    """These may be the object, or contain it."""
    names: Mapping[str, Any]


class _Operation(NamedTuple):
    sort: str
    """`variable` or `attribute` for a load, and else the name of the instruction."""
    name: Any


def is_read_by_workflow(execution: Execution, owner: object, attribute: str) -> bool:
    """The execution must be waiting."""
    module = execution.workflow.module
    frames = [frame for task in [*execution.loop.tasks] for frame, _ in awaiting_frames(task.get_coro())]
    own = (frame for frame in frames if is_of_application(frame.f_globals.get("__name__"), module))
    return any(_Search(frame, owner, attribute, module).has_reader() for frame in own)


class _Search:
    """Follows the object from the variables of one frame into its methods, and into the functions that get it."""

    def __init__(self, frame: FrameType, owner: object, attribute: str, module: str) -> None:
        self._attribute = attribute
        self._module = module
        # The classes of the object and of those that contain it, and the keys under which they do.
        self._classes: set[type] = {type(owner)}
        self._keys: set[str | Item] = set()
        variables = dict(frame.f_locals)
        holders = self._holders_of(owner, [*variables.values()])
        self._is_item = any(isinstance(key, Item) for key in self._keys)
        self._others = {name for name, one in variables.items() if one is not None and type(one) not in self._classes}
        names = frozenset(name for name, value in variables.items() if id(value) in holders)
        self._root = _Scope(frame.f_code, names, frame.f_globals | variables)

    def has_reader(self) -> bool:
        if not self._root.variables:
            return False
        reads, callees = self._uses(self._root)
        return reads or any(self._only_reads(callee) for callee in callees)

    def _holders_of(self, owner: object, values: list[object]) -> set[int]:
        parents: dict[int, list[tuple[object, str | Item]]] = {}
        seen = set()
        for value in values:
            if id(value) not in seen:
                seen.add(id(value))
                for key, part in parts_of(value, self._module).items():
                    parents.setdefault(id(part), []).append((value, key))
                    values.append(part)
        holders = [owner]
        for one in holders:
            for parent, key in parents.pop(id(one), ()):
                holders.append(parent)
                self._classes.add(type(parent))
                self._keys.add(key)
        return {*map(id, holders)}

    def _only_reads(self, first: _Scope) -> bool:
        scopes, seen, is_read = [first], set(), False
        for scope in scopes:
            if (scope.code, scope.variables) not in seen:
                seen.add((scope.code, scope.variables))
                reads, callees = self._uses(scope)
                if self._attribute in attributes_assigned_by(scope.code) or (reads and self._may_change(scope.code)):
                    return False
                is_read |= reads
                scopes += callees
        return is_read

    def _may_change(self, code: CodeType) -> bool:
        return any(
            one.sort in _CHANGING_OPERATIONS or (before.name == self._attribute and one.name in _CHANGING_METHODS)
            for before, one in pairwise(_operations_of(code))
        )

    def _uses(self, scope: _Scope) -> tuple[bool, list[_Scope]]:
        """Returns whether the code itself reads the attribute, and the code that it may run with the object."""
        inner = [one for one in scope.code.co_consts if isinstance(one, CodeType)]
        callees = [_Scope(one, scope.variables.intersection(one.co_freevars), scope.names) for one in inner]
        names = {**scope.names, **{one.co_name: one for one in inner}}
        reads, named, function = False, None, None
        for before, one in pairwise(_operations_of(scope.code)):
            is_variable = before.sort == "variable" and before.name in scope.variables
            if one.sort != "attribute":
                if is_variable:
                    reads |= function is vars
                    callees += self._scopes_of(function, scope, before.name)
            elif is_variable or self._may_load_object(before):
                reads |= one.name in (self._attribute, "__dict__")
                callees += self._methods(one.name, scope)
            # The last function that the statement has named is taken to get the arguments that follow.
            if one.sort == "attribute" and isinstance(named, ModuleType | type):
                named = inspect.getattr_static(named, one.name, None)
            else:
                named = names.get(one.name, vars if one.name == "vars" else None) if one.sort == "variable" else None
            if named is vars or isinstance(named, FunctionType | CodeType):
                function = named
            elif one.sort.startswith(("POP_TOP", "STORE_", "RETURN_")):
                function = None
        return reads, callees

    def _may_load_object(self, one: _Operation) -> bool:
        # Code may give an item of a container any name.
        if self._is_item:
            return one.sort != "variable" or one.name not in self._others
        return one.sort == "attribute" and one.name in self._keys

    def _methods(self, name: str, caller: _Scope) -> Iterator[_Scope]:
        for member in (vars(base).get(name) for cls in self._classes for base in cls.__mro__):
            if isinstance(member, property | cached_property):
                yield from self._scopes_of(member.fget if isinstance(member, property) else member.func, caller, "self")
            else:
                yield from self._scopes_of(member, caller, "self")

    def _scopes_of(self, function: object, caller: _Scope, variable: str) -> Iterator[_Scope]:
        """The object goes to the parameter with the name of its `variable`, or else to any."""
        if isinstance(function, FunctionType):
            function = inspect.unwrap(function)
        if isinstance(function, FunctionType) and is_of_application(function.__module__, self._module):
            code, names = function.__code__, function.__globals__
        elif isinstance(function, CodeType):
            code, names = function, dict(caller.names)
        else:
            return
        parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        yield _Scope(code, frozenset([variable] if variable in parameters else parameters), names)


@lru_cache(maxsize=1024)
def _operations_of(code: CodeType) -> tuple[_Operation, ...]:
    """Hides the differences between the versions of Python."""
    operations, cells = [_Operation("", None)], code.co_cellvars + code.co_freevars
    for one in dis.Bytecode(code):
        # From Python 3.13 on, one instruction may have two variables.
        names = one.argval if isinstance(one.argval, tuple) else (one.argval,)
        if one.opname in ("LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR"):
            operations.append(_Operation("attribute", one.argval))
        elif one.opname in ("LOAD_DEREF", "LOAD_GLOBAL"):
            operations.append(_Operation("variable", one.argval))
        elif one.opname.startswith("LOAD_FAST"):
            # For a cell, this instruction builds a closure.
            operations += (_Operation("" if name in cells else "variable", name) for name in names)
        elif one.opname == "STORE_FAST_LOAD_FAST":
            operations += (_Operation("STORE_FAST", None), _Operation("variable", names[1]))
        elif one.opname not in ("COPY", "EXTENDED_ARG"):
            operations.append(_Operation(one.opname, None))
    return tuple(operations)
