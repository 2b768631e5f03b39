"""Writes and reads the reason of an error, which carries its code and data: `error-code=CODE data=JSON | TEXT`."""

import json
import re
from typing import Any, NoReturn, TypeVar

from ._codec import BY_NAME
from .errors import ErrorDetail, PosthornError

E = TypeVar("E", bound=PosthornError)

_PREFIX = "error-code="
_DATA_SIZE_MAX = 2048
_CODE = re.compile(r"[A-Za-z0-9_.:-]{1,64}")
# The data is printable ASCII without `|`.
_DETAIL = re.compile(rf"{_PREFIX}({_CODE.pattern})(?: data=([\x20-\x7b\x7d\x7e]{{1,{_DATA_SIZE_MAX}}}))? \| ")


def encode_reason(text: str, detail: ErrorDetail | None = None) -> str:
    """Never raises. An invalid detail is left out, and the text then says why."""
    if detail is not None:
        try:
            return f"{_encoded(detail)} | {text}"
        except Exception as mistake:
            first, newline, frames = text.partition("\n    at ")
            text = f"{first} (its code and data were left out: {mistake}){newline}{frames}"
    # The space keeps a user's text from forging a code.
    return f" {text}" if text.startswith(_PREFIX) else text


def reason_of(error: BaseException, text: str | None = None) -> str:
    """Encodes the error's detail with `text`, or else with the error's own text."""
    detail = error.detail if isinstance(error, PosthornError) else None
    # A subclass of `Reject` may use this attribute for something else.
    return encode_reason(str(error) if text is None else text, detail if isinstance(detail, ErrorDetail) else None)


def decode_reason(reason: str) -> tuple[str, ErrorDetail | None]:
    """A reason that does not match exactly is plain text."""
    if not (match := _DETAIL.match(reason)):
        return reason, None
    try:
        data = json.loads(match[2] or "null", parse_constant=_refuse_constant)
    except (ValueError, RecursionError):
        return reason, None
    return reason[match.end() :], ErrorDetail(match[1], data)


def error_from(cls: type[E], reason: object, *args: Any) -> E:
    """Returns the exception for a reason that the node has sent."""
    text, detail = decode_reason(reason) if isinstance(reason, str) else (reason, None)
    error = cls(text, *args)
    error.detail = detail
    return error


def _encoded(detail: ErrorDetail) -> str:
    if detail.code == "" and detail.data is not None:
        raise ValueError("data needs a code")
    if not (isinstance(detail.code, str) and _CODE.fullmatch(detail.code)):
        raise ValueError(f"the code {detail.code!r:.80} is not 1 to 64 letters, digits, '_', '.', ':' or '-'")
    # The format of an enum member would be its name.
    code = _PREFIX + str.__str__(detail.code)
    if detail.data is None:
        return code
    data = json.dumps(json.loads(BY_NAME.encode(detail.data, "data")), separators=(",", ":")).replace("|", r"\u007c")
    if len(data) > _DATA_SIZE_MAX:
        raise ValueError(f"the data has {len(data)} bytes, but may have at most {_DATA_SIZE_MAX}")
    return f"{code} data={data}"


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")
