"""Turns the typed and untyped arguments of a client's methods into receivers and messages."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

from .._arguments import check_string
from .._codec import ANY, Codec, dump_json
from .._kind import Message, handler_of, kind_of, untyped_message
from .._workflows.workflow import IdReuse, Workflow
from .calls import Nature

AnyWorkflow: TypeAlias = Workflow[..., Any] | str
"""A workflow, or its name."""


class Target(NamedTuple):
    name: str
    reply: Codec[Any] = ANY
    nature: Nature = "change"


def kind_name(kind: object) -> str:
    return check_string(kind, "the name of a kind") if isinstance(kind, str) else kind_of(kind).name


def address_of(kind: object, id: str) -> str:
    if not check_string(id, "the id"):
        raise ValueError(f"the id of a '{kind_name(kind)}' must not be empty")
    return f"{kind_name(kind)}/{id}"


def resolve(first: object, second: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Target, Message]:
    """Reads either a handler, an id and its arguments, or a receiver, a type and one value."""
    if isinstance(first, str):
        return Target(check_string(first, "the receiver")), _untyped(second, args, kwargs)
    handler = handler_of(first)
    nature: Nature = "query" if handler.is_query else "change"
    if isinstance(first, Workflow) and first.reuse in ("join", "refuse"):
        nature = "idempotent"
    return Target(handler.kind.address(second), handler.signature.result, nature), handler.message(args, kwargs)


def resolve_query(first: object, second: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> tuple[Target, Message]:
    target, message = resolve(first, second, args, kwargs)
    if message.kind and target.nature != "query":
        raise TypeError(f"'{message.type}' of the kind '{message.kind.name}' is not a query")
    return target, message


def run_target(workflow: AnyWorkflow, id: str) -> Target:
    if not isinstance(workflow, Workflow | str):
        raise TypeError(f"{workflow!r} is not a workflow")
    return Target(address_of(workflow, id), ANY if isinstance(workflow, str) else handler_of(workflow).signature.result)


def input_of(workflow: AnyWorkflow, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Message:
    return _untyped("start", args, kwargs) if isinstance(workflow, str) else handler_of(workflow).message(args, kwargs)


def start_message(input: Message, reuse: IdReuse | None, delay: int | None, signal: Message | None) -> Message:
    # The parts are already JSON, and may be large.
    fields = [b'"input":' + input.body]
    if reuse:
        fields.append(b'"reuse":' + dump_json(reuse))
    if delay:
        fields.append(b'"delay":%d' % delay)
    if signal:
        fields.append(b'"signal":{"type":%b,"body":%b}' % (dump_json(signal.type), signal.body))
    return Message("posthorn.start", b"{%b}" % b",".join(fields))


def _untyped(type: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Message:
    if kwargs or len(args) > 1:
        raise TypeError("a call by name takes its message as one value, such as {'count': 5}")
    return untyped_message(type, *args)
