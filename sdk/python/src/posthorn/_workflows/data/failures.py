"""Tells the exceptions that fail a run from bugs, which stop it."""

from ..._reasons import reason_of
from ...errors import Reject, StepError

_FAILURES = (Reject, StepError, TimeoutError)


class Misuse(RuntimeError):
    """Code outside of a workflow has used its steps."""


def decisive_error(error: BaseException) -> BaseException:
    """Returns the first bug in an exception group, or else its first failure."""
    while isinstance(error, BaseExceptionGroup):
        error = (error.split(_FAILURES)[1] or error).exceptions[0]
    return error


def failure_reason(error: BaseException) -> str | None:
    """Returns the reason with the error's code and data, or `None` for a bug."""
    error = decisive_error(error)
    if not isinstance(error, _FAILURES):
        return None
    return reason_of(error, str(error) or ("a timeout has expired" if isinstance(error, TimeoutError) else "rejected"))
