"""Replicated durable actors, by the program tests/ledger_node: a turn takes effect once, whichever node is killed."""
import copy
import json
import re
import time

from behaviours_stage import open_channel
from cluster_harness import cluster
from harness import equal, poll, require
from replicas import wait_whole
from turn_ledger import QUEUE, WITHIN, declare_turns, ledger_node, load, tell, total_in


def ledger_nodes(t, count=3, brokers=0):
    """Makes so many nodes with the kinds, and behind them so many posthornd. They are not started."""
    group = cluster(t, count + brokers, start=False)
    for each in group[:count]:
        each.binary = ledger_node(t)
    return group


def runner_of(group, kind):
    """Waits until a node whose program has the kind leads its group, and returns that node."""
    running = {each.name: each for each in group if each.is_running()}

    def named():
        names = [each["node"] for each in next(iter(running.values())).api("GET", "actors/kinds") if each["name"] == kind]
        return len(names) == 1 and running.get(names[0])
    return poll(f"a node runs the kind {kind}", named, WITHIN)


def audit(t, busy, node=None):
    equal(busy.finish(node), {}, "the ledger")
    t.note(f"{len(busy.book.confirmed)} numbers confirmed, {len(busy.book.refused)} refused, {len(busy.book.lines)} lines")


def kill_runners(t, group, kinds):
    busy, longest = load(t, group), 0.0
    for turn in range(t.rounds(3)):
        wait_whole(group)
        busy.go_on(group, 40)
        victim = runner_of(group, kinds[turn % len(kinds)])
        others = [each for each in group if each is not victim]
        before, since = [busy.connections[each] for each in others], time.monotonic()
        victim.kill()
        busy.go_on(others, 0)
        longest = max(longest, time.monotonic() - since)
        busy.go_on(others, 40)
        equal([busy.connections[each] for each in others], before, "the connections to the other nodes")
        victim.start()
    audit(t, busy)
    equal(busy.book.refused, set(), "refused numbers")
    t.note(f"the longest pause {longest:.2f} s")


def test_the_leader_is_killed_under_load(t):
    """`--rounds 100` is the long form, also of the other tests that kill in rounds."""
    group = ledger_nodes(t)
    group.start()
    kill_runners(t, group, ["first"])


def test_a_broker_without_the_kinds_passes_the_lead_on(t):
    group = ledger_nodes(t, 2, brokers=1)
    group.start()
    kill_runners(t, group, ["first"])


def test_programs_get_votes_although_they_keep_no_queues_and_make_an_even_number(t):
    mq1, mq2, mq3, _ = group = ledger_nodes(t, 2, brokers=2)
    for each in (mq1, mq2):
        each.options += ["--cluster-keeps-queues", "false"]
    group.start()
    wait_whole(group)
    client = lease_client(t, mq3)
    equal(client.acquire("lease/a", "a", 3_600_000), ("a", 1))
    runner_of(group, "lease").kill()
    equal(client.acquire("lease/a", "b", 1000), ("a", 1))


def test_turns_send_from_one_group_to_another(t):
    group = ledger_nodes(t)
    for each, kind in zip(group, ("first", "second", "none")):
        each.environment = {"LEDGER_KIND": kind}
    group.start()
    equal([runner_of(group, kind) for kind in ("first", "second")], group[:2])
    group.stop()
    for each in group:
        each.environment = {}
    group.start()
    kill_runners(t, group, ["first", "second"])


def test_each_node_is_wiped_in_turn(t):
    group = ledger_nodes(t)
    group.start()
    busy = load(t, group)
    for each in group:
        wait_whole(group)
        busy.go_on(group, 40)
        each.wipe()
        each.start()
    wait_whole(group)
    busy.go_on(group)
    audit(t, busy)


def confirming(t, node):
    channel = open_channel(t, node)
    channel.call("confirm.select")
    return channel


def lines_of(channel, count):
    return [json.loads(each.body) for each in channel.deliveries(count, WITHIN)]


def test_reminders_histories_and_bindings_follow_the_leader(t):
    group = ledger_nodes(t)
    group.start()
    declare_turns(group[0])
    wait_whole(group)
    victim = runner_of(group, "first")
    others = [each for each in group if each is not victim]
    channel = confirming(t, others[0])
    channel.consume(QUEUE, no_ack=True)
    channel.bind("first/a", "amq.direct", "numbers")
    tell(channel, "first/a", "Later", {"number": 1000, "milliseconds": 3_600_000})
    for number in range(1, 20):
        tell(channel, "first/a", "Add", {"number": number})
    lines_of(channel, 19)
    tell(channel, "first/a", "Later", {"number": 21, "milliseconds": 1500})
    tell(channel, "first/a", "Add", {"number": 20})
    lines_of(channel, 1)
    victim.kill()
    equal(total_in(lines_of(channel, 1)[0]["second"]), (21, 231), "the state after the reminder")
    channel.publish("amq.direct", "numbers", '{"number": 22}', type="Add", content_type="application/json")
    equal(total_in(lines_of(channel, 1)[0]["second"]), (22, 253), "the state after a message by the binding")
    # The new leader must not give a new actor the mailbox of an old one.
    tell(channel, "first/b", "Add", {"number": 5})
    equal(total_in(lines_of(channel, 1)[0]["second"]), (1, 5))
    channel.confirm()
    for each in others:
        equal([one["name"] for one in each.api("GET", "actors/inside?name=first/a")["reminders"]], ["1000"])
        inside = each.api("GET", "actors/inside?name=second/a")
        equal(total_in(inside["state"]), (22, 253))
        equal([one["number"] for one in inside["events"]][:10], list(range(22, 12, -1)))
        equal([one["name"] for one in each.api("GET", "actors/durable?prefix=first/")["actors"]], ["first/a", "first/b"])


class lease_client:
    """Asks the actors of posthorn/lease.hpp through a node."""

    def __init__(self, t, node):
        self.channel = open_channel(t, node)
        self.answers = self.channel.queue(exclusive=True).queue
        self.channel.consume(self.answers, no_ack=True)

    def acquire(self, name, holder, milliseconds):
        tell(self.channel, name, "Acquire", {"holder": holder, "milliseconds": milliseconds}, reply_to=self.answers)
        held = lines_of(self.channel, 1)[0]
        return held["holder"], int(held["fence"])

    def wait_free(self, *names):
        def are_free():
            for name in names:
                tell(self.channel, name, "Show", {}, reply_to=self.answers)
            return not any(each.get("holder") for each in lines_of(self.channel, len(names)))
        poll("the leases end", are_free, 20, 0.1)


def test_leases_are_held_and_end_under_the_next_leader(t):
    group = ledger_nodes(t)
    group.start()
    wait_whole(group)
    victim = runner_of(group, "lease")
    client = lease_client(t, next(each for each in group if each is not victim))
    equal(client.acquire("lease/long", "a", 3_600_000), ("a", 1))
    equal(client.acquire("lease/short", "a", 1000), ("a", 1))
    victim.kill()
    equal(client.acquire("lease/long", "b", 1000), ("a", 1))
    client.wait_free("lease/short")
    equal(client.acquire("lease/short", "b", 1000), ("b", 2))


def test_a_reminder_that_is_set_anew_as_it_comes_due_stays(t):
    group = ledger_nodes(t, 1)
    group.start()
    alone = t.node("alone", start=False)
    alone.binary = ledger_node(t)
    alone.start()
    for node in (group[0], alone):
        client, names = lease_client(t, node), [f"lease/{number}" for number in range(60)]
        for number, name in enumerate(names):
            client.acquire(name, "a", number // 2)
            tell(client.channel, name, "Acquire", {"holder": "a", "milliseconds": 100})
        client.wait_free(*names)


def test_reminders_that_nobody_can_send_hold_up_no_others(t):
    mq1, mq2, mq3 = group = ledger_nodes(t)
    for each, kind in zip(group, ("first", "lease", "second")):
        each.environment = {"LEDGER_KIND": kind}
    group.start()
    declare_turns(mq3)
    wait_whole(group)
    channel, client = confirming(t, mq3), lease_client(t, mq2)
    channel.consume(QUEUE, no_ack=True)
    for number in range(1, 301):
        tell(channel, "first/a", "Later", {"number": number, "milliseconds": 1500})
    tell(channel, "first/a", "Add", {"number": 0})
    lines = lines_of(channel, 1)
    mq1.kill()
    client.acquire("lease/a", "a", 2500)
    client.wait_free("lease/a")

    def busy_time():
        return mq2.api("GET", "actors/show?path=/actors/reminders")["processing_us"]
    poll("the actor of the reminders rests", lambda: len({busy_time() for _ in range(50)}) == 1, WITHIN)
    mq1.start()
    equal(sorted(each["number"] for each in lines + lines_of(channel, 300)), list(range(301)))


def test_a_full_mailbox_fails_a_turn_and_the_problem_moves_with_the_lead(t):
    group = ledger_nodes(t)
    for each in group:
        each.environment = {"LEDGER_KIND": "narrow"}
    group.start()
    wait_whole(group)
    before = runner_of(group, "narrow")
    after = next(each for each in group if each is not before)
    channel = confirming(t, after)

    def is_refused():
        tell(channel, "narrow/full", "Add", {})
        return channel.wait("basic.ack", "basic.nack").name == "basic.nack"
    poll("the mailbox is full", is_refused, WITHIN)
    tell(channel, "narrow/sender", "Show", {})
    poll("the turn fails", lambda: "the mailbox of 'narrow/full' is full" in before.log(), WITHIN)

    def has_problem(node):
        return re.search(r'^posthorn_problems{.*"failing".*} [1-9]', node.http_get("/metrics")[1], re.MULTILINE)
    require(has_problem(before), "the leader lists no problem")
    after.api("POST", "cluster/transfer", {"group": after.api("GET", "cluster")["groups"][0]["id"], "to": after.name}, 204)
    poll("only the new leader has the problem", lambda: has_problem(after) and not has_problem(before), WITHIN)


def test_the_actors_of_a_node_that_was_alone_are_replicated(t):
    mq1, mq2, _ = group = ledger_nodes(t)
    mq1.is_clustered = False
    mq1.start()
    busy = load(t, group, rate=200)
    busy.go_on([mq1], 100)
    mq1.kill()
    mq1.is_clustered = True
    group.start()
    wait_whole(group)
    busy.go_on(group)
    mq1.wipe()
    busy.go_on(group[1:], 40)
    audit(t, busy, mq2)


def test_the_ledger_sees_turns_that_are_lost_doubled_or_half_done(t):
    node = ledger_nodes(t, 1)[0]
    node.start()
    busy, meddler = load(t, [node], rate=200), confirming(t, node)
    busy.go_on(count=40)
    tell(meddler, f"first/{busy.book.publish_of(3).actor}", "Add", {"number": 3})
    meddler.confirm()
    equal(busy.finish(), {"a turn took effect twice": [3]})

    def sees(rule, spoil):
        book = copy.deepcopy(busy.book)
        spoil(book.lines)
        require(rule in book.problems(), f"{rule!r} is not among {book.problems()}")
    sees("a turn was lost", list.pop)
    sees("turns out of order", list.reverse)
    sees("a turn without a message", lambda lines: lines[0].update(number=10**6))
    for kind in ("first", "second"):
        sees(f"the state of {kind} does not follow from its turns", lambda lines, kind=kind: lines[-1][kind].update(count=0))
