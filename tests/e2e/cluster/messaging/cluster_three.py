"""Clients of three nodes share queues of all three, and cannot tell where one lives."""
from behaviours_stage import asker, bodies, confirming, get_soon, got, open_channel, outcome, publish, silent, wait_for
from cluster_harness import cluster
from flow import declare
from harness import equal, poll, require

REPLY_TO = "amq.rabbitmq.reply-to"


def stage(t, **arguments):
    """Returns a cluster, and a channel on each of its nodes."""
    group = cluster(t, one_replica=".*", **arguments)
    return group, [open_channel(t, node) for node in group]


def queue_on_each(group, channels):
    """They are all bound to amq.fanout."""
    queues = [declare(f"on-{node}", node, *group) for node in group]
    for channel in channels:
        for queue in queues:
            channel.bind(queue, "amq.fanout")
    return queues


def numbered(count):
    return [b"%d" % number for number in range(count)]


def test_a_fanout_reaches_queues_of_all_nodes_from_each(t):
    group, channels = stage(t)
    queues = queue_on_each(group, channels)
    for body in numbered(200):
        for node, channel in zip(group, channels):
            confirming(channel).publish("amq.fanout", node.name, body, delivery_mode=2)
    for channel in channels:
        channel.confirm()
    for at, queue in enumerate(queues):
        equal([channel.count(queue)[0] for channel in channels], [600] * 3, queue)
        channels[at - 1].consume(queue, no_ack=True)
        found = channels[at - 1].deliveries(600)
        for node in group:
            equal([each.body for each in found if each.routing_key == node.name], numbered(200), f"from {node} in {queue}")


def test_a_confirm_waits_for_every_node_and_one_refusal_makes_a_nack(t):
    group, channels = stage(t, down_after=30)
    queues, publisher = queue_on_each(group, channels), confirming(channels[0])
    publisher.bind(declare("short", group[1], group[0], **{"x-max-length": 1, "x-overflow": "reject-publish"}), "amq.fanout")
    group[2].freeze()
    publisher.publish("amq.fanout", "", b"first", delivery_mode=2)
    wait_for(channels[1], queues[1], 1)
    silent(publisher, "basic.ack", "basic.nack")
    group[2].thaw()
    publisher.publish("amq.fanout", "", b"second", delivery_mode=2)
    equal(outcome(publisher, 2), ["ack", "nack"])


def test_a_message_may_name_a_queue_that_was_declared_just_before(t):
    """A server answers to the queue that a request names, though its node may hear of that queue and of the request at once."""
    group, (client, _, server) = stage(t)
    server.consume(declare("requests", group[1], *group), no_ack=True)
    for body in numbered(50):
        answers = client.queue("", exclusive=True).queue
        client.publish("", "requests", body, reply_to=answers)
        request = server.wait("basic.deliver")
        server.publish("", request.properties["reply_to"], request.body)
        equal(get_soon(client, answers).body, body)


def test_one_name_declared_on_all_at_once_is_one_queue(t):
    _, channels = stage(t)
    for number in range(20):
        for channel in channels:
            channel.send("queue.declare", queue=f"q{number}", durable=True)
        for channel in channels:
            channel.wait("queue.declare-ok")
            publish(channel, f"q{number}", b"x")
        equal([channel.count(f"q{number}")[0] for channel in channels], [3] * 3)


def test_consumers_of_all_nodes_share_a_queue_and_hear_of_its_end(t):
    group, channels = stage(t)
    declare("work", *group)
    for channel in channels:
        channel.call("basic.qos", prefetch_count=10)
        channel.consume("work", "worker")
    publish(channels[1], "work", *numbered(35))
    equal(sorted(int(each.body) for channel in channels for each in channel.deliveries(10)), list(range(30)))
    equal(open_channel(t, group[2]).call("queue.delete", queue="work").message_count, 5)
    equal([channel.wait("basic.cancel").consumer_tag for channel in channels], ["worker"] * 3)


def test_a_single_active_consumer_is_one_in_the_cluster(t):
    group, (last, first, second) = stage(t, down_after=2)
    declare("single", *group, **{"x-single-active-consumer": True})
    for channel in (first, second, last):
        channel.consume("single")
    publish(last, "single", *numbered(20))
    equal(bodies(first.deliveries(20)), numbered(20))
    for leave, heir in ((first.owner.close, second), (group[2].kill, last)):
        silent(heir, "basic.deliver")
        leave()
        equal([(each.body, each.redelivered) for each in heir.deliveries(20)], [(body, True) for body in numbered(20)])


def test_exclusive_consumers_and_queues_lock_out_other_nodes(t):
    group, (_, owner, _) = stage(t)
    owner.queue("own", exclusive=True)
    owner.consume(declare("work", *group), exclusive=True)
    for node in group:
        ask = asker(t, node)
        equal(ask("basic.consume", queue="work"), "channel.close 403 ACCESS_REFUSED - queue 'work' in vhost '/' in exclusive use (60, 20)")
        answer = ask("basic.get", queue="own")
        require(answer.startswith("channel.close 405"), answer)
    owner.owner.close()
    poll("the queue is free", lambda: ask("basic.consume", queue="work", exclusive=True) == "ok")
    poll("the exclusive queue is gone", lambda: ask("basic.get", queue="own").startswith("channel.close 404"))


def test_a_transaction_spans_queues_of_all_nodes(t):
    group, channels = stage(t)
    queues, (worker, other, _) = queue_on_each(group, channels), channels
    for queue in queues:
        publish(other, queue, b"taken", delivery_mode=2)
    worker.call("tx.select")
    tags = [worker.get(queue).delivery_tag for queue in queues]
    for end in ("tx.rollback", "tx.commit"):
        worker.publish("amq.fanout", "", end, delivery_mode=2)
        worker.send("basic.ack", delivery_tag=tags[-1], multiple=True)
        equal([worker.count(queue)[0] for queue in queues], [0] * 3, f"before {end}")
        worker.call(end)
    group.stop()
    group.start()
    reader = open_channel(t, group[2])
    equal([bodies(got(reader, queue)) for queue in queues], [[b"tx.commit"]] * 3, "after kill -9 of all")


def test_a_stream_is_read_on_each_node_from_its_own_offset(t):
    group, channels = stage(t)
    declare("log", *group, **{"x-queue-type": "stream"})
    publish(channels[1], "log", *numbered(200), delivery_mode=2)
    for channel, offset in zip(channels, ("next", 150, "first")):
        channel.call("basic.qos", prefetch_count=7)
        channel.consume("log", arguments={"x-stream-offset": offset})
    publish(channels[2], "log", *numbered(220)[200:], delivery_mode=2)
    for channel, first in zip(channels, (200, 150, 0)):
        for number in range(first, 220):
            message = channel.wait("basic.deliver")
            equal((int(message.body), message.properties["headers"]["x-stream-offset"].value), (number, number))
            channel.send("basic.ack", delivery_tag=message.delivery_tag)


def test_direct_replies_find_clients_of_other_nodes(t):
    group, clients = stage(t)
    server = confirming(open_channel(t, group[2]))
    server.consume(declare("requests", group[1], *group), no_ack=True)
    for node, client in zip(group, clients):
        client.consume(REPLY_TO, no_ack=True)
        for body in numbered(20):
            client.publish("", "requests", body, reply_to=REPLY_TO, correlation_id=node.name)
    for request in server.deliveries(60):
        server.publish("", request.properties["reply_to"], request.body, correlation_id=request.properties["correlation_id"])
    server.confirm()
    for node, client in zip(group, clients):
        equal([(each.properties["correlation_id"], each.body) for each in client.deliveries(20)],
              [(node.name, body) for body in numbered(20)])


def test_the_limit_of_a_channel_spans_queues_of_all_nodes(t):
    group, channels = stage(t)
    queues, reader, found = queue_on_each(group, channels), channels[0], []
    for queue in queues:
        publish(channels[1], queue, *numbered(10))
    reader.call("basic.qos", prefetch_count=5, **{"global": True})
    for queue in reversed(queues):
        reader.consume(queue, queue)
    for _ in range(6):
        found += reader.deliveries(5)
        silent(reader, "basic.deliver")
        reader.send("basic.ack", delivery_tag=found[-1].delivery_tag, multiple=True)
    for queue in queues:
        equal([(each.body, each.redelivered) for each in found if each.consumer_tag == queue], [(body, False) for body in numbered(10)])


def test_a_small_message_stays_behind_one_of_64_mib(t):
    group, (publisher, _, consumer) = stage(t, options=["--amqp-message-size-max", "64MiB"])
    consumer.consume(declare("work", group[1], *group))
    large = t.random.randbytes(64 << 20)
    for body in (large, b"small"):
        confirming(publisher).publish("", "work", body, delivery_mode=2)
    found = bodies(consumer.deliveries(2, 60))
    publisher.confirm(timeout=60)
    equal([len(each) for each in found], [len(large), 5])
    require(found == [large, b"small"], "a body has changed")
