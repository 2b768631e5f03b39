"""An HTTP client that also reads server-sent events."""
import base64
import collections
import contextlib
import http.client
import json
import socket
import time
from typing import Any

WITHIN = 60.0
event = collections.namedtuple("event", "name data id")


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": "Bearer " + token}


def basic(user: str, password: str) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


class exchange:
    """One request, whose response stays open. A request with `given` is a POST. A slow client has a small receive buffer."""

    def __init__(self, t: Any, port: int, path: str, headers: dict[str, str], given: Any = None, method: str = "", is_slow: bool = False) -> None:
        self.client = http.client.HTTPConnection("127.0.0.1", port)
        self.socket = self.client.sock = socket.socket()
        self.socket.settimeout(WITHIN)
        if is_slow:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.connect(("127.0.0.1", port))
        self.client.request(method or ("GET" if given is None else "POST"), path, None if given is None else json.dumps(given), headers)
        self.response = self.client.getresponse()
        self.status, self.headers = self.response.status, self.response.headers
        t.on_exit(self.close)

    def text(self) -> str:
        return self.response.read().decode()

    def take(self) -> event | None:
        """Returns None at the end of the stream. The name of an unnamed event is empty."""
        fields: dict[str, list[str]] = collections.defaultdict(list)
        deadline = time.monotonic() + WITHIN  # Comment lines keep the socket from timing out.
        while line := self.response.readline().decode():
            if time.monotonic() > deadline:
                raise TimeoutError(f"no event within {WITHIN} s")
            name, _, value = line.rstrip("\r\n").partition(":")
            if name:
                fields[name].append(value.removeprefix(" "))
            elif not line.strip() and "data" in fields:
                return event("".join(fields["event"]), json.loads("\n".join(fields["data"]) or "null"), "".join(fields["id"]))
        return None

    def next(self) -> event:
        """Returns the next event that is not `stale`, which a busy machine may cause at any time."""
        while (found := self.take()) and found.name == "stale":
            pass
        if not found:
            raise AssertionError(f"the response with the status {self.status} has ended")
        return found

    def rest(self) -> list[event]:
        return [each for each in iter(self.take, None) if each.name != "stale"]

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # This ends a read on another thread.
        self.response.close()
        self.client.close()
