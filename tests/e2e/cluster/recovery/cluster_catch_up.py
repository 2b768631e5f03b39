"""A replica that was away receives only the part of a stream that it missed. --rounds multiplies the retained data."""
import time

from cluster_damage import REFILLED, refills, stop, verified, wait_sound
from cluster_harness import cluster
from cluster_standby import STREAM, metric, send
from harness import equal, poll, require
from replicas import WITHIN, declare, lead_from, transfer

MIB = 2**20
RETAINED, MISSED = 40, 80  # In MiB. A leader keeps 64 MiB of its log.
SLACK = 8
STAY = ["--cluster-spread", "false"]


def bodies(first_mib, count_mib):
    return ((b"%08d" % number) * (MIB // 16) for number in range(2 * first_mib, 2 * (first_mib + count_mib)))


def received_mib(node):
    lines = node.http_get("/metrics", 30)[1].splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith("posthorn_cluster_link_received_bytes_total")) / MIB


def wait_stored(*nodes):
    for node in nodes:
        poll(f"the store of {node} has all", lambda node=node: metric(node, "posthorn_store_replicas_waiting_bytes") == 0, WITHIN, 0.1)


def catch_up(t, node, size_max):
    """Starts the node, and requires that its copy is complete after fewer than `size_max` MiB."""
    before, began = refills(node), time.monotonic()
    node.start(WITHIN)
    poll(f"{node} logs '{REFILLED}'", lambda: refills(node) > before, 3 * WITHIN)
    size = received_mib(node)
    t.note(f"{node} received {size:.1f} MiB in {time.monotonic() - began:.1f} s")
    require(0 < size < size_max, f"{node} received {size:.1f} MiB, and the limit is {size_max}")


def require_stream(group, node, size):
    lead_from(group, "log", node)
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=65535)
        channel.consume("log", arguments={"x-stream-offset": "first"})
        for number, body in enumerate(bodies(0, size)):
            require(channel.deliveries(1, WITHIN)[0].body == body, f"message {number} differs")
        equal(channel.call("queue.declare", queue="log", passive=True).message_count, 2 * size)


def leave_behind(t, group):
    """The first node leads a stream, of which the last one misses the end. Returns the stream's size in MiB."""
    retained = RETAINED * t.rounds(1)
    declare(group, "log", group[0], STREAM)
    send(group[0], "log", bodies(0, retained))
    wait_sound(group)
    stop(group[2])
    send(group[0], "log", bodies(retained, MISSED))
    wait_stored(group[0], group[1])
    return retained + MISSED


def test_a_follower_receives_only_what_it_missed_of_a_stream(t):
    """[kafka 19]"""
    group = cluster(t, 3, STAY)
    size = leave_behind(t, group)
    catch_up(t, group[2], MISSED + SLACK)
    wait_sound(group)
    require_stream(group, group[2], size)
    stop(group[2])
    equal(verified(t, group[2])[0], 0, "the exit code of verify")


def test_the_next_leader_continues_a_copy_while_the_stream_grows(t):
    group = cluster(t, 3, STAY)
    size = leave_behind(t, group)
    old, new, away = group
    away.start(WITHIN)
    poll("a part of the copy has come", lambda: received_mib(away) > 2 * SLACK, WITHIN)
    away.freeze()
    transfer("log", new)
    send(new, "log", bodies(size, 2))
    old.kill()
    away.thaw()
    send(new, "log", bodies(size + 2, 2))
    old.start(WITHIN)
    wait_sound(group)
    require_stream(group, away, size + 4)
    require(received_mib(away) < MISSED + 2 * SLACK, f"{away} received {received_mib(away):.1f} MiB")


def mixed_cluster(t, older, indexes):
    group = cluster(t, 3, STAY, start=False)
    older.start_mixed(group, *(group[index] for index in indexes))
    return group


def copy_between_releases(t, older, indexes):
    group = mixed_cluster(t, older, indexes)
    size = leave_behind(t, group)
    catch_up(t, group[2], MISSED + SLACK)
    wait_sound(group)
    require_stream(group, group[2], size)


def test_a_follower_catches_up_with_an_older_leader(t, older):
    copy_between_releases(t, older, (0, 1))


def test_an_older_follower_catches_up(t, older):
    copy_between_releases(t, older, (2,))


def test_a_follower_that_returns_upgraded_keeps_its_stream(t, older):
    group = mixed_cluster(t, older, (2,))
    size = leave_behind(t, group)
    group[2].binary = t.suite.posthornd
    catch_up(t, group[2], MISSED + SLACK)
    wait_sound(group)
    require_stream(group, group[2], size)
