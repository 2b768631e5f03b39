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


def test_a_release_can_stop_only_if_all_members_prove_it(t):
    mq1, mq2, mq3 = cluster(t)

    def verdict(query=""):
        old = mq1.api("GET", "services/shop" + query)["releases"][0]
        return old["can_stop"], old["stop_reason"]

    worker(t, mq2, SHOP, "one")
    runs = [f"/api/workflows/order/{each}" for each in range(6)]
    for run in runs:
        poll("the run starts", lambda run=run: request(mq1.http_port, run + "/start", {"input": {"cents": 1}})[0] < 300, 30)
    poll("the runs wait", lambda: all(request(mq1.http_port, run)[1].get("step_count") == 2 for run in runs), 30)
    current = worker(t, mq1, SHOP, "two")
    poll("all leaders count", lambda: verdict() == (False, "6 open runs use it"), 30)
    for run in runs:
        poll("the run ends", lambda run=run: request(mq1.http_port, run + "/signal", {"type": "approve"})[0] in (204, 409), 30)
    poll("the release is free", lambda: verdict()[0], 60)
    equal(verdict(f"?node={mq1.name}")[0], None)
    current.terminate()
    poll("it is the fallback", lambda: verdict() == (False, "the current release has no worker"), 30)
    mq3.kill()
    equal(verdict()[0], None)
    contains(command(t, mq1, "services", "show", "shop"), "unknown: the node")
