"""Connects to a host that may have several addresses, as RFC 8305 describes."""

import asyncio
import socket
from typing import Any

_ATTEMPT_DELAY_SECONDS = 0.25


async def open_socket(host: str, port: int, first_address: int) -> socket.socket:
    """Begins at the given address, which asyncio cannot do. The next follows if an attempt fails or is slow."""
    addresses = await _look_up(host, port)
    first = first_address % len(addresses)
    untried = addresses[first:] + addresses[:first]
    attempts: set[asyncio.Task[socket.socket]] = set()
    failures: list[str] = []
    try:
        while untried or attempts:
            if untried:
                attempts.add(asyncio.create_task(_attempt(untried.pop(0))))
            done, _ = await asyncio.wait(attempts, timeout=_ATTEMPT_DELAY_SECONDS, return_when=asyncio.FIRST_COMPLETED)
            for attempt in done:
                attempts.remove(attempt)
                if attempt.exception() is None:
                    return attempt.result()
                failures.append(str(attempt.exception()))
    finally:
        for attempt in attempts:
            if not attempt.cancel() and not attempt.cancelled() and attempt.exception() is None:
                attempt.result().close()
    raise OSError(", ".join(sorted(failures)))


async def _look_up(host: str, port: int) -> list[Any]:
    try:
        # A numeric address needs no thread.
        return list(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST))
    except socket.gaierror:
        return list(await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM))


async def _attempt(found: Any) -> socket.socket:
    family, kind, protocol, _, address = found
    opened = socket.socket(family, kind, protocol)
    try:
        opened.setblocking(False)
        await asyncio.get_running_loop().sock_connect(opened, address)
    except BaseException:
        opened.close()
        raise
    return opened
