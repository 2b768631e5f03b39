"""Consumer groups of real clients on one node."""
import sys

from harness import equal, require
from kafka_members import PARTITIONS, TOPIC, consumers, kill_coordinators, owners_after, rebalance_count
from kafka_stage import current_python, one_node

COOPERATIVE = {"partition.assignment.strategy": "cooperative-sticky"}


def join_freeze_and_leave(t, python=sys.executable, settings=None, second="confluent_kafka"):
    """Returns how many partitions the first member gave up when the second one joined."""
    s = one_node(t)
    s.topic(TOPIC, PARTITIONS)
    group = consumers(s, python, settings)
    group.start("a")
    group.wait_shared_by("a")
    group.consume_a_round()
    group.start("b", module=second)
    group.wait_shared_by("a", "b")
    group.start("c", {"session.timeout.ms": 6000})
    group.wait_shared_by("a", "b", "c")
    group.consume_a_round()
    group.freeze("c")
    group.wait_shared_by("a", "b")
    group.thaw("c")
    group.wait_shared_by("a", "b", "c")
    group.stop("a")
    group.wait_shared_by("b", "c")
    group.consume_a_round()
    return next(len(partitions) for event, partitions in group.changes_of("a") if event == "revoked")


def test_librdkafka_and_kafka_python_rebalance_eagerly_in_one_group(t):
    """[kafka 13]"""
    equal(join_freeze_and_leave(t, second="kafka"), PARTITIONS)


def test_librdkafka_rebalances_cooperatively(t):
    """[kafka 13]"""
    equal(join_freeze_and_leave(t, settings=COOPERATIVE), PARTITIONS // 2)


def test_current_librdkafka_rebalances_cooperatively(t):
    """[kafka 13]"""
    equal(join_freeze_and_leave(t, current_python(), COOPERATIVE), PARTITIONS // 2)


def test_restarts_of_static_members_and_of_the_coordinator_do_not_rebalance(t):
    """[kafka 14]"""
    s = one_node(t)
    s.topic(TOPIC, PARTITIONS)
    group = consumers(s)
    for name in "ab":
        group.start(name, {"group.instance.id": name})
    group.wait_shared_by("a", "b")
    before = rebalance_count(s.node), owners_after(group.events())
    for name in "ab":
        group.stop(name)
        kill_coordinators(s.node)
        group.start(name, {"group.instance.id": name})
        group.consume_a_round()
    equal((rebalance_count(s.node), owners_after(group.events())), before)


def test_the_check_of_owners_finds_a_second_owner(_):
    events = [("a", "assigned", [0, 1]), ("a", "revoked", [1]), ("b", "assigned", [1])]
    equal(owners_after(events), {0: "a", 1: "b"})
    try:
        owners_after([*events, ("b", "assigned", [0])])
    except AssertionError:
        return
    require(False, "a partition with two owners has passed")
