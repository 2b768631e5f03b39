"""Sharded durable actors, with the service of tests/ledger_node and the bank: docs/services/shards.md."""
import collections
import itertools
import re

import older_release
from cluster_backup import back_up, found_with, restore
from cluster_harness import cluster
from cluster_standby import add_standbys, start_following, wait_followed
from cluster_turns import audit, confirming
from harness import equal, poll, require
from replicas import WITHIN, wait_whole
from turn_ledger import ledger_node, load, tell

SPREAD_SOON = ("--cluster-spread-after", "300ms")
NO_SPREAD = ("--cluster-spread", "false")


def service_nodes(t, count=3, shards=6, options=SPREAD_SOON, label="cluster", **environment):
    """The nodes are not started."""
    group = cluster(t, count, options, start=False, label=label)
    for each in group:
        each.binary, each.environment = ledger_node(t), {"LEDGER_SHARDS": str(shards), **environment}
    return group


def kind_at(node, name="first"):
    found = [each for each in node.api("GET", "actors/kinds") if each["name"] == name]
    require(len(found) <= 1, f"the kind is listed twice: {found}")
    return found[0] if found else {"nodes": []}


def leaders(node):
    """Counts the shards that each node with the service leads."""
    return {each["node"]: each["shards_led"] for each in kind_at(node)["nodes"]}


def replicas(node):
    """Counts the voting replicas of shards on each node."""
    return collections.Counter(one["node"] for each in node.api("GET", "cluster")["groups"] if not each["queues"]
                               for one in each["replicas"] if one["votes"])


def wait_for(what, read, is_right):
    try:
        poll(what, lambda: is_right(read()), WITHIN, 0.05)
    except AssertionError as error:
        raise AssertionError(f"{error}: {read()}") from None


def wait_led_by(nodes, shards=6):
    """Waits until only these nodes lead shards, and each leads its share. Only a replica can lead, so that may be off by one."""
    def has_shares(now):
        counts = [now.get(each.name, 0) for each in nodes]
        return sum(counts) == sum(now.values()) == shards and all(count and abs(count - shards / len(nodes)) <= 1 for count in counts)
    wait_for(f"{list(nodes)} lead the shards", lambda: leaders(nodes[0]), has_shares)


def create(t, node, count):
    channel, names = confirming(t, node), [f"first/{number:07}" for number in range(count)]
    for at, name in enumerate(names):
        tell(channel, name, "Add", {"number": 1})
        if at % 1000 == 999:
            channel.confirm(timeout=WITHIN)
    channel.confirm(timeout=WITHIN)
    return names


def ask(node, name):
    """Returns the actor's count. A request may fail while the shard changes its leader."""
    def answer():
        done = node.posthorn("--json", "actors", "ask", name, "Show")
        return done.returncode == 0 and re.search(r'"count": ?(\d+)', done.stdout)
    return int(poll(f"{name} answers", answer, WITHIN).group(1))


def steadily(read):
    """Lists fail with 503 while a shard has no leader."""
    def attempt():
        try:
            return [read()]
        except AssertionError as error:
            require("503" in str(error), str(error))
            return None
    return poll("all shards have a leader", attempt, WITHIN)[0]


def test_each_of_three_nodes_runs_its_share_of_the_turns(t):
    """`--rounds 1000` makes it a million actors."""
    group, count = service_nodes(t, shards=12, options=NO_SPREAD), 1000 * t.rounds(1)
    group.start()
    # Without this queue, the actors' lines are kept in a Raft group, which takes the place of a shard in a rebalance.
    group[0].api("PUT", "queues/%2F/turns", {"durable": False, "arguments": {"x-max-length": 0}}, 201)

    def turns():
        pattern = r'^posthorn_actor_turn_duration_seconds_count{kind="first"} (\S+)'
        return [float(re.search(pattern, each.http_get("/metrics", 30)[1], re.MULTILINE).group(1)) for each in group]

    def terms():
        return [each["term"] for each in group[0].api("GET", "cluster")["groups"]]

    def shares_without_election():
        group[0].posthorn("cluster", "rebalance")
        terms_before, before = terms(), turns()
        if list(leaders(group[0]).values()) != [4, 4, 4]:
            return None
        create(t, group[0], count)
        wait_for("all turns have run", turns, lambda now: sum(now) >= sum(before) + count)
        return terms() == terms_before and [(now - then) / count for now, then in zip(turns(), before)]

    shares = poll("the shards stay spread under load", shares_without_election, 2 * WITHIN)
    t.note(f"{count} actors; shares of the turns: " + ", ".join(f"{each:.1%}" for each in shares))
    require(all(0.25 <= each <= 0.4 for each in shares), f"the shares of the turns are {shares}")
    kind = kind_at(group[2])
    equal((kind["service"], kind["shards"]), ("ledger", 12))
    require(re.search(r"first has 12 shards: \d+ on mq", group[0].posthorn("actors", "kinds").stdout), "the command lists no shards")
    for each in group:
        require(re.search(r'^posthorn_actor_shards_led{kind="first"} [1-9]', each.http_get("/metrics")[1], re.MULTILINE), "no metric")


def test_lists_cover_shards_of_which_a_node_has_no_replica(t):
    group = service_nodes(t, 5, shards=5, options=NO_SPREAD)
    group.start()
    names = create(t, group[0], 90)
    counts = replicas(group[0])
    asked = min(group, key=lambda each: counts[each.name])
    require(counts[asked.name] < 5, f"every node has every shard: {counts}")
    equal(steadily(lambda: asked.api("GET", "actors/names?prefix=first/")), names)
    equal(steadily(lambda: asked.api("GET", f"actors/names?prefix=fi&count=7&after={names[9]}")), names[10:17])
    found, page = [], {"next": "f"}
    while page["next"]:
        page = steadily(lambda: asked.api("GET", f"actors/durable?prefix=first/&count=40&after={page['next']}"))
        found += [each["name"] for each in page["actors"]]
    equal(found, names)
    asked.api("GET", "actors/durable?prefix=first/&count=0", status=400)
    equal({ask(asked, name) for name in names[:10]}, {1})


def test_turns_between_shards_take_effect_once_under_kill_9(t):
    """Each shard of "first" sends to several of "second". `--rounds 100` is the long form."""
    group = service_nodes(t, shards=2, LEDGER_SECOND_SHARDS="9")
    group.start()
    busy = load(t, group)
    for number in range(t.rounds(3)):
        wait_whole(group)
        busy.go_on(group, 40)
        victim = group[number % 3]
        victim.kill()
        busy.go_on([each for each in group if each is not victim], 40)
        victim.start(WITHIN)
    audit(t, busy)


def test_a_standalone_service_grows_to_three_and_five_nodes_and_shrinks(t):
    group = service_nodes(t, 5, shards=10)
    for each in group[:3]:
        each.listed = each.listed[:3]
    group[0].is_clustered = False
    group[0].start()
    busy = load(t, group[:3], rate=30)
    busy.go_on(group[:1], 40)
    group[0].kill()
    group[0].is_clustered = True
    for each in group[:3]:
        each.spawn()
    group.wait_formed(group[:3])
    wait_led_by(group[:3], 10)
    group.start()
    wait_for("each node has about three fifths of the shards", lambda: replicas(group[0]),
             lambda now: sum(now.values()) == 30 and all(5 <= now[each.name] <= 7 for each in group))
    wait_led_by(group, 10)
    t.note(f"leaders {leaders(group[0])}, replicas {dict(replicas(group[0]))}")
    for each in group[3:]:
        poll(f"{each} leaves", lambda each=each: each.posthorn("cluster", "leave").returncode == 0, WITHIN)
        each.stop()
    wait_led_by(group[:3], 10)
    busy.go_on(group[:3], 40)
    audit(t, busy)


def test_shards_move_to_the_only_node_that_runs_the_service(t):
    group = service_nodes(t, 5, shards=5)
    for each in group[:4]:
        each.binary = t.suite.posthornd
    group.start()
    wait_led_by(group[4:], 5)
    wait_for("the brokers keep the other replicas", lambda: replicas(group[0]), lambda now: sum(now.values()) == 15)
    busy = load(t, group[:2])
    busy.go_on(group[:2], 40)
    audit(t, busy)


def test_transfer_drain_and_rebalance_move_shards(t):
    mq1, mq2, mq3 = group = service_nodes(t, options=NO_SPREAD)
    group.start()
    names = create(t, mq1, 40)
    wait_whole(group)
    actors = itertools.cycle(names)

    def transfer_one():
        done = mq2.posthorn("cluster", "transfer", next(actors), "--to", mq1.name)
        equal(done.returncode, 0, done.stderr)
        return leaders(mq1)
    wait_for("one node leads all shards", transfer_one, lambda now: now == {mq1.name: 6})
    equal(mq2.posthorn("cluster", "rebalance").returncode, 0)
    wait_led_by(group)
    equal(mq1.posthorn("cluster", "drain").returncode, 0)
    wait_for("the drained node leads nothing", lambda: leaders(mq3), lambda now: mq1.name not in now and sum(now.values()) == 6)
    equal({ask(mq3, name) for name in names[:6]}, {1})


def upgrade(group, node, **environment):
    node.terminate()
    node.environment.update(environment)
    node.start(WITHIN)
    wait_whole(group)


def test_leadership_follows_the_release_of_the_majority(t):
    mq1, mq2, mq3 = group = service_nodes(t, LEDGER_RELEASE="1")
    group.start()
    busy = load(t, group, rate=20)
    upgrade(group, mq1, LEDGER_RELEASE="2")
    wait_led_by(group)
    upgrade(group, mq2, LEDGER_RELEASE="2")
    wait_led_by([mq1, mq2])
    upgrade(group, mq3, LEDGER_RELEASE="2")
    wait_led_by(group)
    busy.go_on(group, 20)
    audit(t, busy)


def test_an_old_program_hands_over_when_it_meets_a_migrated_state(t):
    mq1, mq2, mq3 = group = service_nodes(t, shards=1, options=NO_SPREAD)
    group.start()
    name, = create(t, mq1, 1)
    upgrade(group, mq1, LEDGER_MIGRATES="1")

    def is_migrated():
        mq1.posthorn("cluster", "transfer", name, "--to", mq1.name)
        equal(ask(mq1, name), 1)
        return steadily(lambda: mq1.api("GET", f"actors/inside?name={name}"))["schema_version"] == 1
    poll("the new program has written the state", is_migrated, WITHIN)
    upgrade(group, mq1)
    equal(ask(mq2, name), 1)
    poll("the old leader says why", lambda: "can read states that this one cannot" in mq2.log() + mq3.log(), WITHIN)


def test_the_stored_key_and_number_of_shards_win(t):
    node = service_nodes(t, 1)[0]
    node.start()
    names = create(t, node, 20)
    node.terminate()
    node.environment["LEDGER_SEPARATOR"] = "."
    node.spawn()
    require(node.process.wait(WITHIN) != 0, "the program has started with another shard key")
    require("is sharded by the whole id, and this program shards it by the id before the first '.'" in node.log(), "no reason")
    node.environment = {"LEDGER_SHARDS": "9"}
    node.start()
    require("the kind 'first' stays in the 6 shards of the service 'ledger'" in node.log(), "no warning")
    equal({ask(node, name) for name in names}, {1})


def backup_under_load(t, old):
    old.start()
    busy = load(t, old)
    busy.go_on(old, 100)
    confirmed = set(busy.book.confirmed)
    backup = back_up(t, old[2])["path"]
    busy.over.set()
    for each in busy.threads:
        each.join()
    old.stop()
    busy.book.confirmed = confirmed
    return backup, busy


def test_a_kind_without_shards_gets_them_through_a_backup(t):
    backup, busy = backup_under_load(t, service_nodes(t, shards=0))
    new = service_nodes(t, label="new")
    restore(t, backup, new[0])
    new[0].is_clustered = False
    new[0].start()
    new[0].terminate()
    new[0].is_clustered = True
    new.start()
    wait_led_by(new)
    equal(busy.finish(new[1]), {}, "the ledger")


def test_a_restored_backup_is_sharded_again(t):
    backup, busy = backup_under_load(t, service_nodes(t, shards=3, options=NO_SPREAD, LEDGER_SECOND_SHARDS="4"))
    new = service_nodes(t, shards=3, label="new", LEDGER_SECOND_SHARDS="4")
    found_with(t, backup, new)
    equal(busy.finish(new[1]), {}, "the ledger")
    poll("both kinds have their shards", lambda: [kind_at(new[1], each).get("shards") for each in ("first", "second")] == [3, 4], WITHIN)


def test_a_promoted_standby_runs_all_shards(t):
    group = service_nodes(t)
    group.start()
    far, = add_standbys(group)
    far.binary, far.environment = group[0].binary, group[0].environment
    start_following(far)
    names = create(t, group[0], 20)
    wait_followed(far, far)
    far.api("POST", "cluster/promote?force=true", status=202)
    for each in group[:3]:
        each.kill()
    far.wait_ready(WITHIN)
    equal({ask(far, name) for name in names}, {1})


def test_shards_through_an_upgrade(t, older):
    _, mq2, mq3 = group = service_nodes(t)
    older.start_mixed(group, mq3, program=older.ledger_node())
    names = create(t, mq3, 20)
    equal({ask(mq2, name) for name in names}, {1})
    older_release.upgrade(t, group, mq3, ledger_node(t))
    equal({ask(mq2, name) for name in names}, {1})
