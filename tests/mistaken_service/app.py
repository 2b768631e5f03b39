"""A service whose mistakes 0.5.0 lets pass, for tests/e2e/workers/upgraded_mistakes.py."""

import asyncio
import os
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from typing import Any
from zoneinfo import ZoneInfo

import posthorn
from posthorn import WorkflowContext

DEPLOY = os.environ["POSTHORN_RELEASE"]
NOON = datetime(2026, 7, 1, 12, tzinfo=ZoneInfo("Europe/Berlin"))
go = posthorn.Signal("go")


@dataclass
class Item:
    name: str = ""


@dataclass
class Gift(Item):
    pass


def ran(name: str) -> None:
    os.write(1, f"ran {name}\n".encode())


def types_of(*values: object) -> str:
    return " ".join(type(value).__name__ for value in values)


@posthorn.actor("box")
class Box:
    count: int = 0
    at: datetime | None = None
    loose: Any = None
    item: Item = field(default_factory=Item)
    lines = posthorn.Map[list[str]]()

    def fill(self) -> None:
        self.at, self.loose, self.item = NOON, [Decimal("9.95"), 2**60 + 1], Gift("lamp")
        self.lines["a"] = []

    def append(self) -> None:
        self.lines["a"].append(DEPLOY)

    def leave(self) -> None:
        posthorn.turn().forget()
        self.count = 7
        self.lines["a"] = ["late"]

    def take(self, value: Any = None, item: Item | None = None) -> int:
        self.count += 1
        return self.count

    def stamp(self) -> None:
        self.at = NOON

    def show(self) -> list[Any]:
        return [self.count, self.at and str(self.at.tzinfo), self.loose, self.item.name, self.lines.get("a")]


async def pause(w: WorkflowContext) -> None:
    """The test replaces the worker before each signal."""
    for number in (1, 2, 3):
        w.send(Box.take, f"paused-{number}")
        await w.signal(go)


def zoned(name: str) -> datetime:
    ran(name)
    return NOON


@posthorn.workflow("date")
async def date(w: WorkflowContext) -> str:
    before = await w.step(zoned, "date before")
    await w.call(Box.take, "date", value=NOON)
    await pause(w)
    return f"{before.tzinfo} {(await w.step(zoned, 'date after')).tzinfo}"


def price(cents: Any) -> Any:
    ran("price")
    return Decimal("9.95"), 2**60 + 1


@posthorn.workflow("number")
async def number(w: WorkflowContext) -> str:
    amount, large = await w.step(price, Decimal("1.5"))
    rate: Any = w.run("rate", lambda: Decimal("0.19"))
    await w.call(Box.take, "number", value=[Decimal("2.5"), 2**60 + 1, amount, large, rate])
    await pause(w)
    return types_of(amount, large, rate)


def gift() -> Item:
    ran("gift")
    return Gift("lamp")


@posthorn.workflow("subclass")
async def subclass(w: WorkflowContext) -> str:
    item = await w.step(gift)
    await w.call(Box.take, "subclass", item=Gift("sofa"))
    await pause(w)
    return f"{item.name} {type(item) is Item}"


def note(name: str, deploy: str) -> str:
    ran(name)
    return deploy


def after_the_upgrade() -> str:
    if DEPLOY in ("1", "2"):
        raise ConnectionError("the provider is down")
    return note("open", "late")


@posthorn.workflow("arguments")
async def arguments(w: WorkflowContext) -> str:
    first = await w.step(note, "arguments", DEPLOY)
    await w.call(Box.take, "arguments", value=DEPLOY)
    late = w.with_options(attempts=10_000, retry_min=0.1, retry_max=0.2).step(after_the_upgrade)
    await pause(w)
    return f"{first} {await late}"


@posthorn.workflow("background")
async def background(w: WorkflowContext) -> str:
    async def fail() -> None:
        raise KeyError("no code awaits this")

    asyncio.create_task(fail())  # noqa: RUF006
    await w.step(note, "background", "")
    await pause(w)
    return "done"


@posthorn.workflow("undone")
async def undone(w: WorkflowContext) -> str:
    await w.with_options(undo=lambda: note("undo", "")).step(gift_for, Gift("vase"))
    await pause(w)
    raise posthorn.Reject("sold out")


def gift_for(item: Item) -> Item:
    ran("do")
    return item


if __name__ == "__main__":
    posthorn.serve("shop", [Box, date, number, subclass, arguments, background, undone])
