"""The section "Direct connections" of docs/internals/worker-protocol.md."""
from cluster_harness import cluster
from harness import equal, poll, require
from worker_client import caller, connection, manifest, worker

MAILER = manifest("mailer", {"name": "mail", "type": "activity", "messages": {"call": {}}}, shards=6)


def test_a_leader_gives_its_tasks_to_a_direct_connection(t):
    nodes = cluster(t, 3)
    served, client = worker(t, nodes[0], MAILER), caller(t, nodes[0])
    require("direct" in served.welcome["features"], served.welcome)
    joins = {"worker": served.welcome["worker"], "key": served.welcome["joinKey"]}

    def join(node):
        direct = connection(t, node)
        return direct if direct.hello(joins=joins)["t"] == "welcome" else None

    links = [served, *(poll("the node knows the worker", lambda node=node: join(node)) for node in (nodes[1], nodes[2]))]
    for node, given in ((nodes[0], joins), (nodes[1], joins), (nodes[1], {**joins, "key": "other"})):
        refusal = connection(t, node).hello(joins=given)
        equal((refusal["t"], refusal["retry"]), ("error", True))

    def run_tasks():
        """Returns the connections that have got one."""
        used = set()
        for position in range(2**28, 2**32, 2**29):
            client.start("send", to=f"mail/{position}", type="call", body=b"{}")
            link = poll("a task comes", lambda: next((one for one in links if not one.items.empty()), None), 60)
            link.result(link.expect("task"))
            used.add(link)
        return used

    poll("a direct connection gets a task", lambda: run_tasks() - {served}, 60)
    for direct in links[1:]:
        direct.close()
    del links[1:]
    equal(run_tasks(), {served})
