"""Forgetting, queries and indexes, with the kind "note" of tests/ledger_node: docs/services/actor-features.md."""
import json
import os
import re

from cluster_shards import NO_SPREAD, ask, service_nodes, steadily, wait_for
from cluster_splits import reshard, verified
from cluster_turns import confirming
from harness import equal, poll, require
from replicas import WITHIN, wait_whole
from turn_ledger import tell


def write_notes(t, node, numbers, value=lambda number: 1 + number % 3):
    channel = confirming(t, node)
    for at, number in enumerate(numbers):
        tell(channel, f"note/{number:07}", "Add", {"number": value(number)})
        if at % 1000 == 999:
            channel.confirm(timeout=WITHIN)
    channel.confirm(timeout=WITHIN)


def metric(node, name):
    return sum(map(float, re.findall(rf"^posthorn_{name}(?:{{.*}})? (\S+)", node.http_get("/metrics", 30)[1], re.MULTILINE)))


def search(node, value, *options):
    done = poll("the index is complete", lambda: (now := node.posthorn("actors", "search", "note", "sum", str(value), *options)).returncode == 0 and now, WITHIN)
    return done.stdout.split()


def test_forgotten_actors_leave_an_empty_store_whose_space_is_used_again(t):
    """`--rounds 500` makes it a million actors in each pass."""
    node, count, sizes = service_nodes(t, 1, LEDGER_NOTES="0")[0], 2000 * t.rounds(1), []
    node.is_clustered = False
    for first in (0, count, 2 * count):
        node.start(WITHIN)
        write_notes(t, node, range(first, first + count))
        wait_for("all turns have run", lambda: metric(node, "actor_turn_duration_seconds_count"), lambda now: now >= count)
        if first == count:
            write_notes(t, node, range(first, first + count), lambda _: 0)
        else:
            done = node.posthorn("--json", "actors", "forget", "note/", "--prefix", "--yes", timeout=20 * WITHIN)
            equal(json.loads(done.stdout), {"forgotten": count}, done.stderr)
        wait_for("all are forgotten", lambda: (metric(node, "actors_forgotten_total"), node.api("GET", "actors/kinds")[0]["awake"]),
                 lambda now: now == (count, 0))
        report = verified(node)
        equal([report[key] for key in ("actors", "timers", "actor_entries", "messages")], [0, 0, 0, 0], str(report))
        sizes.append(os.stat(os.path.join(node.data_dir, "data.mdb")).st_blocks * 512)
    t.note(f"{count} actors in each pass; the store has " + ", ".join(f"{each / 2**20:.1f}" for each in sizes) + " MiB after them")
    require(sizes[2] <= 1.25 * sizes[0] + 8 * 2**20, f"the store grows: {sizes}")


def test_any_node_queries_searches_and_forgets(t):
    mq1, mq2, mq3, broker = group = service_nodes(t, 4, options=NO_SPREAD, LEDGER_NOTES="2")
    broker.binary = t.suite.posthornd
    group.start()
    write_notes(t, broker, range(30))
    equal({ask(broker, f"note/{number:07}") for number in range(5)}, {1})
    equal({ask(mq2, f"note/typo{number}") for number in range(5)}, {0})
    require("failed: it is unreadable" in mq1.posthorn("actors", "ask", "note/broken", "Show").stderr, "a failed query gives no reason")
    reshard(mq1, "note", 3)
    equal(search(broker, 3, "--after", "note/0000020"), ["note/0000023", "note/0000026", "note/0000029"])
    require("has no index 'x'" in mq1.api("GET", "actors/search?kind=note&index=x&value=1", status=400)["reason"], "no reason")

    equal(broker.posthorn("actors", "forget", "note/0000029").stdout, "1 actor is forgotten\n")
    require("there is no actor" in mq3.posthorn("actors", "forget", "note/0000029").stderr, "it is forgotten twice")
    mq3.api("GET", "actors/inside?name=note/0000029", status=404)
    mq1.api("POST", "actors/forget", {"prefix": "note"}, 400)
    mq1.api("PUT", "users/reader", {"password": "secret", "tags": "management"}, 201)
    mq1.api("PUT", "permissions/%2F/reader", {"configure": "^note/000001(0|$)", "write": "", "read": ".*"}, 201)
    mq1.api("POST", "actors/forget", {"prefix": "note/000001"}, 401, "reader:secret")
    equal(mq2.api("POST", "actors/forget", {"prefix": "note/000001"}), {"forgotten": 10, "next": None})
    mq1.kill()
    write_notes(t, mq2, [10], lambda _: 3)
    equal(ask(mq3, "note/0000010"), 1)
    equal(search(mq2, 3), [f"note/{number:07}" for number in (2, 5, 8, 10, 20, 23, 26)])
    wait_for("twenty are left", lambda: len(steadily(lambda: mq3.api("GET", "actors/names?prefix=note/"))), lambda now: now == 20)


def test_a_cluster_removes_forgotten_actors_after_a_minute(t):
    """The short form only sees their records. `--rounds 2` or more waits for the removal, with 1000 actors per round."""
    group, count = service_nodes(t, LEDGER_NOTES="3"), 1000 * t.rounds(1)
    group.start()
    write_notes(t, group[0], range(count))
    write_notes(t, group[1], range(count), lambda _: 0)
    wait_for("none is listed", lambda: steadily(lambda: group[2].api("GET", "actors/names?prefix=note/")), lambda now: not now)
    wait_whole(group)

    def stored():
        report = verified(group[2])
        group.start()
        return report["actors"], report["actor_entries"]
    if t.rounds(1) == 1:
        equal(stored(), (count, 0))
    else:
        poll("the store holds none of them", lambda: stored() == (0, 0), 10 * WITHIN, 20)


def test_a_leader_that_is_cut_off_answers_no_query(t):
    group = service_nodes(t, options=NO_SPREAD, LEDGER_NOTES="1")
    group.start()
    write_notes(t, group[0], [1])
    wait_whole(group)
    leader = next(each for each in group if each.name == group[0].api("GET", "actors/shards")[0]["leader"])
    other = next(each for each in group if each is not leader)
    equal(ask(leader, "note/0000001"), 1)
    with leader.connect() as connection:
        channel = connection.channel()
        channel.consume("amq.rabbitmq.reply-to", no_ack=True)
        leader.freeze()
        poll("another node leads", lambda: other.api("GET", "actors/shards")[0]["leader"] not in (None, leader.name), WITHIN)
        write_notes(t, other, [1])
        equal(ask(other, "note/0000001"), 2)
        tell(channel, "note/0000001", "Show", {}, reply_to="amq.rabbitmq.reply-to")
        leader.thaw()
        equal(json.loads(channel.wait("basic.deliver", timeout=WITHIN).body)["count"], 2)
