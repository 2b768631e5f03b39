"""Gives workflow code the decimal context that its program had when the run began."""

from __future__ import annotations

import decimal
import json
from collections.abc import Callable
from operator import attrgetter

from ..._codec import dump_json
from ..data.history import Entry

_SETTINGS = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
_settings_of = attrgetter(*_SETTINGS)
_STEP = Entry(kind="run", name="decimal context")


def use_decimal_context(program: decimal.Context, expected: Entry | None, start: Callable[[Entry], object]) -> None:
    """Records a context that is not the default as the first step. A history without that step keeps the default."""
    if expected is None and not _is_default(program):
        settings = {name: getattr(program, name) for name in _SETTINGS}
        settings["traps"] = sorted(signal.__name__ for signal, is_set in program.traps.items() if is_set)
        body = dump_json(settings)
    elif expected and _STEP.is_same_start(expected) and expected.body:
        body = expected.body
    else:
        return
    start(Entry(kind=_STEP.kind, name=_STEP.name, body=body))
    settings = json.loads(body)
    traps = [signal for signal in program.traps if signal.__name__ in settings["traps"]]
    decimal.setcontext(decimal.Context(**{name: settings[name] for name in _SETTINGS}, traps=traps))


def _is_default(context: decimal.Context) -> bool:
    default = decimal.DefaultContext
    return context.traps == default.traps and _settings_of(context) == _settings_of(default)
