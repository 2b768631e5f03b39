"""Deduplicating and delayed exchanges are replicated, respect the limits of their queues, and have a bounded outbox."""
import os

from behaviours_stage import bodies, confirming, get_soon, got, open_channel, outcome, wait_for
from cluster_backup import alone_with
from cluster_harness import cluster
from cluster_recover import five_with, recover, wait_in_step
from flow import declare
from harness import equal, poll, require, skip
from older_release import upgrade
from replicas import QUORUM, WITHIN, transfer, wait_whole

AN_HOUR = {"x-delay": 3_600_000}
NO_SPREAD = {"POSTHORN_CLUSTER_SPREAD": "false"}


def declare_once(channel, *queues, durable=True, persistence="disk"):
    channel.exchange("once", "x-message-deduplication", durable=durable, arguments={"x-cache-size": 10_000, "x-cache-persistence": persistence})
    for queue in queues:
        channel.bind(queue, "once")


def declare_later(channel, *queues):
    channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    for queue in queues:
        channel.bind(queue, "later")


def send_once(channel, numbers, size=0):
    """Publishes all numbers at once, each as its own deduplication key, and returns those that were confirmed."""
    for number in numbers:
        confirming(channel).publish("once", "", b"%-*d" % (size, number), delivery_mode=2, headers={"x-deduplication-header": number})
    return [number for number, answer in zip(numbers, outcome(channel, len(numbers))) if answer == "ack"]


def send_later(channel, body, headers):
    confirming(channel).publish("later", "", body, delivery_mode=2, headers=headers)
    equal(outcome(channel), ["ack"])


def take(channel, queue, count):
    return [int(get_soon(channel, queue, timeout=WITHIN).body) for _ in range(count)]


def delayed_count(node):
    """Returns None while the exchange has no leader."""
    try:
        return len(node.api("GET", "delayed/%2F/later"))
    except AssertionError:
        return None


def outbox_count(node):
    return sum(each["outbox"] or 0 for each in node.api("GET", "cluster")["nodes"])


def test_exchanges_outlive_the_disk_of_their_leader(t):
    one, _, three = group = cluster(t, down_after=2, environment=NO_SPREAD)
    channel = open_channel(t, one)
    channel.queue("orders", durable=True, arguments=QUORUM)
    declare_once(open_channel(t, three), "orders", durable=False, persistence="memory")
    declare_later(open_channel(t, three), "orders")
    wait_whole(group)
    equal(send_once(channel, range(10)), list(range(10)))
    send_later(channel, b"-1", AN_HOUR)
    send_later(channel, b"20", {"x-delay": 1000})
    three.wipe()
    equal(send_once(channel, range(20)), list(range(20)), "confirmed without the node that declared the exchange")
    equal(sorted(take(channel, "orders", 21)), list(range(21)))
    poll("the other delayed message is listed", lambda: delayed_count(one) == 1, WITHIN)
    group.start()
    wait_whole(group)
    # The new disk has only a copy.
    for name in ("once", "later"):
        transfer(name, three)
    equal(send_once(channel, range(22, -1, -1)), list(range(22, -1, -1)))
    equal(take(channel, "orders", 3), [22, 21, 20])
    poll("the copy has the delayed message", lambda: delayed_count(one) == 1, WITHIN)
    equal(one.posthorn("delayed", "cancel", "later", "--all", "--yes").stdout, "1 message was cancelled\n")
    for name in ("once", "later"):
        channel.call("exchange.delete", exchange=name)
    equal(got(channel, "orders"), [])


def test_a_publish_without_a_key_passes_once_while_leaders_change(t):
    one, two, three = group = cluster(t, down_after=2, environment=NO_SPREAD)
    channel = confirming(open_channel(t, one))
    channel.queue("orders", durable=True, arguments=QUORUM)
    open_channel(t, two).exchange("both", "x-delayed-message", durable=True,
                                  arguments={"x-delayed-type": "fanout", "x-message-deduplication": True})
    channel.bind("orders", "both")
    sent = 0

    def send():
        nonlocal sent
        for number in range(sent, sent + 200):
            channel.publish("both", "", b"%d" % number, delivery_mode=2, headers={"x-delay": number % 2})
        sent += 200
    for number in range(t.rounds(1)):
        leader, other = (two, three) if number % 2 == 0 else (three, two)
        wait_whole(group)
        send()
        transfer("both", other)
        send()
        other.kill()
        send()
        channel.confirm(timeout=WITHIN)
        group.start()
        wait_whole(group)
        transfer("both", leader)
    poll("all have arrived", lambda: channel.count("orders")[0] >= sent and outbox_count(one) == 0, WITHIN)
    count = channel.count("orders")[0]
    channel.consume("orders", no_ack=True)
    found = [int(each.body) for each in channel.deliveries(count, WITHIN)]
    equal(sorted(found), list(range(sent)))
    equal([each for each in found if each % 2 == 0], list(range(0, sent, 2)), "the order of those without a delay")


def test_a_full_queue_behind_an_exchange_causes_a_nack(t):
    one, two, _ = group = cluster(t, environment={**NO_SPREAD, "POSTHORN_CLUSTER_GROUPS_PER_NODE": "1"}, one_replica=".*")
    limit = {"x-max-length": 5, "x-overflow": "reject-publish"}
    channel = open_channel(t, one)
    declare_once(channel)
    declare_later(channel)
    ways = (("same-group", one, QUORUM, 5), ("other-group", two, QUORUM, 10), ("classic", two, {}, 10))
    for index, (queue, home, kind, confirmed_max) in enumerate(ways):
        channel.bind(declare(queue, home, **kind, **limit), "once")
        wait_whole(group)
        numbers = range(1000 * index, 1000 * index + 100)
        confirmed = send_once(channel, numbers[:50])
        wait_for(channel, queue, 5)
        confirmed += send_once(channel, numbers[50:])
        require(5 <= len(confirmed) <= confirmed_max, f"{queue}: {len(confirmed)} are confirmed")
        equal(channel.count(queue)[0], 5, queue)
        equal(take(channel, queue, len(confirmed)), confirmed, queue)
        # A rejected message is not remembered.
        rejected = next(number for number in numbers if number not in confirmed)
        poll("the queue takes messages again", lambda rejected=rejected: send_once(channel, [rejected]), WITHIN)
        equal(take(channel, queue, 1), [rejected], queue)
        channel.call("queue.unbind", queue=queue, exchange="once", routing_key="")
    # Delayed messages are confirmed before their queues are known, so they wait for capacity.
    channel.bind("same-group", "later")
    for number in range(8):
        send_later(channel, b"%d" % number, {"x-delay": 1})
    poll("three wait in the outbox", lambda: (channel.count("same-group")[0], outbox_count(one)) == (5, 3), WITHIN)
    equal(take(channel, "same-group", 8), list(range(8)))


def test_the_outbox_of_an_exchange_has_a_limit(t):
    one, _, three = group = cluster(t, down_after=2, environment=NO_SPREAD, one_replica=".*")
    channel = open_channel(t, one)
    declare_once(channel, declare("away", three, one))
    wait_whole(group)
    three.kill()
    confirmed = []
    for number in range(20):
        if not send_once(channel, [number], 4 << 20):
            break
        confirmed.append(number)
    equal(confirmed, list(range(16)), "64 MiB are confirmed")
    group.start()
    equal(take(channel, "away", 16), confirmed)
    poll("the exchange confirms again", lambda: send_once(channel, [16]), WITHIN)


def fill_exchanges(channel):
    channel.queue("orders", durable=True, arguments=QUORUM)
    declare_once(channel, "orders")
    declare_later(channel, "orders")
    equal(send_once(channel, range(3)), [0, 1, 2])
    send_later(channel, b"-1", AN_HOUR)


def check_exchanges(t, node):
    channel = open_channel(t, node)
    poll("the delayed message is listed", lambda: delayed_count(node) == 1, WITHIN)
    equal(send_once(channel, range(4)), [0, 1, 2, 3])
    equal(take(channel, "orders", 4), [0, 1, 2, 3])
    send_later(channel, b"4", {"x-delay": 1})
    equal(take(channel, "orders", 1), [4])


def wait_adopted(group):
    def are_replicated():
        try:
            for name in ("once", "later"):
                transfer(name, group[0])
        except AssertionError:
            return False
        return True
    poll("the exchanges have a group", are_replicated, WITHIN)
    wait_whole(group)


def test_the_exchanges_of_a_node_that_was_alone_get_replicas(t):
    first, second, _ = group = cluster(t, down_after=2, start=False, environment=NO_SPREAD)
    first.is_clustered = False
    first.start()
    fill_exchanges(open_channel(t, first))
    first.kill()
    first.is_clustered = True
    group.start()
    wait_adopted(group)
    wait_in_step(first)
    first.wipe()
    copy = os.path.join(t.directory, "copy")
    equal(t.posthorn("backup", second.data_dir, copy).returncode, 0)
    check_exchanges(t, second)
    # A copy of a replica works without its cluster.
    check_exchanges(t, alone_with(t, copy))


def test_exchanges_keep_their_state_through_an_upgrade(t, older):
    """Each older node leads the deduplicating exchange just before it is upgraded."""
    first, second, third = group = cluster(t, down_after=2, start=False, environment=NO_SPREAD)
    older.start_mixed(group, second, third)
    fill_exchanges(open_channel(t, first))
    for node in (second, third):
        wait_whole(group)
        transfer("once", node)
        upgrade(t, group, node)
    wait_adopted(group)
    first.wipe()
    check_exchanges(t, second)


def test_an_exchange_is_recovered_from_one_replica(t):
    if t.rounds(1) == 1:
        raise skip("needs five nodes, and runs with --rounds 2")
    group, (survivor, *lost), (other, _) = five_with(t, {"orders": QUORUM})
    channel = open_channel(t, group[0])
    declare_once(channel, "orders")
    declare_later(channel, "orders")
    send_later(channel, b"-1", AN_HOUR)
    wait_in_step(other)
    for node in lost:
        node.kill()
    recover(other, "orders", survivor)
    equal(recover(other, "later", survivor)["messages"], 1)
    # The other exchange is recovered without a command once its group is lost for good.
    for node in lost:
        other.api("DELETE", f"cluster/nodes/{node.name}?force=true", status=204)
    poll("nothing stands still", lambda: other.api("GET", "cluster/recover")["standing"] == [], WITHIN)
    check_exchanges(t, other)


def test_forget_and_leave_name_the_delayed_messages_that_they_destroy(t):
    one, two, three = group = cluster(t, down_after=2, start=False)
    for node in (one, two):
        node.options = [*node.options, "--cluster-keeps-queues", "false"]
    group.start()
    channel = open_channel(t, three)
    declare_later(channel)
    send_later(channel, b"lost", AN_HOUR)
    left = three.posthorn("cluster", "leave")
    require(left.returncode != 0 and "delayed messages of 'later'" in left.stderr, left.stderr)
    three.kill()
    one.wait_down(three)
    reason = one.api("DELETE", "cluster/nodes/mq3", status=409)["reason"]
    require("delayed messages" in reason and "'later'" in reason, reason)
    poll("the others have a leader", lambda: one.api("GET", "cluster")["leader"] in ("mq1", "mq2"), WITHIN)
    one.api("DELETE", "cluster/nodes/mq3?force=true", status=204)
    poll("the exchange begins empty", lambda: delayed_count(two) == 0, WITHIN)
    channel = open_channel(t, two)
    channel.bind(channel.queue("after", durable=True).queue, "later")
    send_later(channel, b"new", {"x-delay": 1})
    wait_for(channel, "after", 1)
    equal(bodies(got(channel, "after")), [b"new"])
