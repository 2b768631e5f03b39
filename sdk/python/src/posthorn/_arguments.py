"""Checks of arguments, for programs that use no type checker."""

import os
from collections.abc import Container, Iterable

from ._invalid_values import invalid_value


def check_string(value: object, what: str, size_max: int | None = None) -> str:
    """Returns `value` if it can be a name or a key, which the node stores as UTF-8."""
    if not isinstance(value, str):
        raise TypeError(f"{what} must be a string, not {type(value).__name__}")
    try:
        size = len(value.encode())
    except UnicodeEncodeError:
        raise invalid_value(ValueError(f"{what} contains a surrogate: {value!r}")) from None
    if size_max is not None and size > size_max:
        raise invalid_value(ValueError(f"{what} has {size} bytes, but may have at most {size_max}"))
    return value


def check_integer(value: object, what: str, minimum: int = 1) -> int:
    if isinstance(value, int) and not isinstance(value, bool) and minimum <= value < 2**53:
        return value
    raise invalid_value(ValueError(f"{what} must be an integer of at least {minimum}, but is {value!r}"))


def check_options(options: Iterable[str], known: Container[str], owner: str) -> None:
    for name in options:
        if name not in known:
            raise TypeError(f"{owner} has no option '{name}'")


def check_switch(given: object, option: str, variable: str, default: bool) -> bool:
    """Returns an option that is true or false. If it is missing, an environment variable of 0 or 1 sets it."""
    if isinstance(given, bool):
        return given
    if given is not None:
        raise TypeError(f"'{option}' must be True or False, but is {given!r}")
    text = os.environ.get(variable)
    if text and text not in ("0", "1"):
        raise ValueError(f"{variable} must be 0 or 1, but is {text!r}")
    return text == "1" if text else default


def check_strict(option: object) -> None:
    if option is not None and option is not True:
        raise ValueError("every service is strict: remove the option")
