"""How far the code of a run has come, and the ways to stop it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Literal

from ..._source_lines import describe_error, line_of_function, with_line
from ..data.failures import decisive_error
from ..data.history import Entry
from ..event_loop.lines import running_line, waiting_lines
from ..event_loop.loop import WorkflowLoop
from ..function_kind import WorkflowKind
from .cursor import Cursor


@dataclass(frozen=True, slots=True)
class Ending:
    verdict: Literal["done", "continued", "failed", "stopped"]
    body: bytes | None = None
    reason: str | None = None


class RunState:
    """The part of an `Execution` that its notes and its checks use."""

    def __init__(
        self, workflow: WorkflowKind[..., Any], history: list[Entry], body_max: int, loop: WorkflowLoop
    ) -> None:
        self.workflow = workflow
        self.history = history
        self.body_max = body_max
        self.loop = loop
        self.cursor = Cursor(history)
        self.ending: Ending | None = None
        self.may_log = False
        self.is_event_new = False
        """No execution has seen the last event before."""
        self.is_unfinished = len(history) < 2 or bool(history[-1].unfinished)
        """No code has run from the last recorded entry to its next wait."""
        self.doubts: dict[str, None] | None = None
        """The check before a deploy collects its warnings here."""

    @property
    def is_past(self) -> bool:
        """Is true while the code repeats what earlier code has done without stopping."""
        return self.cursor.expected is not None or not (self.is_event_new or self.is_unfinished)

    @property
    def stop_reason(self) -> str | None:
        return self.ending.reason if self.ending and self.ending.verdict == "stopped" else None

    def stop(self, reason: str) -> None:
        self.ending = self.ending or Ending("stopped", reason=reason)

    def overrule(self, text: str, line: str | None) -> None:
        """Stops the run, even if its code has returned."""
        if not self.stop_reason:
            self.ending = Ending("stopped", reason=with_line(text, line or line_of_function(self.workflow)))

    def refuse(self, text: str, line: str | None) -> None:
        """Stops the run for a mistake, unless that is in its past."""
        (self.doubt if self.is_past else self.overrule)(text, line)

    def doubt(self, text: str, line: str | None) -> None:
        """Only the check before a deploy reports this."""
        if self.doubts is not None:
            self.doubts[with_line(text, line or line_of_function(self.workflow))] = None

    def stop_here(self, reason: str) -> None:
        """Names the line at which the code runs, or else those at which it waits."""
        if self.ending is None:
            module = self.workflow.module
            line = (self.loop.is_running() and running_line(module)) or waiting_lines(self.loop, module)
            self.stop(with_line(reason, line or line_of_function(self.workflow)))

    def stop_at(self, error: BaseException) -> None:
        if self.ending is None:
            described = describe_error(decisive_error(error), self.workflow)
            self.stop(f"its code raised an exception after step {self.cursor.step_count}: {described}")
