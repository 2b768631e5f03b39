"""Writes and parses JSON as the node accepts it."""

import json
from typing import Any, NoReturn


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} must be a string")


_encode = json.JSONEncoder(ensure_ascii=False, check_circular=False, allow_nan=False, separators=(",", ":")).encode
_decode = json.JSONDecoder(parse_constant=_refuse_constant).raw_decode


def dump_json(data: object) -> bytes:
    """Half of a surrogate pair becomes U+FFFD, because UTF-8 has no form for it."""
    text = _encode(data)
    try:
        return text.encode()
    except UnicodeEncodeError:
        return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace").encode()


def parse_json(body: bytes) -> Any:
    """Raises `ValueError` if the body is not JSON."""
    text = body.decode().strip(" \t\r\n")
    try:
        data, end = _decode(text)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    if end < len(text):
        raise ValueError("there is more after its first value")
    return data
