"""What a call costs on three nodes: its turns, and its crossings between nodes (ADR 52).

A *crossing* is a message between two nodes that the caller waits for. One caller makes one call at a time, so no frame is shared.

- An entry of the shard's log is two crossings: to a follower, and back. Other frames of replication run beside these.
- The leader's confirm runs beside its reply, and does not count.
- Every other frame with a message, a reply or a task counts.

The mean is rounded down, because a few frames and entries are not on the path: receipts, reports of workers, and the separate
commit of a message whose worker was slow. A detour would add at least one crossing to each call.
"""
import dataclasses
import re
from collections.abc import Callable
from typing import Any

import typescript_sdk
from applications import GUEST, call
from cluster_harness import cluster
from cluster_shards import NO_SPREAD
from harness import equal, poll, require
from replicas import WITHIN, lead_shard_from

WORKER = """
import { actor, serve, workflow } from 'posthorn';

const counter = actor('counter', { state: { count: 0 }, on: { add: turn => ++turn.state.count } });
const three = workflow('three', async (w, { n }) => {
  for (let step = 0; step < 3; step++) n = await w.step('next', async last => last + 1, n);
  return n;
});
await serve('shop', [counter, three], { shards: 1, checkReplay: false });
"""
CALL_COUNT = 100
CROSSINGS_PER_CALL, CROSSINGS_PER_RUN = 4, 10


def total(node: Any, name: str, labels: str = "") -> int:
    """Returns the sum of the series whose labels contain this pattern."""
    text = node.http_get("/metrics", WITHIN)[1]
    return sum(int(float(value)) for value in re.findall(rf"^posthorn_{name}{{[^}}]*(?:{labels})[^}}]*}} (\S+)", text, re.MULTILINE))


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


class Shop:
    """The caller is at the first node, and the last node leads."""

    def __init__(self, t: Any, worker_url_count: int) -> None:
        self.t, self.nodes = t, cluster(t, 3, NO_SPREAD)
        self.entry, _, self.leader = self.nodes
        typescript_sdk.worker(t, self.nodes[:worker_url_count], WORKER)
        self.group = lead_shard_from(self.nodes, "shop", self.leader)
        if worker_url_count == len(self.nodes):
            poll("the worker is connected to the leader", lambda: total(self.leader, "workers"), WITHIN)

    def add(self, number: int) -> None:
        equal(call(self.entry, f"counter/{number}/add", user=GUEST)[:2], (200, 1))

    def run(self, number: int) -> None:
        equal(call(self.entry, f"three/{number}/start", {"n": 0}, user=GUEST)[:2], (200, 3))

    def _counters(self) -> tuple[int, ...]:
        wait_for_new_samples(self.nodes)
        group = next(each for each in self.leader.api("GET", "cluster")["groups"] if each["id"] == self.group)
        sent = sum(frames(each, "queues|actors|calls|workers" if each is self.leader else "queues|actors|calls|workers|failover") for each in self.nodes)
        return total(self.leader, "actor_turn_duration_seconds_count"), total(self.leader, "actor_turns_discarded_total"), group["committed"], sent

    def cost_of(self, make_call: Callable[[int], None]) -> Cost:
        make_call(CALL_COUNT)
        before = self._counters()
        for number in range(CALL_COUNT):
            make_call(number)
        cost = Cost(*(late - early for late, early in zip(self._counters(), before)))
        self.t.note(f"{CALL_COUNT} times {make_call.__name__}: {cost}")
        require(cost.frames >= 2 * CALL_COUNT and cost.commits >= CALL_COUNT, f"the counters miss requests, replies or commits: {cost}")
        return cost


def test_a_call_has_one_turn_and_four_crossings(t: Any) -> None:
    shop = Shop(t, worker_url_count=3)
    cost = shop.cost_of(shop.add)
    equal((cost.turns, cost.discarded_turns, cost.commits // CALL_COUNT), (CALL_COUNT, 0, 1), str(cost))
    require(cost.crossings <= CROSSINGS_PER_CALL, f"a call has {cost.crossings} crossings: {cost}")


def test_a_run_of_three_steps_has_four_turns_and_ten_crossings(t: Any) -> None:
    shop = Shop(t, worker_url_count=3)
    cost = shop.cost_of(shop.run)
    equal((cost.turns, cost.discarded_turns, cost.commits // CALL_COUNT), (4 * CALL_COUNT, 0, 4), str(cost))
    require(cost.crossings <= CROSSINGS_PER_RUN, f"a run has {cost.crossings} crossings: {cost}")


def test_a_worker_of_another_node_exceeds_both_limits(t: Any) -> None:
    shop = Shop(t, worker_url_count=1)
    for make_call, limit in ((shop.add, CROSSINGS_PER_CALL), (shop.run, CROSSINGS_PER_RUN)):
        cost = shop.cost_of(make_call)
        require(cost.crossings > limit, f"the count misses the relay: {cost}")
