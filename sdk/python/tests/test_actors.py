"""Actors on the test node."""

import asyncio
import functools
import random
from datetime import date, timedelta

import pytest

import posthorn
from posthorn import message, turn


@posthorn.actor("stock")
class Stock:
    count: int = 0
    days: list[date] = []

    @posthorn.subscribe("amq.topic", "delivered.{id}")
    def add(self, count: int = 1) -> int:
        self.count += count
        self.days.append(turn().now.date())
        turn().publish("amq.topic", f"stock.{turn().id}", [self.count, turn().envelope.routing_key], type="changed")
        if self.count < 0:
            raise posthorn.Reject("sold out")
        return self.count

    @posthorn.query
    @posthorn.named("Left")
    async def left(self) -> int:
        return self.count

    @posthorn.index
    def level(self) -> str | None:
        return "some" if self.count else None


def test_a_turn_is_committed_as_a_whole_or_leaves_no_trace(posthorn_node):
    node = posthorn_node([Stock])
    queue = node.listen("amq.topic", "stock.*")
    node.publish("amq.topic", "delivered.lamp", {"count": 2, "newer": True})
    with pytest.raises(posthorn.RejectedError, match="sold out"):
        node.call(Stock.add, "lamp", -3)
    with pytest.raises(posthorn.RejectedError, match="invalid message: count: expected an integer"):
        node.call("stock/lamp", "add", {"count": "many"})
    assert [(one.type, one.body) for one in node.take(queue)] == [("changed", [2, "delivered.lamp"])]
    node.crash()
    assert (node.call(Stock.add, "desk", 0), node.call("stock/lamp", "Left")) == (0, 2)
    assert node.state(Stock, "desk") == Stock(days=[node.now.date()])
    assert list(node.find(Stock, index=Stock.level, value="some")) == ["lamp"]


def test_a_failing_turn_is_retried_with_the_same_key_and_then_dead_lettered(posthorn_node, caplog):
    seen = []

    @posthorn.actor("a", attempts=3)
    class Misspelling:
        count: int = 0

        def go(self):
            seen.append((turn().attempts, turn().key()))
            self.cuont = 1

        @posthorn.query
        def write(self):
            turn().forget()

    node = posthorn_node([Misspelling])
    node.send(Misspelling.go, "1")
    node.advance(5)
    (letter,) = node.dead_letters(Misspelling)
    assert seen == [(attempt, seen[0][1]) for attempt in range(3)]
    assert "self.cuont would be lost" in letter.headers["x-last-death-text"]
    assert "a/1: 'go' failed" in caplog.text
    with pytest.raises(posthorn.RejectedError, match="a query can only read"):
        node.call(Misspelling.write, "1")


def test_a_timeout_cancels_an_async_handler(posthorn_node):
    aborted = []

    @posthorn.actor("slow", timeout=timedelta(seconds=2))
    class Slow:
        async def go(self) -> int:
            try:
                await node.aio.sleep(1 if turn().attempts else 60)
            except asyncio.CancelledError:
                aborted.append(turn().is_aborted)
                raise
            return turn().attempts

    node = posthorn_node([Slow])
    assert (node.call(Slow.go, "1"), aborted) == (1, [True])


@posthorn.actor("relay")
class Relay:
    is_open: bool = False
    caller: str = ""
    answers: dict[str, str] = {}

    def wait(self) -> list[str]:
        if self.is_open:
            self.caller = turn().defer()
            turn().remind("soon", message(Relay.reminded), at=turn().now + timedelta(seconds=1))
        else:
            turn().stash()
        return posthorn.LATER

    def open(self) -> None:
        self.is_open = True
        turn().unstash()

    def refuse(self) -> None:
        turn().reply_error(self.caller, "closed")

    def reminded(self) -> None:
        turn().timer("tick", message(Relay.ticked), every=1)

    async def ticked(self) -> None:
        turn().cancel_timer("tick")
        for request in (message(Stock.add, 3), message(Stock.add, -9), message(Relay.wait)):
            self.answers[turn().ask(request, f"for-{turn().id}", timeout=5, on_reply=self._got)] = ""

    @posthorn.on_reply
    def _got(self, answer: posthorn.Answer[int]) -> None:
        self.answers[answer.id] = repr(answer.error or answer.result())
        if all(self.answers.values()):
            turn().reply(self.caller, list(self.answers.values()))
            turn().forget()


def test_a_stashed_call_goes_through_a_reminder_a_timer_and_asks_to_its_later_reply(posthorn_node):
    node = posthorn_node([Relay, Stock])
    served, refused = (node.submit(node.call, Relay.wait, id) for id in "ab")
    node.advance(1)
    for id in "ab":
        node.call(Relay.open, id)
    node.call(Relay.refuse, "b")
    assert served.result() == ["3", "RejectedError('sold out')", "CallTimeoutError('no reply came in time')"]
    assert node.state(Relay, "a") is None
    with pytest.raises(posthorn.RejectedError, match="closed"):
        refused.result()


@pytest.mark.parametrize("when", [{"every": timedelta(hours=1)}, {"cron": "30 * * * *"}])
def test_a_reminder_repeats_across_a_crash_until_it_is_cancelled(posthorn_node, when):
    @posthorn.actor("refill")
    class Refill(Stock):
        def begin(self):
            turn().remind("hourly", message(Refill.add, count=10), **when)

        def end(self):
            turn().cancel_reminder("hourly")

    node = posthorn_node([Refill, Stock])
    node.call(Refill.begin, "a")
    node.crash()
    node.advance(timedelta(minutes=130))
    node.call(Refill.end, "a")
    node.advance(timedelta(hours=2))
    assert (node.call(Refill.left, "a"), node.call(Stock.left, "a")) == (20, 0)


@pytest.mark.parametrize("when", [{"every": timedelta(hours=1)}, {"cron": "0 * * * *"}])
def test_the_periods_without_a_worker_give_one_turn(posthorn_node, when):
    @posthorn.actor("refill")
    class Refill(Stock):
        def begin(self):
            turn().remind("hourly", message(Refill.add, count=10), **when)

    node = posthorn_node([Refill])
    node.call(Refill.begin, "a")
    node.kill_worker(down_for=timedelta(minutes=330))
    node.advance(timedelta(minutes=340))
    assert node.call(Refill.left, "a") == 10
    node.advance(timedelta(hours=1))
    assert node.call(Refill.left, "a") == 20


def test_a_turn_sends_to_actors_queues_and_runs(posthorn_node):
    more = posthorn.Signal("more", int)

    @posthorn.workflow("sum")
    async def total(w, first: int) -> int:
        return first + await w.signal(more)

    def traced(function):
        return functools.wraps(function)(lambda *args: function(*args))

    @posthorn.actor("sender")
    class Sender:
        @traced
        async def go(self):
            turn().send(Stock.add, "lamp", count=4)
            turn().send("audit", "sent", {"by": turn().name})
            turn().send(total, "7", first=1)
            turn().send("sum/7", more, 2)

    node = posthorn_node([Sender, Stock, total], queues=["audit"])
    node.call(Sender.go, "a")
    assert (node.call(Stock.left, "lamp"), node.run(total, "7").result()) == (4, 3)
    assert [one.body for one in node.take("audit")] == [{"by": "sender/a"}]


def test_a_map_agrees_with_a_dict_through_random_writes_reads_and_pages(posthorn_node):
    chance, model = random.Random(1), {}
    keys = ["a", "aa", "b", "c", "é", "\uff5e", "😀", "😁"]

    @posthorn.actor("table", attempts=1)
    class Table:
        rows = posthorn.Map["date"]()

        def go(self):
            for _ in range(5):
                choice, (key, other), count = chance.randrange(20), chance.choices(keys, k=2), chance.randint(1, 4)
                for table in (self.rows, model):
                    table[key] = date(2030, 1, count)
                    if choice == 0:
                        table.clear()
                    elif choice < 7:
                        del table[key]
                page = sorted(entry for entry in model.items() if entry[0] > other)[:count]
                assert list(self.rows.page(after=other, count=count).items()) == page
                assert (self.rows.get(other), key in self.rows) == (model.get(other), key in model)
            assert {key: self.rows[key] for key in self.rows} == model

    node = posthorn_node([Table])
    for _ in range(15):
        node.call(Table.go, "a")


def test_a_map_serves_many_reads_at_once_and_all_its_pages(posthorn_node):
    @posthorn.actor("table", attempts=1)
    class Table:
        rows = posthorn.Map[int]()

        async def fill(self):
            for number in range(300):
                self.rows[str(number)] = number

        async def all(self):
            return await asyncio.gather(*(self.rows.aget(str(number), -1) for number in range(301)))

        @posthorn.query
        async def sums(self):
            return sum([number async for _, number in self.rows.aitems()])

    node = posthorn_node([Table])
    node.call(Table.fill, "a")
    assert (node.call(Table.all, "a"), node.call(Table.sums, "a")) == ([*range(300), -1], sum(range(300)))


def test_a_deploy_migrates_a_state_keeps_its_unknown_fields_and_builds_an_index(posthorn_node):
    migrations = {1: lambda old: old | {"count": old["count"] * 12}, 2: lambda old: {"pieces": old.pop("count"), **old}}

    @posthorn.actor("stock", version=2, migrations=migrations)
    class Pieces:
        pieces: int = 0
        unit: str = "piece"

        def touch(self): ...

        @posthorn.index
        def size(self):
            return str(self.pieces)

    @posthorn.actor("stock", version=3, attempts=1)
    class Unmigrated(Pieces):
        pass

    node = posthorn_node([Stock])
    for id in "ab":
        node.call(Stock.add, id)
    node.deploy([Pieces])
    node.call(Pieces.touch, "a")
    node.advance(60)
    assert node.stored_state("stock/a") == {"pieces": 12, "unit": "piece", "days": [node.now.date().isoformat()]}
    assert list(node.find(Pieces, index=Pieces.size, value="12")) == ["a", "b"]
    node.deploy([Unmigrated])
    with pytest.raises(posthorn.RejectedError, match="add a migration to version 3"):
        node.call(Unmigrated.touch, "a")


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ({"__annotations__": {"count": int}}, "needs a default"),
        ({"__annotations__": {"count": int}, "count": "0"}, "invalid state: count"),
        ({"__annotations__": {"count": int}, "count": lambda self: 0}, "both a field and a method"),
        ({"__init__": lambda self: None}, "__init__"),
        ({"seen": []}, "all actors would share"),
        ({"rows": posthorn.Map[complex]()}, "complex has no form"),
        ({"go": lambda self, **fields: 0}, "take the whole message"),
        ({"go": lambda self: 0, "other": posthorn.named("go")(lambda self: 0)}, "two methods"),
        ({"go": posthorn.subscribe(topic="t")(posthorn.query(lambda self: 0))}, "cannot have a subscription"),
        ({"go": posthorn.on_reply(lambda self: 0)}, "must have one parameter"),
    ],
)
def test_a_mistake_in_a_class_is_found_before_the_worker_connects(members, text):
    with pytest.raises(TypeError, match=text):
        posthorn.Worker("s", [posthorn.actor("a")(type("A", (), members))])


def test_unknown_options_and_kinds_without_code_are_refused():
    with pytest.raises(TypeError, match="no option 'atempts'"):
        posthorn.actor("a", atempts=1)
    with pytest.raises(TypeError, match="no option 'relase'"):
        posthorn.Worker("s", [Stock], relase="1")
    with pytest.raises(TypeError, match="cannot be served"):
        posthorn.Worker("s", [posthorn.remote_actor("a")(type("A", (), {}))])
    with pytest.raises(TypeError, match="lack its decorator"):
        posthorn.Worker("s", [type("A", (Stock,), {})])
