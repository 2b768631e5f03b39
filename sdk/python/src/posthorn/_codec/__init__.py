"""Converts between Python values and JSON, with type hints as the schema."""

from .codec import ANY, BY_NAME, Codec, codec_of, parse_without_types, plain_json
from .hints import JsonName, signature_of
from .losses import is_past, refuse
from .parts import unshared
from .signature import Signature, result_codec
from .text import dump_json, parse_json
from .trailer import without_trailer
from .unset_fields import keep_unset

__all__ = [
    "ANY",
    "BY_NAME",
    "Codec",
    "JsonName",
    "Signature",
    "codec_of",
    "dump_json",
    "is_past",
    "keep_unset",
    "parse_json",
    "parse_without_types",
    "plain_json",
    "refuse",
    "result_codec",
    "signature_of",
    "unshared",
    "without_trailer",
]
