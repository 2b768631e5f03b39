"""The order of a sender's messages to an actor: docs/services/actors.md."""
import json
import threading
from typing import Any

from applications import GUEST, WITHIN, request
from harness import equal, poll
from kafka_batches import record
from kafka_stage import one_node
from subscriptions import RECORDS, confirming, on, publish, shop
from worker_client import caller, worker


class stock:
    """Serves actors whose state is the list of their numbers. A negative number fails until `fixed` is set."""

    def __init__(self, t: Any, node: Any) -> None:
        self.node = node
        self.fixed = threading.Event()
        worker(t, node, shop(on("in.{id}"), RECORDS, retryMax=500)).serve(self.handle)
        self.client = caller(t, node)

    def handle(self, _: str, state: Any, message: Any) -> dict[str, Any]:
        if message["type"] == "seen":
            return {"reply": state or []}
        number = json.loads(message["body"])
        if number < 0 and not self.fixed.is_set():
            return {"verdict": "failed", "reason": "the store is away"}
        return {"state": [*(state or []), number]}

    def expect(self, *numbers: int) -> None:
        def seen() -> Any:
            reply = self.client.call("request", to="stock/a", type="seen", body=b"{}", within=0)
            found = json.loads(reply["body"]) if reply.get("type") == "posthorn.result" else []
            return len(found) >= len(numbers) and found
        equal(poll(f"the actor has handled {len(numbers)} messages", seen, WITHIN), list(numbers))

    def hold(self) -> Any:
        """Returns a channel whose messages 3 and 4 are held. Another channel has sent 9 after them."""
        channel = confirming(self.node)
        for number in (1, -2, 3, 4):
            publish(channel, "in.a", number)
        publish(confirming(self.node), "in.a", 9)
        self.expect(1, 9)
        return channel


def test_a_channel_keeps_its_order_through_a_retry(t: Any) -> None:
    actors = stock(t, one_node(t).node)
    publish(actors.hold(), "stock/a", 5, "", type="add", content_type="application/json", delivery_mode=2)
    actors.client.tell("stock/a", "add", 8)
    actors.expect(1, 9, 8)
    actors.fixed.set()
    actors.expect(1, 9, 8, -2, 3, 4, 5)


def test_a_partition_keeps_its_order_through_a_retry(t: Any) -> None:
    s = one_node(t)
    s.topic("records", 2)
    actors = stock(t, s.node)
    s.produce("records", [record(b"%d" % number, b"a") for number in (1, -2, 3)])
    actors.expect(1)
    s.produce("records", [record(b"9", b"a")], 1)
    actors.expect(1, 9)
    actors.fixed.set()
    actors.expect(1, 9, -2, 3)


def test_held_messages_go_on_when_the_failing_one_is_parked(t: Any) -> None:
    actors = stock(t, one_node(t).node)
    actors.hold()
    equal(request(actors.node, "POST", "/api/actors/park", {"names": ["stock/a"], "filter": "failures>0"}, GUEST).status, 200)
    actors.expect(1, 9, 3, 4)


def test_a_purge_removes_held_messages_and_frees_their_sender(t: Any) -> None:
    actors = stock(t, one_node(t).node)
    channel = actors.hold()
    channel.bind("stock/a", "amq.fanout")  # AMQP knows only a bound actor as a queue.
    equal(channel.call("queue.purge", queue="stock/a").message_count, 3)
    publish(channel, "in.a", 5)
    actors.expect(1, 9, 5)
