"""The coordinator of transactions on one node: fencing, offsets, errors, permissions and restarts."""
from cluster_harness import write_secret
from harness import equal, poll
from kafka_batches import TRANSACTIONAL, build_batch
from kafka_codec import errors_in
from kafka_gateway import metric
from kafka_log import crash
from kafka_login import PASSWORD, add_user, permit
from kafka_members import GROUP, TOPIC, stable_pair
from kafka_raw import DEADLINE, one_partition, only_partition
from kafka_stage import one_node
from kafka_storage import LARGE, restored
from kafka_transactional import (CONCURRENT, FENCED, INVALID_STATE, OLD_EPOCH, TIMEOUT_MAX, UNAUTHORIZED, UNKNOWN_PRODUCER, UNKNOWN_TOPIC, UNSTABLE,
                                 fetch_stable_offset, first_error, partitions, producer, read_committed, settled, settled_offset)
from markers import marker_set


def test_a_new_producer_aborts_and_fences_the_old_one(t):
    s = one_node(t)
    topic = s.topic(partitions=2)
    old = producer(s).write(topic, [b"old"]).write_offset("g", topic, 1)
    new = producer(s)
    equal(new.identity["producer_id"], old.identity["producer_id"])
    equal((s.fetch(topic, 0).last_stable_offset, errors_in(fetch_stable_offset(s, "g", topic))), (2, []), "InitProducerId waits for the markers")
    equal([old.produce(topic, [b"late"]), old.send_offset("g", topic, 2), old.produce(topic, [b"late"], 1)], [OLD_EPOCH, OLD_EPOCH, INVALID_STATE])
    new.write(topic, [b"new"], 0, 1)
    for version, code in ((1, OLD_EPOCH), (2, FENCED)):
        equal([old.add(topic, version=version), old.call("AddOffsetsToTxn", version, group_id="g").error, old.end(True, version=version),
               old.end(False, version=version), old.call("InitProducerId", version + 2, transaction_timeout_ms=1000).error], [code] * 5)
    equal(old.produce(topic, [b"late"], 1), OLD_EPOCH)
    new.commit()
    equal([settled(s, topic, 0), settled(s, topic, 1), settled_offset(s, "g", topic)], [[b"new"], [b"new"], -1])


def test_repeated_requests_take_effect_once(t):
    s = one_node(t)
    topic, p = s.topic(), producer(s)
    for _ in range(2):
        p.sequences.clear()
        p.write(topic, [b"once"])
    p.commit()
    crash(s.node)
    equal([p.end(True), p.end(False), p.produce(topic, [b"late"])], [0, INVALID_STATE, INVALID_STATE])
    p.write(topic, [b"aborted"]).abort()
    equal([p.end(False), p.end(True), settled(s, topic), s.offset(topic)], [0, INVALID_STATE, [b"once"], 4])
    equal([p.call("InitProducerId", transaction_timeout_ms=1000).producer_epoch for _ in range(2)], [p.identity["producer_epoch"] + 1] * 2)


def test_requests_on_an_abandoned_connection_do_not_reach_the_next_transaction(t):
    s = one_node(t)
    topic, p = s.topic(), producer(s)
    p.write(topic, [b"first"]).write_offset("g", topic, 1).commit()
    abandoned, p.connections = p.connections, {}
    p.write(topic, [b"half"]).write_offset("g", topic, 2)
    equal(abandoned[p.name].call("EndTxn", **p.sender, committed=True).error, CONCURRENT)
    equal(errors_in(abandoned["g"].call("TxnOffsetCommit", **p.sender, group_id="g", topics=one_partition(topic, 0, offset=1))), [UNKNOWN_TOPIC])
    equal((p.describe().state, read_committed(s, topic)), ("Ongoing", [b"first"]))
    p.connections = {}
    p.commit()
    equal((settled(s, topic), settled_offset(s, "g", topic)), ([b"first", b"half"], 2))


def test_a_timeout_aborts_the_transaction_also_after_a_restart(t):
    s = one_node(t)
    topic = s.topic()

    def write_in_time():
        hurried = producer(s, timeout=1000)
        return not hurried.add(topic) and not hurried.produce(topic, [b"slow"]) and hurried
    p = poll("a record is written before the timeout", write_in_time, DEADLINE)
    crash(s.node)
    s.produce(topic, [b"plain"])
    equal([settled(s, topic), p.end(True), p.produce(topic, [b"late"]), p.init()], [[b"plain"], FENCED, OLD_EPOCH, 0])
    p.write(topic, [b"again"]).commit()
    equal(settled(s, topic), [b"plain", b"again"])


def test_offsets_take_effect_with_the_commit(t):
    s = one_node(t)
    topic, p, client = s.topic(), producer(s), s.connect()
    s.commit("g", topic, 1)
    equal(p.send_offset("g", topic, 9), INVALID_STATE)
    for end, expected in ((p.abort, 1), (p.commit, 5)):
        p.write_offset("g", topic, 5)
        equal((s.committed("g", topic), errors_in(fetch_stable_offset(s, "g", topic))), (1, [UNSTABLE]))
        equal(errors_in(client.call("OffsetFetch", groups=[{"group_id": "g"}], require_stable=True)), [UNSTABLE])
        equal(errors_in([client.call("DeleteGroups", groups=["g"]), client.call("OffsetDelete", group_id="g", topics=partitions(topic))]), [68, 86])
        end()
        equal(settled_offset(s, "g", topic), expected)
    p.write_offset("g", topic, 6)
    s.commit("g", topic, 7)
    p.commit()
    equal(settled_offset(s, "g", topic), 7, "the later request wins")


def test_offsets_of_a_former_member_are_refused(t):
    s = one_node(t)
    s.topic(TOPIC)
    member, _ = stable_pair(s, "static")
    p = producer(s).write_offset(GROUP, TOPIC, 1)
    current = {"member_id": member.id, "generation_id": member.generation}
    changes = ({}, {"generation_id": member.generation - 1}, {"member_id": "gone"}, {"member_id": "gone", "group_instance_id": "static"})
    equal([p.send_offset(GROUP, TOPIC, offset, **current | each) for offset, each in enumerate(changes, 2)], [0, 22, 25, 82])
    p.commit()
    equal(settled_offset(s, GROUP, TOPIC), 2)


def test_invalid_requests_leave_nothing(t):
    s = one_node(t)
    topic, p, client = s.topic(), producer(s), s.connect()
    equal([p.init(timeout) for timeout in (0, TIMEOUT_MAX + 1)], [50, 50])
    equal([client.call("InitProducerId", transactional_id=name, transaction_timeout_ms=1000).error for name in ("", "x" * 1025)], [42, 42])
    equal([p.add(topic, producer_id=1), p.add(topic, transactional_id="unknown"), p.end(True, transactional_id="unknown")], [UNKNOWN_PRODUCER] * 3)
    equal(errors_in(p.call("AddPartitionsToTxn", topics=partitions(topic, 0, 1))), [55, UNKNOWN_TOPIC])
    equal([p.produce(topic, [b"x"]), p.end(True), p.end(False), p.add(topic)], [INVALID_STATE, INVALID_STATE, 0, 0])
    numbered = {"base_sequence": 0, **p.identity}
    equal([client.produce(topic, build_batch([b"x"], flags=TRANSACTIONAL, **numbered)).error,
           client.produce(topic, build_batch([b"x"], flags=TRANSACTIONAL), transactional_id=p.name).error,
           client.produce(topic, build_batch([b"x"], **numbered)).error], [87, 87, INVALID_STATE])
    equal(s.offset(topic), 0)


def test_a_partition_limits_its_open_transactions(t):
    s = one_node(t)
    topic, first, client = s.topic(), producer(s), s.connect()
    first.write(topic, [b"first"])
    for name in map(str, range(999)):
        def opens(name=name):
            given = client.call("InitProducerId", transactional_id=name, transaction_timeout_ms=TIMEOUT_MAX)
            return not errors_in(client.call("AddPartitionsToTxn", transactional_id=name, producer_id=given.producer_id,
                                             producer_epoch=given.producer_epoch, topics=partitions(topic)))
        poll(f"transaction {name} is open", opens, DEADLINE)
    last = producer(s, "last")
    equal([last.add(topic), last.end(False)], [44, 0])
    first.commit()
    producer(s, "last").write(topic, [b"last"]).commit()
    equal(settled(s, topic), [b"first", b"last"], "open transactions without records hold no reader back")


def test_a_transaction_outlives_one_of_its_topics(t):
    s = one_node(t)
    kept, replaced = s.topic(), s.topic()
    p = producer(s).write(kept, [b"kept"]).write(replaced, [b"gone"]).write_offset("g", replaced, 1)
    equal(s.connect().delete_topic(replaced).error, 0)
    s.topic(replaced)
    equal(p.produce(replaced, [b"stray"]), INVALID_STATE)
    p.commit()
    equal([settled(s, kept), s.offset(replaced), settled_offset(s, "g", replaced)], [[b"kept"], 0, -1])


def test_transactions_and_producers_are_listed(t):
    s = one_node(t)
    topic, client = s.topic(partitions=2), s.connect()
    producer(s, "idle")
    done, ongoing = producer(s, "done").write(topic, [b"a"]).commit(), producer(s, "open").write(topic, [b"b", b"c"], 0, 1)

    def listed(**filters):
        return {each.transactional_id: each.state for each in client.call("ListTransactions", **filters).transactions}
    equal(listed(), {"idle": "Empty", "done": "CompleteCommit", "open": "Ongoing"})
    equal([*listed(states=["Ongoing"]), *listed(producer_ids=[done.identity["producer_id"]]), *listed(duration_ms=TIMEOUT_MAX)], ["open", "done"])
    equal(client.call("ListTransactions", states=["Sleeping"]).unknown_states, ["Sleeping"])
    shown, missing = client.call("DescribeTransactions", transactional_ids=["open", "missing"]).transactions
    equal((shown.timeout_ms, list(map(vars, shown.topics)), missing.error), (TIMEOUT_MAX, partitions(topic, 0, 1), 105))
    producers = only_partition(client.call("DescribeProducers", topics=partitions(topic))).producers
    equal({each.producer_id: (each.last_sequence, each.transaction_start_offset) for each in producers},
          {done.identity["producer_id"]: (0, -1), ongoing.identity["producer_id"]: (1, 2)})


def test_an_operator_aborts_a_transaction_that_holds_readers_back(t):
    s = one_node(t, environment={"POSTHORN_TRANSACTIONS_WARN_AFTER": "1s"})
    topic, client = s.topic(partitions=2), s.connect()
    first, second = (producer(s, name).write(topic, [b"x"], 0, 1) for name in ("first", "second"))

    def problems():
        return [each for each in s.api("GET", "problems") if each["code"] == "transaction"]
    poll("the problem is listed", problems, DEADLINE, 0.1)
    poll("the metric shows the age", lambda: 1 <= metric(s.node, "kafka_oldest_transaction_seconds") < 3600, DEADLINE)
    s.api("DELETE", "transactions/%2F/first", status=204)
    marker = {**second.identity, "topics": partitions(topic)}
    for change, code in (({"committed": True}, 42), ({"topics": partitions(topic, 2)}, UNKNOWN_TOPIC), ({"topics": partitions("amq.groups")}, UNKNOWN_TOPIC),
                         ({"topics": partitions(s.topic())}, INVALID_STATE), ({"topics": []}, 0), ({"producer_epoch": 7}, OLD_EPOCH), ({}, 0)):
        equal((second.describe().state, first_error(client.call("WriteTxnMarkers", markers=[marker | change]))), ("Ongoing", code), str(change))
    equal([settled(s, topic, 0), settled(s, topic, 1), first.end(True), second.end(True)], [[], [], FENCED, FENCED])
    poll("the problem ends", lambda: not problems() and metric(s.node, "kafka_oldest_transaction_seconds") == 0, DEADLINE, 0.1)


def test_a_producer_id_works_only_with_its_own_transactional_id(t):
    s = one_node(t)
    topic, p, other = s.topic(), producer(s), producer(s, "other")
    p.write(topic, [b"own"]).write_offset("g", topic, 1)
    other.identity, other.sequences = p.identity, p.sequences
    equal([other.produce(topic, [b"foreign"]), other.send_offset("g", topic, 9)], [UNKNOWN_PRODUCER] * 2)
    p.commit()
    equal(s.connect().produce(topic, build_batch([b"plain"], base_sequence=1, **p.identity)).error, INVALID_STATE)
    equal((settled(s, topic), settled_offset(s, "g", topic)), ([b"own"], 1))


def test_each_request_needs_its_permissions(t):
    s = one_node(t)
    add_user(s)
    topic, p, anna = s.topic("t"), producer(s), s.connect()
    p.write(topic, [b"x"]).write_offset("g", topic, 1)
    equal(anna.login("anna", PASSWORD).error, 0)
    batch = build_batch([b"x"], flags=TRANSACTIONAL, base_sequence=0, **p.identity)

    def errors():
        return list(map(first_error, (
            anna.call("FindCoordinator", 3, key=p.name, key_type=1), anna.call("AddPartitionsToTxn", **p.sender, topics=partitions(topic)),
            anna.produce(topic, batch, transactional_id=p.name), anna.call("AddOffsetsToTxn", **p.sender, group_id="g"),
            anna.call("TxnOffsetCommit", **p.sender, group_id="g", topics=one_partition(topic, 0, offset=1)),
            anna.call("DescribeTransactions", transactional_ids=[p.name]), anna.call("DescribeProducers", topics=partitions(topic)))))
    for write, read, expected in (("^(t|transaction:tx)$", "^(t|group:g)$", [0] * 7), ("^transaction:tx$", "", [0, 29, 29, 30, 30, 0, 29]),
                                  ("^transaction:tx$", "^group:g$", [0, 29, 29, 0, 29, 0, 29]), ("^t$", "^(t|group:g)$", [UNAUTHORIZED] * 6 + [0])):
        permit(s, "", write, read)
        equal(errors(), expected, f"write {write}, read {read}")
    equal(errors_in([anna.call("InitProducerId", transactional_id=p.name, transaction_timeout_ms=1000), anna.call("EndTxn", **p.sender),
                     anna.call("WriteTxnMarkers", markers=[{**p.identity, "topics": partitions(topic)}])]), [UNAUTHORIZED, UNAUTHORIZED, 31])
    equal(anna.call("ListTransactions").transactions, [])
    p.commit()
    equal(settled(s, topic), [b"x"])


def test_an_open_transaction_survives_a_kill_of_an_encrypted_node(t):
    s, mark = one_node(t, "--store-key-file", write_secret(t.directory)), marker_set(t)
    topic, group, p = s.topic(), mark("group"), producer(s, mark("id"))
    p.write(topic, [b"aborted"]).abort().write(topic, [b"before"]).write_offset(group, topic, 2)
    s.node.kill()
    equal(set(mark.find(s.node.data_dir)), set(), "what is stored in the clear")
    s.node.start()
    equal((read_committed(s, topic), errors_in(fetch_stable_offset(s, group, topic))), ([], [UNSTABLE]))
    equal([p.produce(topic, [b"after"]), p.end(True)], [0, 0])
    crash(s.node)
    equal((settled(s, topic), settled_offset(s, group, topic)), ([b"before", b"after"], 2))
    s.node.terminate(DEADLINE)
    equal(t.posthorn("verify", s.node.data_dir).returncode, 0, "the exit code of verify")


def test_a_restore_aborts_what_was_open_in_the_backup(t):
    """[kafka 30]"""
    s = one_node(t)
    topic, p, backup = s.topic(partitions=2), producer(s), f"{t.directory}/backup"
    s.produce(s.topic(), [bytes(LARGE)])  # `restored` expects a segment, and small writes are only in the store's log.
    p.write(topic, [b"whole"], 0, 1).write_offset("g", topic, 1).commit().write(topic, [b"half"]).write_offset("g", topic, 2)
    equal(t.posthorn("backup", s.node.data_dir, backup).returncode, 0, "the exit code of backup")
    p.write(topic, [b"other half"], 1)
    s.node.kill()
    p.s = copy = restored(t, backup, "copy")
    equal(p.end(True), FENCED)
    equal([settled(copy, topic, 0), settled(copy, topic, 1), settled_offset(copy, "g", topic)], [[b"whole"], [b"whole"], 1])
    producer(copy).write(topic, [b"later"]).commit()
    equal(settled(copy, topic), [b"whole", b"later"])
