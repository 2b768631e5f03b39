"""Exceptions in the actors and connections of three nodes. exceptions.py has those of a node alone."""
import replicas
from behaviours_stage import get_soon
from cluster_harness import cluster
from directories import logged
from exceptions import WORK, WORK_PATH, answer_to, confirming, restart, stopped
from flow import declare
from harness import closes, equal, poll
from injection import injector, not_yet_healthy, storm


def faulty_cluster(t):
    group = cluster(t, 3, start=False, one_replica=".*")
    injectors = [injector(t, each) for each in group]
    group.start()
    replicas.wait_whole(group)
    return group, injectors


def test_exceptions_under_load(t):
    """The long form is --rounds 1000."""
    _, injectors = faulty_cluster(t)
    t.note(storm(t, injectors).run(t.rounds(80)))


def test_an_exception_in_a_proxy_closes_its_client_and_the_node_goes_on(t):
    group, (_, inject, _) = faulty_cluster(t)
    mq1, mq2, mq3 = group
    replicas.declare(group, "work", mq1)
    victim, other = confirming(mq2, arguments=replicas.QUORUM), confirming(mq2, arguments=replicas.QUORUM)
    equal(answer_to(other, b"before"), "basic.ack")
    inject.throw("proxy.forwarding", WORK)
    with closes(320, "CONNECTION_FORCED - an internal error: the node's log has the reason", "connection"):
        answer_to(victim, b"lost")
    logged(mq2, "restarts its cluster sessions and Raft groups after an internal error: injected at proxy.forwarding")
    equal(answer_to(other, b"after"), "basic.ack")
    reader = mq3.connect().channel()
    equal([reader.get("work", no_ack=True).body for _ in range(3)], [b"before", b"after", b""])


def test_a_replicated_queue_takes_each_publish_once_and_stops_alone(t):
    group, (inject, _, _) = faulty_cluster(t)
    mq1, mq2, mq3 = group
    replicas.declare(group, "work", mq1)
    channel, sites = confirming(mq2, arguments=replicas.QUORUM), ("mailbox.accepted", "mailbox.batch_sent", "mailbox.written")
    for site in sites:
        inject.throw(site, WORK)
        equal(answer_to(channel, site), "basic.ack")
        pending = not_yet_healthy([mq1])
        poll("the queue counts as healthy", lambda pending=pending: not pending())
    equal(len(inject.thrown()), 3, "exceptions")
    inject.throw("mailbox.received", WORK, 1000)
    equal(answer_to(channel, b"poison"), "basic.nack")
    inject.clear()
    equal(answer_to(channel, b"after the poison"), "basic.ack")
    inject.throw("mailbox.dispatched", WORK, 1000)
    equal(answer_to(channel, b"never stored"), "basic.nack")
    poll("the queue is a problem", lambda: stopped(mq1) == [WORK_PATH])
    inject.clear()
    restart(mq1, WORK_PATH)
    reader = mq3.connect().channel()
    equal([reader.get("work", no_ack=True).body.decode() for _ in range(5)], [*sites, "after the poison", ""])


def test_no_client_of_a_replicated_queue_commits_an_acknowledgement_that_a_failure_has_undone(t):
    group, (inject, _, _) = faulty_cluster(t)
    mq1, mq2, _ = group
    replicas.declare(group, "work", mq1)
    channel, workers = confirming(mq2, arguments=replicas.QUORUM), [mq2.connect().channel() for _ in range(2)]
    for worker in workers:
        equal(answer_to(channel, b"held"), "basic.ack")
        worker.call("tx.select")
        worker.send("basic.ack", delivery_tag=worker.get("work").delivery_tag)
    inject.throw("mailbox.accepted", WORK)
    equal(answer_to(channel, b"fails"), "basic.ack")
    for worker in workers:
        with closes(406, "PRECONDITION_FAILED - partial tx completion"):
            worker.call("tx.commit")


def test_a_stopped_outbox_keeps_its_messages_when_the_receiver_is_replaced(t):
    group, (inject, _, _) = faulty_cluster(t)
    mq1, _, mq3 = group
    declare("target", mq3, mq1)
    expiring = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"}
    channel, sent = confirming(mq1, arguments=expiring), []
    mq3.wipe()
    inject.throw("outbox.arrived", "", 1000)

    def send_until_stopped():
        sent.append(b"%d" % len(sent))
        equal(answer_to(channel, sent[-1]), "basic.ack")
        return stopped(mq1)
    (path,) = poll("the outbox has stopped", send_until_stopped, replicas.WITHIN)
    inject.clear()
    mq3.spawn()
    logged(mq1, "wait until the outbox for", replicas.WITHIN)
    restart(mq1, path)
    mq3.wait_ready(replicas.WITHIN)
    reader = mq3.connect().channel()
    equal([get_soon(reader, "target", timeout=replicas.WITHIN).body for _ in sent], sent)
