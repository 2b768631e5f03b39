"""A node remembers what its clients have at replicated queues: a new leader goes on from there, unless the node was away."""
import replicas
from behaviours_stage import asker, bodies, confirming, got, open_channel, outcome, publish, silent, wait_for
from cluster_harness import cluster
from cluster_outages import DOWN_AFTER, marks
from harness import equal, poll, require, skip

SINGLE = {**replicas.QUORUM, "x-single-active-consumer": True}


def consumer_at(t, node, queue, prefetch=0, **arguments):
    channel = open_channel(t, node)
    channel.call("basic.qos", prefetch_count=prefetch)
    channel.consume(queue, "reader", **arguments)
    return channel


def expect(channel, *wanted):
    """Requires that exactly these come next. The queue's answer to a question stands behind all that it has sent before."""
    come = channel.deliveries(len(wanted))
    equal(bodies(come), list(wanted))
    channel.count(come[-1].routing_key)
    silent(channel, "basic.deliver", "basic.cancel", seconds=0.01)
    return come


def acknowledge(channel, message):
    channel.send("basic.ack", delivery_tag=message.delivery_tag)


def test_holders_readers_and_open_requests_go_on_with_the_next_leader(t):
    mq1, mq2, mq3 = group = cluster(t)
    for queue, arguments in (("work", None), ("single", SINGLE), ("log", {"x-queue-type": "stream"})):
        replicas.declare(group, queue, mq1, arguments)
    sender, fetcher, committer, waiter = (open_channel(t, node) for node in (mq2, mq3, mq2, mq3))
    publish(sender, "work", b"fetched", b"committed", b"of a cancelled", b"of a closed")
    fetched = fetcher.get("work")
    committer.call("tx.select")
    acknowledge(committer, committer.get("work"))
    cancelled = consumer_at(t, mq3, "work", 1)
    cancelled.call("basic.cancel", consumer_tag="reader")
    closed = consumer_at(t, mq2, "work", 2)
    acknowledged_late = cancelled.deliveries(1)[0]
    publish(sender, "work", b"acknowledged")
    publish(sender, "log", b"0", b"1", b"2")
    reader, tail = consumer_at(t, mq3, "log", 2, arguments={"x-stream-offset": "first"}), consumer_at(t, mq2, "log", 9)
    read = expect(reader, b"0", b"1")
    singles = [consumer_at(t, node, "single") for node in (mq3, mq2, mq3, mq2)]
    held = expect(closed, b"of a closed", b"acknowledged")

    mq1.freeze()
    acknowledge(closed, held[1])
    closed.call("channel.close")
    committer.send("tx.commit")
    waiter.send("basic.consume", queue="work")
    sender.publish("", "log", b"3")
    mq1.kill()
    sender.confirm()
    committer.wait("tx.commit-ok")
    waiter.wait("basic.consume-ok")
    require(expect(waiter, b"of a closed")[0].redelivered, "a message that comes again is not marked")
    acknowledge(cancelled, acknowledged_late)
    cancelled.call("channel.close")
    fetcher.send("basic.reject", delivery_tag=fetched.delivery_tag, requeue=True)
    expect(waiter, b"fetched")
    expect(tail, b"3")
    acknowledge(reader, read[0])
    expect(reader, b"2")
    publish(sender, "single", b"in turn")
    for each in singles:
        expect(each, b"in turn")
        each.call("channel.close")


def test_a_consumer_that_does_not_acknowledge_gets_each_message_once(t):
    mq1, mq2, mq3 = group = cluster(t)
    replicas.declare(group, "work", mq1)
    sender, taker = confirming(open_channel(t, mq2)), consumer_at(t, mq3, "work", no_ack=True)
    sent = []
    for change in (lambda: replicas.transfer("work", mq3), lambda: replicas.transfer("work", mq2),
                   lambda: replicas.transfer("work", mq1), mq1.kill):
        for _ in range(1000):
            sent.append(len(sent))
            sender.publish("", "work", f"{sent[-1]:2000}")
        change()
    sender.confirm(timeout=replicas.WITHIN)
    equal([int(each.body) for each in taker.deliveries(len(sent), replicas.WITHIN)], sent)
    taker.call("channel.close")
    wait_for(sender, "work", 0, 0)


def test_the_limit_of_a_channel_holds_with_the_next_leader(t):
    mq1, mq2, _ = group = cluster(t)
    mq1.api("PUT", "policies/%2F/ha", {"pattern": "", "definition": {"ha-mode": "all"}}, 201)
    channel = open_channel(t, mq2)
    channel.call("basic.qos", prefetch_count=2, **{"global": True})
    publish(channel, replicas.declare(group, "work", mq1, {}), b"1", b"2", b"3", b"4", b"5")
    channel.consume("work")
    held = expect(channel, b"1", b"2")
    mq1.kill()
    acknowledge(channel, held[0])
    expect(channel, b"3")
    equal(channel.count("work"), (2, 1))
    channel.call("basic.qos", prefetch_count=3, **{"global": True})
    expect(channel, b"4")


def test_a_node_that_was_down_has_lost_its_messages_and_keeps_its_consumers(t):
    mq1, mq2, mq3 = group = cluster(t, down_after=DOWN_AFTER, relayed=True)
    for queue in ("work", "idle"):
        replicas.declare(group, queue, mq1)
    other, away, committer, ask = open_channel(t, mq2), confirming(open_channel(t, mq3)), asker(t, mq3), asker(t, mq3)
    publish(other, "work", b"taken over", b"answered meanwhile", b"answered late", b"left")
    committer.channel.call("tx.select")
    acknowledge(committer.channel, committer.channel.get("work"))
    held = [away.get("work") for _ in range(3)]
    staying, leaving = consumer_at(t, mq3, "idle"), consumer_at(t, mq3, "idle")

    group.relays.isolate(mq3)
    away.publish("", "work", b"refused")
    equal(outcome(away), ["nack"])
    answer = ask("basic.get", queue="work")
    require("406" in answer and "no majority" in answer and "'work'" in answer, answer)
    leaving.call("basic.cancel", consumer_tag="reader")
    acknowledge(away, held[0])
    wait_for(other, "work", 4)
    equal(marks([other.get("work")]), [(b"taken over", True)])

    group.relays.mend()
    wait_for(other, "idle", 0, 1)
    publish(other, "idle", b"again")
    expect(staying, b"again")
    require("partial tx completion" in committer("tx.commit"), "the acknowledgement of another's message was committed")
    acknowledge(away, held[1])
    equal(bodies(got(away, "work")), [b"left"])


def test_a_session_that_ends_within_a_lead_doubles_no_publish(t):
    mq1, _, mq3 = group = cluster(t, down_after=DOWN_AFTER, relayed=True)
    replicas.declare(group, "work", mq1)
    near, far = open_channel(t, mq1), open_channel(t, mq3)
    publish(far, "work", b"1")
    group.relays.cut(mq1, mq3, one_way=True)
    far.publish("", "work", b"2")
    mq3.wait_down(mq1)
    far.publish("", "work", b"3")
    group.relays.mend()
    far.confirm()
    equal(bodies(got(near, "work")), [b"1", b"2", b"3"])


def test_the_messages_of_a_killed_node_are_free_before_it_counts_as_down(t):
    mq1, mq2, mq3 = group = cluster(t, down_after=60)
    replicas.declare(group, "single", mq1, SINGLE)
    doomed, heir = consumer_at(t, mq3, "single"), consumer_at(t, mq2, "single")
    publish(heir, "single", b"1")
    expect(doomed, b"1")
    mq3.kill()
    equal(marks(heir.deliveries(1)), [(b"1", True)])


def test_a_node_that_stops_commits_the_last_publishes_and_answers_of_its_clients(t):
    mq1, mq2, _ = group = cluster(t)
    channel = open_channel(t, mq1)
    channel.publish("", replicas.declare(group, "work", mq1), b"acknowledged")
    first = channel.get("work")
    for _ in range(2000):
        channel.publish("", "work", bytes(2000))
    acknowledge(channel, first)
    channel.owner.close()
    equal(mq1.terminate()[0], 0)
    other = open_channel(t, mq2)
    equal((other.count("work"), other.get("work").body), ((2000, 0), bytes(2000)))


def test_a_quorum_queue_with_one_replica_is_away_with_its_node(t):
    mq1, mq2, _ = cluster(t, down_after=DOWN_AFTER)
    open_channel(t, mq1).queue("lone", durable=True, arguments={**replicas.QUORUM, "x-quorum-initial-group-size": 1})
    consumer = consumer_at(t, mq2, "lone")
    mq1.kill()
    equal(consumer.wait("basic.cancel").consumer_tag, "reader")
    ask = asker(t, mq2)
    answer = ask("basic.consume", queue="lone")
    require("404" in answer and mq1.name in answer, answer)
    mq1.start()
    mq2.wait_up(mq1)
    equal(consumer.count("lone"), (0, 0))


def wakes_with_a_delivery_in_its_socket(t, group):
    """Gives the consumer whose node has slept through a change of the leader, and the one that is active by now."""
    mq1, mq2, mq3 = group
    replicas.declare(group, "single", mq1, SINGLE)
    sleeper, heir = consumer_at(t, mq3, "single"), consumer_at(t, mq2, "single")
    group.relays.cut(mq2, mq3)
    mq3.freeze()
    publish(heir, "single", b"1")
    replicas.transfer("single", mq2)
    expect(heir, b"1")
    mq3.thaw()
    return sleeper, heir


def test_a_single_active_consumer_that_has_slept_gets_nothing_old(t):
    group = cluster(t, down_after=60, relayed=True)
    sleeper, heir = wakes_with_a_delivery_in_its_socket(t, group)
    replicas.transfer("single", group[0])
    poll("both consume", lambda: group[0].api("GET", "queues/%2F/single")["consumers"] == 2)
    publish(sleeper, "single", b"2")
    expect(heir, b"2")
    silent(sleeper, "basic.deliver", "basic.cancel")
    heir.call("channel.close")
    expect(sleeper, b"1", b"2")


def test_without_permits_it_does(t):
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    group = cluster(t, down_after=60, relayed=True, environment={"POSTHORN_FAULT": "no_permit"}, start=False)
    for each in group:
        each.binary = t.suite.options.faulty_node
    group.start()
    equal(bodies(wakes_with_a_delivery_in_its_socket(t, group)[0].deliveries(1)), [b"1"])
