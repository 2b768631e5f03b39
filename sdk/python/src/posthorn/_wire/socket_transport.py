"""Keeps a WebSocket to one of the nodes, and moves to the next when it ends."""

import asyncio
import logging
import os
import socket
import time

from .._arguments import check_options
from .._duration import seconds
from .._environment import REAL_ENVIRONMENT
from ..errors import PosthornError, RefusedError, UnavailableError
from .connection import Connection
from .items import Item
from .settings import ConnectionOptions, Url, first_attempt_of, login_of, tls_of, token_of, urls_of
from .silence import Silence
from .tokens import TokenRenewal
from .transport import Receiver

_RETRY_SECONDS_MIN = 0.025
# These are the growth of the delay between two attempts, and its limit in seconds.
_MAIN_RETRIES = (1.5, 2.0)
# Nothing waits for a direct connection, and its URL may never accept one.
_DIRECT_RETRIES = (4.0, 30.0)
# The node has no code for this refusal, so its text tells it from that of a service or a permission.
_REFUSED_LOGIN = "the login was refused"

logger = logging.getLogger("posthorn.connection")


class SocketTransport:
    def __init__(self, options: ConnectionOptions) -> None:
        check_options(options, ConnectionOptions.__annotations__, "a connection")
        timeout = options.get("connect_timeout")
        self.silence = Silence()
        self._options = options
        self._urls = urls_of(options)
        self._attempt = first_attempt_of(options)
        self._connect_seconds = None if timeout is None else seconds(timeout)
        # These are the failures since the last `welcome`, so that each is logged once.
        self._failures: dict[Url, str] = {}
        self._connection: Connection | None = None
        self._task: asyncio.Task[None] | None = None
        self._has_logged_in = False
        self._is_closed = False
        self._is_direct = False

    def open(self, hello: Item, receiver: Receiver) -> None:
        default_name = os.environ.get("POSTHORN_PROCESS") or f"{socket.gethostname()}:{os.getpid()}"
        name = self._options.get("name") or default_name
        self._task = asyncio.create_task(self._run({**hello, "name": name, "sdk": "python"}, receiver))

    def send(self, item: Item) -> None:
        if self._connection is not None:
            self._connection.send(item)

    def to_other_nodes(self) -> list["SocketTransport"]:
        """Returns a new transport for each URL but the current one. They log nothing, and try again less often."""
        current = self._urls[self._attempt % len(self._urls)]
        others = []
        for url in dict.fromkeys(self._urls):
            if url != current:
                other = SocketTransport({**self._options, "connect_timeout": None})
                other._urls = [url]
                other._is_direct = other._has_logged_in = True
                others.append(other)
        return others

    async def close(self) -> None:
        self._is_closed = True
        if self._connection is not None:
            await self._connection.close()
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _run(self, hello: Item, receiver: Receiver) -> None:
        try:
            async with asyncio.timeout(self._connect_seconds) as deadline:
                error = await self._stay_connected(hello, receiver, deadline)
        except TimeoutError:
            reasons = (f"{url.origin} ({self._failures.get(url, 'no answer')})" for url in self._urls)
            error = UnavailableError(f"cannot connect to {' or '.join(reasons)}")
        if not self._is_closed:
            receiver.lost(error, True)

    async def _stay_connected(self, hello: Item, receiver: Receiver, deadline: asyncio.Timeout) -> PosthornError:
        delay = _RETRY_SECONDS_MIN
        growth, delay_max = _DIRECT_RETRIES if self._is_direct else _MAIN_RETRIES
        while True:
            url, started_at = self._urls[self._attempt % len(self._urls)], time.monotonic()
            error = await self._connect(url, hello, receiver, deadline)
            if self._is_closed or isinstance(error, RefusedError):
                return error
            self._attempt += 1
            receiver.lost(error, False)
            if self._failures.get(url) != str(error) and not self._is_direct:
                logger.warning("no connection to %s: %s; trying again", url.origin, error)
            self._failures[url] = str(error)
            has_lasted = time.monotonic() - started_at > delay_max
            delay = _RETRY_SECONDS_MIN if has_lasted else min(delay * growth, delay_max)
            await asyncio.sleep(delay * (1 + REAL_ENVIRONMENT.random()) / 2)

    async def _connect(self, url: Url, hello: Item, receiver: Receiver, deadline: asyncio.Timeout) -> PosthornError:
        """Returns when the connection has ended."""
        token, renewal = token_of(self._options, url), None

        def receive(item: Item) -> None:
            if item["t"] == "welcome" and not deadline.expired():
                deadline.reschedule(None)
                if self._failures and not self._is_direct:
                    logger.info("connected to %s", url.origin)
                self._failures.clear()
                self._has_logged_in = True
            if renewal:
                renewal.receive(item)
            receiver.receive(item)

        try:
            login = await login_of(self._options, url)
            self._connection = Connection(url, hello | login, receive)
            self.silence = self._connection.silence
            if callable(token):
                renewal = TokenRenewal(token, login["token"], self._connection.send)
            tls, first_address = tls_of(self._options, url), self._attempt // len(self._urls)
            ended = await self._connection.run(tls, self._options.get("server_hostname"), first_address)
        except Exception as error:
            # A token's provider or a file with a secret may be available at the next attempt.
            return UnavailableError(f"{type(error).__name__}: {error}")
        finally:
            if renewal:
                renewal.stop()
        # The source has given a valid token before, so this one may only be stale.
        if renewal and self._has_logged_in and str(ended).startswith(_REFUSED_LOGIN):
            return UnavailableError(str(ended))
        return ended
