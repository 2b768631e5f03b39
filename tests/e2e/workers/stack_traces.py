"""A failing handler's stack trace is bounded, and reaches only the users who may read its message."""
from harness import equal, poll, require
from service_api import command, contains, request
from typescript_sdk import worker

FAULTY = """
import { actor, serve, workflow } from 'posthorn';
Error.stackTraceLimit = 500;
function findPrice(depth) {
  if (depth > 0) findPrice(depth - 1);
  throw new Error('no price | at all\\n' + 'ü'.repeat(3000));
}
const on = { add: () => findPrice(400) };
const order = workflow('order', async (w, { step }) => (step ? await w.step('charge', on.add, { attempts: 1000 }) : on.add()));
await serve('shop', [actor('cart', { state: {}, on }), actor('coupon', { state: {}, on, attempts: 1 }), order], { release: process.argv[2] });
"""


def test_only_readers_get_the_frames(t):
    node = t.node()
    worker(t, node, FAULTY, "one")
    command(t, node, "users", "add", "watcher", "secret", "--tags", "monitoring")

    def get(path, login="guest:guest"):
        return request(node.http_port, "/api/" + path, login=login)

    for name in ("cart/1", "coupon/1"):
        command(t, node, "actors", "send", name, "add")
    for step in (0, 1):
        request(node.http_port, f"/api/workflows/order/{step}/start", {"input": {"step": step}})
    poll("all fail", lambda: {(each["name"], each["state"]) for each in get("services/shop")[1]["failing"]}
         >= {("cart/1", "failing"), ("order/0", "stopped"), ("order/1", "step_failed")}, 30)
    poll("the dead letter arrives", lambda: "findPrice" in str(get("queues/%2F/coupon.dead/messages")), 30)
    for path, find, size_max in [("actors/failure?name=cart/1", lambda body: (body["failure"] or {}).get("reason"), 2000),
                                 ("workflows/order/0", lambda body: body["problem"], 2100),
                                 ("workflows/order/1/attempts", lambda body: body["attempts"][0]["reason"], 1000),
                                 ("queues/%2F/coupon.dead/messages", lambda body: body[0]["death"]["text"], 1000)]:
        reason = poll(path, lambda path=path, find=find: find(get(path)[1]), 30)
        contains(reason, "Error: no price / at all üü", "ü | at findPrice (", ") | at ...")
        require(len(reason.encode()) <= size_max, reason)
        equal(get(path, "watcher:secret")[0], 401, path)
    contains(command(t, node, "workflows", "show", "order/1"), "STEP FAILED LAST REASON", "Error: no price")
    contains(command(t, node, "services", "show", "shop"), "order/0 (stopped)", "ü at findPrice (")
    for path in ("services/shop", "problems", "workflows", "actors/show?path=/actors/cart/1"):
        shown = str(get(path, "watcher:secret"))
        require("no price" in shown and "findPrice" not in shown, f"{path}: {shown}")
    require("step_failed" not in str(get("services/shop", "watcher:secret")), "a step is shown without the permission")
    equal([get("actors/failure?name=cart/2"), get("actors/failure")[0]], [(200, {"failure": None}), 400])
