"""Reads and writes JSON Lines with one actor in each line."""

import codecs
import io
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from typing import IO, Any, TypeAlias

from .._codec import plain_json

LineSource: TypeAlias = str | os.PathLike[str] | IO[str] | IO[bytes] | Iterable[str | Mapping[str, Any]]
"""A path, an open file, or lines as strings or dictionaries."""

_LINE_SIZE_MAX = 3 << 20
# The mark of UTF-32 starts with that of UTF-16.
_ENCODINGS = {
    codecs.BOM_UTF32_LE: "utf-32",
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}


class LineReader:
    """Numbers the lines of one source, from 1."""

    def __init__(self) -> None:
        self.number = 0
        self._has_content = False

    def add(self, line: object) -> str:
        """Returns the line's JSON, or "" for a blank line. Raises `ValueError` if the source is not JSON Lines."""
        self.number += 1
        if isinstance(line, Mapping):
            line = exact_json(line)
        elif isinstance(line, bytes):
            line = line.decode(errors="surrogateescape")
        elif not isinstance(line, str):
            raise TypeError(f"line {self.number} must be a string or a dictionary, not {type(line).__name__}")
        # Files that were joined have a byte order mark in the middle.
        text = line.lstrip("\ufeff").strip(" \t\r\n")
        if text and not self._has_content:
            self._has_content = True
            _check_first_line(text)
        return text


def problem_of(line: str) -> str | None:
    """Returns the reason if a line cannot be sent to a node."""
    try:
        return "the line is larger than 3 MiB" if len(line.encode()) > _LINE_SIZE_MAX else None
    except UnicodeEncodeError:
        return "the line is not UTF-8: save the file with that encoding"


def lines_of(source: LineSource) -> Iterator[object]:
    if isinstance(source, str | os.PathLike):
        with open(source, "rb") as file:
            yield from _decoded_lines(file)
    elif isinstance(source, io.BufferedIOBase | io.RawIOBase):
        yield from _decoded_lines(source)
    else:
        yield from source


def parse_exactly(line: str) -> Any:
    """`exact_json` writes the numbers of the result with all their digits."""
    return json.loads(line, parse_float=_parse_float)


def exact_json(value: object) -> str:
    if isinstance(value, _LongNumber):
        return value.digits
    if type(value) is int:
        return str(value)
    if isinstance(value, Mapping) and all(isinstance(key, str) for key in value):
        return "{" + ",".join(f"{exact_json(key)}:{exact_json(part)}" for key, part in value.items()) + "}"
    if type(value) is list:
        return "[" + ",".join(map(exact_json, value)) + "]"
    return plain_json(value, "state").decode()


class _LongNumber(float):
    """A number that Python would write with other digits. A field with the hint `Decimal` reads all of them."""

    digits: str


def _parse_float(text: str) -> float:
    if repr(float(text)) == text:
        return float(text)
    number = _LongNumber(text)
    number.digits = text
    return number


def _decoded_lines(file: Any) -> Iterator[str]:
    buffered = io.BufferedReader(file)
    start = buffered.peek(4)
    encoding = next((name for mark, name in _ENCODINGS.items() if start.startswith(mark)), "utf-8")
    text = io.TextIOWrapper(buffered, encoding, "surrogateescape" if encoding == "utf-8" else "surrogatepass")
    try:
        # The limit leaves room for a byte order mark and a newline. The rest of a longer line is skipped.
        while line := text.readline(_LINE_SIZE_MAX + 4):
            yield line if line.endswith("\n") or len(line) <= _LINE_SIZE_MAX else line + "…"
            while line and not line.endswith("\n"):
                line = text.readline(_LINE_SIZE_MAX)
    finally:
        # The wrappers would close the caller's file.
        if not file.closed:
            text.detach()
            buffered.detach()


def _check_first_line(line: str) -> None:
    if line.startswith("["):
        cause, remedy = "a JSON array", "convert it with: jq -c '.[]'"
    elif line == "{":
        cause, remedy = "pretty-printed JSON", "convert it with: jq -c ."
    elif line.startswith(("\x1f\udc8b", "PK\x03\x04")):
        cause, remedy = "compressed", "unpack it"
    elif "\0" in line[:4]:
        cause, remedy = "binary, or UTF-16 that is read as UTF-8", "save it as UTF-8"
    else:
        return
    raise ValueError(f"the input is {cause}, but must have one actor in each line: {remedy}")
