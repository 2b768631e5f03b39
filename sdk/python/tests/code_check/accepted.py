"""Each function whose name begins with `flow_` is a right workflow that resembles a wrong one."""
# ruff: noqa

import asyncio
import functools
import logging
import random
import time
import uuid
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime

import posthorn

go = posthorn.Signal("go")
logger = logging.getLogger("accepted")
cache, durations = {}, []


def use(*values): ...


class Client:
    def add(self, value): ...
    def sleep(self, seconds): ...
    def random(self): ...


class Lazy:
    def __getattribute__(self, name):
        raise AssertionError("the check must run no code of the program")


lazy = Lazy()


@dataclass
class Cart:
    total: int = 0
    note: str = ""

    def update(self): ...


async def flow_steps_keep_their_own_variables(w):
    total = 0
    connection = None
    tries = 0

    def own():
        total = 1
        items = []
        items.append(total)

        def inner():
            nonlocal total
            total += 1

        inner()
        return items, total

    def connect():
        nonlocal connection, tries
        tries += 1
        connection = connection or Client()
        return connection

    await w.step(own)
    await w.with_options(name="a").step(lambda: connect().add(1))
    await w.with_options(name="b").step(lambda: connect().add(2))
    w.logger.info("it took %d tries", tries)
    return total


async def flow_steps_change_what_the_workflow_does_not_read(w, order):
    known = cache
    client = Client()
    cart = Cart()
    data = {"a": 1}
    await w.step(use, order)

    def work():
        global durations
        durations = []
        known["a"] = 1
        client.add(1)
        client.token = "t"
        cart.note = "n"
        cart.update()
        data["b"] = 2
        order.note = "n"

    await w.step(work)
    await w.step(use, known, client, cart.total, data["a"], data.get("a"))


async def flow_assigns_the_result_again(w):
    total = 0

    def price():
        nonlocal total
        total = 5
        return total

    total = await w.step(price)
    return total


async def flow_handlers_and_branches_change_variables(w):
    approvals = []
    count = 0

    def on_go():
        nonlocal count
        count += 1

    async def branch(name):
        approvals.append(await w.step(use, name))

    w.on_signal(go, on_go)
    w.on_signal(go, approvals.append)
    await asyncio.gather(branch("a"), branch("b"))
    await w.condition(lambda: count > 1)
    return approvals


async def flow_keeps_its_waits(w, known):
    deadline = w.sleep(1)
    waits = [w.signal(go)]
    waits.append(w.sleep(1))
    w.sleep(1).cancel()
    w.step(use)
    w.with_options(detached=True).child(use, None)
    w.send("a/1", "b")
    asyncio.create_task(asyncio.sleep(1))
    w.on_cancel(lambda reason: w.sleep(1))
    if await w.signal(go, timeout=1) and deadline is not None:
        await (known or w.sleep(1))
    await (w.sleep(1) if known else w.signal(go))
    while await w.any(offer := w.signal(go), deadline) is offer:
        pass


async def flow_has_other_things_of_the_same_names(context, time):
    w = Client()
    random = Client()
    w.sleep(1)
    uuid4 = context.uuid
    lazy.random()
    use(lazy, lazy(context))
    await context.step(use, random.random(), time.time(), uuid4(), [uuid.uuid4() for uuid in time])
    await context.step(use, [context.sleep(1) for context in time], lambda datetime: datetime.now())


async def flow_is_random_in_steps(w):
    def token():
        return uuid.uuid4(), time.time()

    await w.step(token)
    await w.step(uuid.uuid4)
    await w.with_options(name="dice", undo=lambda: use(time.time())).step(lambda: random.random())
    w.on_failure(token)
    return w.run("now", lambda: datetime.now()), w.run("id", uuid.uuid4)


async def flow_has_seeds(w, items):
    dice = random.Random(w.random())
    dice.shuffle(items)
    later = random.Random()
    later.seed(w.id)
    return (
        dice.random(),
        later.random(),
        uuid.uuid5(uuid.NAMESPACE_DNS, w.id),
        time.gmtime(0),
        time.strftime("%H", items),
    )


@contextmanager
def timed(w, name):
    started = time.perf_counter()
    yield
    durations.append(time.perf_counter() - started)


async def finish(w, started):
    await w.step(use)
    logger.info("took %s", time.time() - started)


async def flow_logs_the_clock(w):
    def elapsed():
        return time.time() - started

    started = time.time()
    with timed(w, "a"):
        await w.step(use)
    took = round(elapsed(), 2)
    if took > 5:
        text = f"slow at {datetime.now()}"
        w.logger.warning(text)
    if not w.is_replaying and random.random() < 0.1:
        print(took, uuid.uuid4())
    await finish(w, started)


def clock(w):
    return datetime.now() if w is None else w.now()


def stamp(w, now=None):
    return now or datetime.now()


def as_step(function):
    @functools.wraps(function)
    def wrapper(w, *args):
        return w.step(function, *args)

    return wrapper


@as_step
async def mail(address):
    address.sleep(1)
    return uuid.uuid4()


async def countdown(w, number, then):
    if number:
        await countdown(w, number - 1, lambda: then())


class Tree:
    def __init__(self, w):
        self.w = w
        self.child = Tree(w)

    def work(self):
        return time.time()

    async def run(self):
        return await self.w.step(self.work)


async def flow_has_helpers(w):
    mail(w, "a")
    await countdown(w, 3, use)
    return clock(w), stamp(w, w.now()), await Tree(w).run()


async def flow_compensates_with_known_values(w, seats):
    count = 1
    w.on_failure(lambda: use(count, early, receipt))
    early = 2
    receipt = None
    await w.step(use)
    count = 2
    ticket = await w.step(use)
    w.on_failure(lambda: use(ticket))
    tool = w.with_options(undo=lambda: use(key))
    key = await w.step(use)
    await tool.step(use)
    filled = []
    use(filled)
    w.on_failure(lambda: use(filled))
    filled.append(await w.step(use))


async def flow_compensates_in_loops(w, seats):
    previous = None
    for seat in seats:
        await w.with_options(undo=lambda: use(seat, previous)).step(use)
        previous = seat
    for one in seats:
        w.on_failure(lambda: use(one))
    for other in seats:
        booking = await w.step(use)
        w.on_failure(lambda other=other: use(other, booking))


async def flow_compensates_in_one_branch(w, is_free):
    receipt = None
    if is_free:
        w.on_failure(lambda: use(receipt))
    else:
        receipt = await w.step(use)
