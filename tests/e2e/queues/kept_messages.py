"""The queue of kept messages: what gets there, who may touch it, and what happens when it is full."""
from typing import Any

import amqp10_raw
import stomp_clients
from amqp10_transactions import transaction
from behaviours_stage import bodies, confirming, got, outcome, wait_for
from harness import closes, equal, poll, require
from management import door
from problems import command, problems_of
from quotas import add_vhost
from zmtp_peers import node_with
from zmtp_wire import message, opened

KEPT = "amq.kept"
QUEUE = f"queues/%2F/{KEPT}"
SMALL = ["--amqp-kept-size-max", "64 KiB"]
LARGE_BODY = b"x" * 17_000  # Two of these fill more than half of SMALL.
RESERVED = "ACCESS_REFUSED - queue 'amq.kept' is reserved: only the broker puts messages there"


def send(channel: Any, queue: str, *messages: bytes, **properties: Any) -> list[str]:
    for body in messages:
        channel.publish("", queue, body, **{"delivery_mode": 2, **properties})
    return outcome(channel, len(messages))


def wait_kept(node: Any, count: int) -> None:
    def has_count() -> bool:
        return [each.get("messages") for each in door(node).ask("GET", "queues") if each["name"] == KEPT] == [count]
    poll(f"{count} messages are kept", has_count, 30)


def take_kept(node: Any) -> list[tuple[bytes, str, str]]:
    """Empties the queue, and returns the body, reason and origin of each message."""
    with node.connect() as connection:
        letters = got(connection.channel(), KEPT)
    deaths = [each.properties["headers"]["x-death"][0] for each in letters]
    return [(each.body, death["reason"], death["queue"]) for each, death in zip(letters, deaths)]


def test_a_message_for_a_missing_queue_survives_a_kill_and_is_sent_back(t: Any) -> None:
    node = t.node()
    channel = confirming(node.connect().channel())
    equal(send(channel, "invoices", b"1", b"2", expiration="1", message_id="m"), ["ack"] * 2)
    node.kill()
    node.start()
    wait_kept(node, 2)
    problem = problems_of(node)["dead_letters", KEPT]
    equal((problem["count"], problem["remedy"]), (2, f"posthorn messages send-back {KEPT}"))
    require("\nposthorn_kept_messages 2\n" in node.http_get("/metrics")[1], "a metric counts them")
    death = door(node).ask("GET", f"{QUEUE}/messages")[0]["death"]
    equal((death["reason"], death["queue"]), ("no_queue", "invoices"))

    equal(door(node).ask("POST", f"{QUEUE}/send-back", {})["kept"], 2, "they stay while their queue is missing")
    channel = node.connect().channel()
    channel.queue("invoices", durable=True)
    command(t, node, "messages", "send-back", KEPT)
    equal([(each.body, each.properties["message_id"]) for each in got(channel, "invoices")], [(b"1", "m"), (b"2", "m")])
    poll("the problem ends", lambda: not problems_of(node))


def test_what_is_returned_transient_or_without_a_subscriber_is_not_kept(t: Any) -> None:
    node = t.node()
    channel = confirming(node.connect().channel())
    channel.publish("", "missing", b"returned", mandatory=True, delivery_mode=2)
    equal(channel.wait("basic.return").body, b"returned")
    channel.publish("", "missing", b"transient")
    for exchange, key in (("", "amq.gen-gone"), ("", "amq.rabbitmq.reply-to.gone"), ("amq.topic", "unheard")):
        channel.publish(exchange, key, b"dropped", delivery_mode=2)
    channel.confirm()
    request = {"properties": {"delivery_mode": 2}, "routing_key": "missing", "payload": "x", "payload_encoding": "string"}
    equal(door(node).ask("POST", "exchanges/%2F/amq.default/publish", request), {"routed": False})
    session = amqp10_raw.connect(node.port).session()
    durable = {"header": {"durable": True}, "properties": {"to": "/queues/missing"}}
    equal(session.sender(None).send("x", **durable).kind, "released")
    work = transaction(session)
    equal(session.sender(None).send("x", state=work.state(), **durable), work.state("released"))
    equal(work.discharge(), "accepted")
    equal(door(node).ask("GET", "queues"), [])


def test_commits_stomp_and_presettled_transfers_keep_their_messages(t: Any) -> None:
    node = t.node(listeners=["stomp"])
    channel = node.connect().channel()
    channel.queue("orders", durable=True)
    channel.publish("", "orders", b"order", delivery_mode=2)
    wait_for(channel, "orders", 1)
    channel.call("tx.select")
    channel.publish("", "invoices", b"rolled back", delivery_mode=2)
    channel.call("tx.rollback")
    channel.publish("", "invoices", b"moved", delivery_mode=2)
    channel.send("basic.ack", delivery_tag=channel.get("orders").delivery_tag)
    channel.call("tx.commit")
    channel.queue("brief", durable=True)
    channel.publish("", "brief", b"its queue went", delivery_mode=2)
    channel.call("queue.delete", queue="brief")
    channel.call("tx.commit")
    stomp = stomp_clients.wire(node.ports["stomp"]).connect()
    stomp.write(b"SEND\ndestination:/amq/queue/bills\npersistent:true\nreceipt:1\n\nstomp\0").expect("RECEIPT")
    relay = amqp10_raw.connect(node.port).session().sender(None).await_credit()
    relay.transfer(amqp10_raw.message(b"presettled", header={"durable": True}, properties={"to": "/queues/notes"}), settled=True)
    wait_kept(node, 4)
    equal(take_kept(node), [(b"moved", "no_queue", "invoices"), (b"its queue went", "no_queue", "brief"),
                            (b"stomp", "no_queue", "bills"), (b"presettled", "no_queue", "notes")])
    equal(channel.count("orders")[0], 0)


def test_a_scheduled_message_is_kept_if_its_queue_or_exchange_is_missing_when_it_is_due(t: Any) -> None:
    node = t.node()
    channel = confirming(node.connect().channel())
    channel.exchange("events", "direct", durable=True)
    channel.publish("", "invoices", b"for a queue", mandatory=True, delivery_mode=2, headers={"x-scheduled-delay": 1})
    channel.publish("amq.topic", "unheard", b"dropped", delivery_mode=2, headers={"x-scheduled-delay": 1})
    channel.publish("events", "key", b"for an exchange", delivery_mode=2, headers={"x-scheduled-delay": 2000})
    channel.call("exchange.delete", exchange="events")
    channel.confirm()
    wait_kept(node, 2)
    channel.exchange("events", "direct", durable=True)
    channel.queue("invoices", durable=True)
    channel.bind("invoices", "events", "key")
    equal(door(node).ask("POST", f"{QUEUE}/send-back", {})["sent"], 2)
    equal(bodies(got(channel, "invoices")), [b"for a queue", b"for an exchange"])


def test_a_full_queue_refuses_only_what_would_end_there(t: Any) -> None:
    node = t.node(listeners=["stomp"], options=SMALL)
    channel = confirming(node.connect().channel())
    channel.queue("orders", durable=True)
    equal(send(channel, "missing", *[LARGE_BODY] * 3), ["ack", "ack", "nack"])
    equal(send(channel, "orders", b"order"), ["ack"])
    require("publishes to missing queues are refused" in problems_of(node)["dead_letters", KEPT]["reason"], "the problem says so")

    mover = node.connect().channel()
    mover.call("tx.select")
    mover.send("basic.ack", delivery_tag=mover.get("orders").delivery_tag)
    mover.publish("", "missing", b"invoice", delivery_mode=2)
    with closes(406, "PRECONDITION_FAILED - partial tx completion…"):
        mover.call("tx.commit")
    wait_for(channel, "orders", 1)
    stomp = stomp_clients.wire(node.ports["stomp"]).connect()
    stomp.write(b"SEND\ndestination:/amq/queue/missing\npersistent:true\nreceipt:1\n\nx\0").expect("ERROR")

    equal(send(channel, "missing", b"waits", headers={"x-scheduled-delay": 1}), ["ack"])
    equal(send(channel, "orders", b"passes", headers={"x-scheduled-delay": 2}), ["ack"])
    wait_for(channel, "orders", 2)
    equal(channel.call("queue.purge", queue=KEPT).message_count, 2)
    wait_kept(node, 1)
    equal(take_kept(node), [(b"waits", "no_queue", "missing")])


def test_empty_messages_count_towards_the_limit(t: Any) -> None:
    answers = send(confirming(t.node(options=SMALL).connect().channel()), "missing", *[b""] * 200)
    equal((answers[0], answers[-1]), ("ack", "nack"))


def test_a_rejected_push_is_kept_or_waits(t: Any) -> None:
    node, port = node_with(t, "queue=full", options=SMALL)
    channel = node.connect().channel()
    channel.queue("full", durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    sent = [LARGE_BODY + bytes([number]) for number in range(5)]
    opened(port, "PUSH").write(b"".join(map(message, sent))).close()
    wait_kept(node, 2)
    arrived: list[bytes] = []

    def take_all() -> bool:
        arrived.extend(bodies(got(channel, "full")))
        return len(arrived) == 3
    poll("the others reach their queue when it has room", take_all, 30)
    kept = take_kept(node)
    equal([each[1:] for each in kept], [("refused", "full")] * 2)
    equal(sorted(arrived + [each[0] for each in kept]), sent)


def test_only_administrators_touch_it_and_nobody_writes_to_it(t: Any) -> None:
    node = t.node(listeners=["stomp"])
    api = door(node)
    api.ask("PUT", "users/ann", {"password": "word", "tags": "policymaker,monitoring"}, 201)
    api.ask("PUT", "permissions/%2F/ann", dict.fromkeys(("configure", "write", "read"), ".*"), 201)
    equal(send(confirming(node.connect(user="ann", password="word").channel()), "missing", b"secret"), ["ack"])

    for method in ("basic.get", "basic.consume", "queue.purge", "queue.delete"):
        with closes(403, f"ACCESS_REFUSED - {'configure' if method == 'queue.delete' else 'read'} access to queue '{KEPT}' "
                         "in vhost '/' refused for user 'ann': it needs the tag administrator"):
            node.connect(user="ann", password="word").channel().call(method, queue=KEPT)
    stomp = stomp_clients.wire(node.ports["stomp"]).connect(b"CONNECT\naccept-version:1.2\nlogin:ann\npasscode:word\n\n\0")
    stomp.write(b"SUBSCRIBE\nid:1\ndestination:/amq/queue/amq.kept\n\n\0").expect("ERROR")
    with amqp10_raw.ends("detach", "amqp:unauthorized-access"):
        amqp10_raw.connect(node.port, login=("ann", "word")).session().receiver(f"/queues/{KEPT}")
    for method, path, body in (("POST", "/get", {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}),
                               ("GET", "/messages", None), ("GET", "/reasons", None), ("POST", "/send-back", {}), ("POST", "/empty", {}),
                               ("DELETE", "/contents", None), ("DELETE", "", None)):
        door(node, "ann:word").ask(method, QUEUE + path, body, 401)

    with closes(403, RESERVED):
        node.connect().channel().bind(KEPT, "amq.fanout")
    with closes(403, RESERVED):
        send(confirming(node.connect().channel()), KEPT, b"forged")
    channel = confirming(node.connect().channel())
    channel.queue("other")
    equal(send(channel, "other", b"copy", headers={"CC": [KEPT]}), ["ack"])
    equal(door(node).ask("POST", "queues/%2F/other/move", {"queue": KEPT})["kept"], 1)
    equal(take_kept(node), [(b"secret", "no_queue", "missing")])
    channel.call("queue.delete", queue=KEPT)
    equal(send(channel, "missing", b"again"), ["ack"])
    wait_for(channel, KEPT, 1)


def test_policies_limits_and_exports_ignore_it(t: Any) -> None:
    node = t.node()
    api = door(node)
    add_vhost(node, "team", bytes=1 << 20)
    api.ask("PUT", "vhosts/team", {"default_queue_type": "quorum"}, 204)
    api.ask("PUT", "vhost-limits/team/max-queues", {"value": 1}, 204)
    api.ask("PUT", "policies/team/all", {"pattern": "", "definition": {"max-length": 1, "message-ttl": 0}}, 201)
    channel = confirming(node.connect(vhost="team").channel())
    equal(send(channel, "missing", b"1", b"2"), ["ack"] * 2)
    wait_for(channel, KEPT, 2)
    channel.queue("first", durable=True)
    channel.call("queue.delete", queue=KEPT)
    equal(send(channel, "missing", b"3", b"4"), ["ack"] * 2)
    wait_for(channel, KEPT, 2)
    equal(api.ask("GET", "vhost-limits/team")[0]["used_bytes"], 0)
    shown = api.ask("GET", f"queues/team/{KEPT}")
    equal((shown["type"], shown["messages"], shown.get("policy")), ("classic", 2, None))
    equal([each["name"] for each in api.ask("GET", "definitions")["queues"]], ["first"])
