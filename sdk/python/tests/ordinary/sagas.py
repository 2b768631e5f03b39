"""Workflows that handle failures."""

import asyncio
from contextlib import asynccontextmanager
from datetime import timedelta
from functools import partial

import pytest

import posthorn

from .scenario import OUTAGE, arequest, effects, finish, request, scenario


def book(part: str) -> str:
    if part == "boat":
        raise posthorn.Reject("no boats")
    return request(part)


@posthorn.workflow("trip")
async def trip(w: posthorn.WorkflowContext, parts: list[str]) -> None:
    compensations = []
    try:
        for part in parts:
            booking = await w.step(book, part)
            compensations.append(partial(w.step, request, f"cancel {booking}"))
    except Exception:
        for compensate in reversed(compensations):
            await compensate()
        raise


@scenario(trip)
def a_saga_runs_its_own_list_of_compensations(node):
    with pytest.raises(posthorn.RejectedError, match="no boats"):
        finish(node.start(trip, "1", ["train", "hotel", "boat"]))
    assert effects == ["train", "hotel", "cancel hotel", "cancel train"]


@posthorn.workflow("seating")
async def seating(w: posthorn.WorkflowContext, seats: int) -> None:
    def refund() -> None:
        request(f"return {posthorn.attempt().step_result}")

    def free(seat: int) -> None:
        request(f"free {seat} of {deposit}")

    deposit = await w.with_options(undo=refund).step(request, "deposit")
    for seat in range(seats):
        w.on_failure(free, seat)
        await w.step(request, f"hold {seat}")
    raise posthorn.Reject("the show is off")


@scenario(seating)
def a_loop_registers_a_compensation_in_each_round(node):
    with pytest.raises(posthorn.RejectedError, match="the show is off"):
        finish(node.start(seating, "1", 9))
    assert effects[10:] == [*(f"free {seat} of deposit" for seat in reversed(range(9))), "return deposit"]


@asynccontextmanager
async def rented_machine(w: posthorn.WorkflowContext):
    machine = await w.step(request, "vm7")
    try:
        yield machine
    finally:
        await w.step(request, f"release {machine}")


@posthorn.workflow("build")
async def build(w: posthorn.WorkflowContext) -> str:
    async with rented_machine(w) as machine:
        return await w.step(request, f"compile on {machine}")


@scenario(build)
def a_context_manager_releases_a_resource(node):
    assert finish(node.start(build, "1")) == "compile on vm7"
    assert effects == ["vm7", "compile on vm7", "release vm7"]


@posthorn.activity("text")
async def text(carrier: str) -> str:
    if carrier != "third":
        raise ConnectionError(OUTAGE)
    return await arequest(f"sent by {carrier}")


@posthorn.workflow("fallback")
async def fallback(w: posthorn.WorkflowContext) -> tuple[str, list[str]]:
    failed = []
    for number, carrier in enumerate(["first", "second", "third"]):
        try:
            return await w.with_options(attempts=2).activity(text, carrier), failed
        except posthorn.StepError:
            failed.append(carrier)
            await asyncio.sleep(2**number + w.random() / 10)
    raise posthorn.Reject("no carrier is left")


@scenario(fallback, text)
def a_retry_loop_backs_off_and_tries_the_next_provider(node):
    assert finish(node.start(fallback, "1")) == ("sent by third", ["first", "second"])


def update_crm() -> None:
    raise ConnectionError(OUTAGE)


@posthorn.workflow("sign_up")
async def sign_up(w: posthorn.WorkflowContext, name: str) -> str:
    async def try_crm() -> None:
        try:
            await w.with_options(attempts=1).step(update_crm)
        except posthorn.StepError as error:
            w.logger.warning("the CRM is behind: %s", error)

    background = set()
    w.step(request, "track", 30)
    task = asyncio.create_task(try_crm())
    background.add(task)
    task.add_done_callback(background.discard)
    await w.step(request, f"create {name}")
    w.step(request, "welcome", 5)
    return "created"


@scenario(sign_up)
def steps_that_no_code_awaits_still_run(node):
    assert finish(node.start(sign_up, "1", "ann")) == "created"
    assert sorted(effects) == ["create ann", "track", "welcome"]


@posthorn.workflow("rental")
async def rental(w: posthorn.WorkflowContext) -> None:
    rented = []

    async def collect(reason: str) -> None:
        await asyncio.gather(*(w.step(request, f"collect {item}") for item in rented))

    with w.on_cancel(collect):
        for item in ("skis", "boots"):
            rented.append(await w.step(request, item))
        await w.sleep(timedelta(days=7))


@scenario(rental)
def clean_up_code_sees_what_the_run_has_done(node):
    run = node.start(rental, "1")
    node.advance(3600)
    node.kill_worker()
    run.cancel("no snow")
    with pytest.raises(posthorn.RejectedError, match="no snow"):
        run.result()
    assert sorted(effects) == ["boots", "collect boots", "collect skis", "skis"]
