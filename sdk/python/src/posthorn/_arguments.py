"""Checks of arguments, for programs that use no type checker."""

from collections.abc import Container, Iterable


def check_string(value: object, what: str, size_max: int | None = None) -> str:
    """Returns `value` if it can be a name or a key, which the node stores as UTF-8."""
    if not isinstance(value, str):
        raise TypeError(f"{what} must be a string, not {type(value).__name__}")
    try:
        size = len(value.encode())
    except UnicodeEncodeError:
        raise ValueError(f"{what} contains a surrogate: {value!r}") from None
    if size_max is not None and size > size_max:
        raise ValueError(f"{what} has {size} bytes, but may have at most {size_max}")
    return value


def check_integer(value: object, what: str, minimum: int = 1) -> int:
    if isinstance(value, int) and not isinstance(value, bool) and minimum <= value < 2**53:
        return value
    raise ValueError(f"{what} must be an integer of at least {minimum}, but is {value!r}")


def check_options(options: Iterable[str], known: Container[str], owner: str) -> None:
    for name in options:
        if name not in known:
            raise TypeError(f"{owner} has no option '{name}'")
