"""Links that cannot connect, log in or publish: the backlog stays at the source, and the reason is listed."""
import contextlib
import os
import socketserver
import struct
import threading

from amqp_raw import FRAME_BODY, FRAME_METHOD, frame, method_payload
from disk import mount, take_all_space
from harness import equal, free_port, poll, require
from link_stage import FAST_LOGINS, PASSWORD, WITHIN, eventually, numbers, posthorn_site, rejecting, site, two_sites, wire
from transport import authority, tls_options


def test_a_full_queue_leaves_the_backlog_at_the_source(t):
    """[link 7]"""
    here, there = two_sites(t)
    here.declare("in", messages=numbers(20))
    there.declare("out", rejecting(3))
    here.shovel(dest_uri=there.uri())
    here.wait_problem("s", "full")
    here.wait_link(blocked_status="blocked", forwarded=3, lag=17)
    equal(there.ready("out"), 3)
    there.expect("out", numbers(20))
    here.wait_stored("in", 0)
    eventually("problems", here.problems, {})


def test_an_alarm_leaves_the_backlog_at_the_source(t):
    """[link 7]"""
    here, there = two_sites(t)
    for runner, alarm, mode in ((here, "disk", "on-confirm"), (there, "memory", "on-confirm"), (here, "memory", "on-publish")):
        name = f"{alarm}-{mode}"
        ends = {"dest_uri": there.uri()} if runner is here else {"src_uri": here.uri()}
        runner.shovel(name, src_queue=name, src_prefetch_count=5, ack_mode=mode, **ends)
        runner.wait_link(name)
        with there.alarm(alarm):
            here.publish(name, numbers(1))
            runner.wait_problem(name, alarm)
            here.publish(name, numbers(1, 50))
            runner.wait_link(name, blocked_status="blocked")
            require(here.ready(name) >= 44 and there.ready("out") <= 1, f"{name} went on during the alarm")
        there.expect("out", numbers(50))
        eventually("problems", runner.problems, {})


def test_a_link_empties_a_source_that_has_an_alarm(t):
    here, there = two_sites(t)
    here.declare("in", messages=numbers(50))
    with here.alarm("memory"):
        here.shovel(dest_uri=there.uri(), src_prefetch_count=5)
        there.expect("out", numbers(50))


def test_a_full_disk_at_the_destination(t):
    """[link 7]"""
    here, there = posthorn_site(t), site(t, t.node("there", start=False, options=FAST_LOGINS))
    mount(t, there.node, "tmpfs", 100)
    there.node.start()
    here.shovel(dest_uri=there.uri())
    here.wait_link()
    filler = os.path.join(there.node.data_dir, "filler")
    take_all_space(filler)
    messages = [body.ljust(500_000) for body in numbers(100)]  # More than the store has allocated in advance.
    here.publish("in", messages)
    here.wait_problem("s", "disk")
    os.remove(filler)
    equal([each.body.rstrip() for each in there.take("out", 100)], numbers(100))


def test_a_deleted_queue_is_declared_again(t):
    """[link 7]"""
    here, there = two_sites(t)
    here.shovel(dest_uri=there.uri())
    here.wait_link()
    for where, queue in ((there, "out"), (here, "in")):
        where.channel.call("queue.delete", queue=queue)
        here.wait_consumers("in", 1)
        here.publish("in", numbers(5))
        there.expect("out", numbers(5))


def test_reasons_are_listed_without_passwords(t):
    """[link 7] [link 9]"""
    here = posthorn_site(t, options=["--log-level", "debug"])
    there = posthorn_site(t, "there", ["--amqp-message-size-max", "4KiB"])
    login, reader = there.add_user("mover") + "@", there.add_user("reader", write="^$") + "@"
    cases = {"port": ("refused", {"dest_uri": there.uri(free_port(), login)}),
             "login": ("ACCESS_REFUSED", {"dest_uri": there.uri(login=f"late:{PASSWORD}@")}),
             "vhost": ("nowhere", {"dest_uri": site(t, there.node, "nowhere").uri(login=login)}),
             "write": ("ACCESS_REFUSED", {"dest_uri": there.uri(login=reader)}),
             "exchange": ("missing", {"dest_uri": there.uri(login=login), "dest_queue": None, "dest_exchange": "missing"}),
             "large": ("4096", {"dest_uri": there.uri(login=login)})}
    for name, (_, keys) in cases.items():
        here.declare(name, messages=[b"m" * (5000 if name == "large" else 1)])
        here.shovel(name, src_queue=name, **keys)
    upstream = here.federate(r"^amq\.topic$", there.uri(login=f"late:{PASSWORD}@"))
    here.wait_problem(upstream, "ACCESS_REFUSED")
    for name, (reason, _) in cases.items():
        here.wait_problem(name, reason)
        here.wait_stored(name, 1)
    there.add_user("late")
    there.expect("out", [b"m"])
    for name in ("login", upstream):
        link = here.wait_link(name)
        require("ACCESS_REFUSED" in link["last_error"], f"the last error is gone: {link}")
        poll("the problem is over", lambda: link["path"] not in here.problems(), WITHIN)
    for each in (here, there):
        shown = {path: each.api("GET", path) for path in ("shovels", "federation-links", "problems", "events?count=1000", "connections", "actors")}
        shown.update(log=each.node.log_tail(100_000), metrics=each.node.http_get("/metrics", WITHIN))
        equal([name for name, text in shown.items() if PASSWORD in str(text)], [], "places that show the password")


def test_without_a_reconnect_delay_a_link_stays_down_until_it_is_restarted(t):
    here, there = two_sites(t)
    between = wire(t, there.node)
    between.cut("reset")
    here.declare("in", messages=[b"m"])
    here.shovel(dest_uri=there.uri(between.port), reconnect_delay=0)
    here.wait_link(state="terminated")
    here.shovel("retrying", src_queue="other", dest_uri=there.uri(between.port))
    here.wait_link("retrying", state="terminated")
    between.mend()
    here.wait_link("retrying")
    here.wait_link(state="terminated", failures=1)
    here.api("DELETE", "shovels/vhost/~/s/restart")
    there.expect("out", [b"m"])


def test_local_ends_have_the_permissions_of_their_owner(t):
    here = posthorn_site(t)
    owner = here.add_user("owner", "policymaker", read="^mine", write="^mine")
    here.subscribe("out", "mine", "#")
    here.subscribe("out", "theirs", "#")
    for name, queue, exchange in (("allowed", "mine-1", "mine"), ("read", "theirs", "mine"), ("write", "mine-2", "theirs")):
        here.declare(queue, messages=[name])
        here.shovel(name, owner, src_queue=queue, dest_queue=None, dest_exchange=exchange)
    for name in ("read", "write"):
        here.wait_problem(name, "ACCESS_REFUSED")
    here.expect("out", [b"allowed"])
    here.permit("owner", read="^mine")
    here.expect("out", [b"write"])
    here.publish("mine-1", [b"from another user"], user_id="guest")
    here.wait_problem("allowed", "user_id")
    here.api("DELETE", "users/owner")
    here.wait_link("write", state="terminated")
    equal((here.ready("out"), here.ready("theirs")), (0, 1))


def test_the_local_end_of_an_administrator_keeps_any_user_id(t):
    here = posthorn_site(t)
    here.add_user("anna")
    here.declare("in")
    here.new_channel(user="anna", password=PASSWORD).publish("", "in", b"m", user_id="anna")
    here.shovel()
    equal(here.expect("out", [b"m"])[0].properties["user_id"], "anna")


def test_tls_verifies_the_peer_by_default(t):
    """[link 9]"""
    root, other = authority(t.directory), authority(t.directory, "other")
    here = posthorn_site(t)
    there = posthorn_site(t, "there", tls_options(root.issue("there"), "peer", root.certificate))
    misnamed = posthorn_site(t, "misnamed", tls_options(root.issue("misnamed", names="DNS:broker.invalid")))
    certificate, key = root.issue("mover")
    for name in ("mover", "CN=mover"):
        there.add_user(name)
    trusting = {"cacertfile": root.certificate}
    accepted = {"trusted": (there, trusting), "unverified": (there, {"verify": "verify_none"}),
                "named": (misnamed, {**trusting, "server_name_indication": "broker.invalid"}),
                "external": (there, {**trusting, "login": "", "certfile": certificate, "keyfile": key, "auth_mechanism": "external"})}
    rejected = {"default": (there, {}), "other-authority": (there, {"cacertfile": other.certificate}), "other-name": (misnamed, trusting)}
    for name, (peer, options) in (accepted | rejected).items():
        here.declare(name, messages=[b"m"])
        here.shovel(name, src_queue=name, dest_uri=peer.uri(scheme="amqps", **options), dest_queue=name)
    here.shovel("no-file", dest_uri=there.uri(scheme="amqps", cacertfile=root.path("absent", "pem")))
    here.wait_problem("no-file", "absent.pem")
    for name, (peer, _) in accepted.items():
        peer.expect(name, [b"m"])
    require(any(each["user"].endswith("mover") for each in there.api("GET", "connections")), "no login with the certificate")
    for name, (peer, _) in rejected.items():
        here.wait_problem(name, "certificate")
        equal((here.ready(name), peer.ready(name)), (1, None))


def fake_broker(t, *responses):
    """Returns the port of a server that sends one response after each read, and then stays silent."""
    def serve(client, *_):
        with contextlib.suppress(OSError):
            for response in responses:
                client.recv(65536)
                client.sendall(response)
            while client.recv(65536):
                pass
    server = socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), serve)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
    t.on_exit(server.server_close)
    t.on_exit(server.shutdown)
    return server.server_address[1]


def test_peers_that_send_garbage_or_nothing(t):
    """[link 9]"""
    def method(channel, name, **arguments):
        return frame(FRAME_METHOD, channel, method_payload(name, **arguments))
    start = method(0, "connection.start", version_minor=9, mechanisms="PLAIN", locales="en_US")
    opened = [start, method(0, "connection.tune", frame_max=131072, heartbeat=1), method(0, "connection.open-ok")]
    peers = {"silent": [], "http": [b"HTTP/1.1 400 Bad Request\r\n\r\n"], "version": [b"AMQP\0\1\0\0"], "random": [t.random.randbytes(5000)],
             "truncated": [start[:-5]], "huge": [struct.pack(">BHI", FRAME_METHOD, 0, 0xFFFFFFF0)], "silent-later": opened,
             "tiny-frames": [start, method(0, "connection.tune", frame_max=1), opened[2]], "body": [*opened, frame(FRAME_BODY, 1, b"x")],
             "ack": [*opened, method(1, "basic.ack", delivery_tag=2**63, multiple=True)],
             "text": [start, method(0, "connection.close", reply_code=320, reply_text=b"\xff\x1b[2J\nforged line")]}
    here = posthorn_site(t)
    here.declare("in", messages=numbers(3))
    for name, responses in peers.items():
        uri = here.uri(fake_broker(t, *responses), heartbeat=1, connection_timeout=1000)
        here.shovel(f"to-{name}", dest_uri=uri)
        here.shovel(f"from-{name}", src_uri=uri)
    eventually("links that are not down with a reason", lambda: [each for each in here.links() if not each.get("reason")], [])
    eventually("problems", lambda: sum(each["count"] for each in here.api("GET", "problems") if each["code"] == "link"), 2 * len(peers))
    log = here.node.log_tail(100_000)
    require("\x1b" not in log and "\nforged line" not in log, "the peer's control characters are in the log")
    here.shovel()
    here.expect("out", numbers(3))


def test_heartbeats_find_a_silent_cut(t):
    here, there = two_sites(t)
    between = wire(t, there.node)
    here.shovel(src_uri=there.uri(between.port, heartbeat=1, connection_timeout=2000))
    here.wait_link()
    between.cut("swallow")
    there.publish("in", numbers(10))
    here.wait_link(state="terminated")
    between.mend(reset=False)
    here.expect("out", numbers(10))
