"""The AMQP 1.0 type system for tests, independent of the node's codec.

None, bool, int (long), float (double), bytes, str, uuid.UUID, list and dict stand for themselves. The other types are subclasses, such as
`uint(7)` and `symbol("a")`, so decoded values compare equal to plain ones. `make("attach", handle=0)` gives each field its type.
"""
import collections
import struct
import uuid

described = collections.namedtuple("described", "descriptor value")
ubyte, ushort, uint, ulong, byte, short, int32, timestamp, char = (
    type(name, (int,), {}) for name in "ubyte ushort uint ulong byte short int32 timestamp char".split())


class symbol(str):
    pass


class float32(float):
    pass


class array(list):
    """All elements have the type of the first."""


class encoded(bytes):
    """Is written as it is, in place of any value."""


FIXED = {ubyte: (0x50, "B"), ushort: (0x60, "H"), uint: (0x70, "I"), ulong: (0x80, "Q"), byte: (0x51, "b"), short: (0x61, "h"),
         int32: (0x71, "i"), int: (0x81, "q"), float32: (0x72, "f"), float: (0x82, "d"), char: (0x73, "I"), timestamp: (0x83, "q"),
         bool: (0x56, "?")}
NUMBERS = {**{code: (kind, layout) for kind, (code, layout) in FIXED.items()},
           0x52: (uint, "B"), 0x53: (ulong, "B"), 0x54: (int32, "b"), 0x55: (int, "b")}
CONSTANTS = {0x40: None, 0x41: True, 0x42: False, 0x43: uint(0), 0x44: ulong(0)}


def symbols(names):
    return array(map(symbol, [names] if isinstance(names, str) else names))


def fields(entries):
    return {symbol(key) if isinstance(key, str) else key: value for key, value in entries.items()}


FIELD_TYPES = {"B": ubyte, "H": ushort, "I": uint, "Q": ulong, "T": timestamp, "s": symbol, "S": symbols, "F": fields}
TERMINUS = "address durable:I expiry_policy:s timeout:I dynamic dynamic_node_properties:F"
CAPABILITIES = "offered_capabilities:S desired_capabilities:S properties:F"
COMPOSITES = {kind: (code, dict(each.partition(":")[::2] for each in layout.split())) for kind, code, layout in (
    ("open", 0x10, f"container_id hostname max_frame_size:I channel_max:H idle_time_out:I outgoing_locales:S incoming_locales:S {CAPABILITIES}"),
    ("begin", 0x11, f"remote_channel:H next_outgoing_id:I incoming_window:I outgoing_window:I handle_max:I {CAPABILITIES}"),
    ("attach", 0x12, "name handle:I role snd_settle_mode:B rcv_settle_mode:B source target unsettled incomplete_unsettled "
                     f"initial_delivery_count:I max_message_size:Q {CAPABILITIES}"),
    ("flow", 0x13, "next_incoming_id:I incoming_window:I next_outgoing_id:I outgoing_window:I handle:I delivery_count:I link_credit:I "
                   "available:I drain echo properties:F"),
    ("transfer", 0x14, "handle:I delivery_id:I delivery_tag message_format:I settled more rcv_settle_mode:B state resume aborted batchable"),
    ("disposition", 0x15, "role first:I last:I settled state batchable"),
    ("detach", 0x16, "handle:I closed error"), ("end", 0x17, "error"), ("close", 0x18, "error"),
    ("error", 0x1d, "condition:s description info:F"),
    ("received", 0x23, "section_number:I section_offset:Q"), ("accepted", 0x24, ""), ("rejected", 0x25, "error"), ("released", 0x26, ""),
    ("modified", 0x27, "delivery_failed undeliverable_here message_annotations:F"),
    ("source", 0x28, f"{TERMINUS} distribution_mode:s filter:F default_outcome outcomes:S capabilities:S"),
    ("target", 0x29, f"{TERMINUS} capabilities:S"), ("coordinator", 0x30, "capabilities:S"), ("declare", 0x31, "global_id"),
    ("discharge", 0x32, "txn_id fail"), ("declared", 0x33, "txn_id"), ("transactional_state", 0x34, "txn_id outcome"),
    ("sasl_mechanisms", 0x40, "sasl_server_mechanisms:S"), ("sasl_init", 0x41, "mechanism:s initial_response hostname"),
    ("sasl_challenge", 0x42, "challenge"), ("sasl_response", 0x43, "response"), ("sasl_outcome", 0x44, "code:B additional_data"),
    ("header", 0x70, "durable priority:B ttl:I first_acquirer delivery_count:I"),
    ("properties", 0x73, "message_id user_id to subject reply_to correlation_id content_type:s content_encoding:s absolute_expiry_time:T "
                         "creation_time:T group_id group_sequence:I reply_to_group_id"))}
KINDS = {code: kind for kind, (code, _) in COMPOSITES.items()}
SECTIONS = dict(enumerate("header delivery_annotations annotations properties application data sequence value footer".split(), 0x70))


class composite:
    """A performative, terminus, outcome or the like. Its fields are attributes, and None if absent."""

    def __init__(self, kind, values):
        self.kind, self.values = kind, {name: value for name, value in values.items() if value is not None}

    def __getattr__(self, name):
        if name not in COMPOSITES[self.kind][1]:
            raise AttributeError(f"{self} has no field {name}")
        return self.values.get(name)

    def __eq__(self, other):
        return isinstance(other, composite) and (self.kind, self.values) == (other.kind, other.values)

    def __repr__(self):
        return f"{self.kind}({', '.join(f'{name}={value!r}' for name, value in self.values.items())})"


def make(kind, **values):
    """Plain values get the type of their field. Typed and `encoded` ones stay as they are, even if that is wrong."""
    for name, value in values.items():
        if (letter := COMPOSITES[kind][1][name]) and type(value) in (int, str, list, tuple, dict):
            values[name] = FIELD_TYPES[letter](value)
    return composite(kind, values)


def sized(code, content):
    return struct.pack(">BI", code, len(content)) + content


def encode_wide(value):
    if type(value) in FIXED:
        code, layout = FIXED[type(value)]
        return struct.pack(">B" + layout, code, value)
    if isinstance(value, uuid.UUID):
        return b"\x98" + value.bytes
    if isinstance(value, bytes):
        return sized(0xb0, value)
    if isinstance(value, str):
        return sized(0xb3 if isinstance(value, symbol) else 0xb1, value.encode())
    if isinstance(value, array):
        items = [encode_wide(each) for each in value]
        return sized(0xf0, struct.pack(">IB", len(items), items[0][0] if items else 0xb3) + b"".join(each[1:] for each in items))
    items = [each for pair in value.items() for each in pair] if isinstance(value, dict) else value
    return sized(0xd1 if isinstance(value, dict) else 0xd0, struct.pack(">I", len(items)) + b"".join(map(encode, items)))


def encode(value):
    if value is None or isinstance(value, bool):
        return {None: b"\x40", True: b"\x41", False: b"\x42"}[value]
    if isinstance(value, encoded):
        return bytes(value)
    if isinstance(value, composite):
        code, names = COMPOSITES[value.kind]
        items = [value.values.get(name) for name in names]
        while items and items[-1] is None:
            items.pop()
        value = described(code, items)
    if isinstance(value, described):
        descriptor = {int: ulong, str: symbol}.get(type(value.descriptor), lambda same: same)(value.descriptor)
        return b"\0" + encode(descriptor) + encode(value.value)
    return bytes([0x53, value]) if isinstance(value, ulong) and value < 256 else encode_wide(value)


def decode(data, at=0, code=None):
    """Returns the value at `at` and the offset after it. An array's element comes with the array's `code`."""
    if code is None:
        code, at = data[at], at + 1
    if code == 0:
        descriptor, at = decode(data, at)
        value, at = decode(data, at)
        kind = KINDS.get(descriptor)
        return composite(kind, dict(zip(COMPOSITES[kind][1], value))) if kind else described(descriptor, value), at
    if code in CONSTANTS or code == 0x45:
        return CONSTANTS.get(code, []), at
    if code in NUMBERS:
        kind, layout = NUMBERS[code]
        return kind(struct.unpack_from(">" + layout, data, at)[0]), at + struct.calcsize(">" + layout)
    if code in (0x74, 0x84, 0x94, 0x98):
        end = at + (4 << (code >> 4) - 7)
        return uuid.UUID(bytes=data[at:end]) if code == 0x98 else encoded(bytes([code]) + data[at:end]), end
    width = 4 if code & 0x10 else 1
    code, at, end = code & ~0x10, at + width, at + width + int.from_bytes(data[at:at + width], "big")
    if end > len(data) or code not in (0xa0, 0xa1, 0xa3, 0xc0, 0xc1, 0xe0):
        raise AssertionError(f"invalid value before offset {at} of {data[:200]!r}")
    if code < 0xc0:
        return data[at:end] if code == 0xa0 else (str if code == 0xa1 else symbol)(data[at:end].decode()), end
    count, at, items, element = int.from_bytes(data[at:at + width], "big"), at + width, [], None
    if code == 0xe0:
        element, at = data[at], at + 1
    for _ in range(count):
        item, at = decode(data, at, element)
        items.append(item)
    if at != end:
        raise AssertionError(f"a size says {end}, but the elements end at {at}: {data[:200]!r}")
    return dict(zip(items[::2], items[1::2])) if code == 0xc1 else array(items) if code == 0xe0 else items, end


def message(body=None, **sections):
    """Encodes a message. A body of bytes is a data section, any other an amqp-value. `sections` has the names of SECTIONS."""
    if body is not None:
        sections["data" if type(body) is bytes else "value"] = body
    parts = []
    for code, name in SECTIONS.items():
        if name in sections:
            value = sections.pop(name)
            keyed = name in ("delivery_annotations", "annotations", "footer") and isinstance(value, dict)
            parts.append(make(name, **value) if name in COMPOSITES else described(code, fields(value) if keyed else value))
    if sections:
        raise TypeError(f"unknown sections: {list(sections)}")
    return encoded(b"".join(map(encode, parts)))


class parsed:
    """A decoded message. `bare` has the bytes of the bare message and the footer; `sections` has (name, value) pairs."""

    def __init__(self, payload):
        self.payload, self.sections, self.bare, at = payload, [], b"", 0
        while at < len(payload):
            section, end = decode(payload, at)
            name, value = (section.kind, section) if isinstance(section, composite) else (SECTIONS[section.descriptor], section.value)
            self.sections.append((name, value))
            if name not in ("header", "delivery_annotations", "annotations"):
                self.bare += payload[at:end]
            at = end
        found = dict(self.sections)
        self.header, self.properties = found.get("header", make("header")), found.get("properties", make("properties"))
        self.annotations, self.application, self.footer = found.get("annotations", {}), found.get("application", {}), found.get("footer", {})
        data = [value for name, value in self.sections if name == "data"]
        self.body = b"".join(data) if data else found.get("value", found.get("sequence"))

    def __repr__(self):
        return repr(self.sections)[:1000]
