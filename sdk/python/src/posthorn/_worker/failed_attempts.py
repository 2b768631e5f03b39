"""Reports an exception of a turn, a step or an activity as a failed attempt."""

from .._duration import time_left
from .._reasons import reason_of
from .._source_lines import describe_error
from .._wire.items import RELEASE_0_5, Item, lacks_feature
from ..errors import Reject, Retry
from .task import Task


def failed_attempt(task: Task, error: BaseException, function: object) -> Item:
    """Returns the fields of the result. Any thread may call it."""
    fields: Item = {"verdict": "failed", "reason": reason_of(error, describe_error(error, function))}
    if isinstance(error, Retry) and error.after is not None:
        if RELEASE_0_5 in task.host.features:
            fields["retryAfter"] = max(time_left(error.after), 1)
        else:
            kind = task.item["actor"].partition("/")[0]
            task.host.warn(kind, f"the delay of posthorn.Retry is ignored, because {lacks_feature(RELEASE_0_5)}")
    return fields


def deliberate_error(error: Exception) -> Exception:
    """Returns the first `Reject`, or else the first `Retry`, of a group that holds only those. Other errors stay."""
    if isinstance(error, ExceptionGroup) and error.split((Reject, Retry))[1] is None:
        error = error.subgroup(Reject) or error
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
    return error
