"""A queue's home is down, or a client's node: what clients are told, and that all goes on by itself afterwards."""
from amqp_raw import closed
from behaviours_stage import asker, bodies, confirming, got, open_channel, outcome, publish, wait_for
from cluster_harness import cluster
from flow import declare, flow, go_on, judge
from harness import equal, poll, require

DOWN_AFTER = 2.0


def marks(messages):
    return [(each.body, each.redelivered) for each in messages]


def home_goes_down(t, silence, end, back):
    """After `silence` no answer of the home comes; `end` finishes it off, and `back` lets it return. Each gets the cluster."""
    front, home, third = group = cluster(t, down_after=DOWN_AFTER, relayed=True, one_replica=".*")
    declare("far", home, front)
    declare("other", third, front)
    consumer, publisher, question = open_channel(t, front), confirming(open_channel(t, front)), open_channel(t, front)
    publish(open_channel(t, front), "far", b"held 1", b"held 2", b"waiting", delivery_mode=2)
    consumer.call("basic.qos", prefetch_count=2)
    consumer.consume("far", "reader")
    equal(marks(consumer.deliveries(2)), [(b"held 1", False), (b"held 2", False)])

    silence(group)
    publisher.publish("", "far", b"unsettled", delivery_mode=2)
    question.send("queue.declare", queue="far", passive=True)
    end(group)
    equal(consumer.wait("basic.cancel").consumer_tag, "reader")
    equal(outcome(publisher), ["nack"], "the unsettled publish")
    try:
        raise AssertionError(f"a question to a node that is down got {question.wait('queue.declare-ok')}")
    except closed as close:
        require(close.code == 404 and home.name in close.text, f"the question that was under way: {close}")
    ask = asker(t, front)
    for method, more in (("queue.declare", {"passive": True}), ("queue.declare", {"durable": True}), ("basic.get", {}),
                         ("basic.consume", {}), ("queue.purge", {})):
        answer = ask(method, queue="far", **more)
        require(answer.startswith("channel.close 404") and home.name in answer and "'far'" in answer, f"{method} {more}: {answer}")
    publisher.publish("", "far", b"while it is down", delivery_mode=2)
    publisher.publish("", "other", b"elsewhere", delivery_mode=2)
    equal(outcome(publisher, 2), ["nack", "ack"])
    equal(bodies(got(consumer, "other")), [b"elsewhere"])
    equal(front.posthorn("list", "queues").stdout.splitlines()[1].split()[4:], ["down", "-", "-", "-", "-", home.name])

    back(group)
    poll("the queue is back", lambda: ask("queue.declare", queue="far", passive=True) == "ok", 30)
    publisher.publish("", "far", b"afterwards", delivery_mode=2)
    equal(outcome(publisher), ["ack"])
    found = got(consumer, "far")
    equal(marks(found[:2]), [(b"held 1", True), (b"held 2", True)])
    # A publish that was refused for want of an answer may have arrived all the same.
    require(bodies(found[2:]) in ([b"waiting", b"afterwards"], [b"waiting", b"unsettled", b"afterwards"]), f"{bodies(found)}")
    consumer.send("basic.ack", delivery_tag=2, multiple=True)
    equal(consumer.count("far"), (0, 0), "after a late acknowledgement")


def nothing(_):
    pass


def test_the_home_is_killed(t):
    home_goes_down(t, lambda group: group[1].freeze(), lambda group: group[1].kill(), lambda group: group[1].start())


def test_the_home_is_stopped(t):
    home_goes_down(t, lambda group: equal(group[1].terminate()[0], 0), nothing, lambda group: group[1].start())


def test_the_home_stands_still(t):
    home_goes_down(t, lambda group: group[1].freeze(), nothing, lambda group: group[1].thaw())


def test_the_home_is_cut_off(t):
    home_goes_down(t, lambda group: group.relays.isolate(group[1]), nothing, lambda group: group.relays.mend(reset=False))


def test_the_home_hears_and_is_not_heard(t):
    home_goes_down(t, lambda group: group.relays.cut(group[1], group[0], one_way=True), nothing, lambda group: group.relays.mend())


def test_outages_under_load_lose_nothing_that_was_confirmed(t):
    front, home = group = cluster(t, 2, down_after=DOWN_AFTER, relayed=True)
    busy, relays = flow(t, front, declare("work", home, front)), group.relays
    ways = [(home.kill, home.start), (lambda: relays.cut(front, home, "stall"), relays.mend),
            (lambda: relays.cut(*t.random.sample(group.nodes, 2), one_way=True), relays.mend), (home.freeze, home.thaw),
            (lambda: equal(home.terminate()[0], 0), home.start), (home.restart, home.wait_ready)]
    for number in range(t.rounds(len(ways))):
        down, back = ways[number % len(ways)]
        go_on(busy)
        cancels = busy.book.cancels
        down()
        busy.wait("the consumer is cancelled", lambda before=cancels: busy.book.cancels > before)
        back()
    judge(t, busy, outage=True)
    require({"refused", "cancelled"} <= busy.book.problems().keys(), "the rules for short cuts let these outages pass")


def test_an_answer_from_before_an_outage_takes_nothing_and_commits_nothing(t):
    front, home, _ = cluster(t, down_after=DOWN_AFTER, one_replica=".*")
    declare("work", home, front)
    plain, early, late = asker(t, front), asker(t, front), asker(t, front)
    publish(open_channel(t, front), "work", b"1", b"2", b"3", delivery_mode=2)
    stale = plain.channel.get("work").delivery_tag
    for each in (early, late):
        each.channel.call("tx.select")
        each.channel.send("basic.ack", delivery_tag=each.channel.get("work").delivery_tag)
    home.freeze()
    answers = [early("tx.commit")]
    home.restart()
    front.wait_up(home)
    answers.append(late("tx.commit"))
    require(all("406" in each for each in answers) and "partial tx completion" in answers[1], f"{answers}")
    equal(plain.channel.get("work").body, b"1")
    plain.channel.send("basic.ack", delivery_tag=stale)
    plain.channel.call("basic.recover", requeue=True)
    equal(bodies(got(plain.channel, "work")), [b"1", b"2", b"3"])


def test_what_the_clients_of_a_killed_node_held_comes_again(t):
    front, home, third = cluster(t, down_after=DOWN_AFTER, one_replica=".*")
    declare("work", home, front, third)
    doomed, heir = open_channel(t, front), open_channel(t, third)
    publish(heir, "work", b"acknowledged", b"fetched", b"held 1", b"held 2", b"waiting", delivery_mode=2)
    doomed.send("basic.ack", delivery_tag=doomed.get("work").delivery_tag)
    equal(doomed.get("work").body, b"fetched")
    doomed.call("basic.qos", prefetch_count=2)
    doomed.consume("work", exclusive=True)
    doomed.deliveries(2)
    doomed.queue("own", exclusive=True)
    front.kill()
    wait_for(heir, "work", 4, 0)
    heir.consume("work")
    equal(marks(heir.deliveries(4)), [(b"fetched", True), (b"held 1", True), (b"held 2", True), (b"waiting", False)])
    front.start()
    ask = asker(t, third)
    poll("the name of its exclusive queue is free", lambda: ask("queue.declare", queue="own", exclusive=True) == "ok")


def test_a_node_that_is_cut_off_serves_its_own_queues(t):
    lonely, other, _ = group = cluster(t, down_after=DOWN_AFTER, relayed=True, one_replica=".*")
    busy = flow(t, lonely, declare("own", lonely, other))
    go_on(busy)
    group.relays.isolate(lonely)
    lonely.wait_down(other)
    judge(t, busy)
    declare("meanwhile", other)
    group.relays.mend()
    ask = asker(t, lonely)
    poll("it learns what it has missed", lambda: ask("queue.declare", queue="meanwhile", passive=True) == "ok", 30)
