"""The light client of <posthorn/light_client.hpp>, by the programs tests/light_driver and examples/failover/steady."""
import os
import queue
import subprocess
import threading
import time

from bank import program
from branches import branches
from cluster_harness import cluster
from cluster_turns import confirming, runner_of
from harness import equal, free_port, poll, require
from replicas import WITHIN, declare
from transport import authority, tls_options
from turn_ledger import tell


def built(t, *path):
    return os.path.normpath(os.path.join(os.path.dirname(program(t, "bank")), "..", *path))


class piped:
    """A program whose lines are collected: those that begin with "* " in `heard`, the others in `lines`."""

    def __init__(self, t, *command):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, errors="replace")
        self.lines, self.heard = queue.Queue(), []
        threading.Thread(target=self._read, daemon=True).start()
        t.on_exit(self.process.wait)
        t.on_exit(self.process.kill)

    def _read(self):
        for line in self.process.stdout:
            if line.startswith("* "):
                self.heard.append(line[2:].strip())
            else:
                self.lines.put(line.strip())
        self.lines.put(f"it ended with {self.process.wait()}")

    def line(self):
        return self.lines.get(timeout=WITHIN)


class driver(piped):
    def __init__(self, t, nodes=(), more=""):
        super().__init__(t, built(t, "..", "tests", "light_driver", "light_driver"))
        if nodes:
            self.do("connect " + "".join(f"at 127.0.0.1:{each.port} " for each in nodes) + more)

    def say(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        return self.line()

    def do(self, *lines):
        for line in lines:
            equal(self.say(line), "done", line)

    def fails(self, line, code, *parts):
        answer = self.say(line)
        require(answer.startswith(code + " ") and all(part in answer for part in parts), f"{line}: {answer}")
        return answer

    def balance(self, account):
        self.do(f"ask {account} 30000")
        return self.say("answer")

    def hears(self, text, count=1):
        poll(f"the client says {text!r}", lambda: sum(text in each for each in self.heard) >= count, WITHIN)

    def taken(self):
        return [each[5:] for each in self.heard if each.startswith("took ")]


def test_the_sample_survives_a_drain_and_the_kill_of_its_node(t):
    group = cluster(t, 3)
    declare(group, "steady", group[0])
    addresses = [f"127.0.0.1:{each.port}" for each in group]
    sample = piped(t, built(t, "failover", "steady"), "--pause", "2", "2000", *addresses)
    equal(sample.line(), f"connected to {addresses[0]}")

    def next_line():
        """A consumer that subscribes during an election says so, and retries."""
        return next(line for line in iter(sample.line, None) if "was interrupted and is retrying" not in line)

    def goes_on_after(failure, number):
        poll("messages flow", lambda: any(each.get("message_stats", {}).get("ack") for each in group[number].api("GET", "channels")
                                          if each["node"] == group[number].name), WITHIN)
        since = time.monotonic()
        failure()
        lost = next_line()
        require(lost.startswith(f"lost {addresses[number]}: "), lost)
        equal(next_line(), f"connected to {addresses[number + 1]}")
        return time.monotonic() - since
    goes_on_after(lambda: group[0].api("POST", "cluster/nodes/mq1/drain?close=true"), 0)
    moved, last = goes_on_after(group[1].kill, 1), next_line()
    require(last.startswith("confirmed 2000 received 2000 twice "), last)
    equal(sample.line(), "it ended with 0")
    t.note(f"at the next node {moved:.2f} s after the kill; {last}")


def test_an_actor_takes_once_what_a_frozen_node_delivers_late(t):
    """The copies wait in the socket of the frozen node, which passes them on when it thaws: each deposit arrives twice."""
    group = branches(t)
    north, south, west = group
    client = driver(t, group, "silence_max 2000")
    client.do("deposit south/1 1", "next")
    north.freeze()
    since = time.monotonic()
    client.do(*["deposit south/1 1", "deposit north/0 2"] * 25, "ask south/1 30000", *["next"] * 50)
    moved = time.monotonic() - since
    equal((client.say("answer"), client.say("address")), ("done 26", f"done 127.0.0.1:{south.port}"))
    client.hears("silent for 2000 ms")
    north.thaw()
    poll("the actors get the copies", lambda: group.deduplicated() >= 25, WITHIN, 0.1)
    copies = group.deduplicated()
    equal([client.balance(each) for each in ("south/1", "north/0")], ["done 26", "done 50"])

    client.fails("bind south/1 nowhere", "refused", "no exchange 'nowhere'")
    client.do("deposit east/1 1", "ask east/1 30000", "exchange all", "bind west/2 all")
    client.fails("next", "refused", "nothing has the name 'east/1'")
    client.fails("answer", "refused", "nothing has the name 'east/1'")

    for each in (south, west):
        each.kill()
    client.do("ask south/1 300")
    require("no reply from 'south/1' within 300 ms" in client.say("answer"), "a question without a majority meets its deadline")
    client.do("deposit south/1 4")
    group.start()
    client.do("next")
    equal(client.balance("south/1"), "done 30")
    t.note(f"confirmed {moved:.2f} s after the freeze; {copies} copies dropped")


def test_an_actor_remembers_numbers_across_sleep_and_leaders(t):
    group = branches(t, ["--idle-after", "20"])
    client = driver(t, group[::-1])

    def deposit(node, sender, *numbers):
        channel = confirming(t, node)
        for number in numbers:
            tell(channel, "north/0", "Deposit", {"amount": 10 ** number}, headers={"x-once-sender": sender, "x-once-number": number})
        channel.confirm()
        return client.balance("north/0")
    equal(deposit(group[1], "a", 3, 1, 3, 1), "done 1010")
    poll("the actor sleeps", lambda: not any(each["awake"] for each in group[0].api("GET", "actors/durable?prefix=north/")["actors"]), WITHIN)
    equal(deposit(group[1], "a", 1, 2, 3), "done 1110")
    equal(runner_of(group, "north"), group[0])
    group[0].kill()
    equal(deposit(group[1], "a", 1, 2, 3, 4), "done 11110")
    equal(deposit(group[1], "b", 1), "done 11120")
    equal(deposit(group[1], "not a name", 1), "done 11120")
    equal(deposit(group[1], "a", 0), "done 11120")


def test_a_node_that_is_cut_off_is_left(t):
    group = cluster(t, 3, relayed=True)
    declare(group, "jobs", group[1])
    client = driver(t, group)
    client.do("consume jobs keep", "publish - jobs 1", "next")
    client.hears("took 1")
    group.relays.isolate(group[0])
    since = time.monotonic()
    client.do("publish - jobs 2", "next")
    t.note(f"confirmed after {time.monotonic() - since:.2f} s")
    client.hears("rejects all messages")
    client.hears("took 2")
    client.hears("took 1 again")


def test_one_wrong_message_fails_alone_and_all_waiting_is_bounded(t):
    node = t.node()
    with node.connect() as connection:
        connection.channel().queue("full", durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    client = driver(t, [node], "waiting_max 5 waiting_size_max 1000000")
    client.do("queue jobs classic")
    client.fails("queue jobs quorum", "refused", "inequivalent arg")
    client.fails("queue " + "x" * 256 + " classic", "refused", "255 bytes")
    node.freeze()
    client.do("publish - jobs 1", "publish nowhere k 2", "publish - jobs 900000", "publish - jobs 200000", "publish - jobs 5",
              "publish - nobody 6", "publish - jobs 7")
    node.thaw()
    client.do("next")
    client.fails("next", "refused", "no exchange 'nowhere'")
    client.do("next")
    client.fails("next", "overloaded", "was not sent", "waiting_size_max")
    client.do("next")
    client.fails("next", "refused", "nothing has the name 'nobody'")
    client.fails("next", "overloaded", "5 messages", "waiting_max")
    client.do("publish - jobs 17000000")
    client.fails("next", "refused", "larger than configured max size")
    client.do("consume jobs plain")
    client.hears("took 5")
    equal(sorted(set(client.taken())), ["1", "5", "900000"])

    hasty = driver(t, [node], "deadline 1000")
    hasty.do("publish - full 1", "next", "publish - full 2")
    hasty.fails("next", "overloaded", "within 1000 ms", "a mailbox is full")
    node.kill()
    hasty.hears("no node accepts this client")
    hasty.do("publish - jobs 1")
    hasty.fails("next", "unreachable", "was not sent", f"127.0.0.1:{node.port}", "is it running?")
    hasty.fails("queue more classic", "unreachable", "has missed its deadline")
    hasty.do("publish - jobs 1", "close")
    hasty.fails("next", "unreachable", "the client was closed")
    client.do("publish - jobs 8")
    node.start()
    client.do("next")
    client.hears("took 8")


def test_a_consumer_answers_as_that_of_a_node_does(t):
    node = t.node()
    client, channel = driver(t, [node]), confirming(t, node)
    client.fails("consume jobs plain", "refused", "no queue 'jobs'")
    client.do("queue jobs classic", *(f"publish - jobs {size}" for size in range(1, 6)), *["next"] * 5, "consume jobs keep")
    client.hears("took 3")
    equal((client.taken(), channel.count("jobs")[0]), (["1", "2", "3"], 2), "a credit of three")
    client.do("cancel", "release")
    poll("what it held is back", lambda: channel.count("jobs") == (5, 0))
    client.heard.clear()
    client.do("consume jobs throw")
    client.hears("again", 5)
    client.hears("its consumer threw an exception: not now", 2)
    client.do("cancel")
    client.heard.clear()
    client.do("consume jobs typed", "publish - jobs 9", "deposit jobs 42", "next", "next")
    client.hears("took 42")
    client.hears("rejected because it is not of type Deposit")
    channel.call("queue.delete", queue="jobs")
    client.hears("no queue 'jobs'")
    client.do("queue jobs classic", "deposit jobs 43", "next")
    client.hears("took 43")
    client.do("cancel", "close")
    equal((client.taken(), channel.count("jobs")), (["42", "43"], (0, 0)))


def test_addresses_logins_and_certificates_that_are_wrong_are_named(t):
    root, other = authority(t.directory), authority(t.directory, "other")
    node = t.node(options=tls_options(root.issue("node", names="IP:127.0.0.1"), "required", root.certificate))
    client, nobody, here = driver(t), f"127.0.0.1:{free_port()}", f"127.0.0.1:{node.port}"
    client.fails("connect", "refused", "there is no address")
    for wrong in ("127.0.0.1:x", "127.0.0.1:70000", ":5672", "-"):
        client.fails(f"connect at {wrong}", "refused", "HOST:PORT")
    require("secret" not in client.fails(f"connect at amqp://me:secret@{here}", "refused", "not a URI"), "the password is repeated")
    client.fails(f"connect at {here} silence_max 500", "refused", "between 2 s")
    client.fails(f"connect at {nobody}", "unreachable", nobody, "is it running?")
    certificate, key = root.issue("client")
    own = f"certificate {certificate} key {key}"
    trusting = f"ca {root.certificate} {own}"
    client.fails(f"connect at {nobody} at {here} {trusting} password wrong", "refused", nobody, "403 ACCESS_REFUSED")
    client.fails(f"connect at {here} ca {t.directory}/none.pem", "refused", "tls.ca", "No such file")
    client.fails(f"connect at {here} ca {root.certificate} certificate {certificate} key {root.key}", "refused", "tls.key")
    client.fails(f"connect at {here} ca {other.certificate} {own}", "refused", "certificate is not accepted")
    client.fails(f"connect at localhost:{node.port} {trusting}", "refused", "mismatch")
    client.fails(f"connect at {here} ca {root.certificate}", "unreachable", "the broker closed the connection")
    client.do(f"connect at {nobody} at {here} {trusting}", "queue jobs quorum", "consume jobs plain", "publish - jobs 9000000", "next")
    client.hears("took 9000000")
    node.kill()
    client.do("publish - jobs 2")
    node.start()
    client.do("next")
    client.hears("took 2")
