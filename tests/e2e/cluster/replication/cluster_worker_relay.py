"""The tasks of a leader in a worker of another node, with the problems and metrics of workers: docs/operating/workers.md."""
from cluster_harness import cluster
from cluster_shards import NO_SPREAD, wait_for
from disk import metric
from harness import equal, poll, require, skip
from replicas import WITHIN, wait_whole
from worker_calls import count
from worker_client import actor, body, caller, manifest, worker


def shop(release="1", **options):
    return manifest("shop", actor("stock", "add", **options), release=release, shards=1)


def leader_and_others(t):
    group = cluster(t, 3, NO_SPREAD)
    first = worker(t, group[0], shop())
    first.send({"t": "drain"})
    wait_whole(group)
    first.close()
    name = poll("the shard has a leader", lambda: group[0].api("GET", "actors/shards")[0]["leader"], WITHIN)
    return sorted(group, key=lambda each: each.name != name)


def wait_metric(node, line):
    wait_for(line, lambda: [each for each in node.http_get("/metrics")[1].splitlines() if each.startswith("posthorn_worker")],
             lambda lines: line in lines)


def reasons(node, code):
    return [each["reason"] for each in node.api("GET", "problems") if each["code"] == code]


def test_a_task_waits_for_a_worker_and_survives_the_loss_of_either_node(t):
    leader, second, third = leader_and_others(t)
    caller(t, third).tell("stock/lamp", "add")
    wait_for("the problem is listed", lambda: reasons(third, "no_worker"), ["messages wait: release '1' of the service 'shop' has no worker"].__eq__)
    wait_metric(leader, 'posthorn_worker_backlog{service="shop",release="1"} 1')

    served = worker(t, second, shop())
    served.expect("task")
    equal(reasons(leader, "no_worker"), [])
    wait_metric(second, 'posthorn_worker_tasks_open{service="shop",release="1"} 1')
    served.close()
    wait_metric(second, 'posthorn_worker_losses_total{service="shop"} 1')

    worker(t, second, shop()).expect("task")
    served = worker(t, third, shop())
    second.restart()
    task = served.expect("task")
    leader.kill()
    equal(served.expect("abort")["grant"], task["grant"])
    served.result(task, state=body("too late"))
    task = served.expect("task")
    equal((task.get("state"), task["messages"][0].get("attempts", 0)), (None, 0))


def test_a_call_shares_its_round_of_replication_with_its_turn(t):
    leader, second, _ = leader_and_others(t)
    worker(t, second, shop()).serve(count)
    client = caller(t, leader)
    equal([client.request("stock/lamp", "add") for _ in range(100)], list(range(1, 101)))
    written = metric(leader, "posthorn_store_messages_written_total")
    require(written < 100, f"{written} messages were replicated")


def test_a_key_that_a_worker_has_read_survives_the_leader(t):
    leader, second, third = leader_and_others(t)
    served, client = worker(t, second, shop()), caller(t, third)
    call = client.start("request", to="stock/lamp", type="add", body=b"{}", within=0)

    def task_and_key():
        task = served.expect("task", WITHIN)
        served.send({"t": "read", "grant": task["grant"], "id": 1, "at": 0, "what": "key"})
        return task, served.expect("value")["key"]

    _, first_key = task_and_key()
    leader.kill()
    served.expect("abort", WITHIN)
    task, key = task_and_key()
    equal((key, len(task["messages"])), (first_key, 1))
    served.result(task, reply=b"7")
    equal(client.reply(call, WITHIN)["body"], b"7")


def test_the_largest_state_crosses_a_link_in_both_directions(t):
    leader, second, _ = leader_and_others(t)
    large = "x" * ((16 << 20) - 2)
    worker(t, second, shop()).serve(lambda _, state, __: {"reply": state == large, **({} if state else {"state": large})})
    client = caller(t, leader)
    equal([client.request("stock/lamp", "add", key=key) for key in "ab"], [False, True])


def test_a_release_falls_back_and_a_stuck_task_is_listed(t):
    if t.rounds(1) == 1:
        raise skip("it takes over a minute: use --rounds 2")
    leader, second, third = leader_and_others(t)
    served, client = worker(t, second, shop("2", options={"timeout": 2000, "attempts": 1})), caller(t, leader)
    client.tell("stock/stuck", "add")
    stuck = served.expect("task")
    served.expect("abort")
    wait_metric(second, 'posthorn_worker_timeouts_total{service="shop"} 1')
    worker(t, third, shop("3")).close()
    client.tell("stock/lamp", "add")
    served.result(served.expect("task", 90))
    equal(reasons(leader, "release_fallback")[0], "the service 'shop' uses release '2', because release '3' had no worker for a minute")
    equal(len(reasons(second, "worker_stuck")), 1)
    served.result(stuck)
    leader.api("POST", "services/shop/use", {"release": "2"}, 204)
    wait_for("the problems have ended", lambda: reasons(second, "release_fallback") + reasons(second, "worker_stuck"), [].__eq__)
