"""After a recovery, a promotion or a restore, a stream reuses no offset that a reader has seen: docs/broker/streams.md."""
import os

from cluster_commands import says
from cluster_harness import cluster
from cluster_recover import five_with, recover
from cluster_standby import STREAM, add_standbys, numbers, promote, send, start_following, wait_followed
from harness import equal, poll, require
from replicas import WITHIN, declare, lead_from


def read(node, offset, last):
    """Returns the bodies by their offsets, from this offset up to the message `last`."""
    with node.connect() as connection:
        channel, found = connection.channel(), {}
        channel.call("basic.qos", prefetch_count=1000)
        channel.consume("log", arguments={"x-stream-offset": offset})
        while last not in found.values():
            message = channel.wait("basic.deliver", timeout=WITHIN)
            found[message.properties["headers"]["x-stream-offset"].value] = message.body
        return found


def check_gap(node, seen):
    """A reader that has seen these messages resumes, and gets all new ones. Returns those."""
    bodies = numbers(20, 1000 * len(seen))
    send(node, "log", bodies)
    resumed = read(node, max(seen) + 1, bodies[-1])
    equal(list(resumed.values()), bodies, "the messages after the last offset that was seen")
    for offset, body in read(node, 0, bodies[-1]).items():
        equal(body, {**seen, **resumed}[offset], f"the message at {offset}")
    require(max(resumed) < 2**53, "JavaScript can count that far")
    return resumed


def test_a_recovered_stream_leaves_a_gap(t):
    _, (survivor, second, third), (other, _) = five_with(t, {"log": STREAM})
    send(other, "log", numbers(5))
    poll("the survivor has them", lambda: all(one["lag"] == 0 for each in other.api("GET", "cluster")["groups"]
                                              for one in each["replicas"]), WITHIN)
    survivor.terminate()
    send(other, "log", numbers(10, 5))
    seen = read(other, 0, b"14")
    second.kill()
    third.kill()
    survivor.start()
    recover(other, "log", survivor)
    check_gap(other, seen)

    with other.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=2)
        channel.consume("log", arguments={"x-stream-offset": "first"})
        channel.deliveries(2, WITHIN)
        poll("the gap is no part of a reader's lag", lambda: [
            (each["offset"], each["lag"]) for each in other.api("GET", "streams/%2F/log")["readers"]] == [(2, 23)], WITHIN)


def test_a_promoted_standby_leaves_a_gap(t):
    group = cluster(t, 1)
    home = group[0]
    declare(group, "log", home, STREAM)
    send(home, "log", numbers(5))
    far, = add_standbys(group)
    start_following(far)
    wait_followed(home, far)
    far.terminate()
    send(home, "log", numbers(10, 5))
    seen = read(home, 0, b"14")
    home.kill()
    far.start()
    promote(far, "--force")
    far.restart()
    check_gap(far, seen)


def test_each_restore_of_a_node_leaves_a_gap_of_its_own(t):
    node = cluster(t, 1, start=False)[0]
    node.is_clustered = False
    node.start()
    node.connect().channel().queue("log", durable=True, arguments=STREAM)
    send(node, "log", numbers(5))
    backups = [os.path.join(t.directory, name) for name in ("backup.posthorn", "backup", "copy")]
    for path in backups:
        says(t.posthorn("backup", node.data_dir, path), 0)
    send(node, "log", numbers(10, 5))
    seen = read(node, 0, b"14")
    for path in backups:
        node.wipe()
        if path.endswith("copy"):
            os.rename(path, node.data_dir)
        else:
            says(t.posthorn("restore", path, node.data_dir), 0)
        node.start()
        node.restart()  # The gap outlasts a start without a new message.
        seen.update(check_gap(node, seen))

    node.connect().channel().queue("later", durable=True, arguments=STREAM)
    send(node, "later", numbers(1))
    node.restart()
    send(node, "later", numbers(1, 1))
    equal([each["offset"] for each in node.api("GET", "streams/%2F/later/messages")], [0, 1], "a stream that was not restored")
    equal(node.terminate()[0], 0)
    says(t.posthorn("verify", node.data_dir), 0)


def test_a_restored_cluster_leaves_a_gap(t):
    old = cluster(t, 1, label="old")
    declare(old, "log", old[0], STREAM)
    send(old[0], "log", numbers(5))
    backup = os.path.join(t.directory, "backup")
    says(old[0].posthorn("backup", "--cluster", backup), 0)
    send(old[0], "log", numbers(10, 5))
    seen = read(old[0], 0, b"14")
    old.stop()

    new = cluster(t, 3, start=False, label="new")
    says(t.posthorn("restore", backup, new[0].data_dir), 0)
    new[0].spawn()
    poll("the first node has read its store", lambda: "the node waits for its cluster" in new[0].log(), WITHIN)
    new.start()
    poll("the stream is replicated", lambda: len(new[0].api("GET", "queues/%2F/log").get("online", [])) == 3, WITHIN)
    lead_from(new, "log", new[1])
    check_gap(new[1], seen)
