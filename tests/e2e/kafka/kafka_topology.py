"""Topics as AMQP clients, the HTTP API and definitions see them."""
import os
import subprocess
import types

from examples import program
from harness import closes, equal, free_port, library, poll, require
from kafka_admin import settings_of, topics_of
from kafka_login import PASSWORD, add_user, permit
from kafka_stage import one_node
from management import door

TYPE = "x-partitioned"


def refusals(node, **login):
    """Returns a function that requires a method of a channel to fail with a code and the beginning of a text."""
    def refused(code, text, method, *arguments, **named):
        reason = {403: "ACCESS_REFUSED", 404: "NOT_FOUND", 406: "PRECONDITION_FAILED"}[code]
        with node.connect(**login) as connection, closes(code, f"{reason} - {text}…"):
            getattr(connection.channel(), method)(*arguments, **named)
    return refused


def test_amqp_declares_and_deletes_whole_topics(t):
    s = one_node(t)
    refused, client = refusals(s.node), s.connect()
    with s.node.connect() as connection:
        channel = connection.channel()
        for arguments in ({"x-partitions": 2, "retention.ms": 60000}, {"retention.ms": "60000", "cleanup.policy": "delete"}, {}):
            channel.exchange("t", TYPE, durable=True, arguments=arguments)
        refused(406, "inequivalent arg 'x-partitions'", "exchange", "t", TYPE, durable=True, arguments={"x-partitions": 3})
        refused(406, "inequivalent arg 'type'", "exchange", "t", "direct", durable=True)
        refused(406, "topic 'u' must be durable", "exchange", "u", TYPE)
        refused(406, "invalid topic name 'a/b'", "exchange", "a/b", TYPE, durable=True)
        refused(406, "unknown topic setting 'x-parts'", "exchange", "u", TYPE, durable=True, arguments={"x-parts": 3})
        refused(406, "invalid exchange type", "exchange", "u", "x-delayed-message", arguments={"x-delayed-type": TYPE})
        refused(406, "queue 't-0' in vhost '/' is a partition", "queue", "t-0", durable=True, arguments={"x-queue-type": "stream"})
        refused(406, "invalid arg 'x-queue-mode'", "queue", "t-2", durable=True, arguments=s.api("GET", "queues/%2F/t-0")["arguments"])
        refused(406, "", "call", "queue.delete", queue="t-0")
        equal((topics_of(client), settings_of(client, "t")), ({"t": 2}, {"retention.ms": "60000"}))
        channel.queue("t-1", passive=True)
        channel.bind("t-1", "amq.fanout")
        channel.call("exchange.delete", exchange="t")
    equal((topics_of(client), s.api("GET", "queues"), s.api("GET", "bindings")), ({}, [], []))


def test_amqp_publishes_go_by_murmur2_or_in_turn(t):
    """[kafka 22]"""
    murmur2 = library("kafka").partitioner.murmur2
    s = one_node(t)
    s.topic("t", 5)
    keys = ["kä€y-0123456789"[:size] for size in range(1, 16)]
    with s.node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for key in keys + [""] * 10:
            channel.publish("t", key, key.encode())
        channel.confirm()
    for index in range(5):
        equal(s.values("t", index), [key for key in map(str.encode, keys) if (murmur2(key) & 0x7fffffff) % 5 == index] + [b""] * 2)


def test_definitions_have_topics_without_partitions_or_coordinators(t):
    s = one_node(t)
    arguments = {"x-partitions": 2, "retention.ms": 600000}
    s.api("PUT", "exchanges/%2F/t", {"type": TYPE, "durable": True, "arguments": arguments}, 201)
    s.api("PUT", "queues/%2F/q", {"durable": True}, 201)
    s.api("POST", "bindings/%2F/e/t/q/q", {"arguments": {"x-stream-offset": "first"}}, 201)
    s.commit("g", "t", 5)
    s.api("PUT", "policies/%2F/all", {"pattern": ".*", "definition": {"max-length-bytes": 1}, "apply-to": "streams"}, 201)
    exported, old = s.api("GET", "definitions"), s.connect().metadata("t").id
    equal([(each["name"], each["arguments"]) for each in exported["exchanges"]], [("t", arguments)])
    equal([each["name"] for each in exported["queues"]], ["q"])
    equal(s.committed("g", "t"), 5)
    s.api("DELETE", "exchanges/%2F/t", status=204)
    s.api("POST", "definitions?report=true", exported)
    equal(s.api("GET", "definitions"), exported)
    require(s.connect().metadata("t").id != old, "an imported topic has a new id")
    s.produce("t", [b"a", b"b"], 1)
    poll("the imported feed runs", lambda: s.api("GET", "queues/%2F/q")["messages"] == 2)
    equal(s.values("t", 1), [b"a", b"b"])
    refused = refusals(s.node)
    refused(404, "no exchange", "exchange", "amq.groups", TYPE, passive=True)
    refused(403, "exchange name", "exchange", "amq.groups", TYPE, durable=True)
    refused(403, "deletion of system exchange", "call", "exchange.delete", exchange="amq.groups")
    refused(404, "no exchange", "bind", "q", "amq.groups")
    refused(404, "no queue", "bind", "amq.groups-0", "t")
    refused(404, "no queue", "queue", "amq.groups-0", passive=True)
    refused(404, "no queue", "consume", "amq.groups-0")


def test_invalid_feeds_are_refused(t):
    s = one_node(t)
    s.topic("t")
    s.api("PUT", "queues/%2F/q", {"durable": True}, 201)
    refused = refusals(s.node)
    refused(406, "topic 't' cannot feed its own", "bind", "t-0", "t")
    refused(406, "topic 't' can feed queues", "call", "exchange.bind", source="t", destination="amq.direct")
    for kind in ("unknown/", "amq.mqtt/", "/"):
        refused(404, "no queue or kind", "bind", kind, "t")
    for name, value in (("x-stream-offset", "soon"), ("x-type", 1), ("x-type", "n" * 256), ("x-dead-letter-exchange", "t"), ("x-selector", "a=1")):
        refused(406, f"invalid arg '{name}'", "bind", "q", "t", **{name: value})
    add_user(s)
    permit(s, "", "^(q|account/1)$", "^t$")
    refused = refusals(s.node, user="anna", password=PASSWORD)
    refused(403, "write access to queue 'account/'", "bind", "account/", "t")
    refused(403, "write access to exchange 'amq.direct'", "bind", "q", "t", **{"x-dead-letter-exchange": "amq.direct"})
    refused(403, "read access to exchange 'u'", "bind", "q", s.topic("u"))
    equal(s.api("GET", "exchanges/%2F/t/bindings/source"), [])


def test_a_feed_to_a_kind_creates_no_actor_and_survives_a_restart(t):
    http_port = free_port()
    command = [program(t, "payments"), os.path.join(t.directory, "data"), str(free_port()), str(http_port)]
    ask, path = door(types.SimpleNamespace(http_port=http_port)).ask, "bindings/%2F/e/t/q/account%2F"
    for is_first in (True, False):
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            try:
                equal(process.stdout.readline(), "accounts are open\n")
                if is_first:
                    ask("PUT", "exchanges/%2F/t", {"type": TYPE, "durable": True}, 201)
                    ask("POST", path, {}, 201)
                    ask("POST", "bindings/%2F/e/amq.direct/q/account%2F", {}, 404)
                ask("PUT", "queues/%2F/account%2F", {"durable": True}, 400)
                equal([each["name"] for each in ask("GET", "queues") if each["name"].startswith("account/")], [])
                equal(len(ask("GET", path)), 1)
                if not is_first:
                    ask("DELETE", f"{path}/~", status=204)
                    equal(ask("GET", path), [])
            finally:
                process.kill()
