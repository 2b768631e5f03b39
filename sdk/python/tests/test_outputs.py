"""Outputs, on the real engine in virtual time."""

import io
from dataclasses import dataclass
from decimal import Decimal
from itertools import islice

import pytest

import posthorn
from posthorn import OutputReset, OutputRetract, OutputValue


@dataclass
class Price:
    amount: Decimal
    currency: str = "EUR"


text = posthorn.Output("text", str)
prices = posthorn.Output("prices", Price)
anything = posthorn.Output("anything")
brief = posthorn.Output("brief", str, keep=60)
small = posthorn.Output("small", str, size_max=4096)
go_on = posthorn.Signal("go_on")


@posthorn.actor("log", outputs=[text, prices, anything, brief, small], attempts=1)
class Log:
    def add(self, value: str, output: str = "text", fails: bool = False) -> None:
        posthorn.turn().write({"text": text, "brief": brief, "small": small}[output], value)
        if fails:
            raise posthorn.Reject("no")

    async def quote(self, price: Price) -> None:
        posthorn.turn().write(prices, price)
        posthorn.turn().write(anything, None)

    def erase(self) -> None:
        posthorn.turn().forget()

    @posthorn.query
    def sneak(self) -> None:
        posthorn.turn().write(text, "from a query")


def words(events):
    """Returns each value, or else the sort of the event."""
    names = {OutputRetract: "<retract>", OutputReset: "<reset>"}
    return [event.value if isinstance(event, OutputValue) else names[type(event)] for event in events]


def flow(code, **options):
    return posthorn.workflow("flow", outputs=[text], **options)(code)


def test_a_turn_writes_only_if_it_commits_and_a_reader_needs_no_worker(posthorn_node):
    node = posthorn_node([Log])
    node.call(Log.add, "1", "one")
    with pytest.raises(posthorn.RejectedError):
        node.call(Log.add, "1", "rejected", fails=True)
    with pytest.raises(posthorn.RejectedError, match="a query can only read"):
        node.query(Log.sneak, "1")
    node.call(Log.add, "1", "two")
    node.call(Log.add, "2", "another actor")
    node.stop_worker()
    node.crash()
    assert node.written(Log, "1", text) == ["one", "two"]


def test_values_keep_their_types(posthorn_node):
    node = posthorn_node([Log])
    node.call(Log.quote, "1", price := Price(Decimal("0.12345678901234567890123")))
    assert (node.written(Log, "1", prices), node.written(Log, "1", anything)) == ([price], [None])
    assert next(node.read("log", "1", "prices")).value["currency"] == "EUR"


def test_a_reader_continues_at_each_cursor_through_the_crashes_of_a_cluster(posthorn_node):
    node = posthorn_node([Log], nodes=3)
    reader, events = node.read(Log, "1", text), []
    for number in range(3):
        waiting = node.submit(next, reader)
        node.crash(1 + number, down_for=5)
        node.call(Log.add, "1", str(number))
        events.append(waiting.result())
        node.advance(10)
    assert (words(events), reader.cursor) == (list("012"), events[-1].cursor)
    for index, event in enumerate(events[:-1]):
        assert next(node.read(Log, "1", text, after=event.cursor)) == events[index + 1]


def test_old_values_are_removed_and_a_reader_that_has_missed_them_is_reset(posthorn_node):
    node = posthorn_node([Log])
    node.call(Log.add, "1", "first", "brief")
    cursor = next(node.read(Log, "1", brief)).cursor
    node.call(Log.add, "1", "missed", "brief")
    node.advance(3600)
    assert node.written(Log, "1", brief) == []
    node.call(Log.add, "1", "kept", "brief")
    assert words(islice(node.read(Log, "1", brief, after=cursor), 2)) == ["<reset>", "kept"]


def test_the_size_limit_removes_the_oldest_values(posthorn_node):
    node, values = posthorn_node([Log]), [f"{number:500}" for number in range(30)]
    node.call(Log.add, "1", values[0], "small")
    cursor = next(node.read(Log, "1", small)).cursor
    for value in values[1:]:
        node.call(Log.add, "1", value, "small")
    kept = node.written(Log, "1", small)
    assert 4 <= len(kept) <= 8 and kept == values[-len(kept) :]
    assert words(islice(node.read(Log, "1", small, after=cursor), 2)) == ["<reset>", kept[0]]
    assert words(islice(node.read(Log, "1", small), 2)) == ["<reset>", kept[0]]


def test_a_forgotten_actor_resets_its_readers(posthorn_node):
    node = posthorn_node([Log])
    node.call(Log.add, "1", "old")
    reader = node.read(Log, "1", text)
    assert next(reader).value == "old"
    node.call(Log.erase, "1")
    node.call(Log.add, "1", "new")
    assert words(islice(reader, 2)) == ["<reset>", "new"]


@pytest.mark.parametrize("names", [("log", "1", "unknown"), ("unknown", "1", "text"), ("flow", "missing", "text")])
def test_a_missing_output_is_not_found(posthorn_node, names):
    async def code(w): ...

    with pytest.raises(posthorn.NotFoundError):
        next(posthorn_node([Log, flow(code)]).read(*names))


@pytest.mark.parametrize("is_async", [False, True])
def test_a_step_that_writes_and_returns_at_once_loses_no_value(posthorn_node, is_async):
    # Together, they exceed the buffer and the size of a batch.
    values = ["a", "b", *(letter * 200_000 for letter in "cdefghi"), "j"]

    def blocking() -> None:
        for value in values:
            posthorn.attempt().write(text, value)

    async def awaiting() -> None:
        for value in values:
            await posthorn.attempt().awrite(text, value)

    async def code(w):
        w.write(text, "before")
        await w.step(awaiting if is_async else blocking)
        w.write(text, "after")

    events = list(posthorn_node([flow(code)]).start("flow", "1").read(text))
    assert words(events) == ["before", *values, "after"]
    assert [event.attempt > 0 for event in events] == [False, *[True] * len(values), False]


@pytest.mark.parametrize("is_activity", [False, True])
@pytest.mark.parametrize("fault", ["raises", "times_out", "kill_worker", "crash"])
def test_the_values_of_an_attempt_are_retracted_before_the_next_one_writes(posthorn_node, fault, is_activity):
    tries = []

    def work() -> None:
        tries.append(number := len(tries))
        posthorn.attempt().write(text, f"try {number}")
        node.sleep(3600 if (fault, number) == ("times_out", 0) else 5)
        if (fault, number) == ("raises", 0):
            raise ValueError("the model has failed")
        posthorn.attempt().write(text, "done")

    named = posthorn.activity("work")(work)

    async def code(w):
        steps = w.with_options(timeout=10)
        await (steps.activity(named) if is_activity else steps.step(work))

    node = posthorn_node([flow(code), named])
    reader = node.start("flow", "1").read(text)
    first = next(reader)
    if fault in ("kill_worker", "crash"):
        getattr(node, fault)()
    events = [first, *reader]
    assert words(events) == ["try 0", "<retract>", "try 1", "done"]
    assert events[0].attempt == events[1].attempt != events[2].attempt == events[3].attempt
    assert node.written("flow", "1", text) == ["try 1", "done"]


def test_a_failed_run_raises_after_its_last_value_which_an_undo_has_written(posthorn_node):
    def refuse() -> None:
        posthorn.attempt().write(text, "refused")
        node.sleep(1)
        raise posthorn.Reject("no")

    async def code(w):
        await w.with_options(undo=lambda: posthorn.attempt().write(text, "undone")).step(print)
        await w.step(refuse)

    node, events = posthorn_node([flow(code)]), []
    with pytest.raises(posthorn.RejectedError, match="the run 'flow/1' has failed"):
        for event in node.start("flow", "1").read(text):
            events.append(event)
    assert words(events) == ["refused", "<retract>", "undone"]


@pytest.mark.parametrize(("command", "state"), [("cancel", "cancelled"), ("terminate", "terminated")])
def test_the_open_step_of_an_ended_run_is_retracted(posthorn_node, command, state):
    async def work() -> None:
        await posthorn.attempt().awrite(text, "begun")
        await node.aio.sleep(3600)

    async def code(w):
        await w.step(work)

    node = posthorn_node([flow(code)])
    run = node.start("flow", "1")
    reader = run.read(text)
    assert next(reader).value == "begun"
    getattr(run, command)()
    assert isinstance(next(reader), OutputRetract)
    with pytest.raises(posthorn.RejectedError, match=f"was {state}"):
        next(reader)
    assert list(reader) == []


@pytest.mark.parametrize("is_activity", [False, True])
def test_the_next_attempt_continues_before_the_retracted_values(posthorn_node, is_activity):
    starts = []

    def work() -> None:
        attempt = posthorn.attempt()
        starts.append(attempt.progress or 0)
        for row in range(starts[-1], 5):
            if row >= 2:
                attempt.write(text, str(row))
            attempt.heartbeat(row + 1)
            node.sleep(5)
            if (row, len(starts)) == (3, 1):
                raise ValueError("the source has failed")

    named = posthorn.activity("work")(work)

    async def code(w):
        await (w.activity(named) if is_activity else w.step(work))

    node = posthorn_node([flow(code), named])
    events = list(node.start("flow", "1").read(text))
    assert starts == [0, 2]
    assert [each.value for each in events[-3:]] == ["2", "3", "4"]


def test_an_activity_writes_to_its_run_and_fails_without_a_run_or_its_output(posthorn_node):
    @posthorn.activity("speak", attempts=1)
    async def speak(output: str) -> None:
        await posthorn.attempt().awrite(posthorn.Output(output, str), "hello")

    async def code(w, output: str):
        await w.activity(speak, output)

    node = posthorn_node([flow(code), speak])
    assert words(node.start("flow", "1", {"output": "text"}).read(text)) == ["hello"]
    with pytest.raises(posthorn.RejectedError, match="has no output 'other'"):
        node.start("flow", "2", {"output": "other"}).result()
    with pytest.raises(posthorn.RejectedError, match="a run"):
        node.call("speak/0", "call", {"output": "text"})


def test_run_code_writes_once_through_replays_and_continuations(posthorn_node):
    async def code(w, left: int):
        w.write(text, f"round {left}")
        await w.signal(go_on)
        if left:
            w.continue_as_new(left - 1)
        w.write(text, "last")

    node = posthorn_node([kind := flow(code)])
    run = node.start(kind, "1", 2)
    events = node.submit(list, run.read(text))
    for _ in range(3):
        node.kill_worker()
        run.signal(go_on)
        node.advance(1)
    assert words(events.result()) == ["round 2", "round 1", "round 0", "last"]
    report = posthorn.check_runs([kind], io.StringIO(run.export()))
    assert (report.passed, report.passed_count) == (True, 1), str(report)


def test_a_reset_removes_the_values_of_the_steps_that_it_drops(posthorn_node):
    tries = []

    def work(name: str) -> None:
        tries.append(name)
        posthorn.attempt().write(text, f"{name} {len(tries)}")

    async def code(w):
        await w.step(work, "kept")
        await w.step(work, "repeated")
        w.write(text, "end")

    node = posthorn_node([flow(code)])
    run = node.start("flow", "1")
    reader = run.read(text)
    assert words(reader) == ["kept 1", "repeated 2", "end"]
    run.reset(run.plan_reset(2))
    assert words(run.read(text, after=reader.cursor)) == ["<reset>", "kept 1", "repeated 3", "end"]


def test_a_retry_of_a_failed_run_goes_on_in_the_same_output(posthorn_node):
    failures = [posthorn.Reject("not yet")]

    def work() -> None:
        posthorn.attempt().write(text, "wrong" if failures else "right")
        if failures:
            raise failures.pop()

    async def code(w):
        w.write(text, "begun")
        try:
            await w.step(work)
        except posthorn.StepError:
            w.write(text, "sorry")
            raise

    node = posthorn_node([flow(code)])
    run = node.start("flow", "1")
    with pytest.raises(posthorn.RejectedError):
        list(reader := run.read(text))
    assert node.written("flow", "1", text) == ["begun", "sorry"]
    run.retry()
    assert words(run.read(text, after=reader.cursor))[0] == "<reset>"
    assert node.written("flow", "1", text) == ["begun", "right"]


def test_the_checks_find_a_value_that_is_not_deterministic_and_a_write_without_a_guard(posthorn_node):
    numbers = iter(range(100))

    async def random(w):
        w.write(text, str(next(numbers)))

    async def old(w):
        await w.signal(go_on)

    async def new(w):
        w.write(text, "added")
        await w.signal(go_on)

    node = posthorn_node([flow(random)])
    run = node.start("flow", "1")
    node.advance(1)
    assert "write 'text' has other arguments" in run.describe().problem
    node = posthorn_node([flow(old)])
    node.start("flow", "1")
    node.advance(1)
    assert "where the code has write 'text'" in posthorn.check_runs([flow(new)], node).stopping[0].reason


def nested(levels):
    return [nested(levels - 1)] if levels else 0


@pytest.mark.parametrize(
    ("output", "value", "error", "message"),
    [
        (text, 1, posthorn.EncodeError, "invalid value of the output 'text'"),
        (text, "x" * (256 << 10), posthorn.TooLargeError, "at most 262144"),
        (anything, nested(33), posthorn.EncodeError, "more than 32 levels"),
        (posthorn.Output("unlisted"), 1, TypeError, "has no output 'unlisted': list it"),
        ("text", "", TypeError, "is not a posthorn.Output"),
    ],
    ids=["type", "size", "depth", "unlisted", "name"],
)
def test_a_bad_write_raises_at_its_call(posthorn_node, output, value, error, message):
    def check(writer) -> None:
        with pytest.raises(error, match=message):
            writer.write(output, value)
        writer.write(anything, nested(32))

    @posthorn.actor("checked", outputs=[text, anything])
    class Checked:
        def go(self) -> None:
            check(posthorn.turn())

    @posthorn.workflow("flow", outputs=[text, anything])
    async def code(w):
        check(w)
        await w.with_options(name="step").step(lambda: check(posthorn.attempt()))
        await w.call(Checked.go, "1")

    node = posthorn_node([Checked, code])
    node.call(code, "1")
    assert node.written(code, "1", anything) + node.written(Checked, "1", anything) == [nested(32)] * 3


@pytest.mark.parametrize(
    ("define", "message"),
    [
        (lambda: posthorn.Output("two words"), "cannot be the name of an output"),
        (lambda: posthorn.Output("text", size_max=1), "at least 1024"),
        (lambda: posthorn.Output("text", size_max=1 << 30), "at most 268435456"),
        (lambda: posthorn.Output("text", keep="1h"), "invalid duration"),
        (lambda: posthorn.actor("a", outputs=text)(type("A", (), {})), "must be a list"),
        (lambda: posthorn.actor("a", outputs=[text, posthorn.Output("text")])(type("A", (), {})), "two outputs"),
    ],
)
def test_a_bad_definition_is_refused(define, message):
    with pytest.raises((TypeError, ValueError), match=message):
        define()
