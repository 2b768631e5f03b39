"""An actor that throws in the middle of a message is restarted alone, and its clients go on."""
import urllib.parse

import fire
from harness import closes, equal, poll, require
from injection import STREAM, injector, storm
from management import door

WORK = "queue 'work'"
WORK_PATH, TOPOLOGY_PATH = "/vhosts/%2F/queues/work", "/vhosts/%2F/topology"


def faulty(t, **arguments):
    node = t.node(start=False, **arguments)
    inject = injector(t, node)
    node.start()
    return node, inject


def confirming(node, **arguments):
    """Returns a channel in confirm mode on a new connection, which has declared the queue `work`."""
    channel = node.connect().channel()
    channel.queue("work", durable=True, **arguments)
    channel.call("confirm.select")
    return channel


def answer_to(channel, body, exchange="", key="work", mode=2, **properties):
    channel.publish(exchange, key, body, delivery_mode=mode, **properties)
    answer = channel.wait("basic.ack", "basic.nack")
    equal(answer.delivery_tag, channel.published, "the publish that is answered")
    return answer.name


def stopped(node):
    return [each["path"] for each in door(node).ask("GET", "problems") if each["code"] == "given_up"]


def restart(node, path):
    door(node).ask("POST", "actors/restart?path=" + urllib.parse.quote(path, safe=""), status=204)
    poll("the problem is over", lambda: not stopped(node))


def test_exceptions_under_load(t):
    """The long form is --rounds 1000."""
    node, inject = faulty(t)
    t.note(storm(t, [inject]).run(t.rounds(80)))
    equal(node.terminate()[0], 0, "the exit code")
    verified = t.posthorn("verify", node.data_dir)
    require(verified.returncode == 0, f"verify: {verified.stdout}{verified.stderr}")


def test_a_queue_is_rebuilt_from_the_store(t):
    node, inject = faulty(t)
    channel, reader = confirming(node), node.connect().channel()
    channel.queue("other", durable=True)
    for queue in ("work", "other"):
        channel.bind(queue, "amq.fanout")
    for body, mode in ((b"held", 2), (b"transient", 1), (b"transient", 1), (b"waiting", 2)):
        equal(answer_to(channel, body, "amq.fanout", mode=mode), "basic.ack")
    reader.call("basic.qos", prefetch_count=1)
    reader.consume("work")
    equal(reader.deliveries(1)[0].body, b"held")
    inject.throw("mailbox.accepted", WORK)
    equal(answer_to(channel, b"interrupted", "amq.fanout"), "basic.nack")
    equal(answer_to(channel, b"later", "amq.fanout"), "basic.ack")
    for body, is_marked in ((b"held", True), (b"waiting", True), (b"later", False)):
        got, = reader.deliveries(1)
        equal((got.body, got.redelivered), (body, is_marked))
        reader.send("basic.ack", delivery_tag=got.delivery_tag)
    equal(reader.count("work"), (0, 1), "ready messages and consumers")
    require("non-persistent messages lost: 2; unconfirmed publishes rejected: 1" in inject.log(), "the log has the numbers")
    equal(channel.count("other")[0], 6, "the other queue")
    boss = fire.operator(node)
    equal([boss.restarts(path) for path in (WORK_PATH, "/vhosts/%2F/queues/other")], [1, 0], "restarts")


def test_a_queue_that_was_read_after_the_start_is_rebuilt(t):
    node, inject = faulty(t, environment={"POSTHORN_STORE_READ_AT_START_MAX": "0"})
    channel = confirming(node)
    for number in range(2500):
        channel.publish("", "work", b"%d" % number, delivery_mode=2)
    channel.confirm(timeout=60)
    equal(node.terminate()[0], 0)
    node.start()
    inject.throw("mailbox.loaded", WORK)
    inject.throw("rebuild.reading", WORK)
    reader = node.connect().channel()
    reader.consume("work", no_ack=True)
    equal([int(each.body) for each in reader.deliveries(2500, timeout=60)], list(range(2500)))
    equal(len(inject.thrown()), 2, "exceptions")


def test_a_reader_of_a_stream_goes_on_where_it_was(t):
    node, inject = faulty(t)
    channel, reader = confirming(node, arguments=STREAM), node.connect().channel()
    equal(answer_to(channel, b"before the reader"), "basic.ack")
    reader.call("basic.qos", prefetch_count=10)
    reader.consume("work", arguments={"x-stream-offset": "next"})
    for number in range(3):
        # The message is stored, and the stream fails before it tells anybody.
        inject.throw("mailbox.written", WORK)
        equal(answer_to(channel, b"%d" % number), "basic.nack")
        equal(reader.deliveries(1)[0].body, b"%d" % number)


def test_an_exchange_keeps_its_keys_and_its_delayed_messages(t):
    node, inject = faulty(t)
    channel = confirming(node)
    channel.exchange("once", "x-message-deduplication", durable=True, arguments={"x-cache-size": 10, "x-cache-persistence": "disk"})
    channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    for exchange, headers in (("once", {"x-deduplication-header": "k"}), ("later", {"x-delay": 600_000})):
        channel.bind("work", exchange)
        equal(answer_to(channel, b"first", exchange, headers=headers), "basic.ack")
        inject.throw("mailbox.accepted", f"exchange '{exchange}'")
        equal([answer_to(channel, b"second", exchange, headers=headers) for _ in range(2)], ["basic.nack", "basic.ack"])
    equal(channel.count("work")[0], 1, "messages that have passed")
    equal(len(door(node).ask("GET", "delayed/%2F/later")), 2, "delayed messages")


def test_deliveries_that_a_failure_has_dropped_do_not_use_up_a_channel(t):
    node, inject = faulty(t)
    channel, reader = confirming(node), node.connect().channel()
    equal(answer_to(channel, b"only"), "basic.ack")
    reader.call("basic.qos", **{"prefetch_count": 1, "global": True})
    inject.throw("mailbox.dispatched", WORK)
    reader.consume("work")
    equal(reader.deliveries(1)[0].body, b"only")
    equal(len(inject.thrown()), 1, "exceptions")


def test_an_exception_after_the_decision_does_not_undo_a_commit(t):
    node, inject = faulty(t)
    channel, worker = confirming(node), node.connect().channel()
    equal([answer_to(channel, body) for body in (b"first", b"second")], ["basic.ack"] * 2)
    worker.call("tx.select")
    worker.send("basic.ack", delivery_tag=worker.get("work").delivery_tag)
    inject.throw("mailbox.answered", WORK)
    worker.call("tx.commit")
    poll("the queue fails", inject.thrown)
    equal(channel.get("work").body, b"second")


def test_a_redelivery_does_not_make_a_lost_acknowledgement_valid(t):
    node, inject = faulty(t)
    channel, worker = confirming(node), node.connect().channel()
    equal(answer_to(channel, b"only"), "basic.ack")
    worker.call("tx.select")
    worker.consume("work")
    worker.send("basic.ack", delivery_tag=worker.wait("basic.deliver").delivery_tag)
    inject.throw("mailbox.accepted", WORK)
    answer_to(channel, b"fails")
    equal(worker.wait("basic.deliver").body, b"only")
    with closes(406, "PRECONDITION_FAILED - partial tx completion"):
        worker.call("tx.commit")


def test_a_transaction_does_not_commit_an_acknowledgement_that_was_lost(t):
    node, inject = faulty(t)
    channel, worker = confirming(node), node.connect().channel()
    equal(answer_to(channel, b"only"), "basic.ack")
    worker.call("tx.select")
    worker.send("basic.ack", delivery_tag=worker.get("work").delivery_tag)
    inject.throw("mailbox.accepted", WORK)
    answer_to(channel, b"fails")
    with closes(406, "PRECONDITION_FAILED - partial tx completion"):
        worker.call("tx.commit")
    equal(channel.get("work").body, b"only")


def test_requests_are_completed_after_a_failure(t):
    node, inject = faulty(t)
    channel, reader = confirming(node, auto_delete=True), node.connect().channel()
    equal(answer_to(channel, b"purged"), "basic.ack")
    inject.throw("mailbox.purged", WORK)
    equal(channel.call("queue.purge", queue="work").message_count, 1)
    reader.consume("work", "last")
    inject.throw("mailbox.consumer_cancelled", WORK)
    inject.throw("mailbox.removing", WORK)
    reader.call("basic.cancel", consumer_tag="last")
    poll("the queue is deleted with its last consumer", lambda: not door(node).ask("GET", "queues") and len(inject.thrown()) == 3)
    equal(answer_to(confirming(node), b"into a new queue of the same name"), "basic.ack")


def test_a_queue_that_keeps_failing_stops_alone(t):
    node, inject = faulty(t)
    channel, reader = confirming(node), node.connect().channel()
    channel.queue("other", durable=True)
    equal(answer_to(channel, b"kept"), "basic.ack")
    for ending in ("restart", "delete"):
        inject.throw("mailbox.dispatched", WORK, 1000)
        reader.consume("work", ending)
        equal(reader.wait("basic.cancel").consumer_tag, ending)
        equal(stopped(node), [WORK_PATH])
        equal([answer_to(channel, b"new", key=queue) for queue in ("work", "other")], ["basic.nack", "basic.ack"])
        with closes(406, "PRECONDITION_FAILED - queue 'work' in vhost '/' has stopped after repeated failures…"):
            node.connect().channel().get("work")
        inject.clear()
        if ending == "restart":
            restart(node, WORK_PATH)
            equal(channel.count("work"), (1, 0), "ready messages and consumers")
    channel.call("queue.delete", queue="work")
    poll("the problem goes with the queue", lambda: not stopped(node))
    equal(len(inject.thrown()), 20, "exceptions")


def test_a_virtual_host_goes_on_from_its_snapshot(t):
    for site in ("vhost.applied", "vhost.publishing", "vhost.answering"):
        node, inject = faulty(t, label=site)
        inject.throw(site)
        channel = confirming(node)
        equal(answer_to(channel, b"kept"), "basic.ack")
        equal(fire.operator(node).restarts(TOPOLOGY_PATH), 1, "restarts")
        node.kill()
        node.start()
        equal(node.connect().channel().get("work").body, b"kept")


def test_a_virtual_host_that_keeps_failing_stops_alone(t):
    node, inject = faulty(t)
    door(node).ask("PUT", "vhosts/other", {}, 201)
    channel = confirming(node)
    inject.throw("vhost.applied", "/", 3)
    with closes(406, "PRECONDITION_FAILED - vhost '/' failed during this request and was restarted"):
        node.connect().channel().queue("poison", durable=True)
    inject.throw("vhost.publishing", "/", 1000)
    with closes(406, "PRECONDITION_FAILED - vhost '/' has stopped after repeated failures…"):
        node.connect().channel().queue("new", durable=True)
    equal(stopped(node), [TOPOLOGY_PATH])
    equal(answer_to(channel, b"still routed"), "basic.ack")
    door(node).ask("PUT", "queues/other/elsewhere", {"durable": True}, 201)
    inject.clear()
    restart(node, TOPOLOGY_PATH)
    channel.queue("new", durable=True)
    equal(sorted(each["name"] for each in door(node).ask("GET", "queues")), ["elsewhere", "new", "work"])


def test_the_directory_and_the_periodic_checks_go_on(t):
    node, inject = faulty(t)
    inject.throw("journal.watching")
    inject.throw("directory.publishing")
    inject.throw("directory.answering")
    door(node).ask("PUT", "vhosts/new", {}, 201)
    door(node).ask("PUT", "queues/new/work", {"durable": True}, 201)
    poll("all have failed", lambda: len(inject.thrown()) == 3)
    equal(answer_to(confirming(node), b"written"), "basic.ack")
    equal(node.terminate()[0], 0, "the exit code")
