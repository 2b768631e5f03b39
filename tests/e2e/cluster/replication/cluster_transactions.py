"""Transactions over the queues of several nodes and Raft groups: docs/broker/transactions.md."""
import json

from amqp10_transactions import transaction
from amqp10_wire import make, message
from atomic_commits import refuse_five_commits_in_each_protocol
from behaviours_stage import get_soon, open_channel
from cluster_backup import alone_with, back_up, found_with
from cluster_harness import cluster
from cluster_standby import add_standbys, promote_when_alone, start_following, wait_followed
from cluster_turns import ledger_nodes, runner_of
from harness import closes, equal, poll, require, skip
from older_release import upgrade
from replicas import WITHIN, lead_from, leader_of, wait_replicated, wait_whole
from transacted_clients import COMMITTED, REFUSED, UNKNOWN, amqp091_session, amqp10_session, begin_move, move
from transfers import OPTIONS, REPLICATED, ROUTES, content, declare, transfers
from turn_ledger import declare_turns, tell


def loaded(t, group, routes=ROUTES):
    load = transfers(t, group, routes)
    wait_whole(group)
    return load.start()


def test_money_keeps_its_sum_through_kills_freezes_and_orderly_restarts(t):
    group = cluster(t, options=OPTIONS, down_after=2, one_replica="^classic-")
    load = loaded(t, group)
    for number in range(t.rounds(12, short=3)):
        victim = leader_of(group, t.random.choice(REPLICATED)[1]) if number % 4 < 3 else t.random.choice(group.nodes)
        witness = next(each for each in group if each is not victim)
        if number % 3 == 0:
            victim.kill()
        elif number % 3 == 1:
            victim.freeze()
            witness.wait_down(victim)
            victim.thaw()
        else:
            equal(victim.terminate(WITHIN)[0], 0, "the exit code")
        if number % 3 != 1:
            victim.spawn()
        wait_whole(group)
        load.await_commits()
    load.await_all_kinds()
    load.stop()
    load.audit(group[0])


def test_a_refused_commit_leaves_nothing_in_any_group(t):
    refuse_five_commits_in_each_protocol(t, cluster(t, options=OPTIONS, one_replica="^classic-"))


def test_the_ack_of_a_delivery_that_a_frozen_node_has_lost_does_not_commit(t):
    front, witness, _ = group = cluster(t, options=OPTIONS, down_after=2)
    source = declare(group, "quorum-0-in", b"only")
    lead_from(group, source, front)
    worker = open_channel(t, front)
    worker.call("tx.select")
    worker.consume(source, timeout=WITHIN)
    worker.send("basic.ack", delivery_tag=worker.wait("basic.deliver", timeout=WITHIN).delivery_tag)
    front.freeze()
    witness.wait_down(front)
    other = open_channel(t, witness)
    other.send("basic.reject", delivery_tag=get_soon(other, source, timeout=WITHIN, no_ack=False).delivery_tag, requeue=True)
    front.thaw()
    equal(worker.wait("basic.deliver", timeout=WITHIN).body, b"only")
    with closes(406, "PRECONDITION_FAILED - partial tx completion"):
        worker.call("tx.commit", timeout=WITHIN)
    equal(get_soon(other, source, timeout=WITHIN).body, b"only")


def test_an_actor_runs_only_on_committed_messages(t):
    group = ledger_nodes(t)
    group.start()
    for kind in ("first", "second"):
        runner_of(group, kind)
    declare_turns(group[0])
    source, full = declare(group, "quorum-1-in", *[b"x"] * 6), declare(group, "full-2-out")
    wait_whole(group)
    for number in range(6):
        session, is_refused = amqp091_session(group[number // 2]), number % 2 == 0
        tell(session.channel, "first/a", "Add", {"number": number})
        equal(move(session, [source], [full] * is_refused), REFUSED if is_refused else COMMITTED)
    reader = open_channel(t, group[0])
    equal([json.loads(get_soon(reader, "turns", timeout=WITHIN).body)["number"] for _ in range(3)], [1, 3, 5])


def test_a_waiting_commit_does_not_stall_other_sessions(t):
    group = cluster(t, options=OPTIONS, down_after=60, one_replica="^classic-")
    front = group.leader()
    nodes = front, next(each for each in group if each is not front)
    near, far = declare(nodes, "classic-0-q"), declare(nodes, "classic-1-q")
    first, second = amqp091_session(front), amqp10_session(front)
    second.sender(f"/queues/{far}").await_credit()
    channel, session = first.channel.owner.channel(2), second.session.connection.session()
    sender = session.sender(f"/queues/{near}")
    later, later_sender = transaction(session.connection.session()), second.sender(f"/queues/{near}").await_credit()
    nodes[1].freeze()
    for each in (first, second):
        begin_move(each, [], [far, far])
    # The committing session works for another transaction, whose discharge must wait for that work.
    later_sender.transfer(message(b"later"), state=later.state())
    later_discharge = later.controller.await_credit().transfer(message(make("discharge", txn_id=later.id)))
    channel.call("tx.select")
    channel.publish("", near, b"0-9-1", delivery_mode=2)
    channel.call("tx.commit")
    equal(transaction(session).publish(sender, b"1.0").discharge(), "accepted")
    require(not first.channel.owner.inbox[1] and second.discharge not in second.session.outcomes, "a commit has ended without its queue")
    nodes[1].thaw()
    equal([first.outcome(), second.outcome()], [COMMITTED] * 2)
    equal(later.controller.outcome(later_discharge).kind, "accepted")
    equal((content(front, near), len(content(front, far))), ([b"0-9-1", b"1.0", b"later"], 4))


def lose_the_coordinator_at(t, point):
    """Returns the content of both sources and the target, after the coordinator's node has returned."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    coordinator, participant, front = group = cluster(t, options=[*OPTIONS, "--transactions-warn-after", "1s"], down_after=2, start=False,
                                                      one_replica="^classic-")
    coordinator.binary, coordinator.environment = t.suite.options.faulty_node, {"POSTHORN_FAULT": f"crash:{point}:1"}
    group.start()
    queues = declare(group, "classic-0-in", b"a", b"b"), declare(group, "classic-1-in", b"c"), declare(group, "classic-0-out")
    # The journal with the most acknowledgements coordinates.
    equal(move(amqp091_session(front), [queues[0], queues[0], queues[1]], [queues[2]]), UNKNOWN)
    equal(coordinator.process.wait(WITHIN), 86, "the exit code of a fault point")
    participant.restart()
    group.wait_formed()
    poll("the transaction is a problem", lambda: "transaction" in [each["code"] for each in participant.api("GET", "problems")], WITHIN, 0.1)
    in_doubt, = front.api("GET", "transactions")
    front.api("DELETE", f"transactions/%2F/{in_doubt['name']}", status=503)
    equal(open_channel(t, participant).get(queues[1]).name, "basic.get-empty")
    coordinator.binary, coordinator.environment = t.suite.posthornd, {}
    group.start()
    poll("the transaction is resolved", lambda: not front.api("GET", "transactions"), WITHIN, 0.1)
    return [content(front, queue) for queue in queues]


def test_a_transaction_in_doubt_aborts_if_it_was_not_decided(t):
    equal(lose_the_coordinator_at(t, "tx.deciding"), [[b"a", b"b"], [b"c"], []])


def test_a_transaction_in_doubt_commits_if_it_was_decided(t):
    equal(lose_the_coordinator_at(t, "tx.decided"), [[], [], [b"abc"]])


def test_a_backup_under_load_has_only_whole_transfers(t):
    group = cluster(t, options=OPTIONS, one_replica="^classic-")
    load, backups = loaded(t, group), []
    for number in range(t.rounds(5, short=2)):
        backups.append((load.outcomes.copy(), back_up(t, group[number % 3], f"backup-{number}")["path"]))
        load.await_all_kinds()
    load.stop()
    load.audit(group[0])
    group.stop()
    for number, (outcomes, path) in enumerate(backups):
        if number % 2 == 0:
            restored = node = alone_with(t, path, f"restored-{number}")
        else:  # A new cluster gives the queues new ids.
            restored = cluster(t, start=False, label=f"restored-{number}")
            found_with(t, path, restored)
            node = restored[0]
        load.audit(node, outcomes)
        restored.stop()


def test_a_promoted_standby_has_only_whole_transfers(t):
    """The standby stops hearing from one leader while the other groups go on."""
    group = cluster(t, options=OPTIONS, relayed=True)
    main, load = list(group), transfers(t, group, REPLICATED)
    wait_whole(group)
    far, = add_standbys(group)
    start_following(far)
    outcomes = load.start().outcomes.copy()
    wait_followed(far, far)
    group.relays.cut(leader_of(main, "quorum-1-a"), far)
    for _ in range(3):
        load.await_all_kinds()
    for each in main:
        each.freeze()
    for each in main:
        each.kill()
    load.stop()
    promote_when_alone(far)
    load.audit(far, outcomes)


def test_commits_are_atomic_through_an_upgrade(t, older):
    new, _, old = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, old)
    sources = [declare(group, queue, b"1", b"2", b"3") for queue in ("quorum-0-in", "classic-2-in")]
    target, full, probe = (declare(group, queue) for queue in ("quorum-2-out", "full-1-out", "classic-0-probe"))
    wait_whole(group)
    for node in (new, old):
        equal(move(amqp091_session(node), sources, [target]), COMMITTED, f"a commit through {node}")
        equal((move(amqp091_session(node), [], [probe, full]), content(node, probe)), (REFUSED, []), f"a refused commit through {node}")
    begun_before = amqp091_session(new)
    begun_before.publish(target, b"begun before")
    upgrade(t, group, old)
    wait_replicated(new, *sources, full, probe)
    wait_whole(group)
    equal((move(amqp091_session(new), [], [probe, full]), content(new, probe)), (REFUSED, []), "a refused commit after the upgrade")
    equal(move(begun_before, sources, [target]), COMMITTED)
    equal([content(old, queue) for queue in (*sources, target)], [[], [], [b"11", b"22", b"begun before", b"33"]])
