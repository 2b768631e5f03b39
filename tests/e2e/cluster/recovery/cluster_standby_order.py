"""The groups of a standby wait for each other only if the cluster uses transactions: docs/transactions.md."""
from behaviours_stage import get_soon, open_channel
from cluster_harness import cluster
from cluster_standby import add_standbys, content, promote, send, shown, start_following, wait_followed
from harness import equal, poll
from replicas import QUORUM, WITHIN, declare, lead_from
from transacted_clients import COMMITTED, amqp091_session, move

MORE_THAN_MAY_WAIT = [bytes(2**20)] * 18


def two_groups(t):
    group = cluster(t, options=["--cluster-spread", "false"], relayed=True, down_after=2)
    declare(group, "source", group[0], {**QUORUM, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"})
    declare(group, "target", group[1])
    send(group[0], "source", [b"a", b"b"])
    return group


def add_standby_without(group, unheard):
    far, = add_standbys(group)
    start_following(far)
    group.relays.cut(unheard, far)
    far.wait_down(unheard)
    return far


def dead_letter_and_flood(t, group):
    channel = open_channel(t, group[1])
    channel.send("basic.reject", delivery_tag=get_soon(channel, "source", timeout=WITHIN, no_ack=False).delivery_tag, requeue=False)
    get_soon(channel, "target", timeout=WITHIN, no_ack=True)
    send(group[1], "target", MORE_THAN_MAY_WAIT)


def promote_when_level_with(group, heard, far):
    def lags():
        return [one["lag"] for each in heard.api("GET", "cluster")["groups"] if each["leader"] == heard.name
                for one in each["replicas"] if one["node"] == far.name]
    poll(f"the standby has the groups of {heard}", lambda: set(lags()) == {0}, WITHIN, 0.1)
    main = [each for each in group if each is not far]
    for each in main:
        each.freeze()
    for each in main:
        each.kill()
    for each in main:
        far.wait_down(each)
    promote(far)


def test_no_group_waits_without_transactions(t):
    group = two_groups(t)
    far = add_standby_without(group, group[0])
    dead_letter_and_flood(t, group)
    promote_when_level_with(group, group[1], far)
    equal(len(content(far, "target")), len(MORE_THAN_MAY_WAIT))


def test_the_first_transaction_stays_whole(t):
    group = two_groups(t)
    far = add_standby_without(group, group[0])
    send(group[1], "target", [b"plain"])
    equal(move(amqp091_session(group[2]), ["source"], ["target"]), COMMITTED)
    promote_when_level_with(group, group[1], far)
    equal([content(far, queue) for queue in ("source", "target")], [[b"a", b"b"], [b"plain"]])


def test_a_standby_is_incomplete_while_a_group_is_too_far_ahead(t):
    """The only transaction precedes both the standby and a restart of all nodes."""
    group = two_groups(t)
    equal(move(amqp091_session(group[0]), ["source"], ["target"]), COMMITTED)
    group[1].api("DELETE", "queues/%2F/target/contents", status=204)
    group.stop()
    group.start()
    for queue, node in zip(("source", "target"), group):
        lead_from(group, queue, node)
    far = add_standby_without(group, group[0])
    dead_letter_and_flood(t, group)
    poll("the standby has no complete copy", lambda: shown(far, far)["complete_until"] is None, WITHIN, 0.1)
    group.relays.mend()
    wait_followed(far, far)
