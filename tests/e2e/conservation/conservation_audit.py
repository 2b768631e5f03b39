"""Finds the fate of each copy of each confirmed message, from a plan and from what the clients saw. It talks to no node.

A copy is acked, waiting, kept, removed by a rule, or lost. A rule excuses only a message that can have come to the rule's queue,
and that can have met the rule's condition there.
"""
import collections
import dataclasses
import math
from typing import NamedTuple

from conservation_plan import AMQP091, publish

LOST = "lost"


class moment(NamedTuple):
    """Seconds by two clocks. Both count a machine's sleep, and neither follows a wall clock that is set under a running node."""
    total: float = 0.0    # TTLs go by this one, which also counts the time in which the nodes were stopped.
    running: float = 0.0  # Retention goes by this one.


NEVER = moment(math.inf, math.inf)


class sighting(NamedTuple):
    what: str  # a consumer's verdict, "waiting" or "kept"
    queue: str  # For a kept message, it is the origin that the node names.
    detail: str = ""  # the consumer's protocol, or the reason for keeping it


@dataclasses.dataclass
class message:
    step: publish
    sent: moment
    confirmed: moment = NEVER
    sightings: list = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class history:
    messages: list = dataclasses.field(default_factory=list)  # A message's index is its body.
    restrictions: list = dataclasses.field(default_factory=list)  # Each is a step `restrict`, and the moment before it.
    mended: dict = dataclasses.field(default_factory=dict)  # Each queue has the moment before its hop was first mended.
    consumed: set = dataclasses.field(default_factory=set)  # the queues that have had a consumer
    end: moment = moment()
    held: dict = dataclasses.field(default_factory=dict)  # the lengths of the queues that could not be emptied


class fate(NamedTuple):
    number: int
    first: str  # The queue at which the copy began, or the name of the missing one.
    what: str


def _latest_arrival(it, queue):
    return it.confirmed if queue.name in it.step.to.queues and not it.step.delay else NEVER


def _followers(plan, seen, it, queue, since):
    """Counts the messages that can have entered the queue behind this one. One that was refused may have entered, too."""
    return sum(other is not it and _latest_arrival(other, queue) > since
               and any(queue in plan.lane(first) for first in plan.copies(other.step.to)) for other in seen.messages)


def _rule(plan, seen, it, queue, since, expiry):
    """Names a rule that can have taken the message from this queue, where it arrived at `since` or later."""
    added = [(step, when) for step, when in seen.restrictions if step.queue == queue.name]
    if queue.is_log:
        return "retention" if seen.end.running - since.running >= queue.retention else None
    if sighting("reject", queue.name, AMQP091) in it.sightings:
        return "rejection"
    ttls = [queue.ttl, expiry, *(step.ttl for step, when in added if _latest_arrival(it, queue) > when)]
    if any(ttl and seen.end.total - since.total >= ttl for ttl in ttls):
        return "TTL"
    lengths = [each for each in (queue.length_max, *(step.length_max for step, _ in added)) if each and not queue.rejects]
    return "length limit" if lengths and _followers(plan, seen, it, queue, since) >= min(lengths) else None


def _can_be_stopped(seen, it, queue):
    """Whether a delivery limit, or a rejection in another protocol, can have made it a dead letter. Neither may remove it."""
    has_limit = queue.kind == "quorum" or queue.delivery_limit
    return (has_limit and queue.name in seen.consumed) or any(each[:2] == ("reject", queue.name) for each in it.sightings)


def _excuse(plan, seen, it, lane):
    """Follows a copy that was not found, from the last queue that has delivered it."""
    last = max((at for at, queue in enumerate(lane) if any(each.queue == queue.name for each in it.sightings)), default=0)
    since, expiry = it.sent, it.step.expiry
    for at, queue in enumerate(lane):
        has_dead_letters = queue.onward and queue.onward.is_dead_letter
        if at >= last:
            rule = _rule(plan, seen, it, queue, since, expiry)
            if rule and not has_dead_letters:
                return rule
            if has_dead_letters and not rule and not _can_be_stopped(seen, it, queue):
                return None
        if has_dead_letters:
            expiry = None
        if queue.onward and queue.onward.flaw:
            since = max(since, seen.mended.get(queue.name, NEVER))
            if since == NEVER:
                return None
    return None


def _found(it, names):
    found = {each.what for each in it.sightings if each.queue in names}
    return next((name for what, name in (("ack", "acked"), ("waiting", "waiting"), ("kept", "kept")) if what in found), None)


def fates(plan, seen):
    for number, it in enumerate(seen.messages):
        if it.confirmed == NEVER:
            continue
        if not it.step.to.queues:
            yield fate(number, it.step.to.key, _found(it, [it.step.to.key]) or LOST)
        for first in plan.copies(it.step.to):
            lane = plan.lane(first)
            yield fate(number, first, _found(it, [each.name for each in lane]) or _excuse(plan, seen, it, lane) or LOST)


def losses(plan, seen):
    return [each for each in fates(plan, seen) if each.what == LOST]


def summary(plan, seen):
    return ", ".join(f"{count} {what}" for what, count in collections.Counter(each.what for each in fates(plan, seen)).most_common())


def _shown(value):
    """Leaves out the fields that have their defaults."""
    if not dataclasses.is_dataclass(value):
        return str(value)
    given = [(each.name, getattr(value, each.name)) for each in dataclasses.fields(value) if getattr(value, each.name) not in (each.default, "")]
    return f"{type(value).__name__}({', '.join(f'{name}={_shown(each)}' for name, each in given)})"


def report(plan, seen, lost):
    """Describes each lane that has lost messages, and all that is known of each."""
    lines = [f"{len(lost)} copies of confirmed messages are lost"]
    for first in dict.fromkeys(each.first for each in lost):
        lane = plan.lane(first) if first in plan.queues else ()
        lines += [f"in the lane of {first}:", *(f"  {_shown(each)}" for each in lane)]
        lines += [f"  at {when.total:.1f} s: {_shown(step)}" for step, when in seen.restrictions if plan.queues[step.queue] in lane]
        alike = collections.defaultdict(list)
        for number in (each.number for each in lost if each.first == first):
            it = seen.messages[number]
            sightings = collections.Counter(" ".join(each).strip() for each in it.sightings if each.queue in [queue.name for queue in lane])
            alike[it.step, ", ".join(f"{text} ({count} times)" for text, count in sightings.items())].append(number)
        lines += [f"    {numbers}, sent from {seen.messages[numbers[0]].sent.total:.1f} s by {_shown(step)}: {sightings or 'never seen'}"
                  for (step, sightings), numbers in alike.items()]
    return "\n".join([*lines, f"these queues still hold messages: {seen.held or 'none'}"])
