"""The items with which an attempt writes, against a mock of a node."""

import asyncio
import json
from contextlib import asynccontextmanager

import pytest

import posthorn
from mock_node import mock_node

text = posthorn.Output("text", str)
WELCOME = {"bodyMax": 16 << 20, "frameMax": 64 << 20}


@asynccontextmanager
async def attempt_of(function):
    """Yields the connection of a worker that runs the function as a step, and the function that repeats that task."""

    @posthorn.workflow("flow", outputs=[text])
    async def flow(w):
        await w.step(function)

    async def begin(grant, **fields):
        history = [{"e": "begun", "at": 1, "body": 0}, {"e": "started", "step": 1, "kind": "function", "name": "work"}]
        task = {"t": "task", "do": "step", "grant": grant, "actor": "flow/1", "now": 1, "step": 1, "b": [b"{}"]}
        await link.send({**task, "history": history, **fields})

    async with mock_node() as node:
        worker = posthorn.Worker("test", [flow], url=node.url, release="1", drain_timeout=0)
        started = asyncio.create_task(worker.start())
        link = await node.accept()
        await link.welcome(**WELCOME)
        await started
        try:
            await begin("1")
            yield link, begin
        finally:
            await worker.close()


def values_of(item):
    assert (item["t"], item["what"]) == ("read", "write")
    return [json.loads(one["json"]) for one in item["values"]]


async def answer(link, item, **fields):
    await link.send({"t": "value", "grant": item["grant"], "id": item["id"], **fields})


def test_one_batch_is_open_and_the_rest_precedes_the_result():
    may_return = asyncio.Event()

    async def work() -> None:
        for value in "abc":
            await posthorn.attempt().awrite(text, value)
        await may_return.wait()
        for value in "def":
            await posthorn.attempt().awrite(text, value)

    async def main():
        async with attempt_of(work) as (link, _):
            first = await link.items.get()
            assert values_of(first) == ["a"]
            await answer(link, first)
            assert values_of(await link.items.get()) == ["b", "c"]
            may_return.set()
            assert values_of(await link.items.get()) == ["d", "e", "f"]
            assert (await link.items.get())["verdict"] == "done"

    asyncio.run(main())


def test_a_thread_waits_while_too_much_is_unanswered():
    returned = []

    def work() -> None:
        for number in range(9):
            posthorn.attempt().write(text, str(number) * 100_000)
            returned.append(number)

    async def main():
        async with attempt_of(work) as (link, _):
            answered, received = 0, []
            while (item := await link.items.get())["t"] == "read":
                received += [int(value[0]) for value in values_of(item)]
                assert len(returned) - answered <= 2
                await answer(link, item)
                answered = len(received)
            assert (received, item["verdict"]) == (list(range(9)), "done")

    asyncio.run(main())


@pytest.mark.parametrize("cause", ["error", "abort"])
def test_an_attempt_whose_write_has_failed_cannot_succeed(cause):
    def work() -> None:
        with pytest.raises(posthorn.PosthornError):
            while True:
                posthorn.attempt().write(text, "x" * 200_000)

    async def main():
        async with attempt_of(work) as (link, _):
            item = await link.items.get()
            await (answer(link, item, error="no") if cause == "error" else link.send({"t": "abort", "grant": "1"}))
            assert (await link.items.get())["verdict"] == "failed"

    asyncio.run(main())


@pytest.mark.parametrize("writes", [False, True])
def test_a_lost_attempt_runs_again_if_it_has_written(writes):
    tries = []

    def work() -> None:
        tries.append(None)
        if writes:
            posthorn.attempt().write(text, "a")

    async def main():
        async with attempt_of(work) as (link, begin):
            while (await link.items.get())["t"] != "result":
                pass
            await begin("2", lost=["1"])
            while (await link.items.get())["t"] != "result":
                pass
            assert len(tries) == 1 + writes

    asyncio.run(main())


def test_an_async_function_must_not_use_the_blocking_write():
    async def work() -> None:
        posthorn.attempt().write(text, "a")

    async def main():
        async with attempt_of(work) as (link, _):
            assert "await attempt.awrite" in (await link.items.get())["reason"]

    asyncio.run(main())


def test_the_manifest_has_the_schemas_of_outputs():
    @posthorn.actor("log", outputs=[text])
    class Log: ...

    async def main():
        async with mock_node() as node:
            worker = posthorn.Worker("test", [Log], url=node.url, release="1")
            started = asyncio.create_task(worker.start())
            link = await node.accept()
            assert json.loads(link.hello["b"][0])["kinds"][0]["outputs"] == {"text": {"schema": {"type": "string"}}}
            await link.welcome()
            await started
            await worker.close()

    asyncio.run(main())
