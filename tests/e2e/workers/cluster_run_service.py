"""A program around `posthorn::run` joins and leaves a cluster: docs/services/cpp.md."""
from cluster_harness import cluster
from harness import equal, poll, require
from run_service import WITH_TOKEN, greet, greeter, hooks
from service_api import command


def test_the_service_starts_again_after_a_join_and_a_leave(t):
    group = cluster(t, 0, environment=WITH_TOKEN, start=False)
    first, second = group.add(binary=greeter(t), options=["--app-failure", "once"]), group.add(binary=greeter(t))
    for each in group:
        each.listed = []
        each.start(30)
    require("is retried: on_start has failed: it is too early" in first.log(), "the first attempt is not in the log")
    equal(greet(first)["count"], 1)

    for words in (["stop_app"], ["reset"], ["join_cluster", first.address], ["start_app"]):
        command(t, second, *words)
    group.wait_formed()
    equal(greet(second)["count"], 2)

    # The queue that on_start consumes is on the first node.
    equal([each.terminate()[0] for each in group], [0, 0])
    second.spawn()
    poll("the start is retried", lambda: second.exited() or "is retried: on_start has failed: home node" in second.log(), 60)
    require(not second.exited() and not second.healthy(), "the node does not wait for the queue")
    group.start()

    poll("the node has left", lambda: second.posthorn("cluster", "leave", "--force").returncode == 0, 60, 0.2)
    poll("it runs alone", lambda: hooks(second).count("stop") == 3 and second.healthy(), 60)
    equal(greet(second)["count"], 1)
    equal([each.terminate()[0] for each in group], [0, 0])
