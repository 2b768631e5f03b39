"""mypy checks this file. Each `type: ignore` marks a mistake that it must find."""

import asyncio
from typing import assert_type

import posthorn

approve = posthorn.Signal("approve", str)
wake = posthorn.Signal("wake")
change = posthorn.Update("change", int, str)
size = posthorn.Update("size", reply=int)


@posthorn.actor("stock")
class Stock:
    def add(self, count: int) -> int:
        return count

    async def label(self) -> str:
        return ""


@posthorn.activity("mail", attempts=5)
async def mail(to: str) -> str:
    return to


@posthorn.activity("scan")
def scan() -> int:
    return 0


def charge(cents: int) -> bytes:
    return b""


async def fetch() -> float:
    return 0


@posthorn.workflow("part", signals=[approve, wake], updates=[change])
async def part(w: posthorn.WorkflowContext, n: int) -> list[int]:
    return [n] if n else w.continue_as_new(n=1)


async def steps(w: posthorn.WorkflowContext) -> None:
    assert_type(await w.with_options(undo=fetch).step(charge, 5), bytes)
    assert_type(await asyncio.gather(w.step(fetch), w.call(Stock.label, "a")), tuple[float, str])
    assert_type(await asyncio.create_task(w.call(Stock.add, "a", count=1)), int)
    assert_type(await asyncio.wait_for(w.activity(mail, to="x"), 5), str)
    assert_type(await w.activity(mail, "x"), str)
    assert_type(await w.activity(scan), int)
    assert_type(await w.child(part, None, n=1), list[int])
    assert_type(await w.call("part/1", change, 1), str)
    assert_type(await w.signal(approve), str)
    assert_type(await w.signal(approve, timeout=1), str | None)
    assert_type(await w.signal(wake, timeout=1), bool)
    assert_type((await w.update(change)).value, int)
    if await w.any(offer := w.signal(approve), w.sleep(1)) is offer:
        assert_type(offer.result(), str)
    w.on_update(change, lambda number: str(number + 1))
    w.on_update(size, lambda: 1)
    w.on_failure(Stock.add, "a", count=1)
    w.on_failure(charge, -5)
    w.on_failure(mail, to="x")
    w.send(part, "1", n=1)
    w.send("part/1", wake)
    w.with_options(delay=5).send(part, "1", n=1)
    names: list[str] = []
    w.on_signal(approve, names.append)()
    w.on_signal(wake, lambda: names.clear())
    assert_type(await w.condition(lambda: names, timeout=1), bool)


async def approved(by: str) -> None:
    pass


async def mistakes(w: posthorn.WorkflowContext) -> None:
    w.step(charge, "5")  # type: ignore
    w.call(Stock.add, "a", amount=1)  # type: ignore
    w.activity(mail)  # type: ignore
    w.child(part, "1", n="1")  # type: ignore
    w.signal(change)  # type: ignore
    w.send("part/1", approve, 1)  # type: ignore
    w.on_update(change, charge)  # type: ignore
    w.on_signal(approve, approved)  # type: ignore
    w.with_options(retries=1)  # type: ignore
