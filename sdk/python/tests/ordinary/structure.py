"""Workflows whose code is spread over functions, classes and decorators."""

import functools
from collections.abc import AsyncIterator
from dataclasses import dataclass
from enum import Enum

import posthorn

from .scenario import effects, finish, request, scenario


class Shipment:
    def __init__(self, w: posthorn.WorkflowContext, parcel: str) -> None:
        self.w = w
        self.parcel = parcel
        self.stages: list[str] = []

    def tell_carrier(self, stage: str) -> str:
        return request(f"{stage} {self.parcel}")

    async def reach(self, stage: str) -> None:
        self.stages.append(await self.w.step(self.tell_carrier, stage))
        self.w.report(self.stages)


@posthorn.workflow("shipping")
async def shipping(w: posthorn.WorkflowContext) -> list[str]:
    shipment = Shipment(w, w.id)
    for stage in ("pack", "send"):
        await shipment.reach(stage)
    return shipment.stages


@scenario(shipping)
def a_class_keeps_the_context(node):
    assert finish(node.start(shipping, "p1")) == ["pack p1", "send p1"]


def audited(code):
    @functools.wraps(code)
    async def wrapper(w, *args, **kwargs):
        await w.step(request, "begin")
        try:
            return await code(w, *args, **kwargs)
        finally:
            await w.step(request, "end")

    return wrapper


@posthorn.workflow("greeting")
@audited
async def greeting(w: posthorn.WorkflowContext, name: str = "you") -> str:
    step, sleep = w.with_options(attempts=3).step, w.sleep
    await sleep(1)
    return await step(request, f"hello {name} from {w.id}")


@scenario(greeting)
def a_decorator_wraps_code_that_takes_its_context_apart(node):
    assert finish(node.start(greeting, "g")) == "hello you from g"
    assert effects == ["begin", "hello you from g", "end"]


def read_page(cursor: int) -> tuple[list[int], int | None]:
    request(f"page {cursor}")
    return [cursor + 1, cursor + 2], cursor + 2 if cursor < 4 else None


async def rows_of(w: posthorn.WorkflowContext) -> AsyncIterator[int]:
    cursor = 0
    while cursor is not None:
        rows, cursor = await w.step(read_page, cursor)
        for row in rows:
            yield row


@posthorn.workflow("paging")
async def paging(w: posthorn.WorkflowContext) -> int:
    return sum([await w.step(pow, row, 2) async for row in rows_of(w)])


@scenario(paging)
def an_async_generator_pages_and_a_comprehension_adds_up(node):
    assert finish(node.start(paging, "1")) == 91


class Status(Enum):
    NEW = "new"
    PRICED = "priced"
    SENT = "sent"


@dataclass
class Order:
    prices: list[int]
    status: Status = Status.NEW


@posthorn.workflow("invoice")
async def invoice(w: posthorn.WorkflowContext, order: Order) -> Order:
    def add_up() -> int:
        total, lines = 0, []
        for price in order.prices:
            total += price
            lines.append(f"line {price}")
        return total + len(lines)

    def save() -> None:
        request(f"{order.status.value} {sorted(order.prices)} {total}")

    total = await w.step(add_up)
    for status in (Status.PRICED, Status.SENT):
        order.status = status
        await w.step(save)
    return order


@scenario(invoice)
def steps_have_their_own_accumulators_and_read_an_input_that_changes(node):
    assert finish(node.start(invoice, "1", Order([7, 3]))) == Order([7, 3], Status.SENT)
    assert effects == ["priced [3, 7] 12", "sent [3, 7] 12"]
