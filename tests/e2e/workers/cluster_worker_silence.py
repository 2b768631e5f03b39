"""Nodes whose `workers.silence_timeout` differs: the section "Lost attempts" of docs/internals/worker-protocol.md."""
from cluster_harness import cluster
from harness import equal, poll
from worker_client import caller, manifest, worker

MAILER = manifest("mailer", {"name": "mail", "type": "activity", "messages": {"call": {}}}, shards=6)


def test_a_worker_learns_a_leaders_lower_limit_once_and_gets_heartbeats(t):
    nodes = cluster(t, 1, start=False)
    nodes[0].options += ["--workers-debug", "true"]
    for _ in range(2):
        nodes.add(options=["--workers-silence-timeout", "400ms"])
    for each in nodes:
        each.listed = [other.address for other in nodes]
    nodes.start()
    served, client = worker(t, nodes[0], MAILER), caller(t, nodes[0])

    def limits_of_tasks():
        limits = []
        for position in range(2**28, 2**32, 2**29):
            client.start("send", to=f"mail/{position}", type="call", body=b"{}")
            task = served.expect("task", 60)
            served.result(task)
            limits += [task["silenceMax"]] if "silenceMax" in task else []
        return limits

    equal(poll("another node leads a queue", limits_of_tasks, 60), [400])
    equal(limits_of_tasks(), [])
    poll("the node without a limit sends heartbeats", lambda: served.heartbeat_count >= 3)
