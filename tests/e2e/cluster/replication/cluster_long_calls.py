"""A long call of a C++ activity on three nodes: docs/services/activities.md."""
import typescript_sdk
from applications import WITHIN, theatre_nodes, wait_for_run
from cluster_shards import NO_SPREAD
from harness import equal
from long_calls import SERVICE, rehearsal, wait_for_limit, wait_for_progress
from replicas import wait_whole


def test_the_next_leader_has_the_progress_and_the_waiting_calls(t):
    group = theatre_nodes(t, 3, NO_SPREAD)
    for node in group:
        node.environment["THEATRE_REHEARSALS"] = "1"
    group.start()
    typescript_sdk.worker(t, group, SERVICE)
    group[0].api("PUT", "call-limits/rehearsal", {"at_once": 1, "lease": 3000}, 201)
    wait_whole(group)
    long = rehearsal(t, group[0], "long", "row-7")
    wait_for_progress(group[0], "long", "row-7")
    waiting = rehearsal(t, group[0], "waiting", "done")
    wait_for_limit(group[0], "rehearsal", 1, 1)

    leader = next(node for node in group if 'posthorn_call_heartbeats_total{kind="rehearsal"' in node.http_get("/metrics", WITHIN)[1])
    leader.kill()
    long.say("done")
    other = next(node for node in group if node is not leader)
    equal(wait_for_run(other, "job/long", "completed")["result"]["body"], {"by": "row-7"})
    wait_for_run(other, "job/waiting", "completed")
    equal(waiting.log(), ["start 0"])
