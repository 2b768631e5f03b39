"""Reads the format of `posthorn workflows export`."""

import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from .._wire.items import Item
from .report import Finding


@dataclass(frozen=True)
class ExportedRun:
    name: str
    state: str
    execution: str
    entries: list[Item]

    @property
    def is_compensating(self) -> bool:
        return self.state in ("compensating", "compensation_failed")

    @property
    def is_open(self) -> bool:
        return self.is_compensating or self.state in ("running", "stopped")


def unreadable(run: str, error: object) -> Finding:
    return Finding(run, f"it could not be read: {error}")


def read_export(lines: Iterable[str]) -> Iterator[ExportedRun | Finding]:
    """Keeps one run at a time. Raises `ValueError` if a line is invalid, or if the export is incomplete."""
    reader = _Reader()
    for number, line in enumerate(lines, 1):
        try:
            run = reader.add(json.loads(line)) if line.strip() else None
        except (ValueError, RecursionError) as error:
            why = error if type(error) is ValueError else "it is not JSON"
            raise ValueError(f"line {number} of the export is invalid: {why}") from None
        if run:
            yield run
    _require(reader.has_ended, "the export is incomplete, because its last line is missing: export the runs again")


class _Reader:
    def __init__(self) -> None:
        self.has_ended = False
        self._partial: ExportedRun | None = None
        self._run_count = 0

    def add(self, line: Any) -> ExportedRun | Finding | None:
        _require(isinstance(line, dict), "a JSON object is expected")
        self.has_ended = "exported" in line
        if self._partial and (self.has_ended or "error" in line):
            raise ValueError(f"a page of '{self._partial.name}' is missing")
        if self.has_ended:
            _require(line["exported"] == self._run_count, "it counts other runs than the lines before it have")
            self._run_count = 0
            return None
        _require(isinstance(line.get("name"), str) and "/" in line["name"], "the field 'name' is missing or invalid")
        run = unreadable(line["name"], line["error"]) if "error" in line else self._add_page(line)
        self._run_count += run is not None
        return run

    def _add_page(self, page: Item) -> ExportedRun | None:
        _require(page.get("format") == 1, "this version of Posthorn reads only exports of the format 1")
        _require(isinstance(page.get("entries"), list), "the field 'entries' is missing or invalid")
        entries = self._partial.entries if self._partial else []
        run = ExportedRun(page["name"], page.get("state", ""), page.get("execution", ""), entries)
        first = self._partial or run
        fits = (run.name, run.execution, page.get("from")) == (first.name, first.execution, len(entries))
        _require(fits, f"a page of '{first.name}' is missing")
        entries += page["entries"]
        self._partial = run if page.get("next") else None
        if self._partial:
            return None
        _check_order(entries)
        return run


def _check_order(entries: list[Item]) -> None:
    _require(all(isinstance(entry, dict) for entry in entries), "an entry must be a JSON object")
    _require(bool(entries) and entries[0].get("e") == "begun", "a history must start with its input")
    count = 0
    for entry in entries[1:]:
        e, step = entry.get("e"), entry.get("step")
        count += e == "started"
        fits = step == count if e == "started" else e in ("ended", "late") and step in range(1, count + 1)
        is_cancellation = e == "ended" and not step
        _require(fits or is_cancellation, f"an entry of step {step} is out of order")


def _require(holds: bool, otherwise: str) -> None:
    if not holds:
        raise ValueError(otherwise)
