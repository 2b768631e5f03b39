import itertools
from datetime import timedelta

import pytest

import posthorn
from posthorn import LimitBounds, LimitKey

NAME = "charge"
HOUR = timedelta(hours=1)


class Shop:
    def __init__(self, posthorn_node, **options):
        @posthorn.workflow("job")
        async def job(w, tenant: str, takes: int = 1, within: int | None = None, failures: int = 0) -> None:
            steps = w.with_options(limit_key=tenant, attempts=failures + 1, timeout=300, total_timeout=within)
            await steps.step(self.charge, tenant, takes, failures)

        self.node = posthorn_node([job], **options)
        self.limits = self.node.limits
        self.order, self.times = "", []
        self.running = self.peak = self.stopped = 0
        self._job, self._ids = job, map(str, itertools.count())

    def charge(self, tenant, takes, failures):
        self.order += tenant
        self.times.append(self.node.now)
        self.running += 1
        self.peak = max(self.peak, self.running)
        try:
            self.node.sleep(takes)
        finally:
            self.running -= 1
            self.stopped += posthorn.attempt().is_aborted
        if posthorn.attempt().attempts < failures:
            raise ConnectionError("the bank is down")

    def start(self, tenants, **fields):
        return [self.node.start(self._job, next(self._ids), tenant, **fields) for tenant in tenants]


@pytest.fixture
def shop(posthorn_node):
    return Shop(posthorn_node)


def test_keys_take_turns_and_a_long_pause_fails_no_attempt(shop):
    shop.limits.pause(NAME)
    shop.limits.set(NAME, at_once=1)
    assert shop.limits.set(NAME, at_once=9, if_missing=True).at_once == 1
    runs = shop.start("aaaabbc")
    shop.node.advance(5 * HOUR)
    shop.node.crash()
    page = shop.limits.get(NAME, after="a", count=1)
    assert (page.waiting, page.keys, page.next) == (7, [LimitKey("b", running=0, waiting=2)], "b")
    shop.limits.resume(NAME)
    for run in runs:
        run.result()
    assert (shop.order, shop.peak, shop.limits.get(NAME).keys) == ("abcabaa", 1, [])


def test_a_change_reaches_the_waiting_calls_and_long_attempts_keep_their_permits(shop):
    shop.limits.set(NAME, per_key=LimitBounds(at_once=1))
    shop.start("aaaab", takes=240)
    shop.node.advance(60)
    assert shop.order == "ab"
    shop.limits.set(NAME, per_key=LimitBounds(at_once=2))
    [limit] = shop.limits.list()
    assert (shop.order, limit.expired, limit.per_key) == ("aba", 0, LimitBounds(at_once=2))
    shop.limits.delete(NAME)
    shop.node.advance(60)
    assert (shop.running, shop.stopped, shop.limits.list()) == (5, 0, [])


def test_retries_count_for_the_rate(shop):
    assert shop.limits.set(NAME, rate=2, period=HOUR).period == HOUR
    begin = shop.node.now
    shop.start("a", failures=4)
    shop.node.advance(5 * HOUR)
    assert [(time - begin) // HOUR for time in shop.times] == [0, 0, 1, 1, 2]


def test_a_waiting_call_can_be_cancelled_terminated_or_time_out(shop):
    shop.limits.pause(NAME)
    runs = shop.start("abc", within=3600)
    shop.node.advance(300)
    runs[0].cancel()
    runs[1].terminate()
    assert shop.limits.get(NAME).waiting == 1
    shop.node.advance(2 * HOUR)
    assert [run.describe().state for run in runs] == ["cancelled", "terminated", "failed"]
    assert shop.limits.get(NAME).waiting == 0
    shop.limits.resume(NAME)
    shop.start("d")
    assert shop.order == "d"


def test_attempts_stop_before_their_permits_go_to_others(posthorn_node):
    shop = Shop(posthorn_node, nodes=3, shards=3)
    shop.limits.set(NAME, at_once=2)
    runs = shop.start("aaabbb", takes=30)
    for victim in (1, 2, 3):
        # A permit expires only after its lease and the stop time of its attempt.
        shop.node.isolate(victim, down_for=45)
        shop.node.advance(50)
    for run in runs:
        run.result()
    assert shop.peak == 2
    assert shop.stopped > 0
    assert shop.limits.get(NAME).expired > 0


def test_invalid_limits_are_rejected(shop):
    with pytest.raises(TypeError, match="LimitBounds"):
        shop.limits.set(NAME, per_key=1)
    for at_once in (0, float("nan")):
        with pytest.raises(posthorn.InvalidError, match="at_once"):
            shop.limits.set(NAME, at_once=at_once)
    with pytest.raises(posthorn.InvalidError, match="needs a 'rate'"):
        shop.limits.set(NAME, period=60)
    shop.limits.delete(NAME)
    with pytest.raises(posthorn.NotFoundError):
        shop.limits.get(NAME)
