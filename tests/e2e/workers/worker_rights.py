"""The permissions on a worker's kinds: docs/operating/access.md."""
import amqp10_raw
import mqtt_stage
import stomp_clients
from applications import GUEST, call, refused, request
from harness import closes, equal, poll, require
from kafka_stage import one_node
from mqtt_raw import will_of
from send_rights import channel_of, denied, send, wait_forbidden_letter
from subscriptions import RECORDS, deploy, expect_turns, on, publish, shop
from worker_client import actor, body, caller, connection, manifest, worker, workflow

MAILER = ("mailer", "secret")
NO_WRITE = "write access to actor 'stock/a'"


def add_user(s, name, write, configure="^mail", read=".*"):
    s.api("PUT", "users/" + name, {"password": "secret", "tags": "management"}, 201)
    s.api("PUT", "permissions/%2F/" + name, {"configure": configure, "write": write, "read": read}, 201)


def with_shop(t):
    """The user mailer may publish to all built-in exchanges, and send to stock/own."""
    s = one_node(t)
    deploy(t, s.node, on("in.{id}"))
    add_user(s, "mailer", r"^(amq\.|mail|stock/own$)")
    return s


def test_every_protocol_needs_write_on_the_actor(t):
    s = with_shop(t)
    node, login = s.node, {"user": "mailer", "password": "secret"}
    with denied("write", "actor 'stock/a'"):
        send(channel_of(node, "mailer"), "stock/a", "add")
    with stomp_clients.fails(NO_WRITE):
        stomp_clients.client(node.port, login=MAILER).send("/amq/queue/stock%2Fa", "{}", type="add")
    outcome = amqp10_raw.connect(node.port, login=MAILER).session().sender("/queues/stock%2Fa").send("{}")
    require(NO_WRITE in outcome.error.description, outcome)
    equal(caller(t, node, **login).call("send", to="stock/a", type="add", body=b"{}")["error"], "forbidden")
    refused(call(node, "stock/a/add", {}, user="mailer:secret"), 403, "no write permission")
    message = {"name": "stock/a", "type": "add"}
    published = {"routing_key": "stock/a", "payload": "{}", "payload_encoding": "string", "properties": {}}
    for path, given in (("actors/send", message), ("actors/ask", message), ("exchanges/%2F/amq.default/publish", published)):
        require(NO_WRITE in request(node, "POST", "/api/" + path, given, "mailer:secret").body["reason"], path)

    node.connect().channel().bind("stock/a", "amq.topic", "bound")
    devices = mqtt_stage.stage(t, [node])
    equal(devices.refusal(will=will_of("bound"), **login), 0x87)
    device = devices.connect(**login)
    device.publish("in/a", 1)
    device.start_publish("bound", 0)
    device.closed_with(0x87)

    add_user(s, "clerk", r"^(amq\.default|stock/)$")
    send(channel_of(node, "clerk"), "stock/a", "add", b"2")
    require(call(node, "stock/a/take", {}, user="clerk:secret").status in (200, 204), "write on the kind is enough")
    expect_turns(t, node, "add 1", "add 2", "take {}")


def test_indirect_sends_need_write_on_the_actor(t):
    node = with_shop(t).node
    with closes(403, "ACCESS_REFUSED - write access to queue 'stock/a' in vhost '/' refused for user 'mailer'"):
        channel_of(node, "mailer").bind("stock/a", "amq.direct")
    node.connect().channel().bind("stock/a", "amq.direct", "bound")
    for to, properties in (("bound", {"exchange": "amq.direct"}), ("stock/a", {"headers": {"x-scheduled-delay": 1}}),
                           ("mail", {"headers": {"CC": ["stock/a"]}}), ("stock/own", {"reply_to": "stock/a"}),
                           ("stock/own", {"reply_to": "stock/a", "correlation_id": "ask-1"})):
        with denied("write", "actor 'stock/a'"):
            send(channel_of(node, "mailer"), to, "add", **properties)
    detour = {"x-message-ttl": 0, "x-dead-letter-exchange": ""}
    with denied("write", "actor 'stock/a'"):
        channel_of(node, "mailer").queue("mail", durable=True, arguments={**detour, "x-dead-letter-routing-key": "stock/a"})
    mailer = channel_of(node, "mailer")
    mailer.queue("mail", durable=True, arguments=detour)
    mailer.bind("mail", "amq.fanout")
    send(mailer, "stock/a", "add", exchange="amq.fanout")
    wait_forbidden_letter(node, "stock/a")
    send(mailer, "stock/a", "add", correlation_id="ask-1-1-0")
    publish(mailer, "in.a", 1)
    expect_turns(t, node, "add 1")


def test_a_publisher_starts_a_run_by_a_subscription_but_cannot_command_it(t):
    node = with_shop(t).node
    served = worker(t, node, manifest("sales", workflow("order", "approve", subscriptions=[on("ordered.{id}", "start")])))
    publish(channel_of(node, "mailer"), "ordered.7", {}, type="posthorn.cancel")
    task = served.expect("task")
    equal((task["actor"], task["history"][0]["body"]), ("order/7", b"{}"))
    served.result(task, verdict="waiting", entries=[{"e": "started", "step": 1, "kind": "signal", "name": "approve"}])
    poll("the run exists", lambda: request(node, "GET", "/api/workflows/order/7", user=GUEST).status == 200)
    for command, given in (("cancel", {}), ("terminate", {}), ("signal", {"type": "approve"})):
        answer = request(node, "POST", "/api/workflows/order/7/" + command, given, "mailer:secret")
        require("write access to actor 'order/7'" in str(answer.body), answer)


def test_a_manifest_needs_the_rights_of_its_bindings_and_publishes(t):
    s = one_node(t)
    add_user(s, "reader", "", "^stock/$")
    add_user(s, "other", "", "^(other|unread)/$", "^other/$")
    add_user(s, "shop", r"^(stock/|amq\.topic)$", "^stock/$", r"^(stock/|amq\.topic)$")
    s.api("PUT", "topic-permissions/%2F/shop", {"exchange": "amq.topic", "write": "^$", "read": r"^in\.\*$"}, 201)

    def hello(user, served):
        return connection(t, s.node).hello(manifest=body(served), user=user, password="secret")
    equal(hello("shop", shop(on("in.{id}"), release="0"))["t"], "welcome")
    for user, served, missing in (("other", manifest("shop", actor("other", "add")), "configure access to kind 'stock/'"),
                                  ("other", manifest("other", actor("unread", "add")), "read access to kind 'unread/'"),
                                  ("reader", shop(RECORDS), "write access to kind 'stock/'"),
                                  ("shop", shop(RECORDS), "read access to exchange 'records'"),
                                  ("shop", shop(on("{id}", exchange="amq.direct")), "read access to exchange 'amq.direct'"),
                                  ("shop", shop(on("out.{id}")), "read access to topic 'out.*'"),
                                  ("shop", shop(changes="amq.topic"), "write access to topic 'stock/'"),
                                  ("shop", shop(deadLetterExchange="dead"), "write access to exchange 'dead'")):
        answer = hello(user, served)
        require(missing in answer.get("text", ""), f"expected {missing!r}, got {answer}")
