"""Converts durations and instants to the milliseconds of the protocol."""

from datetime import UTC, datetime, timedelta
from typing import TypeAlias, overload

from ._invalid_values import invalid_value

Duration: TypeAlias = timedelta | float
"""A `timedelta`, or a number of seconds."""

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_SECONDS_MAX = timedelta(days=36_500).total_seconds()
_DELAY_SECONDS_MAX = timedelta(days=3650).total_seconds()


def seconds(duration: Duration) -> float:
    count = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if isinstance(count, bool) or not isinstance(count, int | float):
        raise TypeError(f"invalid duration {duration!r}: use a timedelta or a number of seconds")
    if not 0 <= count <= _SECONDS_MAX:
        raise invalid_value(ValueError(f"invalid duration {duration!r}: it must be from 0 to 100 years"))
    return count


@overload
def milliseconds(duration: Duration) -> int: ...
@overload
def milliseconds(duration: None) -> None: ...
def milliseconds(duration: Duration | None) -> int | None:
    """Converts a duration to whole milliseconds, rounding up."""
    return None if duration is None else -(-round(seconds(duration) * 1_000_000) // 1000)


@overload
def time_limit(duration: Duration) -> int: ...
@overload
def time_limit(duration: None) -> None: ...
def time_limit(duration: Duration | None) -> int | None:
    """Converts a timeout. The result is at least 1, because 0 means "no limit" to the node."""
    return None if duration is None else max(milliseconds(duration), 1)


def time_left(duration: Duration) -> int:
    """Converts a wait. A negative one has already passed, and gives 0."""
    count = duration.total_seconds() if isinstance(duration, timedelta) else duration
    return 0 if isinstance(count, int | float) and count < 0 else milliseconds(duration)


def delay_of(duration: Duration | None) -> int | None:
    """Converts the delay of a send or a start. Returns `None` if there is none."""
    if duration is not None and seconds(duration) > _DELAY_SECONDS_MAX:
        raise invalid_value(ValueError(f"invalid delay {duration!r}: it must be from 0 to 10 years"))
    return milliseconds(duration) or None


def date_of(instant: datetime) -> int:
    """Converts an instant to whole milliseconds since 1970, rounding up."""
    if not isinstance(instant, datetime):
        raise TypeError(f"invalid instant {instant!r}: use a datetime with a time zone")
    if instant.utcoffset() is None:
        raise invalid_value(
            ValueError(f"the datetime {instant} has no time zone: add one, such as tzinfo=datetime.UTC")
        )
    return -((_EPOCH - instant) // _MILLISECOND)


def datetime_of(date: float) -> datetime:
    """Converts milliseconds since 1970 to a datetime in UTC."""
    return _EPOCH + date * _MILLISECOND
