"""AMQP 1.0 clients as an operator sees and restricts them: lists, metrics, traces, permissions and limits."""
import urllib.parse

from amqp10_raw import connect, ends
from amqp10_wire import described, symbol
from harness import equal, poll, require
from management import door
from protocol_listeners import ANNA, with_anna
from protocol_management import await_metrics, await_stages, has_fields, listed_by

SELECTOR = "apache.org:selector-filter:string"


def with_queue(node):
    door(node).ask("PUT", "queues/%2F/orders", {"durable": True}, 201)
    return node


def lists_sessions_and_closes(t, serving, asked):
    api, client = door(asked), connect(with_queue(serving).port, container_id="shop-1")
    one = client.session(incoming_window=50)
    sender = one.sender("/queues/orders", name="in", snd_settle_mode=0)
    wanted = {symbol("mine"): described(symbol(SELECTOR), "size > 1")}
    receiver = one.receiver({"address": "/queues/orders", "filter": wanted}, credit=5, name="out", snd_settle_mode=0)
    equal(sender.send("large", application={"size": 2}).kind, "accepted")
    receiver.one()
    client.session().sender(None)

    [listed] = poll("the client is listed", lambda: [each for each in api.ask("GET", "connections") if each.get("container_id") == "shop-1"])
    has_fields(listed, protocol="AMQP 1-0", user="guest", auth_mechanism="PLAIN", channels=2, messages_unacknowledged=1)
    path = "connections/" + urllib.parse.quote(listed["name"])
    first, second = api.ask("GET", path + "/sessions")
    has_fields(first, channel_number=0, handle_max=255, next_incoming_id=1, remote_incoming_window=49, outgoing_unsettled_deliveries=1)
    has_fields(*first["incoming_links"], handle=0, link_name="in", target_address="/queues/orders", snd_settle_mode="unsettled",
               delivery_count=1, credit=sender.credit, unconfirmed_messages=0)
    has_fields(*first["outgoing_links"], handle=1, link_name="out", source_address="/queues/orders", queue_name="orders", send_settled=False,
               credit=4, messages_unacknowledged=1, max_message_size="unlimited",
               filter=[{"name": "mine", "descriptor": SELECTOR, "value": "size > 1"}])
    has_fields(*second["incoming_links"], target_address=None)
    equal([each["queue"]["name"] for each in api.ask("GET", "consumers")], ["orders"])
    equal(listed_by(t, asked, "list_amqp10_connections"), f"shop-1\t{listed['name']}\n")
    door(with_anna(asked, "management"), ":".join(ANNA)).ask("GET", path + "/sessions", status=404)

    api.ask("DELETE", path, status=204)
    with ends("close", text="Closed via management plugin"):
        receiver.one()
    client.drop()
    poll("the delivery is requeued", lambda: api.ask("GET", "queues/%2F/orders")["messages_ready"] == 1)


def test_sessions_and_links_are_listed(t):
    node = t.node()
    lists_sessions_and_closes(t, node, node)
    with node.connect():
        [other] = [each for each in door(node).ask("GET", "connections") if "container_id" not in each]
        door(node).ask("GET", f"connections/{urllib.parse.quote(other['name'])}/sessions", status=400)


def test_commands_show_the_address_of_a_shovel(t):
    node = with_queue(t.node())
    ends_of_shovel = {"src-protocol": "amqp10", "src-uri": "amqp:///%2F", "src-address": "/queues/orders", "dest-uri": "amqp://", "dest-queue": "b"}
    door(node).ask("PUT", "parameters/shovel/%2F/move", {"value": ends_of_shovel}, 201)
    poll("the shovel runs", lambda: "running" in (row := listed_by(t, node, "shovel_status")) and "/queues/orders" in row)
    shown = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "links").stdout
    require("address /queues/orders" in shown, shown)


def test_messages_are_counted_and_traced(t):
    node = with_queue(t.node())
    door(node).ask("POST", "trace", {"queue": "orders"}, 201)
    one = connect(node.port).session()
    sender = one.sender("/queues/orders")
    for body in "ab":
        sender.send(body, header={"durable": True})
    one.receiver("/queues/orders", credit=1).one().settle()
    with ends("sasl", 1):
        connect(node.port, login=("guest", "wrong"))
    with ends("close"):
        connect(node.port).write(b"\0\0\0\1\2\0\0\0").expect("begin")
    await_metrics(node, "amqp10", connections=1, publishes=2, deliveries=1, errors=1, failed_logins=1)
    await_metrics(node, "amqp091", connections=0, publishes=0, failed_logins=0)
    await_stages(node, "published", "routed", "synced", "delivered", "acknowledged")


def test_permissions_apply_and_can_be_revoked(t):
    node = with_queue(with_anna(t.node()))
    api, one = door(node), connect(node.port, login=ANNA).session()
    sender, receiver = one.sender("/queues/orders"), one.receiver("/queues/orders", credit=1)
    api.ask("PUT", "permissions/%2F/anna", {"configure": "", "write": "", "read": ""}, 204)
    with ends("detach", "amqp:unauthorized-access"):
        receiver.one()
    equal(sender.send("late").kind, "rejected")
    for attempt in (lambda: sender.expect("transfer"), lambda: one.sender("/queues/orders"), lambda: one.receiver("/queues/orders")):
        with ends("detach", "amqp:unauthorized-access"):
            attempt()
    equal(api.ask("GET", "queues/%2F/orders")["messages"], 0)
    api.ask("DELETE", "users/anna", status=204)
    with ends("close", text="anna"):
        one.expect("end")


def test_limits_of_users_and_virtual_hosts_apply(t):
    node = with_queue(t.node())
    for limit in ("user-limits/guest/max-channels", "vhost-limits/%2F/max-connections", "vhost-limits/%2F/max-queues"):
        door(node).ask("PUT", limit, {"value": 1}, 204)
    one = connect(node.port).session()
    with ends("close", text="limit"):
        connect(node.port).session()
    with ends("detach", text="limit"):
        one.sender("another")
    with ends("close", text="limit"):
        one.connection.session().sender("/queues/orders")
