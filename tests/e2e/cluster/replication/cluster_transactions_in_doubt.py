"""A transaction in doubt stays whole while the cluster changes: docs/broker/transactions.md."""
from behaviours_stage import open_channel, publish
from cluster_groups import QUORUM, shown
from cluster_harness import cluster
from cluster_recover import five_with, recover, wait_in_step, wait_online
from harness import equal, poll, require, skip
from replicas import WITHIN
from transacted_clients import REFUSED, amqp091_session, begin_move
from transfers import OPTIONS, content, declare


def restart_with_fault(t, group, node, point):
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    if node.is_running():
        node.kill()
    usual = node.binary, node.environment
    node.binary, node.environment = t.suite.options.faulty_node, {**node.environment, "POSTHORN_FAULT": f"crash:{point}:1"}
    group.start()
    node.binary, node.environment = usual


def move_until_crash(client, victim, coordinating, prepared, targets):
    """The journal with the most acknowledgements coordinates."""
    session = begin_move(amqp091_session(client), [coordinating, coordinating, prepared], targets)
    equal(victim.process.wait(WITHIN), 86, "the exit code of a fault point")
    session.close()


def wait_resolved(node):
    poll("the transaction is resolved", lambda: not node.api("GET", "transactions"), WITHIN, 0.1)


def replicate_a_queue_in_doubt(t, point):
    coordinator, participant, front = group = cluster(t, options=OPTIONS, down_after=2, start=False, one_replica="^classic-")
    restart_with_fault(t, group, coordinator, point)
    queues = declare(group, "classic-0-in", b"a", b"b"), declare(group, "classic-1-in", b"c", b"d"), declare(group, "classic-0-out")
    move_until_crash(front, coordinator, queues[0], queues[1], [queues[2]])
    group.wait_formed()
    participant.api("PUT", "policies/%2F/mirror", {"pattern": queues[1], "definition": {"ha-mode": "all"}}, 201)
    poll("a group adopts the queue", lambda: shown(participant, queues[1]).get("group"), WITHIN, 0.1)
    participant.restart()
    group.start()
    wait_resolved(participant)
    wait_online(front, queues[1])
    return [content(front, queue) for queue in queues]


def test_a_queue_that_becomes_replicated_applies_its_prepared_acks(t):
    equal(replicate_a_queue_in_doubt(t, "tx.decided"), [[], [b"d"], [b"abc"]])


def test_a_queue_that_becomes_replicated_requeues_its_aborted_acks(t):
    equal(replicate_a_queue_in_doubt(t, "tx.deciding"), [[b"a", b"b"], [b"c", b"d"], []])


def test_a_node_leaves_only_after_its_decisions_are_delivered(t):
    coordinator, participant, front = group = cluster(t, options=OPTIONS, down_after=2, start=False, one_replica="^classic-")
    restart_with_fault(t, group, participant, "tx.finishing")
    queues = declare(group, "classic-0-in", b"a", b"b"), declare(group, "classic-1-in", b"c"), declare(group, "classic-2-out")
    move_until_crash(front, participant, queues[0], queues[1], [queues[2]])
    group.wait_formed()
    open_channel(t, coordinator).call("queue.delete", queue=queues[0], timeout=WITHIN)
    poll("the outbox is empty", lambda: not any(each["outbox"] for each in coordinator.api("GET", "cluster")["nodes"] if each["running"]), WITHIN)
    decided, = front.api("GET", "transactions")
    equal(decided["state"], "committing")
    front.api("DELETE", f"transactions/%2F/{decided['name']}", status=409)
    refusal = coordinator.posthorn("cluster", "leave")
    require("unfinished transactions" in refusal.stderr, refusal.stdout + refusal.stderr)
    group.start()
    wait_resolved(coordinator)
    left = coordinator.posthorn("cluster", "leave")
    equal(left.returncode, 0, left.stderr)
    equal([content(front, queue) for queue in queues[1:]], [[], [b"abc"]])


def test_an_administrator_aborts_a_prepared_transaction(t):
    group = cluster(t, options=OPTIONS, relayed=True, down_after=60, one_replica="^classic-")
    participant = group.leader()
    coordinator, unheard = (each for each in group if each is not participant)
    nodes = coordinator, participant, unheard
    queues = declare(nodes, "classic-0-in", b"a", b"b"), declare(nodes, "classic-1-in", b"c"), declare(nodes, "classic-2-out")
    participant.api("PUT", "users/anna", {"password": "anna", "tags": "monitoring"}, 201)
    participant.api("PUT", "permissions/%2F/anna", dict.fromkeys(("configure", "write", "read"), ".*"), 201)
    session = amqp091_session(coordinator)
    group.relays.cut(coordinator, unheard)
    begin_move(session, [queues[0], queues[0], queues[1]], [queues[2]])
    prepared, = poll("the transaction is listed", lambda: participant.api("GET", "transactions", user="anna:anna"), WITHIN)
    equal([prepared[key] for key in ("protocol", "state", "participants", "coordinator")],
          ["queues", "prepared", [queues[1]], f"node '{coordinator.name}'"])
    participant.api("DELETE", f"transactions/%2F/{prepared['name']}", status=401, user="anna:anna")
    participant.api("DELETE", f"transactions/%2F/{prepared['name']}", status=204)
    group.relays.mend()
    equal(session.outcome(), REFUSED)
    session.close()
    wait_resolved(participant)
    equal([content(coordinator, queue) for queue in queues], [[b"a", b"b"], [b"c"], []])


def test_a_decision_outlives_its_group(t):
    group, (survivor, *lost), (participant, front) = five_with(t, {"orders": QUORUM}, one_replica="^classic-")
    restart_with_fault(t, group, participant, "tx.finishing")
    publish(open_channel(t, front), "orders", b"a", b"b", delivery_mode=2)
    prepared = declare([participant], "classic-0-in", b"c")
    move_until_crash(front, participant, "orders", prepared, ["orders"])
    wait_in_step(front)
    for each in lost:
        each.kill()
    participant.spawn()
    recover(front, "orders", survivor)
    for each in lost:
        front.wait_down(each)
        front.api("DELETE", f"cluster/nodes/{each.name}?force=true", status=204)
    poll("the old group ends", lambda: "it was removed, and its replica" in survivor.log(), WITHIN)
    wait_resolved(participant)
    equal(content(front, prepared), [])
    require(b"abc" in content(front, "orders"), "the recovered queue lacks the transaction's message")
