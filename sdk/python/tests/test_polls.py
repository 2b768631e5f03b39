"""The calls of watches and readers, against a mock of a node."""

import asyncio
import json
from contextlib import asynccontextmanager
from decimal import Decimal

import pytest

import posthorn
from mock_node import mock_node


@asynccontextmanager
async def connected():
    async with mock_node() as node:
        client = posthorn.AsyncClient(url=node.url)
        connecting = asyncio.create_task(client.connect())
        link = await node.accept()
        await link.welcome()
        await connecting
        try:
            yield client, link, node
        finally:
            await client.close()


async def reply(link, value=None, **fields):
    """Answers the next call, and returns it."""
    call = await link.items.get()
    body = {} if value is None else {"type": "posthorn.result", "body": 0, "b": [value]}
    await link.send({"t": "reply", "id": call["id"], **body, **fields})
    return call


def test_a_watch_repeats_its_poll_at_its_cursor_and_is_stale_meanwhile(monkeypatch):
    monkeypatch.setattr("posthorn._client.calls._OVERLOAD_DELAY", 1)

    async def main():
        async with connected() as (client, link, node):
            watch = client.watch("board/1", "total")
            first = asyncio.ensure_future(anext(watch))
            assert "after" not in await reply(link, b"1", cursor="a")
            assert (await first, watch.is_stale) == (1, False)
            second = asyncio.ensure_future(anext(watch))
            for error in ("unavailable", "overloaded", "timeout"):
                assert (await reply(link, error=error, text="later"))["after"] == "a"
            await reply(link, cursor="b", stale=True)
            poll = await link.items.get()
            assert (poll["after"], watch.is_stale) == ("b", True)
            await link.send({"t": "reply", "id": poll["id"], "cursor": "c", "body": 0, "b": [b"1"]})
            assert ((await link.items.get())["after"], watch.is_stale) == ("c", False)
            await link.close()
            link = await node.accept()
            assert watch.is_stale
            await link.welcome()
            assert (await reply(link, b"2", cursor="d"))["after"] == "c"
            assert (await second, watch.is_stale) == (2, False)

    asyncio.run(main())


@pytest.mark.parametrize("way", ["aclose", "cancel", "timeout"])
def test_a_consumer_that_stops_cancels_its_poll(way):
    async def main():
        async with connected() as (client, link, _):
            watch = client.with_options(timeout=0.05 if way == "timeout" else None).watch("board/1", "total")
            waiting = asyncio.ensure_future(anext(watch, "closed"))
            poll = await link.items.get()
            if way == "aclose":
                await watch.aclose()
            elif way == "cancel":
                waiting.cancel()
            assert await link.items.get() == {"t": "cancel", "id": poll["id"]}
            (outcome,) = await asyncio.gather(waiting, return_exceptions=True)
            expected = {"aclose": str, "cancel": asyncio.CancelledError, "timeout": posthorn.CallTimeoutError}
            assert type(outcome) is expected[way]

    asyncio.run(main())


def test_another_thread_closes_a_blocking_watch():
    async def main():
        async with mock_node() as node:
            client = posthorn.Client(url=node.url)
            watch = client.watch("board/1", "total")
            results = asyncio.ensure_future(asyncio.to_thread(list, watch))
            link = await node.accept()
            await link.welcome()
            await reply(link, b"1", cursor="a")
            poll = await link.items.get()
            watch.close()
            assert (await link.items.get(), await results) == ({"t": "cancel", "id": poll["id"]}, [1])
            await asyncio.to_thread(client.close)

    asyncio.run(main())


def test_a_reader_has_the_cursor_of_its_last_event_and_passes_a_value_that_it_cannot_read():
    page = b"""[{"type":"value","cursor":"b","attempt":1,"value":0.12345678901234567890123},
        {"type":"value","cursor":"c","attempt":1,"value":[]}, {"type":"newer","cursor":"d"},
        {"type":"retract","cursor":"e","attempt":1}]"""

    async def main():
        async with connected() as (client, link, _):
            reader = client.read("flow", "1", posthorn.Output("rates", Decimal), after="a")
            first = asyncio.ensure_future(anext(reader))
            poll = await reply(link, page)
            assert (poll["do"], poll["to"], poll["output"], poll["after"]) == ("read", "flow/1", "rates", "a")
            assert await first == posthorn.OutputValue(Decimal("0.12345678901234567890123"), 1, "b")
            assert reader.cursor == "b"
            with pytest.raises(posthorn.DecodeError):
                await anext(reader)
            assert await anext(reader) == posthorn.OutputRetract(1, "e")
            last = asyncio.ensure_future(anext(reader, None))
            end = json.dumps([{"type": "end", "cursor": "f", "state": "completed"}]).encode()
            assert ((await reply(link, end))["after"], await last, reader.cursor) == ("e", None, "e")

    asyncio.run(main())


def test_an_overloaded_call_fails_unless_an_earlier_copy_may_have_been_handled(monkeypatch):
    monkeypatch.setattr("posthorn._client.calls._OVERLOAD_DELAY", 1)

    async def main():
        async with connected() as (client, link, _):
            call = asyncio.create_task(client.call("board/1", "add"))
            await reply(link, error="overloaded", text="too many calls")
            with pytest.raises(posthorn.OverloadedError, match="too many calls"):
                await call
            call = asyncio.create_task(client.call("board/1", "add"))
            for error in ("unavailable", "overloaded"):
                await reply(link, error=error, text="later")
            await reply(link, b"1")
            assert await call == 1

    asyncio.run(main())


def test_a_watch_fails_if_a_limit_lasts(monkeypatch):
    monkeypatch.setattr("posthorn._client.calls._OVERLOAD_DELAY", 1)

    async def main():
        async with connected() as (client, link, _):
            first = asyncio.ensure_future(anext(client.watch("board/1", "total")))
            for _ in range(8):
                await reply(link, error="overloaded", text="too many")
            with pytest.raises(posthorn.OverloadedError):
                await first

    asyncio.run(main())
