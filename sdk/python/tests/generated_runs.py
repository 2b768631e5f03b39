"""Generates workflows with the signals that they get, and plays them on a test node."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, field, make_dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import uuid4
from zoneinfo import ZoneInfo

from hypothesis import strategies as st

import posthorn
from posthorn.testing import TestNode

# Signals come at whole minutes. These offsets keep each deadline some seconds away from them, and from the others.
MINUTE, TIMEOUT, OFFSETS = 60, 67.3, (31, 33)
LAST_MINUTE = 5


class Operation(NamedTuple):
    """`number` is the cents of a charge, or the index of a deadline."""

    name: str
    number: int = 0
    signals: str = "a"


class Schema(NamedTuple):
    """The type of the signals. The code reads the fields `cents` and `discount`, the second under any name."""

    cents: tuple[Any, ...] = ("cents", int)
    discount: tuple[Any, ...] = ("discount", int, 0)
    further: tuple[tuple[Any, ...], ...] = ()


@dataclass(frozen=True)
class Case:
    operations: list[Operation]
    deadlines: tuple[int, int]
    signals: list[tuple[int, str, dict[str, object]]]
    """Each has its minute, its name and its body."""
    schema: Schema = field(default_factory=Schema)


charged: list[str] = []
"""The references of all attempts."""


def receipt_of(reference: str) -> list[object]:
    """JSON alone would bring none of the further parts back."""
    return [reference, datetime(2030, 7, 1, tzinfo=ZoneInfo("Europe/Berlin")), Decimal("1.50"), b"\xff", (2**70, {1})]


def charge(cents: int, reference: str) -> Any:
    charged.append(reference)
    return receipt_of(reference)


class Interpreter:
    """Its log has all that the code was given."""

    def __init__(self, w: posthorn.WorkflowContext, case: Case, signals: dict[str, posthorn.Signal[Any]]) -> None:
        self.w, self.case, self.signals = w, case, signals
        self.log: list[Any] = []
        times = [minute * MINUTE + offset for minute, offset in zip(case.deadlines, OFFSETS, strict=True)]
        self.deadlines = [w.sleep(times[0]), w.sleep_until(w.now() + timedelta(seconds=times[1]))]

    def add(self, *entry: object) -> None:
        self.log.append([*entry])
        self.w.report(self.log)

    def take(self, name: str, usage: Any) -> None:
        self.add(name, usage and usage.cents, usage and getattr(usage, self.case.schema.discount[0], 0))

    async def pay(self, cents: int, reference: str) -> Any:
        receipt = await self.w.step(charge, cents, reference)
        assert repr(receipt) == repr(receipt_of(receipt[0]))
        return receipt[0]

    async def first(self, operation: Operation) -> Any:
        """Returns the next signal before a deadline, or `None`."""
        steps = {self.w.signal(self.signals[name]): name for name in operation.signals}
        winner = await self.w.any(*steps, self.deadlines[operation.number])
        usage = winner.result()
        self.take(steps.get(winner, "deadline"), usage)
        return usage

    async def collect(self, operation: Operation) -> None:
        while await self.first(operation):
            pass

    async def collect_and_charge(self, operation: Operation) -> None:
        while usage := await self.first(operation):
            # The reference is a computed default, so it differs between two plays.
            self.add("same reference", await self.pay(0, usage.reference) == usage.reference)

    async def earlier_deadline(self, operation: Operation) -> None:
        steps = self.deadlines[:: 1 if operation.number else -1]
        self.add("deadline", self.deadlines.index(await self.w.any(*steps)))

    async def wait(self, operation: Operation) -> None:
        step = self.w.signal(self.signals[operation.signals[0]])
        done, _ = await asyncio.wait([step, self.deadlines[operation.number]], return_when=asyncio.FIRST_COMPLETED)
        self.take("waited", step.result() if step in done else None)
        step.cancel()

    async def charge(self, operation: Operation) -> None:
        self.add("charged", await self.pay(operation.number, str(operation.number)))

    async def signal_with_timeout(self, operation: Operation) -> None:
        self.take("in time", await self.w.signal(self.signals[operation.signals[0]], timeout=TIMEOUT))

    async def wait_for(self, operation: Operation) -> None:
        with suppress(TimeoutError):
            await asyncio.wait_for(self.collect_and_charge(operation), TIMEOUT)

    async def timeout(self, operation: Operation) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT):
                await self.collect(operation)

    async def gather(self, operation: Operation) -> None:
        await asyncio.gather(asyncio.sleep(TIMEOUT), self.collect_and_charge(operation))


def workflow_of(case: Case) -> Any:
    reference = ("reference", str, field(default_factory=lambda: uuid4().hex))
    fields = [one for one in (case.schema.cents, case.schema.discount, reference, *case.schema.further) if one]
    hint = make_dataclass("Usage", fields, kw_only=True)
    signals: dict[str, posthorn.Signal[Any]] = {name: posthorn.Signal(name, hint) for name in "ab"}

    @posthorn.workflow("generated", signals=list(signals.values()))
    async def generated(w: posthorn.WorkflowContext) -> list[Any]:
        interpreter = Interpreter(w, case, signals)
        for operation in case.operations:
            await getattr(interpreter, operation.name)(operation)
        # The run outlives all signals, which it would otherwise refuse.
        await w.sleep((LAST_MINUTE + 1) * MINUTE)
        return interpreter.log

    return generated


class Play:
    """One run of a case. Its minutes count from its start."""

    def __init__(self, node: TestNode, case: Case) -> None:
        self.node, self.case = node, case
        self._began = node.now
        self.run = node.start("generated", "1")

    def advance_to(self, minute: float) -> None:
        self.node.advance(max(self._began + timedelta(minutes=minute) - self.node.now, timedelta()))

    def send_signals(self, minute: int) -> None:
        self.advance_to(minute)
        for at, name, body in self.case.signals:
            if at == minute:
                self.node.send(self.run.name, name, body)

    def result(self) -> list[Any] | None:
        """Returns `None` if the run stops."""
        for _ in range(30):
            if (state := self.run.describe().state) != "running":
                return None if state == "stopped" else list(self.run.result())
            self.node.advance(2 * MINUTE)
        raise AssertionError("the run does not end")


MINUTES = st.integers(1, LAST_MINUTE)
BODIES = st.sampled_from([{"cents": 100}, {"cents": 20, "discount": 3}, {"cents": 7, "other": 1}, {}, {"cents": "x"}])
WITH_FIRST_DEADLINES = ["collect", "collect_and_charge", "first", "earlier_deadline", "wait", "charge"]
WITH_ANY_DEADLINES = [*WITH_FIRST_DEADLINES, "signal_with_timeout", "wait_for", "timeout", "gather"]


def cases(names: list[str]) -> st.SearchStrategy[Case]:
    operations = st.builds(
        Operation, st.sampled_from(names), st.integers(0, 1), st.sampled_from(["ab", "a", "ba", "b"])
    )
    signals = st.lists(st.tuples(MINUTES, st.sampled_from("ab"), BODIES), min_size=3, max_size=8)
    return st.builds(Case, st.lists(operations, min_size=3, max_size=5), st.tuples(MINUTES, MINUTES), signals)
