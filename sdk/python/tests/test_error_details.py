"""Errors with a code and data, and the delay before the next attempt."""

import enum
import json
import pickle
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import pytest

import posthorn
from posthorn import ErrorDetail
from posthorn._reasons import decode_reason, encode_reason, error_from, reason_of

VECTORS = json.loads((Path(__file__).parents[3] / "tests/scenarios/error-details.json").read_text("utf-8"))
DETAIL = ErrorDetail("no_stock", {"left": 0})

change = posthorn.Update("change_details", str)


def reject():
    raise posthorn.Reject("sold out", code="no_stock", data={"left": 0})


def rejection(call, *args):
    with pytest.raises(posthorn.RejectedError) as caught:
        call(*args)
    assert caught.value.code == "rejected"
    return str(caught.value), caught.value.detail


@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: ascii(vector["reason"]))
def test_the_shared_vectors(vector):
    detail = ErrorDetail(vector["code"], vector.get("data")) if "code" in vector else None
    assert decode_reason(vector["reason"]) == (vector["text"], detail)
    if vector.get("encoded"):
        assert encode_reason(vector["text"], detail) == vector["reason"]


@pytest.mark.parametrize("data", ["NaN", "[" * 2048, '"' + "x" * 2047 + '"', "1\n"])
def test_data_that_is_not_json_or_too_long_is_plain_text(data):
    reason = f"error-code=a data={data} | x"
    assert decode_reason(reason) == (reason, None)


def test_codes_may_be_enum_members_and_data_may_be_dataclasses_up_to_the_limit():
    class Code(str, enum.Enum):  # noqa: UP042
        LATE = "late"

    @dataclass
    class Stock:
        left: int

    assert reason_of(posthorn.Reject("x", code=Code.LATE, data=Stock(0))) == 'error-code=late data={"left":0} | x'
    longest = ErrorDetail("a" * 64, "x" * 2046)
    assert decode_reason(encode_reason("", longest)) == ("", longest)


@pytest.mark.parametrize(
    ("detail", "mistake"),
    [
        ({"code": "a b"}, "the code 'a b' is not"),
        ({"code": 404}, "the code 404 is not"),
        ({"data": 0}, "data needs a code"),
        ({"code": "a", "data": object()}, "object"),
        ({"code": "a", "data": "|" * 400}, "the data has 2402 bytes"),
    ],
)
def test_an_invalid_detail_keeps_the_rejection_and_repeats_no_effect(posthorn_node, detail, mistake):
    effects = []

    def charge() -> None:
        effects.append(1)
        raise posthorn.Reject("declined", **detail)

    @posthorn.workflow("order")
    async def order(w) -> None:
        await w.step(charge)

    text, received = rejection(posthorn_node([order]).call, order, "1")
    assert (received, effects) == (None, [1])
    assert text.startswith("declined (its code and data were left out: ") and mistake in text


def test_errors_keep_their_details_in_a_pickle_and_old_subclasses_work():
    class Declined(posthorn.Reject):
        def __init__(self, detail):
            self.detail = detail

    assert reason_of(Declined("too poor")) == "too poor"
    step_error = error_from(posthorn.StepRejectedError, encode_reason("sold out", DETAIL), "take")
    for error in (step_error, posthorn.Retry("sold out", after=1, code=DETAIL.code, data=DETAIL.data)):
        copy = pickle.loads(pickle.dumps(error))
        assert (str(copy), vars(copy), copy.detail) == ("sold out", vars(error), DETAIL)


def test_the_details_of_queries_asks_and_deferred_replies(posthorn_node):
    answers = []

    @posthorn.actor("stock")
    class Stock:
        @posthorn.query
        def left(self) -> None:
            reject()

        def take(self) -> None:
            turn = posthorn.turn()
            turn.reply_error(turn.defer(), "sold out", code="no_stock", data={"left": 0})

        def borrow(self) -> None:
            posthorn.turn().ask(posthorn.message(Stock.take), "other", timeout=5, on_reply=self.taken)

        @posthorn.on_reply
        def taken(self, answer: posthorn.Answer[None]) -> None:
            answers.append((str(answer.error), answer.detail))

    node = posthorn_node([Stock])
    node.call(Stock.borrow, "1")
    node.advance(1)
    answers += rejection(node.query, Stock.left, "1"), rejection(node.call, Stock.take, "1")
    assert answers == [("sold out", DETAIL)] * 3


def test_the_details_of_updates_and_activities(posthorn_node):
    take = posthorn.activity("take")(reject)

    @posthorn.workflow("order")
    async def order(w) -> None:
        (await w.update(change)).refuse("sold out", code="no_stock", data={"left": 0})
        w.on_update(change, lambda how: reject() if how == "handler" else w.activity(take))
        await w.sleep(10)
        await w.activity(take)

    run = posthorn_node([order, take]).start(order, "1")
    seen = [rejection(run.update, change, how) for how in ("refuse", "handler", "activity")]
    assert [*seen, rejection(run.result)] == [("sold out", DETAIL)] * 4
    assert run.describe().failure == 'error-code=no_stock data={"left":0} | sold out'


def test_a_client_error_that_a_step_lets_pass_is_retried_and_keeps_its_detail(posthorn_node):
    attempts = []

    @posthorn.actor("stock")
    class Stock:
        def take(self) -> None:
            reject()

    def take() -> None:
        attempts.append(posthorn.attempt().attempts)
        node.call(Stock.take, "1")

    @posthorn.workflow("order")
    async def order(w) -> None:
        await w.with_options(attempts=2).step(take)

    node = posthorn_node([Stock, order])
    assert (rejection(node.call, order, "1")[1], attempts) == (DETAIL, [0, 1])


@pytest.mark.parametrize(("after", "sent"), [(None, None), (-5, 1), (0, 1), (timedelta(hours=1), 3_600_000)])
def test_a_retry_names_its_delay(scripted_run, after, sent):
    def busy() -> None:
        raise posthorn.Retry("busy", after=after, code="busy")

    run = scripted_run(lambda w: w.step(busy), check_replay=False)
    run.start()
    result = run.one(do="step", step=1, history=run.history)
    assert (result["verdict"], result.get("retryAfter")) == ("failed", sent)
    assert result["reason"].startswith("error-code=busy | Retry: busy\n    at ")


def test_an_activity_and_an_undo_name_their_delays(posthorn_node):
    times = []

    def busy() -> None:
        times.append(node.now)
        if not posthorn.attempt().attempts:
            raise posthorn.Retry("busy", after=120)

    mail = posthorn.activity("mail")(busy)

    @posthorn.workflow("order")
    async def order(w) -> None:
        await w.activity(mail)
        w.on_failure(busy)
        reject()

    node = posthorn_node([order, mail])
    assert rejection(node.start(order, "1").result) == ("sold out", DETAIL)
    assert [round((times[n + 1] - times[n]).total_seconds()) for n in (0, 2)] == [120, 120]


def test_a_retry_in_workflow_code_is_a_bug(scripted_run):
    async def code(w):
        raise posthorn.Retry("busy", after=1)

    result = scripted_run(code).start()
    assert result["verdict"] == "stopped" and "Retry: busy" in result["reason"]
