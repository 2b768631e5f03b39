"""Selectors, browsers and scheduled messages work through another node, outlive their leader, and wait for an upgrade."""
from amqp_raw import closed
from behaviours_stage import confirming, open_channel
from cluster_exchanges import NO_SPREAD
from cluster_harness import cluster
from harness import closes, equal, poll, require
from older_release import upgrade
from replicas import WITHIN, lead_from, transfer, wait_whole
from selection import AN_HOUR, client, counted, fill

ODD = {"x-selector": "n % 2 = 1"}


def wait_supported(nodes, queue):
    def supports(node):
        with node.connect() as connection:
            try:
                connection.channel().consume(queue, arguments={"x-selector": "FALSE"})
                return True
            except closed:
                return False
    poll("all nodes accept selectors", lambda: all(supports(node) for node in nodes), WITHIN)


def test_selectors_browsers_and_the_scheduler_outlive_their_leader(t):
    one, two, three = group = cluster(t, down_after=2, environment=NO_SPREAD)
    for kind in ("classic", "quorum", "stream"):
        fill(three, kind, range(10), kind)
    fill(three, "large", range(200), "quorum", 100_000)  # It exceeds the socket buffers and the browser's credit.
    wait_supported(group, "classic")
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


def require_refusals(t, node):
    for feature, use in (("x-selector", lambda channel: channel.consume("q", arguments=ODD)),
                         ("x-selector", lambda channel: channel.bind("q", "amq.topic", "new", **ODD)),
                         ("x-browse", lambda channel: channel.consume("q", no_ack=True, arguments={"x-browse": True})),
                         ("scheduled delivery", lambda channel: (channel.publish("", "q", b"1", headers={"x-scheduled-delay": 1}), channel.confirm()))):
        with closes(406, f"PRECONDITION_FAILED - {feature} is not available until all members of the cluster are upgraded"):
            use(confirming(open_channel(t, node)))


def test_selectors_and_browsers_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    three.binary = older.program
    group.start()
    fill(one, "q", [0])
    if not older.is_before("0.3.0"):
        wait_supported(group, "q")
        equal(client(t, three).browse("q"), [0])
    for node in (three, one):
        open_channel(t, node).bind("q", "amq.topic", "old", **ODD)
    if older.is_before("0.3.0"):
        require_refusals(t, one)
    upgrade(t, group, three)
    wait_supported(group, "q")
    user = client(t, three)
    user.channel.queue_bind("q", "amq.topic", "new", arguments=ODD)
    for key, number in (("old", 2), ("new", 3), ("new", 4)):
        user.send("amq.topic", key, number)
    equal(user.browse("q"), [0, 2, 3] if older.is_before("0.3.0") else [0, 3], "a binding ignores a selector if its release did")
