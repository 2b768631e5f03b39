"""Collects the effects of one turn, and makes its reads."""

from __future__ import annotations

from collections.abc import Coroutine
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from .._scope import running
from .._strict import Strictness
from .._user import User, parse_user
from .._wire.items import Bodies, Item, without_none
from .._worker.forgotten_work import ForgottenWork
from .._worker.task import Task
from .map_copies import MapCopies
from .method import Method

if TYPE_CHECKING:
    from .actor_kind import ActorKind

T = TypeVar("T")


@dataclass
class MapWrites:
    """A deleted key has the value `None`."""

    entries: dict[str, bytes | None] = field(default_factory=dict)
    is_cleared: bool = False


class Recorder:
    """It is the scope of a running handler."""

    # Few turns need these.
    copies: MapCopies | None = None
    work: ForgottenWork | None = None
    has_read_user = False

    def __init__(self, kind: ActorKind, task: Task, at: int, method: Method) -> None:
        self.kind = kind
        self.task = task
        self.at = at
        self.handler = method.function
        self.of = "query" if method.role == "query" else "turn"
        self.is_open = True
        self.started_at = task.clock()
        self.bodies = Bodies(task.body_max)
        self.effects: list[Item] = []
        self.maps: dict[str, MapWrites] = {}
        self.replies_later = False
        self.ends_task = False

    @property
    def message(self) -> Item:
        message: Item = self.task.item["messages"][self.at]
        return message

    @property
    def traceparent(self) -> str | None:
        return self.message.get("traceparent")

    def read_user(self) -> User | None:
        """Watches share the result of a query among users, unless it has called this."""
        self.has_read_user = True
        return parse_user(self.message.get("user"))

    @property
    def strictness(self) -> Strictness:
        host = self.task.host
        return Strictness(host.settings.strict, partial(host.warn, self.kind.name))

    def forgotten_work(self) -> ForgottenWork | None:
        if self.is_open and self.work is None:
            self.work = ForgottenWork(self.handler, is_of_scope=True)
        return self.work

    def record(self, do: str, body: bytes | None = None, **fields: object) -> None:
        self._check_open()
        if self.of == "query":
            raise RuntimeError("a query can only read")
        self.effects.append(without_none({"do": do, "body": self.bodies.add(body, "the value"), **fields}))
        self.replies_later |= do in ("defer", "stash")
        self.ends_task |= do in ("unstash", "forget")

    async def read(self, what: str, **fields: object) -> Item:
        self._check_open()
        if not self.task.host.threads.is_on_loop:
            raise RuntimeError("only an 'async def' handler can await a read: use the blocking method")
        return await self.task.read({"at": self.at, "what": what, **fields})

    def wait(self, coroutine: Coroutine[Any, Any, T]) -> T:
        threads = self.task.host.threads
        if threads.is_on_loop:
            coroutine.close()
            raise RuntimeError("an 'async def' handler must not block: use aget(), apage(), aitems() or akey()")
        return threads.wait(coroutine)

    def _check_open(self) -> None:
        if not self.is_open:
            raise RuntimeError(f"the turn of '{self.task.item['actor']}' has ended: finish its work in the handler")


def current_recorder(what: str) -> Recorder:
    scope = running.get()
    if not isinstance(scope, Recorder):
        raise RuntimeError(f"{what} works only in a handler of an actor")
    return scope
