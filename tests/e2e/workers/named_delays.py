"""The delay that code names for its next attempt: docs/services/errors-and-hooks.md."""
from typing import Any

from applications import GUEST, WITHIN, call, request, wait_for_run
from harness import equal, poll
from typescript_sdk import worker

SERVICE = """
import { activity, actor, retry, serve, workflow } from 'posthorn';
const attempt = ({ name }) => {
  if (!name) return 'ok';
  console.log('attempt of ' + name);
  throw retry('later', { after: '1h' });
};
const stock = actor('stock', { on: { add: (_, input) => attempt(input) } });
const pay = activity('pay', (_, input) => attempt(input));
const order = workflow('order', async (w, input) => w.activity('pay', 'call', input));
await serve('shop', [stock, pay, order], { shards: 1 });
"""


def failing(node: Any) -> str:
    return str([each for each in request(node, "GET", "/api/problems", user=GUEST).body if "failing" in str(each)])


def waiting_calls(node: Any) -> int:
    return sum(kind["waiting"] for kind in request(node, "GET", "/api/actors/kinds", user=GUEST).body if kind["name"] == "pay")


def test_a_restart_keeps_the_delay(t: Any) -> None:
    node = t.node()
    running = worker(t, node, SERVICE)
    call(node, "stock/lamp/add?wait=0", {"name": "handler"}, user=GUEST)
    call(node, "order/1/start?wait=0", {"name": "activity"}, user=GUEST)
    running.wait_for("attempt of handler").wait_for("attempt of activity")
    poll("both have failed", lambda: node.log_tail(100).count("failed: RetryError") == 2, WITHIN)
    for number, stop in enumerate((node.terminate, node.kill, node.terminate, lambda: None)):
        # These pass the two messages, so they would follow another attempt.
        equal(call(node, "stock/lamp/add", {}, user=GUEST).body, "ok")
        equal(call(node, f"order/later{number}/start", {}, user=GUEST).body, "ok")
        equal(running.output().count("attempt of"), 2, f"after {number} restarts")
        stop()
        if node.exited():
            node.start()
    poll("the call waits in its queue", lambda: waiting_calls(node) == 1, WITHIN)
    equal(request(node, "POST", "/api/workflows/order/1/cancel", {}, GUEST).status, 204)
    poll("the call has left its queue", lambda: waiting_calls(node) == 0, WITHIN)


def test_a_cancelled_call_does_not_wait_for_its_delay(t: Any) -> None:
    node = t.node()
    running = worker(t, node, SERVICE)
    for run in "12":
        call(node, f"order/{run}/start?wait=0", {"name": "run " + run}, user=GUEST)
        running.wait_for("attempt of run " + run)
    poll("the activity is failing", lambda: "pay" in failing(node), WITHIN)
    for run in "12":
        equal(request(node, "POST", f"/api/workflows/order/{run}/cancel", {}, GUEST).status, 204)
        wait_for_run(node, "order/" + run, "cancelled")
    poll("the problem has ended", lambda: "pay" not in failing(node), WITHIN)
    equal(running.output().count("attempt of"), 2)
