"""The steps that have options. They check all arguments before they record an entry."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import lru_cache, partial
from types import FunctionType
from typing import Any, Concatenate, ParamSpec, TypeVar, Unpack, overload

from ..._arguments import check_options, check_string
from ..._codec import ANY, Codec, result_codec, signature_of
from ..._duration import delay_of, time_limit
from ..._kind import Message, handler_of, name_of, untyped_message
from ..._wire.items import without_none
from ..activity import Activity
from ..data.history import Entry
from ..data.plain_data import Arguments, ProgramVariables, digest_of_0_5
from ..event_loop.lines import calling_line
from ..function_kind import WorkflowKind
from ..functions.added_fields import earlier_digests_of_call
from ..functions.call import Call
from ..functions.captures import Captures
from ..messages import RunMessage, Signal, Update
from ..options import POLICY, StepOptions, check_reuse, policy_of
from ..replay.execution import Execution
from .step import Request, Step

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")

# Any other function than one of a module would keep the variables of its run alive.
_cached_result_codec = lru_cache(maxsize=1024)(result_codec)


class Steps:
    """Starts steps with the same options. A step starts when it is called, and its `await` raises `StepError`."""

    def __init__(self, execution: Execution, options: Mapping[str, Any]) -> None:
        self._execution = execution
        self._options = options

    def with_options(self, **options: Unpack[StepOptions]) -> Steps:
        """Returns an object whose steps have these options.

        Example:
            await w.with_options(attempts=5, undo=refund).step(charge, cents)
        """
        check_options(options, StepOptions.__annotations__, "a step")
        return Steps(self._execution, without_none({**self._options, **options}))

    @overload
    def step(self, function: Callable[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]: ...
    @overload
    def step(self, function: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]: ...
    def step(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Step[Any]:
        """Runs a function that may do I/O, retries it, and records its result in the form of its return hint.

        The arguments can be any objects. Their plain data is copied, and a replay compares its digest.
        The function must not use `w`. It sees the values that its variables have at this call.
        """
        options = self._allowed("step", *POLICY, "name", "total_timeout", "undo", "undo_options", "reconciles")
        start = self._function_entry("function", function)
        start.within = time_limit(options.get("total_timeout"))
        start.reconciles = self._reconciles()
        undo = self._undo_entry(start)
        is_global = type(function) is FunctionType and function.__globals__.get(function.__name__) is function
        codec = (_cached_result_codec if is_global else result_codec)(function)
        call = self._call_of(start, function, args, kwargs, codec)
        step = Request(self._execution, start, codec)
        self._execution.functions[start.step] = call
        if undo:
            undo.undoes = start.step
            self._compensate(undo, self._call_of(undo, options["undo"], (), {}, None, undone=codec))
        return step

    @overload
    def call(
        self, handler: Callable[Concatenate[Any, P], Awaitable[R]], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> Step[R]: ...
    @overload
    def call(
        self, handler: Callable[Concatenate[Any, P], R], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> Step[R]: ...
    @overload
    def call(self, run: str, update: Update[None, R], /) -> Step[R]: ...
    @overload
    def call(self, run: str, update: Update[T, R], value: T, /) -> Step[R]: ...
    @overload
    def call(self, to: str, type: str, message: object = None, /) -> Step[Any]: ...
    def call(self, target: Any, /, *args: Any, **kwargs: Any) -> Step[Any]:
        """Calls an actor or a queue's consumer once, or sends an update to the run `kind/id`.

        Example:
            left = await w.call(Stock.take, "lamp", count=1)
        """
        options = self._allowed("call", "timeout", "undo", "reconciles")
        start, codec = message_entry("ask", target, args, kwargs)
        start.within = time_limit(options.get("timeout"))
        start.reconciles = self._reconciles()
        undo = options.get("undo")
        kind = (start.name or "").partition("/")[0]
        if undo is not None and not (isinstance(undo, Message) and (undo.kind is None or undo.kind.name == kind)):
            raise TypeError(f"the undo of this call must be a posthorn.message for the kind '{kind}'")
        step = Request(self._execution, start, codec)
        if undo is not None:
            self._execution.start(
                Entry(kind="on_failure", name=start.name, type=undo.type, body=undo.body, undoes=start.step)
            )
        return step

    @overload
    def send(self, activity: Activity[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    def send(
        self, handler: Callable[Concatenate[Any, P], object], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> None: ...
    @overload
    def send(self, run: str, signal: Signal[None], /) -> None: ...
    @overload
    def send(self, run: str, signal: Signal[T], value: T, /) -> None: ...
    @overload
    def send(self, to: str, type: str, message: object = None, /) -> None: ...
    def send(self, target: Any, /, *args: Any, **kwargs: Any) -> None:
        """Sends a message once, starts an independent run, or signals the run `kind/id`. It does not wait."""
        start = message_entry("send", target, args, kwargs)[0]
        start.delay = delay_of(self._allowed("send", "delay").get("delay"))
        self._execution.start(start)

    @overload
    def activity(self, activity: Activity[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]: ...
    @overload
    def activity(self, activity: Activity[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]: ...
    @overload
    def activity(self, name: str, type: str, message: object = None, /) -> Step[Any]: ...
    def activity(self, target: Any, /, *args: Any, **kwargs: Any) -> Step[Any]:
        """Calls a named activity, which may be in any service. It keeps its own setting for each missing option."""
        options = self._allowed("activity", *POLICY, "total_timeout")
        if not isinstance(target, Activity | str):
            raise TypeError(f"{target!r} is not an activity: use `w.step` for a plain function")
        start, codec = message_entry("call", target, args, kwargs)
        start.within = time_limit(options.get("total_timeout"))
        start.policy = policy_of(options)
        return Request(self._execution, start, codec)

    def child(self, workflow: WorkflowKind[P, R], id: str | None, /, *args: P.args, **kwargs: P.kwargs) -> Step[R]:
        """Runs another workflow. The id `None` makes a unique one.

        The child is cancelled if this run ends first, unless it has the option `detached`.
        """
        options = self._allowed("child", "timeout", "reuse", "detached")
        if not isinstance(detached := options.get("detached", False), bool):
            raise TypeError(f"'detached' must be True or False, but is {detached!r}")
        if not isinstance(workflow, WorkflowKind):
            raise TypeError(f"{workflow!r} is not a workflow")
        message = handler_of(workflow).message(args, kwargs)
        start = _entry("child", f"{workflow.name}/" if id is None else workflow.address(id), message)
        start.within = time_limit(options.get("timeout"))
        start.reuse = check_reuse(options.get("reuse"))
        start.detached = detached or None
        return Request(self._execution, start, workflow.signature.result)

    @overload
    def on_failure(self, function: Callable[P, object], /, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    def on_failure(
        self, handler: Callable[Concatenate[Any, P], object], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> None: ...
    @overload
    def on_failure(self, to: str, type: str, message: object = None, /) -> None: ...
    def on_failure(self, target: Any, /, *args: Any, **kwargs: Any) -> None:
        """Registers a function, an activity or a message for the case that the run fails or is cancelled.

        Compensations run in reverse order.
        """
        if isinstance(target, str) or hasattr(target, "__posthorn_handler__"):
            check_options(self._options, (), "a compensation that is not a function")
            self._execution.start(message_entry("on_failure", target, args, kwargs)[0])
        else:
            self._allowed("on_failure", *POLICY, "name")
            check_arguments(target, "the compensation", *args, **kwargs)
            start = self._function_entry("on_failure", target)
            self._compensate(start, self._call_of(start, target, args, kwargs, None))

    def _allowed(self, method: str, *names: str) -> Mapping[str, Any]:
        check_options(self._options, names, f"`w.{method}`")
        return self._options

    def _function_entry(self, kind: str, function: Callable[..., Any]) -> Entry:
        if not callable(function):
            raise TypeError(f"{function!r} is not a function: write `w.step(function, *arguments)`")
        if hasattr(function, "__posthorn_handler__"):
            raise TypeError(f"{function!r} is not a plain function: use `w.activity`, `w.call` or `w.child`")
        named = function.func if isinstance(function, partial) else function
        name = self._options.get("name") or name_of(named, getattr(named, "__name__", "<lambda>"))
        if name == "<lambda>":
            raise TypeError("this function has no name for the history: use `def`, or `w.with_options(name=...)`")
        return Entry(kind=kind, name=check_string(name, "the name of a step"), policy=policy_of(self._options))

    def _reconciles(self) -> bool | None:
        if not isinstance(reconciles := self._options.get("reconciles", False), bool):
            raise TypeError(f"'reconciles' must be True or False, but is {reconciles!r}")
        if reconciles and "undo" not in self._options:
            raise TypeError("the option 'reconciles' needs an 'undo'")
        return reconciles or None

    def _undo_entry(self, start: Entry) -> Entry | None:
        undo, options = self._options.get("undo"), self._options.get("undo_options", {})
        if undo is None:
            if options:
                raise TypeError("the option 'undo_options' needs an 'undo'")
            return None
        check_arguments(undo, "the undo of a step")
        check_options(options, POLICY, "an undo")
        return Entry(kind="on_failure", name=start.name, policy=policy_of(options))

    def _call_of(
        self,
        start: Entry,
        function: Callable[..., Any],
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        result: Codec[Any] | None,
        undone: Codec[Any] | None = None,
    ) -> Call:
        """Gives `start` its digest."""
        while type(function) is partial:
            args, kwargs = (*function.args, *args), {**function.keywords, **kwargs}
            function = function.func
        execution, may_capture = self._execution, Captures.are_possible(function)
        arguments = None if may_capture else Arguments.simple(args, kwargs)
        captures = None
        if arguments is None or execution.cursor.is_replaying:
            # A mock, a cache or a registry of the program is not the run's data, even if it is a plain list.
            names, workflow = sys._getframe(2).f_globals, execution.workflow
            program = ProgramVariables(lambda: [*names.values(), *workflow.outer_values()])
            if may_capture and (found := Captures(function, workflow.code, program, result is not None)).cells:
                execution.new_captures.append(captures := found)
            captured = captures.values if captures else {}
            arguments = arguments or Arguments.copied(function, args, kwargs, captured, program, execution.first_forms)
            start.earlier_digests = partial(earlier_digests_of_call, function, args, kwargs, captured, program)
            if arguments.is_loose:
                start.old_digest = partial(digest_of_0_5, arguments.digest, function, args, kwargs, captured, program)
        start.digest, start.is_loose, start.extra = arguments.digest, arguments.is_loose, arguments.extra
        return Call(start.name or "", function, arguments, result, undone, captures, execution.workflow.outputs)

    def _compensate(self, start: Entry, call: Call) -> None:
        execution = self._execution
        if execution.start(start):
            execution.functions[start.step] = call
            if inspect.isgeneratorfunction(call.function) or inspect.isasyncgenfunction(call.function):
                text = "a compensation is a generator function, so its body would never run: remove its `yield`"
                execution.refuse(text, calling_line())


def message_entry(kind: str, target: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Entry, Codec[Any]]:
    """Returns the start of a step that sends a message, and the codec of the reply."""
    if isinstance(target, str):
        message, codec = _message_by_name(*args, **kwargs)
        return _entry(kind, check_string(target, "the receiver"), message), codec
    handler = handler_of(target)
    if isinstance(target, Activity):
        if kind == "ask":
            raise TypeError(f"'{target.name}' is an activity: use `w.activity`")
        return _entry(kind, target.name, handler.message(args, kwargs)), handler.signature.result
    if not args:
        raise TypeError(f"the id of the '{handler.kind.name}' is missing: pass it after the handler")
    start = _entry(kind, handler.kind.address(args[0]), handler.message(args[1:], kwargs))
    return start, handler.signature.result


def check_arguments(function: Callable[..., Any], what: str, /, *args: Any, **kwargs: Any) -> None:
    """Finds a wrong signature now, although the function may run only days later."""
    try:
        signature_of(function, follow_wrapped=False).bind(*args, **kwargs)
    except ValueError:
        pass  # Some built-in functions have no signature.
    except TypeError as error:
        raise TypeError(f"{what} cannot be called with {len(args) + len(kwargs)} arguments: {error}") from None


def _message_by_name(type: str | RunMessage[Any], value: object = None, /) -> tuple[Message, Codec[Any]]:
    if not isinstance(type, RunMessage):
        return untyped_message(type, value), ANY
    return type.message(value), type.reply_codec if isinstance(type, Update) else ANY


def _entry(kind: str, to: str, message: Message) -> Entry:
    return Entry(kind=kind, name=to, type=message.type, body=message.body)
