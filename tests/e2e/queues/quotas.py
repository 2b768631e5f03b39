"""Quotas of virtual hosts: each is a ceiling for its owner, and a share that the others leave alone."""
import json
import re
import time

from behaviours_stage import confirming
from harness import equal, poll, require
from management import door
from problems import command, problems_of

MIB, COST = 1 << 20, 256
FULL, KEPT = "the virtual host has used up its quota-bytes", "the remaining disk space is reserved for other virtual hosts"


def add_vhost(node, name, **limits):
    api = door(node)
    api.ask("PUT", f"vhosts/{name}", {}, 201)
    for limit, value in limits.items():
        api.ask("PUT", f"vhost-limits/{name}/quota-{limit}", {"value": value}, 204)


def used(node, vhost="team"):
    return door(node).ask("GET", f"vhost-limits/{vhost}")[0]["used_bytes"]


def publisher(node, vhost, **arguments):
    channel = confirming(node.connect(vhost=vhost).channel())
    channel.queue("q", durable=True, arguments=arguments)
    return channel


def fill_until_blocked(channel, size, count_max):
    """Publishes one message after the other. Gives how many were confirmed, and why the next one waits."""
    inbox = channel.owner.inbox
    for number in range(count_max):
        channel.publish("", "q", b"x" * size, delivery_mode=2)
        while not any(each.name == "basic.ack" for each in inbox[channel.id]):
            if any(each.name == "connection.blocked" for each in inbox[0]):
                return number, channel.owner.wait(0, "connection.blocked").reason
            channel.owner.pump()
        channel.confirm()
    return count_max, None


def seconds_for(counts):
    """All channels publish their counts at once. Gives the time until all is confirmed."""
    since = time.monotonic()
    for channel, count in counts:
        for _ in range(count):
            channel.publish("", "q", b"x")
    for channel, _ in counts:
        channel.confirm()
    return time.monotonic() - since


def test_a_full_virtual_host_waits_for_its_consumers_and_others_go_on(t):
    node = t.node()
    add_vhost(node, "team")
    command(t, node, "limits", "set", "--vhost", "team", "quota-bytes", "100 KiB")
    channel = publisher(node, "team")
    equal(fill_until_blocked(channel, 10240 - COST, 20), (10, FULL))
    equal(fill_until_blocked(publisher(node, "/"), 10240, 20), (20, None))
    require("102400" in command(t, node, "limits", "list"), "the list shows what is used")
    require("its messages use 102400 B" in problems_of(node)["quota", "/vhosts/team"]["reason"], "it is a problem")
    require('posthorn_quota_used_bytes{vhost="team"} 102400' in node.http_get("/metrics")[1], "and a metric")
    equal([each["state"] for each in door(node).ask("GET", "vhosts/team/connections")], ["blocked"])
    message = {"properties": {}, "routing_key": "q", "payload": "x", "payload_encoding": "string"}
    require(FULL in door(node).ask("POST", "exchanges/team/amq.default/publish", message, 503)["reason"], "HTTP is refused")

    taker = node.connect(vhost="team").channel()
    taker.consume("q")
    held = taker.deliveries(10)
    equal(used(node), 102400, "messages that a consumer holds still count")
    taker.send("basic.ack", delivery_tag=held[4].delivery_tag, multiple=True)
    channel.owner.wait(0, "connection.unblocked")
    channel.confirm()
    taker.owner.close()
    equal((used(node), list(problems_of(node))), (6 * 10240, []))
    node.kill()
    node.start()
    equal(used(node), 6 * 10240, "after a crash")
    node.connect(vhost="team").channel().call("queue.delete", queue="q")
    poll("a deleted queue counts no more", lambda: used(node) == 0)


def test_streams_count_and_a_cleared_quota_frees_its_publishers(t):
    node = t.node()
    add_vhost(node, "team", bytes=50_000)
    channel = publisher(node, "team", **{"x-queue-type": "stream"})
    equal(fill_until_blocked(channel, 10_000, 20), (5, FULL))
    exported = door(node).ask("GET", "definitions")
    command(t, node, "limits", "clear", "--vhost", "team", "quota-bytes")
    channel.owner.wait(0, "connection.unblocked")
    channel.confirm()
    other = t.node("other")
    door(other).ask("POST", "definitions", exported, 204)
    equal(door(other).ask("GET", "vhost-limits/team")[0]["value"], {"quota-bytes": 50_000})


def room_left_by_a_flood(t, label, **limits):
    """The virtual host / publishes all that it may. Gives why it waits, and how many of 12 MiB `team` then stores."""
    node = t.node(label, options=["--store-map-size", "96 MiB"])
    add_vhost(node, "team", **limits)
    team = publisher(node, "team")
    count, why = fill_until_blocked(publisher(node, "/"), MIB // 8, 1000)
    stored = fill_until_blocked(team, MIB // 8 - COST, 96)[0] / 8
    t.note(f"{label}: the flood got {count / 8:g} MiB, and the team {stored:g} of 12")
    return why, stored


def test_a_flood_leaves_the_room_of_a_quota_alone(t):
    equal(room_left_by_a_flood(t, "with", bytes=12 * MIB), (KEPT, 12))
    why, stored = room_left_by_a_flood(t, "without")
    require(why == "low on disk" and stored < 1, f"without a quota the flood takes all: {why}, {stored} MiB")


def test_a_quota_that_cannot_be_kept_is_refused(t):
    node = t.node(options=["--store-map-size", "96 MiB"])
    add_vhost(node, "team", bytes=20 * MIB, rate=300)
    said = command(t, node, "limits", "set", "--vhost", "/", "quota-bytes", "30MiB", code=1)
    require(re.search(r"needs 60 MiB of the disk, which has \d+ MiB for it: choose at most", said), said)
    command(t, node, "limits", "set", "--vhost", "team", "quota-bytes", "much", code=2)
    require("quota-bytes and quota-rate" in command(t, node, "limits", "set", "--vhost", "team", "quota", "1", code=1), "names")
    api, total = door(node), "global-parameters/quota-rate-total"
    require("an integer" in api.ask("PUT", total, {"value": "fast"}, 400)["reason"], "the total is a number")
    require("would add up to 300 publishes" in api.ask("PUT", total, {"value": 200}, 400)["reason"], "it is too low")
    command(t, node, "set_global_parameter", "quota-rate-total", "500")
    require("would add up to 600" in api.ask("PUT", "vhost-limits/%2F/quota-rate", {"value": 300}, 400)["reason"], "it is too high")
    api.ask("PUT", "users/maker", {"password": "a password", "tags": "policymaker"}, 201)
    door(node, "maker:a password").ask("PUT", total, {"value": 1000}, 401)
    door(node, "maker:a password").ask("DELETE", total, None, 401)
    equal(json.loads(command(t, node, "--json", "limits", "list").splitlines()[0])[0]["vhost"], "team")


def test_a_rate_is_a_ceiling_and_the_others_share_the_rest(t):
    node = t.node()
    add_vhost(node, "team", rate=2000)
    add_vhost(node, "shop")
    door(node).ask("PUT", "global-parameters/quota-rate-total", {"value": 2500}, 201)
    team, again, shop, rest = (publisher(node, vhost) for vhost in ("team", "team", "shop", "/"))
    took = seconds_for([(team, 1100), (again, 1100)])
    require(took >= 0.99, f"2,200 publishes at 2,000 a second, of which 200 may go at once, took {took:.2f} s")
    shared = seconds_for([(shop, 275), (rest, 275)])
    require(shared >= 0.99, f"550 publishes at 500 a second took {shared:.2f} s")
    t.note(f"a second's worth took {took:.2f} s with a quota, and {shared:.2f} s of the rest")

    door(node).ask("PUT", "vhost-limits/team/quota-rate", {"value": 2500}, 204)
    equal(fill_until_blocked(shop, 1, 1), (0, "the virtual host has no share of the rate"))
    equal(fill_until_blocked(team, 1, 10), (10, None))
    door(node).ask("DELETE", "global-parameters/quota-rate-total", None, 204)
    shop.owner.wait(0, "connection.unblocked")
    shop.confirm()
