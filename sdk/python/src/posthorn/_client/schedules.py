"""Schedules start workflows and send messages at the times of cron expressions."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, TypeAlias
from zoneinfo import ZoneInfo

from .._codec import parse_without_types
from .._duration import Duration, milliseconds
from .._kind import Message
from .._workflows.messages import Signal
from ..errors import NotFoundError
from .blocking import Blocking, blocking
from .records import record
from .requests import Requests
from .targets import AnyWorkflow, kind_name

Overlap: TypeAlias = Literal["skip", "allow", "queue", "cancel"]
Missed: TypeAlias = Literal["latest", "all", "skip"]


@dataclass(frozen=True)
class ScheduleFiring:
    """One scheduled `time`, or `count` consecutive times that did not fire."""

    time: datetime
    at: datetime
    manual: bool
    outcome: Literal["running", "completed", "failed", "skipped", "missed"]
    to: str | None
    reason: str | None
    count: int | None


@dataclass(frozen=True)
class ScheduleStatus:
    """A schedule, with the fields of the HTTP API. The newest of the `recent` firings is first."""

    name: str
    cron: str
    time_zone: str
    workflow: str | None
    to: str | None
    type: str | None
    input: Any
    time_field: str | None
    overlap: Overlap
    missed: Missed
    grace: timedelta
    paused: bool
    next_times: list[datetime]
    recent: list[ScheduleFiring]
    running: int
    fired: int
    skipped: int
    missed_count: int
    problem: str | None


class AsyncSchedules:
    """`Schedules` for asyncio."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    async def set(
        self,
        name: str,
        *,
        cron: str,
        time_zone: ZoneInfo | str | None = None,
        workflow: AnyWorkflow | None = None,
        to: str | None = None,
        type: Signal[Any] | str | None = None,
        input: object = None,
        time_field: str | None = None,
        overlap: Overlap | None = None,
        missed: Missed | None = None,
        grace: Duration | None = None,
        paused: bool | None = None,
    ) -> ScheduleStatus:
        """Creates or replaces a schedule. An equal definition changes nothing, so a program may set it at each start.

        Args:
            name: The schedule's name, which also begins the ids of its runs.
            cron: Such as `30 9 * * mon-fri`. `L` is the last day of the month, and a sixth field in front has seconds.
            time_zone: Such as `Europe/Berlin`. Default: UTC.
            workflow: The workflow to start.
            to: Instead of `workflow`: the actor or run that gets a message, such as `stock/lamp`.
            type: The type of that message.
            input: The run's input or the message: a dict, a dataclass, or a `posthorn.message`, which has its type.
            time_field: This field of the input gets the scheduled time, such as `2030-03-31T09:00:00+02:00`.
            overlap: Applies to a time before the previous run has ended. Default: `queue`.
            missed: Says which times still fire after `grace`. Default: `latest`.
            grace: Default: 1 minute.
            paused: By default, a new schedule is active, and an existing one stays as it is.
        """
        if isinstance(input, Message):
            type = input.type if type is None and workflow is None else type
            input = parse_without_types(input.body, "input")
        return await self._change(
            "put",
            name,
            cron=cron,
            time_zone=None if time_zone is None else str(time_zone),
            workflow=None if workflow is None else kind_name(workflow),
            to=to,
            type=type.name if isinstance(type, Signal) else type,
            input=input,
            time_field=time_field,
            overlap=overlap,
            missed=missed,
            grace=milliseconds(grace),
            paused=paused,
        )

    async def get(self, name: str) -> ScheduleStatus:
        """Returns a schedule with its next times and its recent firings."""
        return record(ScheduleStatus, await self._requests.control("schedules.get", "query", name=name))

    async def list(self) -> list[ScheduleStatus]:
        """Returns all schedules that the user may see, each with only its last firing."""
        return [record(ScheduleStatus, fields) for fields in await self._requests.all_pages("schedules")]

    async def pause(self, name: str) -> ScheduleStatus:
        """Pauses a schedule. The times during a pause never fire."""
        return await self._change("pause", name)

    async def resume(self, name: str) -> ScheduleStatus:
        """Ends a pause."""
        return await self._change("resume", name)

    async def run_now(self, name: str) -> ScheduleFiring:
        """Fires at once, also during a pause or an earlier run. With the option `key`, a repetition does not fire."""
        key = self._requests.options.get("key") or str(self._requests.channel.environment.uuid())
        requests = self._requests.with_options(key=None)
        return record(ScheduleFiring, await requests.control("schedules.run", "idempotent", name=name, key=key))

    async def delete(self, name: str) -> None:
        """Removes a schedule if it exists. Its runs go on."""
        with suppress(NotFoundError):
            await self._requests.control("schedules.delete", "idempotent", name=name)

    async def _change(self, verb: str, name: str, **fields: object) -> ScheduleStatus:
        status = await self._requests.control(f"schedules.{verb}", "idempotent", name=name, **fields)
        return record(ScheduleStatus, status)


class Schedules(Blocking[AsyncSchedules]):
    """Starts workflows and sends messages at the times of cron expressions."""

    set = blocking(AsyncSchedules.set)
    get = blocking(AsyncSchedules.get)
    list = blocking(AsyncSchedules.list)
    pause = blocking(AsyncSchedules.pause)
    resume = blocking(AsyncSchedules.resume)
    run_now = blocking(AsyncSchedules.run_now)
    delete = blocking(AsyncSchedules.delete)
