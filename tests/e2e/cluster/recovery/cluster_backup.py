"""A cluster is backed up under load, and restored on another number of nodes: docs/operating/backup.md."""
import concurrent.futures
import hashlib
import json
import os
import re
import subprocess
import threading
import time

from behaviours_stage import bodies, confirming, got, open_channel, publish
from cluster_harness import cluster
from cluster_outbox import OUTLASTS_A_CUT, post
from cluster_recover import five_with, recover, wait_in_step, wait_standing
from cluster_standby import add_standbys, start_following
from cluster_turns import ledger_nodes, runner_of
from disk import mount
from flow import declare
from harness import equal, poll, require
from replicas import QUORUM, WITHIN
from turn_ledger import load

SIZES = (0, 0, 0, 600, 5000)  # A body of 600 octets is shared by queues, and one of 5,000 is stored in parts.
LAST = b"last"


def body_of(number, size=None):
    """Says its number, and ends with the checksum of all before."""
    text = b"%d " % number + os.urandom(SIZES[number % len(SIZES)] if size is None else size)
    return text + hashlib.sha256(text).digest()


def number_in(body):
    equal(hashlib.sha256(body[:-32]).digest(), body[-32:], "the checksum of a body")
    return int(body.split(b" ", 1)[0])


def passing_on(to):
    return {"x-message-ttl": 10, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": to}


def wait_replicated(group):
    count = min(3, len(group))

    def is_whole(one):
        return one["leader"] and sum(each["votes"] and each["lag"] is not None for each in one["replicas"]) >= count
    poll("all groups have their replicas", lambda: all(map(is_whole, group[0].api("GET", "cluster")["groups"])), WITHIN)


class shop:
    """Each number goes through a fanout to all of `ends`: at once, as a dead letter over three other nodes and groups, or delayed."""

    def __init__(self, t, group):
        self.t, self.confirmed, self.over = t, 0, threading.Event()
        first, second, third = group[0], group[1], group[-1]
        self.ends = [declare(f"classic-{node}", node) for node in group] + [declare(f"quorum-{node}", node, **QUORUM) for node in group]
        self.ends.append(declare("stream", second, **{"x-queue-type": "stream"}))
        channel = open_channel(t, third)
        channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
        channel.exchange("all", "fanout", durable=True)
        channel.call("exchange.bind", destination="later", source="all")
        channel.bind(declare("delayed", first, **QUORUM), "later")
        hops = [(first, QUORUM), (second, QUORUM), (third, {}), (first, {}), (third, QUORUM)]
        for at, (node, kind) in enumerate(hops):
            declare(f"hop-{at}", node, **kind, **(passing_on(f"hop-{at + 1}") if at + 1 < len(hops) else {}))
        for queue in (*self.ends, "hop-0"):
            channel.bind(queue, "all")
        self.ends += ["delayed", f"hop-{len(hops) - 1}"]
        first.api("PUT", "vhosts/other", {}, 201)
        first.api("PUT", "users/anna", {"password": "secret", "tags": "monitoring"}, 201)
        first.api("PUT", "policies/%2F/cap", {"pattern": "^quorum", "definition": {"max-length": 10_000_000}}, 201)
        wait_replicated(group)
        self.definitions = self.definitions_at(first)
        t.on_exit(self.over.set)
        self.load = concurrent.futures.ThreadPoolExecutor(1).submit(self._publish, second)

    @staticmethod
    def definitions_at(node):
        told = node.api("GET", "definitions")
        return {key: sorted(json.dumps(each, sort_keys=True) for each in told[key])
                for key in ("users", "vhosts", "permissions", "policies", "queues", "exchanges", "bindings")}

    def _publish(self, node):
        with node.connect() as connection:
            channel = confirming(connection.channel())
            while not self.over.wait(0.01):
                channel.publish("all", "", body_of(self.confirmed), delivery_mode=2, headers={"x-delay": 30})
                channel.confirm(timeout=WITHIN)
                self.confirmed += 1

    def go_on(self, count):
        for goal in range(self.confirmed + 1, self.confirmed + count + 1):
            poll("a publish is confirmed", lambda goal=goal: self.confirmed >= goal or self.load.done(), WITHIN)
        return self.confirmed

    def stop(self):
        self.over.set()
        self.load.result()

    def check(self, node, confirmed):
        """Every end has the numbers from 0 on, once and in order, and at least those that were confirmed before the backup."""
        equal(self.definitions_at(node), self.definitions, "the definitions")
        channel = confirming(open_channel(self.t, node))
        channel.publish("all", "", LAST, delivery_mode=2, headers={"x-delay": 30})
        channel.confirm(timeout=WITHIN)
        for queue in self.ends:
            reader, numbers = open_channel(self.t, node), []
            reader.call("basic.qos", prefetch_count=60_000)
            reader.consume(queue, arguments={"x-stream-offset": "first"} if queue == "stream" else {})
            while (message := reader.wait("basic.deliver", timeout=WITHIN)).body != LAST:
                numbers.append(number_in(message.body))
                if queue == "stream":
                    equal(message.properties["headers"]["x-stream-offset"].value, numbers[-1], "an offset")
            equal(numbers, list(range(max(confirmed, len(numbers)))), f"the numbers in {queue}")


def backup_command(node, target, *options):
    return ["--url", f"http://127.0.0.1:{node.http_port}", "backup", "--cluster", target, *options]


def back_up(t, node, name="backup", *options):  # pylint: disable=keyword-arg-before-vararg
    """Returns what the command says, with the backup's path under "path"."""
    target = os.path.join(t.directory, name)
    made = t.posthorn("--json", *backup_command(node, target, *options))
    equal(made.returncode, 0, made.stderr)
    if os.path.isdir(target):
        equal(sorted(os.listdir(target)), ["backup.txt", "data.mdb", "restored"])
    equal(t.posthorn("verify", target).returncode, 0, "posthorn verify")
    return {**json.loads(made.stdout), "path": target}


def checksum_of(backup):
    with open(os.path.join(backup, "data.mdb") if os.path.isdir(backup) else backup, "rb") as file:
        return hashlib.sha256(file.read()).hexdigest()


def restore(t, backup, node):
    done = t.posthorn("restore", backup, node.data_dir)
    equal(done.returncode, 0, done.stderr)
    return done


def alone_with(t, backup, label="alone"):
    node = cluster(t, 1, start=False, label=label)[0]
    node.is_clustered = False
    restore(t, backup, node)
    node.start(WITHIN)
    return node


def found_with(t, backup, group):
    restore(t, backup, group[0])
    group[0].spawn()
    poll("the restored node waits", lambda: "the node waits for its cluster" in group[0].log(), WITHIN)
    group.start()


def refused(t, words, *arguments, code=1):
    done = t.posthorn(*arguments)
    require(done.returncode == code and all(word in done.stderr for word in words), f"{arguments}: {done.returncode} {done.stderr}")


def move(t, count_before, count_after, name="backup"):
    """Returns the nodes on which a backup under load was restored."""
    old = cluster(t, count_before, one_replica=".*")
    busy = shop(t, old)
    confirmed = busy.go_on(t.rounds(1) * 40)
    made = back_up(t, old[0], name)
    busy.go_on(5)
    busy.stop()
    old.stop()
    equal((made["nodes"], made["missing"]), (count_before, []))
    before, began = checksum_of(made["path"]), time.monotonic()
    if count_after == 1:
        new = [alone_with(t, made["path"])]
    else:
        new = cluster(t, count_after, start=False, label="new")
        found_with(t, made["path"], new)
    serves = time.monotonic() - began
    wait_replicated(new)
    t.note(f"{made['messages']} messages, {made['bytes'] >> 20} MiB, {made['groups']} groups: backup in {made['seconds']:.2f} s, moments "
           f"within {made['moments_within_ms']} ms; restored and serving after {serves:.2f} s, replicated after {time.monotonic() - began:.2f} s")
    busy.check(new[-1], confirmed)
    equal(checksum_of(made["path"]), before, "the backup after a restore")
    return new


def test_five_nodes_are_restored_on_three(t):
    """`--rounds 100` has a hundred times as many messages, also in the next two tests."""
    first, second, _ = new = move(t, 5, 3)
    began = time.monotonic()
    equal(first.posthorn("cluster", "rebalance").returncode, 0)
    poll("each node leads", lambda: {each["leader"] for each in first.api("GET", "cluster")["groups"]} == {"mq1", "mq2", "mq3"}, WITHIN)
    t.note(f"all nodes lead {time.monotonic() - began:.2f} s after `cluster rebalance`")
    count = open_channel(t, second).count("stream")[0]
    first.kill()
    new.wait_formed()
    for queue in ("stream", "quorum-mq5"):
        poll(f"{queue} has a leader", lambda queue=queue: second.api("GET", f"queues/%2F/{queue}")["leader"] in ("mq2", "mq3"), WITHIN)
        publish(open_channel(t, second), queue, b"without the first node")
    equal(open_channel(t, second).count("stream")[0], count + 1)


def test_three_nodes_are_restored_on_one_from_a_file(t):
    move(t, 3, 1, "backup.posthorn")
    equal([name for name in os.listdir(t.directory) if name.startswith("backup")], ["backup.posthorn"])


def test_three_nodes_are_restored_on_five(t):
    move(t, 3, 5)


def test_no_turn_of_a_durable_actor_is_lost_or_doubled(t):
    """The kinds and their queue are in three groups, and some numbers wait in reminders. `--rounds` counts the backups."""
    old = ledger_nodes(t)
    for each, kind in zip(old, ("first", "second", "none")):
        each.environment = {"LEDGER_KIND": kind}
    old.start()
    equal([runner_of(old, kind) for kind in ("first", "second")], old[:2])
    busy, backups = load(t, old), []
    for number in range(t.rounds(1)):
        busy.go_on(old, 60)
        confirmed = set(busy.book.confirmed)
        backups.append((back_up(t, old[2], f"backup-{number}")["path"], confirmed))
    busy.over.set()
    for each in busy.threads:
        each.join()
    old.stop()
    for number, (path, confirmed) in enumerate(backups):
        new = cluster(t, start=False, label=f"new-{number}")
        for each in new:
            each.binary = old[0].binary
        found_with(t, path, new)
        busy.book.confirmed, busy.book.lines = confirmed, []
        equal(busy.finish(new[1]), {}, "the ledger")
        t.note(f"{len(confirmed)} numbers confirmed before; outboxes: {stranded_counts(new[0])}")
        new.stop()


def stranded_counts(node):
    """The start says how many messages of outboxes it has delivered, and how many had arrived before."""
    found = re.search(r"(\d+) are delivered now, (\d+) had arrived", node.log())
    return tuple(map(int, found.groups())) if found else (0, 0)


def test_what_waits_in_outboxes_is_delivered_by_both_kinds_of_copy(t):
    """The receivers are full, so that dead letters wait between all kinds of queues."""
    one, two, _ = group = cluster(t, one_replica=".*")
    kinds = {"classic": {}, "quorum": QUORUM}
    ways = [(source, end) for source in kinds for end in kinds]
    for source, end in ways:
        declare(f"{source}-{end}", two, one, **kinds[end], **{"x-max-length": 2, "x-overflow": "reject-publish"})
        declare(f"to-{source}-{end}", one, **kinds[source], **passing_on(f"{source}-{end}"))
        publish(open_channel(t, one), f"to-{source}-{end}", *map(body_of, range(10)), delivery_mode=2)
    wait_replicated(group)
    poll("8 of each 10 wait", lambda: sum(each["outbox"] for each in one.api("GET", "cluster")["nodes"]) == 32, WITHIN)
    equal(t.posthorn("backup", one.data_dir, os.path.join(t.directory, "copy")).returncode, 0)
    for label, path, count in (("all", back_up(t, one)["path"], 32), ("one", os.path.join(t.directory, "copy"), 24)):
        node = alone_with(t, path, label)
        equal(stranded_counts(node), (count, 0), label)
        node.restart()
        for source, end in ways:
            first = 2 if (label, end) == ("one", "classic") else 0  # Those are on the other node.
            equal([number_in(each) for each in bodies(got(open_channel(t, node), f"{source}-{end}"))], list(range(first, 10)),
                  f"{label}: from {source} to {end}")


def test_a_message_that_is_in_its_outbox_and_has_arrived_comes_once(t):
    way = post(t, False, OUTLASTS_A_CUT, out={})
    way.send("out", 1)
    way.settle("out")
    way.group.relays.cut(way.receiver, way.sender, one_way=True)
    way.send("out", 50)
    poll("some have arrived", lambda: way.arrived("out") > 1)
    way.sender.api("PUT", f"cluster/backups/7/{way.sender}", status=204)  # So it does not hear of them.
    way.group.relays.mend()
    way.group.wait_formed()
    path = back_up(t, way.sender)["path"]
    way.sender.api("DELETE", f"cluster/backups/7/{way.sender}", status=204)
    way.check("out")
    node = alone_with(t, path)
    require(stranded_counts(node)[1] > 0, f"none was in both places: {stranded_counts(node)}")
    poll("all have arrived", lambda: open_channel(t, node).count("out")[0] >= 51)
    equal([int(each) for each in bodies(got(open_channel(t, node), "out"))], list(range(51)))


def test_nodes_are_down(t):
    one, two, three = group = cluster(t, down_after=2, one_replica=".*")
    publish(open_channel(t, one), declare("replicated", three, one, **QUORUM), b"kept")
    wait_replicated(group)
    three.kill()
    whole = back_up(t, one, "whole")
    equal((whole["nodes"], whole["missing"]), (2, []), "without a group's leader")

    publish(open_channel(t, two), declare("lonely", two), b"only there", delivery_mode=2)
    three.start()
    group.wait_formed()
    two.kill()
    target = os.path.join(t.directory, "partial")
    refused(t, ["'mq2'", "queue 'lonely'", "--partial"], *backup_command(one, target))
    equal(os.listdir(target), [], "what a refused backup leaves")
    partial = back_up(t, one, "partial", "--partial")
    require(len(partial["missing"]) == 1 and "'lonely'" in partial["missing"][0], partial["missing"])
    require("--partial" in restore(t, target, t.node("warned", start=False)).stderr, "a restore does not say that it is partial")

    three.kill()
    poll("the group has no leader", lambda: not one.api("GET", "queues/%2F/replicated")["leader"], WITHIN)
    last = back_up(t, one, "last", "--partial")
    require(any("may lack the latest data of queue 'replicated'" in each for each in last["missing"]), last["missing"])
    for made in (whole, partial, last):
        node = alone_with(t, made["path"], "of-" + os.path.basename(made["path"]))
        equal(bodies(got(open_channel(t, node), "replicated")), [b"kept"])


def test_letters_for_a_queue_that_was_recovered_reach_its_successor(t):
    _, (survivor, *lost), (other, _) = five_with(t, {"full": {**QUORUM, "x-max-length": 2, "x-overflow": "reject-publish"}}, one_replica=".*")
    publish(open_channel(t, other), declare("dying", other, **passing_on("full")), *map(body_of, range(10)), delivery_mode=2)
    poll("8 wait", lambda: sum(each["outbox"] for each in other.api("GET", "cluster")["nodes"]) == 8, WITHIN)
    wait_in_step(survivor)
    for node in lost:
        node.kill()
    wait_standing(survivor, "full")
    recover(other, "full", survivor)
    made = back_up(t, other)
    equal(made["missing"], [])
    equal([number_in(each) for each in bodies(got(open_channel(t, alone_with(t, made["path"])), "full"))], list(range(10)))


def test_a_standby_is_not_asked(t):
    group = cluster(t, 1)
    publish(open_channel(t, group[0]), declare("q", group[0], **QUORUM), b"kept")
    (far,) = add_standbys(group)
    start_following(far)
    made = back_up(t, group[0])
    equal((made["nodes"], made["messages"], made["missing"]), (1, 1, []))
    refused(t, ["is a standby"], *backup_command(far, os.path.join(t.directory, "far")))


def heavy(t):
    """Makes two nodes, of which the second has 25 MiB in a queue, and an exchange and a bin that remember something."""
    one, two = group = cluster(t, 2)
    channel = confirming(open_channel(t, two))
    publish(channel, declare("heavy", two, one), *(body_of(n, 5 << 20 if n == 3 else 100_000) for n in range(200)), delivery_mode=2)
    publish(channel, declare("emptied", two), b"in the bin", delivery_mode=2)
    equal(two.posthorn("messages", "empty", "emptied").returncode, 0)
    channel.exchange("once", "x-message-deduplication", durable=True, arguments={"x-cache-size": 10, "x-cache-persistence": "disk"})
    channel.bind(declare("unique", two), "once")
    channel.publish("once", "", b"first", delivery_mode=2, headers={"x-deduplication-header": "same"})
    channel.confirm()
    return group


def check_heavy(t, node):
    channel = confirming(open_channel(t, node))
    equal([number_in(each) for each in bodies(got(channel, "heavy"))], list(range(200)))
    channel.publish("once", "", b"second", delivery_mode=2, headers={"x-deduplication-header": "same"})
    channel.confirm()
    equal(bodies(got(channel, "unique")), [b"first"])
    (entry,) = node.api("GET", "bin")
    equal(node.posthorn("bin", "undo", str(entry["id"])).returncode, 0)
    equal(bodies(got(channel, "emptied")), [b"in the bin"])


def test_an_interrupted_backup_is_none_and_an_interrupted_restore_goes_on(t):
    one, two = group = heavy(t)
    target = os.path.join(t.directory, "backup")
    growing = os.path.join(target, "copying", "store", "data.mdb.copying")
    for victim in ("the node", "the command"):
        with subprocess.Popen([t.suite.posthorn, *backup_command(one, target, "--rate", "4")], stderr=subprocess.PIPE, text=True) as slow:
            poll("the backup grows", lambda: os.path.exists(growing) and os.path.getsize(growing) > 1 << 20, WITHIN)
            refused(t, ["another backup"], *backup_command(one, target))
            (two if victim == "the node" else slow).kill()
            said = slow.communicate(timeout=WITHIN)[1]
        require(slow.returncode != 0 and (victim == "the command" or "was interrupted" in said), f"{victim}: {slow.returncode} {said}")
        equal([folder for folder, _, names in os.walk(target) if "data.mdb" in names], [], "stores that are left")
        refused(t, ["there is no store"], "restore", target, os.path.join(t.directory, "nothing"))
        group.start()
    back_up(t, one)
    group.stop()

    # The first start as a member moves 8 MiB in each transaction, so the file has grown by more when it is amid the queue.
    for is_clustered in (True, False):
        node = cluster(t, 1, start=False, label=f"new-{is_clustered}")[0]
        restore(t, target, node)
        file = os.path.join(node.data_dir, "data.mdb")
        amid = os.path.getsize(file) + (13 << 20)
        node.spawn()
        poll("the start has moved a part", lambda file=file, amid=amid: os.path.getsize(file) > amid, WITHIN, 0.001)
        node.kill()
        t.note(f"killed {'after' if 'waits for its cluster' in node.log() else 'amid'} the move")
        node.is_clustered = is_clustered or os.path.exists(os.path.join(node.data_dir, "cluster"))
        node.start(WITHIN)
        check_heavy(t, node)
        equal(node.terminate()[0], 0)
        equal(t.posthorn("verify", node.data_dir).returncode, 0)


def test_a_full_disk_leaves_no_backup(t):
    one, _ = heavy(t)
    small = t.node("small", start=False)
    mount(t, small, "tmpfs", 12)
    for name in ("backup", "backup.posthorn"):
        refused(t, ["space"], *backup_command(one, os.path.join(small.data_dir, name)), code=73)
    equal([names for _, _, names in os.walk(small.data_dir) if names], [], "files that are left")
    path = back_up(t, one)["path"]
    refused(t, ["space"], "restore", path, os.path.join(small.data_dir, "restored"), code=73)
    check_heavy(t, alone_with(t, path))


def test_bad_input_is_refused(t):
    one, two = group = cluster(t, 2)
    declare("q", one)
    target = os.path.join(t.directory, "backup")
    one.api("PUT", "users/anna", {"password": "secret", "tags": "monitoring"}, 201)
    refused(t, ["administrator"], "--user", "anna", "--password", "secret", *backup_command(one, target))
    refused(t, ["does not let the user"], "--password", "wrong", *backup_command(one, target))
    refused(t, ["is standalone"], *backup_command(t.node(), target))
    refused(t, ["name a directory"], *backup_command(one, ""))
    refused(t, ["there is already a"], *backup_command(one, two.data_dir))
    refused(t, ["cannot create"], *backup_command(one, os.path.join(one.log_path, "below")))
    for words in (["--cluster"], ["a", "--cluster", "b"], ["a", "b", "--partial"]):
        refused(t, ["--help"], "backup", *words, code=2)
    require(not os.path.exists(target), "a refused backup has left a directory")

    path = f"cluster/backups/1/{two}"
    one.api("PUT", "cluster/backups/1/nobody", status=404)
    one.api("PUT", f"cluster/backups/first/{two}", status=400)
    one.api("POST", path + "/release", status=503)
    one.api("POST", path + "/snapshot")
    for query in ("", "part=all", "part=0&place=x", "part=notes&place=%00", "part=notes&place=%04" + "x" * 600, "part=0&offset=99999"):
        one.api("GET", f"{path}/piece?{query}", status=503)

    back_up(t, one)
    refused(t, ["there is already a"], *backup_command(one, target))
    refused(t, ["there is already a"], "restore", target, two.data_dir)
    refused(t, ["is not empty"], "restore", target, group.directory)
    two.stop()
    os.remove(os.path.join(two.data_dir, "data.mdb"))
    refused(t, ["is not empty", "'cluster'"], "restore", one.data_dir, two.data_dir)


def test_a_restored_node_does_not_enter_a_cluster_that_lives(t):
    one, _, three = group = cluster(t)
    publish(open_channel(t, one), declare("q", three, one, **QUORUM), b"old")
    path = back_up(t, one)["path"]
    equal(bodies(got(open_channel(t, one), "q")), [b"old"])
    three.wipe()
    restore(t, path, three)
    done = subprocess.run(three.command(), capture_output=True, text=True, timeout=WITHIN, check=False)
    require(done.returncode != 0 and "empty" in done.stderr, done.stderr)
    group.wait_formed(group[:2])
    equal(got(open_channel(t, one), "q"), [])
