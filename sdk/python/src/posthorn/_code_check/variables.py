"""The rules for the variables that a workflow shares with the functions of its steps and compensations."""

import ast
from collections.abc import Iterator

from .calls import STEPS, WAITS
from .flow import CONTAINER_LITERALS, Flow, StepCode
from .scopes import MUTATORS, Place, Scope, Variable, assigned_value, may_overlap, part_of, path_from
from .values import Instance

_PAUSES = (ast.Await, ast.AsyncWith, ast.AsyncFor, ast.Break, ast.Return, ast.Raise, ast.Yield)
_CHANGED = (
    "a {} changes the variable '{}', which the workflow reads, and a replay does not repeat that. "
    "Return the value from a step, and assign it in the workflow"
)
_LATE = (
    "a compensation reads the variable '{}', which gets its value after a later wait, so it never sees that value. "
    "Read `posthorn.attempt().step_result` in an undo, register the compensation later, "
    "or pass it the value of a loop's previous round as an argument"
)
_NEXT_ROUND = (
    "a compensation reads the loop's variable '{}', which gets its next value before the workflow waits again. "
    "Pass it as an argument"
)


def mistakes_in_variables(flow: Flow) -> Iterator[tuple[Place, str]]:
    for step in flow.steps:
        for place in step.places:
            variable = place.scope.find(place.node.id) if isinstance(place.node, ast.Name) else None
            if variable is None or not _is_shared(flow, variable.scope.function, step):
                continue
            if _is_write(flow, variable, place):
                if any(_sees(flow, variable, read, place, step) for read in _other_reads(flow, variable)):
                    yield place, _CHANGED.format("compensation" if step.is_compensation else "step", variable.name)
            elif step.is_compensation and step.call.scope.function is variable.scope.function:
                if _is_filled_late(flow, variable, step):
                    yield place, _LATE.format(variable.name)
                elif _is_of_next_round(flow, variable, step.call):
                    yield place, _NEXT_ROUND.format(variable.name)


def _is_shared(flow: Flow, owner: Scope, step: StepCode) -> bool:
    """A function that both the workflow and the step call has new variables in each call."""
    return owner in flow.callers and owner.places[0] not in step.places


def _is_write(flow: Flow, variable: Variable, name: Place) -> bool:
    path = path_from(name)
    if not isinstance(path.node.ctx, ast.Load):
        return path is name or flow.is_data(variable) or isinstance(flow.of_variable(variable), Instance)
    # A record, or an object in a container, may have a method `add` or `update` that changes nothing.
    is_container = path is name.up and all(_is_container(flow, assigned_value(one)) for one in variable.bindings)
    method = getattr(path.node, "attr", None)
    return method in (MUTATORS if is_container else ("append", "extend")) and flow.is_data(variable)


def _is_container(flow: Flow, value: Place | None) -> bool:
    if isinstance(made := flow.of(value), Instance):
        return made.cls.value.__module__ in ("builtins", "collections")
    return value is not None and isinstance(value.node, CONTAINER_LITERALS)


def _other_reads(flow: Flow, variable: Variable) -> list[Place]:
    """A function that also changes the variable may keep a cache in it."""
    writes = {one for one in (*variable.bindings, *variable.reads) if _is_name(one) and _is_write(flow, variable, one)}
    writers = [step.places for step in flow.steps if step.places & writes]
    return [one for one in variable.reads if one not in writes and not any(one in places for places in writers)]


def _is_name(place: Place) -> bool:
    return isinstance(place.node, ast.Name)


def _sees(flow: Flow, variable: Variable, read: Place, write: Place, step: StepCode) -> bool:
    """Returns true if `read` would get the value of `write`."""
    if write not in variable.bindings:
        # An ordinary object may be a client, which the workflow only hands on.
        is_part = part_of(read) == part_of(write) or (flow.is_data(variable) and may_overlap(read, write))
        if not is_part and not read.is_in(ast.Return):
            return False
    function = variable.scope.function
    if read.scope.function is function and step.call.scope.function is function:
        if read.start < step.call.end and not read.loops() & step.call.loops():
            return False
        own = (one for one in variable.bindings if one.scope.function is function and assigned_value(one))
        if any(step.call.end <= one.statement.end <= read.start for one in own):
            return False
    return flow.is_used(read)


def _is_filled_late(flow: Flow, variable: Variable, step: StepCode) -> bool:
    """Returns true if the variable is missing or empty until a wait that follows the registration."""
    call, uses = step.call, [one for one in variable.reads if one not in step.places]
    writes = [one for one in variable.bindings if not _is_blank(assigned_value(one))]
    writes += (one for one in uses if _is_write(flow, variable, one))
    # Any code that gets a container may fill it.
    is_container = any(_is_container(flow, assigned_value(one)) for one in variable.bindings)
    if not all(_follows_wait(flow, one, call) for one in (writes + uses if is_container else writes)):
        return False
    if any(one.loops() & call.loops() and _keeps_round(one) for one in writes):
        return False
    return any(_branches(call) <= _branches(one) for one in writes)


def _keeps_round(write: Place) -> bool:
    """After `previous = item`, a compensation may mean the item of the round before."""
    value = assigned_value(write)
    source = write.scope.find(value.node.id) if value and _is_name(value) else None
    return source is not None and all(one.statement in write.loops() for one in source.bindings)


def _follows_wait(flow: Flow, place: Place, call: Place) -> bool:
    if place.scope.function is not call.scope.function or not _is_name(place):
        return False
    is_simple = isinstance(place.statement.node, ast.Assign | ast.AnnAssign | ast.Expr)
    end = place.statement.end if is_simple else place.start
    return any(call.end <= one.end <= end and _branches(one) <= _branches(place) for one in _waits(flow, call))


def _waits(flow: Flow, beside: Place) -> list[Place]:
    """Returns each `await` in the same function that certainly waits. A condition may hold already."""
    awaits = (one for one in beside.scope.function.places if isinstance(one.node, ast.Await))
    return [one for one in awaits if flow.member(one[one.node.value]) in {*WAITS, *STEPS} - {"condition"}]


def _branches(place: Place) -> set[object]:
    """Returns the conditional blocks around a node."""
    return {
        (one.up, one.node in one.up.node.body) if one.is_in(ast.If, ast.For, ast.While) else one
        for one in place.outwards()
        if one.is_in(ast.If, ast.For, ast.While, ast.IfExp, ast.BoolOp)
        or isinstance(one.node, ast.ExceptHandler | ast.match_case)
    }


def _is_blank(value: Place | None) -> bool:
    match value and value.node:
        case ast.Constant(None | False | "") | ast.List(elts=[]) | ast.Dict(keys=[]):
            return True
    return False


def _is_of_next_round(flow: Flow, variable: Variable, call: Place) -> bool:
    """Returns true if the body of a `for` waits before the registration, but not after it."""
    for loop in call.loops() & {one.statement for one in variable.bindings}:
        body = [one for one in call.scope.function.places if isinstance(one.node, _PAUSES) and loop in one.loops()]
        if isinstance(loop.node, ast.For) and all(one.end < call.end for one in body):
            return any(one in body for one in _waits(flow, call))
    return False
