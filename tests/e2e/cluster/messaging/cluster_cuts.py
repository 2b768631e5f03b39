"""Clients notice nothing of a link that is cut for less than `down_after`, or of a remote queue's actor that is killed."""
import collections
import copy
import time

from behaviours_stage import open_channel
from cluster_harness import cluster
from fire import operator, queue_path
from flow import body_of, declare, flow, go_on, judge
from harness import equal, poll, require

DOWN_AFTER = 3.0
# Each is a kind of relays.py, whether it is one way, and whether the nodes have to find it by its silence, which takes longer.
BRIEF = [("reset", False, False), ("mid-frame", True, False), ("swallow", False, False), ("swallow", True, False)]
SILENT = [("swallow", False, True), ("swallow", True, True), ("stall", False, True), ("stall", True, True)]


def cut_and_mend(t, group, kind, one_way, is_silent):
    relays = group.relays
    hits, connections = relays.hits, relays.connections
    relays.cut(*t.random.sample(group.nodes, 2), kind, one_way)
    poll("the cut meets traffic", lambda: relays.hits > hits, interval=0.001)
    if kind == "stall":  # The bytes of the old connections arrive when there are new ones.
        connections = relays.connections
        poll("the nodes give the connection up", lambda: relays.connections > connections, interval=0.002)
    time.sleep(t.random.choice((0, 0, t.random.uniform(0, 0.03))))
    relays.mend(reset=not is_silent)
    poll("the nodes connect again", lambda: relays.connections > connections, interval=0.002)


def test_a_link_is_cut_and_mended_under_load(t):
    mq1, mq2 = group = cluster(t, 2, ["--threads-links", "2"], down_after=DOWN_AFTER, relayed=True)
    flows = [flow(t, mq1, declare("classic", mq2, mq1)), flow(t, mq2, declare("quorum", mq1, mq2, **{"x-queue-type": "quorum"}))]
    cuts = [SILENT[n // 10 % 4] if n % 10 == 0 else BRIEF[(n - n // 10) % 4] for n in range(t.rounds(0))] or SILENT + 2 * BRIEF
    count = len(cuts)
    t.random.shuffle(cuts)
    go_on(*flows)
    slowest = 0.0
    for number, cut in enumerate(cuts):
        since = time.monotonic()
        cut_and_mend(t, group, *cut)
        go_on(*flows)
        took = time.monotonic() - since
        slowest = max(slowest, took)
        require(not any(each.book.refused or each.book.cancels for each in flows), f"clients noticed cut {number}, {cut}, of {took:.2f} s")
    kinds = collections.Counter(kind + " one way" * one_way + " silent" * is_silent for kind, one_way, is_silent in cuts)
    t.note(f"{count} cuts ({', '.join(f'{n} {kind}' for kind, n in sorted(kinds.items()))}); the longest pause {slowest:.2f} s")
    judge(t, *flows)


def test_the_actor_of_a_remote_queue_is_killed_under_load(t):
    mq1, mq2 = cluster(t, 2)
    busy, boss = flow(t, mq1, declare("work", mq2, mq1)), operator(mq2)
    for _ in range(t.rounds(10)):
        for path in (queue_path("work"), t.random.choice(("/journal", "/vhosts/%2F/queues", "/vhosts/%2F/topology"))):
            go_on(busy)
            boss.kill_and_wait(path)
    judge(t, busy)


def test_the_ledger_sees_a_message_that_is_taken_away_or_sent_again(t):
    mq1, mq2 = cluster(t, 2)
    busy, meddler = flow(t, mq1, declare("work", mq2, mq1)), open_channel(t, mq2)
    go_on(busy)
    meddler.call("basic.qos", prefetch_count=1)
    tag = meddler.consume("work")
    taken = meddler.wait("basic.deliver")
    meddler.call("basic.cancel", consumer_tag=tag)
    meddler.send("basic.ack", delivery_tag=taken.delivery_tag)
    meddler.publish("", "work", body_of(1))
    meddler.count("work")
    go_on(busy)
    equal(busy.finish().problems(), {"lost": [int.from_bytes(taken.body[:8], "big")], "doubled": [1]})


def test_the_ledger_sees_each_rule_broken(t):
    node = t.node()
    open_channel(t, node).queue("work", durable=True)
    busy = flow(t, node, "work")
    go_on(busy)
    sound = busy.finish()
    equal(sound.problems(), {})
    always = {"lost": lambda book: book.delivered.pop(3), "doubled": lambda book: book.on_delivery(body_of(2), False),
              "out of order": lambda book: book.delivered.insert(0, book.delivered.pop(1)),
              "corrupt": lambda book: book.on_delivery(body_of(book.delivered.pop()[0]) + b"!", False),
              "unanswered": lambda book: book.enter(None, book.published + 1), "answered twice": lambda book: book.on_answer(1, True),
              "answered but never published": lambda book: book.answer(None, 0, True),
              "left in the queue": lambda book: setattr(book, "left", 1)}
    unless_down = {"refused": lambda book: book.refused.append(book.confirmed.pop()),
                   "cancelled": lambda book: setattr(book, "cancels", 1),
                   "marked": lambda book: book.on_delivery(body_of(book.delivered.pop()[0]), True)}
    for rule, spoil in (always | unless_down).items():
        spoilt = copy.deepcopy(sound)
        spoil(spoilt)
        equal(list(spoilt.problems()), [rule])
        equal(list(spoilt.problems(outage=True)), [rule] if rule in always else [], "in an outage")
