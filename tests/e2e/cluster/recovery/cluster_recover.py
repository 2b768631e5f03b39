"""A queue goes on from one replica when the others are gone, and what those still had is kept when they come back."""
import json
import time

from behaviours_stage import confirming
from cluster_groups import QUORUM, hand_to, shown
from cluster_harness import member
from cluster_management import declare_on, formed, metric
from harness import closes, equal, poll, require

WITHIN = 40.0
STREAM = {"x-queue-type": "stream"}


def numbers(first, end):
    return [str(number) for number in range(first, end)]


def publish(node, queue, bodies, exchange=""):
    channel = confirming(node.connect().channel())
    for body in bodies:
        channel.publish(exchange, queue, body, delivery_mode=2)
    channel.confirm(timeout=WITHIN)


def is_confirmed(channel, queue, body):
    confirming(channel).publish("", queue, body, delivery_mode=2)
    return channel.wait("basic.ack", "basic.nack", timeout=WITHIN).name == "basic.ack"


def contents(node, queue):
    """Takes all messages out of the queue, and returns their bodies."""
    channel = node.connect().channel()
    count = channel.count(queue)[0]
    channel.consume(queue, no_ack=True)
    bodies = [each.body.decode() for each in channel.deliveries(count, WITHIN)]
    channel.call("channel.close")
    return bodies


def names(node):
    return sorted(each["name"] for each in node.api("GET", "queues"))


def recoveries(node):
    return node.api("GET", "cluster/recover")


def wait_online(node, queue):
    poll(f"{queue} has a leader and three replicas", lambda: len((now := shown(node, queue))["online"]) == 3 and now["leader"], WITHIN)


def wait_all_reported(node):
    poll("no recovery waits for a node", lambda: recoveries(node)["recovered"] == [], WITHIN, 0.1)


def five_with(t, queues, **arguments):
    """Five nodes, and queues in one group. Returns the cluster, the group's three nodes, and the two others."""
    settings = {"POSTHORN_CLUSTER_GROUPS_PER_NODE": "1", "POSTHORN_CLUSTER_SPREAD": "false"}
    group = formed(t, 5, down_after=2, environment=settings, **arguments)
    for name, its_arguments in queues.items():
        declare_on(group[0], name, its_arguments)
        wait_online(group[0], name)
    equal(len({shown(group[0], name)["group"] for name in queues}), 1, "the groups of the queues")
    members = shown(group[0], next(iter(queues)))["members"]
    return group, [each for each in group if each.name in members], [each for each in group if each.name not in members]


def wait_in_step(node):
    """Waits until every replica that runs has all that is committed."""
    poll("no replica lags", lambda: all(one["lag"] == 0 for each in node.api("GET", "cluster")["groups"]
                                        for one in each["replicas"] if one["running"]), WITHIN)


def wait_standing(node, queue):
    poll(f"{queue} stands still, and the cluster has a majority", lambda: (now := recoveries(node))["majority"] and any(
        each["queue"] == queue and len(each["survivors"]) == 1 for each in now["standing"]), WITHIN, 0.1)


def recover(asked, queue, survivor):
    wait_standing(survivor, queue)
    wait_standing(asked, queue)
    done = asked.posthorn("--json", "cluster", "recover", queue, "--from", survivor.name)
    equal(done.returncode, 0, done.stderr)
    return json.loads(done.stdout)


def test_a_queue_goes_on_from_one_replica_and_the_lost_nodes_are_forgotten(t):
    _, (survivor, second, third), (other, _) = five_with(t, {"orders": QUORUM, "log": STREAM, "waits": QUORUM}, one_replica=".*")
    other.api("PUT", "exchanges/%2F/shop", {"type": "fanout", "durable": True}, 201)
    other.api("POST", "bindings/%2F/e/shop/q/orders", {}, 201)
    declare_on(other, "brief", {"x-message-ttl": 0, "x-dead-letter-exchange": "shop"})
    for queue in ("orders", "log", "waits"):
        publish(other, queue, numbers(0, 20))
    consumer = other.connect().channel()
    consumer.call("basic.qos", prefetch_count=5)
    consumer.consume("orders")
    consumer.send("basic.ack", delivery_tag=consumer.deliveries(5)[-1].delivery_tag, multiple=True)
    consumer.deliveries(5)
    publish(other, "orders", ["20"])
    wait_in_step(other)

    def refusal(status, **body):
        return other.api("POST", "cluster/recover", body, status)["reason"]

    require("needs no recovery" in refusal(409, queue="orders", node=survivor.name), "three replicas run")
    third.kill()
    other.wait_down(third)
    require("needs no recovery" in refusal(409, queue="orders", node=survivor.name), "two are a majority")
    second.kill()
    wait_standing(other, "orders")
    require(not is_confirmed(other.connect().channel(), "waits", "refused"), "one replica confirms nothing")
    publish(other, "brief", ["dead letter"])
    for status, words, body in ((400, "name a queue", {}), (400, f"one runs on '{survivor.name}'", {"queue": "orders"}),
                                (404, "no queue", {"queue": "none", "node": survivor.name}),
                                (400, "one replica", {"queue": "brief", "node": survivor.name}),
                                (400, "no node 'mq9'", {"queue": "orders", "node": "mq9"}),
                                (409, "has no replica", {"queue": "orders", "node": other.name}),
                                (503, second.name, {"queue": "orders", "node": second.name})):
        reason = refusal(status, **body)
        require(words in reason, reason)
    other.api("PUT", "users/watcher", {"password": "watcher", "tags": "monitoring"}, 201)
    other.api("POST", "cluster/recover", {"queue": "orders", "node": survivor.name}, 401, user="watcher:watcher")
    listed = other.posthorn("cluster", "recover").stdout
    require("are unavailable" in listed and "orders" in listed and survivor.name in listed, listed)

    began = time.monotonic()
    equal(recover(other, "orders", survivor)["messages"], 16)
    t.note(f"recovered in {time.monotonic() - began:.2f} s")
    consumer.wait("basic.cancel")
    poll("the dead letter that waited arrives", lambda: other.connect().channel().count("orders")[0] == 17, WITHIN)
    publish(other, "", ["bound"], exchange="shop")
    wait_online(other, "orders")
    equal(contents(other, "orders"), numbers(5, 21) + ["dead letter", "bound"])
    require("needs no recovery" in refusal(409, queue="orders", node=survivor.name), "it is recovered already")

    said = other.posthorn("cluster", "recover", "log", "--from", survivor.name)
    require("the 20 messages" in said.stdout and "log.recovered" in said.stdout, said.stdout + said.stderr)
    publish(other, "log", ["20"])
    last, new = [(each["offset"], each["payload"]) for each in other.api("GET", "streams/%2F/log/messages?offset=19")]
    equal((last, new[0] > 2**32, new[1]), ((19, "19"), True, "20"), "the messages around the gap")
    equal([each["queue"] for each in recoveries(other)["standing"]], ["waits"])
    equal(metric(other, "posthorn_cluster_recoveries_open"), 2)

    said = other.posthorn("cluster", "forget", second.name)
    require(said.returncode != 0 and "'log', 'orders'" in said.stderr and "dropped" in said.stderr, said.stderr)
    equal(other.posthorn("cluster", "forget", second.name, "--force").returncode, 0)
    said = other.posthorn("cluster", "forget", third.name)
    require(all(words in said.stderr for words in ("'waits'", "cluster recover", "'log', 'orders'")), said.stderr)
    equal(other.posthorn("cluster", "forget", third.name, "--force").returncode, 0)
    recover(other, "waits", survivor)
    equal([each for each in contents(other, "waits") if each != "refused"], numbers(0, 20))
    wait_all_reported(other)
    poll("the old group ends", lambda: "it was removed, and its replica" in survivor.log(), WITHIN)
    equal(names(other), ["brief", "log", "orders", "waits"])
    survivor.restart()
    publish(survivor, "orders", ["later"])
    equal(contents(other, "orders"), ["later"])


def test_a_partition_heals_with_messages_that_only_the_others_had(t):
    group, (survivor, second, third), others = five_with(t, {"orders": QUORUM, "waits": QUORUM}, relayed=True)
    hand_to(second, "orders", second)
    for queue in ("orders", "waits"):
        publish(second, queue, numbers(0, 10))
    wait_in_step(second)
    stale_publisher, stale_consumer = second.connect().channel(), third.connect().channel()
    stale_consumer.call("basic.qos", prefetch_count=1)
    stale_consumer.consume("orders")
    stale_consumer.deliveries(1)
    for near in (survivor, *others):
        for far in (second, third):
            group.relays.cut(near, far)
    publish(second, "orders", numbers(10, 20))
    equal(recover(others[0], "orders", survivor)["messages"], 10)
    publish(others[0], "orders", ["new"])
    publish(third, "waits", numbers(10, 20))

    # The far side confirms until it hears of the recovery, and whatever it confirms has to be somewhere.
    group.relays.mend()
    confirmed, sent, deadline = numbers(10, 20), 20, time.monotonic() + WITHIN
    while "orders.recovered" not in names(survivor):
        require(time.monotonic() < deadline, "nothing is kept")
        if is_confirmed(stale_publisher, "orders", str(sent)):
            confirmed.append(str(sent))
        sent += 1
    stale_consumer.wait("basic.cancel")
    wait_all_reported(survivor)
    equal(names(survivor), ["orders", "orders.recovered", "waits"])
    served, kept = contents(third, "orders"), contents(second, "orders.recovered")
    equal(served[:11], numbers(0, 10) + ["new"])
    equal(kept[:10], numbers(10, 20))
    equal(set(confirmed) - set(served + kept), set(), "confirmed and lost")
    equal(len(set(served + kept)), len(served + kept), "doubled")
    equal(contents(survivor, "waits"), numbers(0, 20))
    t.note(f"{len(kept)} kept, {len(served) - 11} more in the recovered queue, {sent - 10 - len(confirmed)} refused")


def test_the_policy_recovers_the_queues_that_chose_it(t):
    group, (survivor, second, third), (other, _) = five_with(t, {"free": QUORUM, "free-too": QUORUM, "waits": QUORUM})
    for wrong in ({"ha-promote-on": "sometimes"}, {"ha-promote-after": "soon"}):
        other.api("PUT", "policies/%2F/free", {"pattern": "^free", "definition": wrong}, 400)
    said = other.posthorn("policies", "set", "free", "^free", '{"ha-promote-on": "always", "ha-promote-after": 1000}')
    require(said.returncode == 0 and "five nodes" in said.stderr and "does nothing" not in said.stderr, said.stderr)
    other.api("PUT", "policies/%2F/old", {"pattern": "^old", "definition": {
        "ha-mode": "exactly", "ha-params": 3, "ha-promote-on-failure": "always", "ha-promote-after": 1000}}, 201)
    declare_on(survivor, "old")
    for queue in ("free", "free-too", "old", "waits"):
        publish(other, queue, numbers(0, 10))
    wait_in_step(other)
    # The survivor has these only in its log, and lacks the next.
    survivor.kill()
    publish(other, "free", numbers(10, 20))
    second.kill()
    third.kill()
    survivor.start()
    began, channel = time.monotonic(), other.connect().channel()
    poll("the queue takes messages again", lambda: is_confirmed(channel, "free", "new"), WITHIN, 0.1)
    t.note(f"it took messages {time.monotonic() - began:.1f} s after the survivor's start")
    poll("only one queue stands still", lambda: [each["queue"] for each in recoveries(other)["standing"]] == ["waits"], WITHIN)
    equal(contents(other, "free"), numbers(0, 10) + ["new"])
    for queue in ("free-too", "old"):
        equal(contents(other, queue), numbers(0, 10))
    with closes(406, "PRECONDITION_FAILED - this node reaches no majority…"):
        channel.get("waits")

    third.start()
    poll("one node is enough to bring the rest", lambda: "free.recovered" in names(other), WITHIN)
    group.start()
    wait_all_reported(other)
    kept = {name: contents(other, name) for name in names(other) if ".recovered" in name}
    equal(kept["free.recovered"][-10:], numbers(10, 20))
    require(all(not name.endswith(".2") for name in kept), kept)
    equal(contents(other, "waits"), numbers(0, 10))
    t.note(f"{sum(map(len, kept.values())) - 10} doubled")


def test_a_kill_in_the_middle_of_a_recovery_loses_nothing(t):
    group, (survivor, second, third), (other, _) = five_with(t, {"orders": QUORUM})
    bodies = [number.ljust(100_000) for number in numbers(0, 200)]
    publish(survivor, "orders", bodies)
    wait_in_step(other)
    old_group = shown(other, "orders")["group"]
    second.kill()
    third.kill()
    wait_standing(other, "orders")
    other.api("PUT", "policies/%2F/free", {"pattern": "", "definition": {"ha-promote-on": "always", "ha-promote-after": 0}}, 201)
    poll("the schema has the recovery", lambda: shown(other, "orders")["group"] != old_group, WITHIN, 0)
    kills = 0
    for _ in range(t.rounds(1)):
        survivor.kill()
        kills += "is recovered from" not in survivor.log()
        survivor.start()
        time.sleep(t.random.random() / 2)  # It chooses the moment of the next kill.
    t.note(f"{kills} kills before the copy was whole")
    wait_online(other, "orders")
    group.start()
    wait_all_reported(other)
    equal(contents(other, "orders") == bodies, True, "all messages, in order")
    doubled = [body for name in names(other) if name != "orders" for body in contents(other, name)]
    equal(doubled == bodies[len(bodies) - len(doubled):], True, "only the last messages may be doubled")
    t.note(f"{len(doubled)} doubled")


def test_dead_letters_on_their_way_outlive_their_group(t):
    dead_letters = {**QUORUM, "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    _, (survivor, second, third), (other, _) = five_with(t, {"brief": dead_letters}, one_replica=".*")
    declare_on(other, "dead", {"x-max-length": 1, "x-overflow": "reject-publish"})
    publish(other, "dead", ["fills it"])
    publish(other, "brief", numbers(0, 3))
    poll("they wait in the outbox", lambda: sum(each["outbox"] for each in other.api("GET", "cluster")["nodes"]) == 3, WITHIN)
    publish(other, "brief", ["3"])
    wait_in_step(other)
    for lost in (second, third):
        lost.kill()
    recover(other, "brief", survivor)
    for lost in (second, third):
        other.api("DELETE", f"cluster/nodes/{lost.name}?force=true", status=204)
    poll("the old group ends", lambda: "it was removed, and its replica" in survivor.log(), WITHIN)
    channel = other.connect().channel()
    channel.consume("dead", no_ack=True)
    equal(sorted(each.body.decode() for each in channel.deliveries(5, WITHIN)), numbers(0, 4) + ["fills it"])


def test_one_node_of_three_founds_a_cluster_and_the_others_are_brought_in(t):
    mq1, mq2, mq3 = formed(t, down_after=2, one_replica=".*")
    mq1.api("PUT", "policies/%2F/free", {"pattern": "orders", "definition": {"ha-promote-on": "always", "ha-promote-after": 0}}, 201)
    declare_on(mq2, "orders", QUORUM)
    declare_on(mq2, "plain")
    wait_online(mq2, "orders")
    # A replica's disk learns of a commit with the next entry, so only the last message may be doubled.
    publish(mq2, "orders", numbers(0, 9))
    publish(mq2, "orders", ["9"])
    publish(mq2, "plain", ["alone"])
    wait_in_step(mq2)
    mq1.terminate()
    publish(mq2, "orders", numbers(10, 20))
    mq2.terminate()
    mq3.kill()
    mq1.start()
    poll("the policy does not act, and says why", lambda: "ha-promote-on does not recover" in mq1.log(), WITHIN)
    said = mq1.posthorn("cluster", "recover", "orders", "--from", "mq1")
    require(said.returncode != 0 and "--force" in said.stderr and "--from-dir" in said.stderr, said.stderr)
    require("belongs to this cluster" in mq1.posthorn("cluster", "recover", "--from-dir", mq2.data_dir).stderr, "a member's directory")
    said = mq1.posthorn("cluster", "recover", "orders", "--from", "mq1", "--force")
    require(said.returncode == 0 and "--from-dir" in said.stdout, said.stdout + said.stderr)
    publish(mq1, "orders", ["new"])
    equal(contents(mq1, "orders"), numbers(0, 10) + ["new"])

    def bring_in(node):
        done = mq1.posthorn("--json", "cluster", "recover", "--from-dir", node.data_dir)
        equal(done.returncode, 0, done.stderr)
        return {each["queue"]: each["messages"] for each in json.loads(done.stdout)}

    for words, wrong in (("no store", [t.directory]), ("in use", [mq1.data_dir]), ("no durable queue", [mq2.data_dir, "none"])):
        said = mq1.posthorn("cluster", "recover", "--from-dir", *wrong)
        require(said.returncode != 0 and words in said.stderr, said.stderr)
    require("not a list" in mq1.api("POST", "cluster/recover/%2F/orders", {"no": "envelope"}, 400)["reason"], "a wrong body")
    # The node that was killed has the last messages only in its log.
    first = bring_in(mq3)
    require(first in ({"orders.recovered": 10}, {"orders.recovered": 11}), first)
    count = first["orders.recovered"]
    poll("they arrive", lambda: mq1.connect().channel().count("orders.recovered")[0] == count, WITHIN)
    equal(contents(mq1, "orders.recovered"), numbers(20 - count, 20))
    second = bring_in(mq2)
    equal((second.pop("plain.recovered"), bring_in(mq2)), (1, {}))
    poll("it arrives", lambda: contents(mq1, "plain.recovered") == ["alone"], WITHIN)
    t.note(f"{count - 10} doubled by the first directory, and {sum(second.values())} by the second")


def test_a_node_alone_has_nothing_to_recover(t):
    node = t.node()
    require("alone" in member.api(node, "POST", "cluster/recover", {"queue": "q", "node": "n"}, 409)["reason"], "the order")
    require("no queue is unavailable" in member.posthorn(node, "cluster", "recover").stdout, "the list")
    equal(member.posthorn(node, "cluster", "recover", "--from", "mq1").returncode, 2)
