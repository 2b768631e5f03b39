"""A job goes on after its leader is killed."""
from cluster_harness import cluster
from harness import equal, poll
from run_search import NOTE, ORDERS, count_of, outcome_of, start_orders
from typescript_sdk import worker


def test_each_run_is_signalled_once_through_a_change_of_leader(t):
    group = cluster(t, down_after=2)
    first = worker(t, group, ORDERS)
    poll("all shards have leaders", lambda: count_of(group[0], "") == 0, 30)
    count = 1100  # The job needs two searches.
    start_orders(t, group[0], range(count), "anna")
    # Without a worker, the job waits with a part of its requests sent.
    first.kill()
    group[0].api("POST", "jobs", {**NOTE, "id": "once"})
    poll("the job has counted", lambda: group[0].api("GET", "jobs/once")["state"] == "running", 30)
    leader = next(node for node in group if "job 'once' created" in node.log())
    leader.kill()
    others = [node for node in group if node is not leader]
    worker(t, others, ORDERS)
    equal(outcome_of(others[0], "once"), ["done", count, count, 0, 0])
    poll("each run has one note", lambda: count_of(others[1], "attribute.notes=1") == count, 30)
