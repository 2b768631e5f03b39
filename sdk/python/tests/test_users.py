"""The calling user in turns, queries, runs, signals and updates, on the real engine in virtual time."""

import asyncio
import io
from contextlib import contextmanager

import pytest

import posthorn
from posthorn import User

ANNA = User("anna", "token", "guest", {"role": "member"})

ballot = posthorn.Signal("ballot", str)
sign_off = posthorn.Signal("sign_off")
second_sign_off = posthorn.Signal("second_sign_off")
amend = posthorn.Update("amend", str, str)
ask_name = posthorn.Update("ask_name", reply=str)


def name(user):
    return user.subject if user else "nobody"


@posthorn.actor("door")
class Door:
    visitors: list[str] = []

    def enter(self) -> User | None:
        self.visitors.append(name(posthorn.turn().user))
        return posthorn.turn().user

    async def forward(self) -> None:
        posthorn.turn().send(Door.enter, "inner")

    @posthorn.query
    async def me(self) -> User | None:
        return posthorn.turn().user


@pytest.mark.parametrize("user", [ANNA, User("ben"), User("cleo", "oauth2"), User("dan", "ldap")])
def test_a_turn_and_a_query_see_their_caller(posthorn_node, user):
    node = posthorn_node([Door]).as_user(user.subject, via=user.via, claims=user.claims or None)
    assert node.call(Door.enter, "outer") == node.query(Door.me, "outer") == user


def test_a_send_keeps_its_user_through_a_delay_and_a_crash_but_a_turn_does_not_pass_it_on(posthorn_node):
    node = posthorn_node([Door])
    node.as_user("anna").with_options(delay=60).send(Door.enter, "inner")
    node.as_user("ben").call(Door.forward, "outer")
    node.stop_worker()
    node.as_user("cleo").send(Door.enter, "inner")
    node.crash()
    node.start_worker()
    node.advance(70)
    assert node.state(Door, "inner").visitors == ["nobody", "cleo", "anna"]


def test_a_hook_sees_the_user(posthorn_node):
    @contextmanager
    def members_only(info):
        if info.type != "call" and info.user != ANNA:
            raise posthorn.Reject(f"{name(info.user)} is not a member")
        yield

    @posthorn.workflow("visit")
    async def visit(w) -> None: ...

    node = posthorn_node([Door, visit], hooks=[members_only])
    for target in (Door.enter, Door.me, visit):
        node.as_user("anna", claims=ANNA.claims).call(target, "1")
        with pytest.raises(posthorn.RejectedError, match="ben is not a member"):
            node.as_user("ben").call(target, "2")


@posthorn.workflow("poll")
async def poll(w) -> list[str]:
    seen = [f"started by {name(w.user)}"]
    w.on_signal(ballot, lambda choice, user: seen.append(f"{choice} from {name(user)}"))

    async def on_amend(text: str, user: User | None) -> str:
        await w.sleep(10)
        return f"{text} by {name(user)}"

    w.on_update(amend, on_amend)
    request = await w.update(ask_name)
    first, second = w.signal(sign_off), w.signal(second_sign_off)
    assert first.user is None
    await asyncio.gather(first, second)
    request.reply(name(request.user))
    seen.append(f"signed by {name(first.user)} and {name(second.user)}")
    # A replay compares the digest of these arguments.
    return await w.step(list, seen)


def test_each_signal_and_update_has_its_own_user_through_replays(posthorn_node):
    node = posthorn_node([poll])

    def run_of(user):
        return node.as_user(user).run(poll, "1")

    run = node.as_user("anna").start(poll, "1")
    asked = node.submit(run_of("ben").update, ask_name)
    amended = node.submit(run_of("cleo").update, amend, "more")
    node.advance(1)
    for user, signal in ("dan", [ballot, "yes"]), ("eva", [second_sign_off]), ("finn", [ballot, "no"]):
        run_of(user).signal(*signal)
        node.kill_worker()
    assert amended.result() == "more by cleo"
    node.crash()
    run_of("gus").signal(sign_off)
    assert asked.result() == "ben"
    assert run.result() == ["started by anna", "yes from dan", "no from finn", "signed by gus and eva"]
    report = posthorn.check_runs([poll], io.StringIO(run.export()))
    assert (report.passed, report.passed_count) == (True, 1), str(report)


def test_the_starter_stays_through_a_continuation_a_retry_and_a_reset(posthorn_node):
    failures = [posthorn.Reject("not yet")]

    def work() -> None:
        if failures:
            raise failures.pop()

    @posthorn.workflow("rounds")
    async def rounds(w, left: int) -> User | None:
        if left:
            w.continue_as_new(left - 1)
        await w.step(work)
        return w.user

    node = posthorn_node([rounds])
    node.as_user("anna", claims=ANNA.claims).start(rounds, "1", 2)
    run = node.as_user("operator", via="local").run(rounds, "1")
    with pytest.raises(posthorn.RejectedError, match="not yet"):
        run.result()
    run.retry()
    assert run.result() == ANNA
    run.reset(run.plan_reset(1))
    assert run.result() == ANNA


def test_a_child_and_a_signal_from_a_run_have_no_user(posthorn_node):
    @posthorn.workflow("inner")
    async def inner(w) -> list[str]:
        await (signal := w.signal(sign_off))
        return [name(w.user), name(signal.user)]

    @posthorn.workflow("outer")
    async def outer(w) -> list[str]:
        child = w.child(inner, "1")
        await w.sleep(1)
        w.send("inner/1", sign_off)
        return await child

    assert posthorn_node([inner, outer]).as_user("anna").call(outer, "1") == ["nobody", "nobody"]


def test_only_a_required_parameter_named_user_gets_the_user(scripted_run):
    async def code(w):
        seen = []
        w.on_signal(ballot, lambda choice, user="default": seen.append(user))
        w.on_signal(sign_off, lambda user: seen.append(user.subject))
        with pytest.raises(TypeError, match="cannot be called with 0 arguments"):
            w.on_signal(second_sign_off, lambda value: None)
        await w.sleep(1)
        return seen

    run = scripted_run(code)
    run.start()
    run.end(1, body="yes", user="anna")
    run.end(2, body={}, user='{"subject":"ben","via":"ldap"}')
    assert run.end(3)["body"] == ["default", "ben"]


@pytest.mark.parametrize("reads", [False, True])
@pytest.mark.parametrize("error", [None, posthorn.Reject("no"), ValueError("a bug")])
def test_a_query_says_whether_it_has_read_the_user_whatever_its_verdict(scripted_run, reads, error):
    @posthorn.actor("asked")
    class Asked:
        @posthorn.query
        def look(self) -> None:
            _ = reads and posthorn.turn().user
            if error:
                raise error

    result = scripted_run(print, Asked).one(do="query", actor="asked/1", messages=[{"type": "look", "body": {}}])
    assert result.get("readsUser", False) is reads
