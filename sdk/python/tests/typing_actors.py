"""Only mypy reads this file. Each `type: ignore` is a mistake that it must find, because an unused one is an error."""

from datetime import datetime, timedelta
from typing import assert_type

import posthorn

approve = posthorn.Signal("approve", str)


@posthorn.actor("cart", timeout=timedelta(seconds=5), attempts=3)
class Cart:
    owner: str = ""
    lines = posthorn.Map[int]()

    @posthorn.subscribe("amq.topic", "scanned.{id}")
    @posthorn.named("Put")
    def put(self, sku: str, count: int = 1) -> int:
        assert_type(self.lines.get(sku), int | None)
        assert_type(self.lines.get(sku, 0), int)
        self.lines[sku] = "many"  # type: ignore[assignment]
        return self.lines[sku]

    def wait(self) -> int:
        posthorn.turn().stash()
        return posthorn.LATER

    @posthorn.query
    async def contents(self) -> dict[str, int]:
        return await self.lines.apage()

    @posthorn.on_reply
    def got(self, answer: posthorn.Answer[int]) -> None:
        assert_type(answer.result(), int)

    @posthorn.index  # type: ignore[type-var]
    def size(self) -> int:
        return 1


def effects(turn: posthorn.Turn) -> None:
    assert_type(turn.now, datetime)
    turn.send(Cart.put, "a", sku="lamp")
    turn.send(Cart.put, "a", sku=1)  # type: ignore[call-overload]
    turn.send("order/7", approve, "anna")
    turn.ask(posthorn.message(Cart.contents), "a", timeout=5, on_reply=Cart.got)
    turn.remind("r", posthorn.message(Cart.put, "lamp"), after="1h")  # type: ignore[arg-type]
    posthorn.message(Cart.put, count=1)  # type: ignore[call-arg]


def definitions() -> None:
    assert_type(Cart(owner="anna").put("lamp"), int)
    Cart(owner=1)  # type: ignore[arg-type]
    posthorn.actor("a", atempts=1)  # type: ignore[call-arg]
    posthorn.Worker("shop", [Cart], concurrent_turns="8")  # type: ignore[arg-type]
