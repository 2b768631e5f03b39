"""Call tokens, watches and outputs on a real node, with real threads and processes."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import posthorn
from posthorn import OutputRetract, OutputValue

pieces = posthorn.Output("pieces", str)

WORKER = """
    import os, threading, posthorn
    pieces = posthorn.Output("pieces", str)

    def model() -> None:
        posthorn.attempt().write(pieces, os.environ["PIECE"])
        if os.environ["PIECE"] == "lost":
            threading.Event().wait()

    @posthorn.workflow("killed", outputs=[pieces])
    async def killed(w) -> None:
        await w.step(model)

    posthorn.serve("killed", [killed], release="1")
"""


@posthorn.actor("tally", outputs=[pieces])
class Tally:
    count: int = 0

    def add(self) -> None:
        self.count += 1
        posthorn.turn().write(pieces, posthorn.turn().user.subject)

    @posthorn.query
    def total(self) -> int:
        return self.count


def test_a_holder_watches_and_reads_through_the_expiry_of_its_token_and_a_restart(real_node):
    issued = []

    async def main():
        async with (
            asyncio.timeout(120),
            posthorn.Worker("tally", [Tally], url=real_node.url),
            posthorn.AsyncClient(url=real_node.url) as server,
        ):
            await asyncio.to_thread(real_node.wait_for_kind, "tally")
            has_expired = asyncio.Event()

            async def fetch_token():
                rule = posthorn.allow(Tally, "1", handlers=[Tally.add, Tally.total], outputs=[pieces])
                issued.append(await server.tokens.create("anna", allow=[rule], expires_after=600 if issued else 3))
                if len(issued) > 1:
                    has_expired.set()
                return issued[-1].token

            async with posthorn.AsyncClient(url=real_node.url, token=fetch_token) as anna:
                watch, reader = anna.watch(Tally.total, "1"), anna.read(Tally, "1", pieces)
                assert await anext(watch) == 0
                waiting = asyncio.gather(anext(watch), anext(reader))
                await has_expired.wait()
                await anna.call(Tally.add, "1")
                total, event = await waiting
                assert (total, event.value) == (1, "anna")
                waiting = asyncio.gather(anext(watch), anext(reader))
                real_node.kill()
                await asyncio.to_thread(real_node.start)
                await server.call(Tally.add, "1")
                total, event = await waiting
                assert (total, event.value, watch.is_stale) == (2, "guest", False)
                with pytest.raises(posthorn.ForbiddenError):
                    await anna.query(Tally.total, "2")
            with pytest.raises(posthorn.RefusedError, match="the login was refused"):
                await posthorn.AsyncClient(url=real_node.url, token=issued[0].token).connect()

    asyncio.run(main())


def test_the_values_of_a_killed_worker_are_retracted(real_node):
    with posthorn.Client(url=real_node.url, connect_timeout=60) as client:
        with real_node.spawn(WORKER, PIECE="lost"):
            real_node.wait_for_kind("killed")
            reader = client.start("killed", "1").with_options(timeout=120).read(pieces)
            lost = next(reader)
        with real_node.spawn(WORKER, PIECE="kept"):
            retract, kept = reader
        assert (lost.value, type(retract), retract.attempt, kept.value) == ("lost", OutputRetract, lost.attempt, "kept")


@pytest.mark.parametrize("writer", ["step", "activity"])
def test_threads_write_while_a_reader_follows(real_node, writer):
    is_seen = threading.Event()

    def model() -> None:
        attempt = posthorn.attempt()

        def write_all(name):
            for number in range(300):
                attempt.write(pieces, f"{name} {number} {'x' * 1000}")

        attempt.write(pieces, "first")
        assert is_seen.wait(60)
        with ThreadPoolExecutor() as pool:
            list(pool.map(write_all, "abc"))

    activity = posthorn.activity(f"model-{writer}")(model)

    @posthorn.workflow(writer, outputs=[pieces])
    async def flow(w) -> None:
        await (w.step(model) if writer == "step" else w.activity(activity))
        w.write(pieces, "last")

    async def main():
        async with (
            asyncio.timeout(120),
            posthorn.Worker(writer, [flow, activity], url=real_node.url),
            posthorn.AsyncClient(url=real_node.url) as client,
        ):
            await asyncio.to_thread(real_node.wait_for_kind, writer)
            values = []
            async for event in (await client.start(flow, "1")).read(pieces):
                assert isinstance(event, OutputValue)
                values.append(event.value.split())
                is_seen.set()
            return values

    first, *middle, last = asyncio.run(main())
    assert (first, last) == (["first"], ["last"])
    for name in "abc":
        assert [int(number) for of, number, _ in middle if of == name] == list(range(300))
