"""What the node reports about a run. The fields are those of the HTTP API."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, TypeAlias

RunState: TypeAlias = Literal[
    "running", "compensating", "completed", "failed", "cancelled", "terminated", "compensation_failed"
]


@dataclass(frozen=True)
class RecordedValue:
    """A value in a history. Its `body` is plain JSON, or None if it is too large to show."""

    type: str
    body: Any


@dataclass(frozen=True)
class StepHeartbeat:
    """The last heartbeat of a step. Attempts count from 1."""

    at: datetime
    attempt: int
    progress: Any


@dataclass(frozen=True)
class StepDescription:
    """A step of a run."""

    number: int
    kind: str
    name: str
    state: str
    started_at: datetime
    ended_at: datetime | None
    due_at: datetime | None
    input: RecordedValue | None
    result: RecordedValue | None
    failure: str | None
    late_outcome: str | None
    heartbeat: StepHeartbeat | None


@dataclass(frozen=True)
class RunDescription:
    """A run with a page of its steps.

    Attributes:
        problem: Why the run has stopped, or what needs an operator.
        cleaning_up: The run was cancelled, and its clean-up code has not ended.
        next: The value of `after` for the next page of steps.
        unknown_outcomes: The steps that may have had an effect without a result. These include a failed or cancelled
            step with a lost attempt whose end is not confirmed.
        begins_at: When the code of a delayed run begins. It is `None` once the code has begun.
    """

    name: str
    state: RunState | Literal["stopped"]
    problem: str | None
    started_at: datetime | None
    ended_at: datetime | None
    retries: int
    resets: int
    cleaning_up: bool
    attributes: dict[str, str]
    execution: str
    input: RecordedValue | None
    result: RecordedValue | None
    progress: RecordedValue | None
    failure: str | None
    step_count: int
    steps: list[StepDescription]
    next: int | None
    waits_for: list[StepDescription]
    failed_compensations: list[StepDescription]
    unknown_outcomes: list[StepDescription]
    late_successes: list[StepDescription]
    queued_signals: int
    unread_signals: list[RecordedValue]
    begins_at: datetime | None = None


@dataclass(frozen=True)
class ResetStep:
    """A step that a reset removes from the history.

    Attributes:
        same_key: The repetition has the same idempotency key, so the other system can recognise it.
    """

    number: int
    kind: str
    name: str
    type: str | None
    state: str
    same_key: bool


@dataclass(frozen=True)
class ResetPlan:
    """The consequences of a reset.

    Attributes:
        repeated: The first 1,000 of the effects that the code may repeat.
        redelivered: The number of signals and updates that the code gets again.
        result_delivered: Callers may already have the old result.
    """

    step: int
    token: str
    repeated: list[ResetStep]
    repeated_count: int
    dropped_compensations: list[ResetStep]
    redelivered: int
    result_delivered: bool
