"""A discard that nobody asked for is counted, logged once a minute, and listed with its remedy."""
from amqp10_raw import connect
from harness import equal, poll, require
from link_stage import WITHIN, numbers, posthorn_site
from management import door
from mqtt_stage import own_stage
from replicas import QUORUM


def wait_counted(node, cause, count):
    line = f'posthorn_discards_total{{cause="{cause}"}} {count}\n'
    poll(line, lambda: line in node.http_get("/metrics")[1], WITHIN)


def listed(node, code="discarded"):
    return {each["path"]: each for each in door(node).ask("GET", "problems") if each["code"] == code}


def log_count(node, text):
    return node.log_tail(1000).count(text)


AT_LEAST_ONCE = {"dead-letter-exchange": "amq.fanout", "dead-letter-strategy": "at-least-once", "overflow": "reject-publish"}


def reject_jobs(here, policy, count):
    here.api("PUT", "policies/~/jobs", {"pattern": "^jobs$", "definition": policy})
    here.declare("jobs", QUORUM, numbers(count))
    receiver = connect(here.node.port).session().receiver("/queues/jobs", count)
    for _ in range(count):
        receiver.one().settle("rejected")


def test_waiting_dead_letters_are_listed_and_outlast_their_policy(t):
    here = posthorn_site(t)
    reject_jobs(here, {**AT_LEAST_ONCE, "overflow": "reject-publish-dlx"}, 5)
    waiting = "5 messages wait to be dead-lettered, because exchange 'amq.fanout' has no route, or leads to a full queue"
    poll("the letters wait", lambda: listed(here.node, "stuck").get("jobs", {}).get("reason") == waiting, WITHIN)
    here.api("PUT", "policies/~/jobs", {"pattern": "^jobs$", "definition": {**AT_LEAST_ONCE, "max-length": 4}})
    found = listed(here.node, "filling")["jobs"]
    equal(found["reason"], f"it is full: {waiting}")
    require("bind a queue" in found["remedy"], found)
    here.api("DELETE", "policies/~/jobs")
    here.wait_ready("amq.kept", 5)
    poll("nothing waits", lambda: not listed(here.node, "stuck") and not listed(here.node, "filling"), WITHIN)


def test_unroutable_messages_of_a_link(t):
    here = posthorn_site(t)
    for index, mode in enumerate(("no-ack", "on-publish"), 1):
        here.declare(mode, messages=[b"", b"x", b"x" * 300_000])
        here.shovel(mode, src_queue=mode, dest_queue=None, dest_exchange="amq.direct", dest_exchange_key=mode, ack_mode=mode)
        wait_counted(here.node, "link_unroutable", 3 * index)
        found = listed(here.node)
        require(f"routing key '{mode}'" in found[f"link 'Shovel {mode}'"]["reason"], found)
        here.declare(f"out-{mode}")
        here.channel.bind(f"out-{mode}", "amq.direct", mode)
        here.publish(mode, [b"routed"])
        here.expect(f"out-{mode}", [b"routed"])
        here.wait_link(mode, last_error=None)


def test_rejected_amqp_10_messages(t):
    node = t.node()
    sender = connect(node.port).session().sender({}).await_credit()
    equal({sender.send("x", properties={"to": "/no/such"}).kind for _ in range(5)}, {"rejected"})
    wait_counted(node, "amqp10_rejected", 5)
    require("/no/such" in listed(node)["AMQP 1.0 user 'guest'"]["reason"], "the problem names the address")
    poll("one log line", lambda: log_count(node, "/no/such") == 1, WITHIN)


def test_refused_mqtt_subscriptions(t):
    s = own_stage(t, "--mqtt-max-subscriptions", "1")
    equal(s.connect().try_subscribe({"a": 0, "b": 0, "c": 0}), [0, 0x97, 0x97])
    wait_counted(s.node, "subscription_refused", 2)
    require("mqtt.max_subscriptions" in listed(s.node, "subscription_refused")["user 'guest'"]["reason"], "the problem names the limit")
