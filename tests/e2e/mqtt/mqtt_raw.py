"""An MQTT client on a bare socket. It sends only what the test asks for, so it can stop between any two packets."""
import socket
import time
from types import SimpleNamespace

from harness import equal, require

DEADLINE = 30.0
VERSIONS = (3, 4, 5)  # The protocol levels of 3.1, 3.1.1 and 5.
KINDS = ("reserved", "connect", "connack", "publish", "puback", "pubrec", "pubrel", "pubcomp", "subscribe", "suback", "unsubscribe",
         "unsuback", "pingreq", "pingresp", "disconnect", "auth")
NO_LOCAL, RETAIN_AS_PUBLISHED, RETAINED_IF_NEW, NO_RETAINED = 0x04, 0x08, 0x10, 0x20
# Each name has its identifier and its form, where a number is the width of an integer. Values of "pair" and "varint" are lists.
PROPERTIES = {
    "payload_format": (1, 1), "message_expiry": (2, 4), "content_type": (3, "text"), "response_topic": (8, "text"),
    "correlation_data": (9, "binary"), "subscription_ids": (11, "varint"), "session_expiry": (17, 4), "assigned_id": (18, "text"),
    "server_keep_alive": (19, 2), "authentication_method": (21, "text"), "will_delay": (24, 4), "reason": (31, "text"),
    "receive_maximum": (33, 2), "topic_alias_maximum": (34, 2), "topic_alias": (35, 2), "maximum_qos": (36, 1),
    "retain_available": (37, 1), "user_properties": (38, "pair"), "maximum_packet_size": (39, 4), "wildcards_available": (40, 1),
    "subscription_ids_available": (41, 1), "shared_available": (42, 1)}
PROPERTY_NAMES = {number: name for name, (number, _) in PROPERTIES.items()}


class gone(ConnectionError):
    """The server has closed the connection."""


def as_bytes(value):
    return value if isinstance(value, bytes) else str(value).encode()


def short(value):
    return value.to_bytes(2, "big")


def string(value):
    return short(len(as_bytes(value))) + as_bytes(value)


def varint(value):
    return bytes([value]) if value < 128 else bytes([128 | value & 127]) + varint(value >> 7)


def frame(kind, body=b"", flags=None):
    if flags is None:
        flags = 2 if kind in ("pubrel", "subscribe", "unsubscribe") else 0
    return bytes([KINDS.index(kind) << 4 | flags]) + varint(len(body)) + body


def property_list(version, values):
    out = b""
    for name, value in values.items():
        number, form = PROPERTIES[name]
        if form == "pair":
            items = [string(key) + string(text) for key, text in value]
        elif form == "varint":
            items = [varint(each) for each in value]
        else:
            items = [value.to_bytes(form, "big") if isinstance(form, int) else string(value)]
        out += b"".join(bytes([number]) + each for each in items)
    return varint(len(out)) + out if version == 5 else b""


def will_of(topic, payload="gone", qos=1, retain=False, **properties):
    return SimpleNamespace(topic=topic, payload=payload, qos=qos, retain=retain, properties=properties)


def connect_frame(version, client_id, clean=True, keep_alive=600, user=None, password=None, will=None, **properties):
    flags, fields = clean << 1 | (user is not None) << 7 | (password is not None) << 6, string(client_id)
    if will:
        flags |= 4 | will.qos << 3 | will.retain << 5
        fields += property_list(version, will.properties) + string(will.topic) + string(will.payload)
    fields += b"".join(string(each) for each in (user, password) if each is not None)
    return frame("connect", string("MQIsdp" if version == 3 else "MQTT") + bytes([version, flags]) + short(keep_alive)
                 + property_list(version, properties) + fields)


def publish_frame(version, topic, payload, qos=0, packet_id=1, retain=False, dup=False, **properties):
    body = string(topic) + (short(packet_id) if qos else b"") + property_list(version, properties) + as_bytes(payload)
    return frame("publish", body, dup << 3 | qos << 1 | retain)


def subscribe_frame(version, filters, packet_id=1, **properties):
    """`filters` maps each filter to its options, of which the QoS is the lowest two bits."""
    return frame("subscribe", short(packet_id) + property_list(version, properties)
                 + b"".join(string(each) + bytes([options]) for each, options in filters.items()))


class reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def left(self):
        return len(self.data) - self.at

    def take(self, size):
        if size > self.left():
            raise EOFError("a field extends past the end of the packet")
        self.at += size
        return bytes(self.data[self.at - size:self.at])

    def number(self, size):
        return int.from_bytes(self.take(size), "big")

    def varint(self):
        digit = self.number(1)
        return digit if digit < 128 else digit & 127 | self.varint() << 7

    def binary(self):
        return self.take(self.number(2))

    def text(self):
        return self.binary().decode()

    def pair(self):
        return self.text(), self.text()

    def properties(self):
        items, out = reader(self.take(self.varint())), {}
        while items.left():
            name = PROPERTY_NAMES[items.number(1)]
            form = PROPERTIES[name][1]
            value = items.number(form) if isinstance(form, int) else getattr(items, form)()
            if form in ("pair", "varint"):
                out.setdefault(name, []).append(value)
            else:
                require(name not in out, f"the server has repeated the property {name}")
                out[name] = value
        return out


def decode(version, first, body):
    kind, fields = KINDS[first >> 4], reader(body)
    out = SimpleNamespace(kind=kind, id=None, code=0, properties={})
    if kind == "publish":
        out.dup, out.qos, out.retain, out.topic = bool(first & 8), first >> 1 & 3, bool(first & 1), fields.text()
        out.id = fields.number(2) if out.qos else None
    else:
        equal(first, frame(kind)[0], "the first byte")
        if kind == "connack":
            out.session_present = bool(fields.number(1))
        elif kind not in ("pingresp", "disconnect"):
            out.id = fields.number(2)
        if kind == "connack" or (version == 5 and fields.left() and not kind.endswith("suback")):
            out.code = fields.number(1)
    if version == 5 and fields.left():
        out.properties = fields.properties()
    out.payload = fields.take(fields.left())
    require(out.id != 0 and (not out.payload or kind in ("publish", "suback", "unsuback")), f"the server has sent an invalid {kind}")
    return out


def payloads(messages):
    return [each.payload.decode() for each in messages]


def tcp(port):
    sock = socket.create_connection(("127.0.0.1", port), DEADLINE)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return sock


class client:
    def __init__(self, sock, version=5):
        self.sock, self.version = sock, version
        self.buffer, self.inbox, self.last_id = bytearray(), [], 0
        self.id = self.connack = None

    def send(self, data):
        self.sock.settimeout(DEADLINE)
        self.sock.sendall(data)

    def _read(self, timeout):
        self.sock.settimeout(max(timeout, 0.001))
        try:
            data = self.sock.recv(1 << 16)
        except ConnectionError:
            data = b""
        if not data:
            raise gone(f"the server has closed the connection of {self.id} after {str(self.inbox[-1:])[:400]}")
        self.buffer += data
        while self.buffer:
            fields = reader(self.buffer)
            try:
                first, body = fields.number(1), fields.take(fields.varint())
            except EOFError:
                return
            del self.buffer[:fields.at]
            self.inbox.append(decode(self.version, first, body))

    def wait(self, *kinds, packet_id=None, timeout=DEADLINE):
        """Returns the first packet of one of these kinds. Other packets stay in the inbox."""
        deadline = time.monotonic() + timeout
        while True:
            for at, each in enumerate(self.inbox):
                if each.kind in kinds and packet_id in (None, each.id):
                    return self.inbox.pop(at)
            self._read(deadline - time.monotonic())

    def connect(self, client_id, **arguments):
        """Returns the code of the CONNACK."""
        self.id = client_id
        self.send(connect_frame(self.version, client_id, **arguments))
        self.connack = self.wait("connack")
        return self.connack.code

    def next_id(self):
        self.last_id = self.last_id % 65535 + 1
        return self.last_id

    def ack(self, kind, packet_id, code=0):
        self.send(frame(kind, short(packet_id) + (bytes([code]) if code else b"")))

    def start_publish(self, topic, payload, qos=1, packet_id=None, **arguments):
        packet_id = packet_id or self.next_id()
        self.send(publish_frame(self.version, topic, payload, qos, packet_id, **arguments))
        return packet_id

    def release(self, packet_id):
        self.ack("pubrel", packet_id)
        return self.wait("pubcomp", packet_id=packet_id).code

    def finish_publish(self, packet_id):
        """Completes the exchange, and returns the code of its PUBACK or PUBREC."""
        answer = self.wait("puback", "pubrec", packet_id=packet_id)
        if answer.kind == "pubrec" and answer.code < 0x80:
            equal(self.release(packet_id), 0, "the code of PUBCOMP")
        return answer.code

    def try_publish(self, topic, payload, qos=1, **arguments):
        packet_id = self.start_publish(topic, payload, qos, **arguments)
        return self.finish_publish(packet_id) if qos else 0

    def publish(self, topic, payload, qos=1, **arguments):
        code = self.try_publish(topic, payload, qos, **arguments)
        require(code < 0x80, f"a publish to {topic} was rejected with {code:#x}")

    def publish_all(self, messages, qos=1, **arguments):
        """Publishes (topic, payload) pairs with ten in flight."""
        for at in range(0, len(messages), 10):
            for packet_id in [self.start_publish(topic, payload, qos, **arguments) for topic, payload in messages[at:at + 10]]:
                require(not qos or self.finish_publish(packet_id) < 0x80, "a publish was rejected")

    def try_subscribe(self, filters, **properties):
        self.send(subscribe_frame(self.version, filters, self.next_id(), **properties))
        return list(self.wait("suback", packet_id=self.last_id).payload)

    def subscribe(self, topic_filter, options=1, **properties):
        equal(self.try_subscribe({topic_filter: options}, **properties), [options & 3], f"the SUBACK for {topic_filter[:100]}")
        return self

    def unsubscribe(self, *filters):
        self.send(frame("unsubscribe", short(self.next_id()) + property_list(self.version, {}) + b"".join(map(string, filters))))
        return list(self.wait("unsuback", packet_id=self.last_id).payload)

    def complete(self, message):
        if message.qos == 1:
            self.ack("puback", message.id)
        elif message.qos == 2:
            self.ack("pubrec", message.id)
            self.ack("pubcomp", self.wait("pubrel", packet_id=message.id).id)
        return message

    def take(self):
        """Receives and acknowledges the next message."""
        return self.complete(self.wait("publish"))

    def expect(self, *expected):
        """Requires these payloads in this order, and no others."""
        messages = [self.take() for _ in expected]
        equal(payloads(messages), list(map(str, expected)), f"the messages for {self.id}")
        self.silent()
        return messages

    def silent(self, seconds=0.1):
        """Requires that the connection stays open, and that no packet arrives."""
        try:
            unexpected = self.wait(*KINDS, timeout=seconds)
        except TimeoutError:
            return
        raise AssertionError(f"{self.id} did not expect {str(unexpected)[:400]}")

    def ping(self):
        self.send(frame("pingreq"))
        self.wait("pingresp")

    def wait_gone(self):
        """Reads until the server closes the socket, and returns the codes of its DISCONNECT packets."""
        try:
            self.wait()
        except gone:
            self.drop()
        return [each.code for each in self.inbox if each.kind == "disconnect"]

    def closed_with(self, code, what=""):
        try:
            codes = list(map(hex, self.wait_gone()))
        except TimeoutError:
            codes = "an open connection"
        equal(codes, [hex(code)] if self.version == 5 else [], f"the DISCONNECT {what}")

    def disconnect(self, code=0, **properties):
        self.send(frame("disconnect", bytes([code]) + property_list(5, properties) if self.version == 5 else b""))
        equal(self.wait_gone(), [], "the server's DISCONNECT")

    def drop(self):
        self.sock.close()
