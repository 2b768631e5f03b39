"""One WebSocket, from `hello` to its end, with its frames and heartbeats."""

import asyncio
import logging
import math
import time
from collections.abc import Callable
from ssl import SSLContext
from typing import Any, cast

import websockets.client
from websockets.frames import Frame, Opcode
from websockets.uri import parse_uri

from ..errors import ClosedError, PosthornError, RefusedError, UnavailableError
from .addresses import open_socket
from .frames import FrameWriter, parse_frame
from .items import Item, check_node_version
from .settings import Url
from .silence import Silence, now

_UPGRADE_SECONDS = 5
_WELCOME_SECONDS = 30
_CLOSE_SECONDS = 2
_CLIENT_BEATS_PER_SILENCE = 4
# A worker beats often, so that its code can block it for most of the limit, and so that it notices a short pause.
_WORKER_BEATS_PER_SILENCE = 20
_WORKER_BEAT_SECONDS_MAX = 0.5
_POLL_SECONDS = 0.001
_MESSAGE_SIZE_MAX = 2**31 - 1
# This stands for the start of the process. A forked child inherits it along with the code.
_IMPORTED_AT = time.monotonic()

# Only the layer without I/O is the same in all versions of `websockets`. Version 11 renamed its class.
_WebSocket: Any = vars(websockets.client).get("ClientProtocol") or vars(websockets.client)["ClientConnection"]
# At the level DEBUG, `websockets` would log the login. This logger is outside of the program's configuration.
_SILENT = logging.Logger("websockets", logging.CRITICAL)


class Connection(asyncio.Protocol):
    def __init__(self, url: Url, hello: Item, receive: Callable[[Item], None]) -> None:
        self.silence = Silence()
        self._loop = asyncio.get_running_loop()
        self._uri = parse_uri(url.origin + url.resource)
        self._hello = hello
        self._is_worker = "manifest" in hello or "joins" in hello
        self._receive = receive
        self._socket = _WebSocket(self._uri, subprotocols=["posthorn.v1"], max_size=_MESSAGE_SIZE_MAX, logger=_SILENT)
        self._stream: asyncio.Transport | None = None
        self._writer = FrameWriter(self._write)
        self._fragments: list[bytes] = []
        self._timer: asyncio.TimerHandle | None = None
        self._will_flush = False
        self._reason: PosthornError | None = None
        self._ended = asyncio.Event()

    async def run(self, tls: SSLContext | None, server_hostname: str | None, first_address: int) -> PosthornError:
        """Returns the reason for the end. It is a `RefusedError` if the same `hello` would fail again."""
        host, port = self._uri.host, self._uri.port
        tls_name = (host if server_hostname is None else server_hostname) if tls else None
        try:
            async with asyncio.timeout(_UPGRADE_SECONDS):
                opened = await open_socket(host, port, first_address)
                await self._loop.create_connection(lambda: self, sock=opened, ssl=tls, server_hostname=tls_name)
            await self._ended.wait()
        except OSError as error:
            self._fail(str(error) or "no answer")
        finally:
            self._fail("the connection was closed")
        assert self._reason is not None
        return self._reason

    def send(self, item: Item) -> None:
        """All items of one pass of the event loop leave together."""
        self._writer.add(item)
        if not self._will_flush:
            self._will_flush = True
            self._loop.call_soon(self._flush)

    async def close(self) -> None:
        self._flush()
        was_open = self._is_open
        self._reason = self._reason or ClosedError("the connection was closed")
        if was_open:
            self._socket.send_close(1000)
            self._transmit()
            self._after(_CLOSE_SECONDS, self._fail, "the node did not close the connection")
            await self._ended.wait()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._stream = cast(asyncio.Transport, transport)
        self._socket.send_request(self._socket.connect())
        self._transmit()
        self._after(_UPGRADE_SECONDS, self._fail, "the node did not answer the WebSocket handshake")

    def data_received(self, data: bytes) -> None:
        if self._fail_if_paused():
            return
        # A large frame on a slow link is not silence.
        self.silence.received_at = now()
        self._socket.receive_data(data)
        self._transmit()
        for event in self._socket.events_received():
            if isinstance(event, Frame):
                self._on_fragment(event)
            elif self._is_open:
                self._await_welcome(_WELCOME_SECONDS)
                self.send(self._hello | {"uptime": int((time.monotonic() - _IMPORTED_AT) * 1000)})
        if error := self._socket.handshake_exc or self._socket.parser_exc:
            self._fail(str(error))

    def connection_lost(self, exc: Exception | None) -> None:
        self._stream = None
        self._fail(str(exc or "the connection was closed"))
        if self._timer is not None:
            self._timer.cancel()
        self._ended.set()

    @property
    def _is_open(self) -> bool:
        return self._reason is None and self._socket.state.name == "OPEN"

    def _on_fragment(self, fragment: Frame) -> None:
        if fragment.opcode is Opcode.CLOSE:
            self._fail(self._socket.close_rcvd.reason or "the connection was closed")
        elif fragment.opcode not in (Opcode.PING, Opcode.PONG):
            self._fragments.append(bytes(fragment.data))
            if fragment.fin:
                frame = b"".join(self._fragments)
                self._fragments.clear()
                self._on_frame(frame)

    def _on_frame(self, frame: bytes) -> None:
        try:
            items = parse_frame(frame)
        except ValueError as error:
            self._fail(f"the node sent a malformed frame: {error}")
            return
        for item in map(check_node_version, items):
            if item["t"] == "error":
                self._fail(str(item.get("text")), RefusedError if item.get("retry") is False else UnavailableError)
            elif item["t"] == "welcome" and self._reason is None:
                self._on_welcome(item)
            elif item["t"] == "task" and 0 < item.get("silenceMax", 0) / 1000 < self.silence.limit:
                self._set_silence(item["silenceMax"] / 1000)
            if self._reason is not None:
                return
            self._receive(item)

    def _await_welcome(self, seconds_left: float) -> None:
        # These beats send nothing. They tell a pause of this process from a slow login.
        self.silence.on_beat()
        if seconds_left > 0:
            self._after(_WORKER_BEAT_SECONDS_MAX, self._await_welcome, seconds_left - _WORKER_BEAT_SECONDS_MAX)
        else:
            self._fail("the node did not answer the login")

    def _on_welcome(self, welcome: Item) -> None:
        self._writer.json_max = welcome["bodyMax"]
        self._writer.frame_max = welcome["frameMax"]
        self._set_silence(welcome["silenceMax"] / 1000 or math.inf)

    def _set_silence(self, limit: float) -> None:
        # The item with this limit may have waited in the socket for longer than that.
        if self._is_worker and self.silence.recent_pause - self._beat_seconds > limit:
            self._fail(_paused_for(limit))
            return
        self.silence.on_sent()
        self.silence.limit = limit
        if self._beat_seconds < math.inf:
            self._beat()
        elif self._timer is not None:
            self._timer.cancel()

    @property
    def _beat_seconds(self) -> float:
        if self._is_worker:
            return min(self.silence.limit / _WORKER_BEATS_PER_SILENCE, _WORKER_BEAT_SECONDS_MAX)
        return self.silence.limit / _CLIENT_BEATS_PER_SILENCE

    def _beat(self, has_polled: bool = False) -> None:
        if self._fail_if_paused():
            return
        left = self.silence.received_at + self.silence.limit - now()
        if left <= 0 and has_polled:
            self._fail(f"the node was silent for {self.silence.limit * 1000:.0f} ms")
            return
        if self._stream is not None and self._stream.get_write_buffer_size() == 0:
            self._writer.flush()
        self.silence.on_beat()
        # If the event loop was busy, the node's frames may be unread. The loop reads them before the next timer.
        self._after(max(min(self._beat_seconds, left), _POLL_SECONDS), self._beat, left <= 0)

    def _fail_if_paused(self) -> bool:
        """The node has dropped a worker that was silent for too long, so the tasks in its input must not start."""
        if self._is_worker and self.silence.is_over:
            self._fail(_paused_for(self.silence.limit))
            return True
        return False

    def _after(self, delay: float, callback: Callable[[Any], None], argument: object) -> None:
        """Replaces the connection's one timer."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._loop.call_later(delay, callback, argument)

    def _flush(self) -> None:
        if self._will_flush:
            self._will_flush = False
            self._writer.flush()

    def _write(self, frame: bytes) -> None:
        if self._is_open and not self._fail_if_paused():
            self.silence.on_sent()
            self._socket.send_binary(frame)
            self._transmit()

    def _transmit(self) -> None:
        for data in self._socket.data_to_send():
            if data and self._stream is not None:
                self._stream.write(data)

    def _fail(self, text: str, error: type[PosthornError] = UnavailableError) -> None:
        self._reason = self._reason or error(text)
        self.silence.end()
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.abort()


def _paused_for(limit: float) -> str:
    return (
        f"this process was blocked or paused for more than {limit * 1000:.0f} ms (workers.silence_timeout): "
        "a handler may have blocked the event loop, or held the GIL"
    )
