"""Queues, exchanges and bindings over the management API, as Terraform and other clients of RabbitMQ's use it."""
import base64
import http.client
import json
import os
import subprocess
from urllib.parse import quote, unquote

from access import order
from harness import equal, poll, require


class management_api:
    """The management API, with all of an answer."""

    def __init__(self, node, user="guest:guest"):
        self.port, self.user = node.http_port, user

    def ask(self, method, path, body=None, status=200):
        client = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        client.request(method, "/api/" + path, None if body is None else json.dumps(body),
                       {"Authorization": "Basic " + base64.b64encode(self.user.encode()).decode()})
        answer = client.getresponse()
        text = answer.read().decode()
        client.close()
        equal(answer.status, status, f"{method} {path}: {text}")
        self.location = answer.headers.get("Location")
        return json.loads(text) if text else None


door = management_api  # Other test files import it under this name.


def test_queues_are_declared_emptied_and_deleted(t):
    node = t.node()
    api = management_api(node)
    wanted = {"durable": "true", "arguments": {"x-max-length": 5, "x-queue-type": "classic"}}
    api.ask("PUT", "queues/%2F/orders", wanted, 201)
    api.ask("PUT", "queues/%2F/orders", wanted, 204)
    require("inequivalent arg" in api.ask("PUT", "queues/%2F/orders", {"durable": True}, 400)["reason"], "it says what differs")
    api.ask("PUT", "queues/%2F/passing", None, 201)
    shown = api.ask("GET", "queues/%2F/orders")
    equal((shown["durable"], shown["arguments"]), (True, wanted["arguments"]))
    equal(api.ask("GET", "queues/%2F/passing")["durable"], False, "durable, unless it is said")
    api.ask("PUT", "queues/%2F/amq.own", {}, 401)
    api.ask("PUT", "queues/nowhere/orders", {}, 404)
    api.ask("PUT", "queues/%2F/" + "x" * 256, {}, 400)
    api.ask("PUT", "queues/%2F/wrong", {"durable": 7}, 400)
    api.ask("PUT", "queues/%2F/wrong", ["durable"], 400)
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        channel.publish("", "orders", b"1", delivery_mode=2)
        channel.confirm()
        require("not empty" in api.ask("DELETE", "queues/%2F/orders?if-empty=true", None, 400)["reason"], "it says why")
        api.ask("DELETE", "queues/%2F/orders/contents", None, 204)
        equal(channel.count("orders")[0], 0)
        channel.call("basic.consume", queue="orders", consumer_tag="c")
        api.ask("DELETE", "queues/%2F/orders?if-unused=true", None, 400)
        channel.queue("mine", exclusive=True)
        api.ask("DELETE", "queues/%2F/mine/contents", None, 400)
    api.ask("DELETE", "queues/%2F/orders?if-unused=true&if-empty=true", None, 204)
    api.ask("DELETE", "queues/%2F/orders", None, 404)
    api.ask("DELETE", "queues/%2F/orders/contents", None, 404)


def test_exchanges_and_bindings_survive_and_are_named_as_clients_expect(t):
    node = t.node()
    api = management_api(node)
    api.ask("PUT", "exchanges/%2F/events", {"type": "topic", "durable": True}, 201)
    api.ask("PUT", "exchanges/%2F/events", {"type": "topic", "durable": True}, 204)
    api.ask("PUT", "exchanges/%2F/events", {"type": "fanout", "durable": True}, 400)
    api.ask("PUT", "exchanges/%2F/odd", {"type": "none"}, 400)
    api.ask("PUT", "exchanges/%2F/amq.own", {}, 401)
    api.ask("PUT", "exchanges/%2F/plain", {"durable": True}, 201)
    equal(api.ask("GET", "exchanges/%2F/plain")["type"], "direct")
    api.ask("PUT", "queues/%2F/carts", {"durable": True}, 201)
    keys = {"order.#": {}, "a b/c~d": {}, "": {}, "with": {"x-match": "all", "n": 1}}
    for key, arguments in keys.items():
        api.ask("POST", "bindings/%2F/e/events/q/carts", {"routing_key": key, "arguments": arguments}, 201)
        name = unquote(api.location.rpartition("/")[2])
        shown = api.ask("GET", f"bindings/%2F/e/events/q/carts/{quote(name, safe='')}")
        equal((shown["properties_key"], shown["routing_key"], shown["arguments"]), (name, key, arguments))
    api.ask("POST", "bindings/%2F/e/events/e/plain", {"routing_key": "x"}, 201)
    api.ask("POST", "bindings/%2F/e/nothing/q/carts", {}, 404)
    api.ask("POST", "bindings/%2F/e/amq.default/q/carts", {"routing_key": "x"}, 401)
    node.kill()
    node.start()
    listed = api.ask("GET", "bindings/%2F/e/events/q/carts")
    equal({each["properties_key"] for each in listed} >= {"order.%23", "a+b%2Fc%7Ed", "~"}, True, listed)
    equal(len(api.ask("GET", "queues/%2F/carts/bindings")), len(keys) + 1, "with that to the default exchange")
    equal([each["destination"] for each in api.ask("GET", "exchanges/%2F/plain/bindings/destination")], ["plain"])
    equal(len(api.ask("GET", "exchanges/%2F/events/bindings/source")), len(keys) + 1)
    equal(api.ask("GET", "bindings/%2F/e/events/q/nobody"), [])
    api.ask("DELETE", "exchanges/%2F/events?if-unused=true", None, 400)
    api.ask("DELETE", "bindings/%2F/e/events/q/carts/order.%2523", None, 204)
    api.ask("DELETE", "bindings/%2F/e/events/q/carts/order.%2523", None, 404)
    equal(len(api.ask("GET", "bindings/%2F/e/events/q/carts")), len(keys) - 1)
    api.ask("DELETE", "exchanges/%2F/amq.direct", None, 401)
    api.ask("DELETE", "exchanges/%2F/events", None, 204)
    api.ask("DELETE", "exchanges/%2F/events", None, 404)
    page = api.ask("GET", "exchanges?page=1&page_size=2&name=AMQ.&sort=type&sort_reverse=true&columns=name,type")
    equal((page["total_count"] > page["filtered_count"], page["item_count"], page["items"][0]["type"]), (True, 2, "topic"))
    equal(api.ask("GET", "exchanges/%2F/amq.default")["name"], "")


def test_the_command_line_declares_and_deletes(t):
    node = t.node()

    def run(*words, code=0):
        done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *words)
        equal(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    run("queues", "declare", "orders", "--type", "classic", "--arguments", '{"x-max-length": 5}')
    equal(management_api(node).ask("GET", "queues/%2F/orders")["arguments"], {"x-max-length": 5, "x-queue-type": "classic"})
    run("queues", "declare", "orders", "--arguments", "{", code=2)
    require("inequivalent" in run("queues", "declare", "orders", code=1), "another queue of that name is refused")
    run("exchanges", "declare", "events", "topic")
    run("bindings", "add", "events", "orders", "a b.#")
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        channel.publish("events", "a b.c", b"1", delivery_mode=2)
        channel.confirm()
    run("queues", "delete", "orders", "--if-empty", code=1)
    run("queues", "purge", "orders", "--yes")
    require("a b.#" in run("bindings", "list") and "topic" in run("exchanges", "list"), "they are listed")
    run("exchanges", "delete", "events", "--if-unused", code=1)
    run("bindings", "delete", "events", "orders", "other", code=1)
    run("bindings", "delete", "events", "orders", "a b.#")
    run("exchanges", "delete", "events", "--if-unused")
    run("queues", "delete", "orders", "--if-empty")
    run("queues", "delete", "orders", code=1)


def test_numbers_keep_their_value_through_the_command_line_and_an_import(t):
    node = t.node()
    api = management_api(node)
    numbers = {"sum": 0.1 + 0.2, "ratio": 10 / 11, "large": 5.555555555555556e63, "small": -1.2345678901234567e-300}
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "exchanges", "declare", "rates", "headers",
                      "--arguments", json.dumps(numbers))
    equal(done.returncode, 0, done.stderr)
    exported = api.ask("GET", "definitions")
    api.ask("DELETE", "exchanges/%2F/rates", None, 204)
    api.ask("POST", "definitions", exported, 204)
    equal(api.ask("GET", "exchanges/%2F/rates")["arguments"], numbers)


def test_health_is_told_as_load_balancers_ask(t):
    node = t.node()
    api, nobody = management_api(node), management_api(node, "nobody:x")
    code, status = (200, "ok") if len(node.all) != 2 else (503, "failed")  # A cluster of two needs both.
    equal(api.ask("GET", "health/checks/node-is-quorum-critical", None, code)["status"], status)
    for path in ("health/checks/virtual-hosts", "healthchecks/node", "aliveness-test/%2F"):
        equal(api.ask("GET", path), {"status": "ok"}, path)
        nobody.ask("GET", path, None, 401)
    api.ask("GET", "aliveness-test/nowhere", None, 404)
    equal(nobody.ask("GET", "health/checks/is-in-service"), {"status": "ok"}, "needs no user")
    equal(nobody.ask("GET", "version"), api.ask("GET", "overview")["rabbitmq_version"])


def test_users_see_and_change_what_they_may(t):
    node = t.node()
    root = management_api(node)
    order(t, node, "vhosts", "add", "shop")
    order(t, node, "users", "add", "anna", "secret", "--tags", "management")
    order(t, node, "permissions", "set", "--vhost", "shop", "anna", "^own", ".*", "^own")
    root.ask("PUT", "queues/%2F/hidden", {}, 201)
    anna = management_api(node, "anna:secret")
    anna.ask("PUT", "queues/shop/own", {}, 201)
    anna.ask("PUT", "queues/shop/other", {}, 401)
    anna.ask("PUT", "exchanges/shop/other", {}, 401)
    anna.ask("PUT", "queues/%2F/own", {}, 404)
    anna.ask("GET", "queues/%2F/hidden", None, 404)
    anna.ask("GET", "queues/%2F", None, 404)
    equal([each["name"] for each in anna.ask("GET", "queues")], ["own"])
    equal({each["vhost"] for each in anna.ask("GET", "exchanges")}, {"shop"})
    equal({each["vhost"] for each in anna.ask("GET", "bindings")}, {"shop"})
    anna.ask("DELETE", "queues/shop/own", None, 204)
    poll("it is gone", lambda: anna.ask("GET", "queues") == [])
    management_api(node, "nobody:x").ask("GET", "exchanges", None, 401)


def test_rates_and_counts_are_those_of_now(t):
    node = t.node()
    api = management_api(node)
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("orders")
        channel.call("confirm.select")
        for _ in range(50):
            channel.publish("", "orders", b"1", delivery_mode=2)
            channel.confirm()
        stats = api.ask("GET", "queues/%2F/orders")["message_stats"]
        equal((stats["publish"], stats["deliver_get"]), (50, 0))
        require(stats["publish_details"]["rate"] > 5, stats)
        node_stats = api.ask("GET", "overview")["message_stats"]
        equal((node_stats["publish"], node_stats["confirm"]), (50, 50))
        channel.publish("", "nowhere", b"1")
        channel.confirm()
        equal(api.ask("GET", "overview")["message_stats"]["drop_unroutable"], 1)
        channel.call("basic.get", queue="orders", no_ack=True)
        equal(api.ask("GET", "queues/%2F/orders")["message_stats"]["get_no_ack"], 1)
    equal({api.ask("GET", "nodes/" + quote(shown["name"], safe=""))["os_pid"] for shown in api.ask("GET", "nodes")},
          {str(each.process.pid) for each in node.all})
    api.ask("GET", "nodes/other", None, 404)
    api.ask("PUT", "cluster-name", {"name": "shop"}, 204)
    node.kill()
    node.start()
    equal((api.ask("GET", "cluster-name"), api.ask("GET", "overview")["cluster_name"]), ({"name": "shop"}, "shop"))


def test_clients_are_listed_and_closed(t):
    node = t.node()
    api = management_api(node)
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("orders")
        channel.call("basic.qos", prefetch_count=7)
        channel.call("basic.consume", queue="orders", consumer_tag="c", arguments={"x-priority": 2})
        channel.publish("", "orders", b"1")
        poll("it is delivered", lambda: api.ask("GET", "channels")[0]["messages_unacknowledged"] == 1)
        one, = api.ask("GET", "connections")
        equal((one["user"], one["vhost"], one["state"], one["channels"]), ("guest", "/", "running", 1))
        require(one["recv_oct"] > 100 and one["send_oct"] > 100, one)
        consumer, = api.ask("GET", "consumers/%2F")
        equal((consumer["consumer_tag"], consumer["prefetch_count"], consumer["arguments"]), ("c", 7, {"x-priority": 2}))
        name = quote(one["name"], safe="")
        equal(api.ask("GET", f"channels/{name}%20(1)")["consumer_details"], [consumer])
        order(t, node, "users", "add", "anna", "secret", "--tags", "management")
        anna = management_api(node, "anna:secret")
        equal((anna.ask("GET", "connections"), anna.ask("GET", "consumers")), ([], []), "those of others are not shown")
        anna.ask("DELETE", "connections/" + name, None, 404)
        api.ask("DELETE", "connections/" + name, None, 204)
        poll("it is closed", lambda: api.ask("GET", "connections") == [])


def test_messages_go_in_and_out_by_hand(t):
    node = t.node()
    api = management_api(node)
    api.ask("PUT", "queues/%2F/demo", {"durable": True, "arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}}, 201)
    api.ask("PUT", "queues/%2F/dead", {"durable": True}, 201)
    publish = "exchanges/%2F/amq.default/publish"
    properties = {"delivery_mode": 2, "headers": {"try": 1}, "content_type": "text/plain"}
    for payload, encoding in (("Grüße", "string"), ("/wBhYmM=", "base64")):
        body = {"properties": properties, "routing_key": "demo", "payload": payload, "payload_encoding": encoding}
        equal(api.ask("POST", publish, body), {"routed": True})
    equal(api.ask("POST", publish, {"properties": [], "routing_key": "x", "payload": "", "payload_encoding": "string"}), {"routed": False})
    node.kill()
    node.start()

    def get(count, mode, queue="demo", **more):
        return api.ask("POST", f"queues/%2F/{queue}/get", {"count": count, "ackmode": mode, "encoding": "auto", **more})

    text, octets = get(5, "ack_requeue_true")
    equal((text["payload"], text["payload_encoding"], text["properties"], text["message_count"]), ("Grüße", "string", properties, 1))
    equal((octets["payload"], octets["payload_encoding"], octets["payload_bytes"]), ("/wBhYmM=", "base64", 5))
    equal([m["redelivered"] for m in get("1", "ack_requeue_false", truncate=1)], [True])
    equal(len(get(-1, "reject_requeue_false")), 1)
    equal(get(1, "ack_requeue_true"), [])
    poll("it is a dead letter", lambda: len(get(1, "ack_requeue_true", "dead")) == 1)
    for wrong in ({}, {"count": 1, "ackmode": "eat", "encoding": "auto"}, {"count": "x", "ackmode": "ack_requeue_true", "encoding": "auto"}):
        api.ask("POST", "queues/%2F/demo/get", wrong, 400)
    api.ask("POST", "queues/%2F/nowhere/get", {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}, 404)
    api.ask("POST", "exchanges/%2F/nowhere/publish", {"properties": {}, "routing_key": "", "payload": "", "payload_encoding": "string"}, 404)
    api.ask("POST", publish, {"properties": {"expiration": "soon"}, "routing_key": "demo", "payload": "", "payload_encoding": "string"}, 400)


def test_parameters_and_lists_of_users(t):
    node = t.node()
    api = management_api(node)
    api.ask("PUT", "global-parameters/motto", {"value": {"text": "hello"}}, 201)
    api.ask("PUT", "global-parameters/motto", {"value": 7}, 204)
    api.ask("PUT", "global-parameters/motto", {}, 400)
    equal({each["name"]: each["value"] for each in api.ask("GET", "global-parameters")},
          {"motto": 7, "cluster_name": api.ask("GET", "nodes")[0]["name"]})
    api.ask("PUT", "parameters/shovel/%2F/x", {"value": {}}, 400)
    api.ask("PUT", "vhost-limits/%2F/max-queues", {"value": 5}, 204)
    equal(api.ask("GET", "parameters/vhost-limits")[0]["value"], {"max-queues": 5})
    kept = {"parameters": [{"component": "shovel", "vhost": "/", "name": "x", "value": {"a": 1}}]}
    api.ask("POST", "definitions", kept, 204)
    equal(api.ask("GET", "parameters/shovel/%2F/x")["value"], {"a": 1})
    api.ask("DELETE", "parameters/shovel/%2F/x", None, 204)
    api.ask("DELETE", "parameters/shovel/%2F/x", None, 404)
    api.ask("DELETE", "global-parameters/motto", None, 204)
    api.ask("DELETE", "global-parameters/motto", None, 404)
    order(t, node, "users", "add", "anna", "secret")
    equal([each["name"] for each in api.ask("GET", "users/without-permissions")], ["anna"])
    api.ask("POST", "users/bulk-delete", {"users": ["anna", "nobody"]}, 204)
    api.ask("POST", "users/bulk-delete", {"users": "anna"}, 400)
    equal([each["name"] for each in api.ask("GET", "users")], ["guest"])


# Words of rabbitmqctl and rabbitmqadmin, and what they print or, after a !, what they say when they end with 1.
FAMILIAR = """
declare vhost name=shop | vhost declared
declare user name=anna password=secret tags=monitoring | user declared
declare permission vhost=shop user=anna configure=.* write=.* read=.* | permission declared
declare queue name=orders durable=true auto_delete=false | queue declared
declare queue name=orders durable=false | !inequivalent arg 'durable'
declare queue name=passing durable=false arguments={"x-max-length":5} | queue declared
declare queue | !name=
declare exchange name=events type=topic | exchange declared
declare exchange name=odd type=none | !none
declare binding source=events destination=orders routing_key=a.# | binding declared
declare binding source=events destination_exchange=amq.fanout routing_key=x | binding declared
declare policy name=cap pattern=^or definition={"max-length":9} priority=2 apply-to=queues | policy declared
declare operator_policy name=top pattern=.* definition={"max-length":99} | operator_policy declared
publish exchange=events routing_key=a.b payload=hello | Message published
publish routing_key=nowhere payload=x | !NOT routed
get queue=orders | hello
get queue=orders ackmode=ack_requeue_false count=5 | hello
list queues name type | orders\tclassic
list connections user state | Listing connections
list_queues | orders\t0
list_queues -q name durable | orders\ttrue
-q list_queues name arguments | passing\t{"x-max-length":5,"x-queue-type":"classic"}
list_queues -p shop name | Listing queues for vhost shop
list_exchanges | events\ttopic
list_exchanges --formatter csv | events,topic
list_bindings | events\texchange\torders\tqueue\ta.#\t{}
list_users | anna\t[monitoring]
list_vhosts name | shop
list_permissions -p shop | anna\t.*\t.*\t.*
list_user_permissions anna | shop\t.*\t.*\t.*
list_topic_permissions | Listing topic permissions
list_policies | /\tcap\t^or\tqueues\t{"max-length":9}\t2
list_operator_policies name | top
list_connections | Listing connections
list_channels | Listing channels
list_consumers | Listing consumers
list_parameters | operator_policy\ttop
list_global_parameters | name\tvalue
add_user ben secret | ben
add_user ben secret | !ben
change_password ben other | ben
set_user_tags ben management policymaker | ben
add_vhost lab | lab
set_permissions -p lab ben ^x .* .* | ben
clear_permissions -p lab ben | ben
set_topic_permissions ben events ^a ^b | ben
set_policy -p lab ha ^test$ {"max-length":1} | ha
clear_policy -p lab ha | ha
set_operator_policy caps ^q {"max-length":5} | caps
clear_operator_policy caps | caps
close_all_user_connections ben maintenance | closing the connections
close_all_connections --vhost lab maintenance | closing the connections
delete_vhost lab | lab
delete_user ben | ben
cluster_status | node
ping | ok
check_running | ok
check_alarms | ok
server_version | posthorn
purge queue name=orders | queue purged
purge_queue orders | orders
delete binding source=events destination=orders routing_key=a.# | binding deleted
delete queue name=orders | queue deleted
delete_queue passing | passing
delete exchange name=events | exchange deleted
delete policy name=cap | policy deleted
delete permission vhost=shop user=anna | permission deleted
delete user name=anna | user deleted
delete vhost name=shop | vhost deleted
close connection name=nobody | !nobody
"""


def test_words_that_people_know_do_what_they_do(t):
    node = t.node()
    lines = [line.rpartition(" | ") for line in FAMILIAR.strip().splitlines()]
    require(len(lines) >= 60, "there are many")
    for command, _, expected in lines:
        done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *command.split(" "))
        equal(done.returncode, 1 if expected.startswith("!") else 0, command + "\n" + done.stdout + done.stderr)
        require(expected.removeprefix("!") in done.stdout + done.stderr, f"{command}: {done.stdout}{done.stderr}")
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "top", "--count", "2", "--interval", "1", "--sort", "ready")
    equal((done.returncode, done.stdout.count("per second"), "\x1b" in done.stdout), (0, 2, False), done.stdout + done.stderr)
    done = t.posthorn("shutdown")
    require(done.returncode == 2 and "systemctl stop posthorn" in done.stderr, done.stderr)
    done = t.posthorn("declare", "qeue", "name=x")
    require(done.returncode == 2 and "did you mean 'queue'" in done.stderr, done.stderr)


def test_it_answers_by_the_names_of_the_tools_that_it_knows(t):
    node = t.node()

    def run(name, *words, code=0):
        done = subprocess.run([os.path.join(t.suite.prefix, "lib/posthorn/rabbitmq", name), *words], capture_output=True, text=True,
                              env={"POSTHORN_URL": f"http://127.0.0.1:{node.http_port}"}, check=False, timeout=60)
        equal(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    run("rabbitmqadmin", "-H", "127.0.0.1", "-P", str(node.http_port), "-u", "guest", "-p", "guest", "declare", "queue", "name=orders")
    equal(run("rabbitmqctl", "-q", "-n", "rabbit@localhost", "list_queues", "name", "messages"), "name\tmessages\norders\t0\n")
    run("rabbitmqctl", "status", "-q")
    run("rabbitmqctl", "nonsense", code=64)
    run("rabbitmqctl", "add_user", "guest", "x", code=70)
    run("rabbitmq-diagnostics", "-q", "ping")


def test_the_node_knows_the_sum_of_its_queues(t):
    node = t.node()
    api = management_api(node)

    def sums():
        queues = api.ask("GET", "queues")
        fields = ("messages_ready", "messages_unacknowledged", "consumers")
        return tuple(sum(each[field] for each in queues) for field in fields) + (len(queues),)

    def told():
        all_of_it = api.ask("GET", "overview")
        totals, objects = all_of_it["queue_totals"], all_of_it["object_totals"]
        return totals["messages_ready"], totals["messages_unacknowledged"], objects["consumers"], objects["queues"]

    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for kind in ("classic", "quorum", "stream"):
            api.ask("PUT", "queues/%2F/" + kind, {"durable": True, "arguments": {"x-queue-type": kind}}, 201)
            for _ in range(30):
                channel.publish("", kind, b"1", delivery_mode=2)
            channel.confirm()
        channel.call("basic.qos", prefetch_count=5)
        channel.call("basic.consume", queue="quorum", consumer_tag="a")
        channel.call("basic.consume", queue="stream", consumer_tag="b")
        poll("some are held", lambda: sums()[1] == 5)
        equal(told(), sums())
        page = api.ask("GET", "queues?page=1&page_size=2&sort=messages_ready&sort_reverse=true")
        equal([each["name"] for each in page["items"]], ["classic", "stream"])
        api.ask("DELETE", "queues/%2F/classic/contents", None, 204)
        api.ask("DELETE", "queues/%2F/stream", None, 204)
    poll("the messages are back", lambda: sums() == (30, 0, 0, 2))
    equal(told(), (30, 0, 0, 2))
    node.kill()
    node.start()
    equal(told(), (30, 0, 0, 2), "after a restart")
    with open(node.log_path, encoding="utf-8") as log:
        require("order of user 'guest' from 127.0.0.1: DELETE /api/queues/%2F/stream: 204" in log.read(), "the log has who did what")
