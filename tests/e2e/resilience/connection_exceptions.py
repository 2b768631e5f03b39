"""An exception in the code that serves a connection closes that connection, and no other: AMQP, HTTP, WebSocket, cluster links."""
import http.client
import os

from amqp_raw import PROTOCOL_HEADER
from behaviours_stage import bodies, publish, wait_for
from cluster_harness import cluster
from harness import closes, equal, poll, require, skip
from live import looking
from management import door
from quorum_timing import metric

INTERNAL_ERROR = (541, "INTERNAL_ERROR - see the node's log for the reason", "connection")
FAILURES = "posthorn_connection_failures_total"


def injector(t):
    """Returns the environment for a faulty node, and a function that makes it throw once at a site."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    path = os.path.join(t.directory, "faults")
    os.mkfifo(path)
    pipe = os.open(path, os.O_RDWR)
    t.on_exit(lambda: os.close(pipe))
    return ({"POSTHORN_FAULT": "exceptions", "POSTHORN_FAULT_PIPE": path},
            lambda site, subject="": os.write(pipe, f"1\t{site}\t{subject}\n".encode()))


def faulty(t):
    environment, throw = injector(t)
    return t.node(faulty=True, environment=environment), throw


def address_of(connection):
    return f"127.0.0.1:{connection.sock.getsockname()[1]}"


def test_an_amqp_connection_is_closed_and_releases_what_it_held(t):
    node, throw = faulty(t)
    api, other = door(node), node.connect().channel()
    other.queue("work", durable=True)
    api.ask("PUT", "user-limits/guest/max-connections", {"value": 2}, 204)
    for number, site in enumerate(("amqp.input", "amqp.delivered"), 1):
        victim = node.connect()
        channel = victim.channel()
        channel.queue("own", exclusive=True)
        channel.consume("work")
        publish(other, "work", b"held")
        channel.deliveries(1)
        throw(site, address_of(victim))
        if site == "amqp.input":
            channel.send("basic.qos")
        publish(other, "work", b"next")
        with closes(*INTERNAL_ERROR):
            channel.wait("nothing")
        victim.wait_gone()
        wait_for(other, "work", 2, 0)
        equal(bodies([other.get("work", no_ack=True) for _ in range(2)]), [b"held", b"next"])
        poll("its exclusive queue is deleted", lambda: [each["name"] for each in api.ask("GET", "queues")] == ["work"])
        equal(metric(node, FAILURES), number)
        require(f"closed after an internal error: injected at {site}" in node.log_tail(100), "the log has the reason")
    node.connect().close()  # The closed connections no longer count for the limit.
    equal(node.terminate()[0], 0)


def test_a_connection_is_closed_before_its_login(t):
    node, throw = faulty(t)
    for site in ("amqp.detect", "amqp.input"):
        victim = node.raw()
        throw(site, address_of(victim))
        victim.send_raw(PROTOCOL_HEADER)
        victim.wait_gone()
    node.connect().close()
    equal(metric(node, FAILURES), 2)
    equal(node.terminate()[0], 0)


def test_an_http_connection_is_closed(t):
    node, throw = faulty(t)
    other = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=10)
    other.connect()
    throw("http.request", "/api/overview")
    try:
        door(node).ask("GET", "overview")
        raise AssertionError("the request was answered")
    except ConnectionError:
        pass
    other.request("GET", "/healthz")
    equal(other.getresponse().status, 200)
    door(node).ask("GET", "overview")
    equal(metric(node, FAILURES), 1)
    equal(node.terminate()[0], 0)


def test_a_websocket_is_closed(t):
    node, throw = faulty(t)
    door(node).ask("PUT", "users/victim", {"password": "secret", "tags": "administrator"}, 201)
    other = looking(node)
    for number, site in enumerate(("websocket.text", "websocket.tick"), 1):
        victim = looking(node, "victim", "secret")
        throw(site, "victim")
        victim.want("health")
        equal(victim.hear(), None)
        other.want("health", number)
        other.hear_until("the other page gets its picture", lambda message, wanted=number: isinstance(message, dict)
                         and message.get("id") == wanted and "seq" in message)
        equal(metric(node, FAILURES), number)
    equal(node.terminate()[0], 0)


def test_a_cluster_link_reconnects_and_its_consumers_stay(t):
    environment, throw = injector(t)
    nodes = cluster(t, 2, environment=environment, start=False)
    mq1, mq2 = nodes
    mq1.binary = t.suite.options.faulty_node
    nodes.start()
    sender, reader = mq2.connect().channel(), mq1.connect().channel()
    sender.queue("work", durable=True)
    reader.consume("work", no_ack=True)
    for number, site in enumerate(("link.reading", "link.frames", "link.writing"), 1):
        throw(site, "mq2")
        publish(sender, "work", site.encode())
        equal(bodies(reader.deliveries(1)), [site.encode()])
        poll("the log has the reason", lambda site=site: f"closed after an internal error: injected at {site}" in mq1.log())
        equal(metric(mq1, FAILURES), number)
    publish(sender, "work", b"last")
    equal(bodies(reader.deliveries(1)), [b"last"])
    require("was reset" not in mq1.log() + mq2.log(), "the session has ended")
