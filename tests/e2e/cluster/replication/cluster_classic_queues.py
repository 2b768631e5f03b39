"""Durable classic queues are replicated without a policy, and those that were there before are converted."""
import concurrent.futures
import threading

from behaviours_stage import bodies, confirming, got, open_channel, publish
from cluster_harness import cluster
from cluster_standby import add_standbys, promote, start_following, wait_followed
from flow import declare
from harness import equal, poll, require
from older_release import upgrade
from replicas import WITHIN, wait_replicated, wait_whole
from stomp_clients import client

SENT = [b"%d" % number for number in range(20)]


def fill(t, node, *queues):
    for queue in queues:
        publish(open_channel(t, node), declare(queue, node), *SENT, delivery_mode=2)


def marked_bodies(messages):
    return [(each.body, bool(each.redelivered)) for each in messages]


def waiting_reason(node):
    return " ".join(each["reason"] for each in node.api("GET", "problems") if each["code"] == "unreplicated")


def allow_conversion(node):
    node.api("DELETE", "policies/%2F/one-replica", status=204)


def test_each_kind_of_durable_queue_outlives_a_disk(t):
    one, two, _ = group = cluster(t, down_after=2, one_replica="^single$")
    fill(t, one, "orders", "single")
    one.api("POST", "definitions", {"queues": [{"name": "imported", "vhost": "/", "durable": True}]}, 204)
    subscription = {"durable": "true", "auto-delete": "false", "x-queue-name": "subscribed"}
    client(one.port).subscribe("/topic/news", **subscription).close()
    channel = open_channel(t, one)
    for queue in ("imported", "subscribed", "missing"):
        publish(channel, queue, *SENT, delivery_mode=2)
    equal({each["type"] for each in two.api("GET", "queues")}, {"classic"})
    one.wipe()
    group.start()
    for queue in ("orders", "imported", "subscribed", "amq.kept"):
        equal(bodies(got(open_channel(t, two), queue)), SENT, queue)
    equal(got(open_channel(t, two), "single"), [], "the queue that the policy keeps on one node")


def test_leave_and_forget_need_no_force_and_lose_nothing(t):
    one, two, three, four = group = cluster(t, 4, down_after=2)
    fill(t, three, "left")
    fill(t, four, "forgotten")
    four.wipe()
    group.wait_formed()
    poll("the node is forgotten", lambda: one.posthorn("cluster", "forget", four.name).returncode == 0, WITHIN, 0.2)
    poll("the node leaves", lambda: three.posthorn("cluster", "leave").returncode == 0, WITHIN, 0.2)
    for queue in ("left", "forgotten"):
        equal(bodies(got(open_channel(t, two), queue)), SENT, queue)


def test_a_promoted_standby_has_the_queues_from_before_and_after_it_joined(t):
    home, = group = cluster(t, 1)
    fill(t, home, "before")
    far, = add_standbys(group)
    start_following(far)
    fill(t, home, "after")
    poll("all queues have a group", lambda: home.api("GET", "cluster")["unreplicated_queues"] == 0, WITHIN)
    publish(open_channel(t, home), "before", b"last", delivery_mode=2)
    wait_followed(far, far)
    promote(far, "--force")
    equal([bodies(got(open_channel(t, far), queue)) for queue in ("before", "after")], [SENT + [b"last"], SENT])


def test_a_queue_is_converted_only_without_an_unacked_delivery(t):
    one, two, _ = cluster(t, one_replica=".*")
    fill(t, one, "idle", "busy")
    holder = open_channel(t, two)
    holder.call("basic.qos", prefetch_count=1)
    holder.consume("busy")
    held, = holder.deliveries(1)
    allow_conversion(one)
    wait_replicated(two, "idle")
    equal(marked_bodies(got(open_channel(t, two), "idle")), [(body, False) for body in SENT])
    reason = poll("the other queue is listed", lambda: waiting_reason(two), WITHIN, 0.2)
    require("'busy'" in reason and "'idle'" not in reason and "unacked" in reason, reason)
    require(one.healthy(), "the problem fails the health check")
    received = [held]
    for _ in SENT[1:]:
        holder.send("basic.ack", delivery_tag=received[-1].delivery_tag)
        received += holder.deliveries(1, WITHIN)
    holder.send("basic.ack", delivery_tag=received[-1].delivery_tag)
    wait_replicated(two, "busy")
    equal((marked_bodies(received), holder.count("busy")), ([(body, False) for body in SENT], (0, 1)))
    poll("the problem has ended", lambda: not waiting_reason(two), WITHIN, 0.2)


def test_busy_clients_notice_only_a_pause(t):
    """Each client sends a number, receives it and acknowledges it, until its queue has been converted."""
    group, is_converted = cluster(t, one_replica=".*"), threading.Event()
    t.on_exit(is_converted.set)

    def work(node, queue):
        channel, number, numbers_left = open_channel(t, node), 0, 3
        if queue.startswith("consume"):
            channel.consume(queue)
        if queue.startswith("commit"):
            channel.call("tx.select")
        while numbers_left:
            number, numbers_left = number + 1, numbers_left - is_converted.is_set()
            if queue.startswith("commit"):
                channel.publish("", queue, b"%d" % number, delivery_mode=2)
                channel.call("tx.commit", timeout=WITHIN)
            else:
                confirming(channel).publish("", queue, b"%d" % number, delivery_mode=2)
                channel.confirm(timeout=WITHIN)
            message = channel.deliveries(1, WITHIN)[0] if queue.startswith("consume") else channel.call("basic.get", WITHIN, queue=queue)
            equal(marked_bodies([message]), [(b"%d" % number, False)], queue)
            channel.send("basic.ack", delivery_tag=message.delivery_tag)

    clients = [(node, declare(f"{kind}-{node}", group[0])) for node in group[:2] for kind in ("consume", "get", "commit")]
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as threads:
        running = [threads.submit(work, *each) for each in clients]
        try:
            allow_conversion(group[2])
            wait_replicated(group[2], *(queue for _, queue in clients))
        finally:
            is_converted.set()
            for each in running:
                each.result()


def test_a_queue_waits_for_room_on_the_other_nodes(t):
    one, _, small = group = cluster(t, start=False, one_replica=".*")
    small.options = [*small.options, "--store-map-size", "32 MiB"]
    group.start()
    fill(t, one, "light")
    publish(open_channel(t, one), declare("heavy", one), *[bytes(2**20)] * 20, delivery_mode=2)
    allow_conversion(one)
    wait_replicated(one, "light")
    reason = poll("the large queue is listed", lambda: waiting_reason(one), WITHIN, 0.2)
    require("'heavy'" in reason and f"'{small}'" in reason and "no room" in reason, reason)
    open_channel(t, one).call("queue.purge", queue="heavy")
    wait_replicated(one, "heavy")


def test_the_queues_of_a_standalone_node_get_replicas_in_its_cluster(t):
    first, second, _ = group = cluster(t, down_after=2, start=False)
    first.is_clustered = False
    first.start()
    with first.connect() as connection:
        connection.channel().queue("orders", durable=True)
    publish(open_channel(t, first), "orders", *SENT, delivery_mode=2)
    equal(first.terminate()[0], 0)
    first.is_clustered = True
    group.start()
    wait_replicated(second, "orders")
    wait_whole(group)
    first.wipe()
    equal(bodies(got(open_channel(t, second), "orders")), SENT)


def test_queues_are_converted_after_the_last_upgrade(t, older):
    one, two, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    queues = [f"{node}-{number}" for node in group for number in range(3)]
    for at, node in enumerate(group):
        fill(t, node, *queues[3 * at:3 * at + 3])
    equal(one.api("GET", "cluster")["unreplicated_queues"], len(queues), "queues with one replica beside an older node")
    upgrade(t, group, three)
    wait_replicated(two, *queues)
    wait_whole(group)
    three.wipe()
    for queue in queues:
        equal(bodies(got(open_channel(t, two), queue)), SENT, queue)
