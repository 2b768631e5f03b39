"""Splitting and recovering the shards of durable actors: docs/services/shards.md."""
import json
import os
import pathlib
import threading
import time

from branches import NAMES, branches
from cluster_backup import back_up, found_with
from cluster_bank import teller
from cluster_shards import NO_SPREAD, ask, create, service_nodes, steadily, wait_for, wait_led_by
from cluster_standby import add_standbys, start_following, wait_followed
from cluster_turns import audit
from disk import metric, mount, take_all_space
from harness import equal, poll, require
from older_release import upgrade
from replicas import WITHIN, wait_whole
from turn_ledger import load


def shards_of(node, name):
    return node.api("GET", f"actors/shards?name={name}")


def reshard(node, name, count):
    done = node.posthorn("actors", "reshard", name, "--shards", str(count), timeout=5 * WITHIN)
    equal((done.returncode, done.stdout), (0, f"{name} has {count} shards\n"), done.stderr)


def plan(node, name, count):
    poll("the split is planned", lambda: node.posthorn("actors", "reshard", name, "--shards", str(count), "--no-wait").returncode == 0, WITHIN)


def wait_split(node, name, count):
    wait_for(f"{name} has {count} shards", lambda: shards_of(node, name),
             lambda now: len(now) == count and all(each["leader"] and not each["splits_into"] for each in now))


def verified(node):
    node.terminate()
    done = node.posthorn("--json", "verify", node.data_dir)
    equal(done.returncode, 0, done.stdout + done.stderr)
    return json.loads(done.stdout)


def test_a_kind_without_shards_is_split_under_load_and_spreads(t):
    group = service_nodes(t, 5, shards=0)
    group.start()
    busy = load(t, group)
    busy.go_on(group, 40)
    reshard(group[1], "first", 3)
    busy.go_on(group, 40)
    reshard(group[2], "first", 10)
    wait_led_by(group, 10)
    wait_for("each shard has three replicas", lambda: shards_of(group[0], "first"), lambda now: all(len(each["replicas"]) == 3 for each in now))
    equal(round(sum(each["share"] for each in shards_of(group[0], "second")), 6), 1)
    busy.go_on(group, 40)
    equal((busy.book.refused, set(busy.connections.values())), (set(), {1}), "refused publishes, and connections per node")
    audit(t, busy)
    group[0].restart()
    wait_split(group[0], "first", 10)
    verified(group[1])


def test_splits_between_kinds_survive_kill_9(t):
    """`--rounds 30` is the long form."""
    group = service_nodes(t, shards=1, LEDGER_SECOND_SHARDS="1")
    group.start()
    busy, counts = load(t, group), {"ledger": 1, "second": 1}
    for number in range(t.rounds(3)):
        name = list(counts)[number % 2]
        counts[name] += 1
        wait_whole(group)
        busy.go_on(group, 20)
        plan(group[0], name, counts[name])
        time.sleep(t.random.random() * 0.1)  # This picks the step of the split that the kill hits.
        for each in t.random.sample(group.nodes, 1 + number % 3):
            each.kill()
        group.start()
        wait_split(group[0], name, counts[name])
    audit(t, busy)


def test_idle_actors_go_to_sleep_before_a_split(t):
    group = service_nodes(t, shards=1, options=NO_SPREAD)
    group.start()
    names = create(t, group[0], 2000)
    wait_for("all turns have run", lambda: ask(group[0], names[-1]), lambda now: now == 1)
    reshard(group[0], "ledger", 2)
    require(sum(metric(each, "posthorn_actor_evictions_total") for each in group) >= 500, "the split ended the lead of all actors at once")
    equal({ask(group[1], name) for name in names[::100]}, {1})


def test_a_node_that_misses_a_split_gets_the_successors(t):
    """`--rounds 1000` splits a million actors."""
    mq1, mq2, mq3 = group = service_nodes(t, shards=1, options=NO_SPREAD)
    group.start()
    names = create(t, mq1, 1000 * t.rounds(1))
    wait_for("all turns have run", lambda: ask(mq1, names[-1]), lambda now: now == 1)
    wait_whole(group)
    mq3.kill()
    began = time.monotonic()
    reshard(mq1, "ledger", 4)
    t.note(f"with {2 * len(names)} actors and a node down, the command took {time.monotonic() - began:.2f} s")
    mq3.start(WITHIN)
    wait_whole(group)
    require("was split or recovered without this node" in mq3.log(), "no word of the old replica")
    mq1.kill()
    equal(steadily(lambda: mq3.api("GET", "actors/names?prefix=first/&count=1000")), names[:1000])
    equal({ask(mq2, name) for name in names[:5]}, {1})
    verified(mq3)


def test_the_sharded_bank_keeps_every_cent(t):
    """Kills, partitions, splits and a rollout with a migration overlap. `--rounds 100` is the long form."""
    group, rounds = branches(t, ["--shards", "2"], relayed=True), t.rounds(4)
    books, counts, kills = teller(t, group), dict.fromkeys(NAMES, 2), 0
    books.begin()
    for number in range(rounds):
        if number % max(1, rounds // 10) == 0:
            name = t.random.choice(NAMES)
            wait_split(group[0], name, counts[name])
            counts[name] += 1
            plan(group[0], name, counts[name])
        if number % 4 == 1:
            group.relays.isolate(t.random.choice(group.nodes))
            books.go_on()
            group.relays.mend()
        upgraded = number - (rounds - 3) // 2
        victims = [group[upgraded]] if 0 <= upgraded < 3 else t.random.sample(group.nodes, 1 + number % 3)
        for each in victims:
            each.kill()
            each.options += ["--currency", "EUR"] * (0 <= upgraded < 3)
        kills += len(victims)
        if len(victims) == 1 and upgraded not in (0, 1):
            books.go_on()
        group.start()
        books.go_on()
    books.finish()
    books.check("in the end")
    for name, count in counts.items():
        wait_split(group[0], name, count)
    inside = steadily(lambda: group[0].api("GET", "actors/inside?name=north/0"))
    equal((inside["schema_version"], inside["state"]["currency"]), (1, "EUR"))
    t.note(f"{kills} kills, {sum(counts.values()) - 6} splits, {sum(books.confirmed)} transfers confirmed, sum {books.output()[-1][1]}")


def test_a_split_waits_while_a_receiver_is_full(t):
    mq1, _, _ = group = service_nodes(t, shards=1, options=NO_SPREAD)
    group.start()
    with mq1.connect() as connection:
        channel = connection.channel()
        channel.queue("turns", durable=True, arguments={"x-queue-type": "quorum", "x-max-length": 1, "x-overflow": "reject-publish"})
        names = create(t, mq1, 20)
        plan(mq1, "ledger", 2)
        poll("the leader says why it waits", lambda: any("the split of Raft group" in each.log() for each in group), WITHIN)
        equal(ask(mq1, names[0]), 1)
        equal(mq1.posthorn("actors", "reshard", "ledger", "--shards", "3").returncode, 1)
        channel.consume("turns", no_ack=True)
        equal(len({channel.wait("basic.deliver", timeout=WITHIN).body for _ in names}), len(names))
    wait_split(mq1, "ledger", 2)


def split_on_full_disks(t, options, has_happened):
    """Asks for a split when no disk has a free block. Once `has_happened`, a node is killed and the space is freed."""
    group = service_nodes(t, shards=1, options=(*NO_SPREAD, *options))
    ballasts = [os.path.join(each.data_dir, "ballast") for each in group]
    for each in group:
        mount(t, each, "tmpfs", 128)
    group.start()
    busy = load(t, group, rate=20)
    busy.go_on(group, 20)
    wait_whole(group)
    for each in ballasts:
        take_all_space(each)
    if options:
        poll("all nodes have a disk alarm", lambda: all(metric(each, "posthorn_disk_alarm") for each in group), WITHIN)
    plan(group[0], "ledger", 3)
    poll("the split is tried", lambda: has_happened(group), WITHIN)
    equal([each for each in group if each.exited()], [], "nodes that have ended")
    group[1].kill()
    for each in ballasts:
        os.remove(each)
    group[1].start(WITHIN)
    wait_split(group[0], "ledger", 3)
    busy.go_on(group, 20)
    audit(t, busy)
    verified(group[0])


def waits_for_space(group):
    return any("a disk is full" in each.log() for each in group)


def test_a_split_waits_during_a_disk_alarm(t):
    """A store preallocates about 40 MiB, which count as free."""
    split_on_full_disks(t, ("--store-disk-free-min", "64 MiB"), waits_for_space)


def test_a_split_loses_nothing_on_full_disks_without_an_alarm(t):
    """The stores still have preallocated space, so the split starts unless a Raft log has just run short."""
    split_on_full_disks(t, (), lambda group: waits_for_space(group) or len(shards_of(group[0], "ledger")) > 1)


def test_wrong_splits_are_refused(t):
    node = service_nodes(t, 1, shards=2)[0]
    node.start()
    for body, status, words in (({"name": "ledger", "shards": 1}, 409, "cannot be merged"), ({"name": "x", "shards": 3}, 404, "no kind"),
                                ({"name": "ledger", "shards": 257}, 400, "256"), ({"name": "ledger"}, 400, "a number")):
        require(words in node.api("POST", "actors/reshard", body, status)["reason"], f"no reason for {body}")
    reshard(node, "first", 2)
    reshard(node, "first", 3)
    require("ledger" in node.posthorn("actors", "shards").stdout, "the command lists no shards")


def test_a_backup_and_a_standby_follow_a_split(t):
    group = service_nodes(t, shards=1, options=NO_SPREAD, LEDGER_SECOND_SHARDS="1")
    group.start()
    far, = add_standbys(group)
    far.binary, far.environment = group[0].binary, group[0].environment
    start_following(far)
    busy = load(t, group[:3])
    busy.go_on(group[:3], 40)
    splitting = threading.Thread(target=plan, args=(group[0], "second", 3))
    splitting.start()
    reshard(group[1], "ledger", 2)
    splitting.join()
    wait_split(group[0], "second", 3)
    confirmed = set(busy.book.confirmed)
    backup = back_up(t, group[2])["path"]
    busy.over.set()
    for each in busy.threads:
        each.join()
    count = ask(group[0], "first/a")
    wait_followed(far, far)
    far.api("POST", "cluster/promote?force=true", status=202)
    for each in group[:3]:
        each.kill()
    far.wait_ready(WITHIN)
    require(ask(far, "first/a") >= count, "the standby lacks turns")
    far.stop()
    new, busy.book.confirmed = service_nodes(t, shards=2, label="new", LEDGER_SECOND_SHARDS="3"), confirmed
    found_with(t, backup, new)
    equal(busy.finish(new[1]), {}, "the ledger")


def test_actors_are_recovered_from_one_replica(t):
    group = service_nodes(t, 5, shards=1, options=NO_SPREAD)
    group.start()
    names = create(t, group[0], 30)
    equal({ask(group[0], name) for name in names[-3:]}, {1})

    def voters():
        return [each["node"] for each in shards_of(group[0], "ledger")[0]["replicas"] if each["votes"] and each["lag"] == 0]
    replicas = poll("three replicas have everything", lambda: len(now := voters()) == 3 and now, WITHIN)
    survivor, *lost = [each for each in group if each.name in replicas]
    command = ("cluster", "recover", "ledger", "--actors", "--from", survivor.name)
    require("need no recovery" in survivor.posthorn(*command).stderr, "a sound shard is recovered")
    for each in lost:
        each.kill()
    poll("the shard is listed", lambda: "durable actors are unavailable" in survivor.posthorn("cluster", "recover").stdout, WITHIN)
    poll("the recovery is accepted", lambda: survivor.posthorn(*command).returncode == 0, WITHIN)
    equal({ask(survivor, name) for name in names[:3] + names[-3:]}, {1})
    create(t, survivor, 30)
    group.start()
    for each in lost:
        poll("it erases its old replica", lambda each=each: "was split or recovered without this node" in each.log(), WITHIN)
        [folder] = pathlib.Path(each.data_dir, "set-aside").iterdir()
        exported = t.posthorn("actors", "export", "first", "--from-backup", str(folder))
        equal(sorted(json.loads(line)["actor"] for line in exported.stdout.splitlines()), names, exported.stderr)
    require(not pathlib.Path(survivor.data_dir, "set-aside").exists(), "the survivor has set its replica aside")
    wait_for("it has three replicas again", voters, lambda now: len(now) == 3)
    survivor.kill()
    equal({ask(lost[0], name) for name in names[:3] + names[-3:]}, {2})


def test_splits_and_forgetting_through_an_upgrade(t, older):
    mq1, _, mq3 = group = service_nodes(t, shards=0)
    older.start_mixed(group, mq3, program=older.ledger_node())
    names = create(t, mq1, 10)
    plan(mq1, "first", 2)
    wait_split(mq1, "first", 2)
    equal(mq1.posthorn("actors", "forget", names.pop()).returncode, 0)
    equal({ask(mq3, name) for name in names}, {1})
    upgrade(t, group, mq3, mq1.binary)
    plan(mq1, "first", 4)
    wait_split(mq1, "first", 4)
    equal({ask(mq3, name) for name in names}, {1})
