"""Kafka's Java client, Kafka Streams, Qpid JMS and Spring Boot, on one node and on three. See README.md."""
import collections
import os
import pathlib
import subprocess

from client_languages import SMALL_JVM
from harness import equal, poll, require, skip
from kafka_batches import record
from kafka_login import PASSWORD, SCRAM, add_user, permit
from kafka_stage import one_node, three_nodes
from replicas import wait_whole
from transport import authority, tls_options

LOG_SETTINGS = pathlib.Path(__file__).with_name("logback.xml")
# With this, @RabbitListener uses AMQP 1.0 instead of AMQP 0-9-1.
AMQP10_FOR_RABBITMQ = "org.springframework.boot.amqp.rabbitmq.autoconfigure.AmqpRabbitAutoConfiguration"
TLS_LISTENERS = ("amqps", "kafkas")
DEADLINE = 90
PROGRESS = 20  # Each flow carries this many new messages before and after each kill.


class program:
    """Runs a class of clients/. `flows` maps the name of each flow to whether a kill may repeat its messages."""

    def __init__(self, s, name, flows=None, settings=None):
        self.s, self.flows = s, flows or {}
        built, directory = os.path.abspath(s.t.suite.options.java), pathlib.Path(s.t.directory)
        self.output, self.log = directory / "java.out", directory / "java.log"
        addresses = amqp_addresses(s)
        properties = {"kafka": s.bootstrap, "amqp": addresses[0], "jms": f"failover:({','.join('amqp://' + each for each in addresses)})",
                      **{each: f"127.0.0.1:{s.node.ports[each]}" for each in TLS_LISTENERS}, "authority": directory / "authority.pem",
                      "password": PASSWORD, "deadline": DEADLINE, "java.io.tmpdir": directory,
                      "logback.configurationFile": LOG_SETTINGS, **(settings or {})}
        command = ["java", *SMALL_JVM, "-Xmx512m", *(f"-D{key}={value}" for key, value in properties.items()),
                   "-cp", f"{built}/classes:{built}/lib/*", f"clients.{name}"]
        with self.output.open("wb") as output, self.log.open("wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=log, cwd=directory)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.process.kill()
        self.process.wait()
        if failure:
            self.s.t.note("\n".join([*self.log.read_text(errors="replace").splitlines()[-80:], *self.events("failed")]))

    def events(self, prefix):
        complete_lines = self.output.read_text(errors="replace").split("\n")[:-1]
        return [line[len(prefix) + 1:] for line in complete_lines if line.startswith(prefix + " ")]

    def numbers(self, event, flow):
        return [int(each) for each in self.events(f"{event} {flow}")]

    def wait_progress(self):
        def has_reached(flow, goal):
            require(self.process.poll() is None, f"the program ended with {self.process.returncode}")
            return goal in self.numbers("sent" if flow == "receipts" else "received", flow)  # Receipts are read at the end.
        for each in [(flow, len(self.numbers("sent", flow)) + PROGRESS) for flow in self.flows]:
            poll(f"the flow {each[0]} reaches {each[1]}", lambda each=each: has_reached(*each), DEADLINE, 0.1)

    def kill_each_node(self):
        self.wait_progress()
        for flow in self.flows:
            equal(repeated(self.numbers("received", flow)), [], f"{flow}: repeated without a kill")
        for node in self.s.nodes:
            if self.s.cluster:
                wait_whole(self.s.cluster)
            node.kill()
            if self.s.cluster:
                self.wait_progress()
            node.start()
            self.wait_progress()

    def finish(self, checks):
        self.process.stdin.close()
        equal(self.process.wait(4 * DEADLINE), 0, "the exit code")
        equal(self.events("failed"), [], "failed checks")
        equal(len(self.events("passed")), checks, "passed checks")
        for flow, may_repeat in self.flows.items():
            sent, received = self.numbers("sent", flow), self.numbers("received", flow)
            equal(violations(sent, received, may_repeat), {}, flow)
            self.s.t.note(f"{flow}: {len(sent)} confirmed, {len(received)} delivered")


def repeated(numbers):
    return [number for number, count in collections.Counter(numbers).items() if count > 1]


def violations(sent, received, may_repeat):
    found = {"lost": sorted(set(sent) - set(received)), "never sent": sorted(set(received) - set(sent)),
             "repeated": [] if may_repeat else repeated(received)}
    return {kind: numbers for kind, numbers in found.items() if numbers}


def amqp_addresses(s):
    return [f"127.0.0.1:{node.port}" for node in s.nodes]


def start(t, nodes):
    """A standalone node has classic queues, and a cluster has quorum queues."""
    if not t.suite.options.java:
        raise skip("no --java given")
    s = nodes(t, *tls_options(authority(t.directory).issue("node")), listeners=["kafka", *TLS_LISTENERS], environment=SCRAM)
    if s.cluster:
        s.api("PUT", "vhosts/%2F", {"default_queue_type": "quorum"}, 204)
    return s


def kafka_features(s):
    add_user(s)
    with program(s, "KafkaFeatures") as java:
        java.finish(checks=15)


def jms_features(s):
    add_user(s)
    permit(s, configure="", read="")
    arguments = {"x-queue-type": "classic", "x-max-length": 1, "x-overflow": "reject-publish"}
    s.api("PUT", "queues/%2F/full", {"durable": True, "arguments": arguments}, 201)
    with program(s, "JmsFeatures") as java:
        java.finish(checks=21)


def through_kills(s, name, flows, checks, settings=None):
    with program(s, name, flows, settings) as java:
        java.kill_each_node()
        java.finish(checks)


def kafka_load(s):
    through_kills(s, "KafkaLoad", {"idempotent": False, "transactional": False}, checks=0)


def streams(s):
    through_kills(s, "StreamsLoad", {"streams": False}, checks=2)


def jms_load(s):
    through_kills(s, "JmsLoad", {"queue": True, "subscription": True, "receipts": False}, checks=3)


def spring(s, excluded=AMQP10_FOR_RABBITMQ):
    settings = {"spring.rabbitmq.addresses": ",".join(amqp_addresses(s)), "spring.kafka.bootstrap-servers": s.bootstrap,
                "spring.amqp.host": "127.0.0.1", "spring.amqp.port": s.node.port,
                "spring.amqp.rabbitmq.host": "127.0.0.1", "spring.amqp.rabbitmq.port": s.node.port,
                "spring.kafka.properties.enable.metrics.push": "false", "logging.config": LOG_SETTINGS,
                "spring.autoconfigure.exclude": excluded}
    through_kills(s, "SpringShop", {"rabbit": True, "jms": True, "kafka": False}, checks=7, settings=settings)


def test_kafka_features_on_one_node(t):
    kafka_features(start(t, one_node))


def test_kafka_features_on_three_nodes(t):
    kafka_features(start(t, three_nodes))


def test_jms_features_on_one_node(t):
    jms_features(start(t, one_node))


def test_jms_features_on_three_nodes(t):
    jms_features(start(t, three_nodes))


def test_kafka_through_kills_on_one_node(t):
    kafka_load(start(t, one_node))


def test_kafka_through_kills_on_three_nodes(t):
    kafka_load(start(t, three_nodes))


def test_streams_through_kills_on_one_node(t):
    streams(start(t, one_node))


def test_streams_through_kills_on_three_nodes(t):
    streams(start(t, three_nodes))


def test_jms_through_kills_on_one_node(t):
    jms_load(start(t, one_node))


def test_jms_through_kills_on_three_nodes(t):
    jms_load(start(t, three_nodes))


def test_spring_through_kills_on_one_node(t):
    spring(start(t, one_node))


def test_spring_through_kills_on_three_nodes(t):
    spring(start(t, three_nodes))


def test_spring_with_rabbitmqs_amqp10_client_through_a_kill(t):
    """This starter takes only one address."""
    spring(start(t, one_node), excluded="")


def test_the_ledger_finds_each_violation(_):
    equal(violations([0, 1, 2], [0, 2, 2, 3], may_repeat=False), {"lost": [1], "never sent": [3], "repeated": [2]})
    equal(violations([0, 1, 2], [0, 2, 2], may_repeat=True), {"lost": [1]})


def test_a_repeated_input_fails_the_check_of_streams(t):
    s = start(t, one_node)
    with program(s, "StreamsLoad", {"streams": False}) as java:
        java.wait_progress()
        s.produce("numbers", [record(b"0", key=b"0")])
        equal(java.process.wait(DEADLINE), 1, "the exit code")
        require("AssertionError: expected 1 1 0, got" in java.log.read_text(), "the program does not name the wrong count")
