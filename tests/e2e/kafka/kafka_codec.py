"""Encodes requests and decodes responses of any version, from gateway/kafka/messages.txt.

A request is a dict of the table's field names. Missing fields get their defaults, and those of other versions are ignored.
A response has attributes for the fields of its version. Strings are str; bytes, records and uuids are bytes.
"""
import runpy
import struct
import types

from harness import equal, require
from kafka_batches import reader, unsigned_varint
from subjects import ROOT

_FOLDER = ROOT / "gateway" / "kafka"
APIS = {api.name: api for api in runpy.run_path(str(_FOLDER / "generate.py"))["parse"]((_FOLDER / "messages.txt").read_text("utf-8"))}
NUMBERS = {"bool": ">?", "int8": ">b", "int16": ">h", "error": ">h", "int32": ">i", "int64": ">q"}
NO_ID = bytes(16)


def _length_form(kind):
    return ">h" if kind == "string" else ">i"


class codec:
    """`tags` are the encoded tagged fields that end each structure of a flexible request."""

    def __init__(self, name, version=None, tags=b"\0"):
        self.api = APIS[name]
        self.version = self.api.versions[-1] if version is None else version
        self.is_flexible = self.version >= self.api.flexible
        self.tags = tags if self.is_flexible else b""

    def request(self, values, correlation_id=0, client_id="test"):
        """Returns the frame, with its size."""
        name = struct.pack(">h", -1) if client_id is None else struct.pack(">h", len(client_id.encode())) + client_id.encode()
        data = struct.pack(">hhi", self.api.key, self.version, correlation_id) + name + self.tags + self.encode(self.api.request, values)
        return struct.pack(">i", len(data)) + data

    def response(self, data, correlation_id=0):
        """Takes a frame without its size. Fails on trailing bytes, tagged fields, and nulls that the version forbids."""
        source = reader(data)
        equal(source.number(">i"), correlation_id, "correlation id")
        if self.api.name != "ApiVersions":
            self.decode([], source)
        decoded = self.decode(self.api.response, source)
        equal(source.left(), 0, f"bytes after the response to {self.api.name} {self.version}")
        return decoded

    def encode(self, fields, values):
        require(not (unknown := values.keys() - {each.name for each in fields}), f"{self.api.name} has no fields {unknown}")
        return b"".join(self._encode_field(each, values.get(each.name, self._default(each)))
                        for each in fields if self.version in each.versions) + self.tags

    def _default(self, field):
        if field.type in NUMBERS and not field.is_array:
            return field.default == "true" if field.type == "bool" else int(field.default or 0)
        return None if self.version in field.nullable else NO_ID if field.type == "uuid" else b""

    def _encode_length(self, kind, value):
        length = -1 if value is None else len(value)
        return unsigned_varint(length + 1) if self.is_flexible else struct.pack(_length_form(kind), length)

    def _encode_field(self, field, value):
        if field.is_array:
            return self._encode_length("array", value) + b"".join(self._encode_value(field, each) for each in value or ())
        return self._encode_value(field, value)

    def _encode_value(self, field, value):
        if field.fields:
            return self.encode(field.fields, value)
        if field.type in NUMBERS:
            return struct.pack(NUMBERS[field.type], value)
        value = value.encode(errors="surrogateescape") if isinstance(value, str) else value
        return value if field.type == "uuid" else self._encode_length(field.type, value) + (value or b"")

    def decode(self, fields, source):
        decoded = types.SimpleNamespace(**{each.name: self._decode_field(each, source) for each in fields if self.version in each.versions})
        if self.is_flexible:
            equal(source.unsigned_varint(), 0, "tagged fields in a response")
        return decoded

    def _decode_length(self, field, kind, source):
        length = source.unsigned_varint() - 1 if self.is_flexible else source.number(_length_form(kind))
        require(length >= (-1 if self.version in field.nullable else 0), f"{self.api.name} {self.version}: {field.name} has length {length}")
        return length

    def _decode_field(self, field, source):
        if not field.is_array:
            return self._decode_value(field, source)
        count = self._decode_length(field, "array", source)
        return None if count < 0 else [self._decode_value(field, source) for _ in range(count)]

    def _decode_value(self, field, source):
        if field.fields:
            return self.decode(field.fields, source)
        if field.type in NUMBERS:
            return source.number(NUMBERS[field.type])
        size = len(NO_ID) if field.type == "uuid" else self._decode_length(field, field.type, source)
        if size < 0:
            return None
        return source.take(size).decode(errors="surrogateescape") if field.type == "string" else source.take(size)


def errors_in(response):
    """Returns the error codes other than 0, from all levels of a response."""
    if isinstance(response, list):
        return [code for each in response for code in errors_in(each)]
    if not isinstance(response, types.SimpleNamespace):
        return []
    return [code for name, value in vars(response).items() for code in ([value] if name == "error" else errors_in(value)) if code]
