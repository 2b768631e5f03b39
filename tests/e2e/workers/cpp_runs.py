"""C++ workflows in a worker process. Unlike a test node, `posthornd` knows their types only from the manifest."""
from cpp_worker import cpp_worker
from harness import equal, poll
from management import door
from worker_client import body, caller, manifest, worker, workflow


def test_a_cpp_run_survives_its_worker_and_its_node(t):
    node = t.node()
    served = cpp_worker(t, node, "trips")
    served.serving()
    client = caller(t, node)
    start = {"input": {"how": "call", "to": "toll"}, "signal": {"type": "Add", "body": {"number": 2}}}
    equal(client.request("trip/1", "posthorn.start", start), {"started": True})
    poll("the run reads its signal", lambda: client.request("trip/1", "Look")["sum"] == 2)
    served.kill()
    client.tell("trip/1", "Add", {"number": 3})
    node.kill()
    node.start()
    client = caller(t, node)
    equal(client.request("trip/1", "posthorn.steps")["steps"][0]["result"], {"type": "Tally", "body": {"count": 1, "sum": 0}})
    cpp_worker(t, node, "trips").serving()
    poll("the run reads the signal that has waited", lambda: client.request("trip/1", "Look")["sum"] == 5)
    equal(client.request("trip/1", "Hold")["sum"], 5)
    equal(client.request("trip/1", "posthorn.join")["sum"], 5)


def test_a_mistake_in_a_cpp_worker_stops_its_run(t):
    node = t.node()
    cpp_worker(t, node, "trips").serving()
    client = caller(t, node)
    client.request("trip/1", "posthorn.start", {"input": {"how": "forget", "to": "toll"}})
    poll("the run stops", lambda: "trips.hpp:" in str(client.request("trip/1", "posthorn.steps")["problem"]))


def test_a_cpp_run_keeps_an_unread_signal_through_an_upgrade(t, older):
    node = t.node(start=False)
    node.binary = older.program
    node.start()
    cpp_worker(t, node, "trips").serving()
    client = caller(t, node)
    client.request("relay/1", "posthorn.start", {"input": {"how": "first"}})
    poll("the signal step loses its race", lambda: client.request("relay/1", "Look")["count"] == 1)
    client.tell("relay/1", "Add", {"number": 1})
    node.terminate(60)
    node.binary = t.suite.posthornd
    node.start()
    client = caller(t, node)
    client.tell("relay/1", "Hold")
    equal(client.request("relay/1", "posthorn.join")["sum"], 1)


def test_a_cpp_step_without_write_stops_its_run(t):
    node = t.node(options=["--password-hash", "sha256"])
    door(node).ask("PUT", "users/ann", {"password": "secret", "tags": ""}, 201)
    # This names a queue, and not the activity "toll/".
    door(node).ask("PUT", "permissions/%2F/ann", {"configure": ".*", "write": "^toll$", "read": ".*"}, 201)
    cpp_worker(t, node, "trips", login="ann:secret").serving()
    client = caller(t, node)
    steps = [(how, "vault/1") for how in ("ask", "child", "send", "on_failure")]
    for number, (how, to) in enumerate([*steps, ("publish", "amq.direct"), ("call", "toll"), ("on_failure", "toll")]):
        name = f"trip/{number}"
        client.request(name, "posthorn.start", {"input": {"how": how, "to": to}})
        poll(f"the run stops at its {how}", lambda run=name: "write access to" in str(client.request(run, "posthorn.steps")["problem"]))
        equal(client.request(name, "posthorn.steps")["steps"], [])


def test_entries_that_share_a_body_count_against_one_limit(t):
    node = t.node()
    served, client = worker(t, node, manifest("shop", workflow("order"))), caller(t, node)
    client.tell("order/1", "start")
    # The first entry adds the body with the index 0.
    bodies = [body("x" * 2**20), *[0] * 70]
    entries = [{"e": "started", "step": at + 1, "kind": "run", "name": "n", "body": each} for at, each in enumerate(bodies)]
    served.result(served.expect("task"), verdict="waiting", entries=entries)
    poll("the run stops", lambda: str(64 * 2**20) in str(client.request("order/1", "posthorn.steps")["problem"]))
