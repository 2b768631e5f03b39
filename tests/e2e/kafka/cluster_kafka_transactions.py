"""Transactions across Raft groups: faults, one address, backups, promotion, lost partitions and upgrades."""
import collections
import concurrent.futures
import itertools
import threading
import time

from cluster_backup import backup_command, wait_replicated
from cluster_harness import cluster
from cluster_kafka_faults import kill, pause
from cluster_kafka_gateway import SINGLE
from cluster_recover import recoveries, wait_in_step
from cluster_standby import add_standbys, numbers, promote, start_following, wait_followed
from harness import equal, poll, require, skip
from kafka_codec import errors_in
from kafka_raw import DEADLINE
from kafka_stage import current_python, stage, three_nodes
from kafka_storage import restored
from kafka_traffic import with_actors
from kafka_transactional import FENCED, partitions, producer, read_committed, settled, settled_offset
from kafka_transfers import ACCOUNTS, GROUP, OUTPUT, TRANSACTIONAL_ID, transfers
from older_release import upgrade
from replicas import lead_from, wait_whole

ALL = range(3)


def restart(_, victim):
    equal(victim.terminate(DEADLINE)[0], 0, "the exit code")
    yield


def outcome(s, topic):
    """Requires that all partitions have the same values, and that the offset of the group "g" is their count."""
    logs = [settled(s, topic, each) for each in ALL]
    equal((logs, settled_offset(s, "g", topic)), ([logs[0]] * len(ALL), len(logs[0])), "the partitions and the offset")
    return logs[0]


def write_number(p, topic, number):
    return p.write(topic, [b"%d" % number], *ALL).write_offset("g", topic, number + 1)


def test_each_transfer_is_booked_once_through_kills_pauses_and_restarts(t):
    """[kafka 28] The long form is --rounds 100. Each fault lasts until another node has taken over the victim's role."""
    group = cluster(t, 3, ["--password-hash", "sha256"], down_after=2, start=False, listeners=["kafka"])
    s, rounds, done = with_actors(t, group), t.rounds(3), collections.Counter()
    group.start()
    load = transfers(s, current_python())
    roles = [(s.coordinator, TRANSACTIONAL_ID)] * 3 + [(s.coordinator, GROUP)] + [(s.leader, OUTPUT, each) for each in range(ACCOUNTS)]
    for number, fault in zip(range(rounds), itertools.cycle((kill, pause, restart, kill))):
        began, (find, *role) = time.monotonic(), t.random.choice(roles)
        zombie = load.make_zombie() if number % 13 == 0 else None
        victim = find(*role)
        others = [each for each in group if each is not victim]
        time.sleep(t.random.uniform(0, 0.04))  # The fault can then hit any step of a transaction.
        for _ in fault(group, victim):
            find(*role, among=others)
        require(all(each.is_running() for each in (group if fault is pause else others)), "a node has ended by itself")
        group.start()
        wait_whole(group)
        if zombie:
            zombie.finish("fenced")
        load.go_on()
        done[fault.__name__] += 1
        if rounds > 3:
            print(f"      {number + 1}: {fault.__name__} of {victim}, {time.monotonic() - began:.1f} s", flush=True)
    t.note(f"{dict(done)}: {load.audit()} transfers, {len(load.loops) - 1} zombies")


def test_one_address_serves_all_transactions(t):
    s = three_nodes(t, *SINGLE)
    topic, names = s.topic(partitions=3), [f"tx{each}" for each in range(8)]
    for number, name in enumerate(names):
        write_number(producer(s, name).write(topic, [b"aborted"], *ALL).abort(), topic, number).commit()
    p = write_number(producer(s, names[0]), topic, len(names))
    for node in s.nodes:
        def gathered(api, at=s.connect(node), **fields):
            return poll(f"{api} succeeds", lambda: not errors_in(response := at.call(api, **fields)) and response, DEADLINE)
        for found in (gathered("ListTransactions"), gathered("DescribeTransactions", transactional_ids=names)):
            equal(sorted(each.transactional_id for each in found.transactions), names)
        equal([len(each.producers) for each in gathered("DescribeProducers", topics=partitions(topic, *ALL)).topics[0].partitions], [len(names)] * 3)
        equal(read_committed(stage(t, [node]), topic), numbers(len(names)))
    gathered("WriteTxnMarkers", markers=[{**p.identity, "topics": partitions(topic)}])
    equal(outcome(s, topic), numbers(len(names)))


def test_backups_under_load_have_whole_transactions(t):
    """[kafka 30]"""
    s, confirmed, is_over = three_nodes(t), [], threading.Event()
    topic, p, backups = s.topic(partitions=3), producer(s), {}
    wait_whole(s.cluster)

    def keep_committing():
        while not is_over.is_set():
            equal(write_number(p, topic, len(confirmed)).end(True), 0)
            confirmed.append(True)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(keep_committing)
        try:
            for name in map(str, range(t.rounds(2))):
                poll("a transaction commits", lambda: load.done() or len(confirmed) > max(backups.values(), default=0), DEADLINE)
                backups[name] = len(confirmed)
                made = t.posthorn(*backup_command(s.node, f"{t.directory}/backup{name}"))
                equal(made.returncode, 0, made.stderr)
        finally:
            is_over.set()
        load.result()
    equal(outcome(s, topic), numbers(len(confirmed)))
    s.cluster.stop()
    for name, count in backups.items():
        copy = restored(t, f"{t.directory}/backup{name}", f"copy{name}")
        kept = outcome(copy, topic)
        equal(kept, numbers(max(count, len(kept))))
        copy.node.stop()


def promote_with_a_lagging_group(t, fault=None):
    """The standby hears nothing from one partition's leader after the first transaction. Returns its stage and the topic."""
    s = three_nodes(t, "--cluster-spread", "false", relayed=True, down_after=2, start=False)
    main = s.nodes = list(s.nodes)
    for each in main if fault else ():
        each.binary, each.environment = t.suite.options.faulty_node, {"POSTHORN_FAULT": fault}
    s.cluster.start()
    topic, p = s.topic(partitions=3), producer(s)
    for partition, node in enumerate(main):
        lead_from(s.cluster, f"{topic}-{partition}", node)
    far, = add_standbys(s.cluster)
    start_following(far)
    write_number(p, topic, 0).commit()
    wait_followed(far, far)
    coordinator = s.coordinator(p.name)
    s.cluster.relays.cut(unheard := next(each for each in main if each is not coordinator), far)
    for number in range(1, 10):
        write_number(p, topic, number).commit()
    far.wait_down(unheard)  # Meanwhile, the standby receives the changes of the other leaders.
    for each in main:
        each.freeze()
    for each in main:
        each.kill()
    for each in main:
        far.wait_down(each)
    promote(far)
    return stage(t, [far]), topic


def test_a_promotion_keeps_transactions_whole_when_one_group_lags(t):
    """[kafka 30]"""
    promoted, topic = promote_with_a_lagging_group(t)
    count = max(1, len(outcome(promoted, topic)))
    write_number(producer(promoted), topic, count).commit()
    equal(outcome(promoted, topic), numbers(count + 1))


def test_a_promotion_without_the_order_between_groups_splits_transactions(t):
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    promoted, topic = promote_with_a_lagging_group(t, "standby_ignores_after")
    counts = [len(settled(promoted, topic, each)) for each in ALL]
    require(len(set(counts)) > 1, f"the defect has no effect: the partitions have {counts} records")


def test_a_transaction_aborts_when_a_partition_has_lost_its_records(t):
    s = three_nodes(t, down_after=2)
    kept, p = s.topic(), producer(s)
    wait_whole(s.cluster)
    single = s.topic(factor=1)
    p.write(kept, [b"half"]).write(single, [b"other half"])
    lost = s.leader(single)
    lost.kill()
    s.cluster.wait_formed()
    forgotten = s.running()[0].posthorn("cluster", "forget", lost.name, "--force")
    equal(forgotten.returncode, 0, forgotten.stderr)
    equal([p.end(True), settled(s, kept), settled(s, single)], [FENCED, [], []])


def test_a_recovered_coordinator_learns_its_lost_decision_from_the_partitions(t):
    settings = {"POSTHORN_CLUSTER_GROUPS_PER_NODE": "1", "POSTHORN_CLUSTER_SPREAD": "false"}
    s, indexes = stage(t, cluster(t, 5, ["--password-hash", "sha256"], settings, down_after=2, listeners=["kafka"])), range(5)
    topic, p = s.topic(partitions=len(indexes)), producer(s)
    wait_replicated(s.cluster)
    p.write(topic, [b"first"], *indexes).write_offset("g", topic, 1)
    named = poll("the transaction is listed", lambda: s.api("GET", "transactions"), DEADLINE)[0]["coordinator"]
    members = [one["node"] for each in s.api("GET", "cluster")["groups"] if named == f"Raft group {each['id']}" for one in each["replicas"]]
    survivor = s.coordinator(p.name)
    wait_in_step(survivor)
    survivor.terminate(DEADLINE)
    p.commit()
    for each in s.running():
        if each.name in members:
            each.kill()
    survivor.start(DEADLINE)

    def recover():
        standing = [each for each in recoveries(survivor)["standing"] if len(each["survivors"]) == 1]
        for name, node in {(each["topic"], *each["survivors"]) for each in standing}:
            survivor.posthorn("cluster", "recover", name, "--from", node)
        return (now := recoveries(survivor))["recovered"] and not now["standing"]
    poll("all groups have leaders", recover, DEADLINE, 0.5)
    equal(p.add(topic), FENCED)
    producer(s).write(topic, [b"second"], *indexes).commit()
    equal(([settled(s, topic, each) for each in indexes], settled_offset(s, "g", topic)), ([[b"first", b"second"]] * len(indexes), 1))


def test_transactions_through_an_upgrade(t, older):
    s = three_nodes(t, *SINGLE, down_after=2, start=False)
    old = s.nodes[2]
    older.start_mixed(s.cluster, old)
    topic = s.topic(partitions=3)
    s.commit("g", topic, 1)
    for partition, node in enumerate(s.nodes):
        lead_from(s.cluster, f"{topic}-{partition}", node)
        s.produce(topic, numbers(1), partition)

    def init_errors():
        return {s.connect(node).call("InitProducerId", transactional_id="probe", transaction_timeout_ms=1000).error for node in s.nodes}
    poll("both versions reach the coordinator", lambda: init_errors() == {0}, DEADLINE, 0.5)
    producer(s).write(topic, [b"aborted beside the older node"], *ALL).abort()
    for node in (s.node, old):
        equal(outcome(stage(t, [node]), topic), numbers(1), f"what {node} forwards")
    upgrade(t, s.cluster, old)
    poll("all nodes reach the coordinator", lambda: init_errors() == {0}, DEADLINE, 0.5)
    write_number(producer(s).write(topic, [b"aborted"], *ALL).abort(), topic, 1).commit()
    equal(outcome(s, topic), numbers(2))
