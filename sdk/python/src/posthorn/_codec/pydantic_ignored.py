"""Finds the fields that Pydantic has not read, by comparing JSON data with the value that it has made of them."""

from collections.abc import Iterator
from typing import Any

from .parts import is_dataclass_object, is_model, is_root_model, parts_of
from .unset_fields import MARK


def ignored_by_pydantic(value: Any, data: Any) -> Iterator[str]:
    if is_root_model(value):
        yield from ignored_by_pydantic(value.root, data)
    elif isinstance(data, dict) and (is_model(value) or is_dataclass_object(value)):
        yield from _ignored_in_object(value, data)
    elif isinstance(data, dict | list) and not isinstance(value, set | frozenset):
        parts = list(parts_of(value))
        if isinstance(value, dict) and isinstance(data, dict) and value.keys() < data.keys():
            # A TypedDict drops its unknown keys.
            yield from (f".{key}" for key in data if key not in value and key != MARK)
            for key, part in parts:
                yield from (f".{key}{path}" for path in ignored_by_pydantic(part, data[key]))
        elif len(parts) == len(data):
            for (key, part), (written, form) in zip(parts, parts_of(data), strict=True):
                form = data[key] if isinstance(data, dict) and key != written and key in data else form
                yield from (f"[]{path}" for path in ignored_by_pydantic(part, form))


def _ignored_in_object(value: Any, data: dict[str, Any]) -> Iterator[str]:
    cls = type(value)
    decorators = getattr(cls, "__pydantic_decorators__", None)
    # Such a validator gets all of the data, and may read any field.
    if decorators and any(one.info.mode != "after" for one in decorators.model_validators.values()):
        return
    fields = cls.model_fields if is_model(value) else getattr(cls, "__pydantic_fields__", {})
    config = getattr(cls, "model_config", None) or getattr(cls, "__pydantic_config__", {})
    known = {MARK, *(getattr(value, "__pydantic_extra__", None) or ())}
    for name, part in parts_of(value):
        field = fields.get(name)
        aliases = _aliases_of(field)
        reads_name = not aliases or config.get("populate_by_name") or config.get("validate_by_name")
        paths = [path for path in aliases + [[name]] * bool(reads_name) if path[0] in data]
        if paths:
            # A stored model also repeats the field under the name that it writes.
            known |= {name, getattr(field, "serialization_alias", None), *(path[0] for path in paths)}
            if len(paths[0]) == 1:
                yield from (f".{paths[0][0]}{path}" for path in ignored_by_pydantic(part, data[paths[0][0]]))
    yield from (f".{key}" for key in data if key not in known)


def _aliases_of(field: object) -> list[list[Any]]:
    alias = getattr(field, "validation_alias", None)
    return [getattr(one, "path", [one]) for one in getattr(alias, "choices", [alias]) if one is not None]
