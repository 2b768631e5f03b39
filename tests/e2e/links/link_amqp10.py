"""Shovels with AMQP 1.0 ends, between Posthorn nodes and with RabbitMQ."""
import amqp10_raw
from amqp10_wire import message, parsed, symbol, timestamp, uint, ulong
from behaviours_stage import bodies
from harness import equal, require
from link_stage import PASSWORD, dashed, eventually, numbers, posthorn_site, rabbitmq_site, rejecting, two_sites, wire
from transport import authority, tls_options

ACK_MODES = ("on-confirm", "on-publish", "no-ack")
DURABLE = {"durable": True}
# The test's encoder uses the longest encodings, so any re-encoding changes the bytes.
MESSAGES = [message("text", header=DURABLE, annotations={"x-a": 1}, properties={"message_id": ulong(7), "subject": "old"},
                    application={"kept": uint(1), "colour": symbol("red")}, footer={"x-sum": b"123"}),
            message(sequence=[1, "two"], header=DURABLE), message(b"large" * 40_000, header=DURABLE)]


def uri10(site, port=None, **options):
    """RabbitMQ takes the virtual host only as an option."""
    start, _, query = site.uri(port, hostname=f"vhost:{site.vhost}", **options).partition("?")
    return f"{start.rpartition('/')[0]}?{query}"


def source(uri, address="/queues/in"):
    return {"src_protocol": "amqp10", "src_uri": uri, "src_address": address, "src_queue": None}


def destination(uri, address="/queues/out"):
    return {"dest_protocol": "amqp10", "dest_uri": uri, "dest_address": address, "dest_queue": None}


def session_of(site):
    connection = amqp10_raw.connect(site.node.port, hostname=f"vhost:{site.vhost}")
    site.t.on_exit(connection.drop)
    return connection.session()


def round_trip(site, messages):
    """Sends to the queue `in`, and returns what reaches `out`."""
    session = session_of(site)
    sender = session.sender("/queues/in")
    for each in messages:
        equal(sender.send(each).kind, "accepted")
    return [each.settle() for each in session.receiver("/queues/out", credit=len(messages)).take(len(messages))]


def declare(site, *queues):
    for each in queues:
        site.declare(each)


def check_bare_messages(here, there, mode):
    declare(here, "in", "out")
    declare(there, "a", "b")
    here.shovel("push", **destination(uri10(there), "/queues/a"), ack_mode=mode, dest_add_forward_headers=True)
    small_frames = uri10(there, max_frame_size=4096)
    here.shovel("both", **source(small_frames, "/queues/a"), **destination(small_frames, "/queues/b"), ack_mode=mode)
    here.shovel("pull", **source(there.uri(), "/queues/b"), ack_mode=mode)
    arrived = round_trip(here, MESSAGES)
    equal([each.bare for each in arrived], [parsed(each).bare for each in MESSAGES], mode)
    equal((arrived[0].header.durable, arrived[0].annotations["x-a"], arrived[0].annotations["x-opt-shovel-name"]), (True, 1, "push"))
    for name in ("push", "both", "pull"):
        here.wait_link(name, forwarded=3, pending=0, failures=0, exactly_once=False)
    here.wait_link("both", src_protocol="amqp10", src_address="/queues/a", dest_address="/queues/b")
    for name in ("push", "both", "pull"):
        here.delete_shovel(name)
    for site, queue in ((here, "in"), (there, "a"), (there, "b")):
        site.wait_consumers(queue, 0)
        equal(site.ready(queue), 0)


def test_the_bare_message_keeps_its_bytes_in_every_ack_mode(t):
    """[link 11]"""
    here = posthorn_site(t)
    for mode in ACK_MODES:
        check_bare_messages(here.neighbour(), here.neighbour(), mode)


def test_posthorn_runs_shovels_with_rabbitmq(t):
    """[link 11]"""
    here = posthorn_site(t)
    for mode in ACK_MODES:
        check_bare_messages(here.neighbour(), rabbitmq_site(t), mode)
    check_delete_after(here.neighbour(), rabbitmq_site(t))

    there = rabbitmq_site(t)
    declare(here, "middle")
    declare(there, "in", "out")
    there.publish("in", numbers(3), message_id="id", headers={"colour": "red"})
    here.shovel("from-091", src_uri=there.uri(), **destination(here.local, "/queues/middle"))
    here.shovel("to-091", **source(here.local, "/queues/middle"), dest_uri=there.uri())
    got = there.expect("out", numbers(3))[0].properties
    equal((got["delivery_mode"], got["message_id"], got["headers"]["colour"]), (2, "id", "red"))


def test_rabbitmq_runs_shovels(t):
    """[link 11]"""
    posthorn = posthorn_site(t)
    for mode in ACK_MODES:
        rabbit, there = rabbitmq_site(t), posthorn.neighbour()
        declare(there, "in", "out")
        rabbit.shovel(**source(uri10(there)), **destination(uri10(there)), ack_mode=mode, src_prefetch_count=20)
        there.publish("in", numbers(100))
        there.expect("out", numbers(100))
        there.wait_stored("in", 0)
        equal(round_trip(there, MESSAGES[-1:])[0].body, parsed(MESSAGES[-1]).body)


def test_edits_replace_only_their_entries(t):
    here = posthorn_site(t)
    declare(here, "in", "out")
    edits = {"subject": "new", "user_id": "guest", "content_type": "text/plain", "creation_time": 1500, "group_sequence": 4}
    here.shovel(**source(here.local), **destination(here.local), dest_properties=edits, dest_message_annotations={"x-b": True},
                dest_application_properties={"colour": "blue", "size": 2}, dest_add_timestamp_header=True, dest_add_forward_headers=True)
    got, without_sections = round_trip(here, MESSAGES[:2])
    equal(got.properties.values, {**edits, "message_id": 7, "user_id": b"guest"})
    equal([type(got.properties.values[key]) for key in ("message_id", "content_type", "creation_time")], [ulong, symbol, timestamp])
    equal((got.application, got.body, got.footer), ({"kept": 1, "colour": "blue", "size": 2}, "text", {"x-sum": b"123"}))
    equal([got.annotations[key] for key in ("x-a", "x-b", "x-opt-shovelled-by")], [1, True, here.cluster_name()])
    require(got.annotations["x-opt-shovelled-timestamp"] > 10**12, got)
    equal((without_sections.properties.subject, without_sections.application["size"]), ("new", 2))

    valid = {**source(here.local), **destination(here.local)}
    for key, value in {"src_address": None, "dest_address": "", "src_queue": "q", "src_delete_after": "queue-length",
                       "dest_properties": {"colour": "red"}, "dest_application_properties": {"a": [1]}, "dest_message_annotations": {"a": 1},
                       "dest_publish_properties": {"priority": 1}, "src_uri": here.uri(sasl="other"), "dest_uri": here.uri(max_frame_size=1)}.items():
        reason = here.api("PUT", "parameters/shovel/~/bad", {"value": dashed({**valid, key: value})}, 400)["reason"]
        require(key.replace("_", "-") in reason, reason)


def check_delete_after(here, there):
    here.declare("in", messages=numbers(30))
    declare(there, "a", "b")
    for count, ends in ((23, destination(uri10(there), "/queues/a")),
                        (17, source(uri10(there), "/queues/a") | destination(uri10(there), "/queues/b")), (11, source(uri10(there), "/queues/b"))):
        here.shovel(f"s{count}", **ends, src_delete_after=count, src_prefetch_count=5)
    eventually("shovels", lambda: here.names("parameters/shovel"), [])
    for site, queue, limits in ((here, "out", (0, 11)), (there, "b", (11, 17)), (there, "a", (17, 23)), (here, "in", (23, 30))):
        site.expect(queue, numbers(*limits))


def test_delete_after_leaves_the_rest(t):
    """[link 8]"""
    here = posthorn_site(t)
    check_delete_after(here, here.neighbour())


def test_a_subscription_lasts_until_the_shovel_is_deleted(t):
    here, there = two_sites(t)
    here.shovel(**source(uri10(there), "topic://news"))
    here.wait_link()
    here.node.kill()
    there.wait_consumers(*there.names("queues"), 0)
    there.publish("news", numbers(3), "amq.topic")
    here.node.start()
    here.expect("out", numbers(3))
    here.delete_shovel()
    eventually("subscriptions", lambda: there.names("queues"), [])


def test_obstacles_leave_the_backlog_at_the_source(t):
    """[link 7] [link 9]"""
    here, there = two_sites(t)
    here.declare("in", messages=numbers(12))
    here.shovel(**destination(uri10(there), "/exchanges/x/k"))
    here.wait_problem("s", "refused the address '/exchanges/x/k': amqp:not-found")
    there.channel.exchange("x", "topic", durable=True)
    here.wait_problem("s", "no queue may be bound")
    there.declare("out", rejecting(5))
    there.channel.bind("out", "x", "k")
    here.wait_link(blocked_status="blocked", forwarded=5, pending=7)
    equal(sorted(bodies(there.take("out", 12)), key=int), numbers(12))
    here.wait_stored("in", 0)
    with there.alarm("memory"):
        here.declare("later", messages=numbers(3))
        here.shovel("later", src_queue="later", **destination(uri10(there)))
        here.wait_problem("later", "no credit")
    there.expect("out", numbers(3))
    eventually("problems", here.problems, {})


def test_logins_and_tls(t):
    """[link 9]"""
    root = authority(t.directory)
    here = posthorn_site(t, options=tls_options(root.issue("here"), "peer", root.certificate))
    certificate, key = root.issue("mover")
    for name in ("mover", "CN=mover"):
        here.add_user(name)
    tls = {"scheme": "amqps", "cacertfile": root.certificate}
    accepted = {"tls": tls, "anonymous": {"login": ""}, "no-sasl": {"sasl": "none"},
                "external": {**tls, "login": "", "certfile": certificate, "keyfile": key, "sasl": "external"}}
    rejected = {"certificate": {"scheme": "amqps"}, "credentials": {"login": f"guest:{PASSWORD}@"}}
    declare(here, "out")
    for name, options in (accepted | rejected).items():
        here.declare(name, messages=[name.encode()])
        here.shovel(name, src_queue=name, **destination(uri10(here, **options)))
    here.shovel("unauthorized", here.add_user("maker", "policymaker", write="^$"), **destination(here.local))
    for name in (*rejected, "unauthorized"):
        here.wait_problem(name, name)
    equal(sorted(each.decode() for each in bodies(here.take("out", len(accepted)))), sorted(accepted))
    require(any(each["user"].endswith("mover") for each in here.api("GET", "connections")), "no login with the certificate")
    require(PASSWORD not in str(here.links()), "the status shows the password")


def test_cuts_and_kills_lose_nothing(t):
    """[link 2] Each round ends with a kill while one shovel has messages that its destination has not confirmed."""
    here, there = two_sites(t)
    lines = {"push": wire(t, there.node), "both": wire(t, there.node), "pull": wire(t, here.node)}
    declare(here, "in", "out")
    declare(there, "a", "b")
    here.shovel("push", **destination(uri10(there, lines["push"].port), "/queues/a"), src_prefetch_count=10)
    here.shovel("both", **source(uri10(there), "/queues/a"), **destination(uri10(there, lines["both"].port), "/queues/b"), src_prefetch_count=10)
    here.shovel("pull", **source(uri10(there), "/queues/b"), dest_uri=here.uri(lines["pull"].port), src_prefetch_count=10)
    for number in range(t.rounds(3)):
        name, missing = list(lines)[number % 3], set(numbers(50 * number, 50 * number + 50))
        for each in lines:
            here.wait_link(each, pending=0)
        lines[name].cut("swallow", "requests")
        here.publish("in", missing)
        eventually(f"{name} has messages", lambda: here.wait_link(name)["pending"] > 0, True)
        victim = (here, there)[number % 2].node
        victim.kill()
        lines[name].mend()
        victim.start()
        while missing:
            missing -= set(bodies(here.take("out", 1)))
