"""What a node calls a problem, which events it keeps, and its plans for policies and permissions."""
import json
import os
import re
import signal

from clocks import clocks
from harness import closes, equal, poll, require
from management import door
from transport import authority, tls_options


def command(t, node, *words, code=0):
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *words)
    equal(done.returncode, code, done.stdout + done.stderr)
    return done.stdout + done.stderr


def problems_of(node):
    return {(one["code"], one["path"]): one for one in door(node).ask("GET", "problems")}


def events_of(node, kind):
    return [one for one in door(node).ask("GET", "events?count=10000") if one["kind"] == kind]


def with_clocks(t, **arguments):
    node = t.node(start=False, **arguments)
    moved = clocks(t, node)
    node.start()
    return node, moved


def fill(channel, queue, count):
    for _ in range(count):
        channel.publish("", queue, b"x", delivery_mode=2)
    channel.count(queue)


def test_messages_that_nobody_takes_or_answers(t):
    node, moved = with_clocks(t)
    channel = node.connect().channel()
    for name in ("left", "held", "polled"):
        channel.queue(name)
    channel.queue("delay", arguments={"x-message-ttl": 3_600_000, "x-dead-letter-exchange": "amq.direct"})
    leaving = node.connect()
    leaving.channel().consume("left", "worker-7")
    leaving.drop()
    poll("the consumer is gone", lambda: channel.count("left")[1] == 0)
    slow = node.connect().channel()
    slow.call("basic.qos", prefetch_count=1)
    slow.consume("held")
    for name in ("left", "held", "polled", "delay"):
        fill(channel, name, 3)
    moved.change(sleep=40_000)
    equal(problems_of(node), {})
    channel.get("polled", no_ack=True)
    channel.count("polled")
    moved.change(sleep=21_000)
    found = problems_of(node)
    equal(list(found), [("nobody_takes", "left"), ("stuck", "held")])
    reason = found["nobody_takes", "left"]["reason"]
    require(re.match(r"3 messages wait; its last consumer, 'worker-7' of user 'guest' from 127.0.0.1:\d+, left \d+ s ago: "
                     "its connection was lost", reason), reason)
    status, where = command(t, node, "status"), "" if node.home is node else " on home"
    require(f"stuck: held{where}: 2 messages wait behind 1 unacknowledged at 1 consumer" in status, status)
    require("held" in command(t, node, *found["stuck", "held"]["remedy"].split()[1:]), "the remedy names the consumers")
    require('posthorn_problems{code="stuck"} 1' in str(node.home.http_get("/metrics", 30)), "the metric has it")
    slow.send("basic.ack", delivery_tag=1)
    slow.consume("left", no_ack=True)
    poll("both are over", lambda: not problems_of(node))
    poll("the history has a note of now", lambda: door(node).ask("GET", "health/history")["connections"][-1] == 2, 60)
    history = door(node).ask("GET", "health/history")
    require(len(history) == 19 and max(history["published_per_s"]) > 0, history)
    equal(door(node).ask("GET", f"health/history?from={history['at'][-1]}")["at"][0], history["at"][-1])
    door(node).ask("GET", "health/history?from=noon", status=400)


def test_many_queues_make_a_short_list(t):
    node, moved = with_clocks(t)
    channel = node.connect().channel()
    for number in range(1, 26):
        channel.queue(f"q{number}")
        fill(channel, f"q{number}", number)
    moved.change(sleep=61_000)
    found = list(problems_of(node).values())
    equal((len(found), found[0]["path"], sum(one["count"] for one in found)), (10, "q25", 25))


def test_a_queue_that_fills_names_its_limit(t):
    node, moved = with_clocks(t)
    command(t, node, "policies", "set", "few", "^ruled", '{"max-length": 5000}')
    channel = node.connect().channel()
    queues = {"ruled": {}, "own": {"x-max-length-bytes": 4000}, "roomy": {"x-max-length": 10 ** 12}}
    for name, arguments in queues.items():
        channel.queue(name, arguments=arguments)
        fill(channel, name, 1)
    moved.change(sleep=6000)

    def grown():
        for name in queues:
            fill(channel, name, 50)
        found = problems_of(node)
        return len(found) >= 2 and found

    equal({key: one["reason"].split(", and ")[1] for key, one in poll("they fill", grown).items()},
          {("filling", "ruled"): "max-length is 5000 by the policy 'few'",
           ("filling", "own"): "max-length-bytes is 4000 by its arguments"})


def test_dead_letters_are_a_problem_also_after_a_start(t):
    node = t.node()
    channel = node.connect().channel()
    channel.queue("it's dead", durable=True)
    channel.bind("it's dead", "amq.fanout")
    channel.queue("mortal", durable=True, arguments={"x-max-length": 0, "x-dead-letter-exchange": "amq.fanout"})
    fill(channel, "mortal", 2)
    poll("they have died", lambda: channel.count("it's dead")[0] == 2)
    channel.owner.close()
    node.terminate()
    node.start()
    equal([(one["code"], one["vhost"], one["count"], one["remedy"]) for one in problems_of(node).values()],
          [("dead_letters", "/", 2, r"posthorn messages send-back 'it'\''s dead'")])


def test_a_certificate_becomes_a_problem_while_the_node_runs(t):
    root = authority(t.directory)
    node, moved = with_clocks(t, options=tls_options(root.issue("node", days=15), "none", None))
    equal(problems_of(node), {})
    moved.change(sleep=36 * 3_600_000)
    equal(problems_of(node)["certificate", "/"]["reason"], "the node's certificate expires in 13 days")
    root.issue("node", days=90)
    node.process.send_signal(signal.SIGHUP)
    equal(poll("the reload is an event", lambda: events_of(node, "settings"))[0]["path"], "tls.certificate")
    equal(problems_of(node), {})


def test_events_say_who_did_what_and_how_the_node_ended(t):
    node = t.node()
    api = door(node)
    api.ask("PUT", "policies/%2F/p?plan", {"pattern": "", "definition": {"max-length": 1}})
    api.ask("PUT", "queues/%2F/orders?plan", {"durable": True}, 201)
    command(t, node, "alarms", "raise", "disk")
    door(node, "my-secret:guest").ask("GET", "whoami", status=401)
    with closes(403, "ACCESS_REFUSED…", kind="connection"):
        node.connect(password="wrong")
    node.terminate()
    node.start()
    start = poll("the second start", lambda: events_of(node, "node_started")[:-1])[0]
    who = "user 'guest' from 127.0.0.1"
    equal([(one["kind"], one["path"], one["reason"]) for one in api.ask("GET", "events?count=999")[::-1] if one["path"][0] != "/"],
          [("node_started", "node", ""), ("action", "PUT /api/queues/%2F/orders", who),
           ("alarm_raised", "disk", "publishers are blocked: low on disk"), ("action", "POST /api/alarms/disk/raise", who),
           ("login_refused", "HTTP", "an unknown user from 127.0.0.1"), ("login_refused", "AMQP", who),
           ("node_stopped", "node", "by SIGTERM"), ("node_started", "node", "the previous run was stopped by SIGTERM")])
    equal({one["at"] for one in api.ask("GET", f"events?from={start['at']}&to={start['at']}")}, {start["at"]})
    equal({one["path"][0] for one in api.ask("GET", "actors/events?count=999")}, {"/"})
    require(who in command(t, node, "events", "--from", "1h", "--count", "999"), "the command line has them")
    equal(json.loads(command(t, node, "events", "--to", "2020-01-01 03:07", "--json")), [])
    command(t, node, "events", "--from", "noon", code=2)
    node.kill()
    left = os.path.join(node.front.data_dir, "last-error.txt")
    with open(left, "w", encoding="utf-8") as file:
        file.write("cannot write to the store\n")
    node.start()
    poll("the error is told", lambda: events_of(node, "node_started")[0]["reason"].endswith("error: cannot write to the store"))
    require(not os.path.exists(left), "it is told once")


def test_a_storm_of_orders_is_counted_in_few_events(t):
    node = t.node()
    for number in range(200):
        door(node).ask("PUT", f"queues/%2F/q{number}", {}, 201)
        door(node).ask("DELETE", f"users/u{number}", status=404)
    door(node).ask("DELETE", "queues/%2F/q7", status=204)
    poll("the deletion stands alone", lambda: any(one["path"].startswith("DELETE") for one in events_of(node, "action")))
    # The storm may fall into two minutes.
    for kind, count, most in (("action", 201, 123), ("action_refused", 200, 12)):
        kept = events_of(node, kind)
        equal(sum(one["count"] for one in kept), count)
        require(len(kept) <= most, f"{len(kept)} events")


def test_a_plan_of_a_policy_changes_nothing(t):
    node = t.node()
    api = door(node)
    api.ask("POST", "definitions", {"queues": [{"name": f"q{n}", "vhost": "/", "durable": True} for n in range(120)]}, 204)
    words = ("policies", "set", "few", "^q|topic", '{"max-length": 9}')
    plan = json.loads(command(t, node, *words, "--plan", "--json"))
    equal((plan["queues"], plan["exchanges"], len(plan["changes"]), api.ask("GET", "policies")), (120, 1, 100, []))
    equal(plan["changes"][0]["after"], {"policy": "few", "operator_policy": None, "definition": {"max-length": 9}})
    command(t, node, *words)
    require("would change: 0," in command(t, node, *words, "--plan"), "the same again changes nothing")
    require('few {"max-length":9}' in command(t, node, "policies", "clear", "few", "--plan"), "it says what was before")
    equal(api.ask("GET", "policies?matches")[0]["matches"], 121)
    command(t, node, "policies", "set", "few", "(", '{"max-length": 9}', "--plan", code=1)


def test_a_plan_of_permissions_names_the_pattern(t):
    node = t.node()
    command(t, node, "users", "add", "anna", "secret")

    def check(*words, code=0):
        return command(t, node, "permissions", "check", "anna", *words, code=code).strip()

    equal(check("read", "q", code=1), "no: user 'anna' has no permissions in virtual host '/'")
    command(t, node, "permissions", "set", "anna", "", "^amq", "")
    command(t, node, "permissions", "set-topic", "anna", "amq.topic", "^{username}", "")
    equal(check("write", ""), "yes: the pattern for write, '^amq', matches 'amq.default'")
    check("write", "amq.topic", "--routing-key", "anna.1")
    equal(check("write", "amq.topic", "--routing-key", "bob", code=1),
          "no: the topic pattern for write, '^{username}', does not match 'bob'")
    require("configure, write or read" in check("eat", "q", code=1), "it says what there is")
    door(node).ask("DELETE", "permissions/%2F/anna?plan", status=400)
