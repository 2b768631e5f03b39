"""Rounds of failures on three machines under load. tests/README.md says how to run them for a night."""
import collections
import contextlib
import functools
import os
import shutil
import sys
import tempfile
import time

import replicas
import turn_ledger
from crowd import QUEUES, crowd, declare_all
from harness import equal, poll, require, skip
from machines import apart, site
from promises import outage

KINDS = ("kill", "kill_all", "restart", "wiped_disk", "freeze", "minority", "majority", "one_way", "bridge", "full_disk", "hand_over")
ELECTION, DOWN_AFTER = 1.6, 3.0
ACKNOWLEDGED_WITHIN = 0.2  # An acknowledgement has so long, and the time of a message through every queue, to get through.
ROUNDS_OF_A_CLUSTER = 200  # Its ledger and its disks are in memory, so a longer run begins anew.
FREE_MEGABYTES = 96  # Each round begins with so much. A store takes a share of it beforehand, which a full disk has to use up.


def pour(channel):
    """Uses up the room that store and log have taken beforehand, until publishers wait. Returns how many messages each queue got."""
    poured = collections.Counter()

    def is_blocked():
        return any(each.name == "connection.blocked" for each in channel.owner.inbox[0])

    while not is_blocked():
        queue = "local-bulk" if channel.published % 4 else "bulk"
        channel.publish("", queue, bytes(256 << 10), delivery_mode=2)
        poured[queue] += 1
        while len(channel.owner.inbox[channel.id]) < channel.published and not is_blocked():
            channel.owner.pump(replicas.WITHIN)
    return poured


class trial:
    """Each kind of failure is a method, which gets the victim and the two others, and mends what it has done."""

    def __init__(self, t, **arguments):
        self.random = t.random
        self.group = site(t, FREE_MEGABYTES, down_after=DOWN_AFTER, options=["--store-disk-free-min", "0"], one_replica="^local-", **arguments)
        declare_all(self.group)
        replicas.wait_whole(self.group)
        self.load = crowd(t, self.group)
        self.load.go_on()
        self.calm_since, self.length = 0, "ordinary"

    @contextlib.contextmanager
    def _failing(self, nodes, longest=DOWN_AFTER + 0.5, **marks):
        """The body brings the failure about. It then lasts until the others go on and a minority refuses, or shorter, or longer."""
        it = outage(tuple(each.name for each in nodes), self.calm_since, time.monotonic(), **marks)
        self.load.outages.append(it)
        yield
        it.in_force = time.monotonic()
        others = [each for each in self.group if each not in nodes]
        if self.length == "short":
            time.sleep(self.random.uniform(0, 0.3 if it.is_fatal else ELECTION))
        else:
            if others:
                self.load.go_on(others)
            if it.is_minority:
                self.load.wait_refused(nodes, it.in_force)
            least = longest if self.length == "long" else 0 if it.is_fatal else ELECTION
            time.sleep(max(0, it.in_force + least - time.monotonic()))
        if self.group.deaf:
            poll("the cut drops packets", self.group.dropped)
        it.mended = time.monotonic()
        self.group.mend()
        for each in nodes if it.is_fatal else ():
            each.spawn()

    def kill(self, victim, *_):
        with self._failing([victim], is_fatal=True):
            victim.kill()

    def kill_all(self, *nodes):
        with self._failing(nodes, is_fatal=True):
            for each in nodes:
                each.kill()

    def restart(self, victim, *_):
        with self._failing([victim], is_fatal=True):
            equal(victim.terminate(replicas.WITHIN)[0], 0, f"the exit code of {victim}")

    def wiped_disk(self, victim, *_):
        with self._failing([victim], is_fatal=True):
            victim.wipe()

    def freeze(self, victim, *_):
        with self._failing([victim]):
            victim.freeze()
        victim.thaw()

    def minority(self, victim, *_):
        with self._failing([victim], is_minority=True):
            self.group.isolate(victim)

    def majority(self, victim, second, third):
        """Two nodes are cut off, so that no majority is left."""
        with self._failing([victim, second, third], is_minority=True):
            self.group.isolate(victim, second)

    def one_way(self, victim, *others):
        direction = self.random.choice((1, -1))
        with self._failing([victim], is_minority=True):
            self.group.cut([(victim, each)[::direction] for each in others])

    def bridge(self, victim, second, _):
        """Both reach only the third. Each counts as cut off for the queues that the other leads."""
        with self._failing([victim, second], longest=10):  # A node that hears a majority is patient.
            self.group.cut([(victim, second), (second, victim)])

    def full_disk(self, victim, *_):
        """Publishers may have to wait, and no client may notice anything else."""
        with victim.connect() as connection:
            channel = connection.channel()
            channel.queue("local-bulk", durable=True)
            channel.queue("bulk", durable=True, arguments=replicas.QUORUM)
            channel.call("confirm.select")
            victim.fill_disk()
            poured = pour(channel)
            time.sleep(self.random.uniform(0, DOWN_AFTER if self.length == "long" else 0.5))
            victim.free_disk()
            channel.confirm(timeout=replicas.WITHIN)
            equal({queue: channel.call("queue.delete", queue=queue).message_count for queue in poured}, poured, "large messages")

    def hand_over(self, *_):
        """This also spreads the leads again, which other rounds drive together."""
        for queue in QUEUES:
            replicas.lead_from(self.group, queue, self.random.choice(self.group.nodes))

    def round(self, kind, length):
        nodes, queue = self.random.sample(self.group.nodes, 3), self.random.choice(list(QUEUES))
        if self.random.random() < 0.7 or length == "first":
            leader = replicas.leader_of(self.group, queue)
            nodes.sort(key=lambda each: each is not leader)
        self.length, self.calm_since = length, time.monotonic() - ACKNOWLEDGED_WITHIN
        self.load.go_on()
        for each in self.load.outages:
            each.over = min(each.over, time.monotonic())
        for each in nodes:
            each.leave_free(FREE_MEGABYTES)
            with open(each.log_path, "a", encoding="utf-8") as log:
                log.write(f"=== {time.monotonic():.3f}: {kind} ({length}) of {nodes}\n")
        getattr(self, kind)(*nodes)
        replicas.wait_whole(self.group)
        self.load.go_on()


def plan(chance, kinds, count):
    """Gives kind and length of each round. The kinds take turns in a random order, and each begins with a leader as its victim."""
    order = [kind for _ in range(0, count, len(kinds)) for kind in chance.sample(kinds, len(kinds))]
    return [(kind, "first" if at < len(kinds) else chance.choices(("short", "ordinary", "long"), (3, 6, 1))[0])
            for at, kind in enumerate(order[:count])]


def run_rounds(t, first, rounds):
    t.random.seed(f"{t.suite.seed}/{first}")
    it = trial(t, label=f"from-{first}", binary=turn_ledger.ledger_node(t))
    turns = turn_ledger.load(t, it.group, rate=20)
    turns.go_on(it.group)
    replicas.wait_whole(it.group)
    for number, (kind, length) in enumerate(rounds, first + 1):
        since = time.monotonic()
        try:
            it.round(kind, length)
            turns.go_on(it.group, count=1)
        except Exception as error:
            raise AssertionError(f"round {number}, {kind} ({length}): {error}").with_traceback(error.__traceback__) from None
        if t.suite.options.rounds:
            print(f"      round {number}, {kind} ({length}): {time.monotonic() - since:.1f} s", file=sys.stderr, flush=True)
    seen = it.load.finish()
    equal(turns.finish(), {}, "the turns of durable actors")
    return seen + collections.Counter({"numbers through durable actors": len(turns.book.lines)})


def test_every_promise_holds_through_every_kind_of_failure(t):
    kinds = t.suite.options.failure or KINDS
    require(set(kinds) <= set(KINDS), f"--failure takes one of {', '.join(KINDS)}")
    rounds, seen = plan(t.random, kinds, t.rounds(len(kinds))), collections.Counter()
    for first in range(0, len(rounds), ROUNDS_OF_A_CLUSTER):
        try:
            seen += apart(t, functools.partial(run_rounds, t, first, rounds[first:first + ROUNDS_OF_A_CLUSTER]))
        except AssertionError:
            kept = tempfile.mkdtemp(prefix="posthorn-rounds-")
            t.note(f"the nodes' logs are kept in {shutil.copytree(t.directory, kept, dirs_exist_ok=True)}")
            raise
        shutil.rmtree(os.path.join(t.directory, f"from-{first}"))
    for counts in (collections.Counter(kind for kind, _ in rounds), seen):
        t.note(", ".join(f"{count} {what}" for what, count in sorted(counts.items())))


def test_a_leader_that_ignores_what_clients_hold_is_found_out(t):
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")

    def work():
        it = trial(t, binary=t.suite.options.faulty_node, environment={"POSTHORN_FAULT": "no_claims"})
        for node in it.group:
            replicas.lead_from(it.group, "shared", node)
            it.load.go_on()

    try:
        apart(t, work)
    except AssertionError as found:
        require(": taken from its holder: " in str(found) or ": came back: " in str(found), str(found))
        return
    raise AssertionError("the ledger has found nothing")
