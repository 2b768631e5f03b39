"""A replay gives the code what it was given at first, whatever its type hints say now."""

import decimal
import io
import itertools
import json
from collections.abc import Callable
from dataclasses import field, make_dataclass
from decimal import Decimal
from typing import Annotated, Any

import pytest

import posthorn
from scripted_run import BEGUN, as_of_0_5, line_of, words

Plain = dict[str, Any]
SOURCES = ["input", "signal", "update", "result"]


def usage(*fields: Any) -> type:
    return make_dataclass("Usage", fields)


CENTS = usage(("cents", int))
DISCOUNTED = usage(("cents", int), ("discount", int, 0))


def bill(source: str, hint: Any, show: Callable[[Any], object] = vars) -> Any:
    """Returns code that reads one value, reports it, and waits."""
    signal, update = posthorn.Signal("used", hint), posthorn.Update("use", hint)

    def fetch() -> hint:
        raise NotImplementedError

    async def from_input(w: posthorn.WorkflowContext, value: hint, /) -> None:
        w.report(show(value))
        await w.sleep(1)

    async def from_step(w: posthorn.WorkflowContext) -> None:
        step = w.signal(signal) if source == "signal" else w.update(update) if source == "update" else w.step(fetch)
        value = await step  # reads
        await from_input(w, value.value if source == "update" else value)

    return from_input if source == "input" else from_step


def history_of(scripted_run: Any, source: str, hint: Any, body: object, **options: Any) -> list[Plain]:
    run = scripted_run(bill(source, hint, **options))
    run.start([{**BEGUN, "body": body if source == "input" else {}}])
    if source != "input":
        run.end(1, since=1000, body=body)
    return list(run.history)


def notes_of(history: list[Plain]) -> dict[int, Plain]:
    return {entry.get("step", 0): entry["note"] for entry in as_of_0_5(history) if "note" in entry}


def check(code: Any, history: list[Plain]) -> posthorn.DeployReport:
    entries = [
        {**entry, "json": json.dumps(entry.get("body"))}
        | ({"note": json.dumps(entry["note"])} if "note" in entry else {})
        for entry in history
    ]
    page = {"format": 1, "name": "flow/1", "state": "running", "from": 0, "entries": entries}
    export = io.StringIO(f'{json.dumps(page)}\n{{"exported":1}}')
    return posthorn.check_runs([posthorn.workflow("flow")(code)], export)


def as_of_0_4(history: list[Plain]) -> list[Plain]:
    return [{name: one for name, one in entry.items() if name not in ("note", "since")} for entry in history]


@pytest.mark.parametrize("source", SOURCES)
def test_a_note_has_the_defaults_and_the_ignored_fields(scripted_run: Any, source: str) -> None:
    step = int(source != "input")
    hint = usage(("lines", list[DISCOUNTED]))  # type: ignore[valid-type]
    notes = notes_of(history_of(scripted_run, source, hint, {"lines": [{"cents": 1, "x": 2}], "y": 3}, show=str))
    assert notes[step] == {
        "as": "taken",
        "value": {"lines": [{"cents": 1, "discount": 0}]},
        "ignored": ["lines.*.x", "y"],
    }
    plain = notes_of(history_of(scripted_run, source, CENTS, {"cents": 1}))
    assert plain.get(step) == (None if source == "result" else {"as": "taken"})


@pytest.mark.parametrize("source", SOURCES)
def test_computed_and_changed_defaults_keep_their_first_values(scripted_run: Any, source: str) -> None:
    serials = itertools.count(1)

    def hint(discount: int) -> type:
        return usage(
            ("cents", int), ("discount", int, discount), ("serial", int, field(default_factory=serials.__next__))
        )

    history = history_of(scripted_run, source, hint(0), {"cents": 5})
    result = scripted_run(bill(source, hint(3))).start(history)
    assert (result["progress"], result.get("notes")) == ({"cents": 5, "discount": 0, "serial": 1}, None)
    required = usage(("cents", int), ("discount", int))
    assert scripted_run(bill(source, required)).start(history)["progress"] == {"cents": 5, "discount": 0}


@pytest.mark.parametrize("source", SOURCES)
def test_a_new_field_takes_its_default_once_and_a_rollback_still_replays(scripted_run: Any, source: str) -> None:
    newer = usage(("cents", int), ("serial", int, field(default_factory=itertools.count(1).__next__)))
    run = scripted_run(bill(source, newer))
    first = run.start(history_of(scripted_run, source, CENTS, {"cents": 5}))
    assert first["progress"] == run.start()["progress"] == {"cents": 5, "serial": 1}
    assert scripted_run(bill(source, CENTS)).start(run.history)["progress"] == {"cents": 5}


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize(
    ("newer", "reason"),
    [(usage(("cents", str), ("currency", str)), "cannot read"), (CENTS, "another value for the field 'cents'")],
)
def test_a_taken_value_that_would_differ_stops_the_run(
    scripted_run: Any, source: str, newer: type, reason: str
) -> None:
    history = history_of(scripted_run, source, usage(("cents", str)), {"cents": "605"})
    result = scripted_run(bill(source, newer)).start(history)
    assert (result["verdict"], result["entries"], result.get("notes")) == ("stopped", [], None)
    assert reason in result["reason"]
    assert f"at {__file__}:" in result["reason"]
    assert reason in check(bill(source, newer), history).stopping[0].reason


@pytest.mark.parametrize("source", SOURCES)
def test_an_ignored_field_stops_the_run_unless_version_0_5_has_begun_it(scripted_run: Any, source: str) -> None:
    history = history_of(scripted_run, source, DISCOUNTED, {"cents": 1000, "discount": 400, "other": 1})
    renamed = bill(source, usage(("cents", int), ("rebate", int, 0)))
    reason = "its code ignores the field 'discount'"
    assert reason in scripted_run(renamed).start(history)["reason"]
    assert f"flow/1 would stop: {reason}" in str(check(renamed, history))
    assert scripted_run(renamed).start(as_of_0_5(history))["verdict"] == "waiting"
    report = check(renamed, as_of_0_5(history))
    assert report.passed and f"flow/1 has a warning: {reason}" in str(report)
    mapped = usage(("cents", int), ("rebate", Annotated[int, posthorn.JsonName("discount")], 0))
    assert scripted_run(bill(source, mapped)).start(history)["progress"] == {"cents": 1000, "rebate": 400}


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("discount", [0, 400])
def test_a_field_that_an_alias_or_a_validator_reads_is_not_ignored(
    scripted_run: Any, source: str, discount: int
) -> None:
    pydantic = pytest.importorskip("pydantic", minversion="2")
    serial = (int, pydantic.Field(default_factory=itertools.count().__next__))
    alias = pydantic.Field(0, validation_alias=pydantic.AliasChoices("rebate", "discount"))
    rename = pydantic.model_validator(mode="before")(lambda data: {"rebate": data.get("discount", 0), **data})
    history = history_of(scripted_run, source, DISCOUNTED, {"cents": 1000, "discount": discount})
    for verdict, rebate, validators in (("waiting", alias, {}), ("waiting", 0, {"up": rename}), ("stopped", 0, {})):
        model = pydantic.create_model(
            "Usage", cents=(int, ...), rebate=(int, rebate), serial=serial, __validators__=validators
        )
        assert scripted_run(bill(source, model)).start(history)["verdict"] == verdict


def test_a_recorded_value_must_keep_its_fields_too(scripted_run: Any) -> None:
    def release(hint: Any) -> Any:
        def price() -> hint:
            return hint(5)

        return scripted_run(lambda w: w.run("price", price) and w.sleep(1))

    assert "ignores the field 'discount'" in release(CENTS).start(release(DISCOUNTED).history_after())["reason"]


@pytest.mark.parametrize("source", ["signal", "update"])
def test_an_invalid_message_stays_invalid_under_a_looser_hint(scripted_run: Any, source: str) -> None:
    history = history_of(scripted_run, source, CENTS, {})
    looser = bill(source, usage(("cents", int, 9)))
    result = scripted_run(looser).start(history)
    assert (result["verdict"], result["entries"], result.get("progress")) == ("waiting", [], None)
    assert check(looser, history).passed


@pytest.mark.parametrize("source", ["input", "result"])
def test_a_corrected_hint_reads_the_input_or_result_at_which_a_run_has_ended(scripted_run: Any, source: str) -> None:
    history = history_of(scripted_run, source, usage(("amount", int)), {"cents": 5, "other": 1})
    run = scripted_run(bill(source, CENTS))
    assert run.start(history)["progress"] == run.start()["progress"] == {"cents": 5}


@pytest.mark.parametrize(
    ("body", "doubt"), [({"cents": "x"}, "skips the signal 'used'"), ({"cents": 1, "x": 1}, "ignores the field 'x'")]
)
def test_a_history_without_notes_replays_as_before_and_the_check_reports_its_doubts(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, body: Plain, doubt: str
) -> None:
    history, code = as_of_0_4(history_of(scripted_run, "signal", CENTS, body)), bill("signal", CENTS)
    caplog.clear()
    result = scripted_run(code).start(history)
    assert (result["verdict"], result["entries"], result.get("notes"), caplog.messages) == ("waiting", [], None, [])
    assert doubt in check(code, history).warnings[0].reason


def test_the_defaults_of_parameters_keep_their_values_or_the_run_stops(scripted_run: Any) -> None:
    def release(hint: Any, fee: object, sentinel: object = print) -> Any:
        async def code(w: posthorn.WorkflowContext, seats: int, fee: hint = fee, log: Any = sentinel) -> None:  # fee
            w.report(str(fee * seats))
            await w.sleep(1)

        return scripted_run(code)

    begun = [{**BEGUN, "body": {"seats": 3}}]
    for hint in (Decimal, Any):
        run = release(hint, Decimal(15))
        assert run.start(begun)["progress"] == run.start()["progress"] == "45"
        result = release(hint, Decimal(16)).start(run.history)
        assert result["progress"] == "45" if hint is Decimal else result["reason"].endswith(line_of(__file__, "fee"))


def test_the_defaults_of_items_in_a_set_keep_their_values(scripted_run: Any) -> None:
    def hint(count: int) -> Any:
        return set[make_dataclass("Item", [("sku", str), ("count", int, count)], frozen=True)]  # type: ignore[misc]

    def show(items: Any) -> Plain:
        return dict(sorted((item.sku, item.count) for item in items))

    history = history_of(scripted_run, "signal", hint(1), [{"sku": "b"}, {"sku": "a", "count": 5}], show=show)
    assert scripted_run(bill("signal", hint(2), show)).start(history)["progress"] == {"a": 5, "b": 1}


def test_a_model_of_pydantic_is_converted_once_and_its_defaults_stay_unset(scripted_run: Any) -> None:
    pydantic = pytest.importorskip("pydantic", minversion="2")
    hint = pydantic.create_model(
        "Patch",
        cents=(Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)], ...),
        serial=(int, pydantic.Field(default_factory=itertools.count(1).__next__)),
    )

    def show(patch: Any) -> list[object]:
        return [patch.cents, patch.serial, sorted(patch.model_fields_set)]

    history = history_of(scripted_run, "signal", hint, {"cents": 6}, show=show)
    assert scripted_run(bill("signal", hint, show)).start(history)["progress"] == [600, 1, ["cents"]]


def test_the_notes_for_a_new_field_are_spread_over_several_results(scripted_run: Any) -> None:
    used = posthorn.Signal("used", DISCOUNTED)

    async def code(w: posthorn.WorkflowContext) -> None:
        while True:
            await w.signal(used)

    started = {"e": "started", "kind": "signal", "name": "used"}
    ended = {"e": "ended", "at": 1000, "end": "done", "body": {"cents": 1}, "note": {"as": "taken"}}
    run = scripted_run(code, check_replay=False)
    first = run.one(history=[BEGUN, *({**entry, "step": step} for step in range(1, 601) for entry in (started, ended))])
    second = run.one(previous=first["grant"], event={"e": "ended", "step": 601, "end": "done", "body": {"cents": 1}})
    assert len(first["notes"]) < 600
    assert [note["step"] for note in first["notes"] + second["notes"]] == list(range(1, 602))


def test_a_value_that_is_too_large_for_its_note_is_still_taken(scripted_run: Any) -> None:
    hint = usage(("text", str, "x" * 200_000))
    history = history_of(scripted_run, "signal", hint, {}, show=lambda value: len(value.text))
    assert (notes_of(history)[1], history[-1]["kind"]) == ({"as": "taken"}, "sleep")


def test_a_run_keeps_the_decimal_context_with_which_it_began(scripted_run: Any) -> None:
    async def code(w: posthorn.WorkflowContext) -> None:
        w.report(str(Decimal("0.285").quantize(Decimal("0.01"))))
        await w.sleep(1)

    default = scripted_run(code)
    assert words(default.start()) == ["sleep 1000"]
    with decimal.localcontext(rounding=decimal.ROUND_HALF_UP):
        half_up = scripted_run(code)
        assert half_up.start()["progress"] == "0.29"
        assert half_up.one(history=as_of_0_4(default.history))["progress"] == "0.28"
    assert default.one(history=as_of_0_4(half_up.history))["progress"] == "0.29"


@pytest.mark.parametrize(
    ("recorded", "given"),
    [
        ({"body": {}, "note": {"as": "taken"}}, {}),
        ({"note": {"as": "taken"}}, None),
        ({"body": {}, "note": {"as": "taken", "value": 5}}, 5),
        ({"body": {}, "note": {"as": "taken", "value": 5, "keepsFields": True}}, 5),
    ],
)
def test_a_run_of_0_5_keeps_what_it_got_for_a_missing_input(scripted_run, recorded, given):
    async def code(w, count=5, /):
        await w.sleep(1)
        return [count]

    run = scripted_run(code)
    run.start([{"e": "begun", "at": 1000, **recorded}, *scripted_run(code).history_after()[1:]])
    assert run.end(1)["body"] == [given]
