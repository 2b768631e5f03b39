"""Watches, on the real engine in virtual time."""

from contextlib import contextmanager

import pytest

import posthorn

proceed_once = posthorn.Signal("proceed_once")
evaluations = []


@posthorn.actor("board")
class Board:
    count: int = 0
    cards = posthorn.Map[str]()

    def add(self, by: int = 1) -> None:
        self.count += by

    def deal(self, to: str, card: str) -> None:
        self.cards[to] = card

    @posthorn.query
    def total(self) -> int:
        evaluations.append(self.count)
        if self.count < 0:
            raise posthorn.Reject("below zero", code="negative")
        return self.count

    @posthorn.query
    def is_above(self, limit: int) -> bool:
        return self.count > limit

    @posthorn.query
    def my_card(self) -> str | None:
        return self.cards.get(posthorn.turn().user.subject)


@posthorn.actor("board")
class NextBoard:
    count: int = 0

    @posthorn.query
    def total(self) -> int:
        return self.count * 100


@pytest.fixture
def node(posthorn_node):
    return posthorn_node([Board])


def test_a_watch_yields_only_changes_and_a_slow_consumer_gets_the_newest(node):
    watch = node.with_options(timeout=30).watch(Board.is_above, "1", limit=1)
    totals = node.watch("board/1", "total")
    assert (next(watch), next(totals)) == (False, 0)
    node.call(Board.add, "1")
    with pytest.raises(posthorn.CallTimeoutError):
        next(watch)
    node.call(Board.add, "1")
    node.call(Board.add, "1")
    node.advance(1)
    assert (next(watch), next(totals), watch.is_stale) == (True, 3, False)


def test_each_user_gets_its_own_result_of_a_query_that_reads_the_user(node):
    watches = {user: node.as_user(user).watch(Board.my_card, "1") for user in ("anna", "ben")}
    assert [next(watch) for watch in watches.values()] == [None, None]
    waiting = {user: node.submit(next, watch) for user, watch in watches.items()}
    node.call(Board.deal, "1", "anna", "ace")
    assert waiting["anna"].result() == "ace"
    node.advance(5)
    assert not waiting["ben"].done()
    node.call(Board.deal, "1", "ben", "king")
    assert waiting["ben"].result() == "king"


def test_users_share_the_evaluation_of_a_query_that_does_not_read_the_user(node):
    watches = [node.as_user(f"user-{number}").watch(Board.total, "1") for number in range(5)]
    assert [next(watch) for watch in watches] == [0] * 5
    waiting = [node.submit(next, watch) for watch in watches]
    node.advance(1)
    evaluations.clear()
    node.call(Board.add, "1")
    assert ([one.result() for one in waiting], evaluations) == ([1] * 5, [1])


def test_a_hook_that_reads_the_user_keeps_a_result_from_others(posthorn_node):
    @contextmanager
    def only_anna(info):
        if info.type == "query" and info.user.subject != "anna":
            raise posthorn.Reject("not for you")
        yield

    node = posthorn_node([Board], hooks=[only_anna])
    watch = node.as_user("anna").watch(Board.total, "1")
    assert next(watch) == 0
    node.submit(next, watch)
    with pytest.raises(posthorn.RejectedError, match="not for you"):
        next(node.as_user("ben").watch(Board.total, "1"))


def test_a_deploy_evaluates_again_and_ends_the_watch_of_a_removed_query(node):
    node.call(Board.add, "1", 2)
    total, above = node.watch(Board.total, "1"), node.watch(Board.is_above, "1", 0)
    assert (next(total), next(above)) == (2, True)
    waiting = node.submit(next, total), node.submit(next, above)
    node.deploy([NextBoard])
    assert waiting[0].result() == 200
    assert isinstance(waiting[1].exception(), posthorn.NotFoundError)


def test_a_watch_is_stale_without_a_worker(node):
    node.stop_worker()
    watch = node.watch(Board.total, "1")
    waiting = node.submit(next, watch)
    node.advance(10)
    assert (watch.is_stale, waiting.done()) == (True, False)
    node.start_worker()
    assert (waiting.result(), watch.is_stale) == (0, False)


def test_a_stale_phase_repeats_no_result(node):
    watch = node.watch(Board.total, "1")
    assert next(watch) == 0
    waiting = node.submit(next, watch)
    node.stop_worker()
    node.crash()
    node.advance(10)
    assert watch.is_stale
    node.start_worker()
    node.advance(10)
    assert (watch.is_stale, waiting.done()) == (False, False)
    node.call(Board.add, "1")
    assert waiting.result() == 1


def test_a_watch_never_goes_back_through_the_crashes_of_a_cluster(posthorn_node):
    node, seen = posthorn_node([Board], nodes=3), []

    def follow():
        for total in node.watch(Board.total, "1"):
            seen.append(total)
            if total == 6:
                break

    following = node.submit(follow)
    for number in range(3):
        node.call(Board.add, "1")
        node.crash(1 + number, down_for=5)
        node.call(Board.add, "1")
        node.advance(10)
        assert seen[-1] == 2 * number + 2
    following.result()
    assert seen == sorted(set(seen))


def test_a_query_that_rejects_ends_its_watch(node):
    watch = node.watch(Board.total, "1")
    assert next(watch) == 0
    node.call(Board.add, "1", -1)
    with pytest.raises(posthorn.RejectedError, match="below zero") as raised:
        next(watch)
    assert (raised.value.detail.code, list(watch)) == ("negative", [])


def test_closing_ends_a_loop_that_waits(node):
    with node.watch(Board.total, "1") as watch:
        totals = node.submit(list, watch)
        node.advance(1)
        with pytest.raises(RuntimeError, match="already waits"):
            next(watch)
    assert totals.result() == [0]


def test_only_a_query_can_be_watched_and_not_from_a_turn(posthorn_node):
    @posthorn.actor("nosy", attempts=1)
    class Nosy:
        def look(self) -> None:
            next(node.watch(Board.total, "1"))

    node = posthorn_node([Board, Nosy])
    with pytest.raises(TypeError, match="is not a query"):
        node.watch(Board.add, "1")
    with pytest.raises((posthorn.InvalidError, posthorn.NotFoundError)):
        next(node.watch("board/1", "add"))
    with pytest.raises(posthorn.RejectedError, match="a turn cannot watch"):
        node.call(Nosy.look, "1")
    assert node.state(Board, "1") is None


@pytest.mark.parametrize("last", [2, 3])
def test_the_watch_of_a_progress_goes_through_a_continuation_and_ends_with_the_run(posthorn_node, last):
    @posthorn.workflow("job")
    async def job(w, done: int) -> None:
        if done:
            w.report(done)
        await w.signal(proceed_once)
        if done < 2:
            w.continue_as_new(done + 1)
        w.report(last)

    node = posthorn_node([job])
    run = node.start(job, "1", 0)
    seen = node.submit(list, run.watch_progress(int))
    for _ in range(3):
        node.advance(1)
        run.signal(proceed_once)
    assert seen.result()[0] is None
    assert [one for one in seen.result() if one] == list(range(1, last + 1))
    assert list(run.watch_progress()) == [last]
