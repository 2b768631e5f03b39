"""One blocking interface over Qpid Proton and rhea, so that a scenario is written once for both libraries and both brokers.

A driver runs commands on the library's connections, links and deliveries, which have keys. Its events are (key, changed attributes).
"""
import contextlib
import functools
import time
import uuid

import rabbitmq_peer
from amqp10_proton import proton_driver
from amqp10_raw import WITHIN, bodies, ended, ends, terminus
from amqp10_rhea import rhea_driver
from amqp10_wire import described, make, message, parsed
from harness import equal, require, skip

DURABLE = {"durable": True}

# How RabbitMQ 4.3 differs. Against it, each scenario asserts RabbitMQ's side of the difference.
DIFFERENCES = {
    "abort": "It ignores `aborted` on a last frame: it publishes the message, or detaches the link if the frame is settled, as Proton's is.",
    "addresses": "By default it accepts only /queues/ and /exchanges/. So it has no topic subscriptions: no durable, shared or no-local ones.",
    "alarms": "It closes the session window, and leaves the credit as it is.",
    "browsing": "It ignores the distribution mode, so a browser consumes.",
    "classic annotations": "Its classic queues ignore the annotations of `modified`, including the delivery time.",
    "filters": "It filters only streams, and not by JMS selectors. On other queues it echoes the filters without applying them.",
    "footer": "It rejects a footer before the body, which is where rhea writes it.",
    "idle timeout": "It closes after three silent heartbeat intervals instead of one. The scenario leaves its interval at a minute.",
    "missing exchange": "It reports a binding from a missing exchange as a bad request.",
    "permissions": "A missing permission ends the whole session.",
    "SASL": "It requires the SASL layer.",
    "scheduled publish": "It ignores the delivery time of a publish.",
    "settling second": "It does not support the receiver settle mode `second`.",
    "transactions": "It has no transaction coordinator.",
}


class stage:
    """One library and one virtual host. `defaults` are arguments of every connection."""

    def __init__(self, t, node, driver, vhost="/", **defaults):
        self.t, self.node, self.driver, self.vhost, self.defaults = t, node, driver, vhost, defaults
        self.is_rabbitmq = isinstance(node, rabbitmq_peer.rabbitmq)

    def play(self, steps):
        try:
            steps(self)
        except AssertionError:
            self.t.note(f"with {self.driver.name} in the virtual host {self.vhost}")
            raise

    def either(self, difference, ours, theirs):
        require(difference in DIFFERENCES, f"the difference {difference!r} is not explained")
        return theirs if self.is_rabbitmq else ours

    def rabbitmq_refuses(self, difference, condition, kind="detach", only_with=None):
        """RabbitMQ must end the body in this way; Posthorn must complete it."""
        is_refused = self.either(difference, False, only_with in (None, self.driver.name))
        return ends(kind, condition) if is_refused else contextlib.nullcontext()

    def api(self, method, path, body=None):
        return rabbitmq_peer.request(self.node.http_port, method, path, body)

    def pump(self, timeout):
        for key, changes in self.driver.events(timeout):
            endpoint.by_key[key].update(**changes)

    def connect(self, **arguments):
        return connection(self, **{"port": self.node.port, "container_id": str(uuid.uuid4()), "hostname": f"vhost:{self.vhost}",
                                   "login": ("guest", "guest"), **self.defaults, **arguments})


def drivers(t):
    made = proton_driver(), rhea_driver(t)
    for each in made:
        t.on_exit(each.stop)
    return made


def add_vhost(t, node, name):
    if t.suite.peer:
        return node.vhost(t)
    rabbitmq_peer.request(node.http_port, "PUT", f"vhosts/{name}", {})
    rabbitmq_peer.request(node.http_port, "PUT", f"permissions/{name}/guest", dict.fromkeys(("configure", "write", "read"), ".*"))
    return name


def scenario(steps, options=()):
    """Makes a test that plays the scenario with each library. With `--peer PORT --rabbitmq PORT,HTTP_PORT`, the broker is RabbitMQ."""
    @functools.wraps(steps)
    def test(t):
        if t.suite.peer and not t.suite.options.rabbitmq:
            raise skip("--peer also needs --rabbitmq")
        node = rabbitmq_peer.shared(t) if t.suite.peer else t.node(options=["--password-hash", "sha256", *options])
        names = ["proton", "rhea"] + ["rhea-websocket"] * (not t.suite.peer)  # RabbitMQ's open-source edition has no AMQP over WebSocket.
        vhosts = [add_vhost(t, node, name) for name in names]
        proton, rhea = drivers(t)
        for vhost, driver, defaults in zip(vhosts, (proton, rhea, rhea), ({}, {}, {"websocket": True})):
            stage(t, node, driver, vhost, **defaults).play(steps)
    return test


class endpoint:
    by_key = {}

    def __init__(self, s, parent=None, key=None):
        self.s, self.parent, self.key, self.end = s, parent, key or uuid.uuid4().hex[:16], None
        self.by_key[self.key] = self

    def call(self, command, **arguments):
        return self.s.driver.call(command, self.key, **arguments)

    def update(self, end=None, **changes):
        vars(self).update(changes, end=self.end or end)

    def check(self):
        if self.end:
            kind, error = self.end
            raise ended(kind, error and error.condition, error and error.description)
        if self.parent:
            self.parent.check()

    def until(self, what, condition, within=WITHIN):
        deadline = time.monotonic() + within
        while not (value := condition()):
            self.check()
            require(time.monotonic() < deadline, f"not within {within:g} s: {what}")
            self.s.pump(0.05)
        return value

    def await_end(self, within=WITHIN):
        """Always raises `ended`."""
        self.until("the broker ends it", lambda: False, within)


class connection(endpoint):
    """It has one session. `login` is a user and password, a SASL mechanism, or None. `active` is the latest `rabbitmq:active`."""

    def __init__(self, s, **arguments):
        super().__init__(s)
        self.remote, self.active, self.heartbeats, self.management = None, None, 0, None
        self.call("connect", **arguments)
        self.until("the session begins", lambda: self.remote)

    def update(self, end=None, heartbeat=False, **changes):
        super().update(end, heartbeats=self.heartbeats + heartbeat, **changes)

    def sender(self, target, source=None, **fields):
        return link(self, role=False, source=terminus("source", source), target=terminus("target", target), **fields)

    def receiver(self, source, credit=0, target=None, **fields):
        made = link(self, role=True, source=source and terminus("source", source), target=terminus("target", target), **fields)
        return made.flow(credit) if credit else made

    def manage(self, method, path, body=None):
        if not self.management:
            pair = {"name": "management", "source": "/management", "target": "/management", "snd_settle_mode": 1, "properties": {"paired": True}}
            self.management = self.sender(**pair), self.receiver(**pair)
        requests, responses = self.management
        properties = {"message_id": str(uuid.uuid4()), "to": path, "subject": method, "reply_to": "$me"}
        responses.flow(1)
        # Proton would leave out a null body, which RabbitMQ requires.
        requests.transfer(message(value=body, properties=properties), verbatim=body is None, settled=True)
        response = responses.one().settle()
        equal((response.properties.correlation_id, response.application["http:response"]), (properties["message_id"], "1.1"))
        return int(response.properties.subject), response.body

    def queue(self, name, kind="classic", **arguments):
        """Declares a durable queue and returns its address. `max_length` is the argument `x-max-length`."""
        arguments = {"x-" + key.replace("_", "-"): value for key, value in {"queue_type": kind, **arguments}.items()}
        status, body = self.manage("PUT", f"/queues/{name}", {"durable": True, "arguments": arguments})
        equal(status, 201, str(body))
        return f"/queues/{name}"

    def await_ready(self, queue, count):
        self.until(f"{queue} has {count} ready messages", lambda: self.manage("GET", queue)[1]["message_count"] == count)

    def rest(self, source, **fields):
        """Consumes all that the source has now, and returns the bodies."""
        receiver = self.receiver(source, **fields)
        found = [each.settle() for each in receiver.drain()]
        receiver.detach()
        return bodies(found)

    def close(self):
        self.call("close")
        equal(self.until("the broker closes", lambda: self.end), ["close", None])


class link(endpoint):
    """`terminus` is the broker's source or target. A refused attach raises `ended`."""

    def __init__(self, parent, name=None, **fields):
        super().__init__(parent.s, parent)
        self.terminus, self.inbox = None, []
        self.call("attach", connection=parent.key, name=name or self.key, **fields)
        self.until("the broker attaches", lambda: self.terminus)

    def update(self, end=None, delivery=None, **changes):
        super().update(end, **changes)
        if delivery:
            self.inbox.append(incoming(self, *delivery))

    def credit(self):
        return self.call("credit")

    def transfer(self, payload, verbatim=False, **fields):
        """Waits for credit. The library encodes the message in its own way, unless `verbatim` is set."""
        self.until("the link has credit", lambda: self.credit() > 0)
        return outgoing(self, bytes(payload) if verbatim else self.call("encode", payload=bytes(payload)), **fields)

    def send(self, body, **sections):
        return self.transfer(message(body, **{"header": DURABLE, **sections})).outcome()

    def publish(self, *contents, **sections):
        sent = [self.transfer(message(body, **{"header": DURABLE, **sections})) for body in contents]
        equal([each.outcome() for each in sent], [make("accepted")] * len(sent))
        return self

    def flow(self, credit):
        """Adds credit."""
        self.call("flow", credit=credit, drain=False)
        return self

    def one(self):
        return self.until("a message arrives", lambda: self.inbox).pop(0)

    def take(self, count):
        return [self.one() for _ in range(count)]

    def drain(self, credit=100):
        self.call("flow", credit=credit, drain=True)
        return self.finish_drain()

    def finish_drain(self):
        self.until("the drain completes", lambda: not self.call("is_draining"))
        equal(self.credit(), 0, "the credit after a drain")
        self.s.pump(0)
        return self.take(len(self.inbox))

    def detach(self, closed=True):
        self.call("detach", closed=closed)
        equal(self.until("the broker detaches", lambda: self.end), ["detach", None])


class outgoing(endpoint):
    def __init__(self, parent, payload, **fields):
        super().__init__(parent.s, parent)
        self.payload, self.state = payload, None
        self.call("send", link=parent.key, payload=payload, **fields)

    def outcome(self):
        return self.until("the broker settles the transfer", lambda: self.state)


class incoming(endpoint, parsed):
    def __init__(self, parent, key, payload, is_settled):
        endpoint.__init__(self, parent.s, parent, key)
        parsed.__init__(self, payload)
        self.is_settled = is_settled

    def settle(self, kind="accepted", settled=True, **fields):
        self.call("update", state=make(kind, **fields), settled=settled)
        return self


class transaction:
    def __init__(self, coordinator):
        self.coordinator = coordinator
        self.id = self.control(coordinator, "declare", None).txn_id

    @staticmethod
    def control(coordinator, request, *fields):
        return coordinator.transfer(message(described(f"amqp:{request}:list", list(fields))), verbatim=True).outcome()

    def publish(self, sender, body):
        sent = sender.transfer(message(body, header=DURABLE), state=make("transactional_state", txn_id=self.id))
        equal(sent.outcome(), make("transactional_state", txn_id=self.id, outcome=make("accepted")))
        return self

    def accept(self, delivery):
        delivery.settle("transactional_state", settled=False, txn_id=self.id, outcome=make("accepted"))
        return self

    def discharge(self, fail=False):
        return self.control(self.coordinator, "discharge", self.id, fail)
