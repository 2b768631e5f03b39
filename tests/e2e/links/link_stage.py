"""The setting of a test of shovels and federation.

A *site* is a virtual host of Posthorn or RabbitMQ. A *scenario* gets two: `here` runs the link, and `there` is its other end.
It is a test between two Posthorn nodes, and link_rabbitmq.py repeats it with RabbitMQ on either side.
"""
import contextlib
import secrets
import time
import urllib.parse

import rabbitmq_peer
from amqp_raw import closed
from behaviours_stage import bodies, confirming, got
from harness import equal
from relays import relays

WITHIN = 60.0
FAST_LOGINS = ("--password-hash", "sha256")
PASSWORD = "n0t-f0r-l0gs"
STREAM = {"x-queue-type": "stream"}


def quoted(name):
    return urllib.parse.quote(name, safe="")


def dashed(keys):
    return {name.replace("_", "-"): value for name, value in keys.items() if value is not None}


def numbers(*limits):
    return [b"%d" % number for number in range(*limits)]


def rejecting(length):
    return {"x-max-length": length, "x-overflow": "reject-publish"}


def eventually(what, read, expected):
    """Polls until read() returns `expected`. A failure shows the last value."""
    deadline = time.monotonic() + WITHIN
    while (value := read()) != expected and time.monotonic() < deadline:
        time.sleep(0.05)
    equal(value, expected, what)


class site:
    def __init__(self, t, node, vhost="/"):
        self.t, self.node, self.vhost = t, node, vhost
        self.is_posthorn = not isinstance(node, rabbitmq_peer.rabbitmq)
        self.local = f"amqp:///{quoted(vhost)}"
        self._channel = self._process = None

    def api(self, method, path, body=None, status=None, user="guest:guest"):
        """`~` in the path stands for the virtual host."""
        return rabbitmq_peer.request(self.node.http_port, method, path.replace("~", quoted(self.vhost)), body, status, user)

    def uri(self, port=None, login="guest:guest@", scheme="amqp", **options):
        return f"{scheme}://{login}127.0.0.1:{port or self.node.port}/{quoted(self.vhost)}?{urllib.parse.urlencode(options)}".rstrip("?")

    def shown(self, is_local=False):
        """Returns the URI as status and headers show it."""
        return (self.local if is_local else self.uri(login="")).removesuffix("/%2F")

    def cluster_name(self):
        return self.api("GET", "cluster-name")["name"]

    def neighbour(self):
        """Returns a new virtual host of the same broker."""
        name = f"v{secrets.token_hex(4)}"
        self.api("PUT", f"vhosts/{name}", {})
        made = site(self.t, self.node, name)
        made.permit("guest")
        return made

    def permit(self, user, **patterns):
        self.api("PUT", f"permissions/~/{user}", {"configure": ".*", "write": ".*", "read": ".*", **patterns})

    def add_user(self, name, tags="", **patterns):
        self.api("PUT", f"users/{name}", {"password": PASSWORD, "tags": tags})
        self.permit(name, **patterns)
        return f"{name}:{PASSWORD}"

    def restart(self):
        self.node.kill()
        self.node.start(WITHIN)

    def new_channel(self, **login):
        connection = self.node.connect(vhost=self.vhost, **login)
        self.t.on_exit(connection.drop)
        return confirming(connection.channel())

    @property
    def channel(self):
        if not self._channel or self._process is not self.node.process:
            self._channel, self._process = self.new_channel(), self.node.process
        return self._channel

    def declare(self, queue, arguments=None, messages=()):
        self.channel.queue(queue, durable=True, arguments=arguments)
        self.publish(queue, messages)

    def subscribe(self, queue, exchange, key):
        self.channel.exchange(exchange, "topic", durable=True)
        self.declare(queue)
        self.channel.bind(queue, exchange, key)

    def publish(self, key, messages, exchange="", **properties):
        for body in messages:
            self.channel.publish(exchange, key, body, **{"delivery_mode": 2, **properties})
        self.channel.confirm(timeout=WITHIN)

    def counts(self, queue):
        """Returns the numbers of ready messages and of consumers, or None twice if the queue does not exist."""
        try:
            return self.channel.count(queue)
        except closed as close:
            equal(close.code, 404, close.text)
            self._channel = None
            return None, None

    def ready(self, queue):
        return self.counts(queue)[0]

    def wait_ready(self, queue, count):
        eventually(f"ready messages in {queue}", lambda: self.ready(queue), count)

    def wait_consumers(self, queue, count):
        eventually(f"consumers of {queue}", lambda: self.counts(queue)[1], count)

    def wait_stored(self, queue, count):
        """Counts unacknowledged messages too."""
        eventually(f"messages in {queue}", lambda: self.api("GET", f"queues/~/{quoted(queue)}").get("messages"), count)

    def take(self, queue, count):
        """Empties the queue until at least `count` messages have come, and returns them all."""
        taken = []

        def missing():
            taken.extend(got(self.channel, queue) if self.ready(queue) else [])
            return max(0, count - len(taken))
        eventually(f"messages that have not reached {queue}", missing, 0)
        return taken

    def expect(self, queue, expected):
        taken = self.take(queue, len(expected))
        equal(bodies(taken), expected, f"the messages in {queue}")
        return taken

    def names(self, kind, prefix=""):
        return sorted(each["name"] for each in self.api("GET", f"{kind}/~") if each["name"].startswith(prefix))

    def shovel(self, name="s", user="guest:guest", **keys):
        """Sets a shovel. By default it moves the local queue `in` to the local queue `out`; None removes a default."""
        value = {"src_uri": self.local, "src_queue": "in", "dest_uri": self.local, "dest_queue": "out", "reconnect_delay": 1, **keys}
        self.api("PUT", f"parameters/shovel/~/{name}", {"value": dashed(value)}, user=user)

    def delete_shovel(self, name="s"):
        self.api("DELETE", f"parameters/shovel/~/{name}")

    def upstream(self, uri, name=None, **keys):
        # RabbitMQ restarts the links of all virtual hosts that have an upstream of the same name.
        name = name or f"u{secrets.token_hex(4)}"
        self.api("PUT", f"parameters/federation-upstream/~/{name}", {"value": dashed({"uri": uri, "reconnect_delay": 1, **keys})})
        return name

    def policy(self, pattern, **definition):
        self.api("PUT", "policies/~/federate", {"pattern": pattern, "apply-to": "all", "definition": dashed(definition)})

    def federate(self, pattern, uri, **keys):
        name = self.upstream(uri, **keys)
        self.policy(pattern, federation_upstream=name)
        return name

    def link_bindings(self, exchange):
        return [each for each in self.api("GET", "bindings/~") if each["source"] == exchange and "x-bound-from" in each["arguments"]]

    def wait_bound(self, exchange, *keys):
        eventually(f"keys that links have bound to {exchange}", lambda: {each["routing_key"] for each in self.link_bindings(exchange)}, {*keys})

    def links(self):
        """Returns shovels and federation links alike, with `name` and `state`."""
        federated = [{"name": each["upstream"], "state": each["status"], **each} for each in self.api("GET", "federation-links/~")]
        return [each for each in self.api("GET", "shovels") if each["vhost"] == self.vhost] + federated

    def wait_link(self, name="s", **fields):
        """Waits until exactly one link has the name, and it has these fields. It has to be running unless `state` is given."""
        wanted, found = {"state": "running", **fields}, []

        def read():
            found[:] = [each for each in self.links() if each["name"] == name]
            return [wanted if wanted.items() <= each.items() else each for each in found]
        eventually(f"the status of {name}", read, [wanted])
        return found[0]

    def problems(self):
        return {each["path"]: each["reason"] for each in self.api("GET", "problems") if each["code"] == "link"}

    def wait_problem(self, name, text):
        """Waits until the link is a listed problem whose reason contains the text."""
        def read():
            listed = self.problems()  # Links that fail for the same reason share one entry.
            reasons = [listed.get(each["path"]) or next((one for one in listed.values() if each["last_error"] in one), None)
                       for each in self.links() if each["name"] == name and each["last_error"]]
            return [text if reason and text.lower() in reason.lower() else reason for reason in reasons]
        eventually(f"the problem of {name}", read, [text])

    @contextlib.contextmanager
    def alarm(self, kind):
        self.api("POST", f"alarms/{kind}/raise")
        yield
        self.api("POST", f"alarms/{kind}/clear")


def posthorn_site(t, name="here", options=()):
    return site(t, t.node(name, options=[*FAST_LOGINS, "--node-name", name, *options]))


def two_sites(t):
    return posthorn_site(t), posthorn_site(t, "there")


def rabbitmq_site(t):
    rabbit = rabbitmq_peer.shared(t)
    return site(t, rabbit, rabbit.vhost(t))


def scenario(play):
    def test(t):
        play(*two_sites(t))
    test.play = play
    return test


class wire:
    """A relay in front of a broker's AMQP port. relays.py describes the kinds of cuts."""

    def __init__(self, t, node):
        self.cluster_port = node.port  # Where the relay connects to.
        self.relays = relays(t.random.random())
        t.on_exit(self.relays.close)
        self.relays.nodes.append("client")
        self.port, self.mend = self.relays.before(self), self.relays.mend

    def cut(self, kind, only=None):
        """`only` is "requests" or "responses"."""
        ends = (self, "client") if only == "responses" else ("client", self)
        self.relays.cut(*ends, kind, one_way=bool(only))
