"""Segment files on one node: crashes, power cuts, a full disk, damage and backups (docs/internals/store.md#partitions)."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import subprocess
import threading

from disk import metric, mount, take_all_space
from harness import equal, poll, require
from kafka_raw import DEADLINE, EARLIEST, one_partition, only_partition
from kafka_stage import one_node
from powercut import cutter

# A small batch is synced in the store's log, and a large one by the segment thread.
SMALL, LARGE = 100, 70_000
SHORT_SEGMENTS = {"segment.bytes": 200_000}
DISK_FULL, STORAGE_ERROR = 19, 56
RETRIABLE = (6, 7)  # Leaders move when a cluster spreads them, and when a disk is full.


def segment_files(directory):
    return sorted(pathlib.Path(directory).glob("partitions/*/*.seg"))


def verified(t, directory):
    done = t.posthorn("--json", "verify", directory)
    equal(done.returncode, 0, done.stderr)
    return json.loads(done.stdout)


def delete_before(client, topic, offset):
    response = client.call("DeleteRecords", topics=one_partition(topic, 0, offset=offset), timeout_ms=30000)
    equal(only_partition(response).error, 0, "DeleteRecords")


class history:
    """Produces to one partition, and remembers the acknowledged values by offset."""

    def __init__(self, s, topic, partition=0):
        self.s, self.topic, self.partition, self.values = s, topic, partition, {}

    def produce(self, sizes):
        with self.s.connect(self.s.leader(self.topic, self.partition) if self.s.cluster else self.s.node) as client:
            for size in sizes:
                value = os.urandom(size)
                response = client.produce(self.topic, [value], self.partition)
                if self.s.cluster and response.error in RETRIABLE:
                    response.error, response.base_offset = 0, self.s.produce(self.topic, [value], self.partition)
                equal(response.error, 0, "Produce")
                require(self.values.setdefault(response.base_offset, value) == value, "an offset was given out twice")
        return self

    def offer(self, size):
        """Produces once to a disk that may be full, and returns the error code."""
        with self.s.at_leader(self.topic, self.partition) as client:
            response = client.produce(self.topic, [value := os.urandom(size)], self.partition, timeout_ms=2000)
        require(response.error in (0, DISK_FULL, *RETRIABLE), f"error {response.error}")
        if not response.error:
            require(self.values.setdefault(response.base_offset, value) == value, "an offset was given out twice")
        return response.error

    def check(self, s=None, start=0, end=None):
        found = {each.offset: each.value for each in (s or self.s).read(self.topic, self.partition)}
        wanted = range(start, end or max(self.values, default=0) + 1)
        equal([at for at in wanted if at in self.values and found.get(at) != self.values[at]], [], "acknowledged records are lost")
        equal(list(found), list(range(min(found, default=0), max(found, default=-1) + 1)), "offsets")

    @contextlib.contextmanager
    def producing(self):
        over = threading.Event()

        def sizes():
            while not over.wait(0.05):
                yield from (SMALL, LARGE, SMALL)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            running = pool.submit(self.produce, sizes())
            try:
                yield
            finally:
                over.set()
            running.result()


def require_no_stray_bytes(t, node):
    equal(node.terminate()[0], 0, "a clean stop")
    report, files = verified(t, node.data_dir), segment_files(node.data_dir)
    equal((len(files), sum(each.stat().st_size for each in files)), (report["segments"], report["segment_bytes"]), "files and bytes")


def test_acknowledged_records_survive_a_crash_at_every_write_step(t):
    """[kafka 8]"""
    s = one_node(t, faulty=True)
    log, start = history(s, s.topic(configs=SHORT_SEGMENTS)), 0
    s.node.terminate()
    for point in ("log.begun", "log.written", "log.synced", "segment.written", "segment.synced", "commit.all_written",
                  "segment.recorded", "commit.done", "segment.dropped", "segment.unlinked"):
        s.node.environment["POSTHORN_FAULT"] = f"crash:{point}:{t.random.randint(4, 7)}"
        s.node.start()
        with contextlib.suppress(OSError):
            for _ in range(40):
                log.produce([SMALL, LARGE, SMALL, LARGE, LARGE])
                start = max(0, max(log.values) - 6)
                delete_before(s.connect(s.node), log.topic, start)
        equal(s.node.process.wait(DEADLINE), 86, f"the exit code at {point}")
        verified(t, s.node.data_dir)
        del s.node.environment["POSTHORN_FAULT"]
        s.node.start()
        log.check(start=start)
        require_no_stray_bytes(t, s.node)
    require(start > 20, "too few records to prove anything")


def cut_the_power(t, s, rounds):
    log, committed = history(s, s.topic(configs=SHORT_SEGMENTS)), 0
    s.commit("readers", log.topic, committed)
    for _ in range(rounds):
        s.node.terminate()
        power = cutter(t, s.node, t.random.randrange(10**6), t.random.randint(40, 140))
        s.node.start()
        with contextlib.suppress(OSError):
            for _ in range(100):
                log.produce(t.random.choices([SMALL, 5000, LARGE], k=3))
                if not s.connect(s.node).commit("readers", log.topic, committed + 1).error:
                    committed += 1
        power.wait()
        verified(t, s.node.data_dir)
        s.node.start()
        log.check()
        require(s.committed("readers", log.topic) >= committed, "a committed offset is lost")
    require_no_stray_bytes(t, s.node)
    return len(log.values)


def test_acknowledged_records_and_offsets_survive_power_cuts(t):
    """[kafka 8]"""
    rounds = t.rounds(6)
    count = cut_the_power(t, one_node(t), rounds)
    require(count > rounds, "too few records to prove anything")
    t.note(f"{rounds} cuts, {count} records")


def test_many_partitions_that_are_written_together_survive_a_power_cut(t):
    """[kafka 8] They have more files than are open at a time."""
    s = one_node(t, start=False)
    power = cutter(t, s.node, t.random.randrange(10**6))
    s.node.start()
    topic, client, values = s.topic(partitions=50), s.connect(), [os.urandom(SMALL), os.urandom(LARGE)]
    for value in values:
        for partition in range(50):
            client.send_produce(topic, [value], partition)
        equal({only_partition(client.receive()).error for _ in range(50)}, {0})
    power.cut()
    equal(verified(t, s.node.data_dir)["segments"], 50)
    s.node.start()
    equal([partition for partition in range(50) if s.values(topic, partition) != values], [], "partitions that have lost records")


def test_the_power_cuts_notice_skipped_syncs(t):
    try:
        cut_the_power(t, one_node(t, faulty=True, environment={"POSTHORN_FAULT": "skip_fsync"}), 6)
    except AssertionError as failure:
        require("lost" in str(failure) or "damaged" in str(failure), failure)
        return
    raise AssertionError("nothing was lost")


def test_a_start_reads_no_segment(t):
    """[kafka 19] Any read would update an access time that is older than the file's last change."""
    s = one_node(t)
    log = history(s, s.topic(configs=SHORT_SEGMENTS)).produce([LARGE] * 8)
    s.node.kill()
    mount(t, restarted := one_node(t, label="restarted", start=False).node, "tmpfs", 256)
    subprocess.run(["cp", "-a", f"{s.node.data_dir}/.", restarted.data_dir], check=True)
    files = segment_files(restarted.data_dir)
    for each in files:
        os.utime(each, (1, each.stat().st_mtime))
    restarted.start()
    s.node, s.nodes = restarted, [restarted]
    equal((s.offset(log.topic, EARLIEST), s.offset(log.topic)), (0, 8))
    log.produce([SMALL])
    equal({each.stat().st_atime for each in files}, {1}, "access times")
    log.check()
    require(all(each.stat().st_atime > 1 for each in files), "the test cannot see reads")


def fill(log):
    """Produces until the partition's leader rejects a batch."""
    for _ in range(200):
        if log.offer(500_000) == DISK_FULL:
            return
    raise AssertionError("the disk does not fill up")


def test_a_full_disk_rejects_producers_serves_consumers_and_recovers(t):
    """[kafka 21] Once the alarm comes first, and once a write fails."""
    for label, free_min in (("alarm", "4MiB"), ("full", "0")):
        s = one_node(t, "--store-disk-free-min", free_min, label=label, start=False)
        mount(t, s.node, "tmpfs", 20)
        s.node.start()
        log, other = (history(s, s.topic(configs={"segment.bytes": 1 << 20})).produce([SMALL, LARGE]) for _ in range(2))
        s.commit("readers", log.topic, 1)
        fill(log)
        take_all_space(os.path.join(s.node.data_dir, "other"))
        equal(s.connect().produce(log.topic, [b"x" * 9000], timeout_ms=2000).error, DISK_FULL)
        log.check()
        s.commit("readers", log.topic, 2)
        delete_before(s.connect(), log.topic, start := max(log.values))
        log.produce([SMALL, LARGE]).check(start=start)
        fill(log)
        equal(s.connect().delete_topic(log.topic).error, 0)
        other.produce([500_000]).check()
        require(label == "alarm" or metric(s.node, "posthorn_store_commit_failures_total") > 0, "no write has failed")
        require_no_stray_bytes(t, s.node)


def test_a_damaged_segment_affects_only_its_partition(t):
    """[kafka 26] Error 56."""
    s = one_node(t)
    *broken, intact = [history(s, s.topic()).produce([LARGE] * 2) for _ in range(4)]
    s.node.terminate()
    flipped, short, missing, _ = sorted(segment_files(s.node.data_dir), key=lambda each: int(each.parent.name))
    content = bytearray(flipped.read_bytes())
    content[-1] ^= 1
    flipped.write_bytes(content)
    os.truncate(short, LARGE + 1000)
    missing.unlink()
    done = t.posthorn("verify", s.node.data_dir)
    require(done.returncode == 65 and all(str(each) in done.stderr for each in (flipped, short, missing)), done.stderr)
    s.node.start()
    for each in broken:
        equal(s.at_leader(each.topic).fetch(each.topic, 1).error, STORAGE_ERROR, each.topic)
    poll("the damage is reported", lambda: flipped.name in json.dumps(s.api("GET", "problems")), DEADLINE)
    intact.produce([SMALL]).check()
    for each in broken:
        equal(s.connect().delete_topic(each.topic).error, 0)
    require_no_stray_bytes(t, s.node)


def test_deleting_a_topic_or_its_virtual_host_removes_the_files(t):
    s = one_node(t, "--kafka-vhost", "shop")
    s.api("PUT", "vhosts/shop", {}, 201)
    for delete in (lambda topic: s.connect().delete_topic(topic), lambda _: s.api("DELETE", "vhosts/shop", status=204)):
        log, client = history(s, s.topic(partitions=8, configs=SHORT_SEGMENTS)).produce([LARGE] * 4 + [SMALL]), s.connect()
        for number in range(40):
            client.send_produce(log.topic, [bytes(LARGE if number % 3 else SMALL)], number % 8)
        delete(log.topic)
        poll("the folders are removed", lambda: not os.listdir(os.path.join(s.node.data_dir, "partitions")), DEADLINE)
    s.node.terminate()
    equal(verified(t, s.node.data_dir)["segments"], 0)


def restored(t, backup, label):
    s = one_node(t, label=label, start=False)
    done = t.posthorn("restore", backup, s.node.data_dir)
    equal(done.returncode, 0, done.stderr)
    require(verified(t, s.node.data_dir)["segments"] > 0, "the backup has no segments")
    s.node.start()
    return s


def require_new_epoch(s, log, end=None):
    """Checks a partition that was restored or recovered, and that it continues without a gap."""
    log.check(s, end=end)
    last = s.batches(log.topic, log.partition)[-1]
    equal(s.produce(log.topic, [b"later"], log.partition), last.next_offset)
    require(s.batches(log.topic, log.partition, last.next_offset)[0].leader_epoch > last.leader_epoch, "the leader epoch is unchanged")


def test_backups_under_load_restore_records_and_group_offsets(t):
    """[kafka 20]"""
    s = one_node(t)
    log = history(s, s.topic(configs=SHORT_SEGMENTS)).produce([LARGE, SMALL] * 5)
    for number, name in enumerate(("copy", "copy.posthorn")):
        with log.producing():
            s.commit("readers", log.topic, end := s.offset(log.topic))
            done = t.posthorn("backup", s.node.data_dir, target := os.path.join(t.directory, name), "--rate", "2")
        equal(done.returncode, 0, done.stderr)
        copy = restored(t, target, f"restored{number}")
        require_new_epoch(copy, log, end)
        equal(copy.committed("readers", log.topic), end)
        require_no_stray_bytes(t, copy.node)
    s.node.kill()
    equal(t.posthorn("compact", s.node.data_dir).returncode, 0)
    s.node.start()
    log.check()


def test_a_backup_keeps_the_segments_that_are_dropped_meanwhile(t):
    """[kafka 20] The backup waits for its full pipe."""
    s = one_node(t)
    log = history(s, s.topic(configs=SHORT_SEGMENTS)).produce([LARGE] * 40)
    command = [os.path.join(os.path.dirname(t.suite.posthornd), "posthorn"), "backup", s.node.data_dir, "-"]
    archive = pathlib.Path(t.directory, "piped.posthorn")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as backup:
        beginning = backup.stdout.read(500_000)
        equal(s.connect().delete_topic(log.topic).error, 0)
        history(s, s.topic()).produce([LARGE] * 3)
        archive.write_bytes(beginning + backup.stdout.read())
    equal(backup.returncode, 0)
    poll("the dropped files are removed", lambda: len(segment_files(s.node.data_dir)) == 1, DEADLINE)
    log.check(restored(t, str(archive), "restored"))
    os.truncate(archive, archive.stat().st_size - 100_000)
    equal(t.posthorn("restore", str(archive), target := os.path.join(t.directory, "truncated")).returncode, 65)
    equal(os.listdir(target), [])
