"""A member that cannot serve sends workers and clients to other nodes: docs/reference/workers.md."""
import itertools

from cluster_harness import cluster
from cluster_light_client import driver
from cpp_worker import cpp_worker
from harness import equal, poll, require
from replicas import WITHIN, declare, wait_whole
from typescript_sdk import worker as typescript_worker
from wait_reasons import ACCOUNTS, READY, every_client_says, with_hanging_disk
from worker_calls import count
from worker_client import body, caller, connection, worker

# It serves and calls, and prints a line if an actor's count differs from the number of calls.
COUNTER = """
import { actor, connect, serve } from 'posthorn';
const counter = actor('counter', { state: { n: 0 }, on: { add: self => ++self.state.n } });
await serve('counting', [counter], { shards: 1 });
const client = await connect({ log: text => console.log(`client: ${text}`), timeout: '5m' });
(async () => {
  for (let n = 1; ; n++) {
    console.log((await client.call(counter, '1').add()) === n ? 'counted' : 'miscounted');
    await new Promise(resolve => setTimeout(resolve, 100));
  }
})();
"""


def start_programs(t, nodes):
    """All begin at the first node. Returns a function that waits until they work at the second."""
    declare(nodes, "jobs", nodes[0])
    counter, compiled, consumer = typescript_worker(t, nodes, COUNTER), cpp_worker(t, nodes).serving(), driver(t, nodes)
    consumer.do("consume jobs keep")
    wait_whole(nodes)
    counter.wait_for("counted")

    def have_moved():
        second = f"127.0.0.1:{nodes[1].port}"
        compiled.wait_for(f"at ws://{second}", WITHIN)
        consumer.hears(f"connected to {second}")
        counter.wait_for(f"client: connected to ws://{second}", WITHIN)
        before = counter.output().count("counted")
        poll("calls get replies", lambda: counter.output().count("counted") > before, WITHIN)
        require("miscounted" not in counter.output(), counter.output())
        equal(nodes[0].http_get(READY)[0], 503)
    return have_moved


def test_workers_and_clients_leave_a_node_that_is_cut_off(t):
    nodes = cluster(t, 3, relayed=True, down_after=2)
    worker(t, nodes[0], ACCOUNTS).close()
    have_moved = start_programs(t, nodes)
    nodes.relays.isolate(nodes[0])
    have_moved()
    every_client_says(t, nodes[0], "has no leader")
    equal(connection(t, nodes[0]).hello(manifest=body(ACCOUNTS)).get("retry"), True)


def test_workers_and_clients_leave_a_node_whose_disk_hangs(t):
    nodes = cluster(t, 3, start=False)
    hangs = with_hanging_disk(t, nodes[0])
    nodes.start()
    have_moved = start_programs(t, nodes)
    hangs.touch()
    have_moved()
    for each in nodes:
        reasons = poll("the problem is listed", lambda at=each: [one["reason"] for one in at.api("GET", "problems")
                                                                 if one["code"] == "disk_hangs"], WITHIN)
        require(f"'mq1' hangs: a write to {nodes[0].data_dir}" in reasons[0], reasons)
    hangs.unlink()
    poll("the node is ready", lambda: nodes[0].http_get(READY)[0] == 200, WITHIN)


def test_a_node_without_a_majority_keeps_those_that_it_can_serve(t):
    nodes = cluster(t, 5, relayed=True, down_after=2, options=("--cluster-spread", "false"), one_replica="^far$")
    worker(t, nodes[0], ACCOUNTS).close()
    shard = poll("the shard has three replicas", lambda: [one for one in nodes[0].api("GET", "actors/shards")
                                                          if sum(replica["votes"] for replica in one["replicas"]) == 3], WITHIN)[0]
    minority = [each for each in nodes if each.name in [one["node"] for one in shard["replicas"]]][:2]
    node, majority = minority[0], [each for each in nodes if each not in minority]
    majority[0].api("PUT", "queues/%2F/far", {"durable": True, "arguments": {"x-queue-type": "classic"}}, status=201)
    served, client, stuck = worker(t, node, ACCOUNTS).serve(count), caller(t, node), caller(t, node)
    for near, far in itertools.product(minority, majority):
        nodes.relays.cut(near, far)

    def is_sent_away():
        if stuck.items.empty():
            stuck.start("send", to="far", type="job", body=b"{}")
        return stuck.receive(WITHIN)["t"] == "error"
    poll("the client of an unreachable queue is sent away", is_sent_away, WITHIN)
    equal(client.request("account/1", "add"), 1)
    served.close()
    worker(t, node, ACCOUNTS).serve(count)
    equal(client.request("account/1", "add"), 2)
