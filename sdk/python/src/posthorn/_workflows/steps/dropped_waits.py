"""Finds a wait that is a statement of its own, so that no code can ever await it."""

from __future__ import annotations

import dis
import sys
from functools import lru_cache
from types import CodeType

from ..replay.execution import Execution

_CACHE, _POP_TOP = dis.opmap["CACHE"], dis.opmap["POP_TOP"]


def refuse_if_dropped(execution: Execution, method: str) -> None:
    """Call it from that method of `w` before the step starts, so that a stopped run can go on with an `await`."""
    caller = sys._getframe(2)
    code, following = caller.f_code.co_code, caller.f_lasti + 2
    while code[following] == _CACHE:
        following += 2
    if code[following] == _POP_TOP and _calls(caller.f_code, caller.f_lasti, method) and execution.may_record():
        execution.refuse(
            f"its code drops the result of `w.{method}`, so it does not wait: add `await`",
            f"{caller.f_code.co_filename}:{caller.f_lineno}",
            execution.strictness.is_strict if execution.cursor.is_replaying else execution.is_strict,
        )


@lru_cache(maxsize=256)
def _calls(code: CodeType, offset: int, method: str) -> bool:
    """Returns false if a built-in function is in between, as in `waits.extend(map(w.sleep, delays))`."""
    *before, call = (one for one in dis.get_instructions(code) if one.offset <= offset)
    return any(one.argval == method and _start_of(one) == _start_of(call) for one in before)


def _start_of(instruction: dis.Instruction) -> object:
    return instruction.positions and (instruction.positions.lineno, instruction.positions.col_offset)
