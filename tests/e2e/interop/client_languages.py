"""Programs as people write them, with the clients that they have: Debian's for Java, Go, Ruby, PHP and Python, npm's for Node.js.

There is one program for each language in clients/. All of them take the same words:

publish QUEUE COUNT            sends the numbers from 0 on as persistent messages, and waits until all are confirmed
consume QUEUE COUNT SECONDS    takes and acknowledges as many, in this order, and waits so long for the next; it gets over lost connections
check QUEUE                    headers of every type come back equal, a message for no queue is returned, a refusal costs one channel only

The node's address is in AMQP_URL; for amqps://, AMQP_CA is the file with the certificate of who issued the node's.
"""
import functools
import os
import re
import shutil
import subprocess

from harness import equal, free_port, poll, require, skip
from policies import api
from transport import authority, tls_options

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "programs")
JARS = [f"/usr/share/java/{name}.jar" for name in ("amqp-client", "slf4j-api", "slf4j-nop")]
SMALL_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]  # which starts in half the time
GO_PATH = "/usr/share/gocode"


def needed(*names):
    """Skips the test where a command or a file is missing."""
    for name in names:
        if not (os.path.exists(name) if "/" in name else shutil.which(name)):
            raise skip(f"there is no {name}")


def built(t, name, command, **environment):
    """Where a compiler has put its result, once for all tests; `command` ends with the option for that."""
    def build(target):
        done = subprocess.run([*command, target, os.path.join(HERE, name)], capture_output=True, text=True,
                              env={"HOME": t.suite.directory, **os.environ, **environment}, timeout=300, check=False)
        require(done.returncode == 0, f"{name} does not compile:\n{done.stderr}")
    return t.suite.build_once(name, build)


def java(t, source="Client.java"):
    needed("javac", *JARS)
    classes = built(t, source, ["javac", *(f"-J{option}" for option in SMALL_JVM), "-cp", ":".join(JARS), "-d"])
    return ["java", *SMALL_JVM, "-cp", ":".join([classes, *JARS]), source.removesuffix(".java")]


def go(t):
    needed("go", f"{GO_PATH}/src/github.com/rabbitmq/amqp091-go")
    return [built(t, "client.go", ["go", "build", "-o"], GO111MODULE="off", GOPATH=GO_PATH)]


def ruby(_t):
    needed("ruby")
    return ["ruby", os.path.join(HERE, "client.rb")]


def php(_t):
    needed("php", "/usr/share/php/PhpAmqpLib")
    return ["php", os.path.join(HERE, "client.php")]


def node_js(t, source="client.js"):
    needed("node")
    if not t.suite.options.node_modules:
        raise skip("no --node-modules given")
    return ["env", "NODE_PATH=" + os.path.abspath(t.suite.options.node_modules), "node", os.path.join(HERE, source)]


def python(_t, source="client.py"):
    return ["/usr/bin/python3", os.path.join(HERE, source)]


LANGUAGES = [java, go, ruby, php, node_js, python]


class running:
    """One of the programs, and what it has printed so far."""

    def __init__(self, t, language, node, *words, amqps=None):
        """`amqps` is a port for TLS, and the authority to trust."""
        command = [*language(t), *map(str, words)]
        where = {"AMQP_URL": f"amqp://guest:guest@127.0.0.1:{node.port}"}
        if amqps:
            port, trusted = amqps
            where = {"AMQP_URL": f"amqps://guest:guest@127.0.0.1:{port}", "AMQP_CA": trusted.certificate}
        self.name = f"{language.__name__} {' '.join(map(str, words))}"
        self.log_path = os.path.join(t.directory, t.unique("program").replace("/", "-"))
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(command, env={**os.environ, **where}, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        t.on_exit(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def output(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def comes_to(self, what, condition, timeout=30):
        """Returns what the condition returned."""
        try:
            value = poll(what, lambda: condition() or self.process.poll() is not None and "ended", timeout)
            if value == "ended":
                value = condition()
            require(value, f"it ended with {self.process.poll()}")
            return value
        except AssertionError as reason:
            raise AssertionError(f"{self.name} does not {what}: {reason}\n{self.output()}") from None

    def wait_for(self, text, times=1):
        self.comes_to(f"print {text!r}", lambda: self.output().count(text) >= times)

    def ends(self, timeout=60):
        try:
            code = self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self.name} did not end within {timeout} s:\n{self.output()}") from None
        require(code == 0, f"{self.name} ended with {code}:\n{self.output()}")
        return self.output()

    def fails(self, why, timeout=60):
        """It ends with an error, and says why (a pattern)."""
        require(self.process.wait(timeout) != 0, f"{self.name} found nothing wrong:\n{self.output()}")
        require(re.search(why, self.output(), re.IGNORECASE), f"{self.name} does not say {why!r}:\n{self.output()}")


def send(node, queue, *numbers, **properties):
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue(queue, durable=True)
        channel.call("confirm.select")
        for number in numbers:
            channel.publish("", queue, str(number), delivery_mode=2, **properties)
        channel.confirm()


def count(node, queue):
    with node.connect() as connection:
        return connection.channel().count(queue)


def emptied(node, queue):
    """Each message was acknowledged: none comes back when its consumer has left."""
    poll(f"{queue} has neither messages nor consumers", lambda: count(node, queue) == (0, 0))


# --- each language by itself ---------------------------------------------------------------------------------------

def publishes_and_consumes(t, language):
    node, queue = t.shared_node(), t.unique("numbers")
    require("confirmed 1000" in running(t, language, node, "publish", queue, 1000).ends(), "it does not say that all are confirmed")
    equal(count(node, queue), (1000, 0), "messages and consumers")
    require("received 1000" in running(t, language, node, "consume", queue, 1000, 20).ends(), "it does not say that all have come")
    emptied(node, queue)


def checks_what_comes_back(t, language):
    running(t, language, t.shared_node(), "check", t.unique("checked")).ends()


def trusts_one_authority_only(t, language):
    root, stranger = authority(t.directory), authority(t.directory, "stranger")
    port = free_port()  # where nothing but TLS is spoken
    node = t.node(options=tls_options(root.issue("node"), "none", None, "--amqps", f"127.0.0.1:{port}"))
    wrong = running(t, language, node, "publish", "numbers", 1, amqps=(port, stranger))
    running(t, language, node, "publish", "numbers", 200, amqps=(port, root)).ends()
    running(t, language, node, "consume", "numbers", 200, 20, amqps=(port, root)).ends()
    wrong.fails("PKIX path|unknown authority|certificate verify failed|unable to verify|unable to connect to ssl")
    emptied(node, "numbers")


def finds_what_is_wrong(t, language):
    """Else the other tests would prove nothing."""
    node = t.node()
    lost, swapped, full, other = (t.unique(name) for name in ("lost", "swapped", "full", "other"))
    send(node, lost, 0, 1, 2)
    send(node, swapped, 0, 1, 3, 2)
    send(node, other, 0, headers={"text": "not what was sent"})
    equal(api(node).policy(full, f"^{re.escape(full)}$", {"max-length": 5, "overflow": "reject-publish"})[0], 201)
    programs = [running(t, language, node, "consume", lost, 4, 1), running(t, language, node, "consume", swapped, 4, 20),
                running(t, language, node, "publish", full, 10), running(t, language, node, "check", other)]
    for program, why in zip(programs, ("only 3 of 4 messages came", "message 3 came where 2 was due", "refused|nack",
                                       "came back as|deep-equal")):
        program.fails(why)


for _language in LANGUAGES:
    for _does in (publishes_and_consumes, checks_what_comes_back, trusts_one_authority_only, finds_what_is_wrong):
        globals()[f"test_{_language.__name__}_{_does.__name__}"] = functools.partial(_does, language=_language)


# --- all of them at a time -----------------------------------------------------------------------------------------

def test_all_find_their_way_back(t):
    """Connections that are closed, a node that falls silent, and one that starts again; each program has a queue of its own."""
    node = t.node()
    # A program gives up after 30 s, so none starts while another is still being compiled.
    compiled = []
    for language in LANGUAGES:
        try:
            language(t)
            compiled.append(language)
        except skip as reason:
            t.note(f"not {language.__name__}: {reason}")
    programs = {each.__name__: running(t, each, node, "consume", each.__name__, 400, 30) for each in compiled}

    connection_of, lost = {}, set()

    def connected(name):
        """The connection of a queue's one consumer, if it is none that was lost."""
        found = [one for one in api(node).ask("GET", "/api/consumers/%2F")[1] if one["queue"]["name"] == name]
        if len(found) != 1 or found[0]["channel_details"]["connection_name"] in lost:
            return None
        equal((found[0]["prefetch_count"], found[0]["ack_required"]), (50, True), f"how {name} consumes")
        return found[0]["channel_details"]["connection_name"]

    def hundred(number):
        """A hundred messages for each program, once it is connected."""
        for name, program in programs.items():
            connection_of[name] = program.comes_to("connect", functools.partial(connected, name))
            send(node, name, *range(100 * number, 100 * number + 100))
        for program in programs.values():
            program.wait_for(f"received {100 * number + 100}")

    def lose(names, action):
        """These programs notice what the action does to their connections."""
        before = {name: programs[name].output().count("lost the connection") for name in names}
        action()
        for name in names:
            programs[name].wait_for("lost the connection", before[name] + 1)
            lost.add(connection_of[name])

    hundred(0)
    lose(programs, lambda: equal(api(node).ask("DELETE", "/api/connections/vhost/%2F")[0], 204))
    hundred(1)
    # Now only missing heartbeats tell. Python's client takes five seconds more than was agreed, so nobody waits for it.
    lose(programs.keys() - {"python"}, node.freeze)
    node.thaw()
    hundred(2)
    lose(programs, node.terminate)
    node.start()
    hundred(3)
    for name, program in programs.items():
        program.ends()
        emptied(node, name)
