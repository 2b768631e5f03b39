"""A C++ worker with the URLs of three nodes: "Connections in a cluster" in docs/reference/workers.md."""
import json
import pathlib

from cluster_crossings import total
from cluster_harness import cluster
from cluster_shards import NO_SPREAD
from cpp_worker import cpp_worker
from harness import equal, poll, require
from replicas import WITHIN, wait_whole
from worker_client import body, caller


class Tallies:
    """The first node is the worker's home, the second has the caller, and the last leads all shards."""

    def __init__(self, t):
        self.nodes = cluster(t, 3, NO_SPREAD)
        self.home, self.entry, self.leader = self.nodes
        self.worker, self.client, self.count = cpp_worker(t, self.nodes).serving(), caller(t, self.entry), 0
        self.move_shards()
        self.wait_for_direct_task()

    def move_shards(self):
        def others():
            return [one for one in self.leader.api("GET", "actors/shards?name=tallies") if one["leader"] != self.leader.name]

        wait_whole(self.nodes)
        for shard in others():
            self.leader.api("POST", "cluster/transfer", {"group": shard["id"], "to": self.leader.name}, 204)
        poll("the last node leads all shards", lambda: not others(), WITHIN)

    def add(self):
        """Repeats the call while a shard elects its leader, and checks that it counts once."""
        def reply():
            one = self.client.call("request", to="tally/a", type="Add", body=body({}), key=str(self.count), within=3000)
            return one if one.get("type") == "Tally" else None

        self.count += 1
        equal(json.loads(poll("the call gets its reply", reply, WITHIN)["body"])["count"], self.count)

    def direct_tasks(self):
        """A task counts on the node whose connection carries it."""
        return total(self.leader, "worker_tasks_total")

    def wait_for_direct_task(self):
        before = self.direct_tasks()
        poll("the leader gives a task to its direct connection", lambda: self.add() or self.direct_tasks() > before, 2 * WITHIN)


def test_a_worker_survives_the_loss_of_a_joined_node_and_of_its_home(t):
    s = Tallies(t)
    equal(len(s.entry.api("GET", "workers")), 1)

    s.leader.kill()
    s.add()
    s.leader.start()
    s.move_shards()
    s.wait_for_direct_task()
    require("no connection" not in s.worker.output(), s.worker.output())

    s.home.kill()
    s.worker.wait_for(f"at ws://127.0.0.1:{s.entry.port}", WITHIN)
    s.wait_for_direct_task()
    equal(s.worker.terminate(), 0, s.worker.output())


def test_a_stopping_worker_finishes_the_turn_of_a_direct_connection(t):
    s, file = Tallies(t), pathlib.Path(t.directory).resolve() / "go"
    before = s.direct_tasks()
    held = s.client.start("request", to="tally/b", type="Hold", body=body({"file": str(file)}), within=0)
    s.worker.wait_for("holding")
    equal(s.direct_tasks(), before + 1)
    s.worker.process.terminate()
    poll("the worker drains", lambda: s.entry.api("GET", "workers")[0]["state"] == "draining", WITHIN)
    file.touch()
    equal(json.loads(s.client.reply(held, WITHIN)["body"])["count"], 1)
    s.worker.finish()
    poll("the worker has left", lambda: not s.entry.api("GET", "workers"), WITHIN)
    equal(total(s.home, "worker_losses_total"), 0)
