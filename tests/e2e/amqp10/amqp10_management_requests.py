"""Management over AMQP 1.0: unusual names, bad requests and permissions."""
from amqp10_addresses import add_ann, queues_of, send_all, session_of
from amqp10_raw import ends
from amqp10_wire import uint, ulong
from harness import equal, require
from management import door


def test_queues_and_bindings_with_unusual_names(t):
    """[amqp10 10]"""
    node = t.node()
    one, name, quoted = session_of(node), "a/b; c+", "a%2Fb%3B%20c%2B"
    equal(one.manage("PUT", f"/queues/{quoted}", {"arguments": {"x-max-length": uint(5)}})[0], 201)
    node.connect().channel().queue(name, durable=True, arguments={"x-max-length": 5})
    send_all(one, name, "1", "2")
    status, queue = one.manage("PUT", f"/queues/{quoted}", {"arguments": {"x-max-length": 5}})
    equal((status, queue["name"], queue["message_count"], queue["replicas"]), (200, name, 2, [queue["leader"]]))
    equal((type(queue["message_count"]), type(queue["consumer_count"])), (ulong, uint))
    equal(one.manage("PUT", f"/exchanges/{quoted}", {}), (204, None))
    for kind in ("queue", "exchange"):
        for arguments in ({}, {"a": 1, "b": "x"}, {"b": "x", "a": 1}, {"a": 2}):
            equal(one.manage("POST", "/bindings", {"source": "amq.direct", f"destination_{kind}": name, "binding_key": name, "arguments": arguments})[0], 204)
        query = f"/bindings?src=amq.direct&dst{kind[0]}={quoted}&key={quoted.replace('%20', '+')}"
        for _ in range(2):
            equal(one.manage("DELETE", f"/bindings/src=amq.direct;dst{kind[0]}={quoted};key={quoted};args=")[0], 204)
        first, second = one.manage("GET", query)[1]
        equal(one.manage("DELETE", first["location"])[0], 204)
        equal(one.manage("GET", query), (200, [second]))
    equal(one.manage("DELETE", f"/queues/{quoted}/messages"), (200, {"message_count": 2}))


def test_bad_requests_get_a_status_and_a_reason(t):
    """[amqp10 10]"""
    node = t.node()
    one, owner = session_of(node), session_of(node)
    one.manage("PUT", "/queues/q", {})
    owner.manage("PUT", "/queues/own", {"exclusive": True})
    for status, text, *request in (
            (400, "unknown request", "PATCH", "/queues/q"), (400, "unknown request", "DELETE", "/queues/q/"), (400, "unknown request", None, None),
            (400, "percent", "GET", "/queues/%"), (400, "255", "PUT", "/queues/" + "x" * 256, {}), (400, "line ends", "PUT", "/queues/a%0A", {}),
            (400, "empty", "PUT", "/queues/", {}), (400, "map", "PUT", "/queues/n"), (400, "boolean", "PUT", "/queues/n", {"durable": 1}),
            (400, "colour", "PUT", "/queues/n", {"colour": 1}), (400, "keys", "PUT", "/queues/n", {"arguments": {"k" * 256: 1}}),
            (400, "16 KiB", "PUT", "/queues/n", {"arguments": {"k": "v" * 20000}}), (400, "type", "PUT", "/exchanges/x", {"type": "odd"}),
            (400, "either", "POST", "/bindings", {"source": "amq.direct"}), (400, "expected", "GET", "/bindings?src=x"),
            (400, "exclusive", "DELETE", "/queues/own"), (400, "exclusive", "DELETE", "/queues/own/messages"),
            (403, "reserved", "PUT", "/queues/amq.q", {}), (403, "default exchange", "DELETE", "/exchanges/"),
            (404, "no queue", "GET", "/queues/%FF"), (404, "no queue", "DELETE", "/queues/n/messages"),
            (404, "no exchange", "POST", "/bindings", {"source": "x", "destination_queue": "q"}),
            (409, "durable", "PUT", "/queues/q", {"durable": False}), (409, "type", "PUT", "/exchanges/amq.topic", {})):
        got = one.manage(*request)
        require(got[0] == status and text in got[1], f"{request}: {got}")
    equal(one.manage("GET", "/queues/own")[1]["exclusive"], True)
    equal(queues_of(node), ["own", "q"])


def test_every_request_needs_its_permission(t):
    node = t.node()
    send_all(session_of(node), "private", "secret")
    ann = add_ann(node, "^ann", "^ann", "^ann")
    equal(ann.manage("PUT", "/queues/ann", {})[0], 201)
    for request in (("GET", "/queues/private"), ("PUT", "/queues/private", {}), ("DELETE", "/queues/private"), ("DELETE", "/queues/private/messages"),
                    ("PUT", "/queues/ann2", {"arguments": {"x-dead-letter-exchange": ""}}), ("PUT", "/exchanges/x", {}), ("DELETE", "/exchanges/x"),
                    ("POST", "/bindings", {"source": "amq.topic", "destination_queue": "ann"}), ("GET", "/bindings?src=amq.topic&dstq=ann&key="),
                    ("DELETE", "/bindings/src=amq.topic;dstq=ann;key=;args=")):
        equal(ann.manage(*request)[0], 403, str(request))
    equal(ann.manage("PUT", "/auth/tokens", b"token"), (204, None))
    door(node).ask("DELETE", "permissions/%2F/ann", status=204)
    with ends("close", "amqp:unauthorized-access"):
        ann.manage("PUT", "/auth/tokens", b"token")
