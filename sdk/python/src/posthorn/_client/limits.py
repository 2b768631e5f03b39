"""Limits of steps and activities, which hold for the whole cluster."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

from .._duration import Duration, milliseconds
from .._wire.items import without_none
from ..errors import NotFoundError, UnavailableError
from .blocking import Blocking, blocking
from .records import record
from .requests import Requests


@dataclass(frozen=True, kw_only=True)
class LimitBounds:
    """The bounds for each key of a limit. They mean the same as in `Limits.set`."""

    at_once: int | None = None
    rate: int | None = None
    period: Duration | None = None


@dataclass(frozen=True)
class LimitDefinition:
    """A limit as it is stored."""

    name: str
    at_once: int | None
    rate: int | None
    period: timedelta | None
    per_key: LimitBounds | None
    lease: timedelta
    paused: bool


@dataclass(frozen=True)
class LimitSummary(LimitDefinition):
    """A limit with its calls.

    Attributes:
        started: The number of permits so far.
        expired: The number of permits whose lease was not renewed.
    """

    running: int
    waiting: int
    started: int
    expired: int


@dataclass(frozen=True)
class LimitKey:
    """The calls with one `limit_key`."""

    key: str
    running: int
    waiting: int


@dataclass(frozen=True)
class LimitStatus(LimitSummary):
    """A limit with a page of its keys. Pass `next` as `after`, unless it is None."""

    keys: list[LimitKey]
    next: str | None


class AsyncLimits:
    """`Limits` for asyncio."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    async def set(
        self,
        name: str,
        *,
        at_once: int | None = None,
        rate: int | None = None,
        period: Duration | None = None,
        per_key: LimitBounds | None = None,
        lease: Duration | None = None,
        paused: bool | None = None,
        if_missing: bool = False,
    ) -> LimitDefinition:
        """Creates a limit, or replaces all its bounds.

        Args:
            name: The name of a step or an activity, or the option `limit` of calls.
            at_once: How many attempts may run at a time.
            rate: How many attempts may start within any `period`.
            period: Default: 1 s.
            per_key: Further bounds for each `limit_key`.
            lease: The permits of a failed node or worker are free after this time. Default: 15 s.
            paused: By default, a pause stays as it is.
            if_missing: Leaves an existing limit unchanged, so that a deploy does not undo an operator's change.
        """
        if not isinstance(per_key, LimitBounds | None):
            raise TypeError("'per_key' must be a posthorn.LimitBounds")
        return await self._change(
            "put",
            name,
            **_fields(LimitBounds(at_once=at_once, rate=rate, period=period)),
            per_key=_fields(per_key or LimitBounds()),
            lease=milliseconds(lease),
            paused=paused,
            if_missing=if_missing,
        )

    async def pause(self, name: str) -> LimitDefinition:
        """Lets no further attempt start. Creates the limit if it is missing."""
        return await self._change("pause", name)

    async def resume(self, name: str) -> LimitDefinition:
        """Ends a pause."""
        return await self._change("resume", name)

    async def delete(self, name: str) -> None:
        """Removes a limit if it exists. Its waiting calls start."""
        with suppress(NotFoundError):
            await self._requests.control("limits.delete", "idempotent", name=name)

    async def get(self, name: str, *, count: int = 100, after: str | None = None) -> LimitStatus:
        """Returns a limit with its running and waiting calls, in total and for `count` keys."""
        fields = await self._requests.control("limits.get", "query", name=name, count=count, after=after)
        return record(LimitStatus, fields)

    async def list(self) -> list[LimitSummary]:
        """Returns all limits that the user may see."""
        limits = await self._requests.all_pages("limits")
        for limit in limits:
            if limit.get("error"):
                raise UnavailableError(limit["error"])
        return [record(LimitSummary, limit) for limit in limits]

    async def _change(self, verb: str, name: str, **fields: object) -> LimitDefinition:
        stored = await self._requests.control(f"limits.{verb}", "idempotent", name=name, **fields)
        return record(LimitDefinition, stored)


class Limits(Blocking[AsyncLimits]):
    """Limits how many attempts of a step or an activity run at a time or start in a period, in the whole cluster."""

    set = blocking(AsyncLimits.set)
    pause = blocking(AsyncLimits.pause)
    resume = blocking(AsyncLimits.resume)
    delete = blocking(AsyncLimits.delete)
    get = blocking(AsyncLimits.get)
    list = blocking(AsyncLimits.list)


def _fields(bounds: LimitBounds) -> dict[str, object]:
    return without_none({"at_once": bounds.at_once, "rate": bounds.rate, "period": milliseconds(bounds.period)})
