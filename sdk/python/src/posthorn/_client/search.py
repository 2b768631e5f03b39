"""The filters and results of searches for runs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from .._arguments import check_string
from .._duration import date_of
from .run_description import RunState
from .targets import AnyWorkflow, kind_name


@dataclass(frozen=True, kw_only=True)
class RunFilter:
    """Conditions that a run must all meet. A range includes its `_from`, and excludes its `_before`.

    Attributes:
        state: One state, or a choice of states. A stopped run counts as `running`.
    """

    attributes: Mapping[str, str] = field(default_factory=dict)
    state: RunState | Sequence[RunState] | None = None
    started_from: datetime | None = None
    started_before: datetime | None = None
    ended_from: datetime | None = None
    ended_before: datetime | None = None


ALL_RUNS = RunFilter()


@dataclass(frozen=True)
class RunSummary:
    """A run that a search has found. Its `name` is `WORKFLOW/ID`."""

    name: str
    state: RunState
    started_at: datetime
    ended_at: datetime | None
    attributes: dict[str, str]

    @property
    def id(self) -> str:
        return self.name.partition("/")[2]


@dataclass(frozen=True)
class RunPage:
    """A page of a search.

    Attributes:
        next: The value of `after` for the next page, or None on the last one. An earlier page may also be short.
        examined: The rows of the index that were read. Only a user who may read all runs gets it.
    """

    runs: list[RunSummary]
    next: str | None
    examined: int | None


@dataclass(frozen=True)
class RunCount:
    """The number of matching runs. It is not `exact` if the count has ended after about 100,000 rows of the index."""

    count: int
    exact: bool


def filter_fields(workflow: AnyWorkflow, where: RunFilter) -> dict[str, Any]:
    if not isinstance(where, RunFilter):
        raise TypeError(f"the filter must be a posthorn.RunFilter, not {type(where).__name__}")
    attributes = {name: check_string(value, f"the attribute '{name}'") for name, value in where.attributes.items()}
    fields: dict[str, Any] = {"workflow": kind_name(workflow), "attributes": attributes}
    if where.state is not None:
        fields["states"] = [where.state] if isinstance(where.state, str) else list(where.state)
    for bound in ("started_from", "started_before", "ended_from", "ended_before"):
        if (instant := getattr(where, bound)) is not None:
            fields[bound] = max(date_of(instant), 0)
    return fields
