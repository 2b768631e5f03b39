"""The variables that the function of a step or a compensation takes from the workflow's own code."""

from __future__ import annotations

import dis
import sys
from collections import deque
from collections.abc import Callable, Iterator
from types import CellType, CodeType, FrameType, FunctionType, MethodType
from typing import TYPE_CHECKING, Any, NamedTuple

from .closures import values_of, variables_of
from .plain_data import digest_of_arguments
from .program_objects import ProgramObjects
from .record_fields import fields_of
from .watchdog import Watchdog

if TYPE_CHECKING:
    from .execution import Execution

_WATCHED_MAX = 100
_UNBOUND = object()


class Captures:
    """Construct it in the workflow's code, at the call. It includes `self` if the function is a method of a record."""

    def __init__(self, function: Callable[..., Any], execution: Execution, program: ProgramObjects) -> None:
        self.cells: dict[str, CellType] = {}
        self.names: set[str] = set()
        """The attributes and global variables that the function names."""
        self.places: list[tuple[CodeType, int]] = []
        """The running functions, each with its current instruction."""
        self.program = program
        self._event_count = execution.event_count
        frame: FrameType | None = sys._getframe(1)
        while frame is not None and frame.f_code is not Watchdog.watch.__code__:
            self.places.append((frame.f_code, frame.f_lasti))
            frame = frame.f_back
        if isinstance(function, MethodType) and fields_of(function.__self__) is not None:
            self.cells["self"] = CellType(function.__self__)
            self.names.update(_names_in(getattr(function.__func__, "__code__", None)))
        elif isinstance(function, FunctionType):
            self._add(function, [execution.workflow.code, *(code for code, _ in self.places)])
        self._digest: int | None = None

    @staticmethod
    def are_possible(function: Any) -> bool:
        if type(function) is FunctionType:
            return "<locals>" in function.__code__.co_qualname
        return type(function) is MethodType and fields_of(function.__self__) is not None

    def values(self) -> dict[str, Any]:
        return values_of(self.cells)

    def remember(self) -> None:
        self._digest = self._digest_now()

    def have_changed(self, execution: Execution) -> bool:
        """Returns true if a replay that ends with the step's start may show the function other values."""
        return execution.event_count > self._event_count and self._digest_now() != self._digest

    def _digest_now(self) -> int | None:
        return digest_of_arguments(None, (), {}, self.values(), self.program)

    def _add(self, function: FunctionType, scopes: list[CodeType | None]) -> None:
        """A variable is the workflow's if a function of its code, and not one around that code, defines it."""
        code = function.__code__
        outer = [
            one.co_freevars
            for one in scopes
            if one and code.co_qualname.startswith(f"{one.co_qualname}.") and code.co_filename == one.co_filename
        ]
        self.names.update(_names_in(code))
        for name, cell in variables_of(function).items():
            is_own = any(name not in names or name not in code.co_freevars for names in outer)
            if is_own and name not in self.cells:
                self.cells[name] = cell
                if isinstance(inner := _value_in(cell), FunctionType):
                    self._add(inner, scopes)


class _Blank(NamedTuple):
    name: str
    cell: CellType
    attribute: str | None
    value: object
    captures: Captures
    line: str | None

    def now(self) -> object:
        value = _value_in(self.cell)
        return getattr(value, self.attribute, None) if self.attribute else value


class LateValues:
    """Finds variables that the code fills too late for a compensation, whose replay ends when the code next waits."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._registered: list[tuple[Captures, str | None]] = []
        self._blanks: dict[tuple[int, str | None], _Blank] = {}

    def add(self, captures: Captures, line: str | None) -> None:
        self._registered.append((captures, line))

    def check(self) -> None:
        """Call it whenever the code waits or has ended."""
        for key, blank in [*self._blanks.items()]:
            if not _is_blank(now := blank.now()):
                del self._blanks[key]
                if now is blank.value or not _is_of_loop(blank):
                    self._report(blank)
        for captures, line in self._registered:
            for blank in _blanks_of(captures, line):
                self._blanks.setdefault((id(blank.cell), blank.attribute), blank)
                if len(self._blanks) > _WATCHED_MAX:
                    del self._blanks[next(iter(self._blanks))]
        self._registered.clear()

    def _report(self, blank: _Blank) -> None:
        self._execution.refuse(
            f"a compensation reads '{blank.name}', which the workflow fills later, but it sees the variables as they "
            "were at its registration: read posthorn.attempt().step_result in an undo, or register a compensation "
            "for each value and pass that as an argument",
            blank.line,
            self._execution.strictness.is_strict,
        )


def _blanks_of(captures: Captures, line: str | None) -> Iterator[_Blank]:
    for name, cell in captures.cells.items():
        value = _value_in(cell)
        if _is_blank(value):
            if value is None or value is _UNBOUND or type(value) in (bool, str) or not captures.program.reaches(value):
                yield _Blank(name, cell, None, value, captures, line)
            continue
        for field in fields_of(value) or ():
            part = getattr(value, field, None)
            if field in captures.names and _is_blank(part) and not captures.program.reaches(value):
                yield _Blank(f"{name}.{field}", cell, field, part, captures, line)


def _is_of_loop(blank: _Blank) -> bool:
    """If all assignments come before the registration, a later one belongs to the next round of a loop."""
    if blank.value is _UNBOUND or blank.attribute:
        return False
    code, offset = next((one for one in blank.captures.places if blank.name in one[0].co_cellvars), (None, 0))
    return code is not None and not _assigns(code, blank.name, offset)


def _assigns(code: CodeType, name: str, after: int) -> bool:
    if any(one.opname == "STORE_DEREF" and one.argval == name and one.offset > after for one in dis.Bytecode(code)):
        return True
    return any(_assigns(one, name, -1) for one in _inner_code(code) if name in one.co_freevars)


def _names_in(code: CodeType | None) -> list[str]:
    return [*code.co_names, *(name for one in _inner_code(code) for name in _names_in(one))] if code else []


def _inner_code(code: CodeType) -> Iterator[CodeType]:
    return (one for one in code.co_consts if isinstance(one, CodeType))


def _value_in(cell: CellType) -> object:
    try:
        return cell.cell_contents
    except ValueError:
        return _UNBOUND


def _is_blank(value: object) -> bool:
    is_container = issubclass(type(value), list | dict | set | frozenset | tuple | deque)
    return value is None or value is _UNBOUND or ((is_container or type(value) in (bool, str)) and not value)
