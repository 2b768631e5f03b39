"""Links and `posthorn migrate finish` with a source that counts each returned message, as RabbitMQ 4.0 to 4.2 does."""
import concurrent.futures
import contextlib
import json
import socket
import struct
import threading

from harness import equal, poll
from link_stage import FAST_LOGINS, WITHIN, numbers, posthorn_site, rejecting, site, two_sites, wire
from migration import operator

NO_RETURNS = {"x-queue-type": "quorum", "x-delivery-limit": 0}
SMALL = ["--amqp-message-size-max", "4KiB"]
LARGE = b"m" * 5000


class strict_source:
    """A relay that hides a node's support of parcels. It also turns a link's orderly return into a lost connection."""
    RETURN_ALL = struct.pack(">HHQB", 60, 120, 0, 3)

    def __init__(self, t, node):
        self.node, self.listener, self.sockets = node, socket.create_server(("127.0.0.1", 0)), []
        self.port = self.listener.getsockname()[1]
        t.on_exit(lambda: self.cut([self.listener, *self.sockets]))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError), self.listener:
            while True:
                pair = [self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.node.port))]
                for ends in (pair, pair[::-1]):
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, sender, receiver):
        with contextlib.suppress(OSError):
            while (data := sender.recv(65536)) and self.RETURN_ALL not in data:
                if b"Shovel " in data:
                    self.sockets.append(sender)
                receiver.sendall(data.replace(b"posthorn_once", b"unknown_thing"))
        self.cut([sender, receiver])

    def cut(self, sockets=None):
        """By default, it ends the connections of shovels."""
        for each in sockets or list(self.sockets):
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


def wait_failures(here, count):
    poll(f"each link has failed {count} times", lambda: min((each["failures"] or 0 for each in here.links()), default=0) >= count, WITHIN)


def test_a_link_keeps_its_messages_while_the_destination_refuses_one(t):
    """[link 7]"""
    here, there = posthorn_site(t), posthorn_site(t, "there", SMALL)
    relay, messages = strict_source(t, here.node), [LARGE, *numbers(20)]
    for name, source10, destination10 in (("a", False, False), ("b", False, True), ("c", True, False), ("d", True, True)):
        here.declare(name, NO_RETURNS, messages)
        there.declare(name)
        keys = {"src_queue": name, "dest_queue": name}
        for end in ["src"] * source10 + ["dest"] * destination10:
            keys |= {f"{end}_queue": None, f"{end}_protocol": "amqp10", f"{end}_address": f"/queues/{name}"}
        here.shovel(name, src_uri=here.uri(relay.port), dest_uri=there.uri(), **keys)
    wait_failures(here, 2)
    there.node.options = [each for each in there.node.options if each not in SMALL]
    there.restart()
    for name in "abcd":
        there.expect(name, messages)
        here.wait_link(name, returned=0, forwarded=len(messages))
        here.wait_stored(name, 0)


def test_a_link_keeps_its_messages_while_the_destination_is_unreachable(t):
    """[link 7]"""
    here, there = two_sites(t)
    between = wire(t, there.node)
    here.declare("in", NO_RETURNS)
    here.shovel(src_uri=here.uri(strict_source(t, here.node).port), dest_uri=there.uri(between.port), src_delete_after=20)
    here.wait_link()
    between.cut("swallow")
    here.publish("in", numbers(10))
    here.wait_link(pending=10)
    between.cut("reset")
    wait_failures(here, 2)
    here.publish("in", numbers(10, 20))
    between.mend()
    there.expect("out", numbers(20))
    poll("the shovel has deleted itself", lambda: not here.links(), WITHIN)


def blocked_migration(t, arguments):
    """The queue `fine` has 5 messages. `orders` has 10, of which the first is too large.

    As in RabbitMQ, the source erases a message at its delivery limit."""
    new = posthorn_site(t, options=SMALL)
    old = site(t, t.node("old", options=[*FAST_LOGINS, "--node-name", "old"], faulty=True, environment={"POSTHORN_FAULT": "limit_erases"}))
    old.declare("orders", arguments, [LARGE, *numbers(9)])
    old.declare("fine", rejecting(5), numbers(5))
    relay, shell = strict_source(t, old.node), operator(t, new.node, "guest")
    shell.run("migrate", "--from", f"127.0.0.1:{old.node.http_port}", "--from-amqp", f"amqp://127.0.0.1:{relay.port}")
    return new, old, relay, shell


FINISH = ["migrate", "finish", "--settle", "0", "--ignore-clients"]


def test_finish_names_the_size_limit_and_counts(t):
    _, old, _, shell = blocked_migration(t, {})
    shell.run(*FINISH, "--timeout", "4", code=1, says=["amqp.message_size_max", "5 messages left the source, and 5 arrived", "stopped shrinking"])
    old.wait_ready("orders", 10)
    equal(old.channel.get("orders", True).body, LARGE)
    report = json.loads(shell.run(*FINISH, "--json"))
    equal([report[each] for each in ("finished", "left", "arrived", "vanished")], [True, 9, 9, []])


def test_finish_fails_if_returned_messages_vanish(t):
    new, _, relay, shell = blocked_migration(t, NO_RETURNS)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        done = pool.submit(shell.run, *FINISH, code=1, says=["15 messages left the source, and 14 arrived", "1 message of queue 'orders'", "have vanished"])
        poll("one shovel is left, and holds its queue", lambda: [each["pending"] for each in new.api("GET", "shovels")] == [10], WITHIN)
        relay.cut()
        done.result()
    shell.run(*FINISH)


def test_finish_notices_messages_that_vanish_when_it_gives_up(t):
    shell = blocked_migration(t, NO_RETURNS)[-1]
    shell.run(*FINISH, "--timeout", "4", code=1, says=["1 message of queue 'orders'", "have vanished"])
