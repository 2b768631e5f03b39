"""Builds and parses Kafka's record batches (magic 2), independently of the node's code.

    data = build_batch([b"value", record(b"value", b"key", [("name", None)])], "zstd", producer_id=7, producer_epoch=0, base_sequence=0)
    parse_batches(data)[0].records[1].key
"""
import struct
import time
import types
from typing import NamedTuple

from harness import equal, library, require

CODECS = {"none": 0, "gzip": 1, "snappy": 2, "xerial": 2, "lz4": 3, "zstd": 4}  # Xerial is Java's framing of snappy.
LOG_APPEND_TIME, TRANSACTIONAL, CONTROL = 0x08, 0x10, 0x20
HEADER = struct.Struct(">qiibIhiqqqhii")
HEADER_FIELDS = ("base_offset", "length", "leader_epoch", "magic", "crc", "attributes", "last_offset_delta", "base_timestamp",
                 "max_timestamp", "producer_id", "producer_epoch", "base_sequence", "count")
LENGTH_END, CRC_END = 12, 21
XERIAL = b"\x82SNAPPY\0"


class record(NamedTuple):
    """When building, `timestamp` defaults to now, and `offset` is the delta, which defaults to the record's index."""
    value: bytes | None
    key: bytes | None = None
    headers: list | tuple = ()
    timestamp: int | None = None
    offset: int | None = None


class reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def left(self):
        return len(self.data) - self.at

    def take(self, size):
        if not 0 <= size <= self.left():
            raise AssertionError(f"{size} bytes are needed at byte {self.at} of {len(self.data)}")
        self.at += size
        return self.data[self.at - size:self.at]

    def number(self, form):
        return struct.unpack(form, self.take(struct.calcsize(form)))[0]

    def unsigned_varint(self):
        value = shift = 0
        while (byte := self.take(1)[0]) & 0x80:
            value, shift = value | (byte & 0x7f) << shift, shift + 7
        return value | byte << shift

    def varint(self):
        value = self.unsigned_varint()
        return value >> 1 ^ -(value & 1)

    def sized(self):
        return None if (size := self.varint()) == -1 else self.take(size)


def unsigned_varint(value):
    return bytes([value]) if value < 0x80 else bytes([value & 0x7f | 0x80]) + unsigned_varint(value >> 7)


def varint(value):
    return unsigned_varint(value << 1 ^ value >> 63)


def _sized(data):
    data = data.encode() if isinstance(data, str) else data
    return varint(-1) if data is None else varint(len(data)) + data


def crc32c(data):
    return library("crc32c").crc32c(data)


def compress(codec, data):
    if codec == "xerial":
        blocks = [compress("snappy", data[at:at + 32768]) for at in range(0, len(data), 32768)]
        return XERIAL + struct.pack(">ii", 1, 1) + b"".join(struct.pack(">i", len(each)) + each for each in blocks)
    return data if codec == "none" else library({"lz4": "lz4.frame", "zstd": "zstandard"}.get(codec, codec)).compress(data)


def decompress(codec, data):
    if codec == "snappy" and data.startswith(XERIAL):
        source, blocks = reader(data[16:]), []
        while source.left():
            blocks.append(decompress(codec, source.take(source.number(">i"))))
        return b"".join(blocks)
    if codec == "zstd":
        return library("zstandard").ZstdDecompressor().decompressobj().decompress(data)
    return data if codec == "none" else library("lz4.frame" if codec == "lz4" else codec).decompress(data)


def _encode_record(each, timestamp_delta, index):
    headers = b"".join(_sized(name) + _sized(value) for name, value in each.headers)
    return _sized(b"\0" + varint(timestamp_delta) + varint(index if each.offset is None else each.offset) + _sized(each.key) +
                  _sized(each.value) + varint(len(each.headers)) + headers)


def build_batch(records, codec="none", flags=0, payload=None, **header):
    """Takes records or bare values. `header` overrides any of HEADER_FIELDS, and `payload` the compressed records."""
    require(set(header) <= set(HEADER_FIELDS), f"unknown fields among {list(header)}")
    records, now = [each if isinstance(each, record) else record(each) for each in records], int(time.time() * 1000)
    times = [now if each.timestamp is None else each.timestamp for each in records] or [now]
    if payload is None:
        payload = compress(codec, b"".join(_encode_record(each, times[at] - times[0], at) for at, each in enumerate(records)))
    fields = dict(zip(HEADER_FIELDS, (0, HEADER.size - LENGTH_END + len(payload), -1, 2, 0, CODECS[codec] | flags, len(records) - 1,
                                      times[0], max(times), -1, -1, -1, len(records)))) | header
    fields["crc"] = header.get("crc", crc32c(HEADER.pack(*fields.values())[CRC_END:] + payload))
    return HEADER.pack(*fields.values()) + payload


def _parse_record(source, batch):
    source.take(1)
    timestamp, offset = batch.base_timestamp + source.varint(), batch.base_offset + source.varint()
    key, value = source.sized(), source.sized()
    headers = [(source.sized().decode(), source.sized()) for _ in range(source.varint())]
    equal(source.left(), 0, "bytes after a record")
    return record(value, key, headers, batch.max_timestamp if batch.attributes & LOG_APPEND_TIME else timestamp, offset)


def parse_batches(data):
    """Requires whole batches with valid CRCs. Each result has HEADER_FIELDS, `codec`, `records`, `next_offset`, and its bytes as `data`."""
    source, batches = reader(data), []
    while source.left():
        header = source.take(HEADER.size)
        batch = types.SimpleNamespace(**dict(zip(HEADER_FIELDS, HEADER.unpack(header))))
        batch.data = header + source.take(batch.length + LENGTH_END - HEADER.size)
        equal((batch.magic, batch.crc), (2, crc32c(batch.data[CRC_END:])), f"magic and CRC of the batch at {batch.base_offset}")
        batch.codec = next(name for name, number in CODECS.items() if number == batch.attributes & 7)
        batch.next_offset = batch.base_offset + batch.last_offset_delta + 1
        body = reader(decompress(batch.codec, batch.data[HEADER.size:]))
        batch.records = [_parse_record(reader(body.sized()), batch) for _ in range(batch.count)]
        equal(body.left(), 0, "bytes after the last record")
        batches.append(batch)
    return batches


def records_of(data):
    return [each for batch in parse_batches(data) for each in batch.records]
