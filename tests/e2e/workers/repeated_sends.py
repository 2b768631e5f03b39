"""Sends that repeat an idempotency key: docs/reference/sdk.md."""
import json
import re
from typing import Any

from applications import GUEST, WITHIN, request
from harness import equal, poll, require
from management import door
from typescript_sdk import worker as typescript_worker
from worker_calls import count
from worker_client import actor, body, caller, manifest, worker

SHOP = manifest("shop", actor("stock", "add", queries=["left"]), shards=1)
ASKER = """
import { actor, reject, serve } from 'posthorn';
const supplier = actor('supplier', { on: { quote: () => 42 } });
const stock = actor('stock', {
  state: { isOpen: false, quotes: [] },
  on: {
    order: turn => void turn.ask(supplier, 'a', { within: '1h', onReply: 'quoted' }).quote(),
    open: turn => (turn.state.isOpen = true) && turn.state.quotes,
  },
  replies: {
    quoted(turn, answer) {
      if (!turn.state.isOpen) throw reject('closed');
      turn.state.quotes.push(answer.value);
    },
  },
});
await serve('shop', [supplier, stock]);
"""
PAYER = """
import { actor, serve } from 'posthorn';
await serve('shop', [actor('stock', {
  on: {
    async pay(turn) {
      console.log('the key is ' + await turn.key());
      throw new Error('the bank is down');
    },
  },
})]);
"""


def dead_letters(node: Any) -> list[Any]:
    got = request(node, "POST", "/api/queues/%2F/stock.dead/get", {"count": 10, "ackmode": "ack_requeue_true", "encoding": "auto"}, GUEST)
    return list(got.body) if got.status == 200 else []


def test_a_send_with_a_used_key_fails_or_becomes_a_dead_letter(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).close()
    client = caller(t, node)
    for number in (1, 1, 2):
        client.tell("stock/lamp", "add", {"n": number}, key="k")
    worker(t, node, SHOP).serve(count)
    letter, = poll("the conflict is a dead letter", lambda: dead_letters(node), WITHIN)
    equal(letter["payload"], body({"n": 2}).decode())
    require("idempotency key was already used" in letter["properties"]["headers"]["x-last-death-text"], letter)
    equal(client.call("send", to="stock/lamp", type="add", body=body({"n": 3}), key="k").get("error"), "conflict")
    client.tell("stock/lamp", "add", {"n": 1}, key="k")
    equal((client.request("stock/lamp", "add"), len(dead_letters(node))), (2, 1))


def test_a_used_key_over_http_without_a_wait_fails_or_becomes_a_dead_letter(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).close()

    def add(number: int) -> int:
        return int(request(node, "POST", "/actors/stock/lamp/add?wait=0", {"n": number}, GUEST, {"Idempotency-Key": "k"}).status)

    equal([add(1), add(2)], [202, 202], "without a worker, the actor cannot find the conflict")
    worker(t, node, SHOP).serve(count)
    letter, = poll("the conflict is a dead letter", lambda: dead_letters(node), WITHIN)
    equal(json.loads(letter["payload"]), {"n": 2})
    equal([add(3), add(1)], [409, 202])
    equal((caller(t, node).request("stock/lamp", "add"), len(dead_letters(node))), (2, 1))


def test_a_parked_message_keeps_its_key(t: Any) -> None:
    node = t.node()
    served = typescript_worker(t, node, PAYER)

    def keys() -> list[str]:
        return re.findall(r"the key is (\S+)\n", served.output())

    caller(t, node).tell("stock/lamp", "pay")
    poll("the turn has failed", keys, WITHIN)
    require(request(node, "POST", "/api/actors/park", {"names": ["stock/lamp"]}, GUEST).status < 300, "the parking")
    poll("the message is parked", lambda: request(node, "GET", "/api/queues/%2F/parked", user=GUEST).body.get("messages") == 1, WITHIN)
    served.terminate()
    before = keys()
    served = typescript_worker(t, node, PAYER)
    equal(request(node, "POST", "/api/queues/%2F/parked/send-back", {}, GUEST).status, 200)
    equal(set(poll("the turn has run again", keys, WITHIN)), {before[0]})


def test_a_repeated_delayed_send_waits_once(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).close()

    def send_all() -> list[Any]:
        client = caller(t, node)
        for to, number, identity in (("lamp", 1, {"key": "k"}), ("lamp", 2, {"key": "k"}), ("desk", 1, {"key": "k"}),
                                     ("lamp", 1, {"sender": "s", "number": 1}), ("lamp", 1, {"sender": "s", "number": 2})) * 2:
            client.tell("stock/" + to, "add", {"n": number}, delay=3_600_000, **identity)
        return list(door(node).ask("GET", "delayed/%2F/posthorn.scheduled"))

    equal(len(send_all()), 5)
    node.kill()
    node.start()
    waiting = send_all()
    equal(len(waiting), 5)
    require(request(node, "DELETE", "/api/delayed/%2F/posthorn.scheduled/" + waiting[0]["id"], user=GUEST).status < 300, "the cancellation")
    equal(len(send_all()), 4, "a repetition does not undo the cancellation")


def test_a_dead_letter_with_a_key_is_handled_once_when_it_is_sent_back(t: Any) -> None:
    node = t.node()
    served = manifest("shop", actor("stock", "add", queries=["left"], options={"attempts": 1}), shards=1)
    broken = worker(t, node, served).serve(lambda *_: {"verdict": "failed", "reason": "the code is wrong"})

    def add() -> int:
        return int(request(node, "POST", "/actors/stock/lamp/add", {}, GUEST, {"Idempotency-Key": "k"}).status)

    client = caller(t, node)
    equal(add(), 422)
    equal(request(node, "POST", "/actors/stock/lamp/add?wait=0", {}, GUEST).status, 202)
    client.tell("stock/lamp", "add", {}, key="sent")
    poll("all three are dead letters", lambda: len(dead_letters(node)) == 3, WITHIN)
    broken.close()
    worker(t, node, served).serve(count)
    equal(request(node, "POST", "/api/queues/%2F/stock.dead/send-back", {}, GUEST).status, 200)
    poll("the key has the new outcome", lambda: add() == 200, WITHIN)
    client.tell("stock/lamp", "add", {}, key="sent")
    equal((client.request("stock/lamp", "add"), dead_letters(node)), (4, []))


def test_a_rejected_reply_is_handled_when_it_is_sent_back(t: Any) -> None:
    node = t.node()
    typescript_worker(t, node, ASKER)
    client = caller(t, node)
    client.request("stock/lamp", "order")
    poll("the reply is a dead letter", lambda: dead_letters(node), WITHIN)
    client.request("stock/lamp", "open")
    equal(request(node, "POST", "/api/queues/%2F/stock.dead/send-back", {}, GUEST).status, 200)
    equal(poll("the reply is handled", lambda: client.request("stock/lamp", "open"), WITHIN), [42])
