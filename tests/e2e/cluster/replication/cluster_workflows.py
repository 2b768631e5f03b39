"""Workflows and later replies on three nodes, with the service of tests/ledger_node/bookings.cpp: docs/services/workflows.md."""
import collections
import json
import signal

from amqp_raw import closed, gone
from cluster_shards import NO_SPREAD, SPREAD_SOON, ask, service_nodes, steadily, wait_for
from cluster_turns import confirming
from harness import equal, poll, require
from replicas import WITHIN, wait_whole
from turn_ledger import declare_turns, ledger_node, tell


def booking_nodes(t, shards, options=NO_SPREAD, older=None):
    group = service_nodes(t, options=options, LEDGER_BOOKINGS=str(shards), LEDGER_RELEASE="1")
    if older:
        older.found(group, older.ledger_node())
    else:
        group.start()
    return group


def start_runs(node, numbers):
    """Repeats the starts until all are confirmed. That starts no run twice."""
    def attempt():
        try:
            with node.connect() as connection:
                channel = connection.channel()
                channel.call("confirm.select")
                for number in numbers:
                    tell(channel, f"booking/{number}", "Add", {"number": number}, reply_to="answers", correlation_id=str(number))
                channel.confirm(timeout=WITHIN)
            return True
        except (AssertionError, closed, gone, OSError):
            return False
    poll("the starts are confirmed", attempt, 2 * WITHIN)


def read_all(node, queue):
    with node.connect() as connection:
        channel = connection.channel()
        count, _ = channel.count(queue)
        channel.consume(queue, no_ack=True)
        return channel.deliveries(count, WITHIN)


def broken_promises(count, effects, answers):
    """`effects` are (run, what), and `answers` (run, type). Maps each broken promise to the first runs that broke it."""
    done, told, found = collections.defaultdict(list), collections.defaultdict(set), collections.defaultdict(list)
    for run, what in effects:
        done[run].append(what)
    for run, kind in answers:
        told[run].add(kind)
    for run in range(count):
        fails = run % 3 == 0
        last = "release" if fails else "ticket"
        if done[run] not in (["hold", last], ["hold", "mail", last]):
            found["each step and compensation runs once"].append((run, done[run]))
        if told[run] != {"posthorn.error" if fails else "Add"}:
            found["each caller gets its answer"].append((run, told[run]))
    return {promise: runs[:10] for promise, runs in found.items()}


def test_the_audit_of_runs_can_fail(_):
    effects, answers = [(0, "hold"), (0, "release"), (1, "hold"), (1, "mail"), (1, "ticket")], [(0, "posthorn.error"), (1, "Add")]
    equal(broken_promises(2, effects, answers), {})
    for wrong in (effects[1:], effects + [(0, "release")], effects + [(1, "release")]):
        equal(list(broken_promises(2, wrong, answers)), ["each step and compensation runs once"])
    for wrong in (answers[1:], answers + [(0, "Add")]):
        equal(list(broken_promises(2, effects, wrong)), ["each caller gets its answer"])


def test_each_run_ends_once_through_kills_and_a_rollout(t, older=None):
    """Each round starts 100 runs and kills a node. `--rounds 100` is the long form. With `older`, the rollout also upgrades Posthorn."""
    group, rounds = booking_nodes(t, 6, SPREAD_SOON, older), max(t.rounds(6), 6)
    count, rollout = 100 * rounds, rounds // 2 - 1
    declare_turns(group[0])
    with group[0].connect() as connection:
        connection.channel().queue("answers", durable=True, arguments={"x-queue-type": "quorum"})
    for at in range(rounds):
        start_runs(t.random.choice(list(group)), range(100 * at, 100 * at + 100))
        victim = t.random.choice(list(group))
        if rollout <= at < rollout + 3:
            victim = group[at - rollout]
            victim.binary = ledger_node(t)
            victim.environment = {**victim.environment, "LEDGER_RELEASE": "2"}
        victim.kill()
        victim.start(WITHIN)

    def runs_in(state):
        return len(steadily(lambda: group[0].api("GET", f"actors/search?kind=booking&index=state&value={state}&count=10000")))
    failed = len(range(0, count, 3))
    wait_for("all runs have ended", lambda: (runs_in("completed"), runs_in("failed")), lambda now: now == (count - failed, failed))
    wait_whole(group)
    effects, answers = [], []

    def audit():
        effects.extend((line["run"], line["what"]) for line in (json.loads(each.body) for each in read_all(group[0], "turns")))
        answers.extend((int(each.properties["correlation_id"]), each.properties["type"]) for each in read_all(group[0], "answers"))
        return broken_promises(count, effects, answers)
    wait_for("the last effects have arrived", audit, lambda broken: not broken)
    mails = sum(what == "mail" for _, what in effects)
    t.note(f"{count} runs through {rounds} kills; {mails} ran the changed code; {len(answers)} answers")
    require(0 < mails < count, f"{mails} runs had the changed code")
    equal([each for node in group for each in node.api("GET", "problems") if each["code"] == "workflow_stopped"], [])


def test_a_later_reply_reaches_each_kind_of_caller_in_json(t):
    group = booking_nodes(t, 1)
    for at, node in enumerate(group):
        for defers in (0, 1):
            later, name = {"number": defers, "milliseconds": 20}, f"waiter/{at}-{defers}"
            ask(node, name)
            equal(node.api("POST", "actors/ask", {"name": name, "type": "Later", "body": later})["body"]["count"], 7)
            with node.connect() as connection:
                channel = connection.channel()
                for back in (channel.queue(exclusive=True).queue, "amq.rabbitmq.reply-to"):
                    channel.consume(back, no_ack=True)
                    tell(channel, name, "Later", later, reply_to=back, correlation_id="q")
                    reply = channel.wait("basic.deliver", timeout=WITHIN)
                    equal((reply.properties["correlation_id"], json.loads(reply.body)["count"]), ("q", 7))
            gave_up = node.api("POST", "actors/ask", {"name": name, "type": "Later", "body": {**later, "milliseconds": 300}, "timeout_ms": 1})
            equal(gave_up["answered"], False)
            wait_for("the turn that replies to nobody takes effect", lambda node=node, name=name: ask(node, name), lambda now: now == 4)
    equal([each for node in group for each in node.api("GET", "problems")], [])


def test_sigterm_hands_over_during_a_call_and_asks_it_to_stop(t):
    group = booking_nodes(t, 1)
    for ignores_stop in (0, 1):
        wait_whole(group)
        begun = {each: each.log().count("the slow call has begun") for each in group}
        channel = confirming(t, group[0])
        tell(channel, "waiter/slow", "Add", {"number": ignores_stop})
        channel.confirm(timeout=WITHIN)
        leader = poll("the call runs", lambda begun=begun: next(
            (each for each in group if each.log().count("the slow call has begun") > begun[each]), None), WITHIN)
        leader.process.send_signal(signal.SIGTERM)
        other = next(each for each in group if each is not leader)
        poll("another node leads", lambda other=other, leader=leader: other.api("GET", "actors/shards")[0]["leader"] not in (None, leader.name), WITHIN)
        equal(ask(other, "waiter/other"), 0)
        if ignores_stop:
            require(leader.process.poll() is None, "the node has ended while its call still ran")
            leader.kill()
        else:
            equal(leader.process.wait(WITHIN), 0)
            leader.start(WITHIN)
