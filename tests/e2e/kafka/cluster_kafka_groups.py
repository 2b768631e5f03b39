"""Consumer groups while their coordinator moves between three nodes."""
from harness import equal, poll, require
from kafka_members import GROUP, PARTITIONS, TOPIC, consumers, first_offset_answer, require_unchanged, stable_pair
from kafka_raw import DEADLINE
from kafka_stage import COORDINATOR_UNAVAILABLE, three_nodes
from replicas import wait_whole


def with_coordinators(t, **arguments):
    s = three_nodes(t, **arguments)
    s.coordinator(GROUP)
    s.topic(TOPIC, PARTITIONS)
    return s


def test_a_new_coordinator_has_the_offsets_and_members_from_its_first_answer_on(t):
    """[kafka 12] [kafka 14] [kafka 26]"""
    s, errors = with_coordinators(t), set()
    pair = stable_pair(s)
    equal(sorted(s.connect(node).committed(GROUP, TOPIC).error for node in s.nodes), [0, 16, 16])
    equal([each.group_id for node in s.nodes for each in s.connect(node).call("ListGroups").groups], [GROUP])
    for offset in range(t.rounds(2)):
        require_unchanged(s, pair)
        leader = s.coordinator(GROUP)
        others = [s.connect(node) for node in s.nodes if node is not leader]
        equal(pair[0].commit(offset), 0)
        leader.kill()
        equal(first_offset_answer(others, errors), offset)
        require_unchanged(s, pair)
        leader.restart()
        wait_whole(s.cluster)
    t.note(f"errors during the failovers: {sorted(errors)}")


def test_a_cut_off_coordinator_gives_no_stale_answer(t):
    """[kafka 12] [kafka 26]"""
    s = with_coordinators(t, relayed=True)
    a, b = pair = stable_pair(s)
    equal(a.commit(1), 0)
    leader = s.coordinator(GROUP)
    others, stale = [node for node in s.nodes if node is not leader], b.client
    leader.freeze()
    s.cluster.relays.isolate(leader)
    require_unchanged(s, pair, others)
    equal(a.commit(2), 0)
    stale.send("OffsetFetch", 7, group_id=GROUP, topics=None)
    leader.thaw()
    b.client = stale
    errors = {stale.receive().error, b.heartbeat(), b.commit(9)}
    require(errors <= set(COORDINATOR_UNAVAILABLE), f"the former coordinator answers {errors}")
    poll("the node knows no coordinator", lambda: b.heartbeat() == 15, DEADLINE)
    s.cluster.relays.mend()
    equal(s.committed(GROUP, TOPIC), 2)


def test_real_consumers_keep_their_partitions_through_a_failover(t):
    """[kafka 14]"""
    s = with_coordinators(t)
    group = consumers(s)
    group.start("a")
    group.start("b", module="kafka")
    group.wait_shared_by("a", "b")
    group.consume_a_round()
    before = [group.changes_of(name) for name in "ab"]
    s.coordinator(GROUP).kill()
    group.consume_a_round()
    equal([group.changes_of(name) for name in "ab"], before)


def test_the_groups_of_a_standalone_node_are_replicated_when_it_founds_a_cluster(t):
    s = three_nodes(t, start=False)
    s.node.is_clustered = False
    s.node.start()
    s.topic(TOPIC)
    pair = stable_pair(s)
    equal(pair[0].commit(5), 0)
    s.node.terminate(DEADLINE)
    s.node.is_clustered = True
    s.cluster.start()
    poll("Raft groups adopt the node's mailboxes", lambda: s.api("GET", "cluster")["groups"], DEADLINE)
    wait_whole(s.cluster)
    s.node.kill()
    equal(s.committed(GROUP, TOPIC), 5)
    require_unchanged(s, pair)
