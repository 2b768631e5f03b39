"""Replays an exported history as a worker would, and runs none of its functions."""

from collections.abc import Iterator
from itertools import takewhile
from typing import Any, NamedTuple

from .._environment import REAL_ENVIRONMENT
from .._wire.items import Item
from .._workflows.data.history import Entry
from .._workflows.replay.execution import Execution
from .._workflows.workflow import Workflow
from .exported_runs import ExportedRun

_BODY_MAX = 16 << 20


class Replayed(NamedTuple):
    stop_reason: str | None
    warnings: list[str]
    """These describe the run's past, and do not stop it."""
    versions: dict[str, int]
    """The number that the run has for each guard."""


def replay_run(workflow: Workflow[..., Any], run: ExportedRun, earlier: Execution | None = None) -> Replayed:
    before_compensations = takewhile(lambda entry: entry.get("kind") != "compensate", run.entries)
    history = [_as_for_worker(entry) for entry in before_compensations if not entry.get("hidden")]
    guards = {entry.name or "": int(entry.body or 0) for entry in history if entry.kind == "version"}
    with Execution(workflow, run.name, history, _BODY_MAX, REAL_ENVIRONMENT) as execution:
        execution.doubts = {}
        if earlier:
            execution.follow(earlier)
        while execution.replay_slice():
            pass
        if execution.has_assumed_wrongly():
            return replay_run(workflow, run, execution)
        execution.stop_if_stalled()
        changes = [
            f"its code gives '{name}' other data than its history has recorded, and the run goes on"
            for name in execution.digests.changed_names
        ]
        warnings = [*execution.doubts, *changes, *dict.fromkeys(loss.text for loss in execution.notes.losses)]
        return Replayed(_stop_reason(execution, run), warnings, execution.versions | guards)


def _stop_reason(execution: Execution, run: ExportedRun) -> str | None:
    reason = execution.stop_reason
    # A run that compensates needs its code only for its undo functions.
    if not run.is_open or (reason and not run.is_compensating):
        return reason
    for undo in _pending_undos(run.entries):
        if undo["step"] not in execution.functions:
            lost = f"its code does not reach the undo function '{undo.get('name')}' of step {undo['step']}"
            return f"{lost}: {reason}" if reason else lost
    return None


def _as_for_worker(exported: Item) -> Entry:
    text, note = exported.get("json"), exported.get("note")
    entry = Entry.of(exported, text.encode() if text else None, note.encode() if note else None)
    if entry.kind in ("run", "version", "sleep", "answer", "write"):
        entry.type = None
    return entry


def _pending_undos(entries: list[Item]) -> Iterator[Item]:
    """Yields the registrations of the undo functions that may still have to run."""
    last_of_step = {entry.get("step"): entry for entry in entries}
    settled = {
        entry.get("function")
        for entry in entries
        if entry.get("kind") == "compensate" and last_of_step[entry["step"]].get("end") in ("done", "skipped")
    }
    # An undo that has run while the code went on has its outcome in a `late` entry.
    settled |= {step for step, one in last_of_step.items() if one["e"] == "late" and one["end"] in ("done", "skipped")}
    repeated = {entry.get("step") for entry in entries if entry.get("repeat")}
    without_effect = {step for step, entry in last_of_step.items() if entry.get("rejected")} - repeated
    for entry in entries:
        is_pending = entry.get("kind") == "on_failure" and entry.get("function") and entry["step"] not in settled
        if is_pending and entry.get("undoes") not in without_effect:
            yield entry
