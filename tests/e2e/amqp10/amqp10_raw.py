"""An AMQP 1.0 client on a bare socket, which can send any performative and any bytes.

    one = connect(port).session()
    one.manage("PUT", "/queues/q", {"durable": True})
    equal(one.sender("/queues/q").send("hello", header={"durable": True}).kind, "accepted")
    one.receiver("/queues/q", credit=1).one().settle("accepted")

A wait keeps the frames that it passes over, and raises `ended` if its link, session or connection ends instead.
"""
import contextlib
import itertools
import socket
import struct
import time
import uuid

from amqp10_wire import composite, decode, encode, encoded, make, message, parsed
from harness import equal, require

WITHIN = 30.0
AMQP_HEADER, SASL_HEADER = b"AMQP\0\1\0\0", b"AMQP\3\1\0\0"
SERIALS = 2**32


class ended(AssertionError):
    """`kind` is "detach", "end", "close", "sasl" (the condition is then the outcome's code) or "eof"."""

    def __init__(self, kind, condition=None, description=None):
        super().__init__(f"{kind} {condition}: {description}")
        self.kind, self.condition, self.description = kind, condition, description or ""


@contextlib.contextmanager
def ends(kind, condition=None, text=""):
    """The body must raise `ended` of this kind, with the condition if one is given, and with the text in its description."""
    try:
        yield
    except ended as end:
        require(end.kind == kind and condition in (None, end.condition) and text in end.description,
                f"expected {kind} {condition} with {text!r}, got {end}")
        return
    raise AssertionError(f"expected {kind} {condition}, but nothing ended")


def frame(body=b"", channel=0, frame_type=0):
    return struct.pack(">IBBH", 8 + len(body), 2, frame_type, channel) + body


class connection:
    """Sends nothing by itself. `sock` replaces the TCP socket, for example with one for TLS."""

    def __init__(self, port, host="127.0.0.1", sock=None):
        self.sock = sock or socket.create_connection((host, port), WITHIN)
        if not sock:
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer, self.backlog, self.empty_frames = bytearray(), [], 0
        self.channels, self.sessions = itertools.count(), {}  # The sessions are keyed by the broker's channel.
        self.mechanisms = self.remote = None

    def write(self, data):
        self.sock.sendall(data)
        return self

    def post(self, kind, channel=0, payload=b"", **fields):
        return self.write(frame(encode(make(kind, **fields)) + payload, channel, int(kind.startswith("sasl"))))

    def read_bytes(self, count):
        while len(self.buffer) < count:
            try:
                more = self.sock.recv(65536)
            except ConnectionError:
                more = b""
            except TimeoutError:
                raise AssertionError(f"the broker is silent; unread frames: {self.backlog[-5:]}") from None
            if not more:
                raise ended("eof")
            self.buffer += more
        data = bytes(self.buffer[:count])
        del self.buffer[:count]
        return data

    def read(self):
        """Returns the next performative from the socket, with `channel`, `payload` and `size`; None for an empty frame."""
        size, offset, _, channel = struct.unpack(">IBBH", self.read_bytes(8))
        body = self.read_bytes(size - 8)[offset * 4 - 8:]
        if not body:
            self.empty_frames += 1
            return None
        got, at = decode(body)
        got.channel, got.payload, got.size = channel, body[at:], size
        if channel in self.sessions:
            self.sessions[channel].track(got)
        return got

    def wait(self, wanted, fatal=lambda _: False):
        """Removes and returns the first frame for which `wanted` holds."""
        deadline, at = time.monotonic() + WITHIN, 0
        while time.monotonic() < deadline:
            if at == len(self.backlog):
                self.backlog += filter(None, [self.read()])
                continue
            got = self.backlog[at]
            if wanted(got):
                return self.backlog.pop(at)
            if got.kind == "close" or fatal(got):
                raise ended(got.kind, got.error and got.error.condition, got.error and got.error.description)
            at += 1
        raise AssertionError(f"the expected frame did not arrive; unread frames: {self.backlog[-5:]}")

    def expect(self, kind):
        return self.wait(lambda got: got.kind == kind)

    def sasl(self, mechanism, response=None):
        equal(self.write(SASL_HEADER).read_bytes(8), SASL_HEADER)
        self.mechanisms = self.expect("sasl_mechanisms").sasl_server_mechanisms
        if code := self.post("sasl_init", mechanism=mechanism, initial_response=response).expect("sasl_outcome").code:
            raise ended("sasl", code)
        return self

    def open(self, login=("guest", "guest"), **fields):
        """With `login=None`, SASL is skipped or already done."""
        if login:
            self.sasl("PLAIN", "\0".join(("", *login)).encode())
        self.write(AMQP_HEADER).post("open", **{"container_id": str(uuid.uuid4()), **fields})
        equal(self.read_bytes(8), AMQP_HEADER)
        self.remote = self.expect("open")
        return self

    def session(self, **fields):
        return session(self, **fields)

    def close(self):
        equal(self.post("close").expect("close").error, None)
        self.drop()

    def drop(self):
        self.sock.close()


def connect(port, **arguments):
    return connection(port).open(**arguments)


class session:
    """Each flow frame renews the incoming window to `window`. Transfers ignore the broker's window."""

    def __init__(self, owner, next_outgoing_id=0, incoming_window=2**30, **fields):
        self.connection, self.channel, self.window = owner, next(owner.channels), incoming_window
        self.next_outgoing_id = self.next_delivery_id = next_outgoing_id
        self.handles, self.links, self.outcomes, self.management = itertools.count(), {}, {}, None
        self.post("begin", next_outgoing_id=next_outgoing_id, incoming_window=incoming_window, **{"outgoing_window": 2**30, **fields})
        self.remote = owner.wait(lambda got: got.kind == "begin" and got.remote_channel == self.channel)
        self.next_incoming_id = self.remote.next_outgoing_id
        owner.backlog[:] = [got for got in owner.backlog if got.channel != self.remote.channel]
        owner.sessions[self.remote.channel] = self

    def post(self, kind, payload=b"", **fields):
        self.connection.post(kind, self.channel, payload, **fields)
        if kind == "transfer":
            self.next_outgoing_id = (self.next_outgoing_id + 1) % SERIALS
        return self

    def track(self, got):
        got.link = None if got.kind == "attach" else self.links.get(got.values.get("handle"))
        if got.kind == "transfer":
            self.next_incoming_id = (self.next_incoming_id + 1) % SERIALS
        if got.kind == "disposition" and got.role:
            for step in range(1 if got.last is None else (got.last - got.first) % SERIALS + 1):
                self.outcomes[(got.first + step) % SERIALS] = got.state
        if got.link:
            got.link.track(got)

    def wait(self, wanted, fatal=lambda _: False):
        def mine(got):
            return got.channel == self.remote.channel and got.kind != "close"
        return self.connection.wait(lambda got: mine(got) and wanted(got), lambda got: mine(got) and (got.kind == "end" or fatal(got)))

    def expect(self, kind):
        return self.wait(lambda got: got.kind == kind)

    def flow(self, **fields):
        return self.post("flow", **{"next_incoming_id": self.next_incoming_id, "incoming_window": self.window,
                                    "next_outgoing_id": self.next_outgoing_id, "outgoing_window": 2**30, **fields})

    def sender(self, target, **fields):
        """The target is an address, None for the anonymous relay, a dict of a target's fields, or a composite."""
        return link(self, False, **{"source": make("source"), "target": terminus("target", target), "initial_delivery_count": 0, **fields})

    def receiver(self, source, credit=0, **fields):
        """Likewise, but None is a null source."""
        made = link(self, True, **{"source": None if source is None else terminus("source", source), "target": make("target"), **fields})
        return made.flow(credit) if credit else made

    def manage(self, method, path, body=None):
        """Returns the status and the body of the response."""
        if not self.management:
            pair = {"name": "management", "snd_settle_mode": 1, "rcv_settle_mode": 0, "properties": {"paired": True}}
            self.management = (self.sender("/management", source=terminus("source", "/management"), **pair),
                               self.receiver("/management", target=terminus("target", "/management"), **pair))
        requests, responses = self.management
        responses.flow(1)
        properties = {"message_id": str(uuid.uuid4()), "to": path, "subject": method, "reply_to": "$me"}
        requests.await_credit().transfer(message(value=body, properties=properties), settled=True)
        response = responses.one()
        equal(response.properties.correlation_id, properties["message_id"])
        return int(response.properties.subject), response.body

    def end(self):
        equal(self.post("end").expect("end").error, None)


def terminus(kind, given):
    return given if isinstance(given, composite) else make(kind, **given if isinstance(given, dict) else {"address": given})


class link:
    """`remote` is the broker's attach. A refused attach raises `ended`."""

    def __init__(self, owner, role, name=None, **fields):
        self.session, self.role, self.handle, self.credit = owner, role, next(owner.handles), 0
        name = name or str(uuid.uuid4())
        self.post("attach", name=name, role=role, **fields)
        self.remote = owner.wait(lambda got: got.kind == "attach" and got.name == name and got.role != role)
        self.delivery_count = (self.remote.initial_delivery_count if role else fields["initial_delivery_count"]) or 0
        owner.links[self.remote.handle] = self
        if (self.remote.source if role else self.remote.target) is None:
            error = self.expect("detach").error
            self.post("detach", closed=True)
            raise ended("detach", error and error.condition, error and error.description)

    def post(self, kind, payload=b"", **fields):
        self.session.post(kind, payload, handle=self.handle, **fields)
        return self

    def track(self, got):
        if got.kind == "transfer" and not got.more:
            self.count_delivery()
        elif got.kind == "flow" and self.role:
            self.delivery_count, self.credit = got.delivery_count, self.credit - (got.delivery_count - self.delivery_count) % SERIALS
        elif got.kind == "flow":
            self.credit = got.link_credit - (0 if got.delivery_count is None else (self.delivery_count - got.delivery_count) % SERIALS)

    def count_delivery(self):
        self.delivery_count, self.credit = (self.delivery_count + 1) % SERIALS, self.credit - 1

    def wait(self, wanted):
        return self.session.wait(wanted, lambda got: got.kind == "detach" and got.link is self)

    def expect(self, kind):
        return self.wait(lambda got: got.kind == kind and got.link is self)

    def flow(self, credit, **fields):
        self.credit = credit
        self.session.flow(**{"handle": self.handle, "delivery_count": self.delivery_count, "link_credit": credit, **fields})
        return self

    def await_credit(self):
        while self.credit <= 0:
            self.expect("flow")
        return self

    def transfer(self, payload, more=False, **fields):
        """Begins a delivery, with or without credit, and returns its id. After `more=True`, continue it with `post`."""
        number = self.session.next_delivery_id
        self.session.next_delivery_id = (number + 1) % SERIALS
        self.count_delivery()
        fields = {"delivery_id": number, "delivery_tag": b"%d" % number, "message_format": 0, "settled": False, **fields}
        step = (self.session.connection.remote.max_frame_size or SERIALS) - 200
        for at in range(0, len(payload) or 1, step):
            self.post("transfer", payload[at:at + step], more=more or at + step < len(payload), **fields)
        return number

    def outcome(self, number):
        while number not in self.session.outcomes:
            self.wait(lambda got: got.kind == "disposition" and got.role)
        return self.session.outcomes.pop(number)

    def send(self, body=None, state=None, **sections):
        """Takes the arguments of `message`, or its result. Waits for credit, and returns the outcome."""
        return self.outcome(self.await_credit().transfer(body if isinstance(body, encoded) else message(body, **sections), state=state))

    def one(self):
        frames = [self.expect("transfer")]
        while frames[-1].more:
            frames.append(self.expect("transfer"))
        return delivery(self.session, frames)

    def take(self, count):
        return [self.one() for _ in range(count)]

    def drain(self, credit=1000):
        """Returns all that the source has for this link now, which also shows that it has nothing else."""
        self.flow(credit, drain=True)
        while self.credit > 0:
            self.session.connection.backlog += filter(None, [self.session.connection.read()])
            require(not any(got.kind == "detach" and got.link is self for got in self.session.connection.backlog[-1:]), "the link is detached")
        return self.take(sum(got.kind == "transfer" and got.link is self and not got.more for got in self.session.connection.backlog))

    def detach(self, closed=True):
        return self.post("detach", closed=closed).expect("detach")


class delivery(parsed):
    def __init__(self, owner, frames):
        super().__init__(b"".join(each.payload for each in frames))
        self.session, self.frames, self.id, self.settled = owner, frames, frames[0].delivery_id, bool(frames[0].settled)

    def settle(self, outcome="accepted", **fields):
        self.session.post("disposition", role=True, first=self.id, settled=True, state=make(outcome, **fields))
        return self


def bodies(deliveries):
    return [each.body for each in deliveries]
