"""Records how the code has read each input, signal, update and result, so that a replay gives it the same."""

from __future__ import annotations

from collections.abc import Container
from contextlib import suppress
from contextvars import copy_context
from typing import Any, NamedTuple

from ..._codec import dump_json, is_past, keep_unset, parse_json, without_trailer
from ..._codec.parts import differs, is_model
from ..._wire.items import Bodies, Item
from ...errors import DecodeError, Reject
from ..data.history import Entry
from ..data.json_fields import Path, changed_path, missing_paths, replaced, with_fields
from ..data.plain_data import digest_of_value
from ..data.readers import UNKNOWN, InputReader, Reader
from .run_state import RunState

_TAKEN = b'{"as":"taken"}'
# The note of the input has this field. Runs of version 0.5 lack it, and their code may have ignored fields all along.
_KEEPS_FIELDS = "keepsFields"
_TAKEN_INPUT = dump_json({"as": "taken", _KEEPS_FIELDS: True})
# One result carries only a part of the notes that a new field adds to a long history.
_AMENDED_COUNT_MAX = 500
_AMENDED_SIZE_MAX = 1 << 20
_CAUSE_SIZE_MAX = 300


class Unreadable(Exception):
    """The code cannot be given what it was given before. The run has stopped."""


class Loss(NamedTuple):
    """A signal or an update that the run has not read, or has read only in part."""

    subject: str
    """Names the signal or update."""
    text: str
    is_partial: bool = False


class Subject(NamedTuple):
    """An entry that the code reads, with its step and the line of that step."""

    entry: Entry
    reader: Reader
    start: Entry | None
    """The input has none."""
    line: str | None

    @property
    def words(self) -> str:
        if self.start is None:
            return "its input"
        if self.reader.what == "result":
            return f"the result of {self.start.label.removeprefix('the ')}"
        return f"the value of '{self.start.name}'" if self.start.kind == "run" else self.start.label


class Notes:
    def __init__(self, execution: RunState) -> None:
        self.execution = execution
        self._new: list[Entry] = []
        self._amended: list[Entry] = []
        self.losses: list[Loss] = []
        """The worker lists and removes these after each result."""

    def read(self, subject: Subject, is_new: bool) -> Any:
        """Returns the value for the code. `is_new` is true if no code has read the entry before.

        Raises:
            DecodeError, Reject: The value is invalid, or was when it arrived.
            Unreadable: It was valid, and the run has stopped.
        """
        entry, reader = subject.entry, subject.reader
        if is_new:
            return self._read_new(subject)
        if isinstance(reader, InputReader) and (value := reader.without_default(entry.body)) is not UNKNOWN:
            # Version 0.5 gave this value to a run that was not strict.
            note, data = parse_json(entry.note or _TAKEN), _data_of(entry)
            if _KEEPS_FIELDS not in note and reader.given(value, data) == note.get("value", data):
                return value
        if entry.note is None and (reader.what != "result" or entry.since is None):
            return self._read_without_note(subject)
        note = parse_json(entry.note or _TAKEN)
        if note["as"] == "taken":
            return self._read_again(subject, note)
        if reader.what in ("input", "result"):
            # The run has failed or stopped here, so nothing depends on that decision.
            return self._read_new(subject)
        context = copy_context()
        context.run(is_past.set, lambda _: False)
        context.run(reader.decode, entry.body)
        if reader.what == "signal":
            self._lose(subject, f"earlier code has skipped {subject.words}, which this code can read: send it again")
        raise DecodeError(f"the {reader.what} was invalid when it arrived")

    def check_ignored(self, subject: Subject, value: Any) -> None:
        """Checks a value of `w.run`, which has no note. The code that recorded it has read all its fields."""
        if not subject.reader.keeps_body and b"{" in (subject.entry.body or b""):
            data = _data_of(subject.entry)
            if path := _ignored_path(subject.reader, data, subject.reader.given(value, data)):
                self._refuse_ignored(subject, path)

    def for_result(self, bodies: Bodies) -> list[Item]:
        """A release that stops the run does not amend its notes."""
        if not (self._new or self._amended):
            return []
        sent = [] if self.execution.stop_reason else self._amended_for_result()
        return [{"step": one.step, "body": bodies.add(one.note, "a note")} for one in sent + self._new]

    def take_unsent(self, other: Notes) -> None:
        """Both executions have the same entries."""
        self._new, self._amended = other._new, other._amended

    def mark_sent(self) -> None:
        self._new.clear()
        if self._amended:
            del self._amended[: len(self._amended_for_result())]

    def _amended_for_result(self) -> list[Entry]:
        entries, size = [], 0
        for entry in self._amended[:_AMENDED_COUNT_MAX]:
            if size < _AMENDED_SIZE_MAX:
                entries.append(entry)
                size += len(entry.note or b"")
        return entries

    def _read_new(self, subject: Subject) -> Any:
        entry, reader = subject.entry, subject.reader
        try:
            value = reader.decode(entry.body)
        except (DecodeError, Reject) as error:
            self._write(entry, {"as": "skipped" if reader.what == "signal" else "refused"}, self._new)
            if reader.what == "signal":
                remedy = "Send it again when the run's release can read it"
                self._lose(subject, f"its code has skipped {subject.words}: {str(error)[:_CAUSE_SIZE_MAX]}. {remedy}")
            raise
        if not reader.keeps_body and (data := _data_of(entry)) is not UNKNOWN:
            given = reader.given(value, data)
            if given is not UNKNOWN and given != data:
                ignored = sorted({".".join(path) for path in missing_paths(data, given)})
                note = {"as": "taken", "value": given} | ({"ignored": ignored} if ignored else {})
                self._write(entry, note | ({} if subject.start else {_KEEPS_FIELDS: True}), self._new)
                if ignored and reader.what in ("signal", "update"):
                    self._check_unknown_fields(subject, value, data, given)
                return value
        if reader.what != "result" or entry.note:
            entry.note = _TAKEN if subject.start else _TAKEN_INPUT
            self._new.append(entry)
        return value

    def _check_unknown_fields(self, subject: Subject, value: Any, data: Any, given: Any) -> None:
        is_on_purpose = is_model(value) and value.model_config.get("extra") == "ignore"
        if not is_on_purpose and (path := _ignored_path(subject.reader, data, given)):
            text = f"its code has taken {subject.words} without the field '{path[-1][:_CAUSE_SIZE_MAX]}'"
            remedy = "Add the field to the type, and send it only to runs whose release has it"
            self._lose(subject, f"{text}, which its type lacks. {remedy}", is_partial=True)

    def _refuse_ignored(self, subject: Subject, path: Path) -> None:
        execution = self.execution
        keeps_fields = _KEEPS_FIELDS in parse_json(execution.history[0].note or _TAKEN)
        (execution.overrule if keeps_fields else execution.refuse)(
            f"its code ignores the field '{path[-1]}' of {subject.words}, which the run has read: "
            "keep the field while such runs are open, or keep its recorded name with posthorn.JsonName",
            subject.line,
        )

    def _lose(self, subject: Subject, text: str, *, is_partial: bool = False) -> None:
        self.losses.append(Loss(subject.words, text, is_partial))

    def _read_without_note(self, subject: Subject) -> Any:
        execution, reader = self.execution, subject.reader
        try:
            value = reader.decode(subject.entry.body)
        except (DecodeError, Reject):
            if reader.what in ("signal", "update"):
                verb = "skips" if reader.what == "signal" else "refuses"
                text = (
                    f"its code {verb} {subject.words} as invalid, and its history does not say if the run had taken it"
                )
                execution.doubt(text, subject.line)
            raise
        if execution.doubts is not None and not reader.keeps_body:
            data = _data_of(subject.entry)
            if path := _ignored_path(reader, data, reader.given(value, data)):
                text = f"its code ignores the field '{path[-1]}' of {subject.words}, which the run may have read"
                execution.doubt(text, subject.line)
        return value

    def _read_again(self, subject: Subject, note: Item) -> Any:
        entry, reader = subject.entry, subject.reader
        data = UNKNOWN if reader.keeps_body and "value" not in note else _data_of(entry)
        before = note.get("value", data)
        value, given = self._restore(subject, data, before)
        if given is UNKNOWN or given == before:
            return value
        if path := _ignored_path(reader, data, given, set(note.get("ignored", ()))):
            self._refuse_ignored(subject, path)
        if (amended := with_fields(before, given)) != before:
            self._write(entry, {**note, "value": amended}, self._amended)
        return value

    def _restore(self, subject: Subject, data: Any, before: Any) -> tuple[Any, Any]:
        """Returns a value that has all recorded fields as they are in `before`, and its JSON."""
        reader, fresh, given = subject.reader, UNKNOWN, None
        try:
            fresh = reader.decode(subject.entry.body)
        except (DecodeError, Reject) as error:
            problem = f"its code cannot read {subject.words}, which the run has taken: {error}"
        else:
            given = UNKNOWN if data is UNKNOWN else reader.given(fresh, data)
            if given is UNKNOWN or (path := changed_path(before, given)) is None:
                return fresh, given
            place = f"the field '{path[-1]}' of " if path and path[-1] != "*" else ""
            problem = f"its code would be given another value for {place}{subject.words} than the run was given"
        # The body comes first, because a validator that converts would change the recorded value a second time.
        has_defaults = before is not data and (fresh is UNKNOWN or _survives_json(subject, fresh, data, given))
        for candidate in (with_fields(data, before, given), before) if has_defaults else ():
            with suppress(DecodeError, Reject):
                value = _decode_with_types(subject, candidate)
                restored = reader.given(value, data)
                if restored is not UNKNOWN and changed_path(before, restored) is None:
                    keep_unset(value, fresh)
                    return value, restored
        remedy = "Restore its type hints and defaults. A field that you add needs a default"
        self.execution.overrule(f"{problem}. {remedy}", subject.line)
        raise Unreadable

    def _write(self, entry: Entry, note: Item, unsent: list[Entry]) -> None:
        entry.note = dump_json(note)
        if len(entry.note) > self.execution.body_max:
            entry.note = dump_json({name: part for name, part in note.items() if name != "value"})
        unsent.append(entry)


def _data_of(entry: Entry) -> Any:
    try:
        return parse_json(entry.body) if entry.body else None
    except ValueError:
        return UNKNOWN


def _ignored_path(reader: Reader, data: Any, given: Any, listed: Container[str] = ()) -> Path | None:
    """Returns a field of `data` that the code does not read, unless it is `listed`."""
    for path in dict.fromkeys(missing_paths(data, given)):
        is_listed = any(".".join(path[:length]) in listed for length in range(1, len(path) + 1))
        if not is_listed and not _has_effect(reader, data, path):
            return path
    return None


def _has_effect(reader: Reader, data: Any, path: Path) -> bool:
    """An alias or a validator may read a field under another name. A change of that field then changes the value."""

    def read(one: Any) -> Any:
        return reader.given(reader.decode(dump_json(one)), one)

    # A default that differs between two reads is computed, and proves nothing.
    first, second = read(data), read(data)
    try:
        return any(differs(read(replaced(data, path, values)), first, second) for values in ((), ([[path[-1]]],)))
    except Exception:
        return True


def _decode_with_types(subject: Subject, data: Any) -> Any:
    """Reads other data with the type trailer of the entry's body."""
    body = subject.entry.body or b""
    return subject.reader.decode(dump_json(data) + body[len(without_trailer(body)) :])


def _survives_json(subject: Subject, value: Any, data: Any, given: Any) -> bool:
    """A default without a hint, such as a `Decimal`, would come back from its note as a string."""
    try:
        again = _decode_with_types(subject, with_fields(data, given))
    except (DecodeError, Reject):
        return True
    is_same = again == value or digest_of_value(again) == digest_of_value(value)
    return is_same or subject.reader.given(again, data) != given
