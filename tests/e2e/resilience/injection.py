"""Exceptions that faulty_node throws in the middle of handlers, and a load whose ledger says what they may not do.

Each lane of the load is a publisher and a reader with a connection each. The ledger requires:

- no connection or channel is closed, and no consumer is cancelled, except the connections that are made to fail;
- every publish gets exactly one ack or nack, and every acknowledged one reaches the reader whole;
- the reader of a stream gets each offset once and in order;
- in a lane whose queue never fails, nothing is rejected, repeated, marked as redelivered or out of order. An exception in
  its own Raft group changes the leader, which marks the waiting messages as redelivered, and has no other effect.
"""
import collections
import http.client
import itertools
import math
import os
import random
import re
import threading

import amqp_raw
import fire
import live
import load
from harness import poll, require, skip
from management import door

WITHIN = 60.0
# An actor's failures count as one series until it has worked for a second.
HEALTHY_AFTER_MS = 1000

PUBLISH_SITES = ["mailbox.received", "mailbox.accepted", "mailbox.dispatched", "mailbox.batch_taken", "mailbox.batch_sent",
                 "mailbox.written", "rebuild.reading"]
QUEUE_SITES = [*PUBLISH_SITES, "mailbox.answered", "mailbox.sending", "mailbox.loaded"]
LINK_SITES = ["link.reading", "link.frames", "link.writing"]
TIMERS = ["the links", "the clock check", "the queue recovery", "the search for orphans", "the log check"]
RAFT_SITES = [*itertools.product(["raft.note", "raft.tick", "raft.writing", "raft.applied"], ["a leader", "a follower"]),
              *itertools.product(["raft.note", "raft.tick", "raft.writing"], ["the metadata"])]
QUORUM, STREAM = {"x-queue-type": "quorum"}, {"x-queue-type": "stream"}


def not_yet_healthy(nodes):
    """Call it when the actors that failed work again. It returns a function that lists the nodes on whose own clocks a further
    failure would still belong to the same series."""
    def uptime(node):
        return door(node).ask("GET", "overview")["uptime"]
    marks = [(node, uptime(node) + HEALTHY_AFTER_MS) for node in nodes]
    return lambda: [node for node, mark in marks if uptime(node) <= mark]


class injector:
    """Makes a node that has not started yet a faulty one. tests/faulty_node/injector.hpp describes the pipe."""

    def __init__(self, t, node):
        if not t.suite.options.faulty_node:
            raise skip("no --faulty-node given")
        path = os.path.join(node.directory, "faults")
        os.mkfifo(path)
        self.node, self.pipe = node, os.open(path, os.O_RDWR)
        t.on_exit(lambda: os.close(self.pipe))
        # The command line is looked for beside the node's program, so tests call it through `t.posthorn`.
        node.binary = t.suite.options.faulty_node
        node.environment.update(POSTHORN_FAULT="exceptions", POSTHORN_FAULT_PIPE=path)

    def throw(self, site, subject="", count=1):
        os.write(self.pipe, f"{count}\t{site}\t{subject}\n".encode())

    def clear(self):
        os.write(self.pipe, b"clear\n")

    def log(self):
        with open(self.node.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def thrown(self):
        """Returns the site and the subject of each exception so far."""
        return re.findall(r"faulty_node: exception at (\S+) in (.*)", self.log())


class client(threading.Thread):
    """Repeats `step` until it is stopped. Anything that it raises is a problem."""

    def __init__(self, run, name, node):
        super().__init__(daemon=True, name=name)
        self.problems, self.node, self.chance = run.problems, node, random.Random(run.chance.random())
        self.stop, self.steps = threading.Event(), 0
        self.wire = fire.wire(node)
        self.channel = self.wire.connection.channel()

    def run(self):
        try:
            while not self.stop.is_set():
                self.step()
                self.steps += 1
            self.wire.connection.close()
        except Exception as error:  # whatever a client sees is a finding
            self.problems.append(f"{self.name}: {type(error).__name__}: {error}")

    def step(self):
        raise NotImplementedError


class lane:
    """The ledger of one publisher and one reader."""

    def __init__(self, name, queue=None, exchange="", arguments=None, is_spared=False):
        self.name, self.queue, self.exchange, self.arguments, self.is_spared = name, queue or name, exchange, arguments or {}, is_spared
        self.published, self.open, self.acked, self.nacked = 0, set(), set(), set()
        self.received, self.newest, self.repeated, self.offset = set(), 0, 0, -1
        self.is_paused, self.marked_up_to = False, 0

    def on_answer(self, method):
        numbers = {n for n in self.open if n <= method.delivery_tag} if method.multiple else {method.delivery_tag}
        require(method.delivery_tag in self.open, f"a second answer: {method}")
        require(method.name == "basic.ack" or not self.is_spared, f"a queue that has not failed rejects: {method}")
        (self.acked if method.name == "basic.ack" else self.nacked).update(numbers)
        self.open -= numbers

    def on_delivery(self, method):
        require(method.name in ("basic.deliver", "basic.get-ok"), f"unexpected {method}")
        name = load.read_body(method.body)
        require(name is not None and name[1] <= self.published, "a message that was never published")
        if self.is_spared:
            require(name[1] == self.newest + 1, f"{method} with {name[1]} after {self.newest}")
            require(name[1] <= self.marked_up_to or not method.redelivered, f"{method} with {name[1]} is marked as redelivered")
        if self.arguments == STREAM:
            offset = method.properties["headers"]["x-stream-offset"].value
            require(offset > self.offset and name[1] > self.newest, f"offset {offset} after {self.offset}")
            self.offset = offset
        self.repeated += name[1] in self.received
        self.received.add(name[1])
        self.newest = max(self.newest, name[1])

    def missing(self):
        return set(self.acked) - self.received


class publisher(client):
    def __init__(self, run, of, node):
        super().__init__(run, f"the publisher of {of.name}", node)
        self.lane = of
        self.channel.call("confirm.select")

    def step(self):
        of = self.lane
        if not of.is_paused and len(of.open) < 20 and len(of.acked) - len(of.received) < 15:
            frames = b""
            for _ in range(self.chance.randint(1, 6)):
                of.published += 1
                of.open.add(of.published)
                headers = {"x-delay": 5, "x-deduplication-header": str(of.published)} if of.exchange else None
                frames += amqp_raw.publish_frames(of.exchange, of.name, load.make_body(0, of.published, self.chance),
                                                  {"delivery_mode": 2, "headers": headers})
            self.wire.connection.send_raw(frames)
        self.stop.wait(self.chance.uniform(0, 0.15))  # sets the rate
        self.wire.receive(0)
        for method in self.wire.take(1):
            of.on_answer(method)


class consumer(client):
    def __init__(self, run, of, node):
        super().__init__(run, f"the consumer of {of.queue}", node)
        self.lane = of
        self.channel.call("basic.qos", prefetch_count=10)
        self.begin()

    def begin(self):
        start = {"x-stream-offset": "first"} if self.lane.arguments == STREAM else {}
        self.channel.consume(self.lane.queue, "reader", arguments=start, timeout=WITHIN)

    def step(self):
        self.wire.receive(0.05)
        for method in self.wire.take(1):
            self.lane.on_delivery(method)
            self.channel.send("basic.ack", delivery_tag=method.delivery_tag)


class visitor(consumer):
    """Cancels its consumer all the time, fetches a message, and consumes again."""

    def step(self):
        super().step()
        self.channel.call("basic.cancel", consumer_tag="reader", timeout=WITHIN)
        got = self.channel.call("basic.get", queue=self.lane.queue, timeout=WITHIN)
        if got.name == "basic.get-ok":
            self.lane.on_delivery(got)
            self.channel.send("basic.ack", delivery_tag=got.delivery_tag)
        self.stop.wait(0.03)  # lets messages gather for basic.get
        self.begin()


class declarer(client):
    """A queue and a binding that were declared route a message at once."""

    def step(self):
        name = f"declared-{self.steps}"
        self.channel.queue(name, durable=True, timeout=WITHIN)
        self.channel.call("queue.bind", queue=name, exchange="amq.direct", routing_key=name, timeout=WITHIN)
        self.channel.publish("amq.direct", name, name)
        require(self.channel.call("basic.get", queue=name, no_ack=True, timeout=WITHIN).body == name.encode(), "no route")
        self.channel.call("queue.delete", queue=name, timeout=WITHIN)
        self.stop.wait(0.05)  # sets the rate


class administrator(client):
    def step(self):
        api, limit = door(self.node), 1000 + self.steps
        api.ask("PUT", "user-limits/guest/max-connections", {"value": limit}, 204)
        require(api.ask("GET", "user-limits/guest")[0]["value"]["max-connections"] == limit, "a change was lost")
        self.stop.wait(0.1)  # sets the rate


class storm:
    """The load on some nodes, and the exceptions in it."""

    def __init__(self, t, injectors):
        self.injectors, self.nodes = injectors, [each.node for each in injectors]
        self.chance, self.problems = random.Random(t.random.random()), []
        self.lanes = [lane("classic"), lane("quorum", arguments=QUORUM), lane("stream", arguments=STREAM), lane("visited"),
                      lane("visited-quorum", arguments=QUORUM), lane("delayed", exchange="delaying"),
                      lane("unique", exchange="deduplicating"), lane("dying", queue="dead"),
                      lane("spared", is_spared=True), lane("spared-quorum", arguments=QUORUM, is_spared=True)]
        visits = ["mailbox.consumer_added", "mailbox.consumer_cancelled", "mailbox.fetched", "mailbox.dispatched"]
        targets = {"queue 'classic'": QUEUE_SITES, "queue 'quorum'": QUEUE_SITES, "queue 'stream'": QUEUE_SITES,
                   "queue 'visited'": visits, "queue 'visited-quorum'": visits,
                   "exchange 'delaying'": [*PUBLISH_SITES, "mailbox.loaded"], "exchange 'deduplicating'": PUBLISH_SITES,
                   "queue 'delayed'": ["mailbox.arrived", "mailbox.dispatched"], "queue 'dying'": PUBLISH_SITES,
                   "queue 'dead'": ["mailbox.arrived", "mailbox.answered"],
                   "/": ["vhost.applied", "vhost.publishing", "vhost.answering", "vhost.proposing"],
                   "the directory": ["directory.applied", "directory.publishing", "directory.answering", "directory.proposing"]}
        if len(self.nodes) > 1:
            targets[""] = ["outbox.arrived", "outbox.sent", "outbox.receipt"]
        self.sites = {subject: itertools.cycle(self.chance.sample(sites, len(sites))) for subject, sites in targets.items()}
        self.cluster_sites = [itertools.cycle(self.chance.sample(sites, len(sites))) for sites in (
            [(site, "") for site in LINK_SITES], [("timer.tick", name) for name in TIMERS])]
        self.raft_sites = itertools.cycle(self.chance.sample(RAFT_SITES, len(RAFT_SITES)))
        self.cookies = {node: live.browser(node).sign_in().cookie for node in self.nodes}
        self.clients = [declarer(self, "the declarer", self.at(1)), administrator(self, "the administrator", self.at(2))]
        self.repeaters = list(self.clients)
        self.declare()
        for at, each in enumerate(self.lanes):
            reader = visitor if each.name.startswith("visited") else consumer
            self.clients += [reader(self, each, self.at(at + 1)), publisher(self, each, self.at(at))]

    def at(self, index):
        return self.nodes[index % len(self.nodes)]

    def declare(self):
        for at, each in enumerate(self.lanes):
            with self.at(at).connect() as connection:
                connection.channel().queue(each.queue, durable=True, arguments=each.arguments, timeout=WITHIN)
        with self.at(0).connect() as connection:
            channel = connection.channel()
            channel.exchange("delaying", "x-delayed-message", durable=True, arguments={"x-delayed-type": "direct"}, timeout=WITHIN)
            channel.exchange("deduplicating", "x-message-deduplication", durable=True, timeout=WITHIN,
                             arguments={"x-cache-size": 1000, "x-cache-persistence": "disk"})
            channel.bind("delayed", "delaying", "delayed")
            channel.bind("unique", "deduplicating")
            channel.queue("dying", durable=True, timeout=WITHIN,
                          arguments={"x-message-ttl": 10, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})

    def wait(self, what, pending):
        """Waits until `pending` returns nothing. A problem or the end of a node fails at once."""
        def is_over():
            for node in self.nodes:
                require(not node.exited(), f"a node ended with {node.process.returncode}")
            require(not self.problems, "\n".join(self.problems[:10]))
            return not pending()
        try:
            poll(what, is_over, WITHIN)
        except AssertionError as error:
            raise AssertionError(f"{error}; pending: {pending()}") from None

    def wait_for_progress(self):
        marks = [(each, each.published) for each in self.lanes]
        steps = [(each, each.steps + 1) for each in self.repeaters]
        self.wait("all clients go on", lambda: [each.name for each, mark in marks if each.newest <= mark]
                  + [each.name for each, mark in steps if each.steps <= mark])

    def thrown(self):
        return [one for each in self.injectors for one in each.thrown()]

    def fail_connections(self, inject):
        """Makes an AMQP connection, an HTTP connection and a WebSocket fail."""
        node = inject.node
        victim = node.connect()
        channel = victim.channel()
        channel.queue("", exclusive=True, timeout=WITHIN)
        inject.throw("amqp.input", f"127.0.0.1:{victim.sock.getsockname()[1]}")
        channel.send("basic.qos")
        victim.wait_gone(WITHIN)
        victim.drop()
        inject.throw("http.request", "/api/whoami")
        try:
            door(node).ask("GET", "whoami")
            raise AssertionError("a request whose handler threw was answered")
        except (ConnectionError, http.client.HTTPException):
            pass
        socket = live.web_socket(node, self.cookies[node])
        inject.throw("websocket.text")
        socket.want("health")
        while socket.hear() is not None:
            pass
        socket.socket.close()

    def fail_cluster_thread(self, with_raft):
        """Makes a link and a timer fail on each node, and a Raft replica of any group if `with_raft`."""
        for each in self.injectors:
            for sites in self.cluster_sites + [self.raft_sites] * with_raft:
                each.throw(*next(sites))

    def one_round(self, number):
        """Each actor fails twice at most, since its request is tried again twice. Then it gets the time to count as healthy."""
        self.fail_connections(self.injectors[number % len(self.injectors)])
        with_raft = len(self.nodes) > 1 and number % 3 != 0
        may_change_leader = [each for each in self.lanes if with_raft and each.arguments == QUORUM]
        for each in may_change_leader:
            each.marked_up_to = math.inf
        if len(self.nodes) > 1:
            self.fail_cluster_thread(with_raft)
        for subject, sites in self.sites.items():
            for site in (next(sites), next(sites)):
                for each in self.injectors:
                    each.throw(site, subject)
        self.wait_for_progress()
        self.wait_for_progress()
        for each in self.injectors:
            each.clear()
        self.wait_for_progress()
        self.wait("the actors count as healthy", not_yet_healthy(self.nodes))
        for each in may_change_leader:
            each.marked_up_to = each.published

    def run(self, count):
        """Injects at least `count` exceptions, with some in every kind of actor and connection. Returns a summary."""
        kinds = ["mailbox.* in queue 'classic'", "mailbox.* in queue 'quorum'", "mailbox.* in queue 'stream'",
                 "mailbox.* in exchange 'delaying'", "mailbox.* in exchange 'deduplicating'", "vhost.", "directory.", "amqp.",
                 "http.", "websocket."]
        if len(self.nodes) > 1:
            kinds += ["outbox.", *LINK_SITES, "timer.", "raft.* in a leader", "raft.* in a follower", "raft.* in the metadata"]
        for each in self.clients:
            each.start()
        self.wait_for_progress()
        for number in itertools.count():
            thrown = self.thrown()
            lacking = [kind for kind in kinds if not any(re.match(kind, f"{site} in {subject}") for site, subject in thrown)]
            if len(thrown) >= count and not lacking:
                break
            require(number < 20 or not lacking, f"no exception was thrown in {lacking}")
            self.one_round(number)
        self.finish()
        by_kind = collections.Counter(site.partition(".")[0] for site, _ in thrown)
        return (f"{len(thrown)} exceptions at {len({site for site, _ in thrown})} sites: {dict(by_kind)}; "
                f"{sum(len(each.acked) for each in self.lanes)} confirmed, {sum(len(each.nacked) for each in self.lanes)} rejected, "
                f"{sum(each.repeated for each in self.lanes)} delivered again")

    def finish(self):
        for each in self.lanes:
            each.is_paused = True
        self.wait("every publish is answered", lambda: {each.name: len(each.open) for each in self.lanes if each.open})
        self.wait("every confirmed message arrives", lambda: {each.name: sorted(each.missing())[:5] for each in self.lanes if each.missing()})
        for each in self.clients:
            each.stop.set()
        self.wait("the clients end", lambda: [each.name for each in self.clients if each.is_alive()])
        for node in self.nodes:
            stopped = [each for each in door(node).ask("GET", "problems") if each["code"] == "given_up"]
            require(not stopped, f"actors have stopped: {stopped}")
