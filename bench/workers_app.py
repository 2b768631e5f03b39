"""The Python worker of workers.py, calls.py and three_nodes.py. It has the kinds that the callers in workers.mjs use.

With the arguments CASE SECONDS, it runs callers instead, and prints their results as JSON.
BENCH_SHARDS sets the shards of the worker's service.
"""
import asyncio
import dataclasses
import itertools
import json
import logging
import os
import statistics
import sys
import time
from collections.abc import Awaitable, Callable

import posthorn

KEYS, CALLERS, WARM_UP_SECONDS = 1000, 64, 3


@dataclasses.dataclass
class Total:
    count: int


@posthorn.actor("counter")
class Counter:
    count: int = 0

    def add(self, n: int) -> Total:
        self.count += n
        return Total(self.count)


def increment(n: int) -> int:
    return n + 1


@posthorn.workflow("three")
async def three(w: posthorn.WorkflowContext, n: int) -> dict[str, int]:
    for _ in range(3):
        n = await w.step(increment, n)
    return {"n": n}


async def load(callers: int, call: Callable[[], Awaitable[None]], seconds: float) -> dict[str, float]:
    times: list[float] = []
    start = time.perf_counter()

    async def caller() -> None:
        while (began := time.perf_counter()) < start + seconds:
            await call()
            times.append(time.perf_counter() - began)

    await asyncio.gather(*(caller() for _ in range(callers)))
    return {"per_s": len(times) / (time.perf_counter() - start), "p50_ms": 1000 * statistics.median(times)}


async def measure(case: str, seconds: float) -> dict[str, float]:
    numbers = itertools.count()
    async with posthorn.AsyncClient() as client:
        async def count() -> None:
            earlier, key = divmod(next(numbers), KEYS)
            total = await client.call(Counter.add, str(key), n=1)
            assert total.count == earlier + 1

        async def create() -> None:
            total = await client.call(Counter.add, str(next(numbers)), n=1)
            assert total.count == 1

        async def run() -> None:
            result = await client.call(three, str(next(numbers)), n=1)
            assert result == {"n": 4}

        if case == "sync":
            return {"run_p50_ms": (await load(1, run, WARM_UP_SECONDS))["p50_ms"]}
        call = {"workflow": run, "fresh": create}.get(case, count)
        await load(CALLERS, call, WARM_UP_SECONDS)
        return await load(1 if case == "single" else CALLERS, call, seconds)


if __name__ == "__main__":
    if len(sys.argv) == 3:
        print(json.dumps(asyncio.run(measure(sys.argv[1], float(sys.argv[2])))))
    else:
        logging.basicConfig(level=logging.INFO)
        if shards := os.environ.get("BENCH_SHARDS"):
            posthorn.serve("bench", [Counter, three], shards=int(shards))
        else:
            posthorn.serve("bench", [Counter, three])
