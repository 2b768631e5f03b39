"""Spans reach a receiver that decodes them with the official OpenTelemetry library, and a broken collector harms nothing.

The actors and the workflow are those of tests/traced_node. The spans of queues come from posthornd.
"""
import base64
import collections
import http.client
import json
import os
import socket
import subprocess
import threading
import time

import harness
from client_languages import node_js
from harness import equal, free_port, poll, require, skip
from transport import authority

CALLER = "b7ad6b7169203331"  # the span of the client
SECRET = "s3cret-token"
INTERNAL, CONSUMER, STATUS_ERROR = 1, 5, 2


def traceparent(trace, flags="01"):
    return {"traceparent": f"00-{trace}-{CALLER}-{flags}"}


def new_trace(t):
    return f"{t.random.getrandbits(128):032x}"


def attributes(of):
    return {pair["key"]: next(iter(pair["value"].values())) for pair in of["attributes"]}


def log_of(node):
    return node.log_tail(100_000)


def metric(node, name):
    lines = node.http_get("/metrics", timeout=30)[1].splitlines()
    return next((float(line.split()[-1]) for line in lines if line.startswith(f"posthorn_{name} ")), None)


def dropped(node, reason):
    return metric(node, f'spans_dropped_total{{reason="{reason}"}}')


def post(port, path, body, headers):
    client = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    client.request("POST", path, json.dumps(body), {"Content-Type": "application/json", **headers})
    response = client.getresponse()
    text = response.read().decode()
    client.close()
    return response.status, text


class receiver:
    """programs/otlp_receiver.js, and what it has decoded so far."""

    def __init__(self, t, port=None, tls=()):
        self.port = port or free_port()
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        self.path = os.path.join(t.directory, f"receiver-{self.port}")
        command = [*node_js(t, "otlp_receiver.js"), str(self.port), *tls]
        with open(self.path, "wb") as out:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        t.on_exit(lambda: (process.kill(), process.wait()))
        poll("the receiver listens", lambda: process.poll() is not None or "ready" in self.lines(), 60)
        require(process.poll() is None, "the receiver has ended:\n" + "\n".join(self.lines()))

    def lines(self):
        with open(self.path, encoding="utf-8") as printed:
            return printed.read().split("\n")[:-1]

    def requests(self):
        found = [json.loads(line) for line in self.lines() if line.startswith("{")]
        equal([one["error"] for one in found if "error" in one], [], "requests that the library cannot decode")
        return found

    def spans(self, trace):
        return [{**span, "resource": attributes(of_node["resource"])}
                for one in self.requests() for of_node in one["request"]["resourceSpans"]
                for scope in of_node["scopeSpans"] for span in scope["spans"] if span["traceId"] == trace]

    def wait_for(self, trace, name):
        return poll(f"the span {name!r}", lambda: [span for span in self.spans(trace) if span["name"] == name], 30)[0]

    def ancestry(self, last):
        """The spans from the caller's child down to `last`. Fails if a parent is missing, or if two spans have one id."""
        spans = self.spans(last["traceId"])
        by_id = {span["spanId"]: span for span in spans}
        equal(len(by_id), len(spans), "distinct span ids")
        equal([span["name"] for span in spans if span["parentSpanId"] not in {CALLER, *by_id}], [], "spans without their parent")
        chain = [last]
        while chain[0]["parentSpanId"] != CALLER:
            chain.insert(0, by_id[chain[0]["parentSpanId"]])
        return chain


class broken_collector:
    """Reads each request, and sends `response`. If that is None, it keeps the connection open and silent."""

    def __init__(self, t, response):
        self.response, self.connections = response, []
        self.listener = socket.create_server(("127.0.0.1", free_port()))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.serve, daemon=True).start()
        t.on_exit(self.listener.close)

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(connection)
            if self.response is not None:
                with connection, connection.makefile("rb") as request:
                    request.readline()
                    request.read(int(http.client.parse_headers(request)["Content-Length"]))
                    connection.sendall(self.response)


def http_response(status, body, header="Server: test"):
    return f"HTTP/1.1 {status} X\r\n{header}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def traced_node(t, url):
    """The program is in the same build as the one that --faulty-node names."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    program = os.path.abspath(os.path.join(t.suite.options.faulty_node, "..", "..", "tests", "traced_node", "traced_node"))
    node = harness.node(program, os.path.join(t.directory, "traced"), options=["--otlp-endpoint", url])
    t.nodes.append(node)
    node.start()
    return node


def posthornd(t, url, *options, label="node"):
    return t.node(label, options=["--otlp-endpoint", url, "--otlp-interval", "10 ms", *options])


def headers_file(t, text=f"# for the collector\r\nAuthorization: Bearer {SECRET}\r\n\r\nX-Tenant:shop\r\n"):
    path = os.path.join(t.directory, "headers")
    with open(path, "w", encoding="ascii", newline="") as out:
        out.write(text)
    return "--otlp-headers-file", path


def by_amqp(node, actor, kind, fields, headers):
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        channel.publish("", actor, json.dumps(fields), type=kind, content_type="application/json", headers=headers)
        channel.confirm()


def by_http(node, actor, kind, fields, headers):
    login = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
    status, text = post(node.http_port, "/api/actors/send", {"name": actor, "type": kind, "body": fields}, {**login, **headers})
    require(status // 100 == 2, f"{status} {text}")


def through_a_queue(node, headers, count=1):
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("work", durable=True)
        channel.consume("work", no_ack=True)
        for number in range(count):
            channel.publish("", "work", str(number), headers=headers)
        equal(len(channel.deliveries(count)), count)


def test_the_receiver_rejects_what_is_not_otlp(t):
    """Otherwise the other tests would prove nothing."""
    port = receiver(t).port
    good = {"traceId": new_trace(t), "spanId": CALLER, "name": "a", "kind": 1, "startTimeUnixNano": "1"}
    for change, status in (({}, 200), ({"begin": "1"}, 400), ({"spanId": "t61rcWkgMzE="}, 400), ({"kind": "internal"}, 400),
                           ({"attributes": [{"key": "a", "value": "b"}]}, 400)):
        request = {"resourceSpans": [{"scopeSpans": [{"spans": [{**good, **change}]}]}]}
        equal(post(port, "/v1/traces", request, {})[0], status, str(change))


def follows_turns_and_an_activity(t, send):
    collector, trace, since = receiver(t), new_trace(t), time.time_ns()
    node = traced_node(t, collector.url)
    with node.connect() as connection:
        channel = connection.channel()
        channel.consume("receipts", no_ack=True)
        send(node, "order/7", "Place", {"cents": 995}, {**traceparent(trace), "tracestate": "shop=7"})
        channel.deliveries(1)
    chain = collector.ancestry(collector.wait_for(trace, "deliver receipts"))
    equal([span["name"] for span in chain], ["order Place", "billing Bill", "card Charge", "billing Charged", "deliver receipts"])
    equal(len(collector.spans(trace)), len(chain), "spans of the trace")
    equal([span["kind"] for span in chain], [CONSUMER] * 4 + [INTERNAL])
    for span in chain:
        equal(span["resource"], {"service.name": "shop", "service.instance.id": "shop-1"})
        equal((span["traceState"], span.get("status")), ("shop=7", None), span["name"])
        require(since <= int(span["startTimeUnixNano"]) <= int(span["endTimeUnixNano"]) <= time.time_ns(), f"the times of {span}")
    first = attributes(chain[0])
    equal([first[key] for key in ("messaging.destination.name", "posthorn.actor.kind", "posthorn.message.type")],
          ["order/7", "order", "Place"])
    for span in chain[:-1]:
        poll("on_span has the same span", lambda span=span: f"span: {trace} {span['spanId']} {span['name']}\n" in log_of(node))
    poll("the metric counts them", lambda: metric(node, "spans_exported_total") == len(chain))


def test_a_trace_from_amqp_follows_turns_and_an_activity(t):
    follows_turns_and_an_activity(t, by_amqp)


def test_a_trace_from_http_follows_turns_and_an_activity(t):
    follows_turns_and_an_activity(t, by_http)


def test_a_trace_follows_the_steps_of_a_workflow(t):
    collector = receiver(t)
    node = traced_node(t, collector.url)
    for send in (by_amqp, by_http):
        trace = new_trace(t)
        send(node, f"booking/{send.__name__}", "Book", {"cents": 995}, traceparent(trace))
        confirm = collector.wait_for(trace, "show Confirm")
        last = poll("the last step", lambda confirm=confirm: [
            span for span in collector.spans(confirm["traceId"]) if span["parentSpanId"] == confirm["spanId"]], 30)[0]
        names = [span["name"] for span in collector.ancestry(last)]
        equal(names, ["booking Book", "show Hold", "booking Held", "card Charge", "booking Charged", "booking posthorn.due",
                      "show Confirm", "booking Held"])
        equal(collections.Counter(span["name"] for span in collector.spans(trace)), collections.Counter(names))


def test_a_rejected_turn_is_an_error_and_an_unsampled_one_is_not_exported(t):
    collector, unsampled, sampled = receiver(t), new_trace(t), new_trace(t)
    node = traced_node(t, collector.url)
    by_amqp(node, "order/7", "Place", {"cents": 0}, traceparent(unsampled, "00"))
    by_amqp(node, "order/7", "Place", {"cents": 0}, traceparent(sampled, "03"))
    equal(collector.wait_for(sampled, "order Place")["status"], {"code": STATUS_ERROR, "message": "the order is empty"})
    equal(collector.spans(unsampled), [])
    require(f"span: {unsampled}" in log_of(node), "on_span does not depend on sampling")


def test_posthornd_exports_deliveries_over_https_with_its_headers(t):
    root, trace, unsampled = authority(t.directory), new_trace(t), new_trace(t)
    collector = receiver(t, tls=root.issue("collector"))
    node = posthornd(t, collector.url + "/otlp/v1/traces", "--otlp-ca-file", root.certificate, "--node-name", "mq1", *headers_file(t))
    for headers in ({}, {"traceparent": "garbage"}, traceparent(unsampled, "00"), traceparent(trace)):
        through_a_queue(node, headers)
    span = collector.wait_for(trace, "deliver work")
    equal((span["parentSpanId"], span["resource"]), (CALLER, {"service.name": "posthorn", "service.instance.id": "mq1"}))
    (request,) = collector.requests()
    equal((request["path"], request["headers"]["authorization"], request["headers"]["x-tenant"]),
          ("/otlp/v1/traces", f"Bearer {SECRET}", "shop"))
    with node.connect() as connection:
        channel = connection.channel()
        for kind in ("classic", "quorum"):
            channel.queue(kind, durable=True, arguments={"x-queue-type": kind})
            channel.publish("", kind, "body", headers=traceparent(trace), message_id="m1", delivery_mode=2)
            poll("the message is there", lambda kind=kind: channel.count(kind)[0] == 1)
            channel.get(kind)
            equal(attributes(collector.wait_for(trace, f"deliver {kind}")),
                  {"messaging.system": "posthorn", "messaging.destination.name": kind, "messaging.message.body.size": "4",
                   "messaging.message.id": "m1", "posthorn.vhost": "/", "posthorn.message.requeues": "0"})
    with node.connect() as connection:
        channel = connection.channel()
        channel.consume("quorum", no_ack=False)
        channel.deliveries(1)
        poll("the redelivery has a span of its own", lambda: len({span["spanId"] for span in collector.spans(trace)}) == 4)
    poll("no other span was made", lambda: (metric(node, "spans_exported_total"), metric(node, "spans_waiting")) == (4, 0))
    require(SECRET not in log_of(node), "the log has the token")


def test_a_collector_with_an_unknown_certificate_gets_nothing(t):
    collector = receiver(t, tls=authority(t.directory).issue("collector"))
    node = posthornd(t, collector.url, *headers_file(t))
    through_a_queue(node, traceparent(new_trace(t)))
    poll("the warning", lambda: "its certificate is not accepted" in log_of(node))
    equal(collector.requests(), [])


def test_nothing_is_exported_by_default(t):
    node = t.node()
    through_a_queue(node, traceparent(new_trace(t)))
    equal(metric(node, "spans_exported_total"), None)


def test_the_last_spans_are_sent_at_the_stop(t):
    collector, trace = receiver(t), new_trace(t)
    node = posthornd(t, collector.url, "--otlp-interval", "1 h")
    through_a_queue(node, traceparent(trace), 3)
    equal(node.terminate()[0], 0)
    equal(len(collector.spans(trace)), 3)


def test_spans_wait_for_a_collector_that_is_down(t):
    port, trace = free_port(), new_trace(t)
    node = posthornd(t, f"http://127.0.0.1:{port}")
    through_a_queue(node, traceparent(trace), 600)
    poll("a request fails", lambda: metric(node, "span_export_failures_total"))
    collector = receiver(t, port)
    poll("all spans are exported", lambda: metric(node, "spans_exported_total") == 600, 60)
    spans = collector.spans(trace)
    equal((len(spans), len({span["spanId"] for span in spans})), (600, 600))
    equal((log_of(node).count("fails: Connection refused"), log_of(node).count("works again")), (1, 1), "lines in the log")


def test_a_silent_collector_delays_no_message_and_no_stop(t):
    collector = broken_collector(t, None)
    node = posthornd(t, collector.url, "--otlp-timeout", "1 h", "--otlp-queue-max", "10")
    through_a_queue(node, traceparent(new_trace(t)))
    poll("a request is under way", lambda: collector.connections)
    through_a_queue(node, traceparent(new_trace(t)), 500)
    equal((metric(node, "spans_waiting"), dropped(node, "queue_full")), (11, 490))
    equal(node.terminate()[0], 0)
    require("spans that were not exported: 11" in log_of(node), "the log does not mention the lost spans")


def test_a_request_that_times_out_or_is_throttled_is_sent_again(t):
    for number, response in enumerate((None, http_response(429, "", "Retry-After: 1"))):
        collector = broken_collector(t, response)
        node = posthornd(t, collector.url, "--otlp-timeout", "300 ms", label=f"node{number}")
        through_a_queue(node, traceparent(new_trace(t)))
        poll("a request fails", lambda node=node: metric(node, "span_export_failures_total"))
        collector.response = http_response(200, "{}")
        poll("the span is exported", lambda node=node: metric(node, "spans_exported_total") == 1, 60)


def test_a_collector_that_responds_with_garbage_harms_nothing(t):
    collector = broken_collector(t, b"")
    node = posthornd(t, collector.url, *headers_file(t))
    responses = (http_response(401, json.dumps({"message": f"unknown token {SECRET}"})), b"\0\0\x06\x04" + t.random.randbytes(500) + b"\r\n\r\n",
                 b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n", http_response(500, "[" * 10_000),
                 http_response(307, "", f"Location: {collector.url}/elsewhere"),
                 http_response(200, '{"partialSuccess": {"rejectedSpans": "999"}}'))
    for count, response in enumerate(responses, 1):
        collector.response = response
        through_a_queue(node, traceparent(new_trace(t)))
        poll(f"the span is dropped after {response[:40]!r}", lambda count=count: dropped(node, "rejected") == count)
    equal((len(collector.connections), metric(node, "spans_exported_total")), (len(responses), 0), "requests, and exported spans")
    equal(log_of(node).count("the export of spans"), 1, "warnings")
    require(SECRET not in log_of(node), "the log has the token")
    equal(node.terminate()[0], 0)


def test_invalid_settings_stop_the_start(t):
    url = f"http://127.0.0.1:{free_port()}"
    for number, (options, expected) in enumerate((
            (["--otlp-endpoint", "127.0.0.1:4318"], "an http or https URL"),
            (["--otlp-endpoint", f"http://me:{SECRET}@127.0.0.1:1"], "otlp.endpoint contains a user"),
            (["--otlp-endpoint", url, *headers_file(t, f"A: b\n{SECRET}\n")], "line 2 does not have the form"),
            (["--otlp-endpoint", url, "--otlp-headers-file", os.path.join(t.directory, "missing")], "No such file"),
            (["--otlp-ca-file", "ca.pem"], "need otlp.endpoint"))):
        node = t.node(f"node{number}", start=False, options=options).spawn()
        equal(node.process.wait(30), 78, log_of(node))
        require(expected in log_of(node) and SECRET not in log_of(node), log_of(node))
