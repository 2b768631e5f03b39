"""The rules for calls: a missing `await`, and randomness or the clock in a workflow's own code."""

import ast
import random
import secrets  # noqa: F401  A workflow may import it only inside its function.
from collections.abc import Iterable, Iterator
from datetime import date
from types import BuiltinFunctionType, ClassMethodDescriptorType, FunctionType, MethodType, ModuleType

from .flow import Flow
from .scopes import Place, Scope
from .values import Context, Known, Method, Value, Values, arguments_of, function_in, is_async, parameters_of

WAITS = ("sleep", "sleep_until", "signal", "update", "condition", "any")
STEPS = ("step", "call", "activity", "child")

_CLOCK = "Use `w.now()`"
_RANDOM = "Use `w.random()`, or a `random.Random(w.random())`"
_SECRET = "Use `w.uuid()`, or make the value in a step"
_TIMERS = ("time", "monotonic", "perf_counter")
_REMEDIES = {
    **{f"time.{name}{unit}": _CLOCK for name in _TIMERS for unit in ("", "_ns")},
    **dict.fromkeys(("datetime.now", "datetime.utcnow", "datetime.today", "django.utils.timezone.now"), _CLOCK),
    **{f"uuid.uuid{version}": "Use `w.uuid()`" for version in (1, 4, 6, 7)},
    **dict.fromkeys(("posix.urandom", "posix.getrandom", "nt.urandom", "secrets"), _SECRET),
    "random": _RANDOM,
}
# These read the clock only if they get this number of arguments.
_DEFAULT_TIMES = {
    **dict.fromkeys(("time.gmtime", "time.localtime", "time.ctime", "time.asctime"), 0),
    **dict.fromkeys(("django.utils.timezone.localtime", "django.utils.timezone.localdate"), 0),
    "time.strftime": 1,
}


def missing_awaits(values: Values, places: Iterable[Place]) -> Iterator[tuple[Place, str]]:
    for call in (one for one in places if isinstance(one.node, ast.Call)):
        if _is_tested(call) and (values.member(call) in WAITS + STEPS or is_async(values.callee(call))):
            yield call, f"it uses {_text(call)} as a truth value, which is always true. Add `await`"
        elif call.is_in(ast.Expr) and (values.member(call) in WAITS or is_async(values.callee(call))):
            yield call, f"it drops the result of {_text(call)}, so it does not wait. Add `await`"


def missing_awaits_in(functions: Iterable[object], owner: Value = None) -> Iterator[tuple[Place, str]]:
    """Checks code that is not replayed. `owner` is the `self` of methods."""
    values = Values()
    for function in functions:
        if scope := values.scope_of(function_in(function)):
            is_method = type(function) is FunctionType
            values.arguments[scope] = dict.fromkeys(parameters_of(scope)[:1], owner if is_method else None)
            yield from missing_awaits(values, scope.places)


def unrecorded_values(flow: Flow) -> Iterator[tuple[Place, str]]:
    for call, callee in flow.calls.items():
        remedy = _remedy(call, callee)
        if remedy and _has_outcome(flow, call) and not _has_fallback(flow, call.scope.function):
            yield call, f"it calls {_text(call)}, which gives another value in each replay. {remedy}"


def _text(call: Place) -> str:
    """Leaves out the arguments, which may contain a secret."""
    node, names = call.node.func, list[str]()
    while isinstance(node, ast.Attribute):
        names.insert(0, node.attr)
        node = node.value
    return f"`{'.'.join([node.id, *names] if isinstance(node, ast.Name) else names)}()`"


def _is_tested(place: Place) -> bool:
    match node := place.up.node:
        case ast.BoolOp():
            return place.node is not node.values[-1] or _is_tested(place.up)
        case ast.NamedExpr():
            return _is_tested(place.up)
        case ast.comprehension():
            return place.node in node.ifs
    return isinstance(getattr(node, "op", None), ast.Not) or getattr(node, "test", None) is place.node


def _has_outcome(flow: Flow, call: Place) -> bool:
    return getattr(call.node.func, "attr", getattr(call.node.func, "id", "")) == "shuffle" or flow.is_used(call)


def _has_fallback(flow: Flow, function: Scope) -> bool:
    """A helper may also serve other callers, as with `now or datetime.now()` or `if w is None`."""
    if function is flow.root:
        return False
    arguments, positional = function.node.args, parameters_of(function)
    optional = [*positional[len(positional) - len(arguments.defaults) :], *(one.arg for one in arguments.kwonlyargs)]
    variables = (
        one for name, one in function.variables.items() if name in optional or flow.of_variable(one) == Context()
    )
    return any(_is_tested(read) or read.is_in(ast.Compare) for one in variables for read in one.reads)


def _remedy(call: Place, callee: Value) -> str | None:
    name = _name_of(callee)
    if name in _DEFAULT_TIMES:
        arguments = arguments_of(call)
        is_now = len(arguments) == _DEFAULT_TIMES[name] and not any(
            isinstance(one.node, ast.Starred) for one in arguments
        )
        return _CLOCK if is_now else None
    return _REMEDIES.get(name)


def _name_of(callee: Value) -> str:
    if isinstance(callee, Method):
        return (
            "random" if isinstance(callee.owner, Known) and issubclass(type(callee.owner.value), random.Random) else ""
        )
    function = callee.value if isinstance(callee, Known) else None
    if type(function) is FunctionType:
        return "secrets" if function.__module__ == "secrets" else f"{function.__module__}.{function.__qualname__}"
    if type(function) is ClassMethodDescriptorType:
        owner: object = function.__objclass__
    elif type(function) is BuiltinFunctionType or type(function) is MethodType:
        owner = function.__self__
    else:
        return ""
    if issubclass(type(owner), random.Random):
        return "random"
    if type(owner) is type and issubclass(owner, date):
        return f"datetime.{function.__name__}"
    return f"{owner.__name__}.{function.__name__}" if type(owner) is ModuleType else ""
