"""Computes the digests that earlier code has recorded, if its classes and functions lacked some of today's fields.

A digest has all fields. If it left out those at their defaults, it would change with a default.
"""

from __future__ import annotations

import inspect
import json
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain, combinations, islice
from typing import Any, TypeVar

from ..._codec import ANY
from ..._codec.parts import all_parts, is_model
from ...errors import EncodeError
from .plain_data import Omissions, digest_of_arguments, digest_of_data
from .program_objects import ProgramObjects
from .record_fields import fields_of, is_default

K = TypeVar("K", bound=Hashable)

_TRIES_MAX = 1000


def earlier_digests_of_call(
    function: Callable[..., Any],
    args: Sequence[Any],
    kwargs: Mapping[str, Any],
    captured: Mapping[str, Any],
    program: ProgramObjects,
) -> Iterator[int | None]:
    found = Omissions(frozenset(), {})
    digest_of_arguments(function, args, kwargs, captured, program, found)
    # An argument may be passed by position, so these need the signature.
    at_default: dict[Hashable, int | str] = {}
    with suppress(TypeError, ValueError):
        for index, one in enumerate(inspect.signature(function).parameters.values()):
            is_positional = index < len(args) and one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)
            if (is_positional or one.name in kwargs) and is_default(
                args[index] if is_positional else kwargs[one.name], one.default
            ):
                at_default[one.name] = index if is_positional else one.name
    for omitted in _subsets([*found.possible, *at_default]):
        places = {place for name, place in at_default.items() if name in omitted}
        yield digest_of_arguments(
            function,
            [one for index, one in enumerate(args) if index not in places],
            {name: one for name, one in kwargs.items() if name not in places},
            captured,
            program,
            Omissions(omitted, {}),
        )


def earlier_digests_of_message(body: bytes | None, routing_key: str | None, values: object) -> Iterator[int]:
    """`values` contains the objects from which the body was made."""
    defaults: dict[tuple[str, str], None] = {}
    with suppress(EncodeError, RecursionError):
        for part in all_parts(values):
            for name, field in (fields_of(part) or {}).items():
                if is_default(getattr(part, name, ...), field.default):
                    defaults[field.key, repr(ANY.to_json(field.default, "default"))] = None
                elif is_model(part) and name not in part.model_fields_set:
                    # The run has kept an earlier default, which the earlier code left out of the message.
                    key = type(part).model_fields[name].serialization_alias or name
                    defaults[key, repr(ANY.to_json(getattr(part, name, None), "default"))] = None
    data = json.loads(body or b"null")
    for omitted in _subsets([*defaults]):
        yield digest_of_data(_without(data, omitted), routing_key)


def _without(data: Any, omitted: frozenset[tuple[str, str]]) -> Any:
    if type(data) is dict:
        return {key: _without(one, omitted) for key, one in data.items() if (key, repr(one)) not in omitted}
    return [_without(one, omitted) for one in data] if type(data) is list else data


def _subsets(fields: list[K]) -> Iterator[frozenset[K]]:
    """Yields the likely ones first. New fields are few, or the last ones."""
    last_first = fields[::-1]
    sizes = range(1, len(fields) + 1)
    few = chain.from_iterable(combinations(last_first, size) for size in sizes)
    return map(frozenset, islice(chain((last_first[:size] for size in sizes), few), _TRIES_MAX))
