"""A C++ service moves between the programs of three nodes and a worker: docs/services/cpp.md#moving-a-service."""
import json

from cluster_shards import SPREAD_SOON, kind_at, wait_for
from cluster_turns import audit, ledger_nodes
from cluster_workflows import booking_nodes, broken_promises, start_runs
from harness import poll, require
from moving_services import delete_service, ledger_worker, restart_as
from replicas import WITHIN, wait_whole
from turn_ledger import declare_turns, ledger_node, load

BATCH = 10


def tasks_ended(node):
    return sum(each["tasks_ended"] for each in node.api("GET", "workers"))


def wait_all_led_by(node):
    wait_for("the only program with the service leads", lambda: {each["node"]: each["shards_led"] for each in kind_at(node, "booking")["nodes"]},
             lambda now: now == {node.name: 3})


def audit_runs(node, count):
    effects, answers = [], []
    with node.connect() as connection:
        channel = connection.channel()

        def read(queue):
            while (got := channel.get(queue, no_ack=True)).body:
                yield got

        def read_on():
            effects.extend((line["run"], line["what"]) for line in (json.loads(each.body) for each in read("turns")))
            answers.extend((int(each.properties["correlation_id"]), each.properties["type"]) for each in read("answers"))
            return broken_promises(count, effects, answers)
        wait_for("each run has ended once", read_on, lambda broken: not broken)


def test_runs_go_on_while_their_service_moves_node_by_node(t, older=None):
    """With `older`, the cluster is upgraded first."""
    one, two, three = group = booking_nodes(t, 3, SPREAD_SOON, older)
    declare_turns(one)
    with one.connect() as connection:
        connection.channel().queue("answers", durable=True, arguments={"x-queue-type": "quorum"})
    started = []

    def start_more():
        started.extend(range(len(started), len(started) + BATCH))
        start_runs(two, started[-BATCH:])

    def move(program, *nodes):
        for node in nodes:
            wait_whole(group)
            start_more()
            restart_as(node, program)

    if older:
        move(ledger_node(t), *group)
    served = ledger_worker(t, list(group), "bookings")
    move(t.suite.posthornd, one, two)
    wait_all_led_by(three)
    move(t.suite.posthornd, three)
    start_more()
    poll("the worker runs the service", lambda: tasks_ended(one) >= BATCH, WITHIN)
    move(ledger_node(t), one)
    wait_all_led_by(one)
    served.terminate()
    delete_service(two, "bookings")
    start_more()
    wait_whole(group)
    audit_runs(one, len(started))


def test_kinds_without_a_service_move_with_their_raft_groups(t):
    one, two, _ = group = ledger_nodes(t, 1, 2)
    group.start()
    busy = load(t, group)
    busy.go_on()
    ledger_worker(t, two, "ledger")
    wait_whole(group)
    restart_as(one, t.suite.posthornd)
    busy.go_on()
    audit(t, busy)
    require(tasks_ended(two) > 0, "the worker has run turns")
