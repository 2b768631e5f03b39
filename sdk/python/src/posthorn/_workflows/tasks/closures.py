"""Compares the variables that a step's function shares with the workflow's code, in two executions of one history."""

from __future__ import annotations

import inspect
from types import CellType
from typing import Any

from ..data.plain_data import digest_of_value
from ..functions.call import Call
from ..functions.captures import values_of, variables_of


class Closure:
    """The variables and arguments of a call from a fresh replay. `twin` is the same call from another execution."""

    def __init__(self, call: Call, twin: Call) -> None:
        cells, twin_cells = _cells_of(call), _cells_of(twin)
        # A variable or an object that both executions have belongs to the program, and steps may change it.
        self._cells = {name: cell for name, cell in cells.items() if cell is not twin_cells.get(name, cell)}
        values, twin_values = values_of(self._cells), values_of(twin_cells)
        self._shared = {id(value) for name, value in values.items() if value is twin_values.get(name)}
        self._shared |= {*(call.arguments.kept or ())} & {*(twin.arguments.kept or ())}
        self._digests = {name: digest_of_value(value, self._shared) for name, value in values.items()}
        self.unequal = self._first_difference(twin_values)
        """Describes a variable that has another value in the twin."""

    def changed(self) -> str | None:
        """Describes a variable whose plain data has changed since the construction."""
        return self._first_difference(values_of(self._cells))

    def _first_difference(self, values: dict[str, Any]) -> str | None:
        digests = self._digests.items()
        return next((name for name, one in digests if one != digest_of_value(values.get(name), self._shared)), None)


def _cells_of(call: Call) -> dict[str, CellType]:
    function, arguments = call.function, call.arguments
    given = [*enumerate(arguments.args, 1), *arguments.kwargs.items()]
    cells = {f"its argument {name!r}": CellType(value) for name, value in given}
    if not inspect.isfunction(function):
        return cells | {"the object of a method": CellType(getattr(function, "__self__", None))}
    variables = variables_of(function) | (call.captures.own_cells() if call.captures else {})
    return cells | {f"the variable '{name}'": cell for name, cell in variables.items()}
