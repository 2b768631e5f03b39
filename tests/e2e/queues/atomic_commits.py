"""A transaction takes effect whole or not at all: docs/broker/transactions.md. cluster_transactions.py has the cases of several nodes."""
import os

from behaviours_stage import open_channel, wait_for
from disk import metric, mount, take_all_space
from harness import equal, poll, require
from transacted_clients import COMMITTED, PROTOCOLS, REFUSED, UNKNOWN, begin_move, move
from transfers import AMOUNT, content, declare, transfers, violations


def refuse_five_commits_in_each_protocol(t, nodes):
    node = nodes[0]
    sources = [declare(nodes, queue) for queue in ("quorum-0-in", "classic-1-in")]
    targets = [declare(nodes, queue) for queue in ("quorum-1-out", "classic-0-out", "stream-2-out")]
    full, watcher = declare(nodes, "full-2-out"), open_channel(t, node)
    for protocol in PROTOCOLS:
        for queue, body in zip(sources, (b"a", b"b")):
            declare(nodes, queue, body)
        for _ in range(5):
            equal(move(protocol(node), sources, [*targets, full]), REFUSED, protocol.__name__)
            for queue in sources:
                wait_for(watcher, queue, 1, 0)
        equal(move(protocol(node), sources, targets), COMMITTED, protocol.__name__)
        for queue in sources:
            wait_for(watcher, queue, 0, 0)
    equal([content(node, queue) for queue in sources + targets], [[]] * 2 + [[b"ab"] * len(PROTOCOLS)] * 3)


def test_a_refused_commit_leaves_nothing(t):
    refuse_five_commits_in_each_protocol(t, [t.node(options=["--password-hash", "sha256"])])


def test_money_keeps_its_sum_through_kills_and_orderly_restarts(t):
    node = t.node(options=["--password-hash", "sha256"])
    load = transfers(t, [node]).start()
    for number in range(t.rounds(20, short=6)):
        if number % 2:
            node.kill()
        else:
            equal(node.terminate(60)[0], 0, "the exit code")
        node.start()
        load.await_commits(20)
    load.stop()
    load.audit(node)
    equal(node.terminate(60)[0], 0, "the exit code")
    verified = t.posthorn("verify", node.data_dir)
    equal(verified.returncode, 0, verified.stdout + verified.stderr)


def test_the_audit_finds_each_part_of_a_transfer(_t):
    before, after = [["a", 0, AMOUNT], ["b", 0, AMOUNT]], [["a", 1, AMOUNT - 5], ["b", 1, AMOUNT + 5]]
    for purses, count, outcome, broken in (
            (before, 0, UNKNOWN, []), (after, 1, UNKNOWN, []), (after, 1, COMMITTED, []),
            (before, 0, COMMITTED, ["a committed transfer happens once"]), (after, 1, REFUSED, ["a failed transfer leaves nothing"]),
            (before, 1, UNKNOWN, ["each version is spent once"]), (after, 0, UNKNOWN, ["each version is spent once"]),
            (after, 2, UNKNOWN, ["each version is spent once"]), (after[:1], 1, UNKNOWN, ["the sum is kept", "each purse exists once"]),
            (after + before[:1], 1, UNKNOWN, ["the sum is kept", "each purse exists once", "each version is spent once"])):
        equal(list(violations("ab", purses, [[7, before]] * count, {7: outcome})), broken)


def test_persistent_and_transient_messages_keep_their_order(t):
    node = t.node()
    queues = [declare([node], queue) for queue in ("classic-0-q", "quorum-0-q", "stream-0-q")]
    channel, sent = open_channel(t, node), [b"%d" % number for number in range(12)]
    for number, body in enumerate(sent):
        if number == 3:
            channel.call("tx.select")
        for queue in queues:
            channel.publish("", queue, body, delivery_mode=1 + number % 2)
        if number in (7, 8, 11):
            channel.send("tx.commit")
    for _ in range(3):
        channel.wait("tx.commit-ok")
    equal([content(node, queue) for queue in queues], [sent] * 3)


def test_a_waiting_consumer_gets_messages_that_expire_at_once(t):
    channel = open_channel(t, t.node())
    channel.queue("q", durable=True, arguments={"x-message-ttl": 0, "x-max-priority": 5})
    channel.consume("q")
    channel.call("tx.select")
    for _ in range(10):
        for priority in range(3):
            channel.publish("", "q", b"%d" % priority, delivery_mode=2, priority=priority)
        channel.call("tx.commit")
        equal([channel.wait("basic.deliver").body for _ in range(3)], [b"0", b"1", b"2"])


def test_a_limit_counts_all_messages_of_a_commit(t):
    node = t.node()
    channel = open_channel(t, node)
    channel.queue("three", durable=True, arguments={"x-max-length": 3, "x-overflow": "reject-publish"})
    equal(move(PROTOCOLS[0](node), [], ["three"] * 4), REFUSED)
    sessions = [begin_move(protocol(node), [], ["three"] * 2) for protocol in PROTOCOLS]
    equal(sorted(each.outcome() for each in sessions), [COMMITTED, REFUSED, REFUSED])
    equal(channel.count("three"), (2, 0))


def test_a_move_costs_one_commit_of_the_store(t):
    node, count = t.node(), 30
    source, target = declare([node], "classic-0-in", *[b"x"] * count), declare([node], "classic-0-out")
    session, costs = PROTOCOLS[0](node), []
    for _ in range(count):
        before = metric(node, "posthorn_store_commits_total")
        equal(begin_move(session, [source], [target]).outcome(), COMMITTED)
        costs.append(metric(node, "posthorn_store_commits_total") - before)
    # The node also commits for reasons of its own.
    require(costs.count(1) > count / 2, f"commits for each move: {costs}")


def test_an_expired_transaction_frees_its_memory_and_counts_as_aborted(t):
    node = t.node(options=["--transactions-timeout", "1ms"])
    watcher = open_channel(t, node)
    source, target = declare([node], "classic-0-in", b"x"), declare([node], "classic-0-out")
    for protocol in PROTOCOLS:
        session = protocol(node)
        session.begin()
        session.publish(target, b"early")
        session.take(source)
        poll("the memory is free", lambda: metric(node, "posthorn_transactions_bytes") == 0)
        session.publish(target, b"late")
        session.send_commit()
        equal(session.outcome(), REFUSED, protocol.__name__)
        session.close()
        wait_for(watcher, source, 1, 0)
    equal((watcher.count(target)[0], metric(node, 'posthorn_transactions_total{outcome="aborted"}')), (0, len(PROTOCOLS)))


def test_on_a_full_disk_a_move_waits_whole_and_acks_commit(t):
    node = t.node(options=["--store-disk-free-min", "0"], start=False)
    mount(t, node, "tmpfs", 96)
    node.start()
    source, target, ballast = declare([node], "classic-0-in", b"x"), declare([node], "classic-0-out"), os.path.join(node.data_dir, "ballast")
    for is_killed in (True, False):
        others = [declare([node], f"classic-0-{protocol.__name__}", b"y") for protocol in PROTOCOLS]
        mover = PROTOCOLS[0](node)
        mover.publish(target, os.urandom(12 << 20))
        mover.take(source)
        take_all_space(ballast)
        mover.send_commit()
        poll("the commit finds no space", lambda: metric(node, "posthorn_disk_alarm"), 60)
        for protocol, queue in zip(PROTOCOLS, others):
            equal(move(protocol(node), [queue], []), COMMITTED, protocol.__name__)
        if is_killed:
            node.kill()
        os.unlink(ballast)
        if is_killed:
            node.start()
        else:
            equal(mover.outcome(), COMMITTED)
        watcher = open_channel(t, node)
        equal([watcher.count(queue)[0] for queue in (source, target, *others)], [int(is_killed), int(not is_killed), 0, 0, 0])
