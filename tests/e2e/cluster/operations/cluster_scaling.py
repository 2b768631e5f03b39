"""Clusters grow, shrink, restart and are upgraded as docs/operating/cluster.md says, under the load and the ledger of crowd.py."""
import collections
import contextlib
import hashlib
import time

from behaviours_stage import confirming
from cluster_care import READY, SOON, command, formed, groups_at, holders, leads_at, wait_for, wait_spread
from crowd import crowd, declare_all
from harness import equal, poll, require
from promises import outage
from replicas import QUORUM, WITHIN, lead_from, wait_whole


class some(list):
    """These nodes of a cluster have the clients."""

    @property
    def nodes(self):
        return self


def leads_may_move(load):
    """A delivery that is on its way during a hand-over may go to another consumer, marked and behind later ones. No client is excused an error."""
    load.outages.append(outage((), 0, time.monotonic()))
    return load


@contextlib.contextmanager
def away(load, node, end):
    """`end` ends the node. Only within this may the clients of that node be interrupted, and nobody else ever."""
    since = time.monotonic()
    load.go_on()
    it = outage((node.name,), since - 0.2, time.monotonic(), is_fatal=True)
    load.outages.append(it)
    end()
    it.in_force = time.monotonic()
    yield
    it.mended = time.monotonic()
    load.go_on()
    it.over = time.monotonic()
    leads_may_move(load)


def note_load(t, load):
    seen = load.finish()
    t.note(", ".join(f"{count} {what}" for what, count in sorted(seen.items())) + "; none lost")
    return seen


def is_not_critical(node):
    return node.posthorn("check_if_node_is_quorum_critical").returncode == 0


def test_one_three_five_three(t):
    group = formed(t, 1, [*SOON, "--cluster-groups-per-node", "6"])
    mq1 = group[0]
    declare_all(group)
    load = leads_may_move(crowd(t, some([mq1])))

    def shape():
        """Says how many replicas the groups have, which nodes lead, and by how much their numbers of replicas differ."""
        groups = groups_at(mq1)
        counts = collections.Counter(name for each in groups for name in holders(each))
        return (sorted(len(each["replicas"]) for each in groups), sorted(map(str, {each["leader"] for each in groups})),
                max(counts.values()) - min(counts.values()) <= 1 and sorted(map(str, counts)))

    for _ in range(t.rounds(1)):
        for count in (3, 5):
            load.go_on()
            since = time.monotonic()
            while len([each for each in group if each.is_running()]) < count:
                group.add().listed = [mq1.address]
                group[-1].spawn()
            running = [each for each in group if each.is_running()]
            group.wait_formed(running, WITHIN)
            names = sorted(each.name for each in running)
            wait_for(f"{count} nodes share the work", shape, ([3] * 6 + [count], names, names))
            wait_spread(mq1)
            t.note(f"{count} nodes after {time.monotonic() - since:.1f} s, leading {dict(sorted(leads_at(mq1).items()))}")
        for node in running[1:3]:
            command(node, "drain")
            poll(f"{node} leaves", lambda node=node: node.posthorn("cluster", "leave").returncode == 0, WITHIN)
            node.stop()
            load.go_on()
        names = sorted(each.name for each in group if each.is_running())
        wait_for("3 nodes share the work", shape, ([3] * 7, names, names))
    equal(note_load(t, load)["interruptions"], 0)


def restart_in_turn(t, group, binary):
    wait_whole(group)
    load = leads_may_move(crowd(t, group))
    for node in group.nodes * t.rounds(1):
        load.go_on()
        # A release without `drain` hands its leads over when it stops.
        if node.binary == binary:
            command(node, "drain")
            require(node.name not in leads_at(node), f"{node} leads after its drain")
        poll(f"{node} may stop", lambda node=node: is_not_critical(node), WITHIN)
        with away(load, node, lambda node=node: equal(node.terminate(WITHIN)[0], 0, f"the exit code of {node}")):
            load.go_on([each for each in group if each is not node])
            node.binary = binary
            node.start(WITHIN)
            poll(f"{node} is ready", lambda node=node: node.http_get(READY)[0] == 200, WITHIN)
            wait_whole(group)
    wait_for("all lead again", lambda: sorted(map(str, leads_at(group[0]))), ["mq1", "mq2", "mq3"])
    t.note(f"{sum(each.log().count('leadership is transferred to') for each in group)} leads "
           f"of {len(groups_at(group[0]))} groups were spread")
    note_load(t, load)


def test_a_rolling_restart_or_upgrade(t, older=None):
    group = formed(t, options=SOON, start=False)
    if older:
        older.found(group)
    else:
        group.start()
    declare_all(group)
    restart_in_turn(t, group, t.suite.posthornd)


def digest_at(group, node, queue, count):
    """The leader reads its own replica, so this tells what that node has."""
    lead_from(group, queue, node)
    with node.connect() as connection:
        channel = connection.channel()
        equal(channel.count(queue), (count, 0), f"{queue} at {node}")
        channel.call("basic.qos", prefetch_count=count)
        channel.consume(queue)
        digest = hashlib.sha256(b"".join(each.body for each in channel.deliveries(count, WITHIN))).hexdigest()
    poll("all are back", lambda: node.api("GET", f"queues/%2F/{queue}")["messages_ready"] == count, WITHIN)
    return digest


def test_a_wiped_node_is_filled_again(t):
    mq1, mq2, mq3 = group = formed(t)
    declare_all(group)
    bodies = [t.random.randbytes(t.random.randrange(1, 8000)) for _ in range(1000 * t.rounds(1))]
    channel = mq1.connect().channel()
    channel.queue("backlog", durable=True, arguments=QUORUM)
    for body in bodies:
        confirming(channel).publish("", "backlog", body)
    channel.confirm(timeout=WITHIN)
    wait_whole(group)
    load = crowd(t, some([mq1, mq2]))
    with away(load, mq3, mq3.wipe):
        since = time.monotonic()
        mq3.start(WITHIN)
        wait_whole(group)
        t.note(f"whole again after {time.monotonic() - since:.1f} s, with {sum(map(len, bodies)) >> 10} KiB that waited")
    equal(note_load(t, load)["interruptions"], 0)
    equal([digest_at(group, node, "backlog", len(bodies)) for node in (mq3, mq2)], [hashlib.sha256(b"".join(bodies)).hexdigest()] * 2)
