"""The variables that the function of a step or a compensation takes from the workflow's own code."""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Sequence
from contextlib import suppress
from types import CellType, CodeType, FrameType, FunctionType, MethodType
from typing import Any

from ..data.record_fields import fields_of
from ..hangs.watchdog import Watchdog
from .fingerprint import fingerprint, plain_parts_of

# This bounds the cost of a step whose function captures a large container.
_WATCHED_PARTS_MAX = 256


class Captures:
    """Construct it in the workflow's code, at the call. It includes `self` if the function is a method of a record.

    Attempts run a copy of the function with variables of its own, so later assignments of the workflow do not reach it.
    """

    def __init__(self, function: Any, workflow: CodeType | None, program: Container[int], is_step: bool) -> None:
        self.cells: dict[str, CellType] = {}
        if type(function) is MethodType:
            self.cells["self"] = CellType(function.__self__)
        else:
            self._add(function, [workflow, *_running_code()])
        self.values = values_of(self.cells)
        """The values at the call. After `settle`, they are the values that the function sees."""
        self._function: Callable[..., Any] = function
        self._program = program
        self._is_step = is_step
        self._event_count = 0
        self._fingerprint = 0
        self._alive: dict[int, object] = {}
        self._bound: Callable[..., Any] | None = None
        # The own cells of the bound function and their first values, by the ids of the workflow's cells.
        self._copies: dict[int, CellType] = {}
        self._first_values: dict[int, object] = {}

    @staticmethod
    def are_possible(function: Any) -> bool:
        if type(function) is FunctionType:
            return "<locals>" in function.__code__.co_qualname
        return type(function) is MethodType and fields_of(function.__self__) is not None

    @staticmethod
    def settle(new: Sequence[Captures], event_count: int) -> None:
        """Takes those that the code has made since it last waited.

        A step keeps the values of its start. A compensation gets the present ones, except for a variable that differs
        between several registrations of its function, as in a loop.
        """
        first: dict[object, object] = {}
        varying = {
            key
            for one in new
            for name, value in ({} if one._is_step else one.values).items()
            if first.setdefault(key := one._key_of(name), value) is not value
        }
        for one in new:
            kept = {name: value for name, value in one.values.items() if one._is_step or one._key_of(name) in varying}
            one.values, one._event_count = values_of(one.cells) | kept, event_count
            if one._is_step:
                one._fingerprint = one._fingerprint_now()

    def may_have_changed(self, event_count: int) -> bool:
        """Returns true if a replay that ends with the step's start may show the function other contents."""
        return event_count > self._event_count and not (self._is_step and self._fingerprint == self._fingerprint_now())

    def bound_function(self) -> Callable[..., Any]:
        if self._bound is None:
            self._first_values = {id(self.cells[name]): value for name, value in self.values.items()}
            self._bound = self._with_own_cells(self._function)
        return self._bound

    def own_cells(self) -> dict[str, CellType]:
        """Returns the variables of the bound function."""
        self.bound_function()
        return {name: self._copies.get(id(cell), cell) for name, cell in self.cells.items()}

    def write_back(self) -> None:
        """Passes the assignments of an attempt on to the workflow's variables, as `nonlocal` promises."""
        for name, value in values_of(self.own_cells()).items():
            if value is not self._first_values.get(id(self.cells[name]), value):
                self.cells[name].cell_contents = value

    def _key_of(self, name: str) -> object:
        return id(getattr(self._function, "__code__", None)), id(self.cells[name])

    def _fingerprint_now(self) -> int:
        return fingerprint(self.values.values(), plain_parts_of, _WATCHED_PARTS_MAX, self._program, self._alive).number

    def _add(self, function: FunctionType, scopes: list[CodeType | None]) -> None:
        """A variable is the workflow's if a function of its code, and not one around that code, defines it."""
        code = function.__code__
        outer = [
            one.co_freevars
            for one in scopes
            if one and code.co_qualname.startswith(f"{one.co_qualname}.") and code.co_filename == one.co_filename
        ]
        for name, cell in variables_of(function).items():
            is_own = any(name not in names or name not in code.co_freevars for names in outer)
            if is_own and name not in self.cells:
                self.cells[name] = cell
                if type(inner := values_of({name: cell}).get(name)) is FunctionType:
                    self._add(inner, scopes)

    def _with_own_cells(self, function: Any) -> Any:
        """Also copies the functions that the variables contain."""
        values = self._first_values
        if type(function) is not FunctionType or values.keys().isdisjoint(map(id, function.__closure__ or ())):
            return function
        for key in map(id, function.__closure__ or ()):
            if key in values and key not in self._copies:
                self._copies[key] = CellType()
                self._copies[key].cell_contents = values[key] = self._with_own_cells(values[key])
        cells = tuple(self._copies.get(id(cell), cell) for cell in function.__closure__ or ())
        copy = FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__, cells)
        copy.__kwdefaults__, copy.__dict__ = function.__kwdefaults__, function.__dict__
        copy.__qualname__ = function.__qualname__
        return copy


def _running_code() -> list[CodeType]:
    codes = []
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code is not Watchdog.watch.__code__:
        codes.append(frame.f_code)
        frame = frame.f_back
    return codes


def variables_of(function: FunctionType) -> dict[str, CellType]:
    """Returns the captured variables, and the defaults of the parameters."""
    code = function.__code__
    positional = zip(
        reversed(code.co_varnames[: code.co_argcount]), reversed(function.__defaults__ or ()), strict=False
    )
    cells = {name: CellType(value) for name, value in [*positional, *(function.__kwdefaults__ or {}).items()]}
    return cells | dict(zip(code.co_freevars, function.__closure__ or (), strict=True))


def values_of(cells: dict[str, CellType]) -> dict[str, Any]:
    values = {}
    for name, cell in cells.items():
        # A variable that is not assigned yet has an empty cell.
        with suppress(ValueError):
            values[name] = cell.cell_contents
    return values
