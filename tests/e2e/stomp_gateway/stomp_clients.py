"""STOMP clients for tests: stomp.py with blocking calls, and a bare socket or WebSocket for frames that it cannot send."""
import collections
import contextlib
import itertools
import logging
import os
import queue
import socket

from harness import equal, require, skip

WITHIN = 30.0
CONNECT = b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0"
frame = collections.namedtuple("frame", "cmd headers body")
CLOSED = frame("closed", {}, b"")


class rejected(AssertionError):
    """The broker sent ERROR."""

    def __init__(self, error):
        super().__init__(f"{error.headers.get('message')}: {error.body[:300].decode(errors='replace')}")
        self.headers = error.headers


@contextlib.contextmanager
def fails(text=""):
    """The body must end with an ERROR that contains the text. Yields a dict that then has its headers."""
    headers = {}
    try:
        yield headers
    except rejected as error:
        require(text in str(error), f"expected an ERROR with {text!r}, got {error}")
        headers.update(error.headers)
        return
    raise AssertionError(f"expected an ERROR with {text!r}, but there was none")


def broker(t, *options):
    """Returns the port of a node or, with `--peer STOMP_PORT --filter ^stomp_`, of another broker."""
    if not t.suite.peer:
        return t.node(options=options).port
    if not any("stomp" in each for each in t.suite.options.filter or ()):
        raise skip("--peer names an AMQP port")
    return t.suite.peer.port


def name(t, prefix="/queue/"):
    return prefix + t.unique("s").replace(".", "-")


def bodies(frames):
    return [each.body.decode() for each in frames]


def dashed(headers):
    return {key if key.isupper() else key.replace("activemq_", "activemq.").replace("_", "-"): value for key, value in headers.items()}


class client:
    """A stomp.py connection. In keyword arguments, `x_max_length` is the header `x-max-length`."""

    def __init__(self, port, version="1.2", login=("guest", "guest"), host="/", tls=None, heartbeats=(0, 0), **headers):
        os.environ["STOMP_SKIP_HOSTNAME_SCAN"] = "1"  # The import would ask DNS for this machine's name.
        try:
            import stomp
        except ImportError:
            raise skip("python3-stomp is not installed") from None
        logging.getLogger("stomp.py").setLevel(logging.CRITICAL)
        self.version, self.numbers, self.beats = version, itertools.count(), 0
        self.frames, self.messages = queue.Queue(), []
        self.on_connected = self.on_message = self.on_receipt = self.on_error = self.frames.put
        address = [("127.0.0.1", port)]
        newer = {} if version == "1.0" else {"vhost": host, "heartbeats": heartbeats, "heart_beat_receive_scale": 10}
        self.stomp = getattr(stomp, "Connection" + version.replace(".", ""))(address, auto_decode=False, try_loopback_connect=False, **newer)
        if tls:
            self.stomp.set_ssl(address, **tls)
        self.stomp.set_listener("test", self)
        self.stomp.connect(*login, headers=dashed(headers))
        self.connected = self.wait("CONNECTED").headers

    def on_heartbeat(self, *_):
        self.beats += 1

    def on_disconnected(self, *_):
        self.frames.put(CLOSED)

    def wait(self, command):
        """Returns the next frame with this command. Messages before it are kept for `take`."""
        while True:
            try:
                got = self.frames.get(timeout=WITHIN)
            except queue.Empty:
                raise AssertionError(f"no {command} within {WITHIN:g} s") from None
            if got.cmd == command:
                return got
            if got.cmd == "ERROR":
                raise rejected(got)
            equal(got.cmd, "MESSAGE", f"while waiting for {command}")
            self.messages.append(got)

    def post(self, command, body=b"", **headers):
        self.stomp.send_frame(command, dashed(headers), body)

    def call(self, command, body=b"", receipt=None, **headers):
        receipt = receipt or f"r{next(self.numbers)}"
        self.post(command, body, receipt=receipt, **headers)
        equal(self.wait("RECEIPT").headers["receipt-id"], receipt)
        return self

    def send(self, destination, *contents, **headers):
        for body in contents:
            self.call("SEND", body, destination=destination, content_length=len(body), **headers)
        return self

    def subscribe(self, destination, **headers):
        return self.call("SUBSCRIBE", destination=destination, **{"id": f"s{next(self.numbers)}", **headers})

    def ack(self, message, command="ACK", **headers):
        if self.version == "1.2":
            return self.call(command, id=message.headers["ack"], **headers)
        return self.call(command, message_id=message.headers["message-id"], subscription=message.headers.get("subscription"), **headers)

    def one(self):
        return self.messages.pop(0) if self.messages else self.wait("MESSAGE")

    def take(self, count):
        return [self.one() for _ in range(count)]

    def rest(self, destination):
        """Returns the bodies that arrive before a marker, which shows that there are no others."""
        self.send(destination, "end")
        return list(iter(lambda: self.one().body.decode(), "end"))

    def close(self):
        self.call("DISCONNECT")
        self.drop()

    def drop(self):
        with contextlib.suppress(OSError, AttributeError):  # The broker may have closed it first.
            self.stomp.transport.socket.shutdown(socket.SHUT_RDWR)


def drain(port, destination):
    reader = client(port).subscribe(destination)
    found = reader.rest(destination)
    reader.close()
    return found


class wire:
    """A bare socket. The frames that it reads keep their escapes."""

    def __init__(self, port, **options):
        self.buffer = b""
        self.sock = self.open(port, **options)

    def open(self, port, **_):
        sock = socket.create_connection(("127.0.0.1", port), WITHIN)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return sock

    def write(self, data):
        self.sock.sendall(data)
        return self

    def receive(self):
        return self.sock.recv(65536)

    def close(self):
        self.sock.close()

    def read(self):
        while True:
            head, _, rest = self.buffer.lstrip(b"\r\n").partition(b"\n\n")
            if rest:
                command, *lines = head.decode().split("\n")
                headers = dict(line.split(":", 1) for line in reversed(lines))
                end = rest.find(b"\0", int(headers.get("content-length", 0)))
                if end >= 0:
                    self.buffer = rest[end + 1:]
                    return frame(command, headers, rest[:end])
            try:
                more = self.receive()
            except ConnectionError:
                return CLOSED
            if not more:
                return CLOSED
            self.buffer += more

    def expect(self, command):
        got = self.read()
        equal(got.cmd, command, str(got)[:400])
        return got

    def connect(self, request=CONNECT):
        self.write(request).expect("CONNECTED")
        return self


class web_wire(wire):
    """The same over a WebSocket. `is_text` describes the last message that was received."""

    is_text = None

    def open(self, port, context=None, subprotocols=("v10.stomp", "v11.stomp", "v12.stomp"), **options):
        try:
            import websocket
        except ImportError:
            raise skip("python3-websocket is not installed") from None
        sock = super().open(port)
        if context:
            sock = context.wrap_socket(sock, server_hostname="localhost")
        return websocket.create_connection(f"ws://127.0.0.1:{port}/ws", WITHIN, socket=sock, subprotocols=list(subprotocols), **options)

    def write(self, data):
        self.sock.send_binary(data)
        return self

    def receive(self):
        opcode, data = self.sock.recv_data()
        self.is_text = opcode == 1
        return b"" if opcode == 8 else data
