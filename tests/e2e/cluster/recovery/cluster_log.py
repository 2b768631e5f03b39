"""The Raft log on disks that damage its last write, or are full."""
import glob
import os
import subprocess

from behaviours_stage import bodies, got, open_channel, publish
from cluster_harness import cluster
from directories import program
from disk import mount, take_all_space
from harness import equal, poll, require, skip
from replicas import WITHIN, declare, leader_of, wait_whole

QUEUE = "orders"
HEADER, SECTOR = 40, 4096
IN_DOUBT = "the last write to the cluster's log is damaged or incomplete"


def last_write(node):
    """Returns the file, the start and the end of the last block of a log that has reused no file: docs/internals/store.md has the format."""
    blocks = []
    for path in glob.glob(os.path.join(node.data_dir, "cluster", "log-*")):
        with open(path, "rb") as log:
            content = log.read()
        at = 0
        while number := int.from_bytes(content[at:at + 8], "little"):
            end = at + -(-(HEADER + int.from_bytes(content[at + 16:at + 24], "little")) // SECTOR) * SECTOR
            blocks.append((number, path, at, end))
            at = end
    return max(blocks)[1:]


def flip_bit(path, at):
    with open(path, "r+b") as log:
        log.seek(at)
        flipped = log.read(1)[0] ^ 1
        log.seek(at)
        log.write(bytes([flipped]))


def test_a_node_whose_last_write_is_damaged_elects_no_leader_that_may_lack_a_message(t):
    leader, damaged, behind = group = cluster(t, down_after=1)
    declare(group, QUEUE, leader)
    channel = open_channel(t, leader)
    publish(channel, QUEUE, b"first")
    wait_whole(group)
    behind.kill()
    publish(channel, QUEUE, b"confirmed")
    damaged.kill()
    leader.kill()
    path, start, _ = last_write(damaged)
    flip_bit(path, start + HEADER)
    damaged.spawn()
    behind.spawn()
    poll(f"{damaged} waits for all voters", lambda: damaged.exited() or "and is waiting for all voters" in damaged.log(), WITHIN)
    if damaged.exited() and "Move the data directory away" in damaged.log():
        raise skip("the kill came so late that the store had the damaged write")
    group.start()
    leader_of(group, QUEUE)
    equal(bodies(got(open_channel(t, behind), QUEUE)), [b"first", b"confirmed"])


def test_a_cluster_heals_after_the_last_write_of_every_node_was_torn(t):
    group = cluster(t)
    declare(group, QUEUE, group[0])
    publish(open_channel(t, group[0]), QUEUE, b"confirmed")
    group.stop()
    for each in group:
        path, _, end = last_write(each)
        flip_bit(path, end)
    group.start()
    wait_whole(group)
    require(all(IN_DOUBT in each.log() for each in group), "a node has not noticed its torn write")
    equal(bodies(got(open_channel(t, group[1]), QUEUE)), [b"confirmed"])


def problem_codes(node):
    return [(each["code"], each["path"]) for each in node.api("GET", "problems")]


def test_the_log_goes_on_in_its_files_on_a_full_btrfs_and_says_when_it_cannot(t):
    (node,) = group = cluster(t, 1, start=False)
    mount(t, node, "btrfs", 500)
    group.start()
    declare(group, QUEUE, node)
    publish(open_channel(t, node), QUEUE, *[b"x"] * 20)
    equal(node.terminate()[0], 0)
    # An older version made these files with copy-on-write.
    folder = os.path.join(node.data_dir, "cluster")
    os.rename(folder, folder + ".old")
    os.mkdir(folder, 0o700)
    subprocess.run([program("chattr"), "-C", folder], check=True)
    subprocess.run(["cp", "--reflink=never", *glob.glob(folder + ".old/*"), folder], check=True)
    group.start()
    leader_of(group, QUEUE)
    filler = os.path.join(node.data_dir, "filler")
    channel = open_channel(t, node)
    take_all_space(filler)
    channel.call("tx.select")
    for _ in range(10):
        channel.send("basic.ack", delivery_tag=channel.get(QUEUE).delivery_tag)
        channel.call("tx.commit")
    require("is waiting for disk space" not in node.log(), node.log())

    # Blocks that a snapshot shares are copied on write in any case.
    os.remove(filler)
    subprocess.run([program("btrfs"), "subvolume", "snapshot", node.data_dir, os.path.join(node.data_dir, "snapshot")], check=True,
                   capture_output=True)
    take_all_space(filler)
    channel.send("basic.ack", delivery_tag=channel.get(QUEUE).delivery_tag)
    channel.send("tx.commit")
    poll("the waiting log is a problem", lambda: ("journal", "/cluster/log") in problem_codes(node), WITHIN)
    os.remove(filler)
    channel.wait("tx.commit-ok", timeout=WITHIN)
    poll("the problem ends", lambda: ("journal", "/cluster/log") not in problem_codes(node), WITHIN)
