"""Kills, pauses and cuts off nodes under the load of kafka_traffic.py. Each fault is a generator that yields while it lasts."""
import collections
import itertools
import time

from cluster_harness import cluster
from harness import equal, require
from kafka_traffic import GROUP, PARTITIONS, TOPIC, traffic, with_actors
from replicas import lead_from, wait_whole


def kill(_, victim):
    victim.kill()
    yield


def pause(_, victim):
    victim.freeze()
    yield
    victim.thaw()


def cut(group, victim):
    group.relays.isolate(victim, group.t.random.choice(("swallow", "stall", "reset", "mid-frame")))
    yield
    group.relays.mend()


def cut_inbound(group, victim):
    """The victim's last appends reach the others, but it never learns that, so producers repeat batches that are committed."""
    for other in group:
        if other is not victim:
            group.relays.cut(other, victim, one_way=True)
    yield
    group.relays.mend()


def kill_and_restart(_, victim):
    victim.kill()
    victim.spawn()
    yield


def kill_all(group, _):
    for each in group:
        each.send_kill()
    group.stop()
    group.start()
    yield


def faults(chance):
    yield from (kill, pause, cut_inbound)
    while True:
        yield from chance.sample((kill, kill, kill_and_restart, kill_all, pause, pause, cut, cut, cut_inbound), 9)


def test_records_and_turns_are_exact_through_kills_pauses_and_cuts(t):
    """[kafka 9] [kafka 23] The long form is --rounds 100."""
    group = cluster(t, 3, ["--password-hash", "sha256"], down_after=2, relayed=True, start=False, listeners=["kafka"])
    s, rounds, done = with_actors(t, group), t.rounds(3), collections.Counter()
    group.start()
    load = traffic(s, 50 if rounds >= 100 else 10)
    for number, fault in enumerate(itertools.islice(faults(t.random), rounds)):
        victim = s.coordinator(GROUP) if number % 3 == 1 else s.leader(TOPIC, t.random.randrange(PARTITIONS))
        began = time.monotonic()
        if number % 4 == 0:
            load.replace_member.set()
        for _ in fault(group, victim):
            load.wait_for_producers()
            if number % 4 == 0:
                load.wait_for_group()
        require(all(each.is_running() or (fault is kill and each is victim) for each in group), "a node has ended by itself")
        group.start()
        wait_whole(group)
        done[fault.__name__] += 1
        if rounds > 3:
            print(f"      {number + 1}: {fault.__name__} of {victim}, {time.monotonic() - began:.1f} s", flush=True)
    load.stop()
    logs = load.logs()
    equal(load.book.problems(logs), {})
    for node in group:
        for partition in range(PARTITIONS):
            lead_from(group, f"{TOPIC}-{partition}", node)
        require(load.logs() == logs, f"the replicas on {node} have other records")
    equal(load.feed_problems(), {})
    t.note(f"{dict(done)}: {len(load.book.acknowledged)} records, {dict(load.counts)}")
