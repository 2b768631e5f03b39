"""The renewal of tokens, against a mock of a node."""

import asyncio
import logging
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

import posthorn
from mock_node import MockConnection, MockNode, mock_node

REFUSAL = {"t": "error", "text": "the login was refused: the credentials are wrong", "retry": False}


@pytest.fixture(autouse=True)
def short_delays(monkeypatch: Any) -> None:
    monkeypatch.setattr("posthorn._wire.tokens._DELAY_SECONDS_MIN", 0.001)
    monkeypatch.setattr("posthorn._wire.tokens._RETRY_SECONDS_FIRST", 0.001)


@asynccontextmanager
async def serving(welcome: dict[str, int], **options: Any) -> AsyncIterator[tuple[MockNode, MockConnection, Any]]:
    async with mock_node() as node:
        worker = posthorn.Worker("test", [], url=node.url, release="1", **options)
        started = asyncio.create_task(worker.start())
        link = await node.accept()
        await link.welcome(**welcome)
        await started
        try:
            yield node, link, worker
        finally:
            await worker.close()


def test_a_function_is_asked_again_until_the_node_accepts_a_new_token(caplog: Any) -> None:
    answers = iter(["secret1", "secret1", OSError("no provider"), None, "", "secret-stale", "secret2", "secret3"])

    def token() -> Any:
        answer = next(answers)
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def main() -> None:
        async with serving({"tokenExpiresIn": 20}, token=token) as (_, link, _):
            for sent, answer in (("-stale", {"error": "it has expired"}), ("2", {"expiresIn": 20}), ("3", {})):
                assert await link.items.get() == {"t": "token", "token": f"secret{sent}"}
                await link.send({"t": "token", **answer})

    caplog.set_level(logging.DEBUG)
    asyncio.run(main())
    assert all(text in caplog.text for text in ("no provider", "must be a string", "is empty", "it has expired"))
    assert "secret" not in caplog.text


def test_a_file_is_read_again(tmp_path: Path, monkeypatch: Any) -> None:
    async def main() -> None:
        async with serving({"tokenExpiresIn": 20}) as (_, link, _):
            (tmp_path / "new").write_text("second\n")
            (tmp_path / "new").replace(tmp_path / "token")
            assert (link.hello["token"], (await link.items.get())["token"]) == ("first", "second")

    (tmp_path / "token").write_text("first\n")
    monkeypatch.setenv("POSTHORN_TOKEN_FILE", str(tmp_path / "token"))
    asyncio.run(main())


def test_a_function_that_hangs_blocks_neither_the_loop_nor_later_calls_nor_the_end(monkeypatch: Any) -> None:
    gate = threading.Event()
    calls = iter([lambda: "first", gate.wait, lambda: "second"])

    async def main() -> None:
        async with serving({"tokenExpiresIn": 20}, token=lambda: next(calls, lambda: "second")()) as (_, link, _):
            assert (await link.items.get())["token"] == "second"

    monkeypatch.setattr("posthorn._wire.tokens._FETCH_SECONDS_MAX", 0.2)
    asyncio.run(main())
    gate.set()


@pytest.mark.parametrize(("welcome", "token"), [({}, lambda: "new"), ({"tokenExpiresIn": 0}, "static")])
def test_nothing_is_renewed_for_a_token_that_never_expires_or_is_static(welcome: dict[str, int], token: object) -> None:
    async def main() -> None:
        async with serving(welcome, token=token):
            assert not [task for task in asyncio.all_tasks() if "TokenRenewal" in task.get_coro().__qualname__]

    asyncio.run(main())


def test_a_stale_token_at_a_reconnect_is_retried_but_a_refused_service_is_not() -> None:
    async def main() -> None:
        async with serving({}, token=["first", "stale", "fresh"][::-1].pop) as (node, link, worker):
            await link.close()
            await (await node.accept()).send(REFUSAL)
            link = await node.accept()
            assert link.hello["token"] == "fresh"
            await link.send(REFUSAL | {"text": "the user may not serve this kind"})
            with pytest.raises(posthorn.RefusedError, match="may not serve"):
                await worker.wait_closed()

    asyncio.run(main())


def test_a_static_token_that_is_refused_at_a_reconnect_ends_the_worker() -> None:
    async def main() -> None:
        async with serving({}, token="static") as (node, link, worker):
            await link.close()
            await (await node.accept()).send(REFUSAL)
            with pytest.raises(posthorn.RefusedError, match="login was refused"):
                await worker.wait_closed()

    asyncio.run(main())


@pytest.mark.parametrize("is_blocking", [False, True])
def test_a_client_fails_at_a_bad_first_token_and_later_renews_and_keeps_its_calls(is_blocking: bool) -> None:
    tokens = iter(["bad", "first", "second", "stale", "fresh"])

    async def token() -> str:
        return next(tokens)

    async def main() -> None:
        async with mock_node() as node:
            client: Any = (posthorn.Client if is_blocking else posthorn.AsyncClient)(url=node.url, token=token)

            def start(method: Any, *args: object) -> asyncio.Task[Any]:
                return asyncio.create_task(asyncio.to_thread(method, *args) if is_blocking else method(*args))

            call = start(client.call, "stock/lamp", "left")
            await (await node.accept()).send(REFUSAL)
            with pytest.raises(posthorn.RefusedError, match="login was refused"):
                await call
            call, link = start(client.call, "stock/lamp", "left"), await node.accept()
            await link.welcome(tokenExpiresIn=20)
            assert [(await link.items.get()).get("token") for _ in range(2)] == [None, "second"]
            await link.close()
            await (await node.accept()).send(REFUSAL)
            link = await node.accept()
            await link.welcome()
            reply = {"t": "reply", "id": (await link.items.get())["id"], "type": "posthorn.result", "body": 0}
            await link.send(reply | {"b": [b"5"]})
            assert await call == 5
            await start(client.close)

    asyncio.run(main())
