"""Queues and actors get the replicas that their type or a policy asks for, also those that were there before."""
import time

import turn_ledger
from behaviours_stage import bodies, got, open_channel, publish, wait_for
from cluster_harness import cluster
from cluster_stored import around
from flow import declare, flow, go_on, judge
from harness import equal, poll, require
from replicas import QUORUM, lead_from, wait_whole
from stored import each_store


def set_policy(node, pattern, definition=None, status=201):
    return node.api("PUT", f"policies/%2F/{pattern}", {"pattern": pattern, "definition": definition or {"ha-mode": "all"}}, status)


def wait_replicas(node, count, *queues):
    for queue in queues:
        poll(f"{queue} has {count} replicas", lambda queue=queue: len(node.api("GET", f"queues/%2F/{queue}").get("members", ())) == count, 30)


def numbered(count, start=0):
    return [b"%d" % number for number in range(start, start + count)]


def test_types_arguments_and_policies_say_which_queues_outlive_their_node(t):
    one, two, _ = cluster(t, options=["--cluster-groups-per-node", "1"], down_after=2, one_replica=".*")
    for wrong, advice in (({"ha-mode": "every"}, '"all"'), ({"ha-mode": "exactly"}, '"ha-params": 3'),
                          ({"ha-mode": "nodes", "ha-params": 2}, "list of names"), ({"ha-params": 2}, "needs an ha-mode")):
        require(advice in set_policy(one, "wrong", wrong, 400)["reason"], wrong)
    set_policy(one, "all", {"ha-mode": "all", "ha-sync-mode": "automatic"})
    set_policy(one, "nodes", {"ha-mode": "nodes", "ha-params": ["mq1", "mq2", "mq3"]})
    said = one.posthorn("policies", "set", "exactly", "exactly", '{"ha-mode": "exactly", "ha-params": 2}')
    require("rounded up to 3" in said.stdout + said.stderr and "does nothing" not in said.stdout + said.stderr, said)
    replicated = {"all": {}, "exactly": {}, "nodes": {}, "quorum": QUORUM}
    channel = open_channel(t, one)
    for queue, arguments in {**replicated, "plain": {}, "single": {**QUORUM, "x-quorum-initial-group-size": 1}}.items():
        channel.queue(queue, durable=True, arguments=arguments)
        publish(channel, queue, b"kept", delivery_mode=2)
    equal(len(one.api("GET", "cluster")["groups"]), 3, "one group for each size")
    one.api("DELETE", "policies/%2F/all", status=204)
    one.kill()
    two.wait_down(one)
    forgotten = two.posthorn("cluster", "forget", one.name, "--force")
    equal(forgotten.returncode, 0, forgotten.stderr)
    poll("only the replicated queues are left", lambda: {each["name"] for each in two.api("GET", "queues")} == set(replicated))
    for queue in replicated:
        equal(bodies(got(open_channel(t, two), queue)), [b"kept"], queue)


def test_dead_letters_and_publishes_leave_no_gap_in_a_stream(t):
    """A gap is a message that came behind later ones and was written again, which a change of the leader would lose or double."""
    one, _, _ = cluster(t, options=["--cluster-groups-per-node", "1"])
    declare("log", one, **{"x-queue-type": "stream"})
    declare("dying", one, **QUORUM, **{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "log"})
    channel, sent = open_channel(t, one), numbered(6000)
    for body in sent:
        channel.publish("", t.random.choice(("dying", "log")), body)
        if t.random.random() < 0.3:
            channel.call("basic.qos")  # so that they come a few at a time
    channel.call("basic.qos", prefetch_count=len(sent))
    channel.consume("log", arguments={"x-stream-offset": "first"})
    read = channel.deliveries(len(sent))
    equal(sorted(bodies(read)), sorted(sent))
    equal(read[-1].properties["headers"]["x-stream-offset"].value, len(sent) - 1, "the last offset")


def test_a_policy_replicates_all_that_a_queue_has(t):
    one, two, _ = group = cluster(t, one_replica=".*")
    channel, holder = open_channel(t, one), open_channel(t, two)
    for queue in ("ha", "ha.unused"):
        declare(queue, one)
    for number, body in enumerate(numbered(20)):
        publish(channel, "ha", body, delivery_mode=1 + number % 2)
    equal(holder.get("ha").body, b"0")
    channel.queue("ha.brief", durable=True, auto_delete=True)
    reader = open_channel(t, two)
    reader.consume("ha.brief", no_ack=True)
    set_policy(two, "ha")
    wait_replicas(two, 3, "ha", "ha.unused", "ha.brief")
    wait_whole(group)
    one.wipe()
    channel = open_channel(t, two)
    equal(bodies(got(channel, "ha")), numbered(20))
    publish(channel, "ha.brief", b"still read")
    equal(bodies(reader.deliveries(1)), [b"still read"])


def test_clients_only_pause_when_a_policy_replicates_their_queue(t):
    group = cluster(t, one_replica=".*")
    flows = [flow(t, node, declare(f"ha.{node}", group[0])) for node in group[:2]]
    go_on(*flows)
    set_policy(group[2], "ha")
    wait_replicas(group[0], 3, *(each.queue for each in flows))
    go_on(*flows)
    for each in flows:
        problems = each.finish().problems()
        problems.pop("marked", None)  # A new leader marks all that it finds.
        equal(problems, {}, each.queue)


def test_a_transaction_outlasts_the_policy_that_replicates_its_queue(t):
    group = cluster(t, one_replica=".*")
    declare("ha", group[0])
    channels = [open_channel(t, node) for node in group[:2]]
    for channel, body in zip(channels, numbered(2)):
        channel.call("tx.select")
        channel.publish("", "ha", body, delivery_mode=2)
    set_policy(group[2], "ha")
    wait_replicas(group[0], 3, "ha")
    for channel in channels:
        channel.call("tx.commit")
    equal(bodies(got(open_channel(t, group[2]), "ha")), numbered(2))


def test_a_home_that_is_killed_while_a_policy_replicates_its_queue_loses_nothing(t):
    one, two, _ = group = cluster(t, down_after=2, one_replica=".*")
    queues = [f"ha{number:04}" for number in range(t.rounds(3))]
    for queue in queues:
        publish(open_channel(t, one), declare(f"{queue}.still", one), *numbered(50), delivery_mode=2)
        busy = flow(t, two, declare(queue, one))
        go_on(busy)
        set_policy(two, queue)
        time.sleep(t.random.uniform(0, 0.3))
        one.restart()
        wait_replicas(two, 3, queue)
        judge(t, busy, outage=True)
    wait_whole(group)
    one.wipe()
    for queue in queues:
        equal(bodies(got(open_channel(t, two), f"{queue}.still")), numbered(50), queue)


def test_dead_letters_that_wait_on_another_node_reach_a_queue_that_becomes_replicated(t):
    one, two, _ = group = cluster(t, one_replica=".*")
    declare("ha", one, **{"x-max-length": 10, "x-overflow": "reject-publish"})
    declare("dying", two, **{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "ha"})
    publish(open_channel(t, two), "dying", *numbered(30), delivery_mode=2)
    channel = open_channel(t, one)
    wait_for(channel, "ha", 10)
    set_policy(one, "ha")
    poll("the node without an outbox has its copy", lambda: "has installed the snapshot" in group[2].log())
    two.restart()
    for start in (0, 10):
        equal([channel.get("ha", no_ack=True).body for _ in range(10)], numbered(10, start))
        wait_for(channel, "ha", 10)
    lead_from(group, "ha", two)
    equal(bodies(got(channel, "ha")), numbered(10, 20))


def test_an_old_store_founds_a_cluster_that_then_loses_it(t):
    for name, directory in each_store(t):
        group, first = around(t, name, directory)
        group.start()
        wait_replicas(group[1], 3, "quorum", "stream")
        wait_whole(group)
        first.wipe()
        with group[1].connect() as connection:
            channel = connection.channel()
            equal(bodies(got(channel, "quorum")), [b"given back", b"never delivered"], name)
            publish(channel, "stream", b"offset 2")
            channel.call("basic.qos", prefetch_count=10)
            channel.consume("stream", arguments={"x-stream-offset": 1})
            equal(bodies(channel.deliveries(2)), [b"offset 1", b"offset 2"], name)
        group.stop()


def test_the_actors_of_a_node_that_was_alone_outlive_it(t):
    first, second, _ = group = cluster(t, start=False)
    for node in group:
        node.binary = turn_ledger.ledger_node(t)
    first.is_clustered = False
    first.start()
    busy = turn_ledger.load(t, group)
    busy.go_on([first], 30)
    first.kill()
    first.is_clustered = True
    group.start()
    wait_whole(group)
    first.wipe()
    busy.go_on([second])
    equal(busy.finish(second), {})


def test_a_node_that_leaves_passes_the_only_replica_on(t):
    one, two = cluster(t, 2)
    channel = open_channel(t, two)
    channel.queue("quorum", durable=True, arguments=QUORUM)
    publish(channel, "quorum", b"kept")
    left = two.posthorn("cluster", "leave")
    equal(left.returncode, 0, left.stderr)
    poll("one node is left", lambda: len(one.api("GET", "cluster")["nodes"]) == 1)
    equal(bodies(got(open_channel(t, one), "quorum")), [b"kept"])


def test_the_backup_of_a_founder_founds_another_cluster_without_the_old_groups(t):
    group, first = around(t, *next(each_store(t)))
    group.start()
    wait_whole(group)
    other = cluster(t, start=False, label="other")
    made = t.posthorn("backup", first.data_dir, other[0].data_dir)
    equal(made.returncode, 0, made.stderr)
    group.stop()
    other.start()
    wait_whole(other)
    equal(bodies(got(open_channel(t, other[1]), "quorum")), [b"given back", b"never delivered"])


def test_an_operator_deletes_a_queue_that_has_lost_most_replicas_and_declares_it_anew(t):
    group = cluster(t, 5, down_after=2)
    declare("q", group[0], **QUORUM)
    wait_replicas(group[0], 3, "q")
    home, *lost = [node for node in group if node.name in group[0].api("GET", "queues/%2F/q")["members"]]
    for node in lost:
        node.kill()
    group.wait_formed()
    poll("the queue has no leader", lambda: not home.api("GET", "queues/%2F/q")["leader"])
    home.api("DELETE", "queues/%2F/q", status=204)
    publish(open_channel(t, home), declare("q", home, **QUORUM), b"in another group")
