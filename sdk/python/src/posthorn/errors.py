"""The exceptions of this package."""

from typing import Any, ClassVar


class PosthornError(Exception):
    """The base class of all exceptions of this package."""

    code: ClassVar[str] = "failed"


class Reject(PosthornError):
    """Raise this to end a turn, a step or a run without retries. The caller gets the reason.

    A rejected step is not undone, unless an earlier attempt of it may have started.
    """

    code = "rejected"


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
        return type(self), (str(self), self.step)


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
    """The idempotency key was used for another message."""

    code = "conflict"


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
    """Too many calls are open, so this one was not sent."""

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
    """The node did not accept the login or the service, or is too old for the call."""

    code = "refused"
