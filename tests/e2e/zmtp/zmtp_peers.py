"""ZeroMQ peers for tests: sockets of three libraries, each in a process of its own, and pyzmq in the test's process.

Such a process reads lines `VERB,SOCKET,FRAME,…` and responds with `ok,FRAME,…`; frames are in Base64. The verbs are open (type,
address and READY properties), send, receive, subscribe, unsubscribe and close.
"""
import base64
import os
import select
import subprocess
import sys

from client_languages import SMALL_JVM, needed, node_js
from harness import equal, free_port, library, poll, require, run_program
from management import door

PROGRAMS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "programs")
JEROMQ = "/usr/share/java/jeromq.jar"
WITHIN = 60


class process:
    def __init__(self, t, *command):
        self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.count = 0
        t.on_exit(self.kill)

    def call(self, verb, number, *frames):
        self.child.stdin.write(b",".join([f"{verb},{number}".encode(), *map(base64.b64encode, frames)]) + b"\n")
        self.child.stdin.flush()
        require(select.select([self.child.stdout], [], [], WITHIN)[0], f"no response to {verb} from {self.child.args[-1]}")
        status, *words = self.child.stdout.readline().strip().split(b",")
        equal(status, b"ok", f"{verb} in {self.child.args[-1]}")
        return list(map(base64.b64decode, words))

    def open(self, kind, port, **properties):
        self.count += 1
        words = [kind, f"tcp://127.0.0.1:{port}", *(f"X-{name}:{value}" for name, value in properties.items())]
        self.call("open", self.count, *map(str.encode, words))
        return remote_socket(self, self.count)

    def kill(self):
        self.child.kill()
        self.child.wait()


class remote_socket:
    def __init__(self, owner, number):
        self.owner, self.number = owner, number

    def do(self, verb, *frames):
        self.owner.call(verb, self.number, *frames)
        return self

    def send(self, *frames):
        return self.do("send", *frames)

    def receive(self):
        return self.owner.call("receive", self.number)


def pyzmq(t):
    library("zmq")
    return process(t, sys.executable, os.path.join(PROGRAMS, "pyzmq_sockets.py"))


def zeromq_js(t):
    return process(t, *node_js(t, os.path.join(PROGRAMS, "sockets.js")))


def jeromq(t):
    needed("javac", JEROMQ)
    run_program("javac", *(f"-J{option}" for option in SMALL_JVM), "-cp", JEROMQ, "-d", t.directory, os.path.join(PROGRAMS, "Sockets.java"))
    return process(t, "java", *SMALL_JVM, "-cp", f"{t.directory}:{JEROMQ}", "Sockets")


def node_with(t, *endpoints, options=()):
    """Starts a node with endpoints such as "queue=jobs", and returns it and their ports."""
    numbers = [free_port() for _ in endpoints]
    flags = [word for port, query in zip(numbers, endpoints) for word in ("--zmtp", f"127.0.0.1:{port}?{query}".rstrip("?"))]
    return t.node(options=[*flags, *options]), *numbers


def ports(node):
    """Returns the ports of the node's own endpoints."""
    overview = door(node).ask("GET", "overview")
    return [each["port"] for each in overview["listeners"] if each["protocol"] == "zmtp" and each["node"] == overview["node"]]


def wait_queue(node, name, **fields):
    def has_fields():
        return any({"name": name, **fields}.items() <= each.items() for each in door(node).ask("GET", "queues"))
    poll(f"queue {name} has {fields}", has_fields, WITHIN, 0.05)


def wait_prefixes(node, *prefixes):
    def bound():
        return sorted(each["arguments"]["x-zmtp-prefix"] for each in door(node).ask("GET", "bindings") if each["arguments"])
    poll(f"the subscriptions are {prefixes}", lambda: bound() == sorted(prefixes), WITHIN)


def connect(kind, port, *properties, **options):
    """Returns a socket of pyzmq."""
    zmq = library("zmq")
    made = zmq.Context.instance().socket(getattr(zmq, kind))
    for name, value in {"linger": 0, "rcvtimeo": WITHIN * 1000, "sndtimeo": WITHIN * 1000, **options}.items():
        setattr(made, name, value)
    for each in properties:
        made.metadata = each.encode()
    made.connect(f"tcp://127.0.0.1:{port}")
    return made


def send(port, queue, frames):
    """Returns when the message is committed."""
    with connect("REQ", port, f"X-queue:{queue}", "X-confirm:true") as sender:
        sender.send_multipart(frames)
        equal(sender.recv_multipart(), [b"OK"])


def receive(port, queue, count):
    """Returns the frames of `count` messages. Further messages of the queue may be lost."""
    with connect("PULL", port, f"X-queue:{queue}") as receiver:
        return [receiver.recv_multipart() for _ in range(count)]
