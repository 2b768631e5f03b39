"""Lists, exports and imports over the shards of a cluster, and through its upgrade."""
import json
from typing import Any

from cluster_harness import cluster
from cluster_splits import reshard
from harness import equal, poll
from older_release import OlderRelease, upgrade
from stored_states import WITHIN, check_lists, exported, put_lines, put_states, sales, sample_states, serve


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


def test_lists_equal_the_states_through_an_upgrade(t: Any, older: OlderRelease) -> None:
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    serve(t, one, sales())
    states = sample_states(50)
    put_states(three, states)
    for node in (one, three):
        check_lists(node, states)
    upgrade(t, group, three)
    check_lists(three, states)
