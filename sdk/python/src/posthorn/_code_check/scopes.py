"""The scopes of a function's tree, with the places that bind and use each variable."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass, field
from types import FunctionType
from typing import Any

from .source import Function

MUTATORS = frozenset(
    ("add", "append", "clear", "discard", "extend", "insert", "pop", "remove", "setdefault", "sort", "update")
)
_COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
_NAMED = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.ExceptHandler, ast.MatchAs, ast.MatchStar)


@dataclass(eq=False)
class Place:
    """A node of a tree, with its parent and the scope in which it is evaluated."""

    node: Any
    parent: Place | None
    scope: Scope
    children: dict[ast.AST, Place] = field(default_factory=dict)

    def __getitem__(self, node: ast.AST) -> Place:
        return self.children[node]

    @property
    def up(self) -> Place:
        return self.parent or self

    @property
    def start(self) -> tuple[int, int]:
        return self.node.lineno, self.node.col_offset

    @property
    def end(self) -> tuple[int, int]:
        return self.node.end_lineno, self.node.end_col_offset

    def outwards(self) -> Iterator[Place]:
        """Yields itself and its ancestors within the body of its function."""
        place: Place | None = self
        while place and place.node is not self.scope.function.node:
            yield place
            place = place.parent

    @property
    def statement(self) -> Place:
        return next((one for one in self.outwards() if isinstance(one.node, ast.stmt)), self)

    def is_in(self, *kinds: type[ast.AST]) -> bool:
        return isinstance(self.up.node, kinds)

    def loops(self) -> set[Place]:
        return {one for one in self.outwards() if isinstance(one.node, (ast.For, ast.AsyncFor, ast.While))}


@dataclass(eq=False)
class Variable:
    name: str
    scope: Scope
    bindings: list[Place] = field(default_factory=list)
    reads: list[Place] = field(default_factory=list)


class Scope:
    """A function, a class or a comprehension. `origin` is the outermost function, which has the other variables."""

    def __init__(self, node: Any, outer: Scope | None, origin: FunctionType) -> None:
        self.node, self.outer, self.origin = node, outer, origin
        self.function: Scope = outer.function if outer and isinstance(node, _COMPREHENSIONS) else self
        self.places: list[Place] = []
        """For a function: the nodes of its body, without those of inner functions."""
        self.inner: dict[ast.AST, Scope] = {}
        self.variables: dict[str, Variable] = {}
        self.declared: dict[str, ast.AST] = {}

    @classmethod
    def of(cls, tree: Function, origin: FunctionType) -> Scope:
        scope, places = cls(tree, None, origin), list[Place]()
        scope._add_children(Place(tree, None, scope), None, places)
        bindings = [(name, one) for one in places if (name := _bound_name(one))]
        for name, place in bindings:
            if name not in (owner := _binding_scope(place)).declared:
                owner.variables.setdefault(name, Variable(name, owner))
        for name, place in bindings:
            is_declaration = isinstance(place.up.node, ast.AnnAssign) and not place.up.node.value
            if not is_declaration and (variable := _binding_scope(place).find(name)):
                variable.bindings.append(place)
        for place in places:
            is_read = isinstance(place.node, ast.Name) and isinstance(place.node.ctx, ast.Load)
            if is_read and (variable := place.scope.find(place.node.id)):
                variable.reads.append(place)
        return scope

    def find(self, name: str) -> Variable | None:
        """Returns `None` for a variable of the module or of the closure of `origin`."""
        scope: Scope | None = self
        while scope and not isinstance(scope.declared.get(name), ast.Global):
            if name in scope.variables and (scope is self or not isinstance(scope.node, ast.ClassDef)):
                return scope.variables[name]
            scope = scope.outer
        return None

    def _add_children(self, parent: Place, outer: Scope | None, places: list[Place]) -> None:
        """`outer` evaluates the decorators, the defaults and the first iterable of this scope's node."""
        outside = _evaluated_outside(self.node)
        pending = [(node, parent, self) for node in ast.iter_child_nodes(self.node)]
        for node, up, scope in pending:
            if node in outside:
                if outer is None:
                    continue
                scope = outer
            place = up.children[node] = Place(node, up, scope)
            places.append(place)
            scope.function.places.append(place)
            if isinstance(node, (Function, ast.ClassDef, *_COMPREHENSIONS)):
                scope.inner[node] = Scope(node, scope, self.origin)
                scope.inner[node]._add_children(place, scope, places)
                continue
            if isinstance(node, ast.Global | ast.Nonlocal):
                scope.declared |= dict.fromkeys(node.names, node)
            pending += [(child, place, scope) for child in ast.iter_child_nodes(node)]


def _evaluated_outside(node: Any) -> list[ast.AST | None]:
    if isinstance(node, _COMPREHENSIONS):
        return [node.generators[0].iter]
    defaults = node.bases if isinstance(node, ast.ClassDef) else [*node.args.defaults, *node.args.kw_defaults]
    return [*getattr(node, "decorator_list", ()), *defaults]


def _bound_name(place: Place) -> str | None:
    node = place.node
    if isinstance(node, ast.Name):
        return None if isinstance(node.ctx, ast.Load) else node.id
    if isinstance(node, ast.alias):
        return node.asname or node.name.partition(".")[0]
    if isinstance(node, ast.arg):
        return node.arg
    return node.name if isinstance(node, _NAMED) else node.rest if isinstance(node, ast.MatchMapping) else None


def _binding_scope(place: Place) -> Scope:
    return place.scope.function if isinstance(place.up.node, ast.NamedExpr) else place.scope


def part_of(name: Place) -> str | None:
    """Returns the attribute or the constant key that follows a variable, or `None` if it may be used as a whole."""
    match name.up.node, name.up.up.node:
        case ast.Subscript(slice=ast.Constant(key)), _:
            return repr(key)
        case ast.Attribute(attr="get"), ast.Call(args=[ast.Constant(key), *_]):
            return repr(key)
        case ast.Attribute() as method, ast.Call(func=function) if method is function:
            return None
        case ast.Attribute(attr=attribute), _:
            return None if attribute in MUTATORS else f".{attribute}"
    return None


def path_from(name: Place) -> Place:
    """Returns the whole chain of attributes and keys that begins with a variable."""
    while name.is_in(ast.Attribute, ast.Subscript) and name.up.node.value is name.node:
        name = name.up
    return name


def may_overlap(one: Place, other: Place) -> bool:
    parts = {part_of(one), part_of(other)}
    return len(parts) == 1 or None in parts


def assigned_value(target: Place) -> Place | None:
    """Returns the expression that a plain assignment gives to its target."""
    node = target.up.node
    is_plain = isinstance(node, ast.Assign | ast.AnnAssign | ast.NamedExpr) and node.value
    return target.up[node.value] if is_plain else None
