"""A hundred publishers without confirms, as fast as they can: others are answered, and memory is bounded.

Short by default; `--pressure-seconds 600` is the long form. bench/answers_under_load.py measures how long the answers take.
"""
import os
import socket
import ssl
import struct
import subprocess
import threading
import time

import amqp_raw
import load
from harness import closes, equal, free_port, poll, require
from transport import authority

QUEUES, PUBLISHERS, ASKERS, WITH_CONFIRMS = 1500, 100, 50, 10
# The sum of docs/reference/configuration.md, "How much memory a node takes", with the defaults: the node with its bodies, publishes and
# uploads; its connections, of which a hundred wait to publish; its queues.
MEMORY_MAX = (512 << 20) + (PUBLISHERS + ASKERS + WITH_CONFIRMS) * (15 << 10) + PUBLISHERS * (32 << 10) + QUEUES * (10 << 10)
NUMBER = struct.Struct(">Q")


class stalls(threading.Thread):
    """Measures how long this machine keeps a thread waiting that has something to do: no answer can be quicker than that."""

    def __init__(self):
        super().__init__(daemon=True)
        self.longest, self.stopping = 0.0, threading.Event()
        self.start()

    def run(self):
        while not self.stopping.is_set():
            since = time.monotonic()
            time.sleep(0.005)
            self.longest = max(self.longest, time.monotonic() - since - 0.005)


class asker(threading.Thread):
    """Logs in, declares, reads the metrics, and leaves; notes how long each answer took."""

    def __init__(self, node, number, until):
        super().__init__(daemon=True)
        self.node, self.number, self.until = node, number, until
        self.answers, self.problem = [], None

    def timed(self, what, action):
        since = time.monotonic()
        result = action()
        self.answers.append((time.monotonic() - since, what))
        return result

    def run(self):
        try:
            turn = 0
            while time.monotonic() < self.until:
                turn += 1
                connection = self.timed("login", self.node.connect)
                channel = self.timed("channel.open", connection.channel)
                name = f"asker-{self.number}-{turn}"
                self.timed("queue.declare", lambda: channel.queue(name, durable=True))
                self.timed("queue.bind", lambda: channel.bind(name, "amq.topic", name))
                self.timed("queue.delete", lambda: channel.call("queue.delete", queue=name))
                self.timed("connection.close", connection.close)
                status, _ = self.timed("/metrics", lambda: self.node.http_get("/metrics", 30))
                equal(status, 200, "/metrics")
                time.sleep(0.5)
        except Exception as error:  # told by the test
            self.problem = f"asker {self.number}: {type(error).__name__}: {error}"


class careful(threading.Thread):
    """Publishes with confirms into a queue of its own, 20 at a time, and knows what was promised."""

    def __init__(self, node, number, until):
        super().__init__(daemon=True)
        self.node, self.queue, self.until = node, f"careful-{number}", until
        self.promised, self.slowest, self.problem = 0, 0.0, None

    def run(self):
        try:
            channel = self.node.connect().channel()
            channel.queue(self.queue, durable=True)
            channel.call("confirm.select")
            while time.monotonic() < self.until:
                since = time.monotonic()
                for _ in range(20):
                    channel.publish("", self.queue, NUMBER.pack(channel.published) + b"x" * 200, delivery_mode=2)
                channel.confirm(timeout=30)
                self.slowest = max(self.slowest, time.monotonic() - since)
                self.promised = channel.published
                time.sleep(0.05)
        except Exception as error:  # told by the test
            self.problem = f"{self.queue}: {type(error).__name__}: {error}"


def flood(t, node, seconds, *options):
    """Starts the hundred; `--keep` leaves the queues, as nobody wants to wait for a million messages to go."""
    return subprocess.Popen([t.suite.posthorn, "bench", "--uri", f"amqp://127.0.0.1:{node.port}", "--producers",
                             str(PUBLISHERS), "--consumers", "0", "--queues", str(QUEUES), "--keys", "1", "--confirm", "0",
                             "--seconds", str(seconds), "--json", *options],
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def read_all(node, queue):
    """The numbers that stand in a queue, in order."""
    with node.connect() as connection:
        channel = connection.channel()
        count = channel.count(queue)[0]
        channel.call("basic.consume", queue=queue, no_ack=True)
        return [NUMBER.unpack_from(channel.wait("basic.deliver", timeout=30).body)[0] for _ in range(count)]


def keep_short(t, node):
    """Ten minutes of it would take 60 GB of disk: the oldest messages give way."""
    made = t.posthorn("policies", "set", "short", "^posthorn-bench", '{"max-length": 1000}', "--apply-to", "queues", "--yes", "--url",
                      f"http://127.0.0.1:{node.http_port}")
    equal(made.returncode, 0, made.stderr)


def press(t, seconds):
    """Returns the seconds of the slowest answer, less the longest time that the machine stood still."""
    node = t.node()
    if seconds > 60:
        keep_short(t, node)
    publishing = flood(t, node, seconds)
    t.on_exit(publishing.kill)
    poll("the load has begun", lambda: figure(node.home, "posthorn_messages_published_total") > 0, 60)
    until = time.monotonic() + seconds
    machine, disk = stalls(), load.disk_probe(node.directory)
    askers = [asker(node, n, until) for n in range(ASKERS)]
    publishers = [careful(node, n, until) for n in range(WITH_CONFIRMS)]
    for each in askers + publishers:
        each.start()
    most = 0
    while time.monotonic() < until:
        most = max(most, node.rss_anon())
        time.sleep(0.1)
    for each in askers + publishers:
        each.join(60)
    machine.stopping.set()
    disk.finish(time.monotonic())
    published = figure(node.home, "posthorn_messages_published_total")
    publishing.kill()
    publishing.communicate()
    answers = sorted((answer for each in askers for answer in each.answers), reverse=True)
    slowest = {}
    for took, what in answers:
        slowest.setdefault(what, took)
    t.note(f"{published} publishes in {seconds} s; {len(answers)} answers, the slowest: "
           + ", ".join(f"{what} {took * 1000:.0f} ms" for what, took in slowest.items()))
    t.note(f"memory {most >> 20} of {MEMORY_MAX >> 20} MiB; confirms took up to "
           f"{max(each.slowest for each in publishers) * 1000:.0f} ms; the machine stood still for up to "
           f"{machine.longest * 1000:.0f} ms, the disk for "
           f"{max(end - begin for begin, end in disk.syncs) * 1000:.0f} ms")
    problems = [each.problem for each in askers + publishers if each.problem]
    require(not problems, "; ".join(problems[:5]))
    require(most < MEMORY_MAX, f"{most >> 20} MiB of its own")
    node.kill()
    node.start(120)
    for each in publishers:
        require(each.promised > 0, f"{each.queue}: nothing was confirmed")
        found = read_all(node, each.queue)
        equal(found[:each.promised], list(range(each.promised)), f"{each.queue} after a kill")
    return answers[0][0] - machine.longest


def test_others_are_answered_while_a_hundred_publish(t):
    press(t, t.suite.options.pressure_seconds or (6 if t.is_short else 12))


def test_transient_messages_are_bounded_too(t):
    """They are confirmed without the disk: their publishers wait for it all the same when memory is full."""
    node = t.node(options=["--memory-messages-max", "16 MiB"])
    load = flood(t, node, 6, "--transient", "--size", "10000")
    t.on_exit(load.kill)
    most = 0

    def ended():
        nonlocal most
        most = max(most, node.rss_anon())
        return load.poll() is not None
    poll("the load is over", ended, 90, 0.05)
    t.note(f"{figure(node.home, 'posthorn_messages_published_total')} messages of 10 kB; memory {most >> 20} MiB")
    require(most < 300 << 20, f"{most >> 20} MiB of its own")


def test_transactions_of_all_connections_are_bounded_together(t):
    """Each may hold a little, whatever the others do."""
    node = t.node(options=["--memory-publishes-max", "1 MiB"])
    channels = [node.connect().channel() for _ in range(4)]
    for channel in channels:
        channel.call("tx.select")
    for _ in range(7):
        channels[0].publish("", "nowhere", b"x" * 1_000_000)
    channels[0].call("channel.flow", active=True)  # all of it has come
    for channel in channels[1:]:
        channel.publish("", "nowhere", b"x" * 1_000_000)
        channel.call("channel.flow", active=True)  # it is still open
    channels[1].publish("", "nowhere", b"x" * 1_000_000)
    with closes(406, "PRECONDITION_FAILED - the transactions of all connections hold …"):
        channels[1].publish("", "nowhere", b"x" * 1_000_000)
        channels[1].call("tx.commit")
    channels[0].call("tx.commit")
    poll("what was committed is counted no more", lambda: figure(node, "posthorn_transactions_bytes") < 3_000_000)


def test_a_message_larger_than_all_limits_passes_alone(t):
    node = t.node(options=["--memory-publishes-max", "1 MiB", "--memory-messages-max", "1 MiB"])
    connections = [node.connect() for _ in range(6)]
    for number, connection in enumerate(connections):
        channel = connection.channel()
        channel.queue(f"large-{number}", durable=True)
        channel.call("confirm.select")
    publishers = [threading.Thread(target=publish_large, args=(connection, number))
                  for number, connection in enumerate(connections)]
    for each in publishers:
        each.start()
    for each in publishers:
        each.join(60)
    for number, connection in enumerate(connections):
        equal(amqp_raw.channel(connection, 2).open().count(f"large-{number}")[0], 3, f"messages of publisher {number}")
    equal(figure(node, "posthorn_uploads_bytes"), 0, "uploads that are over")


def publish_large(connection, number):
    channel = amqp_raw.channel(connection, 1)
    for _ in range(3):
        channel.publish("", f"large-{number}", b"x" * 5_000_000, delivery_mode=2)
    channel.confirm(timeout=50)


def figure(node, name):
    """One figure of /metrics; 0 as long as there is none."""
    for line in node.http_get("/metrics", 30)[1].splitlines():
        if line.startswith(name + " "):
            return int(float(line.split()[1]))
    return 0


def test_every_listener_accepts_again_after_the_descriptors_ran_out(t):
    """Two AMQP ports and the HTTP door fail in the same moment; each tries again on its own."""
    certificate, key = authority(os.path.join(t.directory, "certificates")).issue("node")
    tls_port = free_port()
    node = t.node(options=["--tls-certificate", certificate, "--tls-key", key, "--amqps", f"127.0.0.1:{tls_port}"],
                  command_prefix=["/bin/sh", "-c", 'ulimit -n 80; exec "$@"', "sh"])
    ports = (node.port, tls_port, node.http_port)
    held = [socket.create_connection(("127.0.0.1", port), 5) for _ in range(80) for port in ports]
    t.on_exit(lambda: [each.close() for each in held])
    poll("no listener can accept", lambda: node.log_tail(500).count("cannot accept") >= 2, 10)
    time.sleep(0.5)  # they try again ten times a second, in any order
    for each in held:
        each.close()
    poll("AMQP is served again", lambda: begins(node.port), 15, 0.1)
    poll("so is AMQP with TLS", lambda: begins(tls_port, ssl.create_default_context()), 15, 0.1)
    poll("so is HTTP", node.healthy, 15, 0.1)


def begins(port, tls=None):
    """Whether the node answers there."""
    try:
        with socket.create_connection(("127.0.0.1", port), 1) as plain:
            if tls is None:
                plain.sendall(amqp_raw.PROTOCOL_HEADER)
                return bool(plain.recv(1))
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            with tls.wrap_socket(plain) as line:
                line.sendall(amqp_raw.PROTOCOL_HEADER)
                return bool(line.recv(1))
    except OSError:
        return False
