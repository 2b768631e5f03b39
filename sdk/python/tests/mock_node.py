"""A node on loopback whose frames the test writes and reads."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import websockets

from posthorn._wire.frames import FrameWriter, parse_frame
from posthorn._wire.items import Item

WELCOME: Item = {"t": "welcome", "features": ["release-0.5"], "frameMax": 100_000, "bodyMax": 10_000, "silenceMax": 0}


class MockConnection:
    def __init__(self, socket: Any, hello: Item) -> None:
        self.hello = hello
        self.items: asyncio.Queue[Item] = asyncio.Queue()
        """Ends with an item `closed`."""
        self._socket = socket

    async def send(self, *items: Item) -> None:
        frames: list[bytes] = []
        writer = FrameWriter(frames.append)
        for item in items:
            writer.add(item)
        writer.flush()
        await self._socket.send(frames[0])

    async def welcome(self, **fields: object) -> None:
        await self.send(WELCOME | fields)

    async def close(self) -> None:
        await self.send({"t": "error", "text": "the node is stopping", "retry": True})


class MockNode:
    def __init__(self) -> None:
        self.url = ""
        self._connections: asyncio.Queue[MockConnection] = asyncio.Queue()

    async def accept(self) -> MockConnection:
        return await self._connections.get()

    async def serve(self, socket: Any) -> None:
        connection = MockConnection(socket, parse_frame(await socket.recv())[0])
        self._connections.put_nowait(connection)
        with suppress(websockets.ConnectionClosed):
            async for frame in socket:
                for item in parse_frame(frame):
                    connection.items.put_nowait(item)
        connection.items.put_nowait({"t": "closed"})


@asynccontextmanager
async def mock_node() -> AsyncIterator[MockNode]:
    node = MockNode()
    settings: Any = {"subprotocols": ["posthorn.v1"], "logger": logging.Logger("mock", logging.CRITICAL)}
    async with asyncio.timeout(60), websockets.serve(node.serve, "127.0.0.1", 0, **settings) as server:
        node.url = f"ws://127.0.0.1:{next(iter(server.sockets)).getsockname()[1]}"
        yield node
