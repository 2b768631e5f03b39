"""Partitions are copied to returning followers, damaged replicas and standbys. --rounds multiplies the retained data."""
import contextlib
import pathlib
import zlib

from cluster_backup import backup_command
from cluster_catch_up import MIB, MISSED, RETAINED, SLACK, STAY, bodies, catch_up, received_mib, wait_stored
from cluster_damage import flip, refills, stop, verified, wait_sound
from cluster_harness import cluster
from cluster_standby import add_standbys, numbers, promote, start_following, wait_followed
from harness import equal, poll, require
from kafka_raw import one_partition, only_partition
from kafka_stage import stage, three_nodes
from replicas import WITHIN, lead_from

FENCED_LEADER_EPOCH = 74


def fill(s, topic, first_mib, count_mib):
    for body in bodies(first_mib, count_mib):
        s.produce(topic, [body])


def segment_files(node):
    return sorted(pathlib.Path(node.data_dir).glob("partitions/*/*.seg"), key=lambda path: int(path.name.split(".")[0]))


def wait_same_segments(one, other):
    def checksums(node):
        return {path.name: zlib.crc32(path.read_bytes()) for path in segment_files(node)}

    def are_same():
        with contextlib.suppress(FileNotFoundError):
            return checksums(one) == checksums(other) != {}
        return False
    poll(f"{one} and {other} have the same segment files", are_same, WITHIN, 0.5)


def filled_topic(t, size, segment_size):
    """Returns a topic that the first of three nodes leads. The last node has all of it, and is stopped."""
    s = three_nodes(t, *STAY)
    topic = s.topic(configs={"segment.bytes": segment_size * MIB})
    lead_from(s.cluster, f"{topic}-0", s.node)
    fill(s, topic, 0, size)
    wait_stored(s.node)
    wait_same_segments(s.node, s.nodes[2])
    stop(s.nodes[2])
    return s, topic


def test_a_follower_receives_only_what_it_missed_of_a_topic(t):
    """[kafka 19]"""
    retained = RETAINED * t.rounds(1)
    s, topic = filled_topic(t, retained, 14)
    away = s.nodes[2]
    fill(s, topic, retained, MISSED)
    deleted = s.at_leader(topic).call("DeleteRecords", topics=one_partition(topic, 0, offset=30), timeout_ms=30000)
    equal(only_partition(deleted).error, 0)
    wait_stored(*s.running())
    catch_up(t, away, MISSED + SLACK)
    wait_same_segments(s.node, away)
    lead_from(s.cluster, f"{topic}-0", away)
    end = retained + MISSED
    equal(s.produce(topic, [b"later"]), 2 * end)
    require(s.values(topic, offset=2 * (end - 1)) == [*bodies(end - 1, 1), b"later"], "the last records differ")
    stop(away)
    equal(verified(t, away)[0], 0, "the exit code of verify")


def test_a_leader_with_damaged_segments_hands_over_and_fetches_only_those(t):
    s, topic = filled_topic(t, 12, 2)
    victim = s.nodes[2]
    victim.start(WITHIN)
    lead_from(s.cluster, f"{topic}-0", victim)
    s.leader(topic, among=[victim])
    files = segment_files(victim)
    flip(files[0], 1000, 1)
    files[2].unlink()
    refused = s.connect(victim).fetch(topic, 0)
    require(refused.error != 0 and not refused.records, "a damaged batch was delivered")
    poll("the replica is repaired", lambda: refills(victim) == 1, WITHIN)
    wait_same_segments(s.node, victim)
    wait_sound(s.cluster)
    lead_from(s.cluster, f"{topic}-0", victim)
    require(s.values(topic) == list(bodies(0, 12)), "the records differ")
    require(received_mib(victim) < 6, f"it received {received_mib(victim):.1f} MiB for two segments")


def test_the_scrub_finds_a_damaged_segment_of_a_follower(t):
    s, _ = filled_topic(t, 6, 2)
    victim = s.nodes[2]
    flip(segment_files(victim)[1], 1000, 1)
    catch_up(t, victim, 4)
    wait_same_segments(s.node, victim)


def small_segments(t, sent):
    s = three_nodes(t, *STAY)
    topic = s.topic(configs={"segment.bytes": 20000, "max.message.bytes": 4 * MIB})
    lead_from(s.cluster, f"{topic}-0", s.node)
    for body in sent:
        s.produce(topic, [body])
    wait_stored(*s.nodes)
    for other in s.nodes[1:]:
        wait_same_segments(s.node, other)
    return s, topic


def test_a_backup_reports_a_damaged_leader_and_uses_another_replica(t):
    s, _ = small_segments(t, [t.random.randbytes(15000) for _ in range(4)])
    flip(segment_files(s.node)[0], 1000, 1)
    target = f"{t.directory}/backup"
    made = t.posthorn(*backup_command(s.node, target))
    equal(made.returncode, 0, made.stderr)
    equal(t.posthorn("verify", target).returncode, 0, "the exit code of verify")
    wait_same_segments(s.node, s.nodes[1])


def test_replicas_that_are_all_damaged_repair_each_other(t):
    """The first batch is larger than one response, and only the last node has a valid copy of it."""
    sent = [t.random.randbytes(size) for size in (3 * MIB // 2, *[15000] * 7)]
    s, topic = small_segments(t, sent)
    first, second, third = map(segment_files, s.nodes)
    flip(first[0], 1000, 1)
    flip(second[0], MIB + 1000, 1)
    third[1].unlink()
    third[2].write_bytes(third[2].read_bytes()[:500])
    t.posthorn(*backup_command(s.node, f"{t.directory}/backup"))  # This finds the damage sooner than the scrub.
    for other in s.nodes[1:]:
        wait_same_segments(s.node, other)
    wait_sound(s.cluster)
    require(s.values(topic) == sent, "the records differ")
    require(not any("disk full" in node.log() for node in s.nodes), "a log blames the disk")


def test_a_standby_continues_its_copy_after_both_sides_were_killed(t):
    size = 40
    s = stage(t, cluster(t, 1, listeners=["kafka"], relayed=True))
    topic = s.topic(configs={"segment.bytes": 16 * MIB})
    fill(s, topic, 0, size)
    wait_stored(s.node)
    far, = add_standbys(s.cluster, delay=0.1)
    far.spawn()
    poll("a part of the copy is stored", lambda: sum(path.stat().st_size for path in segment_files(far)) > 10 * MIB, WITHIN)
    far.kill()
    s.node.restart()
    start_following(far)
    require(received_mib(far) < size - 6, f"the standby received {received_mib(far):.1f} MiB again")
    wait_same_segments(s.node, far)


def test_consumers_notice_the_truncation_after_a_promotion(t):
    """[kafka 20]"""
    s = stage(t, cluster(t, 1, listeners=["kafka"]))
    topic = s.topic()
    s.produce(topic, numbers(3))
    s.commit("readers", topic, 2)
    wait_stored(s.node)
    far, = add_standbys(s.cluster)
    start_following(far)
    s.produce(topic, numbers(2, 3))
    s.commit("readers", topic, 4)
    wait_followed(s.node, far)
    stop(far)
    s.produce(topic, numbers(10, 5))
    s.commit("readers", topic, 15)
    old_epoch = s.batches(topic)[-1].leader_epoch
    s.node.kill()
    far.start(WITHIN)
    promote(far, "--force")

    equal(s.committed("readers", topic), 4)
    equal(s.produce(topic, numbers(20, 100)), 5)
    new_epoch = s.batches(topic)[-1].leader_epoch
    require(new_epoch > old_epoch, f"the epoch went from {old_epoch} to {new_epoch}")
    far.restart()
    consumer = s.at_leader(topic)
    equal(consumer.fetch(topic, 15, current_leader_epoch=old_epoch).error, FENCED_LEADER_EPOCH)
    poll("Metadata names the new epoch", lambda: consumer.metadata(topic).partitions[0].leader_epoch == new_epoch, WITHIN)
    ended = only_partition(consumer.call("OffsetForLeaderEpoch", topics=one_partition(
        topic, 0, current_leader_epoch=new_epoch, leader_epoch=old_epoch)))
    equal((ended.error, ended.leader_epoch, ended.end_offset), (0, old_epoch, 5))
    equal(s.values(topic), numbers(5) + numbers(20, 100))
