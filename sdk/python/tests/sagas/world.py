"""All that is outside of the workflow: the functions of its steps, the faults, and the log of a history."""

import asyncio
from contextlib import suppress
from dataclasses import replace

import posthorn
from posthorn._duration import date_of

from .ledger import Ledger
from .messages import MessageLedger
from .program import Dice, generate

FAULT_POINTS = [
    "publish.received",
    "publish.accepted",
    "batch.sent",
    "commit.begun",
    "commit.all_written",
    "commit.done",
    "commit.handed_over",
    "commit.answered",
    "turn.taken",
    "turn.handled",
    "turn.finished",
    "arrived",
]
# This is longer than a run waits for a cancelled step.
LONG_DELAY = 70_000


def seconds(milliseconds):
    return None if milliseconds is None else milliseconds / 1000


class World:
    def __init__(self, seed, nodes, seen):
        self.dice = Dice(seed)
        self.styles = Dice(f"styles {seed}")
        self.code = generate(self.dice, self.styles)
        self.ledger = Ledger(self.code)
        self.messages = MessageLedger(self.ledger.broken)
        self.log = [f"{id}: {statement}" for id, statement in enumerate(self.code.statements)]
        self.log.append(str(replace(self.code, statements=[])))
        self.node = None
        self.is_deployed = False
        self.has_bug = True
        self.is_outage = False
        self.last_round = 0
        self.busy_until = 0
        self._nodes = nodes
        self._seen = seen
        self._has_lost_worker = False
        self._fault_count = 0
        self._fault_ends_at = 0
        # These requests have their effects even if their worker dies.
        self._in_flight = []

    @property
    def now(self):
        return date_of(self.node.now)

    def note(self, text):
        self.log.append(f"{self.now % 1_000_000} {text}")

    def count(self, what, detail=""):
        self._seen[what] += 1
        self.note(f"{what} {detail}")

    def next_round(self):
        self.last_round += 1
        return self.last_round

    def next_delay(self):
        """Returns how long a slow request takes."""
        delay = LONG_DELAY if self.dice.one_in(4) else self.dice.below(5000)
        self.busy_until = max(self.busy_until, self.now + delay)
        return delay

    def land_requests(self):
        for at, land in self._in_flight:
            if at <= self.now:
                land()
        self._in_flight = [(at, land) for at, land in self._in_flight if at > self.now]

    def clean_up(self, body):
        self.land_requests()
        self.count("clean-ups" if body.id == 0 else "clean-ups of children")
        self.ledger.on_cleanup(body)
        if self.is_outage:
            raise ConnectionError("no connection")

    async def attempt(self, request, step_key):
        key, statement = posthorn.attempt().key, self.code.statements[request.id]

        def decide():
            return self.ledger.decide(key, request, not self.dice.one_in(10))

        self.land_requests()
        self.note(f"attempt {request} {key}")
        self.ledger.on_attempt(key, request, step_key)
        if not request.is_undo:
            self._check_attempts(request, statement.attempts - posthorn.attempt().attempts - 1)
        if self.is_outage or self.dice.one_in(5):
            raise ConnectionError("no connection")
        if statement.op == "slow_step" and not request.is_undo:
            await self._take_time(decide)
        if not decide():
            raise posthorn.Reject("refused")
        if self.dice.one_in(12):
            await self._kill_worker(self.node.aio)
        if self.dice.one_in(6):
            raise ConnectionError("the reply was lost")
        return request

    def break_node(self):
        self.node.advance(seconds(max(self._fault_ends_at - self.now, 0)))
        how = self.dice.pick(["restart", "crash", "pause", "isolate"])
        victim, time = 1 + self.dice.below(self._nodes), self.dice.below(3000 * self._nodes)
        self.count("faults of nodes", f"{how} {victim} for {time} ms")
        self._fault_count += 1
        if self._nodes == 1 and how in ("pause", "isolate"):
            self.node.fail_at(self.dice.pick(FAULT_POINTS), 1 + self.dice.below(6))
        else:
            self._fault_ends_at = self.now + time
            getattr(self.node, how)(victim, down_for=seconds(time))

    def break_worker(self, kinds):
        if self.dice.one_in(4):
            self.count("deploys")
            self._has_lost_worker = self.is_deployed = True
            self.node.deploy(kinds)
        else:
            self._kill_worker(self.node)

    def _kill_worker(self, node):
        self.count("killed workers")
        self._has_lost_worker = True
        return node.kill_worker(down_for=seconds(self.dice.below(3000)))

    def _check_attempts(self, request, left):
        # A lost attempt does not count against the limit.
        if left < 0 and self._fault_count == 0 and not self._has_lost_worker:
            self.ledger.report("a step has too many attempts", request)
        if left == 0:
            self.count("last attempts by a step's own limit")

    async def _take_time(self, land):
        delay = self.next_delay()
        self.note(f"it takes {delay} ms")
        if self.dice.one_in(3):
            await self.node.aio.sleep(seconds(delay))
            return
        end = self.now + delay
        faults_before = -1 if self.now < self._fault_ends_at and self._nodes > 1 else self._faults()
        if delay < LONG_DELAY:
            self._in_flight.append((end, land))
        # This request ignores an abort.
        while self.now < end:
            with suppress(asyncio.CancelledError):
                await self.node.aio.advance(seconds(end - self.now))
        # Nothing is promised for a lost attempt that goes on for more than 20 s.
        if delay == LONG_DELAY and self._faults() != faults_before:
            raise ConnectionError("the request has expired")

    def _faults(self):
        return self._fault_count + self.node.fault_points_reached
