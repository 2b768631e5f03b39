"""Three nodes with the same list form one cluster, however they are started."""
import shutil
import socket
import time

from behaviours_stage import bodies, got, publish
from cluster_harness import cluster, disagreement
from harness import equal, poll, require


def listens(node):
    require(not node.exited(), f"{node} ended with {node.process.returncode}")
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", node.cluster_port)) == 0


def status_of(node):
    done = node.posthorn("cluster", "status")
    equal(done.returncode, 0, f"cluster status at {node}: {done.stdout}{done.stderr}")
    return done.stdout


def check_one_cluster(group):
    """All tell the same, and a message goes from the second node through a queue of the first to the third."""
    view, told = group.wait_formed(group), []
    equal(len({each["number"] for each in view["nodes"]}), 3, "members with numbers of their own")

    def tell_the_same():
        told[:] = map(status_of, group)
        return len(set(told)) == 1
    try:
        poll("`cluster status` is the same on each", tell_the_same)
    except AssertionError as late:
        raise AssertionError("\n".join([str(late), *told])) from None
    require(all(each.name in told[0] and each.address in told[0] for each in group), told[0])
    with group[0].connect() as first, group[1].connect() as second, group[2].connect() as third:
        channels = [each.channel() for each in (first, second, third)]
        for each in channels:
            each.queue("shared", durable=True)
        publish(channels[1], "shared", b"one broker", delivery_mode=2)
        equal(bodies(got(channels[2], "shared")), [b"one broker"])
    return view


def discard(t, group):
    group.stop()
    t.nodes.clear()
    shutil.rmtree(group.directory)


def test_every_order_of_starting(t):
    """The short form has each node in each place once; --rounds 6 has all orders."""
    orders = [(0, 1, 2), (1, 2, 0), (2, 0, 1), (0, 2, 1), (1, 0, 2), (2, 1, 0)]
    for order in orders[:t.rounds(3)]:
        group = cluster(t, start=False, label="order-" + "".join(map(str, order)))
        for at in order:
            poll("the node listens", lambda node=group[at].spawn(): listens(node), 30)
        check_one_cluster(group)
        discard(t, group)


def test_random_delays(t):
    slowest, rounds = 0.0, t.rounds(2)
    for number in range(rounds):
        group = cluster(t, start=False, label=f"round-{number}")
        # Short delays make nodes race to found the cluster; long ones make the last join one that stands.
        for node in t.random.sample(group.nodes, 3):
            time.sleep(t.random.uniform(0, t.random.choice((0.002, 0.05, 0.3, 1.5))))
            node.spawn()
        since = time.monotonic()
        group.wait_formed(group)
        slowest = max(slowest, time.monotonic() - since)
        check_one_cluster(group)
        discard(t, group)
    t.note(f"{rounds} clusters; the slowest stood {slowest:.2f} s after its last node was started")


def test_one_waits_two_serve_and_the_third_joins(t):
    group = cluster(t, start=False)
    first, second, third = t.random.sample(group.nodes, 3)
    poll("the node listens", lambda node=first.spawn(): listens(node), 30)
    until = time.monotonic() + 2
    poll("two seconds are over", lambda: first.healthy() or time.monotonic() > until)
    require(not first.healthy(), "one node of three is ready by itself")
    second.spawn()
    founded = group.wait_formed([first, second])["id"]
    third.spawn()
    equal(check_one_cluster(group)["id"], founded, "the cluster's id")


def test_all_are_killed_and_come_back_as_the_same_cluster(t):
    group = cluster(t)
    before = group.wait_formed()
    group.stop()
    group.start()
    after = check_one_cluster(group)
    equal(after["id"], before["id"], "the cluster's id")
    equal([(each["name"], each["number"]) for each in after["nodes"]], [(each["name"], each["number"]) for each in before["nodes"]])


def test_nodes_that_are_killed_while_they_form_still_form_one(t):
    for number in range(t.rounds(3)):
        group = cluster(t, start=False, label=f"round-{number}")
        for node in group:
            node.spawn()
        for node in t.random.choices(group.nodes, k=4):
            time.sleep(t.random.uniform(0, 0.2))
            require(not node.exited(), f"{node} ended with {node.process.returncode}")
            node.kill()
            node.spawn()
        check_one_cluster(group)
        discard(t, group)


def test_the_checker_tells_two_clusters_from_one(t):
    views = [cluster(t, 1, label=label).wait_formed() for label in ("one", "other")]
    equal(disagreement(["mq1"], views[:1]), "")
    require("differ" in disagreement(["mq1"], views), "two clusters pass for one")
    require(disagreement(["mq1", "mq2"], views[:1]), "a node that is missing is not missed")
