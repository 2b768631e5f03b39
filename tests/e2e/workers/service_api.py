"""The HTTP API and the command line, for services that run in workers."""
import base64
import http.client
import json

from harness import equal, poll, require
from typescript_sdk import SDK, worker

SHOP = f"import {{ z }} from '{SDK}/node_modules/zod/index.js';" + """
import { actor, reject, serve, signal, workflow } from 'posthorn';
const release = process.argv[2];
const part = z.object({ count: z.int(), size: z.enum(['S', 'L']).optional(), get parts() { return z.array(part).optional(); } });
const stock = actor('stock', {
  state: { count: 0 },
  schemas: { add: part },
  on: {
    add: (turn, m) => (turn.state.count += m.count),
    reply: (turn, m) => m.value,
    refuse() { throw reject('sold out'); },
  },
  queries: { release: () => release },
  indexes: { count: state => `${state.count}` },
});
const approve = signal('approve');
const order = workflow('order', async (w, wish) => [await w.step('charge', () => wish.cents), (await w.signal(approve)).by]);
await serve('shop', [stock, order], { release, name: `worker-${release}` });
"""


def request(port, path, body=None, login="guest:guest"):
    """Returns the status and the JSON. A request with a body is a POST."""
    client = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        client.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body),
                       {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()})
        response = client.getresponse()
        return response.status, json.loads(response.read() or "null")
    finally:
        client.close()


def command(t, node, *words, code=0):
    """Returns all output, with single spaces between its words."""
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *words)
    equal(done.returncode, code, f"{words}: {done.stderr}")
    return " ".join((done.stdout + done.stderr).split())


def contains(text, *parts):
    for part in parts:
        require(part in text, f"{part!r} is not in {text!r}")


def test_actors_take_and_return_json(t):
    node = t.node()
    worker(t, node, SHOP, "one")
    for value in (0, 1.5, "😀", False, None, [1], {"a": {}}):
        equal(request(node.http_port, "/actors/stock/a/reply", {"value": value}), (200, value))
    for message, body, status in (("reply", {}, 204), ("reply", [1], 400), ("none", {}, 404), ("refuse", {}, 422), ("add", {"count": "1"}, 422)):
        equal(request(node.http_port, "/actors/stock/a/" + message, body)[0], status, message)
    url = request(node.http_port, "/actors/stock/a/add?wait=0", {"count": 2})[1]["url"]
    poll("the reply is recorded", lambda: request(node.http_port, url) == (200, 2))
    equal(command(t, node, "actors", "ask", "stock/a", "add", '{"count": 3}'), "5")
    for verb in ("state", "inside"):
        contains(command(t, node, "actors", verb, "stock/a"), '{"count":5}')
    equal(command(t, node, "actors", "search", "stock", "count", "5"), "stock/a")
    contains(command(t, node, "actors", "kinds"), "add {count: Int64, size: Text, parts: List}", "refuse {...}", "order is a workflow")
    contains(command(t, node, "actors", "forget", "stock/", "--prefix", code=1), "Erase 1 actor with the prefix 'stock/' for good?", "add --yes")
    equal(command(t, node, "actors", "forget", "stock/b", "--prefix"), "0 actors are forgotten")
    command(t, node, "actors", "forget", "stock/a")
    equal(request(node.http_port, "/actors/stock/a/add", {"count": 1}), (200, 1))


def test_openapi_has_the_schemas_of_the_manifest(t):
    node = t.node()
    worker(t, node, SHOP, "one")
    document = request(node.http_port, "/actors/openapi.json")[1]
    add, reference = document["paths"]["/actors/stock/{id}/add"]["post"], {"$ref": "#/components/schemas/stock.add"}
    equal([each["content"]["application/json"]["schema"] for each in (add["requestBody"], add["responses"]["200"])], [reference, {}])
    equal(document["components"]["schemas"]["stock.add"]["properties"]["parts"]["items"], reference, "a schema that contains itself")
    equal(sorted(each["operationId"] for name, path in document["paths"].items() if name.startswith("/actors/") for each in path.values()),
          ["order_approve", "order_posthorn.start", "order_posthorn.watch.progress", "order_progress", "order_reply", "order_start",
           "stock_add", "stock_posthorn.watch.release", "stock_refuse", "stock_release", "stock_reply", "stock_reply_"])


def test_runs_are_shown_signalled_and_cancelled(t):
    node = t.node()
    running = worker(t, node, SHOP, "one")
    urls = [request(node.http_port, f"/actors/order/{each}/start?wait=0", {"cents": 995})[1]["url"] for each in (1, 2)]
    poll("both runs wait", lambda: all(len(request(node.http_port, f"/api/workflows/order/{each}")[1].get("steps", [])) == 2 for each in (1, 2)))
    equal([each["signals"] for each in request(node.http_port, "/api/actors/kinds")[1] if each["workflow"]], [["approve"]])
    command(t, node, "workflows", "signal", "order/1", "approve", '{"by": "sales"}')
    poll("the run has a result", lambda: request(node.http_port, urls[0]) == (200, [995, "sales"]))
    running.terminate()
    contains(command(t, node, "workflows", "show", "order/1"), '{"cents":995}', 'result [995,"sales"]', "1 function charge", "2 signal approve")
    command(t, node, "workflows", "cancel", "order/2")
    poll("the run is cancelled without a worker", lambda: "order/1 completed order/2 cancelled" in command(t, node, "workflows", "list", "order"))
    equal(request(node.http_port, urls[1])[0], 422)


def test_a_release_is_rolled_back_and_a_service_deleted(t):
    node = t.node()
    contains(command(t, node, "workers"), "no worker is connected")
    workers = [worker(t, node, SHOP, release) for release in ("one", "two")]
    contains(command(t, node, "services", "list"), "shop two 2 0 order, stock")
    contains(command(t, node, "services", "show", "shop"), "stock actor add, refuse, reply release -", "order workflow start - approve", "1 0 yes")
    contains(command(t, node, "workers", "--service", "shop"), "shop one worker-one", "shop two worker-two")
    equal(command(t, node, "services", "use", "shop", "one"), "one is the current release of shop")
    equal(request(node.http_port, "/actors/stock/a/release", {}), (200, "one"))
    for words in ("services show none", "services delete none", "services use none one", "services use shop none", "workers --service none"):
        contains(command(t, node, *words.split(), code=1), "'none'")
    equal([request(node.http_port, "/api/services/shop/use", body)[0] for body in ({}, {"release": []}, {"release": "none"})], [400, 400, 404])
    contains(command(t, node, "services", "delete", "shop", code=1), "has workers")
    for each in workers:
        each.terminate()
    poll("the workers are gone", lambda: command(t, node, "workers", "--json") == "[]")
    contains(command(t, node, "services", "use", "shop", "two"), "has no worker")
    command(t, node, "actors", "send", "stock/a", "reply")
    poll("the task waits", lambda: [each["backlog"] for each in request(node.http_port, "/api/services/shop")[1]["releases"]] == [0, 1])
    command(t, node, "services", "delete", "shop")
    contains(command(t, node, "services", "list"), "there are no services")
    equal(request(node.http_port, "/actors/stock/a/reply", {})[0], 404)


def test_the_url_of_a_worker_is_explained_without_its_password(t):
    done = t.posthorn("workers", environment={"POSTHORN_URL": "ws://app:secret@127.0.0.1:1/ws"})
    require(done.returncode == 1 and "management URL" in done.stderr and "secret" not in done.stderr, done.stderr)
