"""Calls over the worker protocol at a node that does not lead their actors."""
from cluster_harness import cluster
from harness import equal, poll
from worker_calls import count
from worker_client import caller, worker
from worker_connections import SHOP


def test_a_reply_that_is_lost_with_its_leader_still_arrives(t):
    nodes, shop = cluster(t, 3, relayed=True, down_after=2), SHOP | {"shards": 1}
    worker(t, nodes[0], shop).close()

    def leader_with_all_votes():
        whole = [each["leader"] for each in nodes[0].api("GET", "actors/shards") if sum(one["votes"] for one in each["replicas"]) == 3]
        return next((each for each in nodes if each.name in whole), None)

    leader = poll("the shard has three replicas", leader_with_all_votes, 60)
    calling, serving = (each for each in nodes if each is not leader)
    served, client, witness = worker(t, serving, shop), caller(t, calling), caller(t, serving)
    call = client.start("request", to="stock/lamp", type="add", body=b"{}", key="k")
    task = served.expect("task")
    nodes.relays.cut(leader, calling)
    served.result(task, state=b'{"n":1}', reply=b"1")
    served.serve(count)
    poll("the turn is committed", lambda: witness.request("stock/lamp", "left") == 1, 60)
    leader.kill()
    equal(client.reply(call, 60).get("body"), b"1")
    equal(client.request("stock/lamp", "add", key="next"), 2)
    for each in (client, witness):
        equal(each.call("find", kind="stock", count=9).get("names"), ["stock/lamp"])
