"""Generates workflows from the tools of asyncio. As a program, it prints their histories as an export."""

import asyncio
import json
import sys
from contextlib import suppress
from random import Random

import posthorn
from posthorn._environment import REAL_ENVIRONMENT
from posthorn._wire.items import Bodies
from posthorn._workflows.data.history import Entry
from posthorn._workflows.replay.execution import Execution


async def in_order(w, parts):
    for part in parts:
        await part()


async def gather(w, parts):
    await asyncio.gather(*(part() for part in parts))


async def wait(w, parts):
    _, pending = await asyncio.wait(
        [asyncio.create_task(part()) for part in parts], return_when="FIRST_COMPLETED", timeout=9
    )
    for task in pending:
        task.cancel()


async def wait_for_gathers(w, parts):
    gathers = [asyncio.gather(in_order(w, [part])) for part in parts]
    for one in (await asyncio.wait(gathers))[0]:
        w.send(f"gather{gathers.index(one)}", "note")


async def wait_for(w, parts):
    await asyncio.wait_for(parts[0](), 5)


async def timeout(w, parts):
    async with asyncio.timeout(5):
        await parts[0]()


async def group(w, parts):
    async with asyncio.TaskGroup() as tasks:
        for part in parts:
            tasks.create_task(part())


async def as_completed(w, parts):
    for one in asyncio.as_completed([part() for part in parts]):
        await one
        w.send("completed", "note")


async def locked(w, parts):
    lock = asyncio.Lock()

    async def alone(part):
        async with lock:
            await part()

    await asyncio.gather(*map(alone, parts))


async def caught(w, parts):
    with suppress(Exception):
        await parts[0]()


async def with_finally(w, parts):
    try:
        await parts[0]()
    finally:
        await parts[1]()


TOOLS = [in_order, gather, wait, wait_for_gathers, wait_for, timeout, group, as_completed, locked, caught, with_finally]


def part_of(w, dice, path):
    if len(path) > 3 or dice.random() < 0.2:
        return lambda: w.with_options(name=path).step(print)
    tool, parts = dice.choice(TOOLS), [part_of(w, dice, path + letter) for letter in "abc"]
    return lambda: tool(w, parts)


@posthorn.workflow("generated")
async def generated(w):
    await part_of(w, Random(w.id), "s")()


def history_of(seed):
    dice = Random(seed)
    with Execution(generated, f"generated/{seed}", [Entry("begun", at=1)], 1000, REAL_ENVIRONMENT) as execution:
        while execution.replay_slice():
            pass
        while not execution.ending:
            end = "failed" if dice.random() < 0.1 else "done"
            execution.deliver(Entry("ended", dice.choice(list(execution.cursor.open)), at=execution.now + 7, end=end))
        # The generated code may leave a task behind. Its history is complete all the same.
        assert not execution.stop_reason or "its code has ended without" in execution.stop_reason, execution.stop_reason
        return [{**entry.for_result(Bodies(1000)), "json": "{}"} for entry in execution.history]


if __name__ == "__main__":
    count = int(sys.argv[1])
    for seed in range(count):
        print(json.dumps({"format": 1, "name": f"generated/{seed}", "from": 0, "entries": history_of(seed)}))
    print(json.dumps({"exported": count}))
