"""Clients see a failover as a pause, and a minority refuses. bench/replicated.py judges how long these take.

The programs clients/steady.py, clients/steady.js and clients/Steady.java have one connection, one channel and one consumer, and
no recovery. They send themselves one number after the other, and hold the first five until somebody sends "end". A nack, a cancel,
a close or a number out of turn ends them with an error.
"""
import functools

import client_languages
import replicas
from cluster_harness import cluster
from harness import closes, equal, poll, require

PROGRAMS = {client_languages.python: "steady.py", client_languages.node_js: "steady.js", client_languages.java: "Steady.java"}


def steady_clients(t, node):
    """Each uses the queue that has the name of its program."""
    return [client_languages.running(t, functools.wraps(language)(functools.partial(language, source=source)), node, source)
            for language, source in PROGRAMS.items()]


def go_on(programs):
    for each, before in [(each, each.output().count("confirmed")) for each in programs]:
        each.wait_for("confirmed", before + 10)


def test_pika_amqplib_and_java_keep_connection_channel_consumer_and_messages(t):
    group = cluster(t, 3, relayed=True)
    mq1, mq2, mq3 = group
    queues = [replicas.declare(group, name, mq1) for name in PROGRAMS.values()]
    programs = steady_clients(t, mq3)

    def lead_from(node):
        for queue in queues:
            replicas.lead_from(group, queue, node)
        go_on(programs)

    for fail, mend in ((mq1.kill, mq1.start), (mq1.freeze, mq1.thaw), (lambda: group.relays.isolate(mq1, "swallow"), group.relays.mend),
                       (mq1.terminate, mq1.start)):
        lead_from(mq1)
        fail()
        go_on(programs)
        mend()
    lead_from(mq3)
    lead_from(mq2)
    with mq1.connect() as connection:
        channel = connection.channel()
        for queue, program in zip(queues, programs):
            require(mq1.api("GET", f"queues/%2F/{queue}")["messages_unacknowledged"] >= 5, f"{queue} has forgotten what is held")
            channel.publish("", queue, "end")
            program.ends()
    poll("the held messages are gone", lambda: [each["messages"] for each in mq1.api("GET", "queues")] == [0] * len(queues))


def test_these_clients_notice_a_message_that_comes_again_and_a_cancel(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        for harm, complaint in ((lambda queue: channel.publish("", queue, "0"), "message 0 came"),
                                (lambda queue: channel.call("queue.delete", queue=queue), "cancelled|nack")):
            for queue in PROGRAMS.values():
                channel.call("queue.delete", queue=queue)
                channel.queue(queue, durable=True)
            programs = steady_clients(t, node)
            go_on(programs)
            for queue, program in zip(PROGRAMS.values(), programs):
                harm(queue)
                program.fails(complaint)


def answer_to(channel, queue, body):
    channel.publish("", queue, body, delivery_mode=2)
    return channel.wait("basic.ack", "basic.nack", timeout=replicas.WITHIN).name


def test_a_minority_refuses_says_why_serves_its_own_queues_and_joins_again(t):
    group = cluster(t, 3, relayed=True, one_replica=".*")
    mq1, mq2, _ = group
    queues = [replicas.declare(group, "led-here", mq1), replicas.declare(group, "led-there", mq2)]
    with mq1.connect() as connection, mq2.connect() as other:
        alone, among = connection.channel(), other.channel()
        alone.queue("local", durable=True)
        for each in (alone, among):
            each.call("confirm.select")
        equal([answer_to(alone, queue, "before") for queue in queues], ["basic.ack"] * 2)
        logged = len(mq1.log())
        group.relays.isolate(mq1, "swallow")
        equal([answer_to(alone, queue, "refused") for queue in queues], ["basic.nack"] * 2)
        poll("the log says why", lambda: any("publish" in line and "majority" in line for line in mq1.log()[logged:].splitlines()))
        equal([answer_to(among, queue, "meanwhile") for queue in queues], ["basic.ack"] * 2)
        with closes(406, "PRECONDITION_FAILED…"):
            connection.channel(2).queue("new", durable=True, timeout=replicas.WITHIN)
        equal(answer_to(alone, "local", "served"), "basic.ack")
        equal(alone.get("local", no_ack=True).body, b"served")
        group.relays.mend()
        replicas.wait_whole(group)
        for queue in queues:
            poll("the node takes publishes again", lambda queue=queue: answer_to(alone, queue, "refused") == "basic.ack", replicas.WITHIN)
            equal(answer_to(alone, queue, "after"), "basic.ack")
            bodies = iter(lambda queue=queue: alone.get(queue, no_ack=True).body, b"")
            equal([body for body in bodies if body != b"refused"], [b"before", b"meanwhile", b"after"])
