"""Computes the digests that earlier code has recorded, if its classes and functions lacked some of today's fields.

A digest has all fields. If it left out those at their defaults, it would change with a default.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain, combinations, islice
from typing import Any, TypeVar

from ..._codec import signature_of
from ..data.plain_data import Arguments, Omissions
from ..data.record_fields import is_default

K = TypeVar("K", bound=Hashable)

_TRIES_MAX = 1000


def earlier_digests_of_call(
    function: Callable[..., Any],
    args: Sequence[Any],
    kwargs: Mapping[str, Any],
    captured: Mapping[str, Any],
    program: Container[int],
) -> Iterator[int | None]:
    found = Omissions(frozenset(), {})
    Arguments.copied(function, args, kwargs, captured, program, omissions=found)
    # An argument may be passed by position, so these need the signature.
    at_default: dict[Hashable, int | str] = {}
    with suppress(TypeError, ValueError):
        for index, one in enumerate(signature_of(function).parameters.values()):
            is_positional = index < len(args) and one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)
            if (is_positional or one.name in kwargs) and is_default(
                args[index] if is_positional else kwargs[one.name], one.default
            ):
                at_default[one.name] = index if is_positional else one.name
    for omitted in _subsets([*found.possible, *at_default]):
        places = {place for name, place in at_default.items() if name in omitted}
        yield Arguments.copied(
            function,
            [one for index, one in enumerate(args) if index not in places],
            {name: one for name, one in kwargs.items() if name not in places},
            captured,
            program,
            omissions=Omissions(omitted, {}),
        ).digest


def _subsets(fields: list[K]) -> Iterator[frozenset[K]]:
    """Yields the likely ones first. New fields are few, or the last ones."""
    last_first = fields[::-1]
    sizes = range(1, len(fields) + 1)
    few = chain.from_iterable(combinations(last_first, size) for size in sizes)
    return map(frozenset, islice(chain((last_first[:size] for size in sizes), few), _TRIES_MAX))
