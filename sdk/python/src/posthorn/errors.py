"""The exceptions of this package."""

from dataclasses import dataclass
from typing import Any, ClassVar

from ._duration import Duration, time_left


@dataclass(frozen=True)
class ErrorDetail:
    """The code and the data that a handler has given its error. A receiver gets the data as plain JSON values."""

    code: str
    data: Any = None


class PosthornError(Exception):
    """The base class of all exceptions of this package.

    Attributes:
        code: The category of the error, which its class determines.
        detail: The handler's own code and data, if it has given any.
    """

    code: ClassVar[str] = "failed"
    detail: ErrorDetail | None = None


def detail_of(code: str | None, data: object) -> ErrorDetail | None:
    """Checks nothing, because an exception here would replace the user's. The encoder reports a mistake."""
    return None if code is None and data is None else ErrorDetail("" if code is None else code, data)


class Reject(PosthornError):
    """Raise this to end a turn, a step or a run without retries. The caller gets the reason.

    A rejected step is not undone, unless an earlier attempt of it may have started.

    Args:
        code: 1 to 64 letters, digits, `_`, `.`, `:` or `-`. The caller gets it in the `detail` of its error.
        data: A value of up to 2,048 bytes in JSON. It needs a code.
    """

    code = "rejected"

    def __init__(self, *args: object, code: str | None = None, data: object = None) -> None:
        super().__init__(*args)
        if detail := detail_of(code, data):
            self.detail = detail


class Retry(PosthornError):
    """Raise this to fail one attempt of a turn, a step or an activity. It counts like any other failure.

    Args:
        after: The delay before the next attempt, in place of the back-off.
        code: As in `Reject`. The caller gets that of the last attempt.
        data: As in `Reject`.
    """

    after: Duration | None = None

    def __init__(
        self, *args: object, after: Duration | None = None, code: str | None = None, data: object = None
    ) -> None:
        super().__init__(*args)
        if after is not None:
            time_left(after)
        self.after = after
        self.detail = detail_of(code, data)


class AbortedError(PosthornError):
    """The result of this handler can no longer count, as after a timeout or a lost connection."""

    code = "aborted"


class EncodeError(PosthornError, TypeError):
    """A value does not match its type hint, or has no form in JSON."""

    code = "invalid"


class DecodeError(PosthornError, ValueError):
    """A body is not JSON, or does not match its type hint."""

    code = "invalid"


class TooLargeError(PosthornError, ValueError):
    """A value is larger than the node accepts, so it was not sent."""

    code = "invalid"


class StepError(PosthornError):
    """A step, call or child of a workflow has failed. The run fails unless its code catches this.

    Attributes:
        step: The name of the step, or its receiver.
    """

    def __init__(self, reason: str, step: str) -> None:
        super().__init__(reason)
        self.step = step

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (str(self), self.step), vars(self)


class StepRejectedError(StepError):
    """The step was rejected. An earlier attempt may have had an effect, and then the step's undo still runs."""

    code = "rejected"


class StepTimeoutError(StepError, TimeoutError):
    """The step has not ended in time."""

    code = "timeout"


class RejectedError(PosthornError):
    """The actor rejected or dead-lettered the message, a start or update was refused, or the run did not complete."""

    code = "rejected"


class ConflictError(PosthornError):
    """The idempotency key was used for another message, or a state has changed since its tag was read."""

    code = "conflict"


class ExportError(PosthornError):
    """An export lacks some actors.

    Attributes:
        failed: The reason for each of them, by its name `KIND/ID`.
    """

    def __init__(self, failed: dict[str, str]) -> None:
        super().__init__(failed)
        self.failed = failed

    def __str__(self) -> str:
        shown = "; ".join(f"{actor}: {reason}" for actor, reason in list(self.failed.items())[:20])
        return f"the export lacks {len(self.failed)} of its actors: {shown}"


class InvalidError(PosthornError):
    """The node did not accept the arguments of the call."""

    code = "invalid"


class ForbiddenError(PosthornError):
    """The user lacks a permission."""

    code = "forbidden"


class NotFoundError(PosthornError):
    """The receiver or the object of the call does not exist."""

    code = "not_found"


class OverloadedError(PosthornError):
    """Too many calls are open, or the holder of a call token is above its limits. The call was not made."""

    code = "overloaded"


class DroppedError(PosthornError):
    """The call had not begun by its deadline, so it was not handled."""

    code = "dropped"


class CallTimeoutError(PosthornError, TimeoutError):
    """No reply came in time. The message may still be handled."""

    code = "timeout"


class ClosedError(PosthornError):
    """The client or worker was closed. An open call may still be handled."""

    code = "closed"


class UnavailableError(PosthornError, ConnectionError):
    """No node could be reached."""

    code = "unavailable"


class RefusedError(PosthornError):
    """The node did not accept the login or the service, or is older than 0.5.0."""

    code = "refused"
