"""Mypy checks this file. In strict mode, it also fails if a line with `type: ignore` has no error."""

from typing import Any, assert_never, assert_type

import posthorn
from posthorn.testing import TestNode

text = posthorn.Output("text", str, keep=60)
anything = posthorn.Output("anything")
vote = posthorn.Signal("vote", int)
close = posthorn.Signal("close")
change = posthorn.Update("change", int, bool)


@posthorn.actor("chat", outputs=[text, anything])
class Chat:
    def say(self, line: str) -> None:
        turn = posthorn.turn()
        assert_type(turn.user, posthorn.User | None)
        turn.write(text, line)
        turn.write(anything, [1])
        turn.write(text, 1)  # type: ignore

    @posthorn.query
    async def recent(self, count: int) -> list[str]:
        return []


@posthorn.workflow("answer", outputs=[text])
async def answer(w: posthorn.WorkflowContext) -> None:
    def count(choice: int, user: posthorn.User | None) -> None: ...

    votes: list[int] = []
    w.on_signal(vote, votes.append)
    w.on_signal(vote, count)
    w.on_signal(close, lambda user: None)
    w.on_update(change, lambda value, user: user is not None and value > 0)
    step = w.signal(vote)
    assert_type(await step, int)
    assert_type(step.user, posthorn.User | None)
    assert_type((await w.update(change)).user, posthorn.User | None)
    w.write(text, 1)  # type: ignore
    await posthorn.attempt().awrite(text, None)  # type: ignore


def blocking(client: posthorn.Client, node: TestNode) -> None:
    with client.watch(Chat.recent, "lobby", count=1) as watch:
        assert_type(next(watch), list[str])
        assert_type(watch.is_stale, bool)
    assert_type(client.run(answer, "1").watch_progress(int), posthorn.Watch[int | None])
    assert_type(client.read("answer", "1", "text"), posthorn.OutputReader[Any])
    for event in client.read(answer, "1", text):
        match event:
            case posthorn.OutputValue():
                assert_type(event.value, str)
            case posthorn.OutputRetract() | posthorn.OutputReset():
                assert_type(event.cursor, str)
            case _:
                assert_never(event)
    rule = posthorn.allow(Chat, "lobby", handlers=[Chat.say, Chat.recent, vote], outputs=[text])
    assert_type(client.tokens.create("anna", allow=[rule]), posthorn.CallToken)
    assert_type(node.as_user("anna").written(Chat, "lobby", text), list[str])
    client.watch(Chat.recent, "lobby", count="1")  # type: ignore
    client.tokens.create("anna", allow=[Chat])  # type: ignore


async def with_asyncio(client: posthorn.AsyncClient) -> None:
    async with client.watch(Chat.recent, "lobby", count=1) as watch:
        assert_type(await anext(watch), list[str])
    async for event in client.run(answer, "1").read(text):
        assert_type(event, posthorn.OutputEvent[str])
