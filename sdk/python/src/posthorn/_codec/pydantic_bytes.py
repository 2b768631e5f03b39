"""Gives bytes in a Pydantic model the form that they have in all languages."""

import importlib
from typing import Annotated, Any, TypeAlias

from .codec import codec_of
from .converter import Schema


class _AsNumbers:
    def __get_pydantic_core_schema__(self, source: Any, handler: Any) -> Any:
        schemas = importlib.import_module("pydantic_core").core_schema
        as_list = schemas.plain_serializer_function_ser_schema(_write, when_used="json")
        return schemas.no_info_before_validator_function(_read, handler(source), serialization=as_list)

    def __get_pydantic_json_schema__(self, schema: Any, handler: Any) -> Schema | None:
        return codec_of(bytes).schema()


def _write(value: object) -> object:
    return codec_of(bytes).to_json(value, "value")


def _read(value: object) -> object:
    return codec_of(bytes).from_json(value, "value") if isinstance(value, list) else value


Bytes: TypeAlias = Annotated[bytes, _AsNumbers()]
"""`bytes` for a field of a Pydantic model. Its JSON is an array of numbers, where Pydantic would write UTF-8 text."""
