"""An operator looks into queues, moves their messages, empties and deletes them, and undoes it: docs/operating/repair.md."""
import json
import re
import urllib.parse

from clocks import HOUR, clocks
from commands import run
from harness import equal, poll, require
from management import door


class bench:
    """A node, its management API, and a client with confirms."""

    def __init__(self, node):
        self.node, self.api, self.channel = node, door(node), None
        self.connect()

    def connect(self):
        self.channel = self.node.connect().channel()
        self.channel.call("confirm.select")

    def crash(self):
        self.node.kill()
        self.node.start()
        self.connect()

    def fill(self, queue, bodies, arguments=None, delivery_mode=2, **properties):
        self.channel.queue(queue, durable=True, arguments=arguments or {})
        for body in bodies:
            self.channel.publish("", queue, body, delivery_mode=delivery_mode, **properties)
        self.channel.confirm()

    def drain(self, queue):
        count, _ = self.channel.count(queue)
        tag = self.channel.consume(queue, no_ack=True)
        bodies = [each.body.decode() for each in self.channel.deliveries(count, timeout=60)]
        self.channel.call("basic.cancel", consumer_tag=tag)
        return bodies

    def order(self, source, action, status=200, **fields):
        return self.api.ask("POST", f"queues/%2F/{source}/{action}", fields, status)

    def undo(self, move):
        return self.api.ask("POST", f"bin/{move['id']}/undo")

    def until(self, move, what, condition):
        poll(what, lambda: condition(self.api.ask("GET", f"moves/{move['id']}")), timeout=60)
        return self.api.ask("GET", f"moves/{move['id']}")

    def bin(self):
        return [(each["queue"], each["action"], each["messages"]) for each in self.api.ask("GET", "bin")]

    def let_die(self, bodies):
        self.fill("dead", [])
        self.fill("work", bodies, {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        for _ in bodies:
            self.channel.send("basic.reject", delivery_tag=self.channel.get("work").delivery_tag, requeue=False)
        poll("all are dead", lambda: self.channel.count("dead")[0] == len(bodies))


def numbered(count, first=0):
    return [json.dumps({"n": n, "odd": n % 2}) for n in range(first, first + count)]


def test_looking_shows_what_is_held_and_what_is_only_in_memory(t):
    b = bench(t.node())
    b.fill("q", ["held", "x" * 5000], delivery_mode=1, headers={"tenant": "Acme", "BCC": ["secret"]})
    b.channel.call("basic.qos", prefetch_count=1)
    b.channel.consume("q")
    b.channel.deliveries(1)
    held, ready = b.api.ask("GET", "queues/%2F/q/messages")
    equal((held["state"], held["consumer_id"]), ("held", b.api.ask("GET", "consumers")[0]["id"]))
    equal((ready["state"], len(ready["payload"]), ready["payload_cut"]), ("ready", 2048, True))
    whole = b.api.ask("GET", f"messages/%2F/q/{ready['place']}")
    equal((whole["payload"], whole["properties"]["headers"]), ("x" * 5000, {"tenant": "Acme"}))
    equal(run(t, b.node, "messages", "show", "q", "2"), "x" * 5000)
    b.api.ask("GET", "messages/%2F/q/3", status=404)
    b.fill("wide", ['{"amount": "-9"}', '{"amount": "9"}', '{"amount": "none"}'])
    equal(b.order("wide", "empty?plan", filter="/amount<0")["count"], 1)
    for words, count in [("acme", 2), ("secret", 0), ("state:held", 1), ("age>1h", 0), ("age<1h size>1kB", 1)]:
        equal(len(b.api.ask("GET", "queues/%2F/q/messages?filter=" + urllib.parse.quote(words))["messages"]), count, words)


def test_what_was_emptied_comes_back_in_front_also_after_a_crash(t):
    b = bench(t.node())
    for queue, arguments in [("plain", {}), ("quorum", {"x-queue-type": "quorum"}), ("levels", {"x-max-priority": 3})]:
        b.fill(queue, numbered(1200), arguments)
        odd, rest = b.order(queue, "empty", filter="/odd=1"), b.order(queue, "empty")
        b.crash()
        equal(b.channel.count(queue)[0], 0)  # In a cluster, this waits for the queue's leader.
        equal(b.bin(), [(queue, "emptied", 600)] * 2)
        b.fill(queue, ["purged"], arguments)
        equal(b.channel.call("queue.purge", queue=queue).message_count, 1)
        b.fill(queue, numbered(5, 1200), arguments)
        equal((b.undo(odd)["sent"], b.undo(rest)["sent"]), (600, 600))
        if queue == "plain":
            b.crash()
        equal(b.drain(queue), numbered(1205))
        equal(b.bin(), [])
    b.fill("passing", numbered(50), delivery_mode=1)
    b.undo(b.order("passing", "empty"))
    equal(b.drain("passing"), numbered(50))


def test_a_deleted_queue_comes_back_with_arguments_bindings_and_messages(t):
    b = bench(t.node())
    b.fill("q", numbered(1500), {"x-max-length": 9999})
    b.channel.bind("q", "amq.topic", "order.*")
    first = b.order("q", "empty", count=1)
    queue = b.order("q", "delete")
    b.crash()
    equal(b.bin(), [("q", "deleted", 1499), ("q", "emptied", 1)])
    require("undo that first" in b.api.ask("POST", f"bin/{first['id']}/undo", status=400)["reason"], "it says what to do")
    equal([b.undo(each)["sent"] for each in (queue, first)], [1499, 1])
    b.crash()
    b.channel.publish("amq.topic", "order.new", "bound")
    b.channel.confirm()
    equal(b.api.ask("GET", "queues/%2F/q")["arguments"]["x-max-length"], 9999)
    equal(b.drain("q"), numbered(1499, 1) + numbered(1) + ["bound"])


def test_a_deleted_stream_comes_back_and_a_replicated_one_is_not_deleted_unasked(t):
    b = bench(t.node())
    b.fill("log", numbered(10), {"x-queue-type": "stream"})
    if b.node.home is b.node:
        stream = b.order("log", "delete")
        b.crash()
        equal(b.bin(), [("log", "deleted", 10)])
        equal(b.undo(stream)["sent"], 10)
        b.crash()
    else:
        require("--erase" in b.api.ask("POST", "queues/%2F/log/delete", {}, status=400)["reason"], "it says what to do")
    equal([each["payload"] for each in b.api.ask("GET", "queues/%2F/log/messages")], numbered(10))


def test_the_bin_is_erased_after_a_day_by_hand_and_with_its_queue(t):
    node = t.node(start=False)
    moved = clocks(t, node)
    node.start()
    b = bench(node)
    for queue in ("old", "gone", "by-hand", "by-amqp", "at-once"):
        b.fill(queue, numbered(10))
    for queue in ("combed", "combed-and-gone"):
        b.fill(queue, numbered(2400))
        entries = [b.order(queue, "empty", filter="/odd=1"), b.order(queue, "empty" if queue == "combed" else "delete")]
        for each in entries:
            b.api.ask("DELETE", f"bin/{each['id']}", status=204)
    b.order("old", "empty")
    b.order("gone", "delete")
    b.api.ask("DELETE", f"bin/{b.order('by-hand', 'empty')['id']}", status=204)
    b.order("by-amqp", "empty")
    b.channel.call("queue.delete", queue="by-amqp")
    equal(b.order("at-once", "empty", erase=True)["can_undo"], False)
    moved.change(sleep=23 * HOUR)
    equal(b.bin(), [("gone", "deleted", 10), ("old", "emptied", 10)])
    require("posthorn_bin_messages 20\n" in node.home.http_get("/metrics")[1], "the metric counts them")
    moved.change(sleep=2 * HOUR)
    poll("the trash was emptied", lambda: "posthorn_bin_messages 0\n" in node.home.http_get("/metrics")[1])
    node.terminate()
    equal(json.loads(t.posthorn("--json", "verify", node.data_dir).stdout)["messages"], 0)


def test_the_bin_goes_first_when_the_disk_is_low(t):
    node = t.node(options=["--store-map-size", "64 MiB"])
    b = bench(node)
    body = "x" * 100_000
    b.fill("q", [body] * 400)
    b.order("q", "empty")
    for _ in range(40):  # these fit only when the others are gone
        b.fill("q", [body] * 10)
    equal(b.bin(), [])
    poll("an event says so", lambda: "the trash was emptied" in json.dumps(door(node.home).ask("GET", "events")))


def test_undoing_a_move_brings_the_originals_of_what_nobody_took(t):
    b = bench(t.node())
    b.let_die(['{"price": 19.90, "card": "x"}'] * 4 + ["no JSON"])
    changes = {"set_fields": {"/currency": "EUR"}, "remove_fields": ["/card"], "set_headers": {"mended": True}}
    plan = b.order("dead", "send-back?plan", **changes)
    equal((plan["targets"], plan["kept"], plan["why"]), ([{"queue": "work", "count": 4}], 1, "message 5: its body is not JSON"))
    move = b.order("dead", "send-back", **changes)
    taken = b.channel.get("work", no_ack=True)
    equal((taken.body, taken.properties["headers"]["mended"]), (b'{"price": 19.90,"currency":"EUR"}', True))
    b.node.terminate()
    b.node.start()
    b.connect()
    undone = b.undo(move)
    equal((undone["sent"], undone["kept"], b.bin()), (3, 1, []))
    equal((b.drain("work"), b.drain("dead")), ([], ["no JSON"] + ['{"price": 19.90, "card": "x"}'] * 3))


def test_a_trial_tells_the_fate_of_one_message(t):
    b = bench(t.node())
    b.let_die(numbered(3))
    b.channel.consume("work")
    for answer, fields, fate in [("basic.reject", {"requeue": False}, "died"), ("basic.ack", {}, "taken")]:
        trial = b.order("dead", "send-back?wait_ms=0", 202, **{"try": True})
        b.channel.send(answer, delivery_tag=b.channel.deliveries(1)[0].delivery_tag, **fields)
        equal(b.until(trial, "it is over", lambda m: m["state"] == "done")["fate"]["what"], fate)
    equal(b.order("dead", "send-back?plan")["moved_before"], 1)


def test_moves_that_are_killed_lose_and_double_nothing(t):
    b = bench(t.node())
    b.fill("to", [])
    b.fill("from", numbered(6000))
    for number in range(4):
        move = b.order("from", "move?wait_ms=0", 202, queue="to", filter=f"/odd={number % 2}", rate=500, erase=number < 2)
        b.until(move, "some have gone", lambda m: m["sent"] > 0)
        b.api.ask("POST", "actors/kill?path=" + urllib.parse.quote("/vhosts/%2F/queues/from", safe=""), status=204)
        b.until(move, "more have gone", lambda m: m["sent"] > 100)
        b.crash()
        equal(b.channel.count("from")[0] + b.channel.count("to")[0], 6000)
    require(b.undo(move)["sent"] > 100, "the last one is undone")
    equal(sorted(b.drain("from") + b.drain("to")), sorted(numbered(6000)))


def test_a_move_pauses_stops_and_overfills_no_queue(t):
    b = bench(t.node())
    b.fill("small", [], {"x-max-length": 700, "x-overflow": "reject-publish"})
    b.fill("from", numbered(1500))
    move = b.order("from", "move?wait_ms=0", 202, queue="small", rate=10)
    b.until(move, "it runs", lambda m: m["sent"] > 0)
    run(t, b.node, "moves", "pause", str(move["id"]))
    sent = b.until(move, "it pauses", lambda m: m["state"] == "paused")["sent"]
    b.api.ask("POST", f"bin/{move['id']}/undo", status=400)
    equal(b.channel.count("small")[0], sent)
    run(t, b.node, "moves", "resume", str(move["id"]))
    b.until(move, "it goes on", lambda m: m["sent"] > sent)
    run(t, b.node, "moves", "stop", str(move["id"]))
    b.until(move, "it stops", lambda m: m["state"] == "stopped")
    equal(b.order("from", "move", queue="small")["kept"], 800)
    equal(b.drain("small"), numbered(700))
    b.order("from", "move?wait_ms=0", 202, queue="small", rate=1)
    b.node.terminate()  # a move keeps no node from stopping


def test_wrong_orders_and_orders_of_who_may_not_change_nothing(t):
    b = bench(t.node())
    b.fill("q", numbered(3))
    for action, fields, words in [
            ("move", {}, "needs one target"), ("move", {"exchange": "none"}, "no exchange 'none'"),
            ("empty", {"fliter": "a"}, "unknown field 'fliter'"), ("empty?filter=a", {}, "unknown parameter"),
            ("empty", {"count": -1}, "non-negative integer"), ("empty", {"filter": "age>soon"}, "age>1h"), ("delete?plan", {}, "unknown"),
            ("park", {"set_fields": {"a": 1}}, "write /a"), ("park", {"body": ""}, "single message")]:
        require(words in b.order("q", action, 400, **fields)["reason"], words)
    for target in ({"queue": "none"}, {"exchange": "amq.fanout"}):
        equal(b.order("q", "move", **target)["kept"], 3)
    mine = b.order("q", "empty", count=1)
    b.api.ask("PUT", "users/anna", {"password": "a", "tags": "monitoring"}, 201)
    anna = door(b.node, "anna:a")
    b.api.ask("PUT", "permissions/%2F/anna", {"configure": "", "write": "", "read": ".*"}, 201)
    equal(len(anna.ask("GET", "queues/%2F/q/messages")), 2)
    anna.ask("POST", "queues/%2F/q/empty", status=401)
    b.api.ask("PUT", "permissions/%2F/anna", {"configure": ".*", "write": "", "read": ".*"}, 204)
    anna.ask("POST", "queues/%2F/q/park", status=401)
    anna.ask("POST", f"bin/{mine['id']}/undo", status=404)
    anna.ask("DELETE", "bin", status=204)
    anna.ask("POST", f"bin/{anna.ask('POST', 'queues/%2F/q/empty')['id']}/undo")
    b.undo(mine)
    equal(b.drain("q"), numbered(3))


def test_the_command_line_does_all_of_it(t):
    b = bench(t.node())
    b.let_die(numbered(4))

    def posthorn(words, code=0):
        return run(t, b.node, *words.split(), code=code)

    require("reason:rejected from:work" in posthorn("messages reasons dead"), "the reason has its filter")
    equal(posthorn("messages list dead --filter /odd=1").count("died in work"), 2)
    require("2 to work" in posthorn("messages send-back dead --filter /odd=1 --plan"), "the plan names the queue")
    require("it is waiting in work" in posthorn("messages send-back --set /n=1.50 --set /city=Bonn dead --try"), "the fate is told")
    posthorn("messages park work")
    posthorn("messages send-back parked")
    equal(b.drain("work"), ['{"n": 1.50, "odd": 0,"city":"Bonn"}'])
    posthorn("bin erase --all --yes")
    for words in ("messages empty dead", "messages move dead --to work", "bin put dead"):
        undo, entry = re.search(r"posthorn (bin undo (\d+))", posthorn(words)).groups()
        require(entry in posthorn("bin list") and entry in posthorn("moves list"), "both lists have it")
        require("3 messages restored to 'dead'" in posthorn(undo), words)
    equal(b.drain("dead"), numbered(3, 1))


def test_a_crash_does_not_revive_the_trash_of_a_deleted_virtual_host(t):
    node = t.node()
    api = door(node)
    for vhost in ("kept", "replaced"):
        api.ask("PUT", f"vhosts/{vhost}", {}, 201)
        api.ask("PUT", f"queues/{vhost}/orders", {"durable": True}, 201)
        api.ask("POST", f"queues/{vhost}/orders/delete", {})
    poll("both queues are in the trash", lambda: len(api.ask("GET", "bin")) == 2)
    api.ask("DELETE", "vhosts/replaced", status=204)
    api.ask("PUT", "vhosts/replaced", {}, 201)
    node.kill()
    node.start()
    equal([each["vhost"] for each in door(node).ask("GET", "bin")], ["kept"])
