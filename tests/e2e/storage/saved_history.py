"""The charts' history survives a restart: docs/operating/monitoring.md#history."""
import pathlib
import time

from clocks import clocks
from harness import equal, poll, require
from management import door
from service_api import contains, request
from supervised_processes import log_of
from worker_client import actor, manifest, worker


def start_later(node, moved, minutes):
    """Starts the node a second before a sample is due."""
    moved.change(by=minutes * 60_000 + 9000 - (int(time.time() * 1000) + moved.set) % 10_000)
    node.start()


def rates(node, of, name):
    return door(node).ask("GET", f"history?of={of}&name={name}&metric=in")["series"][0]["in"]


def received(node, of, name):
    return round(sum(filter(None, rates(node, of, name))) * 10)


def test_charts_survive_a_stop_and_a_kill(t):
    node = t.node(start=False, environment={"POSTHORN_NODE_NAME": "mq"})
    moved, file = clocks(t, node), pathlib.Path(node.data_dir, "load-history")
    node.start()
    worker(t, node, manifest("shop", actor("cart", "add"))).close()
    equal(request(node.http_port, "/actors/cart/1/add?wait=0", {})[0], 202)
    channel = node.connect().channel()
    for name in ("orders", "reused"):
        channel.queue(name, durable=True)
        for _ in range(5):
            channel.publish("", name, b"x", delivery_mode=2)
        channel.count(name)
    first = poll("the overview has a sample", lambda: door(node).ask("GET", "health/history")["at"], 30)[0]
    node.terminate()
    saved = file.read_bytes()

    start_later(node, moved, 3)
    equal(received(node, "queue", "reused"), 5)
    poll("the running node saves", lambda: file.read_bytes() != saved, 60)
    door(node).ask("DELETE", "queues/%2F/reused", status=204)
    door(node).ask("PUT", "queues/%2F/reused", {"durable": True}, 201)
    node.kill()

    start_later(node, moved, 3)
    equal([received(node, *each) for each in (("queue", "orders"), ("queue", "reused"), ("kind", "cart"))], [5, 0, 1])
    require(received(node, "node", "mq") >= 10, "the node has its own history")
    runs = "".join(" " if rate is None else "x" for rate in rates(node, "queue", "orders")).split()
    require(len(runs) >= 2, "the downtime is a gap between the first two runs")
    equal(door(node).ask("GET", "health/history")["at"][0], first)
    equal(door(node).ask("GET", "health/history?step=60000&node=*")["at"][0] // 60_000, first // 60_000)
    door(node).ask("GET", "health/history?step=0", status=400)


def test_a_damaged_file_or_a_full_disk_does_not_stop_the_node(t):
    node = t.node()
    file = pathlib.Path(node.data_dir, "load-history")
    node.terminate()
    damaged = file.read_bytes()[:-1]
    file.write_bytes(damaged)
    node.environment["POSTHORN_STORE_DISK_FREE_MIN"] = "900000GiB"
    node.start()
    node.terminate()
    contains(log_of(node), "its checksum is wrong; the charts start empty", "there is too little free disk space")
    equal((node.process.returncode, file.read_bytes()), (0, damaged))
    del node.environment["POSTHORN_STORE_DISK_FREE_MIN"]
    node.start()
    node.terminate()
    require(file.read_bytes() != damaged, "the next save replaces the file")
