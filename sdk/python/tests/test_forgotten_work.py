"""Work that a handler or a step has begun and not awaited."""

import asyncio
import contextvars
import inspect

import pytest

import posthorn


async def charge():
    await asyncio.sleep(0)


async def decline():
    raise ValueError("declined")


@posthorn.actor("till", attempts=1)
class Till:
    async def leaves_a_task(self) -> None:
        asyncio.create_task(charge())  # noqa: RUF006

    async def ignores_a_failure(self) -> None:
        await asyncio.wait([asyncio.create_task(decline())])

    async def is_careful(self) -> None:
        await asyncio.gather(charge(), decline(), return_exceptions=True)
        await asyncio.wait_for(charge(), 60)
        asyncio.create_task(charge()).cancel()
        asyncio.create_task(charge(), context=contextvars.Context())  # noqa: RUF006
        library["connect"]()


library = {"asyncio": asyncio, "charge": charge}
exec(compile("def connect(): asyncio.create_task(charge())", "/site-packages/pool.py", "exec"), library)


@pytest.mark.parametrize(
    ("handler", "text"),
    [
        (Till.leaves_a_task, "a task was still running"),
        (Till.ignores_a_failure, "no code has read its exception"),
    ],
)
def test_a_turn_fails_each_time(handler, text, posthorn_node):
    line = f"at {__file__}:{inspect.getsourcelines(handler)[1] + 1}"
    node = posthorn_node([Till])
    for _ in range(2):
        with pytest.raises(posthorn.RejectedError) as raised:
            node.call(handler, "1")
        assert text in str(raised.value) and line in str(raised.value)


def test_awaited_work_and_that_of_other_code_is_not_reported(posthorn_node, caplog):
    node = posthorn_node([Till])
    node.call(Till.is_careful, "1")
    assert not [one for one in caplog.records if one.name == "posthorn.worker"]


def test_a_step_with_one_attempt_fails(posthorn_node):
    attempts = []

    async def pay() -> None:
        attempts.append(posthorn.attempt().attempts)
        asyncio.create_task(charge())  # noqa: RUF006

    @posthorn.workflow("order", signals=[], updates=[])
    async def order(w: posthorn.WorkflowContext) -> None:
        await w.with_options(attempts=1).step(pay)

    with pytest.raises(posthorn.RejectedError, match="a task was still running"):
        posthorn_node([order]).call(order, "1")
    assert attempts == [0]
