"""A worker with a main connection, and a direct one to another node."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import posthorn
from mock_node import mock_node
from posthorn._wire.socket_transport import SocketTransport
from posthorn._worker.dispatcher import Dispatcher


@asynccontextmanager
async def served():
    """Each call waits until the test ends it."""
    calls = asyncio.Queue()

    @posthorn.activity("wait")
    async def wait() -> None:
        call = SimpleNamespace(end=asyncio.Event(), aborted=asyncio.Event())
        calls.put_nowait(call)
        try:
            await call.end.wait()
        except asyncio.CancelledError:
            call.aborted.set()
            raise

    async def start(connection, grant):
        task = {"t": "task", "do": "call", "actor": "wait/1", "grant": grant, "now": 0, "key": grant, "attempts": 0}
        await connection.send({**task, "body": 0, "b": [b"{}"]})
        return await calls.get()

    async with mock_node() as home, mock_node() as other:
        transport = SocketTransport({"url": [home.url, other.url, other.url]})
        worker = Dispatcher("test", [wait], transport, {"release": "1"})
        started = asyncio.create_task(worker.start())
        main = await home.accept()
        await main.welcome(worker="7", joinKey="k")
        await started
        try:
            yield SimpleNamespace(worker=worker, other=other, main=main, direct=await other.accept(), start=start)
        finally:
            worker.abandon("the test has ended")
            await worker.close()


async def names(connection, count):
    return [(await connection.items.get())["t"] for _ in range(count)]


def test_a_result_goes_to_the_node_that_has_sent_the_task_and_a_drain_waits_for_it():
    async def main():
        async with served() as one:
            assert one.direct.hello["joins"] == {"worker": "7", "key": "k"}
            assert "manifest" not in one.direct.hello
            await one.direct.welcome(worker="7")
            call = await one.start(one.direct, "a")
            one.worker.begin_closing()
            assert await names(one.direct, 1) == ["drain"]
            call.end.set()
            assert await names(one.direct, 1) == ["result"]
            assert await names(one.main, 2) == ["drain", "closed"]

    asyncio.run(main())


def test_the_end_of_a_direct_connection_aborts_only_its_tasks_and_is_not_logged(caplog):
    async def main():
        async with served() as one:
            await one.direct.welcome(worker="7")
            at_home, direct = await one.start(one.main, "a"), await one.start(one.direct, "b")
            await one.direct.close()
            await direct.aborted.wait()
            assert "joins" in (await one.other.accept()).hello
            assert not at_home.aborted.is_set()
            assert "no connection" not in caplog.text

    asyncio.run(main())


def test_the_end_of_the_main_connection_ends_the_direct_ones_without_blame():
    async def main():
        async with served() as one:
            await one.direct.welcome(worker="7")
            call = await one.start(one.direct, "a")
            await one.main.close()
            await call.aborted.wait()
            assert await names(one.direct, 2) == ["drain", "closed"]

    asyncio.run(main())


def test_workflow_code_may_block_only_for_the_shortest_silence_of_all_connections():
    async def main():
        async with served() as one:
            await one.direct.welcome(worker="7", silenceMax=8000)
            await one.start(one.direct, "a")
            assert one.worker.hang_policy.seconds(60) == 6

    asyncio.run(main())


def test_a_node_that_takes_a_direct_connection_for_a_client_loses_it():
    async def main():
        async with served() as one:
            await one.direct.welcome()
            assert await names(one.direct, 1) == ["closed"]

    asyncio.run(main())
