"""Who gets the text of an exception: docs/services/errors-and-hooks.md#exceptions."""
import json
import re
from typing import Any

from applications import APP, GUEST, WITHIN, add_user, call, request
from cluster_harness import cluster
from harness import equal, poll, require
from typescript_sdk import worker
from worker_client import body, caller

SECRET = "marker-51c0de"
SERVICE = f"""
import {{ actor, reject, serve, workflow }} from 'posthorn';
function connect() {{ throw new Error('cannot connect with {SECRET}'); }}
const till = actor('till', {{
  state: {{}},
  attempts: 1,
  on: {{ crash: () => connect(), refuse: () => {{ throw reject('sold out'); }} }},
  queries: {{ broken: () => connect() }},
}});
const leaf = workflow('leaf', async w => w.step('connect', () => connect(), {{ attempts: 1 }}));
const root = workflow('root', async w => w.child(leaf, {{}}));
const picky = workflow('picky', async w => {{
  try {{
    await w.step('connect', () => connect(), {{ attempts: 1 }});
  }} catch {{
    throw reject('sold out');
  }}
}});
await serve('shop', [till, leaf, root, picky]);
"""
FAILURES = (("till/a", "crash"), ("till/a", "broken"), ("leaf/a", "start"), ("root/b", "start"))
REJECTIONS = (("till/a", "refuse"), ("picky/a", "start"))


def shop(t: Any) -> Any:
    node = cluster(t, 1, start=False)[0]
    node.is_clustered = False
    node.start()
    worker(t, node, SERVICE)
    add_user(node, "app", ".*")
    add_user(node, "reader", ".*", r"\.dead$")
    return node


def check_hidden(node: Any, text: str) -> None:
    found = re.search(r"the call has failed \((error id [0-9a-f]{16})\)", text)
    require(found and SECRET not in text and " at " not in text, text)
    poll("the log has the id with the text", lambda: re.search(f"{found[1] if found else ''}.*{SECRET}", node.log()), WITHIN)


def test_over_http_only_a_reader_gets_the_text(t: Any) -> None:
    node = shop(t)
    for to, name in FAILURES:
        for _ in ("first", "repeated"):
            got = call(node, f"{to}/{name}", key=name)
            equal(got.status, 422, name)
            check_hidden(node, got.body["reason"])
        for user in (GUEST, "reader:secret"):
            require(SECRET in call(node, f"{to}/{name}", user=user).body["reason"], f"{user} lacks the reason of {to}")
    check_hidden(node, request(node, "GET", "/actors/till/a/replies/crash", user=APP).body["reason"])
    check_hidden(node, request(node, "GET", "/actors/till/a/watch/broken", user=APP).body["reason"])
    for to, name in REJECTIONS:
        equal(call(node, f"{to}/{name}").body["reason"], "sold out")


def test_the_client_of_an_sdk_gets_the_text_only_as_a_reader(t: Any) -> None:
    node = shop(t)
    app, reader = (caller(t, node, user=name, password="secret") for name in ("app", "reader"))
    calls = [("request", {"to": to, "type": name, "within": 0}) for to, name in (*FAILURES, ("leaf/a", "posthorn.join"))]
    for verb, fields in (*calls, ("watch", {"to": "till/a", "type": "broken"})):
        check_hidden(node, json.loads(app.call(verb, body=body({}), **fields)["body"]))
        require(SECRET in json.loads(reader.call(verb, body=body({}), **fields)["body"]), f"the reader lacks the reason of {fields}")


def test_a_reply_in_a_queue_has_the_text_only_for_a_reader(t: Any) -> None:
    node = shop(t)
    node.api("PUT", "permissions/%2F/app", {"configure": "^back$", "write": ".*", "read": "^back$"}, 204)
    with node.connect(user="app", password="secret") as connection, node.connect() as administrator:
        channel = connection.channel()
        channel.queue("back")

        def ask(reply_to: str) -> None:
            channel.publish("", "till/a", "{}", type="crash", content_type="application/json", reply_to=reply_to,
                            headers={"x-idempotency-key": "k"})

        def fetch(by: Any) -> str:
            ask("back")
            return str(json.loads(poll("the reply has arrived", lambda: (got := by.get("back", True)).name == "basic.get-ok" and got.body, WITHIN)))

        check_hidden(node, fetch(channel))
        require(SECRET in fetch(administrator.channel()), "the administrator lacks the reason")
        for source in ("back", "amq.rabbitmq.reply-to"):
            channel.consume(source, no_ack=True)
            ask(source)
            check_hidden(node, json.loads(channel.deliveries(1, WITHIN)[0].body))
