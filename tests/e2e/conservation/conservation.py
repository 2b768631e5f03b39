"""On one node, every confirmed persistent message is acked, waiting, kept, or removed by a rule that the test has set."""
import conservation_audit as audit
import conservation_plan as plans
from conservation_audit import LOST, moment, sighting
from conservation_driver import play, require_conservation, seeds
from conservation_plan import AMQP091, AMQP10, DAY, HOUR, hop, queue
from harness import equal, require


def test_no_confirmed_message_is_lost(t):
    require_conservation(t, 1, t.rounds(5, short=1))


def lost_with(t, defect, first):
    """Plays a plan on a node with the defect, and returns the messages that the audit misses in this lane."""
    plan, seen, lost = play(t, seeds(t, 1)[0], 1, defect, patience=2)
    t.note(f"seed {plan.seed}: {audit.summary(plan, seen)}")
    return [seen.messages[each.number] for each in lost if each.first == first]


def test_a_delivery_limit_that_erases_is_caught(t):
    lost = lost_with(t, "limit_erases", plans.CRASHED)
    require(any(each.what == "crash" for it in lost for each in it.sightings), "the audit misses a message at which consumers have crashed")


def test_a_shovel_that_empties_its_source_into_nothing_is_caught(t):
    require(lost_with(t, "links_drop", plans.STRANDED), "the audit misses the messages of the shovel")


def test_a_seed_decides_the_plan_and_each_plan_has_all_protocols(t):
    for seed in seeds(t, 20):
        plan = plans.generate(seed, 3)
        equal(plan, plans.generate(seed, 3))
        require(plan.steps != plans.generate(seed + 1, 3).steps, "another seed gives another plan")
        equal({step.protocol for step in plan.steps if isinstance(step, plans.publish) and not plans.may_refuse(plan.queues, step.to)},
              set(plans.PUBLISHERS))


def fates(*lane, count=1, end=moment(10, 10), sightings=(), expiry=None, **history):
    """The fates of messages that were published to the first queue, one in each second. Only the first has been seen again."""
    step = plans.publish(AMQP091, plans.route("queue", "", "a", ("a",)), count, expiry=expiry)
    messages = [audit.message(step, moment(at, at), moment(at + 0.5, at + 0.5), [] if at else list(sightings)) for at in range(count)]
    plan = plans.plan(0, {each.name: each for each in lane}, (), ())
    return [each.what for each in audit.fates(plan, audit.history(messages, end=end, **history))]


def test_the_audit_finds_a_copy_only_in_its_own_lane(_):
    plain = queue("a", "classic")
    for what, fate in (("ack", "acked"), ("waiting", "waiting"), ("kept", "kept"), ("crash", LOST), ("release", LOST)):
        equal(fates(plain, sightings=[sighting(what, "a")]), [fate])
        equal(fates(plain, sightings=[sighting(what, "other")]), [LOST])
    log = queue("a", "stream", retention=DAY, onward=hop("local", "b"))
    equal(fates(log, queue("b", "classic"), sightings=[sighting("waiting", "a")]), ["waiting", LOST], "a log does not answer for its link")


def test_the_audit_excuses_only_what_a_rule_has_met(_):
    plain, stopped_for_a_day = queue("a", "classic"), moment(DAY, 10)
    equal(fates(queue("a", "classic", ttl=HOUR)), [LOST])
    equal(fates(queue("a", "classic", ttl=HOUR), end=stopped_for_a_day), ["TTL"])
    equal(fates(queue("a", "stream", retention=HOUR), end=stopped_for_a_day), [LOST])
    equal(fates(queue("a", "stream", retention=HOUR), end=moment(DAY, DAY)), ["retention"])
    equal(fates(queue("a", "classic", length_max=2), count=3), ["length limit", LOST, LOST])
    equal(fates(queue("a", "classic", length_max=2, rejects=True), count=3), [LOST] * 3)
    equal(fates(plain, count=2, restrictions=[(plans.restrict("a", ttl=1), moment(0.7, 0.7))]), [LOST, "TTL"], "a new TTL spares older messages")
    equal(fates(plain, sightings=[sighting("reject", "a", AMQP091)]), ["rejection"])
    equal(fates(plain, sightings=[sighting("reject", "a", AMQP10)]), [LOST])
    equal(fates(queue("a", "quorum", delivery_limit=1), sightings=[sighting("crash", "a")] * 2, consumed={"a"}), [LOST])


def test_the_audit_excuses_only_what_can_have_reached_the_rule(_):
    onward, plain, expiring = hop("dead letter", "b"), queue("b", "classic"), queue("b", "classic", ttl=1)
    equal(fates(queue("a", "classic", ttl=1, onward=onward), plain), [LOST], "a dead letter has to arrive")
    equal(fates(queue("a", "classic", onward=onward), plain, expiry=1), [LOST], "a dead letter loses its own TTL")
    equal(fates(queue("a", "classic", ttl=1, onward=onward), expiring), ["TTL"])
    equal(fates(queue("a", "classic", onward=onward), expiring), [LOST], "nothing has made it a dead letter")
    stranded = queue("a", "classic", onward=hop("local", "b", "unbound"))
    equal(fates(stranded, expiring), [LOST])
    equal(fates(stranded, expiring, mended={"a": moment(9.5, 9.5)}), [LOST])
    equal(fates(stranded, expiring, mended={"a": moment(5, 5)}), ["TTL"])
    equal(fates(queue("a", "classic", ttl=1, onward=hop("local", "b")), plain, sightings=[sighting("crash", "b")]), [LOST], "it had left the rule")
