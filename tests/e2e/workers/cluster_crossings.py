"""What a call costs on three nodes: its turns, and its crossings between nodes (ADR 52).

A *crossing* is a message between two nodes that the caller waits for. One caller makes one call at a time, so no frame is shared.

- A commit of the shard is two crossings: to a follower, and back. Other frames of replication run beside these.
- Each frame with a request or a reply counts. The leader's confirm runs beside its reply, and does not count.
- Each frame from the worker's home is two crossings, because it answers a frame of the leader. The leader's other frames to it get no answer.

The mean is rounded down, because a few frames and commits are not on the path: receipts, and the separate
commit of a message whose worker was slow. A detour would add at least one crossing to each call.
"""
import dataclasses
import itertools
import re
from collections.abc import Callable
from typing import Any

import typescript_sdk
from applications import GUEST, call
from cluster_harness import cluster
from cluster_shards import NO_SPREAD
from harness import equal, poll, require
from replicas import WITHIN, lead_shard_from
from worker_client import caller

WORKER = """
import { actor, serve, workflow } from 'posthorn';

const counter = actor('counter', { state: { count: 0 }, on: { add: turn => ++turn.state.count } });
const three = workflow('three', async (w, { n }) => {
  for (let step = 0; step < 3; step++) n = await w.step('next', async () => n + 1);
  return n;
});
await serve('shop', [counter, three], { shards: 1, checkReplay: false });
"""
CALL_COUNT = 100
CROSSINGS_PER_CALL, CROSSINGS_PER_RUN = 4, 10


def total(node: Any, name: str, labels: str = "") -> int:
    """Returns the sum of the series whose labels contain this pattern."""
    text = node.http_get("/metrics", WITHIN)[1]
    series = re.findall(rf"^posthorn_{name}({{.*}})? (\S+)", text, re.MULTILINE)
    return sum(int(float(value)) for its_labels, value in series if re.search(labels, its_labels))


def frames(node: Any, topics: str) -> int:
    return total(node, "cluster_link_sent_frames_total", f'topic="(?:{topics})"')


def wait_for_new_samples(nodes: Any) -> None:
    """A node samples its links periodically, and its heartbeats change each sample. The second change shows a sample that was taken after now."""
    def sent(node: Any) -> int:
        return total(node, "cluster_link_sent_bytes_total")

    for _ in range(2):
        before = [(each, sent(each)) for each in nodes]
        poll("each node has a new sample", lambda before=before: all(sent(each) != last for each, last in before), WITHIN)


@dataclasses.dataclass(frozen=True)
class Cost:
    turns: int
    discarded_turns: int
    commits: int
    frames: int

    @property
    def crossings(self) -> int:
        return (self.frames + 2 * self.commits) // CALL_COUNT

    def check(self, turns_per_call: int, crossings_max: int) -> None:
        equal((self.turns, self.discarded_turns, self.commits // CALL_COUNT), (turns_per_call * CALL_COUNT, 0, turns_per_call), str(self))
        require(self.crossings <= crossings_max, f"a call has {self.crossings} crossings: {self}")


class Shop:
    """The caller is at the first node, and the last node leads. The upgrade gate of a new cluster is open before its nodes are ready."""

    def __init__(self, t: Any, worker_url_count: int) -> None:
        self.t, self.nodes = t, cluster(t, 3, NO_SPREAD)
        self.entry, _, self.leader = self.nodes
        self.client, self.numbers = caller(t, self.entry), itertools.count()
        typescript_sdk.worker(t, self.nodes[:worker_url_count], WORKER)
        lead_shard_from(self.nodes, "shop", self.leader)
        if worker_url_count == len(self.nodes):
            poll("the leader gives a task to its direct connection", self._has_direct_task, WITHIN)

    def _has_direct_task(self) -> bool:
        """A task counts on the node whose connection carries it, and the leader is not the worker's home."""
        self.add_over_http()
        return total(self.leader, "worker_tasks_total") > 0

    def add_over_http(self) -> None:
        equal(call(self.entry, "counter/known/add", user=GUEST).status, 200)

    def add_by_client(self) -> None:
        self.client.request("counter/known", "add", key=f"k{next(self.numbers)}")

    def add_to_new_actor(self) -> None:
        equal(call(self.entry, f"counter/{next(self.numbers)}/add", user=GUEST)[:2], (200, 1))

    def run_over_http(self) -> None:
        equal(call(self.entry, f"three/{next(self.numbers)}/start", {"n": 0}, user=GUEST)[:2], (200, 3))

    def run_by_client(self) -> None:
        equal(self.client.request(f"three/{next(self.numbers)}", "start", {"n": 0}), 3)

    def _counters(self) -> tuple[int, ...]:
        """HTTP reaches the leader in frames of the topic `management`."""
        wait_for_new_samples(self.nodes)
        sent = sum(frames(each, "queues|actors|calls|management") for each in self.nodes)
        sent += sum(frames(each, "failover") + 2 * frames(each, "workers") for each in self.nodes if each is not self.leader)
        names = ("actor_turn_duration_seconds_count", "actor_turns_discarded_total", "store_commits_total")
        return *(total(self.leader, name) for name in names), sent

    def cost_of(self, make_call: Callable[[], None]) -> Cost:
        make_call()
        before = self._counters()
        for _ in range(CALL_COUNT):
            make_call()
        cost = Cost(*(late - early for late, early in zip(self._counters(), before)))
        self.t.note(f"{CALL_COUNT} times {make_call.__name__}: {cost.crossings} crossings each, {cost}")
        require(cost.frames >= 2 * CALL_COUNT and cost.commits >= CALL_COUNT, f"the counters miss requests, replies or commits: {cost}")
        return cost


def test_a_call_has_one_turn_and_four_crossings(t: Any) -> None:
    shop = Shop(t, worker_url_count=3)
    shop.cost_of(shop.add_over_http).check(1, CROSSINGS_PER_CALL)
    shop.cost_of(shop.add_by_client).check(1, CROSSINGS_PER_CALL)
    shop.cost_of(shop.add_to_new_actor).check(1, CROSSINGS_PER_CALL)


def test_a_run_of_three_steps_has_four_turns_and_ten_crossings(t: Any) -> None:
    shop = Shop(t, worker_url_count=3)
    for make_call in (shop.run_over_http, shop.run_by_client):
        shop.cost_of(make_call).check(4, CROSSINGS_PER_RUN)


def test_a_worker_of_another_node_exceeds_both_limits(t: Any) -> None:
    shop = Shop(t, worker_url_count=1)
    for cost, limit in ((shop.cost_of(shop.add_over_http), CROSSINGS_PER_CALL), (shop.cost_of(shop.run_over_http), CROSSINGS_PER_RUN)):
        require(cost.crossings > limit, f"the count misses the relay: {cost}")
