"""The replay check finds a step that changes an ordinary object of its workflow, and leaves clients alone."""

import asyncio
import io
import sqlite3
from dataclasses import dataclass
from functools import cached_property
from types import SimpleNamespace
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import line_of


class Line:
    __slots__ = ("cents",)

    def __init__(self, cents: int = 0) -> None:
        self.cents = cents


class Cart:
    def __init__(self) -> None:
        self.total = 0
        self.log = io.StringIO()
        self._lines: list[Line] = []

    def add(self, cents: int = 5) -> None:
        self.total += cents

    def add_line(self) -> None:
        self._lines.append(Line(5))

    def charge(self) -> int:
        return self.total

    @property
    def count(self) -> int:
        return len(self._lines)


@dataclass
class Order:
    cart: Cart


def add_to(basket: Cart) -> None:
    basket.total += 5


def total_of(basket: Cart) -> int:
    return basket.total


def price(line: Line) -> None:
    line.cents = 5


async def by_method(w: WorkflowContext) -> int:
    cart = Cart()
    await w.step(cart.add)  # by_method
    return cart.total


async def by_argument(w: WorkflowContext) -> int:
    cart = Cart()
    await w.step(add_to, cart)  # by_argument
    return total_of(cart)


async def by_closure(w: WorkflowContext) -> object:
    def tool() -> None:
        state.receipt = "ch_1"

    state = SimpleNamespace()
    await w.step(tool)  # by_closure
    return vars(state)


async def for_property(w: WorkflowContext) -> int:
    cart = Cart()
    await w.step(cart.add_line)  # for_property
    return cart.count


async def for_later_step(w: WorkflowContext) -> int:
    cart = Cart()
    await w.step(cart.add)  # for_later_step
    return await w.step(cart.charge)


async def for_later_lambda(w: WorkflowContext) -> int:
    cart = Cart()
    await w.step(cart.add)  # for_later_lambda
    return await w.with_options(name="charge").step(lambda: total_of(cart))


async def in_list(w: WorkflowContext) -> int:
    lines = [Line()]
    await w.step(price, lines[0])  # in_list
    return sum(line.cents for line in lines)


async def in_dataclass(w: WorkflowContext) -> int:
    order = Order(Cart())
    await w.with_options(name="add").step(lambda: order.cart.add())  # in_dataclass
    return order.cart.total


async def in_task(w: WorkflowContext) -> int:
    async def fill(basket: Cart) -> None:
        await w.step(basket.add)  # in_task

    cart = Cart()
    await asyncio.gather(fill(cart))
    return cart.total


async def appended(w: WorkflowContext) -> int:
    lines: list[Line] = []
    await w.with_options(name="add").step(lambda: lines.append(Line()))  # appended
    return len(lines)


@pytest.mark.parametrize(
    ("code", "changed"),
    [
        (by_method, "the attribute 'total' of an object of the class Cart"),
        (by_argument, "the attribute 'total'"),
        (by_closure, "the attribute 'receipt'"),
        (for_property, "the attribute '_lines'"),
        (for_later_step, "the attribute 'total'"),
        (for_later_lambda, "the attribute 'total'"),
        (in_list, "the attribute 'cents'"),
        (in_dataclass, "the attribute 'total'"),
        (in_task, "the attribute 'total'"),
        (appended, "the variable 'lines'"),
    ],
)
def test_a_change_that_the_workflow_depends_on_is_reported(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, code: Any, changed: str
) -> None:
    lenient, strict = (scripted_run(code, strict=is_strict) for is_strict in (False, True))
    assert lenient.one(do="step", step=1, previous=lenient.start()["grant"])["verdict"] == "done"
    (warning,) = caplog.messages
    result = strict.one(do="step", step=1, previous=strict.start()["grant"])
    assert (result["verdict"], result["started"], f"flow: {result['reason']}") == ("stopped", True, warning)
    assert f"a step changes {changed}" in warning and warning.endswith(line_of(__file__, code.__name__))


def test_the_run_stays_stopped_until_its_code_is_corrected(posthorn_node: Any) -> None:
    async def corrected(w: WorkflowContext) -> int:
        cart = Cart()
        await w.step(Cart().add)
        cart.add()
        return cart.total

    flow = posthorn.workflow("flow")(by_method)
    node = posthorn_node([flow], strict=True)
    run = node.start(flow, "1")
    for _ in range(2):
        node.advance(100)
        assert run.describe().state == "stopped"
        node.deploy([flow])
    node.deploy([posthorn.workflow("flow")(corrected)])
    assert run.result() == 5


class Api:
    """All its attributes are plain data."""

    def __init__(self) -> None:
        self.url = "shop"
        self.token: str | None = None
        self.calls = 0
        self.cache: dict[str, str] = {}
        self.paths: list[str] = []

    @cached_property
    def region(self) -> str:
        return "eu"

    def get(self, path: str) -> str:
        self._prepare(path)
        if path not in self.cache:
            self.cache[path] = f"{self.token} {self.region}"
        return self.cache[path]

    def post(self, path: str) -> str:
        self._prepare(path)
        self.cache.pop(path, None)
        return self._header()

    def _prepare(self, path: str) -> None:
        self.token = self.token or "secret"
        self.calls += 1
        self.paths.append(path)

    def _header(self) -> str:
        return f"{self.token} {self.calls}"


class Database:
    connection: sqlite3.Connection | None = None

    def ping(self) -> None:
        self.connection = sqlite3.connect(":memory:")
        self.connection.close()


@dataclass
class Payment:
    token: str


@dataclass
class Clients:
    api: Api


def pay(api: Api, payment: Payment) -> str:
    return api.url + payment.token


shared_cart = Cart()


async def with_client(w: WorkflowContext) -> object:
    api, payment = Api(), Payment("tok")
    await w.step(api.get, "a")
    await w.with_options(name="post").step(lambda: api.post("a"))
    await w.step(pay, api, payment)
    return [api.url, api.region, payment.token]


async def with_held_client(w: WorkflowContext) -> object:
    clients, payment = Clients(Api()), Payment("tok")
    await w.step(clients.api.get, "a")
    await w.step(clients.api.post, "a")
    return [clients.api.url, payment.token]


async def with_listed_client(w: WorkflowContext) -> object:
    clients, payment = [Api()], Payment("tok")
    for api in clients:
        await w.step(api.get, "a")
    return payment.token


async def with_connection(w: WorkflowContext) -> object:
    database = Database()
    await w.step(database.ping)
    return isinstance(database.connection, int)


async def with_object_of_library(w: WorkflowContext) -> object:
    cart = Cart()
    await w.with_options(name="log").step(lambda: cart.log.write("x"))
    return cart.log.closed


async def with_object_of_program(w: WorkflowContext) -> object:
    cart, order = shared_cart, Order(shared_cart)
    await w.step(cart.add)
    await w.with_options(name="add").step(lambda: order.cart.add())
    return cart.total >= 0


@pytest.mark.parametrize(
    "code",
    [
        with_client,
        with_held_client,
        with_listed_client,
        with_connection,
        with_object_of_library,
        with_object_of_program,
    ],
)
def test_a_client_or_an_object_of_the_program_may_change(posthorn_node: Any, code: Any) -> None:
    flow = posthorn.workflow("flow")(code)
    node = posthorn_node([flow], strict=True)
    run = node.start(flow, "1")
    node.advance(1)
    assert (node.problems(), run.describe().state) == ([], "completed")
