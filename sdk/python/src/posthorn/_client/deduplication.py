"""The keys and numbers by which an actor recognises a message that was sent again."""

import itertools
from dataclasses import dataclass, field

from .._wire.items import Item

_SESSION_SPAN_MAX = 4096


@dataclass
class _Session:
    """Numbered requests under one key. An actor drops its recorded replies to those below `first_open`."""

    key: str
    open: set[int] = field(default_factory=set)
    first_open: int = 1
    last: int = 0


class Deduplication:
    """Marks the calls of one client. No other client may have the same `prefix`."""

    def __init__(self, prefix: str, generation_size: int = 50_000) -> None:
        self._names = (f"{prefix}{count:x}" for count in itertools.count())
        self._generation_size = generation_size
        self._session: _Session | None = None
        self._recent: dict[str, tuple[str, int]] = {}
        self._older: dict[str, tuple[str, int]] = {}

    def mark(self, call: Item, has_deadline: bool) -> None:
        """Adds the fields that make a request or a send happen once."""
        if call["do"] == "send":
            call["sender"], call["number"] = self._next_number(call["to"])
        elif has_deadline:
            self._add_to_session(call)
        else:
            call["key"] = next(self._names)

    def mark_keyed(self, call: Item) -> None:
        """Names the sender of a send that has a key, so that it keeps its place among the client's other sends."""
        if call["do"] == "send":
            call["session"], _ = self._next_number(call["to"], step=0)

    def on_ended(self, call: Item) -> None:
        session = self._session
        if session is None or call.get("key") != session.key:
            return
        session.open.discard(call["number"])
        while session.first_open <= session.last and session.first_open not in session.open:
            session.first_open += 1

    def on_repeated(self, call: Item) -> None:
        """A copy of a repeated call may arrive after its reply, so no later call may declare that it has ended."""
        if self._session is not None and call.get("key") == self._session.key:
            self._session = None

    def _add_to_session(self, call: Item) -> None:
        session = self._session
        # One slow call must not make the actors keep the replies to all later ones.
        if session is None or session.last - session.first_open >= _SESSION_SPAN_MAX:
            session = self._session = _Session(next(self._names))
        session.last += 1
        session.open.add(session.last)
        call.update(key=session.key, generated=True, number=session.last, open=session.first_open)

    def _next_number(self, to: str, step: int = 1) -> tuple[str, int]:
        # An actor remembers few ranges of numbers for each sender, so each receiver has a sequence without gaps.
        # A receiver that was not used for a generation is forgotten, and starts again under a new name.
        sender, last = self._recent.get(to) or self._older.get(to) or (next(self._names), 0)
        self._recent[to] = (sender, last + step)
        if len(self._recent) >= self._generation_size:
            self._older, self._recent = self._recent, {}
        return sender, last + step
