"""The entries of a run's history."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, fields
from operator import attrgetter
from typing import Any

from ..._wire.items import Bodies, Item, body_at
from ..._worker.task import Task


@dataclass(slots=True)
class Entry:
    """Has the fields of docs/internals/worker-protocol.md. A start has the `step` 0 until it is recorded."""

    e: str = "started"
    step: int = 0
    kind: str | None = None
    name: str | None = None
    type: str | None = None
    body: bytes | None = None
    within: int | None = None
    until: int | None = None
    routingKey: str | None = None
    policy: dict[str, Any] | None = None
    undoes: int | None = None
    reuse: str | None = None
    delay: int | None = None
    detached: bool | None = None
    answers: int | None = None
    at: int | None = None
    end: str | None = None
    reason: str | None = None
    rejected: bool | None = None
    due: int | None = None
    since: int | None = None
    digest: int | None = None
    release: int | None = None
    revision: int | None = None
    user: str | None = None
    unfinished: bool | None = None
    rules: int | None = None
    unwinds: bool | None = None
    reconciles: bool | None = None
    note: bytes | None = None
    earlier_digests: Callable[[], Iterable[int | None]] | None = None
    """Is not a part of the protocol, and lasts only until the start. It allows for fields that the code has gained."""
    old_digest: Callable[[], int | None] | None = None
    """Lasts as long. See `digest_of_0_5`."""
    is_loose: bool = False
    """Is not a part of the protocol. See `Arguments.is_loose`."""
    extra: int = 0
    """Is not a part of the protocol. See `Arguments.extra`."""

    @staticmethod
    def of(received: Item, body: bytes | None, note: bytes | None) -> Entry:
        return Entry(**{name: value for name, value in received.items() if name in _FIELDS}, body=body, note=note)

    def for_result(self, bodies: Bodies) -> Item:
        sent = {name: value for name, value in zip(_FIELDS, _values_of(self), strict=True) if value is not None}
        if self.body is not None:
            sent["body"] = bodies.add(self.body, "the value")
        return sent

    @property
    def is_event(self) -> bool:
        """Is true for an outcome that comes from outside, and resumes the code."""
        return self.e == "ended" and self.end in ("done", "failed", "timed_out")

    @property
    def has_function(self) -> bool:
        return self.kind == "function" or (self.kind == "on_failure" and not self.type)

    @property
    def revised_name(self) -> str:
        """The key of this step in the option `revisions`."""
        name = self.name or ""
        if self.kind == "child":
            return name.partition("/")[0]
        is_for_activity = self.kind == "call" or (self.type == "call" and "/" not in name and self.kind != "publish")
        return name if is_for_activity or not self.type else self.type

    @property
    def label(self) -> str:
        """Names a step without the id of its receiver, which may be the user's data."""
        return f"the {self.kind} '{self.revised_name}'"

    def is_same_start(self, other: Entry) -> bool:
        return (
            other.e == "started"
            and other.kind == self.kind
            and (other.name or "") == (self.name or "")
            and (other.type or "") == (self.type or "")
        )

    def step_in_words(self) -> str:
        return f"{self.kind}" + (f" '{self.name}'" if self.name else "") + (f" with {self.type}" if self.type else "")

    def in_words(self) -> str:
        if self.e == "started":
            return f"{self.step_in_words()} as step {self.step}"
        if self.is_event:
            return f"the end of step {self.step}"
        if self.end == "withdrawn":
            return f"the withdrawal of step {self.step}"
        return f"the unknown entry '{self.end or self.e}'"


_OTHER_FIELDS = ("body", "note", "earlier_digests", "old_digest", "is_loose", "extra")
_FIELDS = dict.fromkeys(field.name for field in fields(Entry) if field.name not in _OTHER_FIELDS)
_values_of = attrgetter(*_FIELDS)


def entry_in(item: Item, received: Item) -> Entry:
    return Entry.of(received, body_at(item, received.get("body")), body_at(item, received.get("note")))


async def read_history(task: Task, shared: bool = False) -> list[Entry]:
    """Returns the history of a task with all its pages."""
    entries: list[Entry] = []
    page = task.item
    while True:
        entries += (entry_in(page, received) for received in page["history"])
        if not page.get("more"):
            return entries
        page = await task.read({"what": "history", "shared": True} if shared else {"what": "history"})
