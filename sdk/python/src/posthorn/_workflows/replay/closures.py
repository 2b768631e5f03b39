"""Compares the variables that a step's function shares with the workflow's code, in two executions of one history."""

from __future__ import annotations

import inspect
from contextlib import suppress
from types import CellType, FunctionType
from typing import TYPE_CHECKING, Any

from ..data.own_objects import OwnObjects
from ..data.plain_data import digest_of_value
from .attribute_readers import is_read_by_workflow

if TYPE_CHECKING:
    from ..attempts.attempt import Call
    from .execution import Execution


class Closure:
    """The variables and arguments of a call from a fresh replay. `twin` is the same call from another execution."""

    def __init__(self, call: Call, twin: Call, replay: Execution) -> None:
        self._replay = replay
        cells, twin_cells = _cells_of(call), _cells_of(twin)
        # A variable or an object that both executions have belongs to the program, and steps may change it.
        self._cells = {name: cell for name, cell in cells.items() if cell is not twin_cells.get(name, cell)}
        values, twin_values = values_of(self._cells), values_of(twin_cells)
        self._shared = {id(value) for name, value in values.items() if value is twin_values.get(name)}
        self._shared |= {*(call.arguments.kept or ())} & {*(twin.arguments.kept or ())}
        self._digests = {name: digest_of_value(value, self._shared) for name, value in values.items()}
        self.unequal = self._first_difference(twin_values)
        """Describes a variable that has another value in the twin."""
        self._objects = OwnObjects(values, twin_values, replay.workflow.module)

    def changed(self) -> str | None:
        """Describes a variable or an attribute that has changed since the construction."""
        values = values_of(self._cells)
        if variable := self._first_difference(values) or self._objects.changed_variable(values):
            return variable
        for owner, name in self._objects.changed_attributes():
            if is_read_by_workflow(self._replay, owner, name):
                return f"the attribute '{name}' of an object of the class {type(owner).__name__}"
        return None

    def _first_difference(self, values: dict[str, Any]) -> str | None:
        digests = self._digests.items()
        return next((name for name, one in digests if one != digest_of_value(values.get(name), self._shared)), None)


def _cells_of(call: Call) -> dict[str, CellType]:
    function, arguments = call.function, call.arguments
    given = [*enumerate(arguments.args, 1), *arguments.kwargs.items()]
    cells = {f"its argument {name!r}": CellType(value) for name, value in given}
    if not inspect.isfunction(function):
        return cells | {"the object of a method": CellType(getattr(function, "__self__", None))}
    variables = (call.captures.cells if call.captures else {}) | variables_of(function)
    return cells | {f"the variable '{name}'": cell for name, cell in variables.items()}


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
