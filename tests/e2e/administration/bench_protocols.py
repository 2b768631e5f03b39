"""`posthorn bench` with other protocols than AMQP 0-9-1."""
import json

from harness import equal, free_port, peer, require
from transport import authority, tls_options


def bench(t, node, scheme, options, code=0):
    done = t.posthorn("--json", "bench", "--uri", f"{scheme}127.0.0.1:{node.port}", *options.split())
    equal(done.returncode, code, done.stdout + done.stderr)
    return json.loads(done.stdout) if code == 0 else done.stdout + done.stderr


def totals(report):
    return tuple(report["total"][key] for key in ("published", "confirmed", "consumed"))


def test_stomp_counts_receipts_and_messages(t):
    root = authority(t.directory)
    node = t.node(options=tls_options(root.issue("node")))
    equal(totals(bench(t, node, "stomp://", "--count 3000 --queues 3 --producers 2 --prefetch 50")), (3000, 3000, 3000))
    equal(totals(bench(t, node, "stomps://", f"--count 100 --confirm 0 --auto-ack --ca {root.certificate}")), (100, 0, 100))
    equal(totals(bench(t, node, "stomp://", "--count 100 --consumers 0 --keep")), (100, 100, 0))
    equal(totals(bench(t, node, "stomp://", "--count 100 --producers 0 --keep")), (0, 0, 100))
    full = "--count 10 --consumers 0 --queue-argument x-max-length=1 --queue-argument x-overflow=reject-publish"
    require("Message rejected" in bench(t, node, "stomp://", full, 1), "a rejected message fails the run")
    require("--channels" in bench(t, node, "stomp://", "--channels 2", 2), "the error names the option")


def test_mqtt_counts_acks_and_the_copies_of_each_subscriber(t):
    node = t.node()
    equal(totals(bench(t, node, "mqtt://", "--count 1000 --queues 2 --consumers 4")), (1000, 1000, 2000))
    equal(totals(bench(t, node, "mqtt://", "--count 100 --consumers 3 --confirm 0 --auto-ack --transient")), (100, 0, 300))
    equal(totals(bench(t, node, "mqtt://", "--count 70000 --size 1 --consumers 0")), (70000, 70000, 0), "packet identifiers wrap around")
    idle = bench(t, node, "mqtt://", "--producers 0 --consumers 0 --idle-connections 20 --transient")["idle"]
    equal((idle["connections"], idle["connections_closed"]), (20, 0))
    require("rejected the connection" in bench(t, node, "mqtt://guest:wrong@", "--count 1", 1), "a wrong password fails the run")


def test_amqp10_counts_outcomes_and_messages(t):
    root = authority(t.directory)
    node = t.node(options=tls_options(root.issue("node")))
    equal(totals(bench(t, node, "amqp10://", "--count 3000 --queues 3 --producers 2 --prefetch 50")), (3000, 3000, 3000))
    equal(totals(bench(t, node, "amqp10s://", f"--count 10 --size 1,300000 --confirm 0 --auto-ack --ca {root.certificate}")), (10, 0, 10))
    equal(totals(bench(t, node, "amqp10://", "--count 100 --consumers 0 --keep --idle-connections 2")), (100, 100, 0))
    equal(totals(bench(t, node, "amqp10://", "--count 100 --producers 0 --keep")), (0, 0, 100))
    full = "--count 10 --consumers 0 --queue-argument x-max-length=1 --queue-argument x-overflow=reject-publish"
    equal(totals(json.loads(bench(t, node, "amqp10://", full, 1))), (10, 1, 0))


def test_zmtp_counts_confirms_and_messages(t):
    endpoint = peer(free_port())
    t.node(options=["--zmtp", f"127.0.0.1:{endpoint.port}"])
    equal(totals(bench(t, endpoint, "zmtp://", "--count 3000 --queues 2 --producers 2 --consumers 2")), (3000, 3000, 3000))
    equal(totals(bench(t, endpoint, "zmtp://", "--count 100 --confirm 0 --idle-connections 2")), (100, 0, 100))
    require("one queue" in bench(t, endpoint, "zmtp://", "--queues 2", 2), "the error gives the reason")
