"""Takes one generated workflow through a generated history of faults and commands."""

from collections import Counter
from contextlib import suppress

from posthorn import CallTimeoutError, PosthornError, RejectedError
from posthorn.testing import TestNode

from .auditor import Auditor, is_active
from .diary import diary_kind
from .interpreter import Numbered, bank_kind, inquiry, nudge, saga_kind
from .ledger import request_of
from .world import World, seconds

# A retry needs the code, and so may wait a minute for the lost workers of its release after each restart.
CALL_SECONDS = 300
# An ended run is kept for seven days.
PAST_RETENTION_SECONDS = 8 * 86_400


class History:
    def __init__(self, seed, nodes=1, **options):
        self.seen = Counter()
        self._options = {"seed": seed, "nodes": nodes, "timeout": CALL_SECONDS, **options}
        self._world = World(seed, nodes, self.seen)
        self.log, self._dice, self._ledger = self._world.log, self._world.dice, self._world.ledger
        self._messages = self._world.messages
        bank, diary = bank_kind(self._world), diary_kind(self._world.styles)
        self._saga = saga_kind(self._world, bank, diary)
        self._kinds = [self._saga, bank, diary]
        self._auditor = Auditor(self._world, bank, diary)
        self._updates = []

    def play(self):
        """Returns the broken promises."""
        tuning = {"check_replay": self._dice.one_in(2)}
        tuning |= {name: 1 for name in ("cached_runs", "concurrent_steps") if self._dice.one_in(4)}
        with TestNode(self._kinds, **self._options, **tuning) as node:
            self._node = self._world.node = node
            self._run = node.run(self._saga, "0")
            try:
                self._play_events()
                self._check_end()
            except PosthornError as error:
                self._ledger.broken.append(repr(error))
            return list(dict.fromkeys(self._ledger.broken))

    def _play_events(self):
        dice = self._dice
        if dice.one_in(3):
            self._node.start_worker()
        self._start()
        for _ in range(3 + dice.below(20)):
            self._node.advance(seconds(dice.below(10 if dice.one_in(3) else 1500)))
            self._disturb()
        self._world.is_outage = False
        for _ in range(dice.below(3)):
            self._settle(is_final=False)
            (self._reset if dice.one_in(3) else self._retry)()

    def _check_end(self):
        self._settle(is_final=True)
        # A step that was forgotten would now be attempted.
        self._node.advance(5)
        self._auditor.audit(is_final=True)
        self._check_messages()
        self._ledger.check_at_end()
        if self._options["nodes"] == 1:
            self._check_erasure()
        self._world.note(self._node.fingerprint())

    def _check_erasure(self):
        self._node.stop_worker()
        self._node.restart(down_for=PAST_RETENTION_SECONDS)
        self._node.advance(PAST_RETENTION_SECONDS + 5)
        self._node.start_worker()
        if self._auditor.describe() is None:
            self._world.count("erased runs")
            self._check_signals(None)
        with suppress(RejectedError):
            if self._node.start(self._saga, "0", id=0, round=0).started:
                self._ledger.broken.append("a name has started a second run")

    def _disturb(self):
        match self._dice.below(16):
            case 0:
                self._world.is_outage = not self._world.is_outage
            case 1:
                self._send_signal()
            case 3 if self._dice.one_in(2):
                self._cancel()
            case 4 | 5:
                self._retry()
            case 6 | 7:
                self._world.break_node()
            case 8 | 9:
                self._world.break_worker(self._kinds)
            case 10 | 11:
                self._send_update()
            case 12 if self._dice.one_in(2):
                self._reset()
            case 13 if self._world.code.is_replaced:
                self._replace()
            case 2 | 13:
                self._join_with_signal()

    def _start(self):
        if not self._dice.one_in(3):
            self._node.start(self._saga, "0", id=0, round=0)
            return
        if self._dice.one_in(2):
            self._world.break_node()
        if self._start_with_signal(0, "join") != "started":
            self._messages.report("the first start has not started a run", 1)

    def _send_signal(self):
        number = next(self._messages.numbers)
        self._run.signal(nudge, Numbered(number))
        self._messages.on_signal(number, True)
        self._world.note(f"signal {number}: sent")

    def _start_with_signal(self, variant, reuse):
        """Returns "started", "joined" or the refusal. The run's own input has the variant 0."""
        number = next(self._messages.numbers)

        def send(timeout):
            client = self._node.with_options(reuse=reuse, key=str(number), timeout=timeout)
            try:
                run = client.signal_with_start(self._saga, "0", nudge, Numbered(number), id=0, round=variant)
            except RejectedError as error:
                return str(error)
            return "started" if run.started else "joined"

        try:
            outcome = send(100)
        except CallTimeoutError:
            # A signal waits while its run is stopped.
            self._retry()
            outcome = send(CALL_SECONDS)
        is_accepted = outcome in ("started", "joined")
        self._messages.on_signal(number, is_accepted)
        self._world.note(f"signal {number}: {outcome}")
        if is_accepted:
            self._world.count(f"signals that {outcome} a run")
        return outcome

    def _join_with_signal(self):
        variant, reuse = self._dice.below(2), self._dice.pick(["join", "refuse"])
        outcome = self._start_with_signal(variant, reuse)
        if outcome.startswith("the run has ended"):
            return
        must_refuse = variant != 0 and reuse == "refuse"
        if must_refuse:
            self._world.count("refused starts")
        if ("exists with another input" if must_refuse else "joined") not in outcome:
            self._ledger.broken.append("a start has ignored its policy")

    def _replace(self):
        run = self._auditor.describe()
        # A completed run waits for an undo that was retried.
        if is_active(run) or run.waits_for:
            return
        self._auditor.audit()
        must_start = run.state != "compensation_failed"
        if must_start:
            self._world.count("replaced runs")
            self._auditor.is_history_whole = False
            self._ledger.on_replacement(self._world.last_round)
            self._messages.before_erasure(run)
        if (self._start_with_signal(0, "new") == "started") != must_start:
            self._ledger.broken.append("a start has ignored its policy")

    def _ask_update(self, number, timeout):
        """Returns None if the update is still open, or was lost."""
        try:
            reply = self._run.with_options(key=str(number), timeout=timeout).update(inquiry, Numbered(number))
        except RejectedError as error:
            reply = str(error)
        except CallTimeoutError:
            reply = None
        self._world.note(f"update {number}: {reply}")
        if reply is not None:
            self._messages.on_reply(number, reply)
        return "answered" if isinstance(reply, int) else reply

    def _send_update(self):
        if not self._updates or not self._dice.one_in(4):
            self._updates.append(next(self._messages.numbers))
        self._ask_update(self._updates[-1], 0.05)

    def _check_messages(self):
        for number in self._updates:
            if reply := self._ask_update(number, 60):
                self._world.count(f"updates: {reply}")
            else:
                self._messages.report("an update is never answered", number)
        run = self._auditor.describe()
        self._check_signals(run)
        self._messages.check_updates(run, self._auditor.is_history_whole)
        self._messages.before_erasure(run)

    def _check_signals(self, run):
        letters = self._node.dead_letters(self._saga)
        self._world.note(f"the dead letters are {[letter.body for letter in letters]}")
        self._messages.on_dead_letters(letters)
        self._messages.check_signals(run)

    def _reset(self):
        step = 1 + self._dice.below(self._auditor.describe().step_count)
        try:
            plan = self._run.plan_reset(step)
        except RejectedError:
            self._world.count("refused resets")
            return
        self._auditor.audit()
        effects = self._allow_repetitions(plan)
        self._auditor.is_history_whole = False
        if self._dice.one_in(4):
            self._world.break_node()
        with suppress(RejectedError):
            self._run.reset(plan)
            # The plan has named these as dropped. The run owes them again only when its code has registered them anew.
            for dropped in plan.dropped_compensations:
                if dropped.type is None:
                    self._ledger.call(request_of(dropped)).has_stopped = False
            self._world.count("resets to the beginning" if step == 1 else "resets to a later step", plan)
            if plan.redelivered:
                self._world.count("resets that redeliver")
            self._auditor.effects_before_reset = effects

    def _allow_repetitions(self, plan):
        """Returns the number of effects so far for each function that gets a new key."""
        steps, effects = self._auditor.describe().steps, {}
        for step in plan.repeated:
            if not step.same_key and step.name not in ("clean-up", "diary/1"):
                request = request_of(steps[step.number - 1])
                self._ledger.on_repeat(request)
                if step.kind == "function":
                    effects[step.name] = self._ledger.call(request).effects
        return effects

    def _cancel(self):
        self._auditor.describe()
        self._world.count("cancels")
        with suppress(RejectedError):
            self._run.cancel()

    def _retry(self):
        run = self._auditor.describe()
        if run.state == "stopped":
            self._world.has_bug = False
        elif run.state.endswith("failed"):
            self._auditor.audit()
            self._messages.before_retry(run)
            self._auditor.is_history_whole = False
        else:
            return
        self._world.count(f"retries of {run.state}")
        with suppress(RejectedError):
            self._run.retry()

    def _settle(self, is_final):
        for count in range(1, 61):
            self._node.advance(1.5 * count)
            is_quiet = not is_final or self._world.now > self._world.busy_until + 1000
            runs = self._auditor.describe_all()
            if runs[0].state == "stopped":
                self._retry()
            if is_quiet and not any(map(is_active, runs.values())):
                return
