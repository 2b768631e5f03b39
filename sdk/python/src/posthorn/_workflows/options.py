"""The options of steps."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Literal, TypeAlias, TypedDict, get_args

from .._arguments import check_integer, check_string
from .._duration import Duration, milliseconds, time_limit
from .._kind import Message

IdReuse: TypeAlias = Literal["refuse", "join", "new"]
"""Decides a start whose id already has a run.

- `refuse`: an equal input joins that run, and another input is rejected.
- `join`: any input joins that run.
- `new`: a run that has ended is replaced. An open run behaves as with `refuse`.
"""


class AttemptOptions(TypedDict, total=False):
    """How the node runs a function, and repeats it after any exception but `Reject`. `None` means the default.

    A result that cannot be stored fails the call at once.

    Attributes:
        attempts: Default: 10. An attempt that is lost with its worker does not count, so even 1 may run twice.
            A function that keeps killing its workers fails as `poison_message` after four losses.
        retry_min: The delay after the first failure. It doubles with each further one. Default: 100 ms.
        retry_max: The longest delay. Default: 1 minute.
        timeout: Limits one attempt, or the wait for a call or a child. Default: no limit.
        heartbeat_timeout: An attempt fails if it sends no heartbeat for this long. Default: no limit.
        limit: The cluster-wide limit that each attempt waits for, if that is set. Default: the name of the step.
        limit_key: The key within that limit, such as a tenant.
    """

    attempts: int | None
    retry_min: Duration | None
    retry_max: Duration | None
    timeout: Duration | None
    heartbeat_timeout: Duration | None
    limit: str | None
    limit_key: str | None


class StepOptions(AttemptOptions, total=False):
    """The options of `w.with_options`. A step refuses those that do not apply to it.

    Attributes:
        name: The name of a function in the history. Default: its `__name__`.
        total_timeout: Limits all attempts of a function or an activity together. Default: no limit.
        undo: Runs if the step may have had its effect, and the run fails, is cancelled, or does not get its result.
            The code sees a failure or a timeout of the step only after that. For `step`, it is a function without
            parameters. For `call`, it is a `posthorn.message` to the same actor.
        reconciles: The code itself finds out what a failed or withdrawn step has done. The `undo` then runs only if
            the run fails or is cancelled.
        undo_options: The options of an undo function, which does not inherit those of its step.
        reuse: Applies if the id of a child already has a run. Default: the policy of its workflow.
        detached: A child then outlives this run, and need not be awaited.
        delay: The message of a `send` arrives after this time, even if the run has ended.
    """

    name: str | None
    total_timeout: Duration | None
    undo: Callable[[], object] | Message | None
    reconciles: bool | None
    undo_options: AttemptOptions | None
    reuse: IdReuse | None
    detached: bool | None
    delay: Duration | None


_LIMIT_SIZE_MAX = 200

POLICY: dict[str, tuple[str, Callable[[Any], object]]] = {
    "attempts": ("attempts", lambda value: check_integer(value, "'attempts'")),
    "retry_min": ("retryMin", milliseconds),
    "retry_max": ("retryMax", milliseconds),
    "timeout": ("timeout", time_limit),
    "heartbeat_timeout": ("heartbeatTimeout", time_limit),
    "limit": ("limit", lambda value: check_string(value, "'limit'", _LIMIT_SIZE_MAX)),
    "limit_key": ("limitKey", lambda value: check_string(value, "'limit_key'", _LIMIT_SIZE_MAX)),
}


def policy_of(options: Mapping[str, Any]) -> dict[str, Any] | None:
    """Returns the `policy` of an entry, or `None` if none of its options is set."""
    if not options:
        return None
    given = ((field, convert, options.get(name)) for name, (field, convert) in POLICY.items())
    return {field: convert(value) for field, convert, value in given if value is not None} or None


def check_reuse(reuse: IdReuse | None) -> IdReuse | None:
    if reuse is None or reuse in get_args(IdReuse):
        return reuse
    raise ValueError(f"'reuse' must be 'refuse', 'join' or 'new', but is {reuse!r}")
