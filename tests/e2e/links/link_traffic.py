"""Numbered messages that cross every kind of link at once, and the check that each arrives once and in order.

One publisher sends to the exchange `x` of the source. Each *route* carries all messages to its own queue at the destination:

  pushed, pulled   a shovel that runs at the source, or at the destination
  exchange         a federated exchange
  queue            a federated queue, whose consumer is a local shovel

These queues are read only after the last fault, so no redelivery can excuse a duplicate. The publisher never sends a number twice.
"""
import contextlib
import re
import threading

from amqp_raw import closed, gone, publish_frames
from behaviours_stage import confirming, outcome
from harness import poll
from link_stage import WITHIN, eventually, wire
from replicas import QUORUM

ROUTES = ("pushed", "pulled", "exchange", "queue")
CUTS = (("swallow", "responses"), ("mid-frame", None), ("swallow", "requests"), ("reset", None))
LOST, DUPLICATED, REORDERED, INVENTED = "lost", "duplicated", "reordered", "never published"
BATCH, AHEAD_MAX = 100, 5000
BODY, BODY_FRAME = b"#%09d", re.compile(rb"\x03\0\x01\0\0\0\x0a#(\d{9})\xce")


def violations(arrived, confirmed, sent):
    """Maps each broken rule to the first numbers that broke it. A message that was not confirmed may be missing or late."""
    found, seen, newest = {DUPLICATED: [], REORDERED: [], INVENTED: []}, set(), -1
    for number in arrived:
        if number in seen:
            found[DUPLICATED].append(number)
        elif number >= sent:
            found[INVENTED].append(number)
        elif number in confirmed:
            if number < newest:
                found[REORDERED].append(number)
            newest = max(newest, number)
        seen.add(number)
    found[LOST] = sorted(confirmed - seen)
    return {rule: numbers[:10] for rule, numbers in found.items() if numbers}


def read_numbers(site, queue, last):
    """Consumes until `last` has come and the queue is empty. Decoding each frame would take minutes in the long form."""
    channel, arrived, has_last = site.new_channel(), [], False
    count = site.ready(queue)
    channel.send("basic.consume", queue=queue, consumer_tag="c", no_ack=True)
    connection = channel.owner
    with contextlib.suppress(TimeoutError):  # The check then reports what is missing.
        while not has_last or len(arrived) < count:
            connection.read_some(WITHIN)
            fresh = [int(digits) for digits in BODY_FRAME.findall(connection.buffer)]
            del connection.buffer[:-17]  # One byte less than a body frame.
            arrived += fresh
            has_last = has_last or last in fresh
    connection.drop()
    return arrived


class numbered_publisher(threading.Thread):
    """Publishes until `wanted` messages are confirmed, and moves to another site after any failure."""

    def __init__(self, choose_site):
        super().__init__(daemon=True)
        self.choose_site, self.stopping = choose_site, threading.Event()
        self.sent, self.wanted, self.confirmed = 0, 0, set()
        self.start()

    def run(self):
        while not self.stopping.wait(0.05):
            site = self.choose_site()
            with contextlib.suppress(closed, gone, OSError), site.node.connect(vhost=site.vhost) as connection:
                self._publish(confirming(connection.channel()))

    def _publish(self, channel):
        head, tail = publish_frames("x", "k", BODY % 0, {"delivery_mode": 2}).split(BODY % 0)
        while not self.stopping.is_set():
            missing = self.wanted - len(self.confirmed)
            if missing <= 0:
                self.stopping.wait(0.01)
                continue
            batch = range(self.sent, self.sent + max(BATCH, missing // 5))
            self.sent = batch.stop
            channel.owner.send_raw(b"".join(head + BODY % number + tail for number in batch))
            answers = outcome(channel, len(batch))
            self.confirmed.update(number for number, answer in zip(batch, answers) if answer == "ack")
            if "nack" in answers:
                return

    def stop(self):
        self.stopping.set()
        self.join()


class traffic:
    """`sources` and `destinations` have a site for each node. The test's own clients avoid the node `failed`."""

    def __init__(self, t, sources, destinations, routes=ROUTES, prefetch=50, **keys):
        self.t, self.sources, self.destinations, self.routes, self.failed = t, sources, destinations, routes, None
        self.wires = {each: wire(t, each.node) for each in sources + destinations}
        self._set_up(sources[0], destinations[0], prefetch, keys)
        self.publisher = numbered_publisher(lambda: self.healthy(sources))
        t.on_exit(self.publisher.stop)

    def _set_up(self, source, destination, prefetch, keys):
        arguments = QUORUM if len(self.sources) > 1 else {"x-queue-type": "classic"}
        to_source, to_destination = ([each.uri(self.wires[each].port) for each in side] for side in (self.sources, self.destinations))
        for each in (source, destination):
            each.channel.exchange("x", "topic", durable=True)
        for route in self.routes:
            destination.declare(f"out-{route}", arguments)
            if route == "exchange":
                destination.channel.bind("out-exchange", "x", "k")
                continue
            source.declare(route, arguments)
            source.channel.bind(route, "x", "k")
            if route == "queue":
                destination.declare(route, arguments)
            runner, ends = {"pushed": (source, {"dest_uri": to_destination}), "pulled": (destination, {"src_uri": to_source}),
                            "queue": (destination, {})}[route]
            runner.shovel(route, src_queue=route, dest_queue=f"out-{route}", src_prefetch_count=prefetch, **ends, **keys)
        if "exchange" in self.routes:
            destination.federate("^(x|queue)$", to_source, queue_type=arguments["x-queue-type"], prefetch_count=prefetch, **keys)
            source.wait_bound("x", "k")

    def healthy(self, sites):
        return self.t.random.choice([each for each in sites if each.node is not self.failed])

    def arrived(self):
        def read():
            site = self.healthy(self.destinations)
            with contextlib.suppress(closed, gone, OSError), site.node.connect(vhost=site.vhost) as connection:
                channel = connection.channel()
                return {route: channel.count(f"out-{route}")[0] for route in self.routes}
            return None
        return poll("the destination's queues respond", read, WITHIN, 0.1)

    def flow(self, count):
        """Returns when `count` more messages have arrived by each route. Further ones are then on their way."""
        before, ahead = self.arrived(), min(2 * count, AHEAD_MAX)
        first, progress = len(self.publisher.confirmed), 0

        def stalled():
            nonlocal progress
            moved = {route: now - before[route] for route, now in self.arrived().items()}
            behind = [route for route in moved if moved[route] <= progress]
            progress = max(progress, min(moved.values()))
            self.publisher.wanted = first + progress + ahead
            return behind
        while progress < count:
            with self._explained():
                eventually("routes that make no progress", stalled, [])

    @contextlib.contextmanager
    def _explained(self):
        try:
            yield
        except AssertionError:
            self.t.note(f"{len(self.publisher.confirmed)} of {self.publisher.wanted} confirmed; arrived: {self.arrived()}")
            for link in self.healthy(self.sources).links() + self.healthy(self.destinations).links():
                self.t.note(str(link))
            raise

    def publish(self, count):
        self.publisher.wanted = len(self.publisher.confirmed) + count
        poll("the source confirms", lambda: len(self.publisher.confirmed) >= self.publisher.wanted, WITHIN)

    def cut(self, kind, only):
        """Cuts all connections between the two sides, until the cut has met traffic."""
        def hits():
            return sum(each.relays.hits for each in self.wires.values())
        before = hits()
        for each in self.wires.values():
            each.cut(kind, only)
        self.publish(3 * BATCH)
        poll("the cut meets traffic", lambda: hits() > before, WITHIN)
        for each in self.wires.values():
            each.mend()

    def finish(self):
        """Returns the violations of each route that has any."""
        self.flow(BATCH)
        self.publish(BATCH)
        self.publisher.stop()
        source, destination = self.sources[0], self.destinations[0]
        with self._explained():
            for queue in source.names("queues"):
                (source.wait_stored if source.is_posthorn else source.wait_ready)(queue, 0)
            if "queue" in self.routes:
                destination.wait_stored("queue", 0)
        confirmed, sent = self.publisher.confirmed, self.publisher.sent
        self.t.note(f"{len(confirmed):,} of {sent:,} messages were confirmed; arrived: {self.arrived()}")
        found = {route: violations(read_numbers(destination, f"out-{route}", max(confirmed)), confirmed, sent) for route in self.routes}
        return {route: broken for route, broken in found.items() if broken}
