"""The Python worker of workers.py. It has the kinds that the callers in workers.mjs use."""
import dataclasses
import logging

import posthorn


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


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    posthorn.serve("bench", [Counter, three])
