"""Converts between Python values and JSON, with type hints as the schema."""

from .codec import ANY, BY_NAME, Codec, codec_of
from .hints import JsonName
from .parts import unshared
from .signature import Signature, result_codec
from .text import dump_json, parse_json
from .unset_fields import keep_unset

__all__ = [
    "ANY",
    "BY_NAME",
    "Codec",
    "JsonName",
    "Signature",
    "codec_of",
    "dump_json",
    "keep_unset",
    "parse_json",
    "result_codec",
    "unshared",
]
