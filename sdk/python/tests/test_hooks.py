"""Hooks, and the context variables of handlers and runs."""

import asyncio
import contextvars
import threading
from contextlib import contextmanager, nullcontext, suppress

import pytest

import posthorn

user = contextvars.ContextVar("user", default="nobody")
go_on = posthorn.Signal("go_on")


@contextmanager
def assigned(variable, value):
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


def only(type, manager):
    return lambda info: manager() if info.type == type else nullcontext()


def here():
    return [threading.get_ident(), user.get()]


def blocking() -> list:
    return here()


async def awaiting() -> list:
    await asyncio.sleep(0)
    return here()


def test_hooks_describe_all_work_and_nest_in_order(posthorn_node):
    seen = []

    @contextmanager
    def outer(info):
        seen.append((info.type, info.actor, info.name, info.message))
        with assigned(user, "outer"):
            yield

    def inner(info):
        return assigned(user, f"{user.get()} inner")

    @posthorn.actor("stock")
    class Stock:
        def add(self, count: int) -> str:
            return user.get()

        @posthorn.query
        async def left(self) -> str:
            return user.get()

    @posthorn.activity("mail")
    def mail(to: str) -> str:
        return user.get()

    @posthorn.workflow("order")
    async def order(w, sku: str) -> list:
        return [user.get(), (await w.step(blocking))[1], await w.activity(mail, "ben")]

    node = posthorn_node([Stock, mail, order], hooks=[outer, inner], check_replay=False)
    users = [node.call(Stock.add, "1", 5), node.query(Stock.left, "1"), *node.call(order, "7", "lamp")]
    node.publish("amq.topic", "sold", 1)
    node.find(Stock)
    assert users == ["outer inner"] * 5
    assert [(type, actor.partition("/")[0] if type == "activity" else actor, *rest) for type, actor, *rest in seen] == [
        ("call", "stock/1", "add", {"count": 5}),
        ("turn", "stock/1", "add", {"count": 5}),
        ("call", "stock/1", "left", {}),
        ("query", "stock/1", "left", {}),
        ("call", "order/7", "start", {"sku": "lamp"}),
        ("workflow", "order/7", "order", {"sku": "lamp"}),
        ("step", "order/7", "blocking", None),
        ("activity", "mail", "mail", {"to": "ben"}),
        ("call", "amq.topic", "sold", 1),
    ]


@pytest.mark.parametrize("function", [blocking, awaiting, lambda: awaiting()])
def test_a_hook_lasts_until_the_code_ends_and_shares_its_thread(posthorn_node, function):
    events = []

    @contextmanager
    def hook():
        user.set("anna")
        events.append(here())
        yield
        events.append(here())

    @posthorn.workflow("order")
    async def order(w) -> list:
        return await w.with_options(name="step").step(function)

    thread, name = posthorn_node([order], hooks=[only("step", hook)]).call(order, "1")
    assert name == "anna" and events == [events[0]] * 2
    # The coroutine that a `def` returns runs on the event loop.
    assert (thread == events[0][0]) == (function in (blocking, awaiting))


def test_a_hook_outlasts_the_coroutine_that_a_def_returns(posthorn_node):
    errors = []

    @contextmanager
    def hook():
        try:
            yield
        except posthorn.Reject as error:
            errors.append(str(error))

    async def refuse():
        await node.aio.sleep(1)
        raise posthorn.Reject("no")

    @posthorn.workflow("order")
    async def order(w) -> None:
        await w.with_options(name="step").step(lambda: refuse())

    node = posthorn_node([order], hooks=[only("step", hook)])
    with pytest.raises(posthorn.RejectedError, match="no"):
        node.call(order, "1")
    assert errors == ["no"]


def run_step(posthorn_node, hook, error=None):
    """Returns the outcome of a run with one step of two attempts, and the number of that step's effects."""
    effects = []

    def charge() -> str:
        effects.append(1)
        if error:
            raise error
        return "paid"

    @posthorn.workflow("order")
    async def order(w) -> str:
        try:
            return await w.with_options(attempts=2).step(charge)
        except posthorn.StepError as failure:
            return str(failure)

    return posthorn_node([order], hooks=[only("step", hook)]).call(order, "1"), len(effects)


def test_a_hook_can_replace_an_exception_but_not_suppress_it(posthorn_node):
    @contextmanager
    def translate():
        try:
            yield
        except KeyError as error:
            raise posthorn.Reject("unknown card") from error

    assert run_step(posthorn_node, translate, KeyError()) == ("unknown card", 1)
    outcome, effects = run_step(posthorn_node, lambda: suppress(KeyError), KeyError("card"))
    assert outcome.startswith("KeyError") and effects == 2


def test_a_hook_cannot_skip_the_code_in_silence(posthorn_node):
    @contextmanager
    def skip():
        yield from ()

    for hook, reason in (skip, "didn't yield"), (lambda: None, "must return a context manager"):
        outcome, effects = run_step(posthorn_node, hook)
        assert reason in outcome and effects == 0


@contextmanager
def broken_exit():
    yield
    raise OSError("the exporter is down")


def test_a_hook_that_fails_after_a_step_repeats_no_effect(posthorn_node, caplog):
    assert run_step(posthorn_node, broken_exit) == ("paid", 1)
    assert "order/1: a hook failed after 'charge' had succeeded" in caplog.text


@posthorn.actor("counter", attempts=1)
class Counter:
    count: int = 0

    def add(self) -> str | None:
        self.count += 1
        return posthorn.turn().envelope.traceparent

    def refuse(self) -> None:
        raise posthorn.Reject("no")

    def blocking(self) -> str:
        return user.set("anna").old_value

    async def awaiting(self) -> str:
        return user.set("ben").old_value


@pytest.mark.parametrize("work", ["turn", "call"])
def test_a_hook_that_fails_after_a_turn_or_a_call_changes_nothing(posthorn_node, caplog, work):
    node = posthorn_node([Counter], hooks=[only(work, broken_exit)])
    node.call(Counter.add, "1")
    assert node.state(Counter, "1").count == 1
    assert "counter/1: a hook failed after 'add' had succeeded" in caplog.text


def test_a_hook_changes_neither_the_input_nor_the_result_of_a_workflow(posthorn_node):
    @contextmanager
    def redact(info):
        if isinstance(info.message, dict):
            info.message["card"] = "***"
        yield
        raise OSError("the exporter is down")

    @posthorn.activity("charge")
    def charge(card: str) -> str:
        return card

    @posthorn.workflow("order")
    async def order(w, card: str) -> str:
        return await w.activity(charge, card)

    assert posthorn_node([order, charge], hooks=[redact]).call(order, "1", "4242") == "4242"


@pytest.mark.parametrize(
    ("errors", "outcome", "attempts"),
    [
        ([posthorn.Retry("busy"), ExceptionGroup("inner", [posthorn.Reject("no", code="card")])], "card", 1),
        ([posthorn.Retry("busy", code="busy")], "busy", 2),
        ([posthorn.Reject("no", code="card"), KeyError()], None, 2),
    ],
)
def test_a_task_group_in_a_step_keeps_its_rejection_or_retry(posthorn_node, errors, outcome, attempts):
    seen = []

    async def fail(error):
        raise error

    async def charge() -> None:
        seen.append(1)
        async with asyncio.TaskGroup() as group:
            for error in errors:
                group.create_task(fail(error))

    @posthorn.workflow("order")
    async def order(w) -> str | None:
        try:
            return await w.with_options(attempts=2).step(charge)
        except posthorn.StepError as failure:
            return failure.detail and failure.detail.code

    assert (posthorn_node([order]).call(order, "1"), len(seen)) == (outcome, attempts)


def test_a_task_group_in_a_turn_keeps_its_rejection(posthorn_node):
    async def refuse():
        raise posthorn.Reject("no", code="card")

    @posthorn.actor("till")
    class Till:
        async def charge(self) -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(refuse())

    with pytest.raises(posthorn.RejectedError) as raised:
        posthorn_node([Till]).call(Till.charge, "1")
    assert raised.value.detail.code == "card"


def test_the_hook_of_a_call_sets_its_traceparent_and_sees_its_rejection(posthorn_node):
    errors = []

    @contextmanager
    def hook(info):
        if info.type == "call":
            info.traceparent = f"00-{'1' * 32}-{'2' * 16}-01"
        try:
            yield
        except posthorn.PosthornError as error:
            errors.append((info.type, type(error)))
            raise

    node = posthorn_node([Counter], hooks=[hook])
    assert "1" * 32 in node.call(Counter.add, "1")
    with pytest.raises(posthorn.RejectedError):
        node.call(Counter.refuse, "1")
    assert errors == [("turn", posthorn.Reject), ("call", posthorn.RejectedError)]


@pytest.mark.parametrize("hooks", [broken_exit, [None], "a"])
def test_invalid_hooks_are_refused(hooks):
    for make in (posthorn.Client, posthorn.AsyncClient, lambda **options: posthorn.Worker("shop", [], **options)):
        with pytest.raises(TypeError, match="'hooks' must be a list"):
            make(hooks=hooks)


@pytest.mark.parametrize(
    "types", [["blocking"] * 3, ["awaiting"] * 3, ["awaiting", "blocking", "blocking", "awaiting"]]
)
def test_the_turns_of_one_task_do_not_share_variables(scripted_run, types):
    with assigned(user, "program"):
        run = scripted_run(print, Counter)
        items = run.items(do="turns", actor="counter/1", messages=[{"type": type, "body": {}} for type in types])
    assert [item["reply"] for item in items] == ["program"] * len(types)


def test_a_run_keeps_its_variables_across_events_and_while_it_is_unwound(posthorn_node):
    unwound = []

    def step() -> str:
        return user.set("step").old_value

    @posthorn.workflow("order")
    async def order(w) -> list:
        seen = [user.get()]
        with assigned(user, w.id):
            try:
                seen += await w.step(step), await w.step(step)
                await asyncio.wait_for(wait(w), 100)
                return [*seen, user.get()]
            finally:
                unwound.append((w.id, user.get(), w.is_replaying))

    async def wait(w):
        with assigned(user, "inner"):
            await w.signal(go_on)

    with assigned(user, "program"):
        node = posthorn_node([order], cached_runs=1)
    runs = [node.start(order, id) for id in "ab"]
    for run in runs:
        run.signal(go_on)
    assert [run.result() for run in runs] == [["program"] * 3 + [id] for id in "ab"]
    assert all(id == name for id, name, _ in unwound) and len(unwound) > 2
    assert [id for id, _, is_replaying in unwound if not is_replaying] == ["a", "b"]


def test_the_hook_of_a_workflow_has_the_live_flag_and_surrounds_clean_up_code(posthorn_node):
    current, seen = contextvars.ContextVar("info"), []

    @posthorn.workflow("order")
    async def order(w) -> None:
        def note(place):
            if not current.get().is_replay:
                seen.append(place)

        note("begun")
        w.on_cancel(note)
        await w.signal(go_on)
        note("signalled")
        await w.signal(go_on)

    node = posthorn_node([order], hooks=[lambda info: assigned(current, info)], cached_runs=0)
    run = node.start(order, "1")
    run.signal(go_on)
    node.advance(1)
    run.cancel("too late")
    node.advance(1)
    assert seen == ["begun", "signalled", "the run was cancelled: too late"]
