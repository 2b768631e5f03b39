"""The variables that the function of a step or a compensation takes from the workflow's own code."""

from __future__ import annotations

import dis
import inspect
import sys
from collections import deque
from collections.abc import Callable, Iterator
from types import CellType, CodeType, FrameType, FunctionType, MethodType
from typing import TYPE_CHECKING, Any, NamedTuple

from ..._source_lines import is_user_file
from ..data.named_parts import NamedPart, attributes_assigned_by, parts_read_by
from ..data.plain_data import digest_of_arguments, digest_of_value, is_immutable_value
from ..data.program_objects import ProgramObjects
from ..data.record_fields import fields_of
from ..hangs.watchdog import Watchdog
from .closures import values_of, variables_of

if TYPE_CHECKING:
    from .execution import Execution

_WATCHED_MAX = 100
_UNBOUND = object()


class Captures:
    """Construct it in the workflow's code, at the call. It includes `self` if the function is a method."""

    def __init__(self, function: Callable[..., Any], execution: Execution, program: ProgramObjects) -> None:
        self.cells: dict[str, CellType] = {}
        self.names: set[str] = set()
        """The attributes and global variables that the function names."""
        self.codes: list[CodeType] = []
        """The function, and the captured functions."""
        self.places: list[tuple[CodeType, int]] = []
        """The running functions, each with its current instruction."""
        self.program = program
        self._event_count = execution.event_count
        frame: FrameType | None = sys._getframe(1)
        while frame is not None and frame.f_code is not Watchdog.watch.__code__:
            self.places.append((frame.f_code, frame.f_lasti))
            frame = frame.f_back
        if isinstance(function, MethodType):
            self.cells["self"] = CellType(function.__self__)
            if code := getattr(function.__func__, "__code__", None):
                self.codes.append(code)
                self.names.update(_names_in(code))
        elif isinstance(function, FunctionType):
            self._add(function, [execution.workflow.code, *(code for code, _ in self.places)])
        self.at_call = self.values()
        self._digest: int | None = None

    @staticmethod
    def are_possible(function: Any, is_compensation: bool) -> bool:
        if type(function) is FunctionType:
            return "<locals>" in function.__code__.co_qualname
        if type(function) is not MethodType:
            return False
        owner = function.__self__
        # No digest contains any other object, so only `LateValues` needs it.
        return fields_of(owner) is not None or (is_compensation and digest_of_value(owner) is None)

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
        self.codes.append(code)
        self.names.update(_names_in(code))
        for name, cell in variables_of(function).items():
            is_own = any(name not in names or name not in code.co_freevars for names in outer)
            if is_own and name not in self.cells:
                self.cells[name] = cell
                if isinstance(inner := _value_in(cell), FunctionType):
                    self._add(inner, scopes)


class _Blank(NamedTuple):
    variable: str
    cell: CellType
    part: NamedPart | None
    value: object
    """The value of the variable."""
    captures: Captures
    line: str | None

    @property
    def name(self) -> str:
        if self.part is None:
            return self.variable
        return f'{self.variable}["{self.part.name}"]' if self.part.is_key else f"{self.variable}.{self.part.name}"

    def now(self) -> object:
        value = _value_in(self.cell)
        return _part_of(value, self.part) if self.part else value

    def is_of_next_round(self) -> bool:
        """Returns true if a loop has given the variable another object."""
        is_replaced = self.value is not _UNBOUND and _value_in(self.cell) is not self.value
        return is_replaced and _is_of_loop(self.variable, self.captures)


class LateValues:
    """A function sees its variables as they are when the code next waits.

    This finds those that the code replaces before that, and those that it fills too late for a compensation.
    """

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._registered: list[tuple[Captures, str | None]] = []
        self._steps: list[tuple[int, Captures, str | None]] = []
        self._blanks: dict[tuple[int, NamedPart | None], _Blank] = {}

    def add(self, captures: Captures, line: str | None) -> None:
        self._registered.append((captures, line))

    def add_step(self, step: int, captures: Captures, line: str | None) -> None:
        self._steps.append((step, captures, line))

    def check(self) -> None:
        """Call it whenever the code waits or has ended."""
        for key, blank in [*self._blanks.items()]:
            if not _is_blank(blank.now()):
                del self._blanks[key]
                if not blank.is_of_next_round():
                    self._report(blank)
        for step, captures, line in self._steps:
            if step in self._execution.cursor.open:
                self._check_replaced(captures, line, is_step=True)
        self._steps.clear()
        for captures, line in self._registered:
            self._check_replaced(captures, line, is_step=False)
            for blank in _blanks_of(captures, line):
                self._blanks.setdefault((id(blank.cell), blank.part), blank)
                if len(self._blanks) > _WATCHED_MAX:
                    del self._blanks[next(iter(self._blanks))]
        self._registered.clear()

    def _check_replaced(self, captures: Captures, line: str | None, is_step: bool) -> None:
        """Outside of a loop, code may set a variable on purpose, or change a field that the function ignores."""
        for name, old in captures.at_call.items():
            new = _value_in(captures.cells[name])
            if new is old or _digest_of_object(new) == _digest_of_object(old):
                continue
            if (is_step and is_immutable_value(old) and old) or _is_of_loop(name, captures):
                self._execution.refuse(
                    f"{'a step' if is_step else 'a compensation'} reads the variable '{name}', which gets another "
                    "value before the workflow next waits, so the function would see that one: "
                    f"pass the value as an argument, or bind it as in `lambda {name}={name}: ...`",
                    line,
                    self._execution.strictness.is_strict,
                )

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
        for part in _watched_parts(name, value, captures):
            if _is_blank(_part_of(value, part)) and not captures.program.reaches(value):
                yield _Blank(name, cell, part, value, captures, line)


def _watched_parts(name: str, value: object, captures: Captures) -> list[NamedPart]:
    if (fields := fields_of(value)) is not None:
        return [NamedPart(name, field, False) for field in fields if field in captures.names]
    parts = [part for code in captures.codes for part in parts_read_by(code) if part.variable == name]
    if issubclass(type(value), dict):
        return [part for part in parts if part.is_key]
    # Any other object may be a client that fills its own attributes in a step, such as with a connection.
    assigned = [attributes_assigned_by(code) for code, _ in captures.places if is_user_file(code.co_filename)]
    return [part for part in parts if not part.is_key and any(part.name in names for names in assigned)]


def _part_of(value: Any, part: NamedPart) -> object:
    if part.is_key:
        return dict.get(value, part.name) if issubclass(type(value), dict) else None
    # A property of any other object than a record must not run.
    return (inspect.getattr_static if fields_of(value) is None else getattr)(value, part.name, None)


def _digest_of_object(value: object) -> int | None:
    return digest_of_value(value) or digest_of_value(getattr(value, "__dict__", None))


def _is_of_loop(name: str, captures: Captures) -> bool:
    """If all assignments come before the call, a later one belongs to the next round of a loop."""
    places = (one for one in captures.places if name in one[0].co_cellvars and is_user_file(one[0].co_filename))
    code, offset = next(places, (None, 0))
    return code is not None and not _assigns(code, name, offset)


def _assigns(code: CodeType, name: str, after: int) -> bool:
    if any(one.opname == "STORE_DEREF" and one.argval == name and one.offset > after for one in dis.Bytecode(code)):
        return True
    return any(_assigns(one, name, -1) for one in _inner_code(code) if name in one.co_freevars)


def _names_in(code: CodeType) -> list[str]:
    return [*code.co_names, *(name for one in _inner_code(code) for name in _names_in(one))]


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
