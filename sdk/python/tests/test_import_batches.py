"""The batches that an import keeps in flight."""

import asyncio
import json
from dataclasses import astuple

import pytest

import posthorn
from mock_node import mock_node


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr("posthorn._client.actor_import._BATCH_COUNT_MAX", 1)


@posthorn.actor("item")
class Item:
    number: int = 0

    def touch(self) -> None: ...


def line(id, number=0):
    return json.dumps({"actor": f"item/{id}", "state": {"number": number}})


class Import:
    """Runs an import of one line for each batch, in either client."""

    def __init__(self, node, is_blocking, lines, **options):
        self._node = node
        self._client = (posthorn.Client if is_blocking else posthorn.AsyncClient)(url=node.url, **options)
        start = self._client.actors.import_
        self.report = asyncio.ensure_future(asyncio.to_thread(start, lines) if is_blocking else start(lines))

    async def __aenter__(self):
        self._link = await self._node.accept()
        await self._link.welcome()
        return self

    async def __aexit__(self, *exception):
        is_blocking = isinstance(self._client, posthorn.Client)
        await (asyncio.to_thread(self._client.close) if is_blocking else self._client.close())

    async def expect(self, *lines):
        calls = [await self._link.items.get() for _ in lines]
        assert [json.loads(call["b"][0])["lines"] for call in calls] == [[one] for one in lines]
        return calls

    async def answer(self, call, outcome="created"):
        body = json.dumps({"results": [{"outcome": outcome}]}).encode()
        await self._link.send({"t": "reply", "id": call["id"], "body": 0, "b": [body]})

    async def refuse(self, call):
        await self._link.send({"t": "reply", "id": call["id"], "error": "forbidden", "text": "no"})


@pytest.mark.parametrize("is_blocking", [False, True])
def test_three_batches_are_in_flight_and_a_repeated_actor_waits_for_its_earlier_line(is_blocking):
    lines = [line(1), line(2), line(3), line(4), line(4, 1).replace("item/4", r"item\/4")]

    async def main():
        async with mock_node() as node, Import(node, is_blocking, lines) as job:
            first, second, third = await job.expect(*lines[:3])
            await job.answer(third, "invalid")
            await job.answer(second, "conflict")
            # Each line that is sent again shows that no later one was sent meanwhile.
            for call, number in (first, 0), (None, 3):
                await job.answer(call or (await job.expect(lines[number]))[0], "unavailable")
                await job.answer(*await job.expect(lines[number]))
            await job.answer(*await job.expect(lines[4]), "skipped")
            report = await job.report
            assert (report.created, report.skipped, [one.number for one in report.failed]) == (2, 1, [2, 3])

    asyncio.run(main())


def test_an_error_says_which_lines_may_have_been_imported():
    async def main():
        async with mock_node() as node, Import(node, False, map(line, range(9))) as job:
            calls = await job.expect(line(0), line(1), line(2))
            await job.answer(calls[0])
            await job.expect(line(3))
            await job.refuse(calls[1])
            with pytest.raises(posthorn.ForbiddenError) as raised:
                await job.report
            stopped, counts, sent = raised.value.__notes__
            assert ("at line 2" in stopped, counts[:9], "up to 4" in sent) == (True, "1 created", True)

    asyncio.run(main())


def test_a_client_with_a_low_limit_sends_one_batch_at_a_time():
    async def main():
        async with mock_node() as node, Import(node, False, map(line, range(3)), open_calls_max=1) as job:
            for id in range(3):
                await job.answer(*await job.expect(line(id)))
            assert (await job.report).created == 3

    asyncio.run(main())


@pytest.mark.parametrize(("replace", "counts", "number"), [(False, (2, 0, 6, []), 0), (True, (2, 6, 0, []), 6)])
def test_lines_of_the_same_actor_keep_their_order(posthorn_node, replace, counts, number):
    node = posthorn_node([Item], nodes=3)
    assert astuple(node.actors.import_([line(one % 2, one) for one in range(8)], replace=replace)) == counts
    assert node.state(Item, "0").number == number


def test_the_batches_that_were_sent_before_an_error_of_the_source_are_finished(posthorn_node):
    def lines():
        yield from map(line, range(4))
        raise OSError("the disk has failed")

    node = posthorn_node([Item])
    with pytest.raises(OSError, match="the disk has failed"):
        node.actors.import_(lines())
    assert node.count(Item).count == 3
