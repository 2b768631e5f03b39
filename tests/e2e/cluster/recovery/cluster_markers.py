"""Content that is sent through every feature appears in no file of an encrypted cluster, its standby or its backups."""
import os

import actor_markers
import amqp_raw
from cluster_backup import back_up, restore
from cluster_harness import cluster, write_secret
from cluster_standby import add_standbys, promote, shown, start_following, wait_followed, wait_replicated
from harness import equal, poll, skip
from marked_features import CLASSIC, LISTENERS, OPTIONS, REPLICATED, TRANSIENT, UNREPLICATED, expire_into, sender
from markers import marker_set
from replicas import QUORUM, WITHIN, leader_of, transfer
from turn_ledger import ledger_node

FEATURES = [*REPLICATED, *UNREPLICATED, *TRANSIENT]
EARLY = ("quorum", "stream")  # These are sent as soon as the cluster is ready, and before it has a standby.
DURABLE = [*REPLICATED, *UNREPLICATED, "outbox"]


class site:
    """Three nodes and a standby. Without a key, each search must find the markers instead."""

    def __init__(self, t, is_encrypted):
        self.t, self.is_encrypted, self.markers, self.readers = t, is_encrypted, marker_set(t), {}
        self.options = OPTIONS + ["--store-key-file", write_secret(t.directory)] * is_encrypted
        self.group = self.new_nodes(3, "cluster")
        self.main = list(self.group)
        self.group.start()
        for name in EARLY:
            self.send(name, REPLICATED[name])
        self.standby, = add_standbys(self.group)
        self.standby.binary = ledger_node(t)
        start_following(self.standby)

    def new_nodes(self, count, label):
        made = cluster(self.t, count, self.options, actor_markers.ENVIRONMENT, start=False, label=label, listeners=LISTENERS,
                       one_replica="^(classic|priority|transient|outbox)")
        for each in made:
            each.binary = ledger_node(self.t)
        return made

    def sender(self, name, nodes=None):
        return sender(self.t, nodes or self.main, self.markers, name)

    def send(self, name, feature):
        s = self.sender(name)
        self.readers[name] = feature(s), s.sent

    def actor_mark(self, part):
        return self.markers(f"actors: {part}")

    def read_one(self, name, nodes):
        """Tries again while leaders change."""
        (read, sent), failures = self.readers[name], []

        def attempt():
            try:
                return repr(read(nodes[0], nodes))
            except (AssertionError, OSError, amqp_raw.closed) as failure:
                return failures.append(failure)
        try:
            content = poll(f"{name} can be read", attempt, 2 * WITHIN, 0.2)
        except AssertionError as timeout:
            raise timeout from failures[-1]
        if failures:
            self.t.note(f"{name} was read after {len(failures)} failures, first {failures[0]!r}")
        equal([part for part, marker in sent.items() if marker not in content], [], f"what is missing of {name}")

    def read(self, names, nodes):
        for name in names:
            self.read_one(name, nodes)
        actor_markers.check(nodes[0], self.actor_mark)

    def search(self, when, places, stored):
        """`stored` names the features that these places must contain, besides actors."""
        found = self.markers.find(*places)
        if self.is_encrypted:
            equal(found, {}, f"markers {when}")
        else:
            equal(sorted(name for name in self.markers.names() - set(found) if name.split(":")[0] in (*stored, "actors")), [], f"missing {when}")

    def search_nodes(self, when, stored):
        self.search(when, [each.data_dir for each in self.main], stored)
        self.search(f"on the standby {when}", [self.standby.data_dir], REPLICATED)

    def fail_over(self):
        """Kills a leader, and sends it a dead letter, which waits in an outbox."""
        first, _, last = self.main
        target = self.sender("outbox", [last]).queue(CLASSIC)
        for queue in ("quorum", "kafka-0"):
            if leader_of(self.main, queue) is not last:
                transfer(queue, last)
        last.kill()
        for each in self.main[:2]:
            each.wait_down(last)
        if self.is_encrypted:
            self.read(REPLICATED, self.main[:2])
        self.send("outbox", lambda s: expire_into(s, target, CLASSIC))
        poll("the outbox has the dead letter", lambda: shown(first, first)["outbox"], WITHIN)

    def back_up(self):
        """Searches each kind of backup, and returns a node that is restored from the cluster's."""
        for name in ("member", "member.posthorn"):
            path = os.path.join(self.t.directory, name)
            done = self.t.posthorn("backup", self.main[0].data_dir, path)
            equal(done.returncode, 0, done.stderr)
            self.search(f"in the backup {name}", [path], REPLICATED)
        path = back_up(self.t, self.main[0], "cluster.posthorn")["path"]
        restored, = self.new_nodes(1, "restored")
        restored.is_clustered = False
        restore(self.t, path, restored)
        for each in (path, restored.data_dir):
            self.search("in the cluster's backup", [each], DURABLE)
        return restored

    def play(self):
        """Ends with all nodes stopped, and returns the restored node."""
        for name, feature in REPLICATED.items():
            if name not in EARLY:
                self.send(name, feature)
        self.sender("diary.dead").queue(QUORUM)
        actor_markers.send(self.main[0], self.actor_mark)
        wait_replicated(self.main)
        for name, feature in (UNREPLICATED | TRANSIENT).items():
            self.send(name, feature)
        self.read(FEATURES, self.main)
        wait_followed(self.standby, self.standby)
        self.search_nodes("while running", FEATURES)
        self.fail_over()
        self.group.stop()
        self.search_nodes("after kill -9", DURABLE)
        self.group.start()
        self.read([*UNREPLICATED, "outbox"], self.main)
        restored = self.back_up()
        wait_followed(self.standby, self.standby)
        for each in (self.standby, *self.main):
            each.process.terminate()
        equal([each.process.wait(WITHIN) for each in self.group], [0] * 4, "the exit codes")
        self.search_nodes("after a clean stop", DURABLE)
        return restored


def test_no_file_contains_a_marker_and_all_copies_can_be_read(t):
    s = site(t, is_encrypted=True)
    restored = s.play()
    s.standby.start(WITHIN)
    promote(s.standby, "--force")
    s.read(REPLICATED, [s.standby])
    restored.start(WITHIN)
    s.read(DURABLE, [restored])
    for each in (s.standby, restored):
        equal(each.terminate(WITHIN)[0], 0)
    s.search("after the promotion and the restore", [s.standby.data_dir, restored.data_dir], ())
    # The text of a handler's exception is logged.
    equal(list(s.markers.find(*(each.log_path for each in t.nodes))), ["actors: actor failure"], "markers in the text logs")
    t.note(f"{len(s.markers.names())} markers")


def test_without_a_key_every_marker_is_found(t):
    if t.suite.options.encrypted:
        raise skip("needs nodes without a key")
    site(t, is_encrypted=False).play()
