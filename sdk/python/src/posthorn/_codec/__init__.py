"""Converts between Python values and JSON, with type hints as the schema."""

from .codec import ANY, Codec, codec_of
from .hints import JsonName
from .signature import Signature, result_codec
from .text import dump_json, parse_json

__all__ = ["ANY", "Codec", "JsonName", "Signature", "codec_of", "dump_json", "parse_json", "result_codec"]
