"""The C++ and Python workers of examples/storefront, while another program has filled the disk."""
import os

import python_sdk
from applications import GUEST, call
from cluster_harness import cluster
from disk import mount, take_all_space
from harness import equal, poll, require
from languages import STOREFRONT, native, wait_for_workers

ORDERS = range(30)


def test_each_order_takes_its_article_once(t):
    node = cluster(t, 1, start=False)[0]
    node.is_clustered = False
    mount(t, node, "tmpfs", 200)
    node.start()
    workers = [native(t, node, "examples/storefront/stock", "--worker"), python_sdk.program(t, node, STOREFRONT / "orders.py")]
    wait_for_workers(node, 2)

    def post(path, body):
        return call(node, path, body, user=GUEST)

    def start(number, wait):
        # The padding uses up the space that the store has allocated ahead.
        return post(f"order/{number}/start?wait={wait}", {"sku": "lamp", "count": 1, "padding": "x" * 60_000})

    equal(post("stock/lamp/Add", {"count": 100}).status, 204)
    filler = os.path.join(node.data_dir, "filler")
    equal({start(number, 0).status for number in ORDERS[:10]}, {202})
    take_all_space(filler)
    statuses = {number: start(number, 0).status for number in ORDERS[10:]}
    require(set(statuses.values()) <= {202, 503}, f"the statuses are {statuses}")
    poll("the disk alarm is raised", lambda: node.api("GET", "nodes")[0]["disk_free_alarm"], 30)
    for each in (node, *workers):
        each.kill()
        each.start()
    os.unlink(filler)
    poll("the disk alarm ends", lambda: not node.api("GET", "nodes")[0]["disk_free_alarm"], 30)

    for number in (number for number, status in statuses.items() if status == 503):
        equal(start(number, 0).status, 202)
    poll("each order has a lamp", lambda: post("stock/lamp/Left", {}).body == {"count": 70}, 60)
    for number in ORDERS:
        post(f"order/{number}/paid", {"reference": str(number)})
        equal(start(number, 20)[:2], (200, {"sku": "lamp", "count": 1, "payment": str(number)}))
    equal(post("stock/lamp/Left", {}).body, {"count": 70})
