"""Turns a seed into a plan for the test of conservation: queues, the routes to them, and steps. It talks to no node.

Queues form *lanes*. A message enters a lane at its first queue, and moves on as a dead letter or over a link. Lanes share no queue,
so each copy of a message can be followed by itself. Times are in seconds.
"""
import dataclasses
import itertools
import random

MOMENT, HOUR, DAY = 0.1, 3600, 86400
AMQP091, AMQP10, MQTT, STOMP, KAFKA, ZEROMQ, HTTP = "AMQP 0-9-1", "AMQP 1.0", "MQTT", "STOMP", "Kafka", "ZeroMQ", "HTTP"
TRANSACTIONS = tuple(f"a transaction of {each}" for each in (AMQP091, AMQP10, STOMP))
PUBLISHERS = (AMQP091, AMQP10, MQTT, STOMP, KAFKA, ZEROMQ, HTTP, *TRANSACTIONS)
CONSUMERS = (AMQP091, AMQP10, STOMP, ZEROMQ)
DEFAULT_DELIVERY_LIMIT = 20
CRASHED, STRANDED = "crashed", "stranded"  # Every plan has these queues: one that stops its consumers, and the source of a link to nowhere.
FLAWS = ("unbound", "no exchange", "no queue")


@dataclasses.dataclass(frozen=True)
class hop:
    """The way from one queue to the next. It has its flaw until a step mends it."""
    kind: str  # "dead letter", "at least once", "feed", or a shovel's: "local", "amqp091" or "amqp10"
    to: str
    flaw: str = ""

    @property
    def is_dead_letter(self):
        return self.kind in ("dead letter", "at least once")

    @property
    def is_shovel(self):
        return not self.is_dead_letter and self.kind != "feed"


@dataclasses.dataclass(frozen=True)
class queue:
    name: str
    kind: str  # "classic", "quorum", "stream", "topic" of Kafka, or "session" of MQTT
    ttl: float = None
    length_max: int = None
    rejects: bool = False  # At its length, it rejects publishes instead of dropping its head.
    delivery_limit: int = None
    retention: float = None
    onward: hop = None
    by_policy: bool = False  # A policy has its rules, instead of arguments.

    @property
    def is_log(self):
        return self.kind in ("stream", "topic")

    @property
    def is_plain(self):
        return self.kind in ("classic", "quorum")


@dataclasses.dataclass(frozen=True)
class route:
    """Where a publish goes. `queues` are those that get a copy."""
    kind: str  # "queue", "missing queue", "Kafka", "amq.topic", "alternate", or the type of an exchange
    exchange: str
    key: str
    queues: tuple = ()


@dataclasses.dataclass(frozen=True)
class publish:
    protocol: str
    to: route
    count: int
    is_mandatory: bool = False
    delay: float = None
    expiry: float = None


@dataclasses.dataclass(frozen=True)
class consume:
    """A consumer gives each delivery its verdict: "ack", "reject", "release" or "crash"."""
    protocol: str
    queue: str
    verdicts: tuple
    prefetch: int
    times: int = 1


@dataclasses.dataclass(frozen=True)
class move:
    """A transaction acks a message of the queue that `supply` fills, and publishes another."""
    protocol: str
    supply: publish
    to: route


@dataclasses.dataclass(frozen=True)
class restrict:
    """An operator policy gives a queue one more rule."""
    queue: str
    ttl: float = None
    length_max: int = None


@dataclasses.dataclass(frozen=True)
class rewire:
    """`action` is "mend", "unbind" or "delete the link", for the hop that leaves the queue."""
    queue: str
    action: str


@dataclasses.dataclass(frozen=True)
class fault:
    """It strikes in the midst of `during`. `jump` moves clocks; a lone node is its own `victim`."""
    kind: str  # "kill", "kill all", "outage", "start with a wrong clock", "set the clock", "sleep" or "lose a disk"
    victim: int
    jump: float
    during: publish


@dataclasses.dataclass(frozen=True)
class plan:
    seed: int
    queues: dict  # by name
    routes: tuple
    steps: tuple
    kept_size_max: int = None  # With a small one, the queue of kept messages fills up.

    def lane(self, name):
        """The queues that a message can pass from this one on. A log keeps its message, so what leaves it is another copy."""
        first = self.queues[name]
        return (first, *self.lane(first.onward.to)) if first.onward and not first.is_log else (first,)

    def copies(self, to):
        """The first queue of each copy of a message with this route."""
        return (*to.queues, *(self.queues[name].onward.to for name in to.queues if self.queues[name].is_log and self.queues[name].onward))


def may_refuse(queues, to):
    return not to.queues or any(queues[name].rejects for name in to.queues)


def protocols_for(to):
    own = {"queue": (ZEROMQ, *TRANSACTIONS), "missing queue": TRANSACTIONS[::2], "Kafka": (KAFKA,), "amq.topic": (MQTT,)}
    return (AMQP091, AMQP10, STOMP, HTTP, *own.get(to.kind, ()))


class _lanes:
    """Makes queues. Each method returns the name of a lane's first queue."""

    def __init__(self, chance):
        self.chance, self.queues, self.numbers = chance, {}, itertools.count()

    def add(self, kind=None, name=None, **rules):
        kind = kind or self.chance.choice(("classic", "quorum"))
        name = name or f"{kind}{next(self.numbers)}"
        self.queues[name] = queue(name, kind, by_policy=self.chance.random() < 0.4, **rules)
        return name

    def full(self):
        return self.add(length_max=self.chance.randint(1, 3), rejects=True)

    def dead_lettering(self, flaw, to):
        """A queue with one cause of dead letters. Consumers add others."""
        cause = self.chance.choice(({"ttl": MOMENT}, {"ttl": MOMENT}, {"length_max": self.chance.randint(1, 3)}))
        return self.add(onward=hop("dead letter", to, flaw), **cause)

    def any(self, depth, may_repeat=False):
        """Behind a hop that may repeat messages, no queue drops its head, because nobody could count what pushed it out."""
        pick = self.chance.choice
        way = pick(("", "dead letter", "dead letter", "at least once", "local", "amqp091", "amqp10")) if depth else ""
        onward = hop(way, self.any(depth - 1, may_repeat or way != "dead letter"), pick(("", "", *FLAWS))) if way else None
        length_max = pick((None, None, self.chance.randint(2, 8)))
        rejects = way == "at least once" or bool(length_max and (may_repeat or pick((True, False))))
        return self.add("quorum" if way == "at least once" else None, ttl=pick((None, None, MOMENT, HOUR, 45 * DAY)), length_max=length_max,
                        rejects=rejects, delivery_limit=pick((None, 1, 3)), onward=onward)

    def log(self, kind):
        way = self.chance.choice(("", "feed" if kind == "topic" else "local", "amqp091"))
        if not way:
            return self.add(kind, retention=self.chance.choice((HOUR, 7 * DAY)))
        return self.add(kind, retention=7 * DAY, onward=hop(way, self.any(0, may_repeat=True)))


def _routes(chance, queues, firsts):
    plain = [name for name in firsts if queues[name].is_plain]
    bindable = [name for name in firsts if queues[name].kind not in ("topic", "session")]
    made = [route("queue", "", name, (name,)) for name in bindable]
    made += [route("Kafka", name, "", (name,)) for name in firsts if queues[name].kind == "topic"]
    made += [route("amq.topic", "amq.topic", name, (name, *chance.sample([each for each in plain if not queues[each].rejects], 1)))
             for name in firsts if queues[name].kind == "session"]
    made += [route(kind, f"to-{kind}", "key", tuple(chance.sample(bindable, chance.randint(1, 3))))
             for kind in ("direct", "fanout", "topic", "alternate", "x-delayed-message") if chance.random() < 0.7]
    return (*made, route("missing queue", "", "missing"))


def _publish(chance, to, protocol=None):
    protocol = protocol or chance.choice(protocols_for(to))
    has_headers = protocol in (AMQP091, STOMP, HTTP)
    return publish(protocol, to, chance.randint(3, 9), protocol == AMQP091 and chance.random() < 0.3,
                   MOMENT if has_headers and chance.random() < 0.25 else None,
                   chance.choice((MOMENT, HOUR)) if has_headers and chance.random() < 0.15 else None)


def _consume(chance, name):
    protocol = chance.choice(CONSUMERS)
    verdicts = {STOMP: ("ack", "release"), ZEROMQ: ("ack",)}.get(protocol, ("ack", "reject", "release"))
    return consume(protocol, name, (*chance.choices(verdicts, k=chance.randint(0, 3)), *["crash"] * chance.randint(0, 1)) or ("crash",),
                   chance.choice((1, 3, 100)), chance.choice((1, 1, 4)))


def _faults(chance, node_count, routes):
    month = 30 * DAY
    jumps = [("kill", 0), ("outage", chance.choice((2 * DAY, month))), ("start with a wrong clock", chance.choice((month, month, -month))),
             ("set the clock", chance.choice((month, -month))), *([("sleep", 2 * HOUR)] if node_count == 1 else [("kill all", 0), ("lose a disk", 0)])]
    return [fault(kind, chance.randrange(node_count), jump, _publish(chance, chance.choice(routes))) for kind, jump in jumps]


def generate(seed, node_count):
    """Every plan has each protocol, each fault, and each way in which a message can be left without a place. The seed adds the rest."""
    chance = random.Random(seed)
    lanes = _lanes(chance)
    hazards = [lanes.add("quorum", CRASHED), lanes.add(name=STRANDED, onward=hop(chance.choice(("local", "amqp091")), lanes.add(), "unbound")),
               lanes.dead_lettering("", lanes.full()), *(lanes.dead_lettering(flaw, lanes.add()) for flaw in FLAWS)]
    source = lanes.add()
    others = [lanes.log("stream"), lanes.log("topic"), lanes.add("session"), *(lanes.any(2) for _ in range(5))]
    queues = lanes.queues
    routes = _routes(chance, queues, [*hazards, source, *others])
    direct = {each.key: each for each in routes if each.kind == "queue"}

    opening = [publish(AMQP091, direct[name], 6) for name in hazards]
    opening += [consume(chance.choice((AMQP091, STOMP)), CRASHED, ("crash",), 100, DEFAULT_DELIVERY_LIMIT + 2), publish(AMQP091, routes[-1], 3)]
    opening += [_publish(chance, chance.choice([to for to in routes if protocol in protocols_for(to) and not may_refuse(queues, to)]),
                         protocol) for protocol in PUBLISHERS]

    consumable = [name for name, each in queues.items() if each.is_plain and not (each.onward and each.onward.is_shovel)]
    hops = [name for name, each in queues.items() if each.onward and each.onward.kind != "feed" and name != STRANDED]
    steps = [_publish(chance, to) for to in (*routes, *chance.choices(routes, k=10))]
    steps += [_consume(chance, name) for name in chance.choices(consumable, k=20)]
    for protocol in TRANSACTIONS:
        targets = [to for to in routes if protocol in protocols_for(to)]
        steps += [move(protocol, publish(AMQP091, direct[source], 1), to) for to in (chance.choice(targets), targets[-1])]
    steps += [restrict(name, **chance.choice(({"ttl": MOMENT}, {"ttl": HOUR}, {"length_max": 4})))
              for name in chance.sample([name for name in others if queues[name].is_plain], 2)]
    steps += [rewire(name, chance.choice(("mend", "unbind", *["delete the link"] * queues[name].onward.is_shovel))) for name in chance.choices(hops, k=5)]
    steps += _faults(chance, node_count, routes)
    chance.shuffle(steps)
    return plan(seed, queues, routes, (*opening, *steps), chance.choice((None, None, 4096)))
