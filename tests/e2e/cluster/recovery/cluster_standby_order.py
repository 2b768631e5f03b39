"""The groups of a standby wait for each other only if the cluster uses transactions or actors: docs/broker/transactions.md."""
from behaviours_stage import get_soon, open_channel
from cluster_harness import cluster
from cluster_standby import add_standbys, content, metric, promote_when_alone, send, shown, start_following, wait_followed
from harness import equal, poll
from replicas import QUORUM, WITHIN
from transacted_clients import COMMITTED, amqp091_session, move

MORE_THAN_MAY_WAIT = [bytes(2**20)] * 18
ONE_VOTER = {**QUORUM, "x-quorum-initial-group-size": 1}  # The leaders then stay where they are.
TO_TARGET = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"}


def two_groups(t):
    group = cluster(t, 2, options=["--cluster-spread", "false"], relayed=True)
    for node, queue, arguments in zip(group, ("source", "target"), (TO_TARGET, {})):
        open_channel(t, node).queue(queue, durable=True, arguments={**ONE_VOTER, **arguments}, timeout=WITHIN)
    return group


def add_standby_without(group, unheard):
    far, = add_standbys(group)
    start_following(far)
    send(group[0], "source", [b"a", b"b"])
    wait_followed(far, far)
    group.relays.cut(unheard, far)
    return far


def dead_letter_and_flood(t, group):
    channel = open_channel(t, group[1])
    channel.send("basic.reject", delivery_tag=get_soon(channel, "source", timeout=WITHIN, no_ack=False).delivery_tag, requeue=False)
    get_soon(channel, "target", timeout=WITHIN, no_ack=False)
    send(group[1], "target", MORE_THAN_MAY_WAIT)


def lose_main_site_and_promote(group, far):
    for each in group.nodes[:2]:
        each.kill()
    promote_when_alone(far)


def test_no_group_waits_without_transactions(t):
    group = two_groups(t)
    far = add_standby_without(group, group[0])
    dead_letter_and_flood(t, group)
    count = 1 + len(MORE_THAN_MAY_WAIT)
    poll("the standby has stored both queues", lambda: metric(far, "posthorn_store_replicas_written_total") == 2 + count, WITHIN, 0.1)
    lose_main_site_and_promote(group, far)
    equal(len(content(far, "target")), count)


def test_the_first_transaction_stays_whole(t):
    group = two_groups(t)
    send(group[1], "target", [b"plain"])
    far = add_standby_without(group, group[0])
    equal(move(amqp091_session(group[1]), ["source"], ["target"]), COMMITTED)
    poll("the standby has had a second to receive the target's changes", lambda: shown(far, far)["lag_seconds"] > 1, WITHIN, 0.1)
    lose_main_site_and_promote(group, far)
    equal([content(far, queue) for queue in ("source", "target")], [[b"a", b"b"], [b"plain"]])


def test_a_standby_is_incomplete_while_a_group_is_too_far_ahead(t):
    """The only transaction precedes both the standby and a restart of all nodes."""
    group = two_groups(t)
    equal(move(amqp091_session(group[0]), [], ["source", "target"]), COMMITTED)
    group[1].api("DELETE", "queues/%2F/target/contents", status=204)
    group.stop()
    group.start()
    far = add_standby_without(group, group[0])
    dead_letter_and_flood(t, group)
    poll("the standby has no complete copy", lambda: shown(far, far)["complete_until"] is None, WITHIN, 0.1)
    group.relays.mend()
    wait_followed(far, far)
