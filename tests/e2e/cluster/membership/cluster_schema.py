"""All nodes have the same users, policies, exchanges, queues and bindings, whoever changes them and whoever was away."""
import json
import os
from concurrent.futures import ThreadPoolExecutor

from amqp_raw import closed, gone
from behaviours_stage import asker, bodies, confirming, got, open_channel, publish, wait_for
from cluster_harness import cluster
from disk import mount, take_all_space
from harness import closes, equal, poll, require

EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}
BALANCED = {"x-queue-leader-locator": "balanced"}
BEYOND_THE_LOG = 300  # After so many changes, the log no longer has the first of them.


def definitions(node):
    return {section + json.dumps(entry, sort_keys=True)
            for section, entries in node.api("GET", "definitions").items() if isinstance(entries, list) for entry in entries}


def names(node, section):
    return sorted(entry["name"] for entry in node.api("GET", "definitions")[section])


def agree(nodes):
    poll("the nodes have the same definitions", lambda: len({frozenset(definitions(each)) for each in nodes}) == 1, 30)


def home(node, queue):
    return node.api("GET", f"queues/%2F/{queue}")["node"]


def at_once(nodes, work):
    with ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(work, nodes))


def send(channel, exchange, body, key=""):
    confirming(channel).publish(exchange, key, body, delivery_mode=2)
    channel.confirm()


def test_what_one_node_has_answered_holds_on_the_others(t):
    group = cluster(t)
    channels = [open_channel(t, each) for each in group]
    for turn in range(12):
        first, second, third = (channels[(turn + i) % 3] for i in range(3))
        first.queue("q", durable=True)
        second.bind("q", "amq.direct", str(turn))
        send(third, "amq.direct", b"there", str(turn))
        equal((first, second)[turn % 2].call("queue.delete", queue="q").message_count, 1)
        equal([names(each, "queues") for each in group], [[]] * 3)
    group[0].api("PUT", "vhosts/shop", status=201)
    group[1].api("PUT", "users/anna", {"password": "secret", "tags": ""}, 201)
    group[2].api("PUT", "permissions/shop/anna", EVERYTHING, 201)
    anna = open_channel(t, group[0], user="anna", password="secret", vhost="shop")
    anna.queue("short", durable=True)
    group[1].api("PUT", "policies/shop/one", {"pattern": "short", "definition": {"max-length": 1}}, 201)
    publish(anna, "short", b"1", b"2")
    equal(bodies(got(anna, "short")), [b"2"])
    group[2].api("DELETE", "vhosts/shop", status=204)
    with closes(320, "CONNECTION_FORCED - vhost 'shop' is deleted", "connection"):
        anna.wait("basic.deliver")
    group[1].api("PUT", "vhosts/shop", status=201)
    equal(names(group[0], "queues"), [])


def test_of_changes_that_conflict_one_wins_and_none_is_lost(t):
    group = cluster(t)

    def declare(node):
        ask = asker(t, node)
        return [ask("queue.declare", queue=f"q{i}", durable=True, arguments={"x-max-length": node.http_port})[:17] for i in range(20)]

    for answers in zip(*at_once(group, declare)):
        equal(sorted(answers), ["channel.close 406", "channel.close 406", "ok"])
    # All policies of a virtual host stand in one record.
    rule = {"pattern": "none", "definition": {"max-length": 1}}
    at_once(group, lambda node: [node.api("PUT", f"policies/%2F/{node}-{i}", rule, 201) for i in range(10)])
    equal(len(names(group[0], "policies")), 30)
    group[0].api("PUT", "vhost-limits/%2F/max-queues", {"value": 21}, 204)
    equal(at_once(group, lambda node: asker(t, node)("queue.declare", queue=node.name)).count("ok"), 1)
    agree(group)


def catches_up(t, group, leave, come_back, changes):
    mq1, mq2, mq3 = group
    here, away = open_channel(t, mq1), open_channel(t, mq3)
    for _ in range(2):  # The log deletes a queue of this name, and is replayed.
        away.call("queue.delete", queue="kept")
        away.queue("kept", durable=True)
    publish(away, "kept", b"old", delivery_mode=2)
    here.exchange("changes", "topic", durable=True)
    here.queue("goes", durable=True)
    mq1.api("PUT", "vhosts/goes", status=201)
    mq1.api("PUT", "queues/goes/inside", {"durable": True}, 201)
    before = definitions(mq3)
    leave(mq3)
    group.wait_formed([mq1, mq2])
    here.call("queue.delete", queue="goes")
    here.call("exchange.delete", exchange="changes")
    here.exchange("changes", "fanout", durable=True)
    here.bind("kept", "changes")
    mq2.api("DELETE", "vhosts/goes", status=204)
    mq2.api("POST", "definitions", {"vhosts": [{"name": "new"}],
                                    "queues": [{"name": f"q{i}", "vhost": "new", "durable": True} for i in range(300)]}, 204)
    for _ in range(changes // 2):
        here.exchange("brief", "direct", arguments={"ballast": "x" * 4096})
        here.call("exchange.delete", exchange="brief")
    require(definitions(mq1) != before, "the comparison sees changes")
    come_back(mq3)
    agree(group)
    equal(len(names(mq3, "queues")), 301)
    back = open_channel(t, mq3)
    send(back, "changes", b"new", "any")
    equal(bodies(got(back, "kept")), [b"old", b"new"])


def test_a_node_that_was_down_catches_up(t):
    catches_up(t, cluster(t, down_after=2, one_replica=".*"), lambda node: node.kill(), lambda node: node.start(), 10)


def test_a_node_that_is_far_behind_catches_up_by_a_snapshot(t):
    group = cluster(t, down_after=2, one_replica=".*")
    catches_up(t, group, lambda node: node.freeze(), lambda node: node.thaw(), BEYOND_THE_LOG)
    require("metadata from a snapshot" in group[2].log(), "it has got a snapshot")
    group[2].restart()
    agree(group)


def test_a_node_with_a_full_disk_holds_nobody_up_and_follows_later(t):
    mq1, _, mq3 = group = cluster(t, start=False, one_replica=".*")
    mount(t, mq3, "tmpfs", 32)
    # Only the store's disk fills: the cluster's log lies on another.
    os.makedirs(mq3.data_dir + "-log")
    os.symlink(mq3.data_dir + "-log", os.path.join(mq3.data_dir, "cluster"))
    group.start()
    ballast = os.path.join(mq3.data_dir, "ballast")
    take_all_space(ballast)
    channel = open_channel(t, mq1)
    for i in range(200):  # These are more than the store's reserve takes.
        channel.queue(f"q{i}", durable=True, arguments={"ballast": "x" * 60_000})
    mq1.api("PUT", "vhosts/later", status=201)
    poll("the log warns", lambda: "check whether the disk is full" in mq3.log())
    equal(names(mq3, "vhosts"), ["/"])
    os.remove(ballast)
    agree(group)


def test_a_minority_serves_its_queues_and_changes_nothing(t):
    mq1, mq2, mq3 = group = cluster(t, down_after=2, one_replica=".*")
    channel, leaver = open_channel(t, mq1), open_channel(t, mq1)
    channel.queue("local", durable=True)
    channel.bind("local", "amq.fanout")
    leaver.queue("exclusive", exclusive=True)
    leaver.queue("unused", auto_delete=True)
    leaver.consume("unused")
    mq2.kill()
    mq3.kill()
    leaver.owner.drop()
    refused = open_channel(t, mq1)
    refused.send("queue.declare", queue="new")
    channel.queue("local", durable=True)
    channel.bind("local", "amq.fanout")
    send(channel, "amq.fanout", b"served")
    equal(bodies(got(channel, "local")), [b"served"])
    reason = mq1.api("PUT", "vhosts/new", status=503)["reason"]
    require("majority" in reason, reason)
    with closes(406, "PRECONDITION_FAILED - the cluster has not confirmed the change…"):
        refused.wait("queue.declare-ok")
    equal((names(mq1, "queues"), names(mq1, "vhosts")), (["local", "unused"], ["/"]))
    group.start()
    ask = asker(t, mq2)
    poll("the queues of the connection are gone",
         lambda: all("no queue" in ask("queue.declare", queue=each, passive=True) for each in ("exclusive", "unused")), 30)


def test_a_node_that_starts_without_a_majority_serves_what_its_store_has(t):
    group = cluster(t, one_replica=".*")
    channel = open_channel(t, group[1])
    channel.queue("local", durable=True)
    publish(channel, "local", b"before", delivery_mode=2)
    known = group[1].api("GET", "definitions")
    group.stop()
    group[1].spawn()
    group[1].wait_ready()
    channel = open_channel(t, group[1])
    channel.queue("local", durable=True)
    publish(channel, "local", b"alone", delivery_mode=2)
    group[1].api("POST", "definitions", known, 204)
    with closes(406, "PRECONDITION_FAILED - nothing was changed: this node has reached no majority…"):
        channel.queue("new")
    group.start()
    equal(bodies(got(open_channel(t, group[0]), "local")), [b"before", b"alone"])


def test_no_declaration_that_was_answered_is_lost_by_a_kill(t):
    group = cluster(t, down_after=2, one_replica=".*")
    answered = []

    def declare(channel, stem):
        try:
            for i in range(100_000):
                channel.queue(f"{stem}-{i}", durable=True)
                publish(channel, f"{stem}-{i}", b"kept", delivery_mode=2)
                answered.append(f"{stem}-{i}")
        except (closed, gone, OSError):
            pass

    for turn in range(t.rounds(2)):
        with ThreadPoolExecutor(3) as pool:
            work = [pool.submit(declare, open_channel(t, each), f"{each}-{turn}") for each in group]
            try:
                poll("queues are declared", lambda enough=len(answered) + t.random.randint(10, 40): len(answered) >= enough, 30)
            finally:
                for each in t.random.sample(group.nodes, 3):
                    each.kill()
        for each in work:
            each.result()
        group.start()
        agree(group)
    channel = open_channel(t, group[0])
    equal([each for each in answered if channel.count(each) != (1, 0)], [])


def test_what_is_transient_goes_with_its_incarnation(t):
    mq1, mq2, _ = group = cluster(t, down_after=2)
    stays, goes = open_channel(t, mq1), open_channel(t, mq2)
    stays.queue("durable", durable=True)
    stays.queue("transient-1")
    goes.queue("transient-2")
    goes.queue("exclusive", exclusive=True)
    goes.exchange("lonely", "fanout")
    goes.exchange("used", "fanout")
    stays.bind("durable", "used")
    mq2.restart()
    group.wait_formed()
    agree(group)
    equal((names(mq1, "queues"), names(mq1, "exchanges")), (["durable", "transient-1"], ["lonely", "used"]))
    stays.queue("exclusive", exclusive=True)
    send(open_channel(t, mq2), "used", b"still bound")
    group.stop()
    group.start()
    poll("nothing transient is left", lambda: all(names(each, "queues") + names(each, "exchanges") == ["durable"] for each in group))
    equal(bodies(got(open_channel(t, mq2), "durable")), [b"still bound"])


def with_a_queue_on_the_third(t):
    group = cluster(t, down_after=2, one_replica=".*")
    channel = open_channel(t, group[2])
    channel.queue("q", durable=True)
    channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    channel.bind("q", "later")
    publish(channel, "q", b"lost", delivery_mode=2)
    group[2].wipe()
    group.wait_formed()
    return group


def delays_for_the_queue(channel):
    channel.publish("later", "", b"delayed", headers={"x-delay": 10})
    wait_for(channel, "q", 1)
    equal(bodies(got(channel, "q")), [b"delayed"])


def test_the_queues_of_a_forgotten_node_are_deleted(t):
    mq1, mq2, _ = with_a_queue_on_the_third(t)
    mq1.api("DELETE", "cluster/nodes/mq3?force=true", status=204)
    poll("the queue is gone", lambda: names(mq1, "queues") == names(mq2, "queues") == [])
    poll("the log warns", lambda: "its 1 queue are lost" in mq2.log())
    channel = open_channel(t, mq2)
    channel.queue("q", durable=True)
    channel.bind("q", "later")
    delays_for_the_queue(channel)


def test_the_queues_of_a_wiped_node_come_back_empty(t):
    group = with_a_queue_on_the_third(t)
    group.start()
    agree(group)
    equal(home(group[0], "q"), "mq3")
    delays_for_the_queue(open_channel(t, group[0]))


def test_queues_are_spread_and_a_deleted_one_comes_back_at_its_home(t):
    group = cluster(t, one_replica=".*")
    channel = open_channel(t, group[1])
    for name in "abcdef":
        channel.queue(name, durable=True, arguments=BALANCED)
    homes = {name: home(group[0], name) for name in "abcdef"}
    equal(sorted(homes.values()), ["mq1", "mq1", "mq2", "mq2", "mq3", "mq3"])
    for name in "ghi":  # Now the locator would choose another node.
        channel.queue(name)
    name = next(name for name, node in homes.items() if node == "mq2")
    publish(channel, name, b"binned", delivery_mode=2)
    deletion = group[1].api("POST", f"queues/%2F/{name}/delete")
    require(name not in names(group[2], "queues"), "it is deleted everywhere")
    group[1].api("POST", f"bin/{deletion['id']}/undo")
    equal((home(group[0], name), bodies(got(open_channel(t, group[2]), name))), ("mq2", [b"binned"]))


def test_events_and_histories_come_once_and_local_random_stays_local(t):
    group = cluster(t)
    first, second, third = channels = [open_channel(t, each) for each in group]
    first.queue("events")
    first.bind("events", "amq.rabbitmq.event", "exchange.created")
    first.bind("events", "amq.rabbitmq.event", "vhost.*")
    second.exchange("recent", "x-recent-history")
    send(first, "recent", b"remembered")
    third.exchange("near", "x-local-random")
    group[1].api("PUT", "vhosts/brief", status=201)
    group[2].api("DELETE", "vhosts/brief", status=204)
    second.queue("late")
    third.bind("late", "recent")
    for node, channel in zip(group, channels):
        channel.queue(node.name)
        channel.bind(node.name, "near")
    for _ in range(20):
        send(second, "near", b"")
    equal([first.count(node.name)[0] for node in group], [0, 20, 0])
    wait_for(first, "late", 1)
    wait_for(first, "events", 4)
    equal(bodies(got(first, "late")), [b"remembered"])
    equal(sorted(each.routing_key for each in got(first, "events")), ["exchange.created"] * 2 + ["vhost.created", "vhost.deleted"])
