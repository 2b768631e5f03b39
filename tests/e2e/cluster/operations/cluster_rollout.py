"""A node that has restarted is ready only when the next one can be spared: docs/operating/kubernetes.md."""
from cluster_care import READY
from cluster_harness import cluster
from cluster_standby import send
from harness import equal, poll, require
from replicas import WITHIN, declare


def test_a_node_is_not_ready_while_its_replicas_catch_up(t):
    mq1, _, back = group = cluster(t, 3, relayed=True)
    declare(group, "orders", mq1)

    def replica():
        return next(one for one in mq1.api("GET", "cluster")["groups"][0]["replicas"] if one["node"] == back.name)
    equal(back.terminate()[0], 0)
    send(mq1, "orders", [bytes(2**20)] * 12)
    group.relays.delay(mq1, back, 0.1)  # The entries now take a round trip for every two megabytes.
    back.start()
    poll("the node is ready", lambda: back.http_get(READY)[0] == 200, WITHIN)
    # The leader hears of the last entries one way later.
    require(replica()["lag"] < 24 and not replica()["gets_copy"], f"the replica of a node that is ready: {replica()}")
