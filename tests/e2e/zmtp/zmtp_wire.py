"""A ZeroMQ peer on a bare socket, which sends what no library would."""
import socket
import struct

from harness import equal, require

SIGNATURE = b"\xff" + bytes(8) + b"\x7f"
PADDING = b"\4PONG" + bytes(16)
MORE, LONG, COMMAND = 1, 2, 4


def greeting(mechanism=b"NULL", minor=1):
    return (SIGNATURE + bytes([3, minor]) + mechanism).ljust(64, b"\0")


def short(text):
    return bytes([len(text)]) + text


def frame(body, flags=0):
    return bytes([flags]) + short(body) if len(body) < 256 else struct.pack(">BQ", flags | LONG, len(body)) + body


def message(*frames):
    return b"".join(frame(each, MORE) for each in frames[:-1]) + frame(frames[-1])


def command(name, data=b""):
    return frame(short(name) + data, COMMAND)


def opening(kind, minor=1, login=None, **properties):
    """Returns the peer's whole handshake."""
    named = {"Socket-Type": kind, **{"X-" + name: value for name, value in properties.items()}}
    metadata = b"".join(short(name.encode()) + struct.pack(">I", len(value)) + value.encode() for name, value in named.items())
    if login is None:
        return greeting(minor=minor) + command(b"READY", metadata)
    return greeting(b"PLAIN", minor) + command(b"HELLO", b"".join(map(short, login))) + command(b"INITIATE", metadata)


class wire:
    def __init__(self, port, data=b""):
        self.sock = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.input = self.sock.makefile("rb")
        self.write(data)

    def write(self, data):
        self.sock.sendall(data)
        return self

    def read(self):
        """Returns the frames of a message as a list, or the name and data of a command as a tuple."""
        body = PADDING
        while body == PADDING:
            flags = self.input.read(1)
            require(flags, "the node has closed the connection")
            body = self.input.read(int.from_bytes(self.input.read(8 if flags[0] & LONG else 1), "big"))
        if flags[0] & COMMAND:
            return body[1:1 + body[0]], body[1 + body[0]:]
        return [body, *(self.read() if flags[0] & MORE else ())]

    def expect(self, name):
        got = self.read()
        equal(got[0], name, repr(got))
        return got[1]

    def sync(self):
        """Returns when the node has handled all that was sent, and fails if anything else arrives first."""
        equal(self.write(command(b"PING", b"\0\0sync")).expect(b"PONG"), b"sync")
        return self

    def rest(self):
        """Returns all bytes until the node closes the connection."""
        data = self.input.read()
        self.close()
        return data

    def fails(self, text):
        data = self.rest()
        require(text.encode() in data.partition(b"\5ERROR")[2], f"expected an ERROR with {text!r}, got {data[-300:]!r}")

    def close(self):
        self.input.close()
        self.sock.close()


def opened(port, kind, **arguments):
    line = wire(port, opening(kind, **arguments))
    if b"PLAIN" in line.input.read(64):
        line.expect(b"WELCOME")
    line.expect(b"READY")
    return line
