"""The client's calls against a scripted transport, and its methods against a test node."""

import inspect
import json
import math
from concurrent.futures import Future
from dataclasses import dataclass, replace

import pytest

import posthorn
from posthorn._client import jobs, limits, schedules, stored_actors
from posthorn._client.calls import Call, CallLimits, Calls
from posthorn._client.deduplication import Deduplication
from posthorn._environment import REAL_ENVIRONMENT
from posthorn.testing import AsyncTestNode, TestNode
from posthorn.testing._clock import VirtualClock


class Script:
    """A transport whose other end is the test."""

    def __init__(self, **limits):
        self.sent = []
        self.send = self.sent.append
        self.clock = VirtualClock()
        environment = replace(REAL_ENVIRONMENT, now=lambda: self.clock.now)
        self.calls = Calls(lambda: self, CallLimits(**limits), environment, self.clock.after)

    def open(self, hello, receiver):
        self.welcome()

    def welcome(self, **fields):
        self.calls.receive({"t": "welcome", "bodyMax": 1000, **fields})

    def reconnect(self, **fields):
        self.calls.lost(posthorn.UnavailableError("lost"), False)
        self.sent.clear()
        self.welcome(**fields)

    def start(self, nature="change", timeout=60_000, **fields):
        reply = Future()
        self.calls.start(Call({"do": "request", "to": "echo/1", "b": [b"1"], **fields}, nature, timeout), reply)
        return reply

    def reply(self, id, **fields):
        self.calls.receive({"t": "reply", "id": id, **fields})

    def tick(self, time):
        self.clock.now += time
        while action := self.clock.take_due():
            action()


def test_a_request_tells_the_lowest_open_number_of_its_session_and_a_query_has_no_key():
    node = Script()
    node.start()
    node.start()
    for id in (2, 1):
        node.reply(id)
        node.start()
    node.start("query")
    node.start(key="mine")
    assert [(one["number"], one["open"]) for one in node.sent[:4]] == [(1, 1), (2, 1), (3, 1), (4, 3)]
    assert [(one.get("key"), one.get("generated")) for one in node.sent[4:]] == [(None, None), ("mine", None)]


def test_after_a_reconnect_open_calls_are_repeated_in_order_and_new_ones_have_a_new_session():
    node = Script()
    node.start()
    node.start(do="send")
    node.calls.lost(posthorn.UnavailableError("cut"), False)
    node.start(timeout=500)
    node.start()
    node.tick(1000)
    node.welcome()
    request, send, *again, new = node.sent
    assert again == [{**request, "within": 59_000}, send]
    assert new["key"] != request["key"]


def test_each_receiver_has_numbers_without_gaps_and_a_forgotten_one_never_gets_a_number_twice():
    deduplication = Deduplication("p", 3)
    sends = [{"do": "send", "to": to} for to in "ababcadeafgb"]
    for send in sends:
        deduplication.mark(send, True)
    marks = sorted("{to} {sender} {number}".format(**send) for send in sends if send["to"] < "c")
    assert marks == ["a p0 1", "a p0 2", "a p0 3", "a p0 4", "b p1 1", "b p1 2", "b p7 1"]


def test_a_call_that_is_unavailable_is_repeated_until_its_timeout_which_has_the_cause():
    node = Script()
    reply = node.start(timeout=1000)
    node.reply(1, error="unavailable", text="the mailbox is full")
    node.tick(999)
    assert (len(node.sent), reply.done()) == (2, False)
    node.tick(1)
    assert str(reply.exception(0)) == "no reply from 'echo/1' within 1 s: the mailbox is full"


def test_the_result_of_a_run_is_requested_again_without_a_limit():
    node = Script()
    reply = node.start("idempotent", math.inf)
    node.reply(1, error="timeout")
    node.tick(100_000)
    node.reply(1, type="posthorn.done")
    assert (reply.result(0)["type"], [one["within"] for one in node.sent]) == ("posthorn.done", [30_000, 30_000])


def test_open_calls_are_limited_and_an_abandoned_one_counts_until_its_reply():
    node = Script(count=2, size=100)
    abandoned = node.start(timeout=1)
    assert node.start(b=[b"x" * 100]).exception(0).code == "overloaded"
    node.start()
    node.tick(1)
    assert (abandoned.exception(0).code, node.start().exception(0).code) == ("timeout", "overloaded")
    node.reply(1)
    assert not node.start().done()


def test_a_call_that_the_node_cannot_take_is_not_sent():
    node = Script()
    assert isinstance(node.start(b=[b"x" * 1001]).exception(0), posthorn.TooLargeError)
    assert node.sent == []


@pytest.mark.parametrize(
    ("blocking", "twin"),
    [
        (posthorn.Client, posthorn.AsyncClient),
        (posthorn.Run, posthorn.AsyncRun),
        (jobs.Jobs, jobs.AsyncJobs),
        (limits.Limits, limits.AsyncLimits),
        (schedules.Schedules, schedules.AsyncSchedules),
        (stored_actors.Actors, stored_actors.AsyncActors),
        (TestNode, AsyncTestNode),
    ],
)
def test_each_asyncio_method_has_a_blocking_form(blocking, twin):
    for name, method in inspect.getmembers(twin, inspect.isfunction):
        if not name.startswith("_"):
            other = getattr(blocking, name)
            assert list(inspect.signature(other).parameters) == list(inspect.signature(method).parameters)
            assert other.__doc__ and not inspect.iscoroutinefunction(other)


@dataclass
class Total:
    cents: int


tip = posthorn.Update("tip", int, Total)
pay = posthorn.Signal("pay")


@posthorn.actor("till")
class Till:
    cents: int = 0

    def add(self, cents: int) -> Total:
        self.cents += cents
        return Total(self.cents)

    @posthorn.query
    def total(self) -> Total:
        return Total(self.cents)


@posthorn.workflow("bill")
async def bill(w, cents: int) -> Total:
    request = await w.update(tip)
    total = Total(cents + request.value)
    request.reply(total)
    w.report(total)
    await w.signal(pay)
    return total


def test_a_key_repeats_the_first_reply_of_a_typed_or_untyped_call(posthorn_node):
    node = posthorn_node([Till])
    keyed = node.with_options(key="k")
    assert keyed.call(Till.add, "1", 5) == Total(5)
    assert keyed.call("till/1", "add", {"cents": 5}) == node.query("till/1", "total") == {"cents": 5}
    with pytest.raises(posthorn.ConflictError):
        keyed.call(Till.add, "1", 6)


def test_a_handle_has_typed_results_and_not_the_options_of_its_start(posthorn_node):
    node = posthorn_node([bill])
    run = node.with_options(key="k", reuse="join").start(bill, "1", cents=100)
    assert (run.id, run.started, node.start(bill, "1", cents=100).started) == ("1", True, False)
    assert run.progress(Total) is None
    assert run.update(tip, 5) == run.progress(Total) == Total(105)
    description = run.describe()
    assert (description.started_at, description.waits_for[0].name) == (node.now, "pay")
    with pytest.raises(posthorn.CallTimeoutError):
        run.result(timeout=1)
    run.signal(pay)
    assert run.result() == Total(105)
    assert json.loads(run.export().splitlines()[-1]) == {"exported": 1}
    assert node.update_with_start(bill, "2", tip, 1, cents=2) == Total(3)
    assert node.find(bill, "state", "completed") == ["1"]


def test_a_call_with_a_mistake_is_not_sent(posthorn_node):
    node = posthorn_node([Till, bill])
    for text, mistake in [
        ("cents", lambda: node.start(bill, "1")),
        ("cents", lambda: node.call(Till.add, "1", cents="5")),
        ("update", lambda: node.update_with_start(bill, "1", tip, 0.5, cents=1)),
        ("surrogate", lambda: node.call(Till.add, "\ud83d", 1)),
        ("not a query", lambda: node.query(Till.add, "1", 1)),
        ("not a workflow", lambda: node.start(Till.add, "1", 1)),
        ("one value", lambda: node.call("till/1", "add", cents=1)),
        ("no option 'idempotency_key'", lambda: node.with_options(idempotency_key="k")),
        ("'key' does not apply", lambda: node.with_options(key="k").publish("amq.topic", "a", 1)),
        ("'reuse' does not apply", lambda: node.with_options(reuse="new").call(bill, "1", 1)),
    ]:
        with pytest.raises((TypeError, ValueError), match=text):
            mistake()
    assert node.find(Till) == node.find(bill) == []


def test_a_turn_may_only_query_and_workflow_code_may_not_use_a_client(posthorn_node):
    @posthorn.actor("clerk", attempts=1)
    class Clerk:
        def look(self) -> Total:
            return node.call(Till.total, "1")

        def add(self) -> None:
            node.call(Till.add, "1", 1)

    @posthorn.workflow("audit")
    async def audit(w) -> None:
        node.call(Till.total, "1")

    node = posthorn_node([Till, Clerk, audit])
    with pytest.raises(posthorn.RejectedError, match="can only query"):
        node.call(Clerk.add, "1")
    assert node.call(Clerk.look, "1") == Total(0)
    assert "cannot use a client" in node.start(audit, "1").describe().problem


def test_a_timeout_has_the_reason_that_the_node_has_given():
    node = Script()
    replies = [node.start(timeout=time) for time in (1000, 2000, 3000)]
    node.calls.receive({"t": "waiting", "id": 1, "text": "no worker"})
    for notice in ({}, {"text": "an alarm"}, {}):
        node.calls.receive({"t": "blocked", **notice})
        node.tick(1000)
    assert [str(one.exception()).partition(": ")[2] for one in replies] == ["no worker", "an alarm", ""]


def test_a_repeated_call_has_the_rest_of_its_deadline_and_is_not_reported_as_unhandled():
    node = Script()
    once, twice = Future(), Future()
    for reply in (once, twice):
        node.calls.start(Call({"do": "request", "to": "echo/1", "b": [b"1"]}, "change", 60_000, 500), reply)
    node.reply(1, type="posthorn.dropped")
    node.calls.lost(posthorn.UnavailableError("lost"), False)
    node.tick(800)
    node.welcome()
    node.reply(2, type="posthorn.dropped")
    assert [one["deadline"] for one in node.sent] == [500, 500, 0]
    assert [type(one.exception()) for one in (once, twice)] == [posthorn.DroppedError, posthorn.CallTimeoutError]


@pytest.mark.parametrize("error", ["forbidden", "invalid", "not_found"])
def test_a_repeated_call_that_the_node_rejects_ends_with_a_timeout_unless_it_only_reads(error):
    node = Script()
    unknown = [node.start(), node.start(do="send"), node.start("idempotent", do="publish")]
    known = [node.start("query"), node.start("idempotent", type="posthorn.join")]
    deletion = node.start("idempotent", do="control", op="limits.delete")
    (known if error == "not_found" else unknown).append(deletion)
    node.reconnect()
    known.append(node.start())
    for call in node.sent:
        node.reply(call["id"], error=error, text="the reason")
    for reply in unknown:
        with pytest.raises(posthorn.CallTimeoutError, match=r"^the reason; .* may still be handled"):
            reply.result(0)
    assert {reply.result(0)["error"] for reply in known} == {error}


def test_only_watches_and_reads_are_repeated_as_another_user():
    node = Script()
    sent = node.start()
    node.reconnect(account="anna")
    for verb in ("watch", "read"):
        node.start("query", do=verb)
    node.reconnect(account="anna")
    assert len(node.sent) == 3
    node.calls.lost(posthorn.UnavailableError("lost"), False)
    unsent = node.start(do="send")
    node.reconnect(account="bob")
    for reply in (sent, unsent):
        with pytest.raises(posthorn.ClosedError, match="the user has changed"):
            reply.result(0)
    later = node.start()
    assert [call["do"] for call in node.sent] == ["watch", "read", "request"]
    node.reconnect(account="bob")
    node.reply(5, type="posthorn.done")
    assert later.result(0)["type"] == "posthorn.done"


def test_a_call_that_has_not_begun_by_its_deadline_is_dropped(posthorn_node):
    node = posthorn_node([Till, bill])
    node.stop_worker()
    late = node.submit(node.with_options(deadline=1).call, Till.add, "1", 1)
    node.advance(2)
    node.start_worker()
    with pytest.raises(posthorn.DroppedError, match="not handled"):
        late.result()
    node.with_options(deadline=1).call(Till.add, "1", 20)
    assert node.query(Till.total, "1") == Total(20)
    hurried = node.with_options(deadline=1)
    for mistake in (lambda: hurried.send(Till.add, "1", 1), lambda: hurried.start(bill, "1", 1)):
        with pytest.raises(TypeError, match="'deadline' does not apply"):
            mistake()
