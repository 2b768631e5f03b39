"""Compares what the runs say about themselves with the ledger."""

import posthorn

from .diary import check_diary, check_locks, notes_of
from .ledger import Request, request_of


def is_active(run):
    return run.state in ("running", "compensating", "stopped")


class Auditor:
    def __init__(self, world, bank, diary):
        self.is_history_whole = True
        self.effects_before_reset = {}
        self._world, self._ledger, self._bank, self._diary = world, world.ledger, bank, diary

    def describe(self, id=0):
        try:
            run = self._world.node.run("saga", str(id)).describe(count=1000)
        except posthorn.NotFoundError:
            return None
        if run.state == "stopped" and "RuntimeError: a bug" in run.problem:
            self._ledger.call(Request(1, _round_of(run))).has_stopped = True
        elif run.state == "stopped":
            self._ledger.report(f"a run has stopped without a bug: {run.problem}", Request(id, _round_of(run)))
        return run

    def describe_all(self):
        bodies = [0, *(one.parts[0] for one in self._world.code.statements if one.op == "child")]
        replies = {id: self._world.node.submit(self.describe, id) for id in bodies}
        return {id: run for id, reply in replies.items() if (run := reply.result())}

    def audit(self, is_final=False):
        """A retry erases what a run has named, so an audit precedes each."""
        world, runs = self._world, self.describe_all()
        for step in (step for run in runs.values() for step in run.unknown_outcomes):
            world.count("unknown outcomes")
            self._ledger.call(request_of(step)).is_unknown = True
        entries = (world.node.state(self._bank, "1") or self._bank()).entries
        world.note(f"the bank has {entries}")
        world.land_requests()
        self._ledger.on_bank_entries(entries)
        if is_final:
            world.count(runs[0].state)
            notes = (world.node.state(self._diary, "1") or self._diary()).notes
            world.note(f"the diary has {notes}")
            check_diary(self._ledger, notes, [note for run in runs.values() for note in notes_of(run)])
        for id, run in runs.items():
            world.note(_in_words(run))
            # A run that is cancelled before a worker has seen it has no round.
            body = Request(id, _round_of(run) or world.last_round + 1)
            if not is_active(run):
                self._audit_ended(body, run)
            elif is_final:
                self._ledger.report("a run does not end", body)

    def _audit_ended(self, body, run):
        named = {request_of(step).id for step in run.failed_compensations}
        if bool(named) != (run.state == "compensation_failed"):
            self._ledger.report("a state hides a failed compensation", body)
        # A run that completes after an undo was given up has the state `compensation_failed`.
        has_completed = run.failure is None
        if has_completed:
            self._audit_completed(body, run, named)
        else:
            self._ledger.check_undone(body, named)
        for round in range(1, body.round) if body.id == 0 else ():
            self._ledger.check_undone(Request(0, round))
        has_returned = has_completed or run.state == "failed"
        if has_returned:
            self._ledger.check_cleanup(body, False)
        has_cleaned_up = run.state == "cancelled" and self.is_history_whole and "was skipped" not in run.failure
        if has_cleaned_up or has_returned:
            check_locks(self._ledger, body, notes_of(run))
        for step in run.steps:
            self._audit_step(body, run, step)

    def _audit_completed(self, body, run, named):
        kept = {request_of(step).id for step in run.steps if step.state == "done" and step.kind in ("function", "ask")}
        # After a late reply, the run waits for its undo.
        if not run.waits_for:
            self._ledger.check_kept(body, kept | named)
        if self._world.code.has_handlers and self.is_history_whole:
            self._world.messages.check_handlers(run)

    def _audit_step(self, body, run, step):
        is_done = step.state == "done"
        is_cleanup = step.kind == "on_cancel" and self._world.code.statements[body.id].cleans_up
        if is_cleanup and run.state == "cancelled" and (is_done or self.is_history_whole):
            self._ledger.check_cleanup(body, "was skipped" not in (run.failure or ""))
        if not self._world.code.is_replaced and "another input" in (step.failure or ""):
            self._ledger.report("a retry or a reset counts as a reused id", body)
        if step.kind == "function" and is_done and run.state == "completed" and step.name in self.effects_before_reset:
            self._world.count("effects that a reset repeated")
            if self._ledger.call(request_of(step)).effects == self.effects_before_reset[step.name]:
                self._ledger.report("a reset has kept a key", request_of(step))


def _round_of(run):
    return run.steps[0].result.body if run.steps else 0


def _in_words(run):
    lines = [f"{run.name} is {run.state}: {run.failure}"]
    for step in run.steps:
        body = step.input and step.input.body
        lines.append(f"{step.number} {step.kind} {step.name} {body} {step.state} {step.late_outcome} {step.failure}")
    return "\n    ".join(line.partition("\n")[0] for line in lines)
