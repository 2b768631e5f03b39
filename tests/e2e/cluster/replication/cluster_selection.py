"""Selectors, browsers and scheduled messages work through another node, and outlive their leader and an upgrade."""
from behaviours_stage import open_channel
from cluster_exchanges import NO_SPREAD
from cluster_harness import cluster
from harness import equal, require
from older_release import upgrade
from replicas import lead_from, transfer, wait_replicated, wait_whole
from selection import AN_HOUR, client, counted, fill

ODD = {"x-selector": "n % 2 = 1"}


def test_selectors_browsers_and_the_scheduler_outlive_their_leader(t):
    one, two, three = group = cluster(t, down_after=2, environment=NO_SPREAD, one_replica=".*")
    for kind in ("classic", "quorum", "stream"):
        fill(three, kind, range(10), kind)
    fill(three, "large", range(200), "quorum", 100_000)  # It exceeds the socket buffers and the browser's credit.
    user, browser = client(t, one), client(t, two)
    user.expect(user.consume("classic", "n > 6"), [7, 8, 9])
    equal(browser.browse("classic", "n > 4"), [5, 6])
    user.channel.queue_bind("quorum", "amq.topic", "#", arguments=ODD)
    user.send("", "quorum", 99, AN_HOUR)
    for queue in ("quorum", "stream", "large"):
        lead_from(group, queue, three)
    transfer("posthorn.scheduled", three)
    user.channel.basic_qos(prefetch_count=2)
    held = user.consume("quorum", "n IN (3, 5, 7)", acks=False)
    late = user.consume("quorum", "n > 8")
    read = user.consume("stream", "n % 4 = 3", **{"x-stream-offset": "first"})
    for numbers, expected in ((held, [3, 5]), (late, [9]), (read, [3, 7])):
        user.expect(numbers, expected)

    def lose_leader():
        require(counted(three, "browsed") < 200, "the browser is in the middle of the queue")
        for number in (10, 11):
            user.send("amq.topic", "k", number, 1000)
        three.wipe()
    equal(browser.browse("large", meanwhile=lose_leader), list(range(200)))
    equal(browser.channel.queue_declare("large", passive=True).method.message_count, 200)
    user.expect(late, [9, 11])
    user.channel.basic_ack(0, multiple=True)
    user.expect(held, [3, 5, 7])
    for number in (10, 11):
        user.send("", "stream", number)
    user.expect(read, [3, 7, 11])
    equal(len(one.api("GET", "delayed/%2F/posthorn.scheduled")), 1)
    group.start()
    wait_whole(group)
    client(t, three).send("amq.topic", "k", -2)
    equal(browser.browse("quorum"), [0, 1, 2, 4, 6, 8])


def test_selectors_and_browsers_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    fill(one, "q", [0])
    equal(client(t, three).browse("q"), [0])
    for node in (three, one):
        open_channel(t, node).bind("q", "amq.topic", "old", **ODD)
    upgrade(t, group, three)
    wait_replicated(one, "q")
    user = client(t, three)
    user.channel.queue_bind("q", "amq.topic", "new", arguments=ODD)
    for key, number in (("old", 2), ("new", 3), ("new", 4)):
        user.send("amq.topic", key, number)
    equal(user.browse("q"), [0, 3], "the selectors of both bindings apply")
