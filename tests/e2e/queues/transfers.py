"""Money moves between queues in transactions, over three protocols, and an audit finds each transfer whole or not at all.

A *purse* is a message with a name, a version and an amount. A transfer takes a purse from each of two queues, and moves money
between them. It publishes their next versions to the opposite queues, and a receipt to a third.
"""
import collections
import concurrent.futures
import contextlib
import itertools
import json
import random
import threading

from behaviours_stage import publish
from harness import equal, poll
from management import management_api
from transacted_clients import COMMITTED, INTERRUPTIONS, PROTOCOLS, REFUSED, UNKNOWN, WITHIN

# The queues that are declared through one node then share a group.
OPTIONS = ("--password-hash", "sha256", "--cluster-groups-per-node", "1")
ARGUMENTS = {"quorum": {"x-queue-type": "quorum", "x-delivery-limit": 10_000}, "stream": {"x-queue-type": "stream"}, "classic": {},
             "full": {"x-max-length": 0, "x-overflow": "reject-publish"}}
# A route is two queues of purses and one of receipts. A name is TYPE-NODE-LABEL.
REPLICATED = (("quorum-0-a", "quorum-0-b", "quorum-0-receipts"), ("quorum-0-a", "quorum-1-a", "quorum-2-receipts"),
              ("quorum-1-a", "quorum-2-a", "stream-0-receipts"))
ROUTES = (*REPLICATED, ("classic-1-a", "quorum-2-a", "quorum-0-receipts"), ("classic-1-a", "classic-2-a", "classic-0-receipts"))
PURSES_PER_QUEUE, AMOUNT, ROLLED_BACK = 20, 1000, "rolled back"


def declare(nodes, queue, *bodies):
    """Declares a queue of the type and through the node that its name says, and fills it."""
    kind, index, _ = queue.split("-")
    with nodes[int(index) % len(nodes)].connect() as connection:
        channel = connection.channel()
        channel.queue(queue, durable=True, arguments=ARGUMENTS[kind], timeout=WITHIN)
        publish(channel, queue, *bodies, delivery_mode=2)
    return queue


def content(node, queue):
    """Returns the bodies of all ready messages. It empties a queue, but not a stream."""
    end, found, is_stream = b"end %d" % random.getrandbits(64), [], queue.startswith("stream")
    with node.connect() as connection:
        channel = connection.channel()
        publish(channel, queue, end, delivery_mode=2)
        channel.call("basic.qos", prefetch_count=1000)
        channel.consume(queue, arguments={"x-stream-offset": "first"} if is_stream else {})
        while found[-1:] != [end]:
            got = channel.wait("basic.deliver", timeout=WITHIN)
            channel.send("basic.ack", delivery_tag=got.delivery_tag)
            found.append(got.body)
    return [body for body in found if not body.startswith(b"end ")]


def violations(names, purses, receipts, outcomes):
    """Maps each broken rule to its first examples."""
    counts, done = collections.Counter(name for name, _, _ in purses), collections.Counter(number for number, _ in receipts)
    spent, total = collections.defaultdict(list), sum(amount for _, _, amount in purses)
    for _, taken in receipts:
        for name, version, _ in taken:
            spent[name].append(version)
    found = {"the sum is kept": [total] * (total != AMOUNT * len(names)),
             "each purse exists once": [(name, counts[name]) for name in names if counts[name] != 1],
             "each version is spent once": [name for name, version, _ in purses if sorted(spent[name]) != list(range(version))],
             "a committed transfer happens once": [number for number, how in outcomes.items() if how == COMMITTED and done[number] != 1],
             "a failed transfer leaves nothing": [number for number in done if outcomes.get(number) in (REFUSED, ROLLED_BACK)]}
    return {rule: examples[:5] for rule, examples in found.items() if examples}


class transfers:
    """One thread works on each route. Each of its sessions uses a random node, and the next protocol."""

    def __init__(self, t, nodes, routes=ROUTES, pause=0.005):
        self.t, self.nodes, self.routes, self.pause = t, list(nodes), routes, pause
        self.accounts, self.logs = sorted({queue for route in routes for queue in route[:2]}), sorted({route[2] for route in routes})
        self.names, self.outcomes, self.numbers = [], {}, itertools.count()
        self.commits, self.errors, self.over = [], collections.deque(maxlen=5), threading.Event()
        for queue in self.accounts + self.logs:
            names = [f"{queue}/{number}" for number in range(PURSES_PER_QUEUE) if queue in self.accounts]
            declare(self.nodes, queue, *(json.dumps([name, 0, AMOUNT]) for name in names))
            self.names += names
        self.workers = []
        t.on_exit(self.over.set)

    def start(self):
        pool = concurrent.futures.ThreadPoolExecutor(len(self.routes))
        self.workers = [pool.submit(self._work, route, random.Random(self.t.random.random())) for route in self.routes]
        self.await_all_kinds()
        return self

    def _work(self, route, chance):
        protocols = itertools.islice(itertools.cycle(PROTOCOLS), self.routes.index(route), None)
        while not self.over.wait(0.02):
            try:
                with contextlib.closing(next(protocols)(chance.choice(self.nodes))) as session:
                    while not self.over.wait(self.pause) and self._transfer(session, route, chance) == COMMITTED:
                        self.commits.append((route, type(session)))
            except INTERRUPTIONS as error:
                self.errors.append(repr(error))

    def _transfer(self, session, route, chance):
        """One transfer in 40 is rolled back. In another, the client disconnects right after it has sent the commit."""
        number, moved, ending = next(self.numbers), chance.randint(1, 99), chance.randrange(40)
        session.begin()
        taken = [json.loads(session.take(queue)) for queue in route[:2]]
        for (name, version, amount), queue, change in zip(taken, (route[1], route[0]), (-moved, moved)):
            session.publish(queue, json.dumps([name, version + 1, amount + change]).encode())
        session.publish(route[2], json.dumps([number, taken]).encode())
        self.outcomes[number] = UNKNOWN if ending else ROLLED_BACK
        if ending == 0:
            session.roll_back()
        else:
            session.send_commit()
        if ending > 1:
            self.outcomes[number] = session.outcome()
        return self.outcomes[number]

    def _await(self, what, is_enough):
        first = len(self.commits)
        try:
            poll(what, lambda: [each.result() for each in self.workers if each.done()] or is_enough(self.commits[first:]), 2 * WITHIN)
        except AssertionError as error:
            raise AssertionError(f"{error}; the last errors of clients: {list(self.errors)}") from None

    def await_commits(self, count=10):
        self._await(f"{count} more commits", lambda commits: len(commits) >= count)

    def await_all_kinds(self):
        self._await("commits on each route and in each protocol", lambda commits: set().union(*commits) == {*self.routes, *PROTOCOLS})

    def stop(self):
        self.over.set()
        for each in self.workers:
            each.result()
        self.t.note(", ".join(f"{count} {how}" for how, count in collections.Counter(self.outcomes.values()).items()))

    def audit(self, node, outcomes=None):
        """Call it after `stop`. For a copy of the cluster, `outcomes` are those that were known before it was made."""
        api, read, found = management_api(node), collections.defaultdict(list), [None]
        poll("no transaction is unfinished", lambda: not api.ask("GET", "transactions"), WITHIN, 0.1)
        poll("no message is unacknowledged", lambda: not any(each.get("messages_unacknowledged") for each in api.ask("GET", "queues")), WITHIN, 0.1)

        def is_balanced():
            for queue in self.accounts + self.logs:
                read[queue] = ([] if queue.startswith("stream") else read[queue]) + list(map(json.loads, content(node, queue)))
            purses, receipts = ([each for queue in queues for each in read[queue]] for queues in (self.accounts, self.logs))
            found[0] = violations(self.names, purses, receipts, outcomes or self.outcomes)
            return not found[0]
        # Committed messages may still wait in an outbox.
        try:
            poll("the books balance", is_balanced, WITHIN, 0.5)
        finally:
            equal(found[0], {}, "broken rules")
