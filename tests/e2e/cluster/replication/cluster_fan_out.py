"""Each replica stores a message once for all of its queues, whether it came by the log or by a copy."""
import replicas
from cluster_harness import cluster
from harness import equal
from many_queues import fan_out, require_stored_once, require_whole, verified


def test_replicas_and_their_copies_share_bodies(t):
    group = cluster(t, 3)
    bodies = fan_out(group[0], replicas.QUORUM)
    replicas.wait_whole(group)
    wiped = group[2]
    wiped.kill()
    wiped.wipe()
    wiped.start()
    replicas.wait_whole(group)
    equal(wiped.terminate()[0], 0)
    require_stored_once(t, wiped, bodies)
    wiped.start()
    replicas.lead_from(group, "copy-29", wiped)
    require_whole(wiped, bodies)
    for node in group:
        equal(node.terminate()[0], 0)
        verified(t, node)
