"""A worker and a caller on bare sockets, by docs/internals/worker-protocol.md.

An item is a dict. A `bytes` value anywhere in it is sent as a body, and received bodies are `bytes` in their fields:

    served = worker(t, node, manifest("shop", actor("stock", "add")))
    client = caller(t, node)
    call = client.start("request", to="stock/lamp", type="add", body=body({"count": 1}), within=0)
    served.result(served.expect("task"), state=body({"count": 1}), reply=body(1))
    equal(client.reply(call)["body"], b"1")
"""
import collections
import contextlib
import json
import queue
import socket
import struct
import threading

from harness import require

CREDIT = {lane: {"tasks": 256, "bytes": 16 << 20} for lane in ("turns", "queries", "steps")}
BODY_FIELDS = ("body", "state", "stepResult")
TIMEOUT = 20.0


def body(value):
    return json.dumps(value, separators=(",", ":")).encode()


def actor(name, *messages, queries=(), **more):
    return {"name": name, "type": "actor", "messages": {m: {} for m in messages}, "queries": {q: {} for q in queries}, **more}


def workflow(name, *signals, **more):
    return {"name": name, "type": "workflow", "messages": {"start": {}}, "signals": {s: {} for s in signals}, **more}


def manifest(service, *kinds, release="1", **more):
    return {"service": service, "release": release, "kinds": list(kinds), **more}


def encode(items):
    heads, bodies = [], []
    for item in items:
        own = []
        head = json.loads(json.dumps(item, default=lambda data, own=own: own.append(data) or len(own) - 1))
        heads.append({**head, "b": [len(data) for data in own]} if own else head)
        bodies += own
    text = body(heads)
    return struct.pack(">I", len(text)) + text + b"".join(bodies)


def with_bodies(value, bodies):
    if isinstance(value, list):
        return [with_bodies(one, bodies) for one in value]
    if not isinstance(value, dict):
        return value
    return {name: bodies[one] if name in BODY_FIELDS else one if name == "headers" else with_bodies(one, bodies)
            for name, one in value.items()}


def decode(frame):
    """Each item also gets all its bodies as the field "bodies"."""
    at = 4 + struct.unpack_from(">I", frame)[0]
    items = []
    for head in json.loads(frame[4:at]):
        bodies = []
        for size in head.pop("b", []):
            bodies.append(frame[at:at + size])
            at += size
        items.append({**with_bodies(head, bodies), "bodies": bodies})
    require(at == len(frame), "a WebSocket message is exactly one frame")
    return items


class connection:
    """A thread reads the items, and answers the node's heartbeats unless `is_silent`. The last item is {"t": "closed"}."""

    def __init__(self, t, node, port=None, tls=None, origin=None):
        self.is_silent = False
        self.heartbeat_count = 0
        self.items = queue.Queue()
        self.lock = threading.Lock()
        self.socket = socket.create_connection(("127.0.0.1", port or node.port), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        t.on_exit(self.close)
        self.socket.sendall(("GET /ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                             "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
                             "Sec-WebSocket-Protocol: posthorn.v1\r\n" + (f"Origin: {origin}\r\n" if origin else "") + "\r\n").encode())
        self.input = self.socket.makefile("rb")
        status = self.input.readline()
        if b" 101 " not in status:
            raise ConnectionError(status.decode(errors="replace").strip())
        while self.input.readline().strip():
            pass
        self.socket.settimeout(None)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        with contextlib.suppress(OSError, struct.error), self.input:
            while True:
                opcode, size = struct.unpack("BB", self.input.read(2))
                if size >= 126:
                    size = int.from_bytes(self.input.read(2 if size == 126 else 8), "big")
                frame = self.input.read(size)
                if opcode != 0x82 or len(frame) < size:
                    break
                items = decode(frame)
                for item in items:
                    self.items.put(item)
                self.heartbeat_count += not items
                if not items and not self.is_silent and not self.lock.locked():
                    self.send()
        self.items.put({"t": "closed"})

    def send_bytes(self, frame):
        with self.lock:
            self.socket.sendall(struct.pack(">BBQI", 0x82, 0xff, len(frame), 0) + frame)

    def send(self, *items):
        self.send_bytes(encode(items))

    def receive(self, timeout=TIMEOUT):
        try:
            return self.items.get(timeout=timeout)
        except queue.Empty:
            raise TimeoutError(f"no item within {timeout} s") from None

    def expect(self, name, timeout=TIMEOUT):
        """Returns the next item, which must have this name. It skips an `abort` that is not expected."""
        while (item := self.receive(timeout))["t"] == "abort" != name:
            pass
        require(item["t"] == name, f"expected {name}, got {str(item)[:600]}")
        return item

    def hello(self, **fields):
        """Returns the `welcome` or the `error`."""
        self.send({"t": "hello", **({"credit": CREDIT} if "manifest" in fields else {}), **fields})
        return self.receive()

    def result(self, task, **fields):
        """By default, the first message is done and the task ends."""
        self.send({"t": "result", "grant": task["grant"], "at": 0, "verdict": "done", "version": 0, "end": True, **fields})

    def close(self):
        """Ends the connection as a crash would."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()


class worker(connection):
    def __init__(self, t, node, served, port=None, tls=None, **hello):
        super().__init__(t, node, port, tls)
        self.welcome = self.hello(manifest=body(served), **hello)
        require(self.welcome["t"] == "welcome", str(self.welcome))

    def serve(self, handle):
        """Runs turns and queries on a thread. `handle(actor, state, message)` returns the fields of a result.

        `state` is parsed, or None. The returned "state" and "reply" are plain values."""
        def run():
            with contextlib.suppress(OSError):
                while (item := self.receive(None))["t"] != "closed":
                    if item["t"] == "task":
                        self.send(*results_of(item, handle), {"t": "end", "grant": item["grant"]})
        threading.Thread(target=run, daemon=True).start()
        return self


def results_of(task, handle):
    state = task.get("state", b"null")
    for at, message in enumerate(task["messages"]):
        fields = handle(task["actor"], json.loads(state), message) or {}
        fields = {name: body(value) if name in ("state", "reply") else value for name, value in fields.items()}
        state = fields.get("state", state)
        yield {"t": "result", "grant": task["grant"], "at": at, "verdict": "done", "version": 0, **fields}
        if fields.get("verdict") == "failed":
            return


class caller(connection):
    def __init__(self, t, node, port=None, tls=None, **hello):
        super().__init__(t, node, port, tls)
        self.last_id = 0
        self.replies = {}
        self.reply_counts = collections.Counter()
        self.welcome = self.hello(**hello)
        require(self.welcome["t"] == "welcome", str(self.welcome))

    def start(self, verb, **fields):
        """Returns the id for `reply`."""
        self.last_id += 1
        self.send({"t": "call", "id": self.last_id, "do": verb, **fields})
        return self.last_id

    def reply(self, call, timeout=TIMEOUT):
        while call not in self.replies:
            item = self.expect("reply", timeout)
            self.replies[item["id"]] = item
            self.reply_counts[item["id"]] += 1
            require(self.reply_counts[item["id"]] == 1, f"a second reply: {item}")
        return self.replies.pop(call)

    def call(self, verb, **fields):
        return self.reply(self.start(verb, **fields))

    def request(self, to, message_type, value=None, **fields):
        """Returns the parsed reply, and fails on any error."""
        reply = self.call("request", to=to, type=message_type, body=body({} if value is None else value), **{"within": 0, **fields})
        require("error" not in reply and reply["type"] != "posthorn.error", str(reply))
        return json.loads(reply["body"])

    def tell(self, to, message_type, value=None, **fields):
        """Returns when the message is durable."""
        reply = self.call("send", to=to, type=message_type, body=body({} if value is None else value), **fields)
        require("error" not in reply, str(reply))
