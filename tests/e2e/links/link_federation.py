"""Federated exchanges and queues: each key of an upstream, and what a link leaves at its upstream."""
from behaviours_stage import bodies, long
from harness import equal, free_port, require
from link_stage import STREAM, WITHIN, eventually, numbers, posthorn_site, quoted, scenario, two_sites
from mqtt_stage import stage

PREFIX = "federation: "


def federated_exchange(here, there, **keys):
    """Federates `x`, to which `out` is bound with the key `k`. Returns the names of the upstream and of its queue."""
    here.subscribe("out", "x", "k")
    name = here.federate("^x$", there.uri(), **keys)
    here.wait_link(name)  # While it starts, a link replaces one internal exchange with the other.
    there.wait_bound(keys.get("exchange", "x"), "k")
    queue, = there.names("queues", PREFIX)
    return name, queue


@scenario
def test_an_exchange_gets_what_is_bound_downstream(here, there):
    federated_exchange(here, there)
    there.publish("other", [b"unwanted"], "x")
    there.publish("k", numbers(20), "x", user_id="guest", headers={"h": "kept"})
    message = here.expect("out", numbers(20))[0]
    hop = {"uri": there.shown(), "exchange": "x", "redelivered": False, "cluster-name": there.cluster_name(), "vhost": there.vhost}
    equal((message.exchange, message.routing_key), ("x", "k"))
    equal(message.properties, {"delivery_mode": 2, "headers": {"h": "kept", "x-received-from": [hop]}})

    here.subscribe("second", "x", "k")
    here.channel.call("queue.unbind", queue="out", exchange="x", routing_key="k")
    here.channel.bind("out", "x", "new.*")
    there.wait_bound("x", "k", "new.*")
    here.channel.call("queue.delete", queue="second")
    there.wait_bound("x", "new.*")
    there.publish("new.1", [b"m"], "x")
    here.expect("out", [b"m"])


@scenario
def test_what_an_exchange_link_declares_and_removes(here, there):
    """[link 6]"""
    _, queue = federated_exchange(here, there, exchange="far", max_hops=3, expires=600_000, message_ttl=500_000, queue_type="quorum",
                                  trust_user_id=True)
    cluster = here.cluster_name()
    equal(queue, f"{PREFIX}far -> {cluster}" + (":x" if here.vhost == there.vhost else f":{here.vhost}:x"))
    equal(there.api("GET", f"queues/~/{quoted(queue)}")["arguments"],
          {"x-expires": 600_000, "x-message-ttl": 500_000, "x-internal-purpose": "federation", "x-queue-type": "quorum"})
    binding, = there.link_bindings("far")
    name, letter = binding["destination"].rsplit(" ", 1)
    require(name == queue and letter in ("A", "B"), f"the binding is {binding}")
    equal(binding["arguments"]["x-bound-from"], [{"cluster-name": cluster, "vhost": here.vhost, "exchange": f"{here.vhost}:x {letter}", "hops": 3}])
    exchange = there.api("GET", f"exchanges/~/{quoted(binding['destination'])}")
    equal([exchange[field] for field in ("type", "durable", "internal", "auto_delete")], ["x-federation-upstream", True, True, True])
    equal(exchange["arguments"], {"x-max-hops": 3, "x-downstream-name": cluster, "x-downstream-vhost": here.vhost, "x-internal-purpose": "federation"})
    there.publish("k", [b"m"], "far", user_id="guest")
    message, = here.expect("out", [b"m"])
    equal((message.exchange, message.properties.get("user_id")), ("x", "guest"))
    here.api("DELETE", "policies/~/federate")
    eventually("what the link has left", lambda: there.names("queues", PREFIX) + there.names("exchanges", PREFIX), [])


@scenario
def test_a_headers_exchange(here, there):
    here.declare("out")
    here.channel.bind("out", "amq.match", colour="red")
    here.wait_link(here.federate(r"^amq\.match$", there.uri()))
    there.wait_bound("amq.match", "")
    for colour in ("blue", "red"):
        there.publish("", [colour], "amq.match", headers={"colour": colour})
    here.expect("out", [b"red"])


@scenario
def test_a_queue_pulls_only_for_its_consumers(here, there):
    here.declare("q")
    there.subscribe("far", "x", "k")
    there.publish("k", numbers(20), "x", user_id="guest")
    here.wait_link(here.federate("^q$", there.uri(), queue="far", prefetch_count=3))
    equal(there.counts("far"), (20, 0))
    consumer = here.new_channel()
    consumer.consume("q", "c", no_ack=True)
    messages = consumer.deliveries(20, WITHIN)
    equal(bodies(messages), numbers(20))
    hop = {"uri": there.shown(), "queue": "q", "redelivered": False, "visit-count": long(1)}
    equal(messages[0].properties, {"delivery_mode": 2, "headers": {"x-original-exchange": "x", "x-original-routing-key": "k", "x-received-from": [hop]}})

    preferred = there.new_channel()
    preferred.consume("far", no_ack=True)
    there.wait_consumers("far", 2)
    there.publish("far", numbers(10))
    equal(bodies(preferred.deliveries(10, WITHIN)), numbers(10), "the upstream's own consumer comes first")
    consumer.call("basic.cancel", consumer_tag="c")
    there.wait_consumers("far", 1)


@scenario
def test_mutual_queues_follow_the_consumer(here, there):
    """[link 4]"""
    for each in (here, there):
        each.declare("q")
    for near, far in ((here, there), (there, here)):
        near.wait_link(near.federate("^q$", far.uri()))
    for near, far in ((here, there), (there, here)):
        far.publish("q", numbers(10))
        consumer = near.new_channel()
        consumer.consume("q", no_ack=True)
        messages = consumer.deliveries(10, WITHIN)
        equal(bodies(messages), numbers(10))
        equal({len(each.properties["headers"]["x-received-from"]) for each in messages}, {1}, "hops")
        consumer.owner.close()
        for each in (far, near):
            each.wait_consumers("q", 0)


def test_a_busy_consumer_leaves_the_backlog_upstream(t):
    here, there = two_sites(t)
    here.declare("q")
    there.declare("q", messages=numbers(2000))
    here.federate("^q$", there.uri(), prefetch_count=5)
    consumer = here.new_channel()
    consumer.call("basic.qos", prefetch_count=1)
    consumer.consume("q")
    consumer.deliveries(1, WITHIN)
    there.wait_consumers("q", 0)
    eventually("ready messages of both queues", lambda: here.ready("q") + there.ready("q"), 1999)
    require(here.ready("q") <= 50, f"a link with a prefetch of 5 took {here.ready('q')} messages for a busy consumer")


def test_ack_modes_consumer_tags_and_lists_of_uris(t):
    sites = two_sites(t)
    for mode in ("on-confirm", "on-publish", "no-ack"):
        here, there = (each.neighbour() for each in sites)
        here.subscribe("out", "x", "k")
        here.declare("q")
        consumer = here.new_channel()
        consumer.consume("q", no_ack=True)
        here.federate("^[xq]$", [there.uri(free_port()), there.uri()], ack_mode=mode, consumer_tag="puller", prefetch_count=4)
        there.wait_bound("x", "k")
        there.wait_consumers("q", 1)
        link, = (each for each in there.api("GET", "consumers/~") if each["queue"]["name"] == "q")
        equal((link["consumer_tag"], link["arguments"]["x-priority"], link["ack_required"]), ("puller", -1, mode != "no-ack"))
        there.channel.bind("q", "x", "k")
        there.publish("k", numbers(20), "x")
        here.expect("out", numbers(20))
        equal(bodies(consumer.deliveries(20, WITHIN)), numbers(20))
        eventually("status", lambda: [(each["exactly_once"], each["forwarded"]) for each in here.links()], [(mode == "on-confirm", 20)] * 2)


def test_upstream_sets_and_patterns(t):
    here = posthorn_site(t)
    first, second = here.neighbour(), here.neighbour()
    here.subscribe("out", "x", "k")
    here.upstream(first.local, "first")
    here.upstream(second.local, "second")
    here.api("PUT", "parameters/federation-upstream-set/~/some", {"value": [{"upstream": "first", "exchange": "far"}]})
    here.policy("^x$", federation_upstream_set="some")
    first.wait_bound("far", "k")
    here.wait_link("first", upstream_exchange="far")
    equal(len(here.links()), 1)
    here.policy("^x$", federation_upstream_set="all")
    first.wait_bound("far")
    for each in (first, second):
        each.wait_bound("x", "k")
        each.publish("k", [b"m"], "x")
        here.expect("out", [b"m"])
    here.policy("^x$", federation_upstream_pattern="^sec")
    eventually("links", lambda: [each["name"] for each in here.links()], ["second"])


def test_internal_objects_and_streams_are_not_federated(t):
    """[link 5]"""
    here, there = two_sites(t)
    purpose = {"x-internal-purpose": "test"}
    here.channel.exchange("internal", "topic", durable=True, internal=True)
    here.channel.exchange("purpose", "topic", durable=True, arguments=purpose)
    here.declare("purpose", purpose)
    here.declare("stream", STREAM)
    here.subscribe("q", "x", "k")
    federated_exchange(there, here)
    here.federate(".*", there.uri())
    eventually("federated objects", lambda: sorted((each[each["type"]], each["state"]) for each in here.links()),
               [(name, "running") for name in ("amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic", "q", "x")])


def test_the_upstream_queue_survives_restarts(t):
    """[link 6]"""
    here, there = two_sites(t)
    name, queue = federated_exchange(here, there, prefetch_count=3)
    here.node.terminate()
    there.publish("k", numbers(10), "x")
    there.restart()
    there.publish("k", numbers(10, 20), "x")
    here.node.start(WITHIN)
    here.expect("out", numbers(20))

    def connections():
        return {each["name"] for each in there.api("GET", "connections")}
    link = here.wait_link(name)
    for restart in (lambda: here.api("DELETE", f"federation-links/vhost/~/{link['id']}/{link['node']}/restart"),
                    lambda: here.upstream(there.uri(), name, prefetch_count=4)):
        with here.alarm("disk"):
            there.publish("k", numbers(20), "x")
            before = connections()
            restart()
            eventually("the link has disconnected", lambda: before <= connections(), False)
        here.expect("out", numbers(20))
    equal(there.names("queues"), [queue])
    eventually("internal exchanges", lambda: len(there.names("exchanges", PREFIX)), 1)
    here.api("DELETE", f"parameters/federation-upstream/~/{name}")
    eventually("what the link has left", lambda: there.names("queues") + there.names("exchanges", PREFIX), [])


def test_bindings_that_changed_while_the_upstream_was_down(t):
    here, there = two_sites(t)
    federated_exchange(here, there)
    there.node.kill()
    here.channel.call("queue.unbind", queue="out", exchange="x", routing_key="k")
    here.channel.bind("out", "x", "new")
    there.node.start(WITHIN)
    there.wait_bound("x", "new")


def test_the_cleanup_mode_never_keeps_the_upstream_queue(t):
    here, there = two_sites(t)
    _, queue = federated_exchange(here, there, resource_cleanup_mode="never")
    here.api("DELETE", "policies/~/federate")
    eventually("links and their connections", lambda: here.links() + there.api("GET", "connections"), [])
    equal(there.names("queues"), [queue])


def test_mqtt_filters_propagate(t):
    here, there = two_sites(t)
    here.federate(r"^amq\.topic$", there.uri())
    clients = stage(t, [here.node])
    t.on_exit(clients.close)
    publisher = clients.connect(node=there.node)
    for connect, qos in ((clients.connect, 0), (clients.connect, 1), (clients.persistent, 1)):
        subscriber = connect().subscribe("a/+/c/#", qos)
        there.wait_bound("amq.topic", "a.*.c.#")
        publisher.publish("a/b/c/d", "m")
        equal(subscriber.expect("m")[0].topic, "a/b/c/d")
        subscriber.unsubscribe("a/+/c/#")
        there.wait_bound("amq.topic")
