"""Lists, exports and imports over the shards of a cluster, and through its upgrade."""
import json
from typing import Any

from applications import GUEST, request
from cluster_harness import cluster
from cluster_splits import reshard
from harness import equal, poll, require, skip
from older_release import OlderRelease, upgrade
from stored_states import WITHIN, check_lists, exported, put_lines, put_states, sales, sample_states, serve
from worker_client import body, connection


def test_lists_equal_the_states_after_a_kill_and_a_split(t: Any) -> None:
    nodes, states = cluster(t, 3, down_after=2), sample_states(400)
    serve(t, nodes[0], sales())
    put_states(nodes[1], states)
    check_lists(nodes[2], states)
    nodes[2].kill()
    changed = {name: {**state, "by": "a", "at": -state["at"]} for name, state in list(states.items())[::3]}
    put_states(nodes[1], changed)
    states |= changed
    check_lists(nodes[0], states)
    nodes[2].start()
    nodes.wait_formed()
    reshard(nodes[0], "sales", 8)
    check_lists(nodes[2], states)


def test_the_largest_lines_cross_the_nodes(t: Any) -> None:
    nodes = cluster(t, 3)
    serve(t, nodes[0], sales())
    lines = {f"sale/{n}": {"actor": f"sale/{n}", "state": {}, "maps": {"lines": {"a": '"' * 1_500_000}}} for n in range(4)}
    for line in lines.values():
        poll("the line is stored", lambda line=line: put_lines(nodes[1], [line])[0]["outcome"] != "unavailable", WITHIN)
    equal([json.loads(each)["maps"] == lines["sale/0"]["maps"] for each in exported(nodes[2], prefix="sale/")], [True] * 4)


def test_lists_wait_for_the_upgrade(t: Any, older: OlderRelease) -> None:
    if older.is_before("0.4.0") or not older.is_before("0.5.0"):
        raise skip("needs a release with workers and without lists")
    one, _, three = group = cluster(t, down_after=2, start=False)
    three.binary = older.program
    group.start()
    refusal = connection(t, one).hello(manifest=body(sales()))
    require(refusal["t"] == "error" and refusal["retry"] and "upgrade" in refusal["text"], refusal)
    require("upgrade" in str(request(one, "GET", "/api/states/count?kind=sale", user=GUEST).body), "the refusal names the cause")
    upgrade(t, group, three)
    poll("all members are upgraded", lambda: (got := connection(t, one)).hello(manifest=body(sales()))["t"] == "welcome" and not got.close(), WITHIN)
    serve(t, one, sales())
    put_states(three, sample_states(50))
    check_lists(one, sample_states(50))
