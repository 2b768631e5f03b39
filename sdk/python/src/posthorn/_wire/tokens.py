"""Fetches tokens, and renews the token of an open connection before it expires."""

import asyncio
import inspect
import logging
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextvars import copy_context
from typing import TypeAlias

from ..errors import RefusedError
from .items import Item
from .silence import now

TokenSource: TypeAlias = Callable[[], str | Awaitable[str]]

_FETCH_SECONDS_MAX = 30
_DELAY_SECONDS_MIN = 0.1
_RETRY_SECONDS_FIRST = 0.25
_RETRY_SECONDS_MAX = 30

logger = logging.getLogger("posthorn.connection")


async def fetch_token(source: TokenSource) -> str:
    """Calls `source` in a daemon thread. The loop's executor may be full, and would wait for the call at its end."""
    called: Future[object] = Future()

    def call() -> None:
        if called.set_running_or_notify_cancel():
            try:
                called.set_result(source())
            except BaseException as error:
                # An asyncio future cannot carry `StopIteration`, and `SystemExit` would stop the event loop.
                is_plain = isinstance(error, Exception) and not isinstance(error, StopIteration)
                called.set_exception(error if is_plain else RuntimeError(f"it raised {type(error).__name__}"))

    if inspect.iscoroutinefunction(source):
        token: object = source()
    else:
        threading.Thread(target=copy_context().run, args=[call], name="posthorn-token", daemon=True).start()
        token = await asyncio.wrap_future(called)
    if inspect.isawaitable(token):
        token = await token
    if not isinstance(token, str):
        raise TypeError(f"the token must be a string, not {type(token).__name__}")
    if not token:
        raise ValueError("the token is empty")
    return token


class TokenRenewal:
    """Renews the token of one connection after half of its remaining life. It retries until it is stopped."""

    def __init__(self, source: TokenSource, token: str, send: Callable[[Item], None]) -> None:
        self._source = source
        self._token = token
        self._send = send
        self._answers: asyncio.Queue[Item] = asyncio.Queue(1)
        self._task: asyncio.Task[None] | None = None

    def receive(self, item: Item) -> None:
        """Takes the connection's `welcome`, and its items `token`."""
        if item["t"] == "welcome" and "tokenExpiresIn" in item:
            self._task = asyncio.create_task(self._run(item["tokenExpiresIn"]))
        elif item["t"] == "token" and self._answers.empty():
            self._answers.put_nowait(item)

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _run(self, expires_in: int | None) -> None:
        while expires_in is not None:
            expires_at = now() + expires_in / 1000
            await asyncio.sleep(max(expires_in / 1000 / 2, _DELAY_SECONDS_MIN))
            expires_in = (await self._renew(expires_at)).get("expiresIn")

    async def _renew(self, expires_at: float) -> Item:
        """Returns the node's answer to the first new token that it accepts."""
        delay, logged = _RETRY_SECONDS_FIRST, None
        while True:
            try:
                if answer := await self._offer_new_token():
                    return answer
            except Exception as error:
                if logged != (failure := f"{type(error).__name__}: {error}"):
                    logged = failure
                    logger.warning("cannot renew the token: %s; trying again", failure)
            # Many providers replace a cached token only shortly before it expires, so the delays shrink towards then.
            left = abs(expires_at - now())
            await asyncio.sleep(max(min(delay, left / 3), _DELAY_SECONDS_MIN))
            delay = min(delay * 2, _RETRY_SECONDS_MAX)

    async def _offer_new_token(self) -> Item | None:
        """Returns `None` if the source has no new token yet."""
        async with asyncio.timeout(_FETCH_SECONDS_MAX):
            token = await fetch_token(self._source)
        if token == self._token:
            return None
        self._send({"t": "token", "token": token})
        answer = await self._answers.get()
        if "error" in answer:
            raise RefusedError(answer["error"])
        self._token = token
        return answer
