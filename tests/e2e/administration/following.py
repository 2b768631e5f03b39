"""Where messages go and who keeps them waiting: traces, routing plans, the readers of streams, and slow connections."""
import json

from commands import run
from harness import equal, poll, require
from management import door


def ways(api):
    return [[f"{one['station']} {one['where']}" for one in message["stations"]] for message in api.ask("GET", "trace")["messages"]]


def confirming(connection):
    channel = connection.channel()
    channel.call("confirm.select")
    return channel


def test_a_trace_has_every_station_of_a_message_that_dies(t):
    node = t.node()
    api = door(node)
    require("there is no trace" in run(t, node, "trace", "show"), "it says that there is none")
    with node.connect() as connection:
        channel = confirming(connection)
        channel.queue("dead", durable=True)
        channel.queue("work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        channel.bind("work", "amq.topic", "*.new")
        run(t, node, "trace", "start", "--exchange", "amq.topic", "--routing-key", "order.*")
        for key in ("order.new", "order.old", "invoice.new"):
            channel.publish("amq.topic", key, "a secret", delivery_mode=2)
        channel.confirm()
        for requeue in (True, False):
            channel.send("basic.reject", delivery_tag=channel.get("work").delivery_tag, requeue=requeue)
        channel.consume("dead")
        channel.send("basic.ack", delivery_tag=channel.deliveries(1)[0].delivery_tag)
        poll("it is acknowledged", lambda: ways(api)[0][-1] == "acknowledged dead")
    equal(ways(api), [["published amq.topic", "routed work", "synced work", "delivered work", "returned work", "delivered work",
                       "rejected work", "dead_lettered work", "routed dead", "synced dead", "delivered dead", "acknowledged dead"],
                      ["published amq.topic", "dropped amq.topic"]])
    saved = run(t, node, "--json", "trace", "show")
    stations = json.loads(saved)["messages"][0]["stations"]
    equal(sum(one["after_us"] for one in stations), stations[-1]["at_us"])
    require(stations[2]["after_us"] > 0 and "secret" not in saved, saved)
    shown = run(t, node, "trace", "show", "1")
    require("µs  dead lettered" in shown and "message 2" not in shown, shown)
    require("posthorn_messages_traced_total 2" in str(node.http_get("/metrics")), "the metric counts them")


def test_a_trace_follows_through_the_store_a_delay_and_into_a_watched_queue(t):
    node = t.node(options=("--memory-messages-max", "1MiB"))
    api = door(node)
    with node.connect() as connection:
        channel = confirming(connection)
        channel.queue("deep", durable=True)
        api.ask("POST", "trace", {"queue": "deep"}, 201)
        for _ in range(60):
            channel.publish("", "deep", b"x" * 100_000, delivery_mode=2)
        channel.confirm()
        poll("most of them have left the memory", lambda: api.ask("GET", "queues/%2F/deep")["memory"] < 2_000_000)
        channel.consume("deep", no_ack=True)
        channel.deliveries(60)
        equal(ways(api), [["published amq.default", "routed deep", "synced deep", "delivered deep"]] * 60)

        channel.queue("short", arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "deep"},
                      durable=True)
        channel.publish("", "short", "expires")
        channel.deliveries(1)
        equal(api.ask("GET", "trace")["messages"][60]["stations"][0]["detail"], "by short")

        api.ask("DELETE", "trace", status=204)
        api.ask("POST", "trace", {"header": "x-delay=30"}, 201)
        channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
        channel.bind("deep", "later")
        channel.publish("later", "", "waits", headers={"x-delay": 30})
        channel.deliveries(1)
        last = api.ask("GET", "trace")["messages"][0]["last"]
        require(last["station"] == "delivered" and last["at_us"] > 25_000, last)


def test_a_trace_keeps_its_limits_and_is_for_administrators(t):
    node = t.node()
    api = door(node)
    for wrong in ({"count": 1001}, {"count": 0}, {"seconds": 601}, {"queue": 7}, {"qeue": "work"}):
        require(next(iter(wrong)) in api.ask("POST", "trace", wrong, 400)["reason"], "the reason names the field")
    api.ask("POST", "trace", {"vhost": "nowhere"}, 404)
    api.ask("PUT", "users/watcher", {"password": "watch", "tags": ["monitoring"]}, 201)
    for method in ("GET", "POST", "DELETE"):
        door(node, "watcher:watch").ask(method, "trace", status=401)
    with node.connect() as connection:
        channel = confirming(connection)
        channel.queue("work", durable=True)
        api.ask("POST", "trace", {}, 201)
        require("stop it first" in run(t, node, "trace", "start", code=1), "one trace watches at a time")
        for _ in range(1100):
            channel.publish("", "work", "")
        channel.confirm()
        equal((api.ask("GET", "trace?stations=none")["state"], len(ways(api))), ("following", 1000))

        api.ask("POST", "trace", {"count": 1}, 201)
        channel.publish("", "work", "")
        channel.get("work")
        equal(ways(api), [["published amq.default", "routed work"]], "a message of the trace before leaves no station")

        api.ask("POST", "trace", {"seconds": 1}, 201)
        poll("its time is over", lambda: api.ask("GET", "trace")["state"] == "ended")
        channel.publish("", "work", "")
        channel.confirm()
        equal(ways(api), [])


def test_the_command_line_says_where_a_message_would_go(t):
    node = t.node()
    with node.connect() as connection:
        channel = confirming(connection)
        channel.queue("invoices", durable=True)
        channel.bind("invoices", "amq.headers", kind="invoice")
        said = run(t, node, "exchanges", "route", "amq.headers", "--headers", '{"kind": "invoice"}')
        require(said.startswith("it is routed to invoices\n") and '{"kind":"invoice"}' in said, said)
        equal(run(t, node, "exchanges", "route", "amq.headers"), "no queue receives it: it is dropped\n")
        require("no exchange" in run(t, node, "exchanges", "route", "nowhere", code=1), "it says what is missing")
        equal(channel.count("invoices"), (0, 0))
        channel.publish("amq.headers", "", "")
        poll("it counts as unwanted", lambda: door(node).ask("GET", "exchanges/%2F/amq.headers")["message_stats"]["unroutable"] == 1)


def test_a_stream_is_read_from_an_offset_or_a_time_and_names_its_readers(t):
    node = t.node()
    api = door(node)
    with node.connect() as connection:
        channel = confirming(connection)
        channel.queue("log", durable=True, arguments={"x-queue-type": "stream"})
        for number in range(30):
            channel.publish("", "log", f"line {number}")
            channel.confirm()
        channel.call("basic.qos", prefetch_count=4)
        channel.consume("log", "slow", arguments={"x-stream-offset": "first"})
        poll("the reader stands at 4", lambda: [(one["consumer_tag"], one["offset"], one["lag"], one["lag_ms"] > 0) for one in
                                                api.ask("GET", "streams/%2F/log")["readers"]] == [("slow", 4, 26, True)])
        require("slow" in run(t, node, "queues", "streams", "log") and " 26 " in run(t, node, "queues", "streams"), "both lists")
    node.terminate()
    node.start()
    with node.connect() as connection:
        connection.channel().count("log")  # In a cluster, this waits for the stream's leader.
    every = api.ask("GET", "streams/%2F/log/messages")
    equal([one["payload"] for one in every], [f"line {number}" for number in range(30)])
    for time in {one["at"] + more for one in every for more in (0, 1)}:
        equal(api.ask("GET", f"streams/%2F/log/messages?time={time}"), [one for one in every if one["at"] >= time])
    equal(run(t, node, "queues", "read", "log", "--offset", "28").count("line "), 2)
    equal(run(t, node, "queues", "read", "log", "--since", "1h").count("line "), 30)
    require("no message" in run(t, node, "queues", "read", "log", "--since", "2999-01-01 00:00:00"), "nothing is that late")
    api.ask("GET", "streams/%2F/log/messages?time=1&offset=1", status=400)
    api.ask("PUT", "users/watcher", {"password": "watch", "tags": ["monitoring"]}, 201)
    door(node, "watcher:watch").ask("GET", "streams/%2F/log/messages", status=401)


def test_a_connection_waits_for_its_own_reading_or_for_room(t):
    node = t.node()
    api = door(node)

    def waits():
        return sorted(one["waits_for"] for one in api.ask("GET", "connections"))

    reader = node.connect()
    t.on_exit(reader.drop)
    with node.connect() as connection:
        channel = confirming(connection)
        channel.queue("work", durable=True)
        reader.channel().consume("work", no_ack=True)
        equal(waits(), ["", ""])

        def is_congested():
            channel.publish("", "work", b"x" * 1_000_000)
            channel.confirm()
            return waits() == ["", "its own reading"]

        poll("the socket of the reader is full", is_congested)
        reader.drop()
        for alarm, word in (("disk", "disk space"), ("memory", "memory")):
            run(t, node, "alarms", "raise", alarm)
            channel.publish("", "work", "")
            poll(f"the publisher waits for {word}", lambda word=word: waits() == [word])
            run(t, node, "alarms", "clear", alarm)
            channel.confirm()
