"""A message for many queues is stored once, and a queue may be deleted whatever its actor is reading."""
import json
import os
import subprocess

from harness import equal, poll, require

QUEUES = [f"copy-{number}" for number in range(30)]


def fan_out(node, arguments=None):
    """Publishes 20 bodies of 200 kB to all queues, and gives them."""
    bodies = [bytes([number]) * 200_000 for number in range(20)]
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for queue in QUEUES:
            channel.queue(queue, durable=True, arguments=arguments or {})
            channel.bind(queue, "amq.fanout")
        for body in bodies:
            channel.publish("amq.fanout", "", body, delivery_mode=2)
        channel.confirm(timeout=60)
    return bodies


def verified(t, node):
    done = t.posthorn("--json", "verify", node.data_dir)
    equal(done.returncode, 0, done.stdout)
    return json.loads(done.stdout)


def require_stored_once(t, node, bodies):
    equal(verified(t, node)["messages"], len(bodies) * len(QUEUES))
    size = os.path.getsize(os.path.join(node.data_dir, "data.mdb"))
    require(size < 4 * sum(map(len, bodies)), f"the store has {size} bytes")


def require_whole(node, bodies):
    """All queues but the last go, and that one still has every body."""
    with node.connect() as connection:
        channel = connection.channel()
        for number, queue in enumerate(QUEUES[:-1]):
            equal(channel.call("queue.purge" if number % 2 else "queue.delete", queue=queue).message_count, len(bodies))
        require([channel.get(QUEUES[-1], no_ack=True).body for _ in bodies] == bodies, "the last queue has every body")


def test_a_body_is_stored_once_for_all_of_its_queues(t):
    node = t.node()
    bodies = fan_out(node)
    node.kill()
    node.start()
    node.terminate()
    require_stored_once(t, node, bodies)
    node.start()
    require_whole(node, bodies)
    node.terminate()
    equal(verified(t, node)["messages"], 0)


def test_a_queue_is_deleted_while_its_backlog_is_read_from_the_store(t):
    node = t.node(options=["--memory-messages-max", "1MiB"])
    load = [t.suite.posthorn, "bench", "--uri", f"amqp://127.0.0.1:{node.port}", "--keep", "--size", "100", "--count", "100000"]
    with node.connect() as connection:
        channel = connection.channel()
        for _ in range(t.rounds(12)):
            subprocess.run([*load, "--consumers", "0"], capture_output=True, check=True, timeout=60)
            with subprocess.Popen([*load, "--producers", "0", "--auto-ack"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as reader:
                poll("the backlog is being read", lambda: channel.count("posthorn-bench-0")[0] < 95_000, interval=0)
                channel.call("queue.delete", queue="posthorn-bench-0")
                reader.wait(60)
    equal(node.terminate()[0], 0)
    equal(verified(t, node)["messages"], 0)
