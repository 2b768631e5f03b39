"""Updates, schedules, call limits and jobs while another program has filled the disk."""
import os

from applications import GUEST, call
from cluster_harness import cluster
from cluster_schedules import check_each_time_once, wait_fired
from disk import mount, take_all_space
from harness import equal, poll, require
from run_requests import CART
from run_search import NOTE, ORDERS, count_of, outcome_of, start_orders
from schedules import DIARY, NOTES
from typescript_sdk import worker

ORDER_COUNT = 300


def test_each_request_takes_effect_once(t):
    node = cluster(t, 1, start=False)[0]
    node.is_clustered = False
    mount(t, node, "tmpfs", 200)
    node.start()
    orders, *_ = [worker(t, node, source) for source in (ORDERS, DIARY, CART.replace("'shop'", "'carts'"))]
    node.api("PUT", "schedules/messages", NOTES, 201)
    node.api("PUT", "call-limits/open", {"at_once": 1}, 201)
    start_orders(t, node, range(ORDER_COUNT), "a")
    wait_fired(node)

    def add_to(cart, wait):
        # The padding uses up the space that the store has allocated ahead.
        start = {"input": {"padding": "x" * 60_000}, "signal": {"type": "add", "body": {"cents": 5}}}
        return call(node, f"cart/{cart}/posthorn.start?wait={wait}", start, "k", GUEST)

    filler = os.path.join(node.data_dir, "filler")
    orders.terminate()
    job = node.api("POST", "jobs", NOTE)
    take_all_space(filler)
    statuses = {add_to(cart, 0).status for cart in range(20)}
    require(statuses <= {200, 202, 503}, f"the statuses are {statuses}")
    poll("the disk alarm is raised", lambda: node.api("GET", "nodes")[0]["disk_free_alarm"], 30)
    orders.start().wait_for("the worker is ready")
    node.kill()
    node.start()
    os.unlink(filler)
    poll("the disk alarm ends", lambda: not node.api("GET", "nodes")[0]["disk_free_alarm"], 30)

    equal([add_to(cart, 20)[:2] for cart in range(20)], [(200, 5)] * 20)
    equal([call(node, f"cart/{cart}/add", {"cents": 0}, user=GUEST).body for cart in range(20)], [5] * 20)
    equal(outcome_of(node, job["id"]), ["done", ORDER_COUNT, ORDER_COUNT, 0, 0])
    poll("each run has one signal", lambda: count_of(node, "attribute.notes=1") == ORDER_COUNT, 60)
    wait_fired(node)
    check_each_time_once(node, "messages")
