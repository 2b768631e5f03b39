"""Jobs send one request to each run that matches a filter, also through crashes."""

import math
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, TypeVar

from .._codec import parse_without_types
from .._duration import Duration, time_limit
from .._workflows.messages import Signal
from ..errors import CallTimeoutError
from .blocking import Blocking, blocking
from .records import record
from .requests import Requests
from .search import RunFilter, filter_fields
from .targets import AnyWorkflow

T = TypeVar("T")

_PAUSE_MIN = 10
_PAUSE_MAX = 1000


@dataclass(frozen=True)
class JobSummary:
    """A job, with the fields of the HTTP API.

    Attributes:
        unanswered: These runs did not reply within a minute. They keep the request.
        problem: Why the job waits or has failed.
        ended_at: The numbers are final once this is set.
    """

    id: str
    action: Literal["cancel", "terminate", "retry", "signal"]
    filter: dict[str, Any]
    reason: str | None
    signal: dict[str, Any] | None
    user: str
    state: Literal["counting", "running", "done", "stopped", "failed"]
    matched: int
    done: int
    refused: int
    unanswered: int
    problem: str | None
    created_at: datetime
    ended_at: datetime | None


@dataclass(frozen=True)
class JobRefusal:
    """The refused or unanswered runs with one reason, and the names of the first five."""

    reason: str
    count: int
    runs: list[str]


@dataclass(frozen=True)
class Job(JobSummary):
    """A job with its refusals."""

    refusals: list[JobRefusal]


@dataclass(frozen=True)
class JobPage:
    """A page of jobs. Pass `next` as `after`, unless it is None."""

    jobs: list[JobSummary]
    next: str | None


class AsyncJobs:
    """`Jobs` for asyncio."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    async def cancel(
        self, workflow: AnyWorkflow, where: RunFilter, *, reason: str | None = None, id: str | None = None
    ) -> Job:
        """Cancels the runs, which then clean up and compensate."""
        return await self._create(workflow, where, id, action="cancel", reason=reason)

    async def terminate(
        self, workflow: AnyWorkflow, where: RunFilter, *, reason: str | None = None, id: str | None = None
    ) -> Job:
        """Ends the runs without their compensations."""
        return await self._create(workflow, where, id, action="terminate", reason=reason)

    async def retry(self, workflow: AnyWorkflow, where: RunFilter, *, id: str | None = None) -> Job:
        """Continues the runs that have failed or stopped."""
        return await self._create(workflow, where, id, action="retry")

    async def signal(
        self, workflow: AnyWorkflow, where: RunFilter, signal: Signal[T], value: T, *, id: str | None = None
    ) -> Job:
        """Sends the same signal to each run."""
        message = Signal.checked(signal).message(value)
        fields = {"type": message.type, "body": parse_without_types(message.body, "signal")}
        return await self._create(workflow, where, id, action="signal", signal=fields)

    async def get(self, id: str) -> Job:
        """Returns the progress of a job."""
        return record(Job, await self._requests.control("jobs.get", "query", id=id))

    async def wait(self, id: str, timeout: Duration | None = None) -> Job:
        """Returns when the job has ended, also if it was stopped or has failed. By default, there is no limit."""
        channel = self._requests.channel
        limit = self._requests.options.get("timeout") if timeout is None else timeout
        deadline = channel.environment.now() + (time_limit(limit) or channel.poll_timeout)
        pause = _PAUSE_MIN
        while (left := deadline - channel.environment.now()) > 0:
            requests = self._requests.with_options(timeout=left / 1000 if math.isfinite(left) else None)
            job = await AsyncJobs(requests).get(id)
            if job.ended_at is not None:
                return job
            await channel.pause(min(pause, left))
            pause = min(2 * pause, _PAUSE_MAX)
        raise CallTimeoutError(f"the job '{id}' has not ended in time, and goes on")

    async def stop(self, id: str) -> Job:
        """Makes the job send no further requests."""
        return record(Job, await self._requests.control("jobs.stop", "idempotent", id=id))

    async def list(self, *, count: int = 100, after: str | None = None) -> JobPage:
        """Lists the open jobs and those of the last seven days, newest first."""
        return record(JobPage, await self._requests.control("jobs.list", "query", count=count, after=after))

    async def _create(self, workflow: AnyWorkflow, where: RunFilter, id: str | None, **action: object) -> Job:
        if id is None:
            id = str(self._requests.channel.environment.uuid())
        fields = filter_fields(workflow, where)
        return record(Job, await self._requests.control("jobs.create", "idempotent", id=id, filter=fields, **action))


class Jobs(Blocking[AsyncJobs]):
    """Cancels, terminates, retries or signals all runs that match a filter.

    A call that creates a job returns when the job is durable. Repeating it with its `id` returns the same job.
    """

    cancel = blocking(AsyncJobs.cancel)
    terminate = blocking(AsyncJobs.terminate)
    retry = blocking(AsyncJobs.retry)
    signal = blocking(AsyncJobs.signal)
    get = blocking(AsyncJobs.get)
    wait = blocking(AsyncJobs.wait)
    stop = blocking(AsyncJobs.stop)
    list = blocking(AsyncJobs.list)
