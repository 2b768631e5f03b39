"""Every member shows and changes the services and workers of the whole cluster."""
from cluster_harness import cluster
from harness import equal, poll
from service_api import SHOP, command, contains, request
from typescript_sdk import worker


def test_any_member_answers_for_all(t):
    mq1, mq2, mq3 = cluster(t)
    worker(t, mq1, SHOP, "one")
    worker(t, mq2, SHOP, "two")
    equal(sorted((each["release"], each["node"]) for each in mq3.api("GET", "workers")), [("one", mq1.name), ("two", mq2.name)])
    equal([each["release"] for each in mq3.api("GET", f"workers?node={mq2.name}")], ["two"])
    command(t, mq3, "services", "use", "shop", "one")
    contains(command(t, mq3, "services", "list"), "shop one 2 0")
    poll("the release answers", lambda: request(mq3.http_port, "/actors/stock/a/release", {}) == (200, "one"), 30)
    contains(request(mq3.http_port, "/actors/openapi.json")[1]["components"]["schemas"], "stock.add")
    contains(command(t, mq3, "actors", "kinds"), "stock has 12 shards", "refuse {...}")
    mq3.api("DELETE", "services/shop", status=409)
    mq2.kill()
    contains(command(t, mq3, "workers"), "worker-one", "warning", mq2.name)
