"""The actor that hears of the locks of all runs, and the checks of its notes."""

from dataclasses import dataclass

import posthorn

from .ledger import Request


@dataclass(frozen=True)
class Note:
    """The run with this body has taken or released a lock. It numbers its notes from 1."""

    id: int
    round: int
    number: int
    is_release: bool


def diary_kind(dice):
    @posthorn.actor("diary")
    class Diary:
        notes: list[Note] = []

        def write(self, note: Note, /) -> None:
            if posthorn.turn().attempts == 0 and dice.one_in(3):
                raise RuntimeError("the turn fails")
            self.notes.append(note)

    return Diary


def notes_of(run):
    return [Note(**step.input.body) for step in run.steps if step.kind == "send"]


def check_diary(ledger, handled, sent):
    """After a retry or a reset, a run repeats numbers. It never skips one."""
    highest = {}
    for note in handled:
        body = Request(note.id, note.round)
        if note.number > highest.get(body, 0) + 1:
            ledger.report("a message has overtaken another", body)
        highest[body] = max(highest.get(body, 0), note.number)
    for note in sent:
        if note not in handled:
            ledger.report("a message of a run is lost", Request(note.id, note.round))


def check_locks(ledger, body, sent):
    if sum(-1 if note.is_release else 1 for note in sent) != 0:
        ledger.report("a run has ended with a lock", body)
