"""Any value comes back as it went in. Otherwise it is refused."""

import itertools
from contextlib import suppress

import pytest

import posthorn
from posthorn._codec import codec_of, instances, trailer

hypothesis = pytest.importorskip("hypothesis")

from random_values import CASES, is_identical  # noqa: E402

_numbers = itertools.count()


def for_all_cases(check, count, shrinks=True):
    phases = [hypothesis.Phase.generate, *([hypothesis.Phase.shrink] if shrinks else [])]
    checks = list(hypothesis.HealthCheck)
    settings = hypothesis.settings(
        max_examples=count, database=None, deadline=None, phases=phases, suppress_health_check=checks
    )
    hypothesis.seed(1)(settings(hypothesis.given(case=CASES)(check)))()


def check_codecs(case, outcomes):
    """Adds to `outcomes` how many of the uses have kept the value."""
    kept = 0
    for use in ({}, {"use": "reply"}, {"keeps_unknown": True}):
        codec = codec_of(case.hint, **use)
        try:
            body = codec.encode(case.value, "value")
        except posthorn.EncodeError:
            continue
        assert is_identical(codec.decode(body, "value"), case.value), "it has changed in silence"
        kept += 1
    outcomes.append(kept)


def test_a_codec_keeps_a_value_or_says_that_it_cannot():
    outcomes = []
    for_all_cases(lambda case: check_codecs(case, outcomes), 600)
    # Refusing every value would also pass.
    assert outcomes.count(3) > len(outcomes) / 2


def test_the_property_finds_a_subclass_that_is_read_as_its_base(monkeypatch):
    monkeypatch.setattr(instances.Instance, "_check_subclass", lambda *_: None)
    with pytest.raises(AssertionError, match="changed in silence"):
        for_all_cases(lambda case: check_codecs(case, []), 600, shrinks=False)


def test_the_property_finds_a_trailer_that_is_not_read(monkeypatch):
    monkeypatch.setattr(trailer, "_branch", lambda *_: {})
    with pytest.raises(AssertionError, match="changed in silence"):
        for_all_cases(lambda case: check_codecs(case, []), 600, shrinks=False)


def kinds_for(hint, value, seen):
    """Each handler that reads a value adds it to `seen`."""

    @posthorn.actor("keeper", attempts=1)
    class Keeper:
        kept: list[hint] = []
        entries = posthorn.Map[hint]()

        def keep(self) -> None:
            self.kept.append(value)

        def put(self) -> None:
            self.entries["a"] = value

        def look(self) -> None:
            seen.extend([*self.kept, *self.entries.page().values()])

        def take(self, given: hint) -> None:
            seen.append(given)

        def give(self) -> hint:
            return value

    def make() -> hint:
        return value

    signal = posthorn.Signal("sent", list[hint])

    @posthorn.workflow("reader", signals=[signal], updates=[])
    async def reader(w: posthorn.WorkflowContext, source: str) -> None:
        once = w.with_options(attempts=1)
        seen.extend([await once.step(make)] if source == "step" else await w.signal(signal))

    return Keeper, reader, signal


def test_states_maps_messages_and_results_keep_a_value_or_say_that_they_cannot(posthorn_node, caplog, monkeypatch):
    monkeypatch.setattr(posthorn.Signal, "defined", {})
    node, kept = posthorn_node(kinds_for(int, 0, [])[:2]), set()

    def check(case):
        seen = []
        keeper, reader, signal = kinds_for(case.hint, case.value, seen)
        node.deploy([keeper, reader])
        places = {
            "state": lambda id: (node.call(keeper.keep, id), node.call(keeper.look, id)),
            "map": lambda id: (node.call(keeper.put, id), node.call(keeper.look, id)),
            "message": lambda id: node.call(keeper.take, id, case.value),
            "result": lambda id: seen.append(node.call(keeper.give, id)),
            "step": lambda id: node.start(reader, id, "step"),
            "signal": lambda id: node.signal_with_start(reader, id, signal, [case.value], "signal"),
        }
        for place, use in places.items():
            seen.clear()
            caplog.clear()
            is_refused = True
            with suppress(posthorn.EncodeError, posthorn.RejectedError, posthorn.DecodeError):
                use(str(next(_numbers)))
                is_refused = False
            if not (is_refused or "cannot be stored" in caplog.text):
                # A replay reads the value again.
                assert seen and all(is_identical(one, case.value) for one in seen), f"it has changed in the {place}"
                kept.add(place)

    for_all_cases(check, 25)
    assert len(kept) == 6
