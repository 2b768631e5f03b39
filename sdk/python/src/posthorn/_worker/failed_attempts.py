"""Reports an exception of a turn, a step or an activity as a failed attempt."""

from .._duration import time_left
from .._reasons import reason_of
from .._source_lines import describe_error
from .._wire.items import Item
from ..errors import Reject, Retry


def failed_attempt(error: BaseException, function: object) -> Item:
    """Returns the fields of the result. Any thread may call it."""
    fields: Item = {"verdict": "failed", "reason": reason_of(error, describe_error(error, function))}
    if isinstance(error, Retry) and error.after is not None:
        fields["retryAfter"] = max(time_left(error.after), 1)
    return fields


def deliberate_error(error: Exception) -> Exception:
    """Returns the first `Reject`, or else the first `Retry`, of a group that holds only those. Other errors stay."""
    if isinstance(error, ExceptionGroup) and error.split((Reject, Retry))[1] is None:
        error = error.subgroup(Reject) or error
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
    return error
