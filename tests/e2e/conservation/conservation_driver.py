"""Plays a plan of the test of conservation on real nodes, and writes down what the clients see.

A client that is interrupted tries again, with a new message. So a slow machine only takes longer, and a step that makes no progress fails.
"""
import concurrent.futures
import contextlib
import itertools
import os
import threading
import time

import conservation_audit as audit
import conservation_clients as clients
import conservation_plan as plans
import rabbitmq_peer
import replicas
from clocks import clocks
from cluster_harness import cluster
from conservation_clients import milliseconds
from harness import poll, require
from transacted_clients import COMMITTED, INTERRUPTIONS, REFUSED

WITHIN = 120.0
OPTIONS = ("--password-hash", "sha256", "--amqp-dead-letter-retry", "200 ms")
LISTENERS = ("kafka", "zmtp")
SEGMENT_SIZE = 1024  # Retention deletes only closed segments.


class crash(Exception):
    """A consumer dies."""


def _present(values):
    return {name: value for name, value in values.items() if value is not None}


def _address(queue):
    """The exchange and the key of the hop that leaves this queue."""
    return "" if queue.onward.flaw == "no queue" else f"from-{queue.name}", queue.onward.to


def _rules(queue):
    """The keys of a policy, which are also the arguments without `x-`."""
    if queue.kind == "stream":
        return {"max-age": f"{queue.retention}s", "stream-max-segment-size-bytes": SEGMENT_SIZE}
    rules = {"message-ttl": milliseconds(queue.ttl), "max-length": queue.length_max, "overflow": "reject-publish" if queue.rejects else None,
             "delivery-limit": queue.delivery_limit}
    if queue.onward and queue.onward.is_dead_letter:
        rules |= dict(zip(("dead-letter-exchange", "dead-letter-routing-key"), _address(queue)))
        rules["dead-letter-strategy"] = "at-least-once" if queue.onward.kind == "at least once" else None
    return _present(rules)


class driver:
    def __init__(self, t, plan, node_count, defect=None):
        self.plan, self.seen = plan, audit.history()
        self.began, self.jumped, self.turns = time.monotonic(), audit.moment(), itertools.count(plan.seed)
        label, options = f"seed{plan.seed}", [*OPTIONS, *(["--amqp-kept-size-max", str(plan.kept_size_max)] if plan.kept_size_max else [])]
        if node_count == 1:
            self.group = None
            self.nodes = [t.node(label, bool(defect), False, options=options, listeners=LISTENERS, environment=defect and {"POSTHORN_FAULT": defect})]
        else:
            self.group = cluster(t, node_count, options, start=False, label=label, listeners=LISTENERS)
            self.nodes = self.group.nodes
        self.clocks = [clocks(t, each) for each in self.nodes]
        self.is_struck = False  # Nodes may be down.

    def now(self):
        return audit.moment(*(time.monotonic() - self.began + each for each in self.jumped))

    def node(self):
        return self.nodes[next(self.turns) % len(self.nodes)]

    def insist(self, what, attempt, within=WITHIN):
        """Repeats the attempt, each time at the next node, until it returns something true."""
        errors = []

        def once():
            require(self.is_struck or not any(each.exited() for each in self.nodes), "a node has ended by itself")
            try:
                return attempt(self.node())
            except INTERRUPTIONS as error:
                return errors.append(repr(error))
        try:
            return poll(what, once, within, 0.05)
        except AssertionError as error:
            raise AssertionError(f"{error}; the last errors: {errors[-3:]}") from None

    def ask(self, method, path, body=None):
        return self.insist(f"{method} {path} succeeds", lambda node: [rabbitmq_peer.request(node.http_port, method, path, body)])[0]

    def start(self):
        for each in self.nodes:
            if each.process is None or each.exited():
                each.spawn()
        if self.group:
            self.group.wait_formed(self.nodes, WITHIN)
            replicas.wait_whole(self.group)
        else:
            poll("the node is ready", lambda: self.nodes[0].exited() or self.nodes[0].healthy(), WITHIN)

    def stop(self):
        for each in self.nodes:
            each.stop()

    def declare(self, queue):
        if queue.kind == "session":
            self.insist("the session begins", lambda node: [clients.mqtt_session(node, queue).subscribe(queue.name).disconnect()])
        elif queue.kind == "topic":
            self.exchange(queue.name, "x-partitioned", {"retention.ms": milliseconds(queue.retention), "segment.bytes": SEGMENT_SIZE})
        else:
            # An ordinary durable queue does not name its type.
            arguments = {} if queue.kind == "classic" else {"x-queue-type": queue.kind}
            if queue.by_policy and _rules(queue):
                self.ask("PUT", f"policies/%2F/{queue.name}", {"pattern": f"^{queue.name}$", "definition": _rules(queue),
                                                               "apply-to": "streams" if queue.is_log else f"{queue.kind}_queues"})
            else:
                arguments |= {f"x-{key}": value for key, value in _rules(queue).items()}
            self.ask("PUT", f"queues/%2F/{queue.name}", {"durable": True, "arguments": arguments})

    def exchange(self, name, kind="direct", arguments=None):
        self.ask("PUT", f"exchanges/%2F/{name}", {"type": kind, "durable": True, "arguments": arguments or {}})

    def bind(self, exchange, queue, key, arguments=None):
        self.ask("POST", f"bindings/%2F/e/{exchange}/q/{queue}", {"routing_key": key, "arguments": arguments or {}})

    def connect(self, queue, flaw=""):
        """Makes the hop that leaves this queue, as far as the flaw allows."""
        exchange, key = _address(queue)
        if queue.onward.kind == "feed":
            self.bind(queue.name, key, "", {"x-stream-offset": "first"})
            return
        if not exchange and not flaw:
            self.declare(self.plan.queues[key])
        if exchange and flaw != "no exchange":
            self.exchange(exchange)
        if exchange and not flaw:
            self.bind(exchange, key, key)
        if queue.onward.is_shovel:
            uris = "amqp://" if queue.onward.kind == "local" else [f"amqp://guest:guest@127.0.0.1:{each.port}" for each in self.nodes]
            value = {"src-uri": "amqp://", "src-queue": clients.stream_name(queue), "dest-uri": uris, "reconnect-delay": 1,
                     **({"src-consumer-args": {"x-stream-offset": "first"}} if queue.is_log else {})}
            if queue.onward.kind == "amqp10":
                value |= {"dest-protocol": "amqp10", "dest-address": f"/exchanges/{exchange}/{key}" if exchange else f"/queues/{key}"}
            else:
                value |= {"dest-exchange": exchange, "dest-exchange-key": key}
            self.ask("PUT", f"parameters/shovel/%2F/{queue.name}", {"value": value})

    def set_up(self):
        queues = self.plan.queues.values()
        # It would empty the queue of kept messages, if policies applied to that.
        self.ask("PUT", "policies/%2F/reserved", {"pattern": r"^amq\.", "definition": {"max-length": 1, "message-ttl": 1}, "apply-to": "queues"})
        missing = {each.onward.to for each in queues if each.onward and each.onward.flaw == "no queue"}
        for each in queues:
            if each.name not in missing:
                self.declare(each)
        for each in queues:
            if each.onward and not (each.name in missing and each.onward.is_shovel):  # The shovel would declare its source.
                self.connect(each, each.onward.flaw)
        for to in self.plan.routes:
            if to.kind in ("queue", "missing queue", "Kafka"):
                continue
            bound = to.exchange
            if to.kind == "alternate":
                self.exchange(bound := "alternate", "fanout")
                self.exchange(to.exchange, arguments={"alternate-exchange": bound})
            elif to.kind != "amq.topic":
                self.exchange(bound, to.kind, {"x-delayed-type": "direct"} if to.kind == "x-delayed-message" else {})
            for name in to.queues:
                if self.plan.queues[name].kind != "session":
                    self.bind(bound, name, to.key)

    def enter(self, step):
        self.seen.messages.append(audit.message(step, self.now()))
        return b"%d" % (len(self.seen.messages) - 1), self.seen.messages[-1]

    def see(self, body, *sighting):
        self.seen.messages[int(body)].sightings.append(audit.sighting(*sighting))

    def on_publish(self, step, on_answer=lambda: None):
        """Goes on until `count` messages are confirmed. Where the node may refuse, it makes only that many attempts."""
        may_refuse, left = plans.may_refuse(self.plan.queues, step.to), step.count

        def attempt(node):
            nonlocal left
            with clients.publisher(node, step) as send:
                while left:
                    body, it = self.enter(step)
                    if send(body):
                        it.confirmed = self.now()
                    require(may_refuse or it.confirmed != audit.NEVER, "the node has refused a message")
                    left -= 1
                    on_answer()
            return True

        def attempt_once(node):
            nonlocal left
            try:
                return attempt(node)
            except INTERRUPTIONS:  # Some protocols refuse by ending the link or the connection.
                left -= 1
                return left <= 0
        self.insist(f"the node confirms {step}", attempt_once if may_refuse else attempt)

    def has_messages(self, name):
        """Waits until the node has noticed that the queue's last consumer is gone."""
        def counted(node):
            with node.connect() as connection:
                ready, consumers = connection.channel().count(name)
            return not consumers and [ready]
        is_missing = any(each.onward and each.onward.to == name and each.onward.flaw == "no queue" and each.name not in self.seen.mended
                         for each in self.plan.queues.values())
        return not is_missing and self.insist(f"{name} has no consumer", counted)[0]

    def on_consume(self, step):
        """A message may expire before it is delivered, so a consumer waits only a second at first."""
        def attempt(node):
            self.seen.consumed.add(step.queue)
            has_taken = False
            try:
                with clients.consumer(node, step, next(silences)) as take:
                    for verdict in step.verdicts[:ready]:
                        body, settle = take()
                        has_taken = True
                        self.see(body, verdict, step.queue, step.protocol)
                        if verdict == "crash":
                            raise crash()
                        settle(verdict)
            except (crash, *INTERRUPTIONS):
                if not has_taken and self.has_messages(step.queue):
                    raise
            return True
        for _ in range(step.times):
            if ready := self.has_messages(step.queue):
                silences = itertools.count(1)
                self.insist(f"a consumer gets a message in {step}", attempt)

    def on_move(self, step):
        self.on_publish(step.supply)
        source = step.supply.to.key
        with contextlib.suppress(*INTERRUPTIONS), contextlib.closing(clients.SESSIONS[step.protocol](self.node())) as session:
            session.begin()
            taken = session.take(source)
            body, it = self.enter(plans.publish(step.protocol, step.to, 1))
            session.publish(step.to.key, body)
            outcome = None
            try:
                session.send_commit()
                outcome = session.outcome()
            finally:
                self.see(taken, "release" if outcome == REFUSED else "ack", source, step.protocol)
            if outcome == COMMITTED:
                it.confirmed = self.now()

    def on_restrict(self, step):
        self.seen.restrictions.append((step, self.now()))
        self.ask("PUT", f"operator-policies/%2F/{step.queue}", {"pattern": f"^{step.queue}$", "apply-to": "queues", "definition": _present(
            {"message-ttl": milliseconds(step.ttl), "max-length": step.length_max})})

    def on_rewire(self, step):
        queue = self.plan.queues[step.queue]
        exchange, key = _address(queue)
        if step.action == "delete the link":
            self.ask("DELETE", f"shovels/vhost/%2F/{queue.name}")
        elif step.action == "mend":
            self.mend(queue)
        elif exchange and (not queue.onward.flaw or queue.name in self.seen.mended):
            self.insist(f"{exchange} is unbound", lambda node: self.unbind(node, exchange, key))

    @staticmethod
    def unbind(node, exchange, key):
        with node.connect() as connection:
            return connection.channel().call("queue.unbind", queue=key, exchange=exchange, routing_key=key)

    def mend(self, queue):
        """The queue itself may be missing, so the hops before it are mended first."""
        for each in self.plan.queues.values():
            if each.onward and each.onward.to == queue.name and each.onward.flaw == "no queue":
                self.mend(each)
        self.seen.mended.setdefault(queue.name, self.now())
        self.connect(queue)

    def age(self, total, running=0):
        self.jumped = audit.moment(self.jumped.total + total, self.jumped.running + running)

    def set_clock(self, victim, by):
        def notices():
            with open(self.nodes[victim].log_path, encoding="utf-8", errors="replace") as log:
                return log.read().count("the wall clock was set")
        before = notices()
        self.clocks[victim].change(by=milliseconds(by))
        poll("the node notices its clock", lambda: notices() > before, WITHIN)

    def strike(self, step, finish_publishing):
        """The clocks of the history move last, so that no message counts as younger than the node may find it."""
        victim = self.nodes[step.victim]
        if step.kind == "set the clock":
            self.set_clock(step.victim, step.jump)
        elif step.kind == "sleep":
            self.clocks[0].change(sleep=milliseconds(step.jump))
        elif step.kind == "lose a disk":
            victim.wipe()
        else:
            victims = self.nodes if step.kind in ("kill all", "outage") else [victim]
            for each in victims:
                each.send_kill()
            for each in victims:
                each.process.wait()
        if step.kind == "outage":
            for each in self.clocks:
                each.change(sleep=milliseconds(step.jump))
        elif step.kind == "start with a wrong clock":
            self.clocks[step.victim].change(by=milliseconds(step.jump))
        self.start()
        finish_publishing()
        if step.kind in ("sleep", "outage") or (step.kind == "start with a wrong clock" and not self.group):
            self.age(max(step.jump, 0), step.jump * (step.kind == "sleep"))
        if step.kind == "start with a wrong clock":
            self.set_clock(step.victim, -step.jump)

    def on_fault(self, step):
        answered, self.is_struck = threading.Event(), True
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            publishing = pool.submit(self.on_publish, step.during, answered.set)
            publishing.add_done_callback(lambda _: answered.set())
            answered.wait()
            self.strike(step, publishing.result)
        self.is_struck = False

    def await_stranded_links(self):
        """A link to an unbound exchange says why it stands still. One that has emptied its source is left to the audit."""
        stranded = {each.name for each in self.plan.queues.values() if each.onward and each.onward.kind in ("local", "amqp091")
                    and each.onward.flaw == "unbound" and each.name not in self.seen.mended}
        self.insist(f"the links of {stranded} say why they wait", lambda node: all(
            each["last_error"] or each["lag"] == 0 for each in rabbitmq_peer.request(node.http_port, "GET", "links") if each["name"] in stranded))

    def held(self, node):
        logs = [clients.stream_name(each) for each in self.plan.queues.values() if each.is_log]
        return {each["name"]: each["messages"] for each in rabbitmq_peer.request(node.http_port, "GET", "queues")
                if each.get("messages") and each["name"] not in logs}

    def read_all(self, patience):
        """Returns the copies that are missing when all queues are empty, and nothing has arrived for `patience` seconds."""
        def attempt(node):
            with contextlib.closing(clients.reader(node, self.plan.queues.values())) as reader:
                began = arrived = time.monotonic()
                while True:
                    for name, body, headers in reader.read():
                        death = headers["x-death"][0] if name == clients.KEPT else None
                        self.see(body, *(("kept", death["queue"], death["reason"]) if death else ("waiting", name)))
                        arrived = time.monotonic()
                    self.seen.end = self.now()
                    if not audit.losses(self.plan, self.seen) or time.monotonic() > began + WITHIN + patience:
                        return True
                    if time.monotonic() > arrived + patience:
                        self.seen.held = self.held(node)
                        if not self.seen.held:
                            return True
        for each in self.plan.queues.values():  # This releases what has waited for a hop.
            if each.onward:
                self.mend(each)
        self.insist("all queues are read", attempt)
        return audit.losses(self.plan, self.seen)


def play(t, seed, node_count, defect=None, patience=WITHIN / 2):
    """Returns the plan, the history and the lost copies."""
    plan = plans.generate(seed, node_count)
    run, step = driver(t, plan, node_count, defect), "the set-up"
    try:
        run.start()
        run.set_up()
        for step in plan.steps:
            getattr(run, f"on_{type(step).__name__}")(step)
        step = "the end"
        run.await_stranded_links()
        return plan, run.seen, run.read_all(patience)
    except AssertionError as error:
        raise AssertionError(f"CONSERVATION_SEED={seed}, at {step}: {error}") from error
    finally:
        run.stop()


def seeds(t, count):
    chosen = os.environ.get("CONSERVATION_SEED")
    return [int(chosen)] if chosen else [t.random.randrange(1_000_000) for _ in range(count)]


def require_conservation(t, node_count, seed_count):
    for seed in seeds(t, seed_count):
        plan, seen, lost = play(t, seed, node_count)
        t.note(f"seed {seed}: {audit.summary(plan, seen)}")
        require(not lost, f"CONSERVATION_SEED={seed}: {audit.report(plan, seen, lost)}")
        t.nodes.clear()  # A later failure prints only the logs of its own nodes.
