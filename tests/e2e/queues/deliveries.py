"""These tests find who gets which delivery, and what is known of those that failed: limits of channels, cancels, crashes, and
headers that do not fit a client's frames."""
import time

from behaviours_stage import bodies, get_soon, got, long, open_channel, own_queue, publish, quorum_queue, silent, wait_for
from harness import equal, poll, require, skip
from quorum_timing import metric, quorum


def limit(channel, count):
    channel.call("basic.qos", prefetch_count=count, **{"global": True})


# --- limits of channels [44] -----------------------------------------------------------------------------------------------


def own_behaviour(t):
    if t.suite.peer:
        raise skip("RabbitMQ 4.3 knows no limit for a channel any more")


def test_a_limit_for_a_channel_reaches_consumers_that_are_there_44(t):
    """As Celery sets it: one message at first, and one more for each task that is not due yet."""
    own_behaviour(t)
    channel = open_channel(t)
    watcher, queue = channel.owner.channel(2), own_queue(t, channel)
    limit(channel, 1)
    channel.consume(queue)
    publish(watcher, queue, *[b"%d" % n for n in range(6)])
    held = channel.deliveries(1)
    silent(channel, "basic.deliver", seconds=0.05)
    limit(channel, 3)
    equal(bodies(channel.deliveries(2)), [b"1", b"2"])
    silent(channel, "basic.deliver", seconds=0.05)
    limit(channel, 1)  # nothing is taken back, and nothing more comes before all but one are answered
    channel.send("basic.ack", delivery_tag=held[0].delivery_tag)
    silent(channel, "basic.deliver", seconds=0.05)
    channel.send("basic.ack", delivery_tag=0, multiple=True)
    equal(bodies(channel.deliveries(1)), [b"3"])
    limit(channel, 0)
    equal(bodies(channel.deliveries(2)), [b"4", b"5"], "0 is no limit")


def test_the_first_limit_counts_what_is_held_already_44(t):
    own_behaviour(t)
    channel = open_channel(t)
    watcher = channel.owner.channel(2)
    one, two = own_queue(t, channel), own_queue(t, channel)
    channel.consume(one)
    channel.consume(two)
    publish(watcher, one, b"0", b"1", b"2")
    channel.deliveries(3)
    limit(channel, 2)
    publish(watcher, two, b"3", b"4", b"5")
    silent(channel, "basic.deliver", seconds=0.05)
    channel.send("basic.ack", delivery_tag=2, multiple=True)
    equal(bodies(channel.deliveries(1)), [b"3"])
    silent(channel, "basic.deliver", seconds=0.05)
    equal(watcher.count(two)[0], 2)


def test_consumers_under_a_limit_for_a_channel_take_turns_44(t):
    own_behaviour(t)
    for arguments in ({}, {"x-priority": 1}):
        channel = open_channel(t)
        queue = own_queue(t, channel)
        limit(channel, 1)
        tags = [channel.consume(queue, arguments=arguments) for _ in range(3)]
        publish(channel.owner.channel(2), queue, *[b"x"] * 12)
        served = []
        for _ in range(12):
            message = channel.wait("basic.deliver")
            served.append(message.consumer_tag)
            channel.send("basic.ack", delivery_tag=message.delivery_tag)
        equal([served.count(tag) for tag in tags], [4, 4, 4], f"with the arguments {arguments}")


def test_a_limit_for_a_channel_is_shared_by_its_queues_44(t):
    """Each of them has its turn, however much the others hold."""
    own_behaviour(t)
    channel = open_channel(t)
    watcher = channel.owner.channel(2)
    queues = [own_queue(t, channel) for _ in range(3)]
    for n, queue in enumerate(queues):
        publish(watcher, queue, *[b"%d" % n] * 20)
    limit(channel, 1)
    for queue in queues:
        channel.consume(queue)
    order = []
    for _ in range(60):
        message = channel.deliveries(1)[0]
        require(not [each for each in channel.owner.inbox[1] if each.name == "basic.deliver"], "more than one at a time")
        order.append(message.body)
        channel.send("basic.ack", delivery_tag=message.delivery_tag)
    equal(sorted(order), [b"0"] * 20 + [b"1"] * 20 + [b"2"] * 20)
    for body in (b"0", b"1", b"2"):
        require(order.index(body) < 10, f"{body} had to wait for the others: {order}")


def test_both_limits_count_and_others_are_not_held_up_44(t):
    own_behaviour(t)
    channel, other = open_channel(t), open_channel(t)
    watcher, queue = channel.owner.channel(2), own_queue(t, other)
    free = own_queue(t, channel)
    limit(channel, 3)
    channel.call("basic.qos", prefetch_count=2)
    channel.consume(free)
    publish(watcher, free, *[b"%d" % n for n in range(9)])
    channel.deliveries(2)
    silent(channel, "basic.deliver", seconds=0.05)
    channel.consume(free, no_ack=True)
    channel.deliveries(7)
    # What was fetched does not count, and another channel has a limit of its own.
    publish(other, queue, *[b"%d" % n for n in range(4)])
    limit(other, 1)
    other.get(queue)
    other.consume(queue)
    equal(bodies(other.deliveries(1)), [b"1"])


def test_quorum_queues_and_streams_know_no_limit_for_a_channel_44(t):
    channel = open_channel(t)
    watcher = channel.owner.channel(2)
    one, two = quorum_queue(t, channel), quorum_queue(t, channel)
    limit(channel, 2)
    for queue in (one, two):
        publish(watcher, queue, *[b"%d" % n for n in range(5)])
        channel.consume(queue)
    channel.deliveries(4)
    silent(channel, "basic.deliver", seconds=0.05)


def test_a_node_can_do_as_rabbitmq_4_3_does_44(t):
    node = t.node(options=["--amqp-global-qos", "consumer"])
    channel = open_channel(t, node)
    watcher = channel.owner.channel(2)
    one, two = (channel.queue(exclusive=True).queue for _ in range(2))
    limit(channel, 1)
    for queue in (one, two):
        publish(watcher, queue, b"0", b"1", b"2")
        channel.consume(queue)
    channel.deliveries(2)
    limit(channel, 3)
    silent(channel, "basic.deliver", seconds=0.05)


# --- cancelled means gone [40] [54] ------------------------------------------------------------------------------------------


def test_who_was_cancelled_gets_nothing_more_54(t):
    if t.suite.peer:
        raise skip("RabbitMQ 4.3.6 goes on delivering to a consumer that it has cancelled")
    channel = open_channel(t)
    watcher, queue = channel.owner.channel(2), quorum_queue(t, channel, **{"x-consumer-timeout": 300})
    channel.call("basic.qos", prefetch_count=2)
    tag = channel.consume(queue, "mine")
    publish(watcher, queue, b"0", b"1", b"2")
    late = channel.deliveries(2)
    equal(channel.wait("basic.cancel", timeout=15).consumer_tag, tag)
    wait_for(watcher, queue, 3, 0)
    for message in late:
        channel.send("basic.ack", delivery_tag=message.delivery_tag)  # too late for the messages, and no error
    silent(channel, "basic.deliver", seconds=0.1)
    equal(watcher.count(queue), (3, 0))
    equal(channel.call("basic.cancel", consumer_tag=tag).consumer_tag, tag)
    # The tag is free, and a new consumer is a new one.
    channel.consume(queue, "mine")
    again = channel.deliveries(2)
    equal([(each.body, each.redelivered) for each in again], [(b"0", True), (b"1", True)])
    for message in again:
        channel.send("basic.ack", delivery_tag=message.delivery_tag)
    message = channel.deliveries(1)[0]
    equal(message.body, b"2")
    channel.send("basic.ack", delivery_tag=message.delivery_tag)
    wait_for(watcher, queue, 0, 1)
    watcher.call("queue.delete", queue=queue)
    channel.wait("basic.cancel")
    silent(channel, "basic.cancel", seconds=0.1)


def test_a_cancelled_consumer_lets_the_next_one_go_on_54(t):
    if t.suite.peer:
        raise skip("RabbitMQ 4.3.6 keeps a consumer that it has cancelled")
    slow, next_one = open_channel(t), open_channel(t)
    queue = quorum_queue(t, slow, **{"x-consumer-timeout": 300, "x-single-active-consumer": True})
    slow.consume(queue)
    next_one.consume(queue, arguments={"x-consumer-timeout": 60_000})
    publish(slow, queue, b"x")
    slow.deliveries(1)
    slow.wait("basic.cancel", timeout=15)
    equal(next_one.deliveries(1)[0].body, b"x")


# --- failed deliveries outlive a crash [49] --------------------------------------------------------------------------------


def restart(node):
    node.kill()
    node.start()
    return node.connect()


def test_failed_deliveries_outlive_kill_9(t):
    node, failures, queues = t.node(), 0, ("q", "classic")
    connection = node.connect()
    channel = connection.channel()
    channel.queue("dead", durable=True)
    rules = {"x-delivery-limit": 4, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
    quorum(channel, "q", **rules)
    channel.queue("classic", durable=True, arguments=rules)
    for queue in queues:
        publish(channel, queue, b"bad", delivery_mode=2)

    def fail(queue):
        message = get_soon(channel, queue, no_ack=False)
        equal(message.body, b"bad")
        channel.send("basic.reject", delivery_tag=message.delivery_tag, requeue=True)
    for _ in range(2):
        for queue in queues:
            fail(queue)
            fail(queue)
            wait_for(channel, queue, 1)  # it has come back
            publish(channel, queue, b"behind", delivery_mode=2)  # its confirm comes when what was before is written
        failures += 2
        connection.drop()
        connection = restart(node)
        channel = connection.channel()
        for queue in queues:
            bad, behind = (get_soon(channel, queue, no_ack=False) for _ in range(2))
            equal((bad.body, bad.redelivered, behind.body), (b"bad", True, b"behind"))
            if queue == "q":
                equal(bad.properties.get("headers", {}).get("x-delivery-count"), long(failures), "after a crash")
            channel.send("basic.ack", delivery_tag=behind.delivery_tag)
            channel.send("basic.nack", delivery_tag=bad.delivery_tag, requeue=True)
    for queue in queues:
        fail(queue)
        wait_for(channel, queue, 0)
    wait_for(channel, "dead", 2)
    equal(bodies(got(channel, "dead")), [b"bad", b"bad"])
    connection.drop()
    node.terminate()
    verified = t.posthorn("verify", node.data_dir)
    require(verified.returncode == 0, f"verify: {verified.stdout}{verified.stderr}")


def test_a_message_that_kills_consumer_and_node_does_not_come_back_for_ever(t):
    """Whoever gets it takes the machine with him, in the very moment in which he reads it."""
    node, most = t.node(), 2
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("dead", durable=True)
        quorum(channel, "q", **{"x-delivery-limit": most, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        channel.call("confirm.select")
        for body in (b"harmless", b"deadly", b"behind"):
            channel.publish("", "q", body, delivery_mode=2)
        channel.confirm()
    deaths = 0
    for _ in range(most + 5):
        connection = node.connect()
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=1)
        channel.consume("q")
        while True:
            message = channel.deliveries(1)[0]
            if message.body != b"harmless":
                break
            channel.send("basic.ack", delivery_tag=message.delivery_tag)
        if message.body == b"behind":
            break
        node.kill()
        deaths += 1
        connection.drop()
        node.start()
    # Nobody can know of the first time.
    equal((message.body, deaths), (b"behind", most + 2))
    channel.send("basic.ack", delivery_tag=message.delivery_tag)
    letter = get_soon(channel, "dead")
    equal((letter.body, letter.properties["headers"]["x-first-death-reason"]), (b"deadly", "delivery_limit"))
    t.note(f"{deaths} deaths at a limit of {most}")
    connection.drop()


def test_after_a_crash_a_backlog_goes_out_in_order(t):
    """The first deliveries wait for their notes; nothing overtakes them."""
    node, count = t.node(), 5000
    with node.connect() as connection:
        channel = connection.channel()
        quorum(channel, "q")
        channel.call("confirm.select")
        for n in range(count):
            channel.publish("", "q", b"%d" % n, delivery_mode=2)
        channel.confirm(timeout=30)
    with restart(node) as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=300)
        since = time.monotonic()
        channel.consume("q")
        seen = []
        while len(seen) < count:
            message = channel.wait("basic.deliver")
            seen.append(message.body)
            if len(seen) % 100 == 0:
                channel.send("basic.ack", delivery_tag=message.delivery_tag, multiple=True)
        equal(seen, [b"%d" % n for n in range(count)])
        t.note(f"{count} messages in {time.monotonic() - since:.2f} s")
        poll("all are acknowledged", lambda: channel.count("q") == (0, 1))


# --- headers that do not fit -------------------------------------------------------------------------------------------------


def test_headers_that_do_not_fit_a_clients_frames_are_told_once(t):
    node = t.node()
    with node.connect() as connection:
        connection.channel().queue("wide", durable=True)
        connection.channel(2).publish("", "wide", b"x", headers={"h": "y" * 9000})
        poll("it is there", lambda: connection.channel(3).count("wide")[0] == 1)
    for times in range(1, 4):
        with node.connect(frame_max=4096) as small:
            channel = small.channel()
            message = channel.get("wide") if times == 2 else channel.consume("wide") and channel.deliveries(1)[0]
            equal(message.body, b"x", "who can read it has it")
        poll("it is counted", lambda n=times: metric(node.front, "posthorn_deliveries_oversized_total") == n)
    told = [line for line in node.log_tail(1000).splitlines() if "do not fit the frames" in line]
    equal(len(told), 1, "once, however often it is delivered")
    require("queue 'wide' in vhost '/'" in told[0] and "90" in told[0], told[0])
    with node.connect() as connection:
        equal(connection.channel().get("wide").body, b"x")
    require(metric(node.front, "posthorn_deliveries_oversized_total") == 3, "who asks for large frames is not counted")
