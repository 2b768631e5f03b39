"""Each function whose name begins with `flow_` is a workflow. A comment marks each mistake with words of its text."""
# ruff: noqa

import asyncio
import datetime as dates
import functools
import os
import random
import secrets
import time
import uuid
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import date, datetime
from random import shuffle
from uuid import uuid4 as u

import posthorn

go = posthorn.Signal("go")
now = datetime.now
shared_dice = random.Random(7)


def use(*values): ...


@dataclass
class Cart:
    total: int = 0
    items: list = field(default_factory=list)


class Plain: ...


async def flow_assigns(w):
    total = 0

    def price():
        nonlocal total
        total = 5  # ! a step changes the variable 'total'

    await w.step(price)
    await w.sleep(1)
    await w.step(use, total)


async def flow_assigns_in_an_inner_call(w):
    count = 0

    def add():
        nonlocal count
        count += 1  # ! 'count'

    while count < 3:
        await w.with_options(name="add").step(lambda: add())


async def flow_assigns_for_its_undo(w):
    receipt = None

    async def charge(cents):
        nonlocal receipt
        receipt = cents  # ! 'receipt'

    def refund():
        use(receipt)

    await w.with_options(undo=refund).step(functools.partial(charge, 5))


async def flow_mutates(w, order):
    names: list[str] = []
    sums = {}
    state = Cart()
    thing = Plain()
    lists = defaultdict(list)

    def work():
        names.append("a")  # ! 'names'
        sums["a"] = 1  # ! 'sums'
        state.total += 1  # ! 'state'
        state.items.append(1)  # ! 'state'
        thing.size = 2  # ! 'thing'
        lists["a"].append(1)  # ! 'lists'
        del order.note  # ! 'order'

    await w.step(work)
    await w.step(names.append, "b")  # ! 'names'
    return len(names), sums.get("a"), state, thing.size, lists, order


async def flow_mutates_in_run_and_compensation(w):
    found = set()
    log = []
    w.run("find", lambda: found.add(1))  # ! a step changes the variable 'found'
    w.on_failure(lambda: log.append(1))  # ! a compensation changes the variable 'log'
    if found:
        await w.step(use, log)


async def pause(w):
    await w.sleep(1)


@posthorn.workflow("part")
async def part(w): ...


async def flow_forgets_await(context):
    async def inner(): ...

    w = context
    w.sleep(1)  # ! drops the result of `w.sleep()`
    w.sleep_until(w.now())  # ! `w.sleep_until()`
    context.signal(go)  # ! `context.signal()`
    w.update(go)  # ! `w.update()`
    w.condition(lambda: True)  # ! `w.condition()`
    w.any(w.signal(go), w.sleep(1))  # ! `w.any()`
    asyncio.sleep(1)  # ! `asyncio.sleep()`
    pause(w)  # ! `pause()`
    inner()  # ! `inner()`
    part(w)  # ! `part()`


def outer_step():
    asyncio.sleep(1)  # ! `asyncio.sleep()`


async def flow_has_steps_that_forget_await(w):
    async def inner_step():
        asyncio.sleep(1)  # ! `asyncio.sleep()`

    await w.step(inner_step)
    await w.step(outer_step)


async def flow_tests_a_wait(w):
    if w.signal(go, timeout=1):  # ! as a truth value
        pass
    while not w.with_options(attempts=1).step(use):  # ! `step()` as a truth value
        pass
    if (answer := w.call("a/1", "b")) and pause(w):  # ! `w.call()` # ! `pause()`
        pass
    use([one for one in "ab" if w.activity(one, "b")])  # ! `w.activity()`
    return 1 if w.condition(use) else 2  # ! `w.condition()`


async def flow_is_random(w, items):
    import random as dice
    from secrets import token_hex

    await w.step(use, random.random())  # ! `w.random()`
    await w.step(use, dice.choice(items))  # ! `dice.choice()`
    await w.step(use, f"order-{uuid.uuid4()}")  # ! `w.uuid()`
    await w.step(use, u().hex)  # ! `u()`
    await w.step(use, token_hex(8))  # ! in a step
    await w.step(use, secrets.choice(items))  # ! `secrets.choice()`
    await w.step(use, os.urandom(4))  # ! `os.urandom()`
    await w.step(use, shared_dice.randint(1, 6))  # ! `shared_dice.randint()`
    await w.step(use, random.SystemRandom().random())  # ! `random()`
    own = random.Random()
    await asyncio.sleep(own.uniform(1, 2))  # ! `own.uniform()`
    shuffle(items)  # ! `shuffle()`
    key = str(u())  # ! `u()`
    await w.with_options(name="hold").step(lambda: use(key))


async def flow_reads_the_clock(w, order):
    deadline = time.time() + 5  # ! `w.now()`
    while time.monotonic() < deadline:  # ! `time.monotonic()`
        await w.sleep(1)
    if date.today().weekday() == 6:  # ! `date.today()`
        await w.sleep(1)
    await w.sleep_until(dates.datetime.now(dates.UTC))  # ! `dates.datetime.now()`
    order.paid = now()  # ! `now()`
    stamps = []
    stamps.append(time.strftime("%H"))  # ! `time.strftime()`
    w.publish("a", "b", [order, stamps])
    return datetime.utcnow()  # ! `datetime.utcnow()`


def new_id(w):
    return u()  # ! `u()`


async def hold(label, *, context, key):
    context.sleep(1)  # ! `context.sleep()`
    await context.step(use, key)


async def retried(w, function):
    return await w.step(function)


def traced(function):
    @functools.wraps(function)
    async def wrapper(*args, **kwargs):
        return await function(*args, **kwargs)

    return wrapper


def without_wraps(function):
    async def wrapper(w):
        return await function(w)

    return wrapper


@traced
async def traced_helper(w):
    w.sleep(2)  # ! `w.sleep()`


@traced
async def flow_has_helpers(w):
    total = 0

    def add():
        nonlocal total
        total += 1  # ! 'total'

    await hold("a", context=w, key=new_id(w))
    await retried(w, add)
    await traced_helper(w)
    return total


@without_wraps
async def flow_is_hidden(w):
    w.sleep(3)  # ! `w.sleep()`


class Saga:
    def __init__(self, name, w):
        self._w = w

    async def run(self):
        self._w.sleep(1)  # ! `self._w.sleep()`
        self.finish()  # ! `self.finish()`

    async def finish(self):
        await self._w.step(use, time.time())  # ! `time.time()`

    @staticmethod
    async def static(w):
        w.sleep(4)  # ! `w.sleep()`


@dataclass
class Record:
    w: object

    async def run(self):
        self.w.signal(go)  # ! `self.w.signal()`


class Service:
    async def run(self, w):
        w.sleep(5)  # ! `w.sleep()`


service = Service()


async def flow_has_methods(w):
    saga = Saga("a", w)
    await saga.run()
    await Saga.static(w)
    await Record(w=w).run()
    await service.run(w)


async def flow_has_handlers(w):
    async def on_bid(bid):
        return u()  # ! `u()`

    def on_cancel(reason):
        w.sleep(1)  # ! `w.sleep()`

    w.on_update(go, on_bid)
    w.on_cancel(on_cancel)
    await w.condition(lambda: time.time() > 5)  # ! `time.time()`


async def flow_undoes_with_its_result(w):
    receipt: str = await w.with_options(undo=lambda: use(receipt)).step(use)  # ! step_result


async def flow_undoes_in_a_loop(w):
    def refund():
        use(receipt)  # ! 'receipt'

    receipt = None
    for _ in range(2):
        receipt = await w.with_options(undo=lambda: refund()).step(use)


async def flow_compensates_the_round_before(w, seats):
    receipt = None
    numbers = []
    for seat in seats:
        w.on_failure(lambda: use(receipt))  # ! 'receipt'
        w.on_failure(lambda: use(numbers))  # ! 'numbers'
        receipt = await w.step(use, seat)
        numbers.append(receipt)


async def flow_fills_later(w):
    def release():
        use(seats)  # ! 'seats'
        if is_charged:  # ! 'is_charged'
            use()

    seats = []
    is_charged = False
    w.on_failure(release)
    try:
        seats.append(await w.step(use))
    finally:
        is_charged = True


async def flow_registers_at_the_end_of_a_round(w, seats):
    for seat in seats:
        await w.step(use, seat)
        w.with_options(name="free").on_failure(lambda: use(seat))  # ! the loop's variable 'seat'
