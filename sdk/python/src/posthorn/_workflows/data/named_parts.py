"""Reads from bytecode which attributes and keys a function uses."""

from __future__ import annotations

import dis
from functools import lru_cache
from types import CodeType
from typing import NamedTuple


class NamedPart(NamedTuple):
    """`variable.name`, or with `is_key`, `variable["name"]` or `variable.get("name")`."""

    variable: str
    name: str
    is_key: bool


@lru_cache(maxsize=1024)
def parts_read_by(code: CodeType) -> tuple[NamedPart, ...]:
    parts, all_ = [], [*dis.Bytecode(code)]
    for load, first, second in zip(all_, all_[1:], all_[2:], strict=False):
        if not load.opname.startswith(("LOAD_DEREF", "LOAD_FAST")):
            continue
        # From Python 3.13 on, one instruction may load two variables.
        variable = load.argval[-1] if isinstance(load.argval, tuple) else load.argval
        if first.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            is_get = first.argval == "get" and second.opname == "LOAD_CONST"
            parts.append(NamedPart(variable, second.argval if is_get else first.argval, is_get))
        elif first.opname == "LOAD_CONST" and (second.opname == "BINARY_SUBSCR" or second.argrepr == "[]"):
            parts.append(NamedPart(variable, first.argval, True))
    return tuple(one for one in parts if type(one.name) is str)


@lru_cache(maxsize=1024)
def attributes_assigned_by(code: CodeType) -> frozenset[str]:
    return frozenset(one.argval for one in dis.Bytecode(code) if one.opname == "STORE_ATTR")
