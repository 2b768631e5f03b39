"""Collects the effects of one turn, and makes its reads."""

from __future__ import annotations

from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Any, TypeVar

from .._codec.parts import is_mutable
from .._scope import running
from .._source_lines import line_of_function, with_line
from .._user import User, parse_user
from .._wire.items import Bodies, Item, without_none
from .._worker.forgotten_work import ForgottenWork
from .._worker.task import Task
from ..errors import EncodeError
from .actor_kind import ActorKind
from .method import Method

T = TypeVar("T")

_WRITE_AFTER_FORGET = (
    "the handler writes a field, a map, a reminder or a timer after forget(), which erases that too: "
    "reset the fields instead of forgetting them, or write in a later turn"
)


@dataclass
class MapWrites:
    """In `entries`, a deleted key has the value `None`.

    `held` has the mutable values that the handler has read or assigned, each with the body that the map has for it.
    `assigned` finds each assigned one by its `id`, with its last body and its keys.
    `read_again` has the keys that the handler has read while they were held.
    """

    entries: dict[str, bytes | None] = field(default_factory=dict)
    held: dict[str, tuple[object, bytes]] = field(default_factory=dict)
    assigned: dict[int, tuple[object, bytes, set[str]]] = field(default_factory=dict)
    read_again: set[str] = field(default_factory=set)
    held_size: int = 0
    is_cleared: bool = False

    def is_only_assigned(self, key: str) -> bool:
        assigned = self.assigned.get(id(self.held[key][0]))
        return assigned is not None and key in assigned[2] and key not in self.read_again

    def assign(self, key: str, value: object, body: bytes) -> None:
        self.entries[key] = body
        self.read_again.discard(key)
        earlier, _ = self.held.pop(key, (None, b""))
        if not is_mutable(value):
            return
        _, last_body, keys = self.assigned.get(id(value)) or (value, body, set())
        is_read = earlier is value and key not in keys
        # A loop may fill one object again for each key. The earlier keys then keep what they were given.
        while keys and body != last_body:
            if (other := keys.pop()) in self.held and self.held[other][0] is value:
                del self.held[other]
        if not is_read:
            keys.add(key)
        self.assigned[id(value)] = value, body, keys
        self.held[key] = value, body


class Recorder:
    """It is the scope of a running handler."""

    # Few turns need these.
    work: ForgottenWork | None = None
    has_read_user = False
    state: object = None
    _at_forget: tuple[bytes | None, int] | None = None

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

    def store_changed_values(self) -> None:
        for name, writes in self.maps.items():
            self.kind.maps[name]._store_changes(self, writes, [*writes.held])

    def forget(self) -> None:
        self.store_changed_values()
        self.record("forget")
        self._at_forget = self._at_forget or (self._snapshot(), len(self.effects))

    def check_writes_after_forget(self) -> None:
        if self._at_forget is None:
            return
        state, effect_count = self._at_forget
        has_effect = any(one["do"] in ("put", "remind", "timer") for one in self.effects[effect_count:])
        if has_effect or self._snapshot() != state:
            raise RuntimeError(with_line(_WRITE_AFTER_FORGET, line_of_function(self.handler)))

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

    def _snapshot(self) -> bytes | None:
        """The end of the turn reports a state that cannot be stored."""
        try:
            return self.kind.state.dump(self.state, self.handler)
        except (EncodeError, TypeError):
            return None

    def _check_open(self) -> None:
        if not self.is_open:
            raise RuntimeError(f"the turn of '{self.task.item['actor']}' has ended: finish its work in the handler")


def current_recorder(what: str) -> Recorder:
    scope = running.get()
    if not isinstance(scope, Recorder):
        raise RuntimeError(f"{what} works only in a handler of an actor")
    return scope
