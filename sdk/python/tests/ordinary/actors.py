"""Handlers of actors."""

import asyncio
import contextvars
import secrets
from collections import Counter, deque
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

import posthorn

from .scenario import arequest, effects, scenario


@dataclass
class Item:
    name: str
    count: int = 0


@posthorn.actor("cart")
class Cart:
    lines = posthorn.Map[Item]()

    def put(self, sku: str) -> None:
        if sku not in self.lines:
            self.lines[sku] = Item(sku)
        self.lines[sku].count += 1

    def remove_one_of_each(self) -> None:
        for sku, line in self.lines.items():
            line.count -= 1
            if line.count == 0:
                del self.lines[sku]

    @posthorn.query
    def contents(self) -> dict[str, int]:
        return {sku: line.count for sku, line in self.lines.items()}


@scenario(Cart)
def a_map_is_read_changed_and_scanned(node):
    for sku in ("mug", "mug", "mug", "pen"):
        node.call(Cart.put, "1", sku)
    node.restart()
    node.call(Cart.remove_one_of_each, "1")
    assert node.query(Cart.contents, "1") == {"mug": 2}


@posthorn.actor("league")
class League:
    best: Item | None = None
    players = posthorn.Map[Item]()

    async def score(self, names: list[str]) -> Item | None:
        players = await asyncio.gather(*(self.players.aget(name, Item(name)) for name in names))
        for place, player in enumerate(players):
            player.count += len(players) - place
            self.players[player.name] = player
            if self.best is None or player.count > self.best.count:
                self.best = player
        return self.best


@scenario(League)
def parallel_reads_of_a_map_with_the_best_entry_in_the_state(node):
    node.call(League.score, "1", ["ann", "bob", "cy"])
    node.restart()
    assert node.call(League.score, "1", ["bob", "ann"]) == Item("bob", 4)


background: set[asyncio.Task[None]] = set()


async def audit(text: str) -> None:
    await asyncio.sleep(0)
    effects.append(text)


@posthorn.actor("views")
class Views:
    pages: Counter[str] = Counter()

    async def hit(self, page: str) -> int:
        self.pages[page] += 1
        task = asyncio.create_task(audit(f"hit {page}"), context=contextvars.Context())
        background.add(task)
        task.add_done_callback(background.discard)
        return self.pages.total()


@scenario(Views)
def a_handler_logs_in_the_background_at_best_effort(node):
    node.call(Views.hit, "1", "home")
    node.restart()
    assert node.call(Views.hit, "1", "help") == 2
    assert effects == ["hit home", "hit help"]


@posthorn.actor("session")
class Session:
    token: bytes = b""
    seen: datetime | None = None

    def touch(self) -> bytes:
        turn = posthorn.turn()
        self.token = self.token or secrets.token_bytes(8)
        self.seen = turn.now
        turn.remind("idle", posthorn.message(Session.expire), after=timedelta(minutes=30))
        return self.token

    def expire(self) -> None:
        posthorn.turn().forget()

    @posthorn.query
    def year(self) -> int | None:
        return self.seen and self.seen.year


@scenario(Session)
def a_reminder_ends_a_session(node):
    token = node.call(Session.touch, "1")
    node.restart()
    assert (node.call(Session.touch, "1"), node.query(Session.year, "1")) == (token, 2030)
    node.advance(timedelta(minutes=31))
    assert node.query(Session.year, "1") is None


@posthorn.actor("limiter")
class Limiter:
    times: deque[datetime] = deque()

    def allow(self) -> bool:
        now = posthorn.turn().now
        while self.times and self.times[0] <= now - timedelta(minutes=1):
            self.times.popleft()
        if is_allowed := len(self.times) < 2:
            self.times.append(now)
        return is_allowed


@scenario(Limiter)
def a_rate_limiter_keeps_a_window_of_times(node):
    assert [node.call(Limiter.allow, "1") for _ in range(2)] == [True, True]
    node.restart()
    assert not node.call(Limiter.allow, "1")
    node.advance(60)
    assert node.call(Limiter.allow, "1")


@posthorn.actor("lock")
class Lock:
    is_held: bool = False
    waiting: list[str] = []

    def acquire(self) -> str:
        if self.is_held:
            self.waiting.append(posthorn.turn().defer())
            return posthorn.LATER
        self.is_held = True
        return "at once"

    def release(self) -> None:
        if self.waiting:
            posthorn.turn().reply(self.waiting.pop(0), "after a wait")
        else:
            self.is_held = False


@posthorn.workflow("exclusive")
async def exclusive(w: posthorn.WorkflowContext) -> str:
    how = await w.call(Lock.acquire, "db")
    try:
        await w.sleep(60)
        return how
    finally:
        w.send(Lock.release, "db")


@scenario(Lock, exclusive)
def a_lock_replies_later(node):
    runs = [node.start(exclusive, "1"), node.start(exclusive, "2")]
    node.restart()
    assert [run.result() for run in runs] == ["at once", "after a wait"]


@dataclass(frozen=True)
class Entry:
    amount: Decimal
    at: datetime


@posthorn.actor("wallet")
class Wallet:
    entries: list[Entry] = []
    last: Entry | None = None

    @property
    def _balance(self) -> Decimal:
        return sum((entry.amount for entry in self.entries), Decimal(0))

    def change(self, amount: Decimal) -> Decimal:
        self._book(Entry(amount.quantize(Decimal("0.01")), datetime.now(UTC)))
        return self._balance

    def _book(self, entry: Entry) -> None:
        self.entries.append(entry)
        self.last = entry
        if self._balance < 0:
            raise posthorn.Reject("not enough money")


@scenario(Wallet)
def a_helper_changes_a_state_that_has_decimals_and_dates(node):
    node.call(Wallet.change, "1", Decimal("10.1"))
    node.restart()
    with pytest.raises(posthorn.RejectedError, match="not enough"):
        node.call(Wallet.change, "1", Decimal(-11))
    assert str(node.call(Wallet.change, "1", Decimal("-0.2"))) == "9.90"


@posthorn.actor("rates")
class Rates:
    known: dict[str, str] = {}

    async def look_up(self, codes: list[str]) -> list[str]:
        key = await posthorn.turn().akey()
        async with asyncio.TaskGroup() as group:
            missing = [code for code in codes if code not in self.known]
            tasks = {code: group.create_task(arequest(f"{code} {len(key)}")) for code in missing}
        self.known |= {code: task.result() for code, task in tasks.items()}
        return [self.known[code] for code in codes]


@scenario(Rates)
def a_cache_fetches_what_it_lacks(node):
    node.call(Rates.look_up, "1", ["eur", "yen"])
    node.restart()
    assert node.call(Rates.look_up, "1", ["yen", "usd"]) == ["yen 32", "usd 32"]
    assert len(effects) == 3


@posthorn.actor("meter")
class Meter:
    batch: list[float] = []

    @posthorn.subscribe("amq.topic", "reading.{id}")
    def record(self, value: float) -> None:
        if not self.batch:
            posthorn.turn().remind("flush", posthorn.message(Meter.flush), after=10)
        self.batch.append(value)

    def flush(self) -> None:
        turn = posthorn.turn()
        turn.publish("amq.topic", "batch", {"values": self.batch, "at": turn.now})
        self.batch.clear()

    @posthorn.query
    def pending(self) -> int:
        return len(self.batch)


@scenario(Meter)
def a_subscription_fills_a_batch_which_is_published_and_then_emptied(node):
    batches = node.listen("amq.topic", "batch")
    for value in (4, 2.5):
        node.publish("amq.topic", "reading.1", {"value": value})
    node.restart()
    node.advance(11)
    assert [message.body["values"] for message in node.take(batches)] == [[4, 2.5]]


@posthorn.actor("survey")
class Survey:
    asked: dict[str, str] = {}
    counts: dict[str, int | None] = {}

    def begin(self, ids: list[str]) -> None:
        for id in ids:
            self.asked[posthorn.turn().ask(posthorn.message(Meter.pending), id, timeout=5, on_reply=self.got)] = id

    @posthorn.on_reply
    def got(self, answer: posthorn.Answer[int]) -> None:
        self.counts[self.asked.pop(answer.id)] = answer.value


@scenario(Survey, Meter)
def an_actor_asks_several_others_and_gathers_their_replies(node):
    node.call(Meter.record, "a", 1)
    node.call(Survey.begin, "1", ["a", "b"])
    node.restart()
    assert node.state(Survey, "1") == Survey(counts={"a": 1, "b": 0})
