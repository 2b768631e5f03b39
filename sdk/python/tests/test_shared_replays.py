"""Many parallel steps, or many compensations, share a replay. Each compensation still sees its own variables."""

import asyncio
import functools
import itertools
import threading
from dataclasses import dataclass, field

import pytest

import posthorn

COUNT = 60
NUMBERS = list(range(COUNT))
BACKWARDS = NUMBERS[::-1]


def same(number: int) -> int:
    return number


@dataclass
class Cart:
    id: str
    items: list[int] = field(default_factory=list)


def fail(node, workflow):
    with pytest.raises(posthorn.RejectedError, match="on purpose"):
        node.call(workflow, "1")


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.parametrize("stages", [1, 2])
def test_workers_take_over_a_fan_out_with_few_replays(posthorn_node, workers, stages):
    replays, done = [], []

    def part(number: int) -> int:
        node.sleep(1)
        done.append(number)
        return number

    @posthorn.workflow("batch")
    async def batch(w) -> list[int]:
        async def chain(number):
            for _ in range(stages):
                number = await w.step(part, number)
            return number

        replays.append(w.id)
        return await asyncio.gather(*map(chain, NUMBERS))

    node = posthorn_node([batch], check_replay=False, concurrent_steps=4)
    if workers == 2:
        node.start_worker()
    run = node.start(batch, "1")
    while len(done) < (stages - 0.8) * COUNT:
        node.advance(1)
    node.kill_worker()
    assert run.result() == NUMBERS
    assert len(replays) <= 6 * workers


@pytest.mark.parametrize("workers", [1, 2])
def test_undos_share_a_replay_and_see_the_variable_of_their_own_round(posthorn_node, workers):
    replays, undone = [], []

    @posthorn.workflow("saga")
    async def saga(w):
        def undo():
            undone.append((label(), posthorn.attempt().step_result))

        def label():
            return f"{w.id} {cart.id} {number}"

        replays.append(w.id)
        cart = Cart("c", [1, 2])
        for number in NUMBERS:
            await w.with_options(undo=undo).step(same, number)
        raise posthorn.Reject("on purpose")

    node = posthorn_node([saga], check_replay=False)
    if workers == 2:
        node.start_worker()
    fail(node, saga)
    assert undone == [(f"1 c {number}", number) for number in BACKWARDS]
    assert len(replays) <= 2 + 2 * workers


def test_the_undos_of_a_cancelled_fan_out_go_on_after_a_lost_worker_and_a_crash(posthorn_node):
    replays, undone = [], []

    def part(number: int) -> int:
        if number % 10 == 3:
            raise posthorn.Reject("nothing done")
        node.sleep(3600 if number % 2 else 1)
        return number

    def undo(number):
        node.sleep(1)
        undone.append((number, posthorn.attempt().step_result))

    @posthorn.workflow("cancelled")
    async def flow(w):
        replays.append(w.id)
        steps = [w.with_options(undo=lambda n=n: undo(n)).step(part, n) for n in NUMBERS]
        await asyncio.gather(*steps, return_exceptions=True)

    node = posthorn_node([flow], check_replay=False, concurrent_steps=COUNT)
    run = node.start(flow, "1")
    node.advance(10)
    run.cancel()
    node.advance(10)
    node.kill_worker()
    node.advance(20)
    node.crash()
    with pytest.raises(posthorn.RejectedError, match="cancelled"):
        run.result()
    assert [*dict(undone).items()] == [(n, None if n % 2 else n) for n in BACKWARDS if n % 10 != 3]
    assert len(replays) <= 6


def test_undos_share_a_replay_although_they_change_a_client_of_the_program(posthorn_node):
    class Gateway:
        def __init__(self):
            self.lock, self.refunds = threading.Lock(), []

        def refund(self, number):
            self.refunds.append(number)

    replays, find_gateway = [], functools.cache(Gateway)

    @posthorn.workflow("saga")
    async def saga(w):
        replays.append(w.id)
        for number in NUMBERS:
            w.on_failure(find_gateway().refund, number)
            await w.sleep(1)
        raise posthorn.Reject("on purpose")

    fail(posthorn_node([saga], check_replay=False), saga)
    assert find_gateway().refunds == BACKWARDS
    assert len(replays) <= 4


class Opaque:
    def __init__(self):
        self.count = 0


@pytest.mark.parametrize(
    ("make", "change", "read"),
    [
        (list, lambda one: one.append(0), len),
        (lambda: Cart("c"), lambda one: one.items.append(0), lambda one: len(one.items)),
        (lambda: {"a": {"n": 0}}, lambda one: one["a"].update(n=one["a"]["n"] + 1), lambda one: one["a"]["n"]),
        (Opaque, lambda one: setattr(one, "count", one.count + 1), lambda one: one.count),
        (bytearray, lambda one: one.append(0), len),
        (itertools.count, next, next),
    ],
)
def test_a_compensation_does_not_see_later_changes_of_an_object(posthorn_node, make, change, read):
    seen = []

    @posthorn.workflow("changing")
    async def flow(w):
        value = make()
        for number in range(12):
            change(value)
            await w.with_options(undo=lambda: seen.append(read(value))).step(same, number)
        raise posthorn.Reject("on purpose")

    fail(posthorn_node([flow], check_replay=False), flow)
    assert seen == list(range(12, 0, -1))


def test_a_compensation_does_not_see_the_changes_of_another(posthorn_node):
    seen = []

    @posthorn.workflow("counting")
    async def flow(w):
        def undo():
            nonlocal count
            count += 1
            items.append(0)
            seen.append((count, len(items)))

        count, items = 0, [0]
        for number in range(12):
            await w.with_options(undo=undo).step(same, number)
        raise posthorn.Reject("on purpose")

    fail(posthorn_node([flow], check_replay=False), flow)
    assert seen == [(1, 2)] * 12


def test_compensations_before_a_change_of_the_code_still_run(posthorn_node):
    undone = []

    def flow_with(other_name_from):
        @posthorn.workflow("changed")
        async def flow(w):
            for number in range(12):
                name = "old" if number < other_name_from else "new"
                await w.with_options(name=name, undo=lambda n=number: undone.append(n)).step(same, number)
            await w.sleep(3600)

        return flow

    node = posthorn_node([flow_with(12)], check_replay=False)
    run = node.start("changed", "1")
    node.advance(1)
    node.deploy([flow_with(11)])
    run.cancel()
    node.advance(1)
    assert (run.describe().state, undone) == ("stopped", [])
    run.skip()
    node.advance(1)
    assert (run.describe().state, undone) == ("cancelled", list(range(10, -1, -1)))
