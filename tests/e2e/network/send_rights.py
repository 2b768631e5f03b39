"""The rights for sending to actors, runs and topics: docs/operating/access.md."""
import hashlib
import json

from applications import GUEST, WITHIN, add_user, call, count_of, request, start_booking, theatre, wait_for_run
from harness import closes, equal, poll, require
from link_stage import site

DEFAULT = r"^amq\.default$"


def with_mailer(t, write=DEFAULT, **environment):
    """By default, the user mailer may send to queues, and has no right on any actor or topic."""
    node = theatre(t, **environment)
    add_user(node, "mailer", write, "^(mail|till)$")
    node.api("PUT", "queues/%2F/mail", {"durable": True}, 201)
    return node


def channel_of(node, user):
    channel = node.connect(user=user, password="secret").channel()
    channel.call("confirm.select")
    return channel


def send(channel, to, kind, body=b"{}", exchange="", **properties):
    channel.publish(exchange, to, body, type=kind, content_type="application/json", **properties)
    channel.wait("basic.ack")


def take(channel, queue="mail"):
    return poll(f"{queue} has a message", lambda: (got := channel.get(queue, True)).name == "basic.get-ok" and got, WITHIN)


def denied(right, what, user="mailer"):
    hint = {"management": ": it needs the tag management", "write": ": grant it with `posthorn permissions set`"}.get(right, "")
    return closes(403, f"ACCESS_REFUSED - {right} access to {what} in vhost '/' refused for user '{user}'{hint}")


def test_a_run_needs_the_rights_that_it_needs_over_http(t):
    node = with_mailer(t)
    add_user(node, "clerk", DEFAULT + "|^booking/secret$", "^(mail|booking/open)$", "management")
    for name in ("open", "secret"):
        start_booking(node, name, 1)
    for command in ("steps", "cancel", "retry", "skip", "terminate", "history", "reset"):
        with denied("management", "actor 'booking/secret'"):
            send(channel_of(node, "mailer"), "booking/secret", "posthorn." + command)
    clerk = channel_of(node, "clerk")
    send(clerk, "booking/open", "posthorn.steps", reply_to="mail")
    equal(json.loads(take(clerk).body)["state"], "running")

    detour = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "booking/secret"}
    node.api("PUT", "queues/%2F/detour", {"durable": True, "arguments": detour}, 201)
    for query in ("steps", "history", "reset"):
        send(clerk, "detour", "posthorn." + query, b'{"step": 1}', reply_to="mail", headers={"x-reply-always": True})
        equal(take(clerk).properties["type"], "posthorn.error")

    send(clerk, "booking/secret", "posthorn.cancel")
    wait_for_run(node, "booking/secret", "cancelled")
    with denied("read", "actor 'booking/secret'", "clerk"):  # The channel has just used this route.
        send(clerk, "booking/secret", "posthorn.steps", reply_to="mail")


def test_keys_given_over_http_are_private(t):
    node = with_mailer(t, DEFAULT + "|^counter/")
    mailer, digest = channel_of(node, "mailer"), hashlib.sha256(b"3:appk").hexdigest()
    keyed = {"reply_to": "mail", "headers": {"x-idempotency-key": digest}}
    call(node, "counter/a/Add", key="k")
    send(mailer, "counter/a", "posthorn.poll", **keyed)
    equal(take(mailer).properties["type"], "posthorn.unknown")

    add_user(node, "other", DEFAULT + "|^counter/")
    for sender in (mailer, channel_of(node, "other")):
        send(sender, "counter/b", "Add", **keyed)
        equal(json.loads(take(mailer).body), {"count": 1})
    equal(call(node, "counter/b/Add", key="k").body, {"count": 2})
    with closes(403, "ACCESS_REFUSED - idempotency keys that begin with 'posthorn.private.' are reserved"):
        send(mailer, "counter/a", "posthorn.poll", headers={"x-idempotency-key": "posthorn.private." + digest})


def with_detour(node, key=None):
    """Returns a channel whose messages to amq.fanout are dead-lettered at once, by `key` or their own routing keys."""
    arguments = {"x-message-ttl": 0, "x-dead-letter-exchange": ""} | ({"x-dead-letter-routing-key": key} if key else {})
    node.api("PUT", "queues/%2F/detour", {"durable": True, "arguments": arguments}, 201)
    node.connect().channel().bind("detour", "amq.fanout")
    add_user(node, "sender", r"^amq\.fanout$", "^mail$")
    return channel_of(node, "sender")


def wait_forbidden_letter(node, key, part="routing key"):
    kept = site(None, node)
    poll("the letter is kept", lambda: "amq.kept" in kept.names("queues"), WITHIN)
    kept.wait_stored("amq.kept", 1)
    text = node.connect().channel().get("amq.kept").properties["headers"]["x-last-death-text"]
    equal(text, f"expired, and {part} '{key}' needs write permission")


def test_a_dead_letter_cannot_record_a_reply_under_a_private_key(t):
    node = with_mailer(t)
    sender, key = with_detour(node, "counter/a"), "posthorn.private." + hashlib.sha256(b"3:appk").hexdigest()
    send(sender, "counter/a", "Add", exchange="amq.fanout", reply_to="mail", headers={"x-idempotency-key": key})
    equal(json.loads(take(sender).body), {"count": 1})
    equal(call(node, "counter/a/Add", key="k").body, {"count": 2})


def test_a_dead_letter_does_not_reach_an_actor_by_its_own_key(t):
    node = with_mailer(t)
    sender = with_detour(node)
    for to in ("counter/a", "mail"):
        send(sender, to, "Add", exchange="amq.fanout")
    take(sender)
    equal(count_of(node, "a"), 0)
    wait_forbidden_letter(node, "counter/a")


def test_the_reply_to_a_dead_letter_does_not_enter_a_topic(t):
    node = with_mailer(t)
    node.api("PUT", "topics/%2F/payments", {}, 201)
    send(with_detour(node, "counter/a"), "any", "Add", exchange="amq.fanout", reply_to="payments-0")
    wait_forbidden_letter(node, "payments-0", "reply_to")
    equal(count_of(node, "a"), 0)


def test_write_on_the_default_exchange_reaches_only_queues(t):
    node = with_mailer(t)
    node.api("PUT", "topics/%2F/payments", {}, 201)
    send(channel_of(node, "mailer"), "mail", "Add")
    for to, what in (("counter/a", "actor 'counter/a'"), ("payments-0", "topic 'payments'")):
        with denied("write", what):
            send(channel_of(node, "mailer"), to, "Add")
    equal(count_of(node, "a"), 0)
    require("\nposthorn_unpermitted_sends_total 2" in node.http_get("/metrics", WITHIN)[1], "the sends are counted")


def test_sends_need_write_on_the_name(t):
    node = with_mailer(t)
    node.api("PUT", "users/mailer", {"tags": "management"}, 204)
    node.api("PUT", "permissions/%2F/mailer", {"configure": "^mail", "write": r"^(amq\.|counter/own$|own$)", "read": "^mail"}, 204)
    for topic in ("orders", "own"):
        node.api("PUT", "topics/%2F/" + topic, {}, 201)
    node.connect().channel().bind("counter/bound", "amq.fanout")
    for to, properties, what in (("counter/a", {}, "actor 'counter/a'"), ("orders-0", {}, "topic 'orders'"),
                                 ("counter/a", {"headers": {"x-scheduled-delay": 1}}, "actor 'counter/a'"),
                                 ("mail", {"headers": {"CC": ["counter/bound"]}}, "actor 'counter/bound'"),
                                 ("counter/own", {"reply_to": "orders-0"}, "topic 'orders'")):
        with denied("write", what):
            send(channel_of(node, "mailer"), to, "Add", **properties)
    with denied("write", "actor 'counter/a'"):
        channel_of(node, "mailer").queue("mail2", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "counter/a"})
    published = {"routing_key": "counter/a", "payload": "{}", "payload_encoding": "string", "properties": {}}
    for path, body in (("actors/send", {"name": "counter/a", "type": "Add"}), ("workflows/booking/a/cancel", {}),
                       ("exchanges/%2F/amq.default/publish", published)):
        require("write access to actor" in request(node, "POST", "/api/" + path, body, "mailer:secret").body["reason"], path)

    mailer = channel_of(node, "mailer")
    for to in ("counter/own", "own-0", "mail"):
        send(mailer, to, "Add")
    send(mailer, "", "Add", exchange="amq.fanout")
    send(mailer, "counter/a", "Add", correlation_id="ask-1-1-0")
    moved = request(node, "POST", "/api/queues/%2F/mail/move", {"queue": "counter/a"}, "mailer:secret").body
    require("write access to actor" in json.dumps(moved), moved)
    equal([count_of(node, name) for name in ("a", "own", "bound")], [0, 1, 1])


def test_a_link_has_the_rights_of_its_owner(t):
    node = with_mailer(t)
    node.api("PUT", "users/mailer", {"tags": "policymaker"}, 204)
    send(channel_of(node, "mailer"), "mail", "Add")
    for mode in ("on-confirm", "on-publish"):
        shovel = {"src-uri": "amqp://", "src-queue": "mail", "dest-uri": "amqp://", "dest-exchange": "", "dest-exchange-key": "counter/a", "ack-mode": mode}
        equal(request(node, "PUT", "/api/parameters/shovel/%2F/" + mode, {"value": shovel}, "mailer:secret")[:2], (201, None))
        poll("the link is refused", lambda mode=mode: any(
            each["name"] == mode and "write access to actor" in json.dumps(each) for each in node.api("GET", "links")), WITHIN)
        node.api("DELETE", "parameters/shovel/%2F/" + mode, None, 204)
    equal(count_of(node, "a"), 0)


def test_a_worker_may_reply_but_not_recall(t):
    node = with_mailer(t, THEATRE_SALES="1")
    arguments = {"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "till/0"}
    node.api("PUT", "queues/%2F/till", {"durable": True, "arguments": arguments}, 201)
    call(node, "sale/a/Book?wait=0", {"show": "a"}, user=GUEST)
    worker = channel_of(node, "mailer")
    held = poll("the request waits", lambda: (got := worker.get("till")).name == "basic.get-ok" and got, WITHIN)
    address, correlation = held.properties["reply_to"], held.properties["correlation_id"]
    send(worker, "till", "posthorn.recall", correlation_id=correlation, reply_to="mail", priority=255)
    worker.send("basic.reject", delivery_tag=held.delivery_tag, requeue=True)
    equal(len({take(worker, "till").properties["type"] for _ in range(2)}), 2)
    with denied("write", f"actor '{address}'"):
        send(channel_of(node, "mailer"), address, "posthorn.due", correlation_id=correlation)
    send(worker, address, "Count", correlation_id=correlation)
    wait_for_run(node, "sale/a", "completed")
