"""The outside system.

It deduplicates by key, like a payment provider, and checks the promises of docs/services/workflows.md.
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Request:
    """A round is one pass of the outermost run from its beginning."""

    id: int
    round: int
    is_undo: bool = False

    @property
    def undo(self):
        return Request(self.id, self.round, is_undo=True)

    @property
    def step_name(self):
        return f"{self.id} {self.round}"


def request_of(step):
    if step.kind == "child":
        return Request(step.input.body["id"] - 1, step.input.body["round"])
    return Request(**step.input.body) if step.name == "bank/1" else Request(*map(int, step.name.split()))


@dataclass
class Call:
    request: Request
    effects: int = 0
    effects_max: int = 1
    is_in_effect: bool = False
    is_cleaned: bool = False
    overlaps_cleanup: bool = False
    has_cleaned_up: bool = False
    """The run with this body has begun its clean-up."""
    has_succeeded: bool = False
    has_failed: bool = False
    is_compensated: bool = False
    is_undone_by_parent: bool = False
    has_late_attempt: bool = False
    is_unknown: bool = False
    """A run has named it as of unknown outcome."""
    has_stopped: bool = False
    """The run was seen to have stopped after this buggy step, and so must have kept its compensation."""


class Ledger:
    def __init__(self, code):
        self.broken = []
        self._compensates = code.compensates
        self._is_undone_at_once = code.is_undone_at_once
        self._statements = code.statements
        self._owners = {}
        self._decisions = {}
        self._calls = {}

    def call(self, request):
        return self._calls.setdefault(request, Call(request))

    def report(self, promise, request):
        self.broken.append(f"{promise} (statement {request.id}, round {request.round})")

    def on_success(self, request, result):
        """A replay reports its successes again."""
        self.call(request).has_succeeded = True
        if result.round != request.round:
            self.report("a step got the result of an undone round", request)
        if self._statements[request.id].op not in ("child", "actor_call"):
            self._check_effect(self.call(request))

    def on_failure(self, request):
        """The code has seen the failure of a step. The effects of the actor are known only at an audit."""
        own = self.call(request)
        is_due = self._is_undone_at_once(request.id) and self._statements[request.id].op != "actor_call"
        if is_due and own.is_in_effect and not (own.has_failed or own.is_compensated or own.is_unknown):
            self.report("the code has seen a failure before its undo", request)
        own.has_failed = True

    def on_attempt(self, key, request, step_key=None):
        """`step_key` is set for the option `undo`."""
        own = self.call(request)
        if self._owners.get(key, own) is not own:
            self.report("a key is shared", request)
        self._owners[key] = own
        own.has_late_attempt |= own.is_compensated
        own.overlaps_cleanup |= own.is_cleaned
        if not request.is_undo:
            return
        inside = self._inside(request)
        for one in inside:
            one.is_compensated = True
        is_right_key = self._owners.get(step_key) is inside[0] and self._decisions.get(step_key)
        # After a reset, the effect may be that of an earlier key.
        if step_key and own.effects_max == 1 and inside[0].is_in_effect and not is_right_key:
            self.report("an undo has the wrong key of its step", request)

    def decide(self, key, request, accepts):
        """Returns False if the request is refused. The first decision about a key stays."""
        if key not in self._decisions and accepts:
            self._on_effect(request)
        return self._decisions.setdefault(key, accepts)

    def on_cleanup(self, body):
        self.call(body).has_cleaned_up = True
        for one in self._inside(body):
            one.is_cleaned = True
        for one in self._walk(body, is_leaf=lambda id: self._statements[id].op == "child"):
            may_be_undone = self._is_undone_at_once(one.request.id) and not one.has_succeeded
            if one.is_compensated and not one.is_unknown and not may_be_undone:
                self.report("a compensation came before the clean-up", body)

    def check_cleanup(self, body, is_expected):
        if self.call(body).has_cleaned_up == is_expected or self.call(body).is_unknown:
            return
        if is_expected:
            self.report("a cancelled run has not cleaned up", body)
        else:
            self.report("a run has cleaned up without a cancellation", body)

    def on_repeat(self, request):
        """The plan of a reset says that this step is repeated with new keys. The run forgets its first effects."""
        for one in self._inside(request):
            one.is_unknown = True
            one.effects_max += 1
            self.call(one.request.undo).effects_max += 1

    def on_replacement(self, round):
        """A new run owes nothing for the one that it replaces."""
        for one in self._inside(Request(0, round)):
            one.is_unknown = True

    def on_bank_entries(self, entries):
        """Takes all that the actor has committed so far."""
        for entry in entries:
            self.call(entry).effects = 0
        for entry in entries:
            self.call(entry).effects += 1
            own = self.call(Request(entry.id, entry.round))
            own.is_in_effect = not entry.is_undo and not own.is_undone_by_parent
            if self.call(entry).effects > own.effects:
                self.report("a call was undone without its effect", entry)
            # A retry repeats a call whose outcome its run did not await.
            if own.effects > 1 and self._compensates and not own.is_unknown:
                self.report("an effect happened twice", entry)

    def check_undone(self, body, named=()):
        """The run with this body has failed or was cancelled in this round, and names these compensations as failed."""
        for one in self._walk(body, is_leaf=lambda id: id in named):
            has_undo = self._compensates and (self._statements[one.request.id].op != "buggy_step" or one.has_stopped)
            if one.is_in_effect and has_undo and not one.is_unknown and one.request.id not in named:
                self.report("an effect is neither undone nor named", one.request)

    def check_kept(self, body, kept):
        """The run with this body has completed in this round, and has received or named these statements."""
        for one in self._walk(body, is_leaf=lambda id: self._statements[id].op == "child"):
            id = one.request.id
            if one.is_in_effect and self._is_undone_at_once(id) and not one.is_unknown and id not in kept:
                self.report("an effect is neither kept nor undone", one.request)

    def check_at_end(self):
        for one in self._calls.values():
            if one.overlaps_cleanup and not one.is_unknown:
                self.report("a step went on during the clean-up", one.request)
            if one.has_late_attempt and not one.is_unknown:
                self.report("an attempt started after its compensation", one.request)
            if self._statements[one.request.id].op == "actor_call":
                self._check_effect(one)

    def _on_effect(self, request):
        own = self.call(request)
        own.overlaps_cleanup |= own.is_cleaned
        own.effects += 1
        if own.effects > own.effects_max:
            self.report("an effect happened twice", request)
        own.is_in_effect = not request.is_undo
        # The compensation of a child undoes all of its calls.
        for one in self._inside(request) if request.is_undo else ():
            one.is_in_effect = False
            one.is_undone_by_parent = one.request.id != request.id

    def _check_effect(self, call):
        if call.has_succeeded and call.effects == 0:
            self.report("a step succeeded without an effect", call.request)

    def _inside(self, request):
        return list(self._walk(request, is_leaf=lambda id: False))

    def _walk(self, request, is_leaf):
        id = request.id
        while id < self._statements[request.id].end:
            yield self.call(Request(id, request.round))
            id = self._statements[id].end if is_leaf(id) else id + 1
