"""The numbered behaviours of AMQP 1.0 in docs/reference/compatibility.md, with Qpid Proton, rhea, and rhea over WebSocket.
They also run against RabbitMQ 4.3."""
import contextlib
import functools
import os
import time
import uuid

from amqp10_raw import bodies, ends
from amqp10_stage import DURABLE, outgoing, scenario, transaction
from amqp10_wire import array, described, encoded, fields, float32, int32, make, message, parsed, symbol, timestamp, ubyte, ulong
from harness import equal, require, run_program, skip

KINDS = ("classic", "quorum")
TO_DEAD = {"dead_letter_exchange": "", "dead_letter_routing_key": "dead"}
SELECTOR, NO_LOCAL = "apache.org:selector-filter:string", "apache.org:no-local-filter:list"
FROM_FIRST = {"rabbitmq:stream-offset-spec": "first"}
PROPERTIES = {"message_id": uuid.UUID(int=7), "user_id": b"guest", "to": "anywhere", "subject": "é", "reply_to": "back", "correlation_id": ulong(9),
              "content_type": "a/b", "content_encoding": "c", "creation_time": 1_700_000_000_123, "group_id": "g", "group_sequence": 3,
              "reply_to_group_id": "r"}
APPLICATION = {"z": ubyte(1), "a": float32(1.5), "symbol": symbol("s"), "null": None, "bytes": b"\xff", "time": timestamp(5)}


def publish_samples(sender):
    """Sends each kind of body, in the library's encoding and in a wider one. Returns the bytes that must arrive."""
    head = {"header": DURABLE, "delivery_annotations": {"x-opt-hop": 1}, "annotations": {"x-opt-kept": "yes"}, "properties": PROPERTIES,
            "application": APPLICATION}
    sent = [sender.transfer(message(body, **head)) for body in ("text é", b"\0\xff", {"nested": [1, None]})]
    for body in (message(b"one") + message(b"") + message(b"two"), message(sequence=[1]) + message(sequence=["b"]), message(value=b"binary"),
                 message(array([int32(1), int32(2)]))):
        sent.append(sender.transfer(encoded(message(**head) + body + message(footer={"x-opt-sum": b"1234"})), verbatim=True))
    equal({each.outcome().kind for each in sent}, {"accepted"})
    return [parsed(each.payload).bare for each in sent]


def expect_samples(receiver, samples):
    found = receiver.flow(len(samples)).take(len(samples))
    for each, bare in zip(found, samples):
        equal((each.bare, each.annotations["x-opt-kept"], "delivery_annotations" in dict(each.sections)), (bare, "yes", False))
    return found


def filtered(address, filters, **more):
    """Returns a source whose filters have the names that RabbitMQ's clients use."""
    names = {"amqp:sql-filter": "sql-filter"}
    return {"address": address, "filter": {names.get(name, name): described(name, value) for name, value in filters.items()}, **more}


def now():
    return int(time.time() * 1000)


@scenario
def test_the_bare_message_and_footer_are_unchanged(s):
    """[amqp10 1]"""
    one = s.connect()
    dead = one.receiver(one.queue("dead"))
    for kind in KINDS:
        queue = one.queue(kind, kind, **TO_DEAD)
        samples = publish_samples(one.sender(queue))
        for each in expect_samples(one.receiver(queue), samples):
            equal((each.annotations["x-exchange"], each.annotations["x-routing-key"]), ("", kind))
            each.settle("rejected")
        death, = expect_samples(dead, samples)[0].annotations["x-opt-deaths"]
        equal([death[key] for key in ("queue", "reason", "count", "exchange", "routing-keys")], [kind, "rejected", 1, "", [kind]])
    samples = publish_samples(one.sender(one.queue("stream", "stream")))
    expect_samples(one.receiver(filtered("/queues/stream", FROM_FIRST)), samples)


@scenario
def test_a_footer_may_be_where_the_library_puts_it(s):
    """[amqp10 1] rhea writes it before the body. Consumers get it in its proper place."""
    one = s.connect()
    sent = one.sender(one.queue("q")).transfer(message("x", properties={"subject": "s"}, footer={"x-opt-sum": "1"}))
    with s.rabbitmq_refuses("footer", "amqp:decode-error", only_with="rhea"):
        equal(sent.outcome().kind, "accepted")
        equal(one.receiver("/queues/q", 1).one().sections[-2:], [("value", "x"), ("footer", {"x-opt-sum": "1"})])


@scenario
def test_a_publish_is_accepted_released_or_rejected(s):
    """[amqp10 2]"""
    one = s.connect()
    equal(one.sender("/exchanges/amq.direct/nowhere").send("x").kind, "released")
    for kind in KINDS:
        sender = one.sender(one.queue(kind, kind, max_length=1, overflow="reject-publish")).publish("fits")
        outcomes = [sender.send("more") for _ in range(2)]
        equal(outcomes[0].kind, "accepted" if kind == "quorum" else "rejected", "a quorum queue exceeds its limit by one")
        equal((outcomes[1].error.condition, outcomes[1].error.info), ("amqp:resource-limit-exceeded", {"queue": kind, "reason": "maxlen"}))


@scenario
def test_all_settle_modes(s):
    """[amqp10 2]"""
    one = s.connect()
    queue = one.queue("q")
    for mode, choices in enumerate(([False], [True], [True, False, True, False])):
        sender = one.sender(queue, snd_settle_mode=mode)
        sent = [sender.transfer(message(number), settled=settled) for number, settled in enumerate(choices)]
        equal([each.outcome().kind for each, settled in zip(sent, choices) if not settled], ["accepted"] * choices.count(False))
        receiver = one.receiver(queue, len(sent), snd_settle_mode=mode)
        equal([(each.body, each.is_settled) for each in receiver.take(len(sent))], [(number, mode == 1) for number in range(len(sent))])
        receiver.detach()
        equal(one.rest(queue), [] if mode == 1 else list(range(len(sent))), "unsettled messages return")
    one.sender(queue).publish("x")
    with s.rabbitmq_refuses("settling second", "amqp:not-implemented"):
        got = one.receiver(queue, 1, rcv_settle_mode=1).one().settle(settled=False)
        got.until("the broker settles first", lambda: got.is_settled)


@scenario
def test_outcomes_requeue_count_and_dead_letter(s):
    """[amqp10 3] [amqp10 5]"""
    one = s.connect()
    dead = one.receiver(one.queue("dead"), 10)
    for kind in KINDS:
        queue = one.queue(kind, kind, **TO_DEAD)
        sender, receiver, seen = one.sender(queue).publish("first"), one.receiver(queue), []
        failed = ("modified", {"delivery_failed": True})
        for outcome, values in (("released", {}), ("modified", {}), failed, failed, ("released", {}), ("modified", {"undeliverable_here": True})):
            header = receiver.flow(1).one().settle(outcome, **values).header
            seen.append((bool(header.first_acquirer), header.delivery_count or 0))
        equal(seen, [(True, 0), (False, 0), (False, 0), (False, 1), (False, 2), (False, 2)], kind)
        sender.publish("accepted", "rejected")
        for each in receiver.flow(2).take(2):
            each.settle(each.body)
        equal(bodies(dead.take(2)), ["first", "rejected"])
        receiver.detach()
        equal(one.rest(queue), [])


@scenario
def test_a_lost_consumer_counts_as_a_failed_delivery(s):
    """[amqp10 5]"""
    one = s.connect()
    for kind in KINDS:
        queue, lost = one.queue(kind, kind), s.connect()
        one.sender(queue).publish("x")
        lost.receiver(queue, 1).one()
        lost.close()
        header = one.receiver(queue, 1).one().header
        equal((bool(header.first_acquirer), header.delivery_count), (False, 1), kind)


@scenario
def test_annotations_of_modified_reappear(s):
    """[amqp10 4]"""
    one = s.connect()
    dead = one.receiver(one.queue("dead"), 10)
    for kind in KINDS:
        receiver = one.receiver(one.queue(kind, kind, **TO_DEAD), 10)
        one.sender(f"/queues/{kind}").publish("x", annotations={"x-opt-a": "sent"})
        receiver.one().settle("modified", message_annotations={"x-opt-a": "replaced", "x-opt-b": 1})
        receiver.one().settle("modified", delivery_failed=True, message_annotations={"x-opt-c": [True]})
        got = receiver.one().settle("modified", undeliverable_here=True, message_annotations={"x-opt-why": "invalid"})
        is_kept = s.either("classic annotations", True, kind == "quorum")
        equal([got.annotations.get(f"x-opt-{key}") for key in "abc"], ["replaced", 1, [True]] if is_kept else ["sent", None, None], kind)
        equal(dead.one().annotations.get("x-opt-why"), "invalid" if is_kept else None, kind)


@scenario
def test_a_delivery_time_delays(s):
    """[amqp10 4]"""
    one = s.connect()
    for kind in KINDS:
        sender, receiver = one.sender(one.queue(kind, kind)), one.receiver(f"/queues/{kind}", 10)
        sender.publish("next hour", annotations={"x-opt-delivery-time": now() + 3_600_000}).publish("now")
        expected = s.either("scheduled publish", ["now"], ["next hour", "now"])
        found = receiver.take(len(expected))
        equal(bodies(found), expected)
        found[-1].settle("modified", message_annotations={"x-opt-delivery-time": timestamp(now() + 3_600_000)})
        if s.either("classic annotations", False, kind == "classic"):
            equal(receiver.one().body, "now")
            continue
        due = now() + 200
        sender.publish("soon", annotations={"x-opt-delivery-time": timestamp(due)})
        got = receiver.one()
        require(got.body == "soon" and now() >= s.either("scheduled publish", due, 0), f"too early: {got}")
        due = now() + 200
        got.settle("modified", message_annotations={"x-opt-delivery-time": timestamp(due)})
        require(receiver.one().body == "soon" and now() >= due, "the retry came too early")


@scenario
def test_credit_and_drain_are_exact(s):
    """[amqp10 6] The drivers fail at a transfer without credit."""
    one = s.connect()
    for kind in (*KINDS, "stream"):
        queue = one.queue(kind, kind)
        receiver = one.receiver(filtered(queue, FROM_FIRST) if kind == "stream" else queue)
        equal(receiver.drain(5), [])
        sender = one.sender(queue).publish(*range(10))
        equal(bodies(receiver.flow(1).flow(2).take(3)), [0, 1, 2])
        if kind != "stream":
            one.await_ready(queue, 7)
        equal(bodies(receiver.drain(2)), [3, 4], kind)
        equal(bodies(receiver.drain(100)), [5, 6, 7, 8, 9], kind)
        sender.publish(10, 11)
        equal(bodies(receiver.drain(1)), [10], kind)


@scenario
def test_a_small_session_window_is_respected(s):
    """[amqp10 6] Both libraries fail if their window is exceeded."""
    one, contents = s.connect(), [b"%400d" % number for number in range(40)]
    one.sender(one.queue("q")).publish(*contents)
    receiver = s.connect(window=4, max_frame_size=1024).receiver("/queues/q", 100)
    equal([receiver.one().settle().body for _ in contents], contents)


@contextlib.contextmanager
def memory_alarm(s):
    if not s.is_rabbitmq:
        on, off = ([s.t.suite.posthorn, "--url", f"http://127.0.0.1:{s.node.http_port}", "alarms", each, "memory"] for each in ("raise", "clear"))
    elif program := os.environ.get("POSTHORN_RABBITMQCTL"):
        on, off = ([program, "set_vm_memory_high_watermark", each] for each in (0, 0.6))
    else:
        raise skip("needs POSTHORN_RABBITMQCTL")
    run_program(*on)
    try:
        yield
    finally:
        run_program(*off)


@scenario
def test_an_alarm_stops_publishers_but_not_consumers_on_their_connection(s):
    """[amqp10 7]"""
    one = s.connect()
    queue, sink = one.queue("q"), one.queue("sink")
    one.sender(queue).publish(*range(3))
    senders, keeps_credit = [one.sender(sink).publish("before")], s.either("alarms", False, True)
    with memory_alarm(s):
        senders[0].until("the credit is withdrawn", lambda: keeps_credit or senders[0].credit() == 0)
        senders.append(one.sender(sink))
        waiting = [outgoing(each, bytes(message("during"))) for each in senders]
        receiver = one.receiver(queue)
        equal([receiver.flow(1).one().settle().body for _ in range(3)], [0, 1, 2])
        receiver.detach()
        equal((one.rest(queue), one.rest(sink)), ([], ["before"]))
        equal([each.credit() > 0 for each in senders], [keeps_credit] * 2)
    equal([each.outcome().kind for each in waiting], ["accepted"] * 2)


@scenario
def test_large_messages_span_frames_and_aborted_ones_leave_nothing(s):
    """[amqp10 8]"""
    one, large = s.connect(max_frame_size=4096), s.t.random.randbytes(400_000)
    sender = one.sender(one.queue("q")).publish(large)
    require(one.rest("/queues/q") == [large], "the body is unchanged")
    sender.transfer(message(large), aborted=True)
    with s.rabbitmq_refuses("abort", "amqp:invalid-field", only_with="proton"):
        sender.publish("after")
        equal(list(map(len, one.rest("/queues/q"))), s.either("abort", [5], [len(large), 5]))


@functools.partial(scenario, options=["--amqp-heartbeat", "3"])
def test_idle_timeouts_hold_both_ways(s):
    """[amqp10 8]"""
    idle, silent = s.connect(idle_time_out=2000), s.connect()
    silent.call("mute")
    with ends("close", "amqp:resource-limit-exceeded"):
        silent.await_end(s.either("idle timeout", 30, 200))
    idle.until("empty frames arrive", lambda: idle.heartbeats >= 4)
    idle.close()


@scenario
def test_a_bad_address_detaches_only_its_link(s):
    """[amqp10 9]"""
    one = s.connect()
    sender, receiver = one.sender(one.queue("a%2Fb%20c")), one.receiver("/queues/a%2Fb%20c", 10)
    for attach, address, condition in ((one.sender, "/queues/none", "not-found"), (one.receiver, "/queues/none", "not-found"),
                                       (one.sender, "/exchanges/none/k", "not-found"), (one.sender, "/queues/a/b", "invalid-field"),
                                       (one.receiver, "/exchanges/amq.topic/k", "invalid-field")):
        with ends("detach", "amqp:" + condition):
            attach(address)
    doomed = one.receiver(one.queue("doomed"), 1)
    one.manage("DELETE", "/queues/doomed")
    with ends("detach", "amqp:resource-deleted"):
        doomed.await_end()
    sender.publish("x")
    equal(receiver.one().annotations["x-routing-key"], "a/b c")


@scenario
def test_a_missing_permission_detaches_only_its_link(s):
    """[amqp10 9]"""
    owner, user = s.connect(), f"ann-{s.vhost}"
    owner.sender(owner.queue("hers")).publish(*range(3))
    owner.queue("private")
    s.api("PUT", f"users/{user}", {"password": "secret", "tags": ""})
    s.api("PUT", f"permissions/{s.vhost}/{user}", {"configure": "^$", "write": "^amq.fanout$", "read": "^hers$"})
    attempts = (lambda one: one.receiver("/queues/private"), lambda one: one.sender("/exchanges/amq.direct/k"))
    for number, attempt in enumerate(attempts):
        ann = s.connect(login=(user, "secret"))
        receiver = ann.receiver("/queues/hers")
        with ends(s.either("permissions", "detach", "end"), "amqp:unauthorized-access"):
            attempt(ann)
        if not s.is_rabbitmq:
            equal(receiver.flow(1).one().settle().body, number)
    sender = s.connect(login=(user, "secret")).sender("/exchanges/amq.fanout")
    sender.transfer(message("x", properties={"user_id": b"guest"}))
    with ends("detach", "amqp:unauthorized-access"):
        sender.await_end()
    s.api("DELETE", f"users/{user}")


@scenario
def test_the_anonymous_relay_routes_by_to(s):
    """[amqp10 2] [amqp10 9]"""
    one = s.connect()
    queue, relay = one.queue("q"), one.sender(None)
    equal(relay.send("x", properties={"to": "/queues/none"}).kind, "released")
    equal(relay.send("x", properties={"to": "/exchanges/none"}).error.condition, "amqp:not-found")
    equal(relay.send("x").error.condition, "amqp:precondition-failed")
    relay.publish("routed", properties={"to": queue})
    equal(one.rest(queue), ["routed"])


@scenario
def test_replies_reach_dynamic_sources(s):
    server = s.connect()
    requests = server.receiver(server.queue("rpc"), 10)
    for capability in ("temporary-queue", "rabbitmq:volatile-queue"):
        client = s.connect()
        replies = client.receiver({"dynamic": True, "expiry_policy": "link-detach", "capabilities": capability}, 1, snd_settle_mode=1)
        client.sender("/queues/rpc").publish("ping", properties={"reply_to": replies.terminus.address})
        address = requests.one().settle().properties.reply_to
        server.sender(None).publish("pong", properties={"to": address})
        server.sender(address).detach()
        equal(replies.one().body, "pong")
        replies.detach()
        server.until("the reply queue ends with its link", lambda gone=address: server.manage("GET", gone)[0] == 404)


@scenario
def test_older_and_jms_addresses(s):
    one, topic = s.connect(), {"address": "t", "capabilities": "topic"}
    for source, target in (("/queue/a", "/amq/queue/a"), ("/topic/k.*", "/exchange/amq.topic/k.1"), ("b", "queue://b"), ("x::c", "c"),
                           (topic, "topic://t"), ("topic://t", topic)):
        with s.rabbitmq_refuses("addresses", "amqp:invalid-field"):
            receiver = one.receiver(source, 1)
            one.sender(target).publish(str(target))
            equal(receiver.one().settle().body, str(target))


@scenario
def test_management_declares_binds_purges_and_deletes(s):
    """[amqp10 10]"""
    one = s.connect()
    queue = {"durable": True, "exclusive": False, "auto_delete": False, "arguments": {"x-queue-type": "quorum", "x-max-length": 9}}
    exchange = {"type": "direct", "durable": True, "auto_delete": False, "internal": False, "arguments": {}}
    binding = {"source": "x", "destination_queue": "q", "binding_key": "a b", "arguments": {}}
    for method, path, body, status in (
            ("GET", "/queues/q", None, 404), ("DELETE", "/queues/q/messages", None, 404), ("PUT", "/queues/q", queue, 201),
            ("PUT", "/queues/q", queue, 200), ("PUT", "/queues/q", {**queue, "arguments": {"x-queue-type": "quorum"}}, 409),
            ("POST", "/bindings", binding, s.either("missing exchange", 404, 400)), ("PUT", "/exchanges/x", exchange, 204),
            ("PUT", "/exchanges/x", {**exchange, "type": "topic"}, 409), ("POST", "/bindings", binding, 204),
            ("POST", "/bindings", {**binding, "arguments": {"k": "v"}}, 204),
            ("POST", "/bindings", {"source": "amq.fanout", "destination_exchange": "x", "binding_key": "", "arguments": {}}, 204)):
        equal(one.manage(method, path, body)[0], status, f"{method} {path} {body}")
    direct, indirect = (one.sender(f"/exchanges/{name}/a%20b").publish(name) for name in ("x", "amq.fanout"))
    one.await_ready("/queues/q", 2)
    found = one.manage("GET", "/queues/q")[1]
    require(found.pop("leader") in found.pop("replicas"), "the leader is one of the replicas")
    equal(found, {**queue, "name": "q", "vhost": s.vhost, "type": "quorum", "message_count": 2, "consumer_count": 0})
    equal(one.manage("DELETE", "/queues/q/messages"), (200, {"message_count": 2}))
    equal(one.manage("DELETE", "/bindings/src=amq.fanout;dste=x;key=;args=")[0], 204)
    equal(indirect.send("x").kind, "released")
    plain, hashed = sorted(one.manage("GET", "/bindings?src=x&dstq=q&key=a%20b")[1], key=lambda each: len(each["arguments"]))
    equal(plain, {**binding, "location": "/bindings/src=x;dstq=q;key=a%20b;args="})
    for each, outcome in ((plain, "accepted"), (hashed, "released")):
        equal((one.manage("DELETE", each["location"])[0], direct.send("x").kind), (204, outcome))
    equal(one.manage("DELETE", "/exchanges/x")[0], 204)
    equal([one.manage("DELETE", "/queues/q") for _ in range(2)], [(200, {"message_count": 1}), (200, {"message_count": 0})])


@scenario
def test_streams_start_at_offsets_and_filter_by_value(s):
    """[amqp10 11]"""
    one = s.connect()
    stream = one.queue("s", "stream")
    sender = one.sender(stream)
    for number, value in enumerate(("red", "blue", None, "green")):
        sender.publish(number, annotations={"x-stream-filter-value": value} if value else {"x-opt-other": 1})
    starts = (("first", 0), ("last", 3), ("next", 4), (ulong(2), 2), ("1h", 0), (timestamp(now() - 3_600_000), 0), (timestamp(now() + 3_600_000), 4))
    readers = [one.receiver(filtered(stream, {"rabbitmq:stream-offset-spec": start}), 1) for start, _ in starts]
    sender.publish(4, annotations={"x-stream-filter-value": "red"})
    equal([(got.body, got.annotations["x-stream-offset"]) for got in (each.one() for each in readers)], [(first, first) for _, first in starts])
    for values, unfiltered, expected in (("red", False, [0, 4]), (["blue", "red"], False, [0, 1, 4]), ("red", True, [0, 2, 4])):
        source = filtered(stream, {**FROM_FIRST, "rabbitmq:stream-filter": values, "rabbitmq:stream-match-unfiltered": unfiltered})
        reader = one.receiver(source, 10)
        equal((bodies(reader.take(len(expected))), reader.terminus.filter), (expected, source["filter"]))


FILTERS = (({SELECTOR: "colour = 'red' AND size > 1"}, [2]), ({SELECTOR: "JMSCorrelationID = 'c1' OR size IS NULL"}, [1]),
           ({"amqp:sql-filter": "properties.subject LIKE 'order.%' AND size % 2 = 1"}, [1, 3]),
           ({"amqp:properties-filter": fields({"subject": "&s:.2"})}, [2]), ({"amqp:application-properties-filter": {"colour": "&p:re"}}, [0, 2]),
           ({"amqp:properties-filter": fields({"correlation-id": "c3"}), "amqp:application-properties-filter": {"colour": "blue"}}, [3]))


@scenario
def test_filters_select_and_only_applied_ones_are_echoed(s):
    """[amqp10 12]"""
    one = s.connect()
    for kind in (*KINDS, "stream"):
        queue, start = one.queue(kind, kind), FROM_FIRST if kind == "stream" else {}
        sender = one.sender(queue)
        for size, colour in enumerate(("red", "blue") * 2):
            sender.publish(size, properties={"subject": f"order.{size}", "correlation_id": f"c{size}"}, application={"colour": colour, "size": size})
        for filters, expected in FILTERS:
            is_echoed = s.either("filters", True, SELECTOR not in filters)
            is_applied = s.either("filters", True, is_echoed and kind == "stream")
            receiver = one.receiver(filtered(queue, {**start, **filters, "example:unknown": "x"}))
            equal(sorted(bodies(receiver.drain())), expected if is_applied else [0, 1, 2, 3], f"{kind} {filters}")
            equal(receiver.terminus.filter or {}, filtered(queue, {**start, **(filters if is_echoed else {})})["filter"], kind)
            receiver.detach()


@scenario
def test_copy_browses(s):
    """[amqp10 13]"""
    one = s.connect()
    for kind in KINDS:
        one.sender(queue := one.queue(kind, kind)).publish(*range(3))
        browser = one.receiver({"address": queue, "distribution_mode": "copy"})
        equal([each.settle().body for each in browser.drain(2) + browser.drain()], [0, 1, 2])
        equal((browser.terminus.distribution_mode, one.rest(queue)), s.either("browsing", ("copy", [0, 1, 2]), ("move", [])))


@scenario
def test_no_local_skips_the_own_connection(s):
    """[amqp10 13]"""
    one, other = s.connect(), s.connect()
    with s.rabbitmq_refuses("addresses", "amqp:invalid-field"):
        receivers = [each.receiver(filtered("topic://t", {NO_LOCAL: []})) for each in (one, other)]
        one.sender("topic://t").publish("one")
        other.sender("topic://t").publish("other")
        equal([bodies(each.drain()) for each in receivers], [["other"], ["one"]])


@scenario
def test_the_consumer_with_the_highest_priority_and_credit_is_served(s):
    """[amqp10 13]"""
    one = s.connect()
    for kind in KINDS:
        queue = one.queue(kind, kind)
        low, high = one.receiver(queue, 10, properties={"rabbitmq:priority": int32(-5)}), one.receiver(queue, 3)
        equal(one.rest(queue), [])  # The queue has the credit after this.
        one.sender(queue).publish(*range(5))
        equal((bodies(high.take(3)), bodies(low.take(2))), ([0, 1, 2], [3, 4]), kind)


@scenario
def test_single_active_consumers_learn_their_state(s):
    """[amqp10 13]"""
    first, second = s.connect(), s.connect()
    queue = first.queue("q", "quorum", single_active_consumer=True)
    active = first.receiver(queue, 5)
    first.until("the first is active", lambda: first.active)
    waiting = second.receiver(queue, 5)
    second.until("the second is inactive", lambda: second.active is False)
    sender = first.sender(queue).publish(0, 1)
    equal([each.settle().body for each in active.take(2)], [0, 1])
    active.detach()
    second.until("the second is active", lambda: second.active)
    sender.publish(2)
    equal(waiting.one().body, 2)


def subscription(*capabilities, topic="news"):
    return {"address": topic, "durable": 2, "expiry_policy": "never", "capabilities": ["topic", *capabilities]}


@scenario
def test_a_durable_subscription_lasts_until_a_closing_detach(s):
    """[amqp10 14]"""
    with s.rabbitmq_refuses("addresses", "amqp:invalid-field"):
        one = s.connect(container_id="app")
        one.receiver(subscription(), name="sub").detach(closed=False)
        one.close()
        sender = s.connect().sender("topic://news").publish("missed")
        one = s.connect(container_id="app")
        equal(one.receiver(subscription(), 1, name="sub").one().settle().body, "missed")
        one.close()
        sender.publish("again")
        with ends("detach", "amqp:not-found"):
            s.connect(container_id="another").receiver(None, name="sub")
        found = s.connect(container_id="app").receiver(None, 1, name="sub")
        equal((found.terminus.address, found.one().body), ("news", "again"))
        found.detach()
        equal(s.api("GET", f"queues/{s.vhost}"), [])


@scenario
def test_shared_subscriptions_divide_the_messages(s):
    """[amqp10 14] The link names are those of Qpid JMS."""
    with s.rabbitmq_refuses("addresses", "amqp:invalid-field"):
        one, other = s.connect(container_id="one"), s.connect(container_id="other")
        shared = [one.receiver(subscription("shared"), name=name) for name in ("sub", "sub|2")]
        separate = other.receiver(subscription("shared"), name="sub")
        everywhere = [each.receiver(subscription("shared", "global"), name="sub|global") for each in (one, other)]
        one.sender("topic://news").publish(*range(4))
        for first, second in (shared, everywhere, (separate, separate)):
            equal((bodies(first.drain(1)), bodies(second.drain())), ([0], [1, 2, 3]))


@scenario
def test_local_transactions_commit_and_roll_back(s):
    """[amqp10 15]"""
    one, observer = s.connect(), s.connect()
    source, target = one.queue("in", "quorum"), one.queue("out")
    one.sender(source).publish("job")
    with s.rabbitmq_refuses("transactions", "amqp:not-implemented"):
        coordinator = one.sender(make("coordinator", capabilities=symbol("amqp:local-transactions")))
        sender, receiver = one.sender(target), one.receiver(source, 5)
        undone = transaction(coordinator).accept(job := receiver.one()).publish(sender, "undone")
        done = transaction(coordinator).publish(sender, "first")
        equal(undone.discharge(fail=True).kind, "accepted")
        job.settle("released")
        done.accept(job := receiver.one()).publish(sender, "second")
        equal(observer.rest(target), [])
        equal(done.discharge().kind, "accepted")
        equal(observer.rest(target), ["first", "second"])
        job.until("the commit settles the delivery", lambda: job.is_settled)
        equal(done.discharge().error.condition, "amqp:transaction:unknown-id")
        transaction(coordinator).publish(sender, "never committed")
        one.close()
        equal((observer.rest(source), observer.rest(target)), ([], []))


@scenario
def test_distributed_transactions_are_not_implemented(s):
    """[amqp10 15]"""
    one = s.connect()
    with ends("detach", "amqp:not-implemented"):
        one.sender(make("coordinator", capabilities="amqp:distributed-transactions"))
    with s.rabbitmq_refuses("transactions", "amqp:not-implemented"):
        equal(transaction.control(one.sender(make("coordinator")), "declare", b"global id").error.condition, "amqp:not-implemented")


@scenario
def test_logins_and_offered_capabilities(s):
    offered = {"ANONYMOUS-RELAY", "LINK_PAIR_V1_0", *s.either("scheduled publish", ["DELAYED_DELIVERY"], []), *s.either("addresses", ["SHARED-SUBS"], [])}
    equal(set(s.connect(login="ANONYMOUS").remote.offered_capabilities), offered)
    with ends("eof", "amqp:unauthorized-access"):
        s.connect(login=("guest", "wrong"))
    with s.rabbitmq_refuses("SASL", None, "eof"):
        s.connect(login=None).queue("q")
