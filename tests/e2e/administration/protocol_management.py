"""MQTT and STOMP clients as an operator sees them: in lists, metrics, routes and traces."""
import json
import queue
import urllib.parse

from harness import equal, poll, require
from live import browser, looking
from management import door
from protocol_listeners import ANNA, accepts, with_anna

SUBSCRIBERS = "amq.mqtt.subscribers"
WAIT = 30


class device:
    """An MQTT 5 client with one subscription."""

    def __init__(self, t, node, name, transport="tcp"):
        from paho.mqtt import client as paho
        self.bodies, self.ends, subscribed = queue.Queue(), queue.Queue(), queue.Queue()
        self.client = paho.Client(client_id=name, protocol=paho.MQTTv5, transport=transport, reconnect_on_failure=False)
        self.client.ws_set_options("/ws")
        self.client.on_connect = lambda client, *_: client.subscribe("room/#")
        self.client.on_subscribe = lambda *_: subscribed.put(True)
        self.client.on_message = lambda _client, _data, message: self.bodies.put(message.payload.decode())
        self.client.on_disconnect = lambda _client, _data, reason, *_: self.ends.put(reason)
        self.client.connect("127.0.0.1", node.port)
        self.client.loop_start()
        t.on_exit(self.client.disconnect)
        subscribed.get(timeout=WAIT)

    def publish(self, body, **options):
        self.client.publish("room/1", body, **options)
        equal(self.bodies.get(timeout=WAIT), body)


class stomp_subscriber:
    """A STOMP 1.2 client with the same subscription."""

    def __init__(self, t, node):
        import stomp
        self.messages, self.errors, receipts = queue.Queue(), queue.Queue(), queue.Queue()
        listener = stomp.ConnectionListener()
        listener.on_message, listener.on_error, listener.on_receipt = self.messages.put, self.errors.put, receipts.put
        self.client = stomp.Connection12([("127.0.0.1", node.port)], vhost="/")
        self.client.set_listener("", listener)
        self.client.connect("guest", "guest", wait=True)
        t.on_exit(self.client.transport.disconnect_socket)
        self.client.subscribe("/topic/room.#", "rooms", receipt="subscribed")
        receipts.get(timeout=WAIT)


def message_for(key, body=""):
    return {"routing_key": key, "payload": body, "payload_encoding": "string", "properties": {}}


def has_fields(found, **wanted):
    equal({key: found[key] for key in wanted}, wanted)


def listed_by(t, node, command):
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", command, "--silent")
    equal(done.returncode, 0, done.stderr)
    return done.stdout


def await_metrics(node, protocol, **values):
    names = {"connections": "posthorn_protocol_connections", "failed_logins": "rabbitmq_auth_attempts_failed_total"}
    for name, value in values.items():
        line = names.get(name, f"posthorn_protocol_{name}_total") + f'{{protocol="{protocol}"}} {value}'
        poll(line, lambda line=line: line in node.http_get("/metrics", WAIT)[1].splitlines())


def await_stages(node, *stages):
    poll(f"a traced message has passed {stages}",
         lambda: any(set(stages) <= {one["station"] for one in each["stations"]} for each in door(node).ask("GET", "trace")["messages"]))


def lists_and_closes_clients(t, serving, asked):
    api = door(asked)
    sensor, page, chat = device(t, serving, "sensor-7"), device(t, serving, "page-1", "websockets"), stomp_subscriber(t, serving)
    with serving.connect():
        listed = poll("four clients are listed", lambda: len(found := api.ask("GET", "connections")) == 4 and found)
    equal({(each["protocol"], each.get("client_id"), each["user"]) for each in listed},
          {("AMQP 0-9-1", None, "guest"), ("MQTT 5.0", "sensor-7", "guest"), ("Web MQTT 5.0", "page-1", "guest"), ("STOMP 1.2", None, "guest")})
    equal(sorted(each["consumer_tag"] for each in api.ask("GET", "consumers") if each["queue"]["name"] == SUBSCRIBERS), ["room/#"] * 2)
    for name, column, expected in (("mqtt", "client_id", "sensor-7\n"), ("web_mqtt", "client_id", "page-1\n"),
                                   ("stomp", "protocol", "STOMP 1.2\n"), ("web_stomp", "protocol", "")):
        done = t.posthorn("--url", f"http://127.0.0.1:{asked.http_port}", f"list_{name}_connections", column, "--silent")
        equal((done.returncode, done.stdout), (0, expected), done.stderr)
    for each in listed:
        if each["protocol"].startswith(("MQTT", "STOMP")):
            api.ask("DELETE", "connections/" + urllib.parse.quote(each["name"]), status=204)
    equal(str(sensor.ends.get(timeout=WAIT)), "Administrative action")
    error = chat.errors.get(timeout=WAIT)
    require("Closed via management plugin" in error.headers["message"] + error.body, error)
    poll("one client is left", lambda: [each.get("client_id") for each in api.ask("GET", "connections")] == ["page-1"])
    page.publish("still here")


def test_clients_are_listed_and_closed(t):
    node = t.node()
    lists_and_closes_clients(t, node, node)


def test_metrics_count_each_protocol(t):
    node = t.node()
    sensor, chat = device(t, node, "sensor-7"), stomp_subscriber(t, node)
    for qos in (0, 1):
        sensor.publish("21", qos=qos)
    chat.client.send("/topic/room.1", "22")
    equal([accepts(node.port, each, ("guest", "wrong")) for each in ("mqtt", "stomp")], [False, False])
    await_metrics(node, "amqp091", connections=0, publishes=0, deliveries=0, failed_logins=0)
    await_metrics(node, "mqtt", connections=1, publishes=2, deliveries=3, failed_logins=1)
    await_metrics(node, "stomp", connections=1, publishes=1, deliveries=3, failed_logins=1)
    poll("the total includes deliveries that pass no queue", lambda: door(node).ask("GET", "overview")["message_stats"]["deliver_get"] == 6)
    attempts = "auth/attempts/" + door(node).ask("GET", "overview")["node"]
    equal([each["protocol"] for each in door(node).ask("GET", attempts) if each["auth_attempts_failed"]], ["mqtt", "stomp"])
    door(node).ask("DELETE", attempts, status=204)
    equal(sum(each["auth_attempts_failed"] for each in door(node).ask("GET", attempts)), 0)


def test_plans_and_traces_name_mqtt_subscribers(t):
    node = t.node()
    api, sensor = door(node), device(t, node, "sensor-7")
    message = message_for("room.1", "by HTTP")
    equal(api.ask("POST", "exchanges/%2F/amq.topic/publish?plan", message)["queues"], [SUBSCRIBERS])
    api.ask("POST", "trace", {"exchange": "amq.topic"}, 201)
    sensor.publish("by MQTT")
    equal(api.ask("POST", "exchanges/%2F/amq.topic/publish", message), {"routed": True})
    equal(sensor.bodies.get(timeout=WAIT), "by HTTP")
    equal([[one["where"] for one in each["stations"] if one["station"] == "routed"] for each in api.ask("GET", "trace")["messages"]],
          [[SUBSCRIBERS]] * 2)


def moves_messages_to_subscribers(t, serving, asked):
    api, sensor = door(asked), device(t, serving, "sensor-8")
    api.ask("PUT", "queues/%2F/late", {"durable": True, "arguments": {
        "x-queue-type": "quorum", "x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": "room.3",
        "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}}, 201)
    for body in ("rejected", "moved"):
        api.ask("POST", "exchanges/%2F/amq.default/publish", message_for("late", body))
    api.ask("POST", "queues/%2F/late/get", {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"})
    equal(sensor.bodies.get(timeout=WAIT), "rejected")
    api.ask("POST", "queues/%2F/late/move", {"exchange": "amq.topic", "routing_key": "room.2"})
    equal(sensor.bodies.get(timeout=WAIT), "moved")


def test_dead_letters_and_moved_messages_reach_mqtt_subscribers(t):
    node = t.node()
    moves_messages_to_subscribers(t, node, node)


def test_the_flow_map_shows_both_protocols(t):
    node = t.node()
    sensor, chat = device(t, node, "sensor-7"), stomp_subscriber(t, node)

    def has_all_edges():
        sensor.publish("21")
        equal(chat.messages.get(timeout=WAIT).body, "21")
        flow = door(node).ask("GET", "flow")
        names = [SUBSCRIBERS if box.get("name") == SUBSCRIBERS else box["role"] for box in flow["boxes"]]
        return {(names[edge["from"]], names[edge["to"]]) for edge in flow["edges"] if edge["rate"] > 0} == {
            ("publisher", "exchange"), ("exchange", SUBSCRIBERS), (SUBSCRIBERS, "consumer"), ("exchange", "queue"), ("queue", "consumer")}
    poll("messages flow along five edges", has_all_edges, WAIT, 0.1)
    poll("both connections have a delivery rate",
         lambda: has_all_edges() and all(each["deliver_rate"] > 0 for each in door(node).ask("GET", "connections")), WAIT, 0.1)


def guards_internal_actors(t, serving, asked):
    admin, anna = door(with_anna(asked, "monitoring")), door(asked, ":".join(ANNA))
    device(t, serving, "sensor-7").publish("21", qos=1, retain=True)
    name = poll("an actor has the retained message", lambda: admin.ask("GET", "actors/names?prefix=amq.mqtt/"))[0]
    quoted = urllib.parse.quote(name, safe="")
    for path in (f"actors/inside?name={quoted}", f"actors/state?name={quoted}", f"queues/%2F/{quoted}/messages",
                 "actors/names?prefix=amq%2Emqtt", "actors/durable?prefix=amq.mqtt/", "actors/list?prefix=amq.mqtt/"):
        admin.ask("GET", path)
        anna.ask("GET", path, status=401)
    for path in ("actors/search?kind=amq.mqtt&index=a&value=b", "actors?path=/actors/amq.mqtt", "queues/%2F/amq.mqtt.dead/messages"):
        anna.ask("GET", path, status=401)
    for path in ("actors", "actors/kinds", "actors/names", "actors/names?prefix=amq.", "actors/durable?first=last_turn_at",
                 "actors/list", "queues"):
        require("amq.mqtt" not in json.dumps(anna.ask("GET", path)), f"{path} lists internal actors")
    for path, body in (("forget", {"name": name}), ("forget", {"prefix": "amq.mqtt/"}), ("park", {"names": [name]})):
        anna.ask("POST", f"actors/{path}", body, 401)
    live = looking(asked, *ANNA)
    live.want("actor", path="/actors/amq.mqtt", slot=0)
    equal(live.hear()["error"]["status"], 403)

    for verb in ("send", "ask"):
        reason = admin.ask("POST", f"actors/{verb}", {"name": name, "type": "Any"}, 400)["reason"]
        require("is not the name of a durable actor" in reason, reason)
    status, text = browser(asked).sign_in().ask("POST", "/actors/amq.mqtt/x/Any", {})
    require(status == 404 and b"there is no kind" in text, text)
    for query in ("", "?plan"):
        equal(admin.ask("POST", "exchanges/%2F/amq.default/publish" + query, message_for(name))["routed"], False)
    admin.ask("PUT", "queues/%2F/detour", {"durable": True}, 201)
    admin.ask("POST", "exchanges/%2F/amq.default/publish", message_for("detour"))
    equal(admin.ask("POST", "queues/%2F/detour/move", {"queue": name})["kept"], 1)
    equal(admin.ask("POST", "actors/forget", {"name": name})["forgotten"], 1)


def test_only_an_administrator_sees_the_actors_of_mqtt(t):
    node = t.node()
    guards_internal_actors(t, node, node)
