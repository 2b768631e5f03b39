"""Writes and parses JSON as the node accepts it."""

import json
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, NoReturn, TypeAlias

Literals: TypeAlias = dict[int, tuple[float, str]]
"""Maps the `id` of a parsed float to that float, which so keeps its `id`, and to its digits in the JSON."""

literals: ContextVar[Literals | None] = ContextVar("posthorn.literals", default=None)


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} must be a string")


def _json_writer() -> Callable[[object], str]:
    """`JSONEncoder.encode` builds its writer for each value, which takes longer than writing a small one."""
    encoder = json.JSONEncoder(ensure_ascii=False, check_circular=False, allow_nan=False, separators=(",", ":"))
    try:
        make = vars(json.encoder)["c_make_encoder"]
        write = make(None, encoder.default, json.encoder.encode_basestring, None, ":", ",", False, False, False)
    except (KeyError, TypeError):
        return encoder.encode
    return lambda data: "".join(write(data, 0))


json_text = _json_writer()
_decode = json.JSONDecoder(parse_constant=_refuse_constant).raw_decode


def _parse_float(text: str) -> float:
    number = float(text)
    if repr(number) != text and (found := literals.get()) is not None:
        found[id(number)] = number, text
    return number


_decode_with_literals = json.JSONDecoder(parse_constant=_refuse_constant, parse_float=_parse_float).raw_decode


def dump_json(data: object) -> bytes:
    """Half of a surrogate pair becomes U+FFFD, because UTF-8 has no form for it."""
    text = json_text(data)
    try:
        return text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace").encode()


def parse_json(body: bytes, decode: Callable[[str], tuple[Any, int]] = _decode) -> Any:
    """Raises `ValueError` if the body is not JSON."""
    text = body.decode().strip(" \t\r\n")
    try:
        data, end = decode(text)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    if end < len(text):
        raise ValueError("there is more after its first value")
    return data


def parse_with_literals(body: bytes) -> tuple[Any, Literals]:
    """Also returns the digits that the floats have lost. While `literals` has them, `literal_of` finds them."""
    found: Literals = {}
    token = literals.set(found)
    try:
        return parse_json(body, _decode_with_literals), found
    finally:
        literals.reset(token)


def literal_of(data: object) -> str:
    """Returns a string as it is, and a number as it was in the JSON."""
    found = literals.get()
    return found[id(data)][1] if found and id(data) in found else str(data)
