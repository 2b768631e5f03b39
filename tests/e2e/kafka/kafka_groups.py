"""Consumer groups on one node, with raw requests."""
from harness import equal, poll, require
from injection import injector, not_yet_healthy
from kafka_codec import errors_in
from kafka_login import PASSWORD, add_user, permit
from kafka_members import (GROUP, SUBSCRIPTION, TOPIC, first_offset_answer, kill_coordinators, member, rebalance_count, require_unchanged,
                           stable_pair)
from kafka_raw import DEADLINE, one_partition, only_partition
from kafka_stage import one_node


def with_topic(t):
    s = one_node(t)
    s.topic(TOPIC, 2)
    return s, s.at_coordinator(GROUP)


def listed(client, **fields):
    return sorted(each.group_id for each in client.call("ListGroups", **fields).groups)


def delete_offsets(client, topic, group=GROUP):
    return errors_in(client.call("OffsetDelete", group_id=group, topics=[{"name": topic, "partitions": [0]}]))


def test_a_group_forms_and_dissolves_in_every_version(t):
    s, admin = with_topic(t)
    for version in range(10):
        a, b = stable_pair(s, newest=version)
        (found,) = admin.call("DescribeGroups", min(version, 5), groups=[GROUP, GROUP]).groups
        equal((found.state, found.protocol_type, found.protocol_name), ("Stable", "consumer", "range"))
        equal({(each.member_id, each.client_id, each.client_host, each.metadata, each.assignment) for each in found.members},
              {(each.id, "test", "/127.0.0.1", SUBSCRIPTION, given) for each, given in ((a, b"a"), (b, b"b"))})
        equal(listed(admin, version=min(version, 4)), [GROUP])
        equal([listed(admin, states=[state]) for state in ("STABLE", "Empty")], [[GROUP], []])
        for leaver, errors, deletion in ((a, [], [68]), (b, [], []), (b, [25], [69])):
            equal(errors_in(admin.call("LeaveGroup", min(version, 5), group_id=GROUP, member_id=leaver.id,
                                       members=[{"member_id": leaver.id}])), errors)
            equal(errors_in(admin.call("DeleteGroups", min(version, 2), groups=[GROUP])), deletion)
        equal([(each.error, each.state) for each in admin.call("DescribeGroups", groups=[GROUP]).groups], [(0, "Dead")])
    equal(rebalance_count(s.node), 20)


def test_offsets_are_kept_in_every_version_and_go_with_their_topic(t):
    s, client = with_topic(t)

    def fetch(version, topics):
        asked = {"group_id": GROUP, "topics": topics}
        response = client.call("OffsetFetch", version, **asked, groups=[{"group_id": "other", "topics": None}, asked])
        equal(errors_in(response), [])
        return [each for topic in (response.groups[1] if version == 8 else response).topics for each in topic.partitions]
    for version in range(1, 9):
        topics = one_partition(TOPIC, 1, offset=version, leader_epoch=7, metadata="note")
        equal(errors_in(client.call("OffsetCommit", version, group_id=GROUP, topics=topics)), [])
        equal([(each.index, each.offset, each.metadata) for each in fetch(version, [{"name": TOPIC, "partitions": [1, 0, 1]}])],
              [(1, version, "note"), (0, -1, "")])
        equal([each.offset for each in fetch(max(version, 2), None)], [version])
    equal(fetch(8, None)[0].leader_epoch, 7)
    equal(client.delete_topic(TOPIC).error, 0)
    s.topic(TOPIC, 2)
    equal(fetch(8, None), [])


def test_stale_commits_fail(t):
    """[kafka 13] [kafka 26]"""
    s, outsider = with_topic(t)
    a, b = stable_pair(s)
    equal([a.commit(1), a.commit(9, generation_id=a.generation - 1), outsider.commit(GROUP, TOPIC, 9).error], [0, 22, 25])
    a.send_join()
    b.wait_rebalance()
    equal([b.commit(2), b.sync().error], [0, 27], "while members join")
    equal(errors_in(outsider.call("LeaveGroup", group_id=GROUP, members=[{"member_id": b.id}])), [])
    a.joined()
    equal([a.commit(9), b.commit(9), b.commit(9, generation_id=a.generation), b.heartbeat()], [27, 25, 25, 25], "before the assignment")
    equal(s.committed(GROUP, TOPIC), 2)
    equal([a.sync().error, a.commit(3)], [0, 0])


def test_bad_group_requests_get_their_errors(t):
    """[kafka 26]"""
    s, client = with_topic(t)
    other = s.topic()
    for topic in (TOPIC, other):
        s.commit(GROUP, topic, 5)
    equal([only_partition(client.call("OffsetCommit", group_id=GROUP, topics=one_partition(topic, index, metadata="x" * size))).error
           for topic, index, size in ((TOPIC, 1, 4096), (TOPIC, 0, 4097), (TOPIC, 2, 0), (TOPIC, -1, 0), ("amq.groups", 0, 0))], [0, 12, 3, 3, 3])
    a, _ = pair = stable_pair(s)
    for error, fields in ((23, {"protocol_type": "connect"}), (23, {"protocols": [{"name": "other"}]}), (23, {"protocols": []}),
                          (24, {"group_id": ""}), (24, {"group_id": "x" * 1025}), (25, {"member_id": "nobody"}),
                          (26, {"session_timeout_ms": 5999}), (26, {"session_timeout_ms": 1_800_001}),
                          (42, {"protocols": [{"name": "range"}] * 17}), (42, {"group_instance_id": "x" * 1025})):
        for version in (5, 9):
            equal(member(client, newest=version).send_join(**fields).joined(error).generation_id, -1)
    equal(a.sync(protocol_name="other").error, 23)
    equal([delete_offsets(client, TOPIC), delete_offsets(client, other), delete_offsets(client, other, "unknown")], [[86], [], [69]])
    equal([s.committed(GROUP, TOPIC), s.committed(GROUP, other)], [5, -1])
    equal([(each.group_id, each.error) for each in client.call("DeleteGroups", groups=[GROUP, "unknown", ""]).groups],
          [(GROUP, 68), ("unknown", 69), ("", 24)])
    for error in [79] * 998 + [81]:
        member(client).send_join().joined(error)
    require_unchanged(s, pair)
    equal(listed(client), [GROUP])


def test_groups_and_their_topics_need_permissions(t):
    """[kafka 26]"""
    s, _ = with_topic(t)
    secret = s.topic()
    s.commit(GROUP, secret, 5)
    s.commit("closed", TOPIC, 5)
    add_user(s)
    permit(s, "^$", "^$", f"^(group:{GROUP}|{TOPIC})$")
    anna = s.connect()
    equal(anna.login("anna", PASSWORD).error, 0)
    mixed = anna.call("OffsetCommit", group_id=GROUP, topics=one_partition(secret, 0, offset=9) + one_partition(TOPIC, 0, offset=9))
    equal([(each.name, errors_in(each)) for each in mixed.topics], [(secret, [29]), (TOPIC, [])])
    equal([(each.error, each.offset) for each in (anna.committed(GROUP, secret), anna.committed("closed", TOPIC))], [(29, -1), (30, -1)])
    equal([each.name for each in anna.call("OffsetFetch", 7, group_id=GROUP, topics=None).topics], [TOPIC])
    equal([delete_offsets(anna, secret), anna.commit("closed", TOPIC, 9).error, listed(anna)], [[29], 30, [GROUP]])
    for api in ("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "OffsetDelete"):
        equal(anna.call(api, group_id="closed").error, 30, api)
    for api in ("DescribeGroups", "DeleteGroups"):
        equal(errors_in(anna.call(api, groups=["closed"])), [30], api)
    equal([s.committed(GROUP, secret), s.committed("closed", TOPIC)], [5, 5])


def test_a_static_leader_replaces_its_predecessor(t):
    """[kafka 14] [kafka 26]"""
    s, admin = with_topic(t)
    old, b = stable_pair(s, "one")
    for version in (5, 9):
        new = member(s.connect(), instance="one", newest=version)
        joined = new.enter().joined()
        equal((joined.leader, len(joined.members)), (new.id, 2) if version == 9 else (old.id, 0))
        require(version < 9 or joined.skip_assignment, "the leader is told to keep the assignment")
        equal([old.heartbeat(), old.commit(9), old.sync().error], [82] * 3)
        old.send_join().joined(82)
        require_unchanged(s, (new, b))
        old = new
    equal(errors_in(admin.call("LeaveGroup", group_id=GROUP, members=[{"group_instance_id": "one"}])), [])
    equal([old.heartbeat(), b.heartbeat()], [25, 27])


def test_a_killed_coordinator_keeps_its_group_and_its_waiting_requests(t):
    """[kafka 14]"""
    s, _ = with_topic(t)
    a, b = pair = stable_pair(s)
    kill_coordinators(s.node)
    require_unchanged(s, pair)
    a.send_join()
    b.wait_rebalance()
    kill_coordinators(s.node)
    b.send_join(session_timeout_ms=6000).joined()
    equal(len(a.joined().members), 2)
    equal(a.sync().error, 0)
    kill_coordinators(s.node)
    a.wait_rebalance()
    equal(b.heartbeat(), 25, "the successor ends the session")


def test_a_restarted_node_has_its_groups_from_the_first_answer_on(t):
    """[kafka 12] [kafka 14]"""
    s, admin = with_topic(t)
    pair = stable_pair(s)
    s.commit("deleted", TOPIC, 1)
    equal(errors_in(admin.call("DeleteGroups", groups=["deleted"])), [])

    def connected():
        try:
            return s.connect()
        except ConnectionError:
            return None
    for offset, end in enumerate((s.node.kill, s.node.terminate, s.node.kill)):
        equal(pair[0].commit(offset), 0)
        end()
        s.node.spawn()
        equal(first_offset_answer([poll("the node listens", connected, DEADLINE, 0.005)], set()), offset)
        require_unchanged(s, pair)
        equal(listed(s.connect()), [GROUP])


def test_a_coordinator_that_throws_is_rebuilt_without_a_rebalance(t):
    """[kafka 12] [kafka 14]"""
    s = one_node(t, start=False)
    inject = injector(t, s.node)
    s.node.start()
    s.topic(TOPIC)
    a, _ = pair = stable_pair(s)
    for site, kept in (("mailbox.received", 1), ("mailbox.accepted", 1), ("mailbox.batch_sent", 2), ("mailbox.written", 2)):
        equal(a.commit(1), 0)
        inject.throw(site, "amq.groups")
        equal(a.commit(2), 16, site)
        equal(first_offset_answer([a.client], set()), kept, site)
        require_unchanged(s, pair)
        pending = not_yet_healthy([s.node])
        poll("the coordinator counts as healthy", lambda pending=pending: not pending(), DEADLINE, 0.2)


def test_the_groups_of_a_deleted_virtual_host_are_gone(t):
    s = one_node(t, environment={"POSTHORN_KAFKA_VHOST": "shop"})
    for _ in range(2):
        s.api("PUT", "vhosts/shop", {}, 201)
        equal(listed(s.at_coordinator(GROUP)), [])
        a, b = stable_pair(s)
        a.send_join()
        b.wait_rebalance()
        s.api("DELETE", "vhosts/shop", None, 204)
    equal(s.node.terminate(DEADLINE)[0], 0)
