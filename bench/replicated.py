#!/usr/bin/env python3
"""Measures quorum queues on three nodes of this machine, each figure against its bar, and in turns with a peer's cluster.

    bench/replicated.py --posthornd PATH --bench build/cli/posthorn [--only rates,latency,disk,pauses,cuts,queues]
                        [--peer PORT,PORT,PORT [--peer-pid-files A,B,C [--peer-start COMMAND]]]

Figures are medians of the rounds; of pauses, the longest is judged. The stores lie in the temporary directory.
The peer runs already, on loopback, and leads a queue on the node that declares it. With the files that hold its process ids, its
processor time is measured. With a command that starts those of its nodes that do not run, its first node is killed, too.
`cuts` needs network namespaces and nftables.
"""
import argparse
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import signal
import statistics
import subprocess
import time

import launcher
import raw_load
from launcher import cpu_seconds, version_of
from loads import bare_syncs
from pauses import pulse

import harness  # launcher.py puts these on the import path.
import replicas
from machines import apart, site

NAME = "posthorn-replicated"
QUEUE = NAME + "-0"  # `posthorn bench` numbers its queues.
PLACES = ("the leader's node", "another node")


def against(is_met, bar):
    return f"({'meets' if is_met else 'MISSES'} the bar of {bar})"


def say(name, text):
    print(f"  {name:16}{text}", flush=True)


@contextlib.contextmanager
def ours(chosen):
    """Gives three nodes, of which the first leads an empty queue, and their process ids."""
    with launcher.replicated(chosen.posthornd, chosen.bench) as broker:
        replicas.declare(broker.cluster, QUEUE, broker.node)
        yield broker.cluster, broker.pids


@contextlib.contextmanager
def theirs(chosen):
    nodes = [harness.peer(int(port)) for port in chosen.peer]
    with nodes[0].connect() as connection:
        channel = connection.channel()
        channel.call("queue.delete", queue=QUEUE, timeout=60)
        channel.queue(QUEUE, durable=True, arguments=replicas.QUORUM, timeout=60)
    try:
        yield nodes, [int(pathlib.Path(path).read_text(encoding="ascii")) for path in chosen.peer_pid_files]
    finally:
        with nodes[1].connect() as connection:
            connection.channel().call("queue.delete", queue=QUEUE, timeout=60)


def load(chosen, node, *options):
    return launcher.run_load(chosen.bench, node.port, "--name", NAME, "--queue-type", "quorum", "--keep", *options)


def under_load(chosen, side, place, options):
    with side(chosen) as (nodes, pids):
        before = sum(map(cpu_seconds, pids))
        found = load(chosen, nodes[place], "--seconds", chosen.seconds, *options)
        used = sum(map(cpu_seconds, pids)) - before
    return {"rate": min(found["per_second"]["confirmed"], found["per_second"]["consumed"]), "cost": used / found["total"]["confirmed"] * 1e6,
            **{f"{what} {part}": found[f"{what}_us"][part] / 1000 for what in ("confirm", "latency") for part in ("p50", "p99")}}


def in_turns(chosen, place, options, text, verdict):
    sides = {"Posthorn": ours} | ({version_of(int(chosen.peer[0])): theirs} if chosen.peer else {})
    rounds = [{name: under_load(chosen, side, place, options) for name, side in sides.items()} for _ in range(chosen.rounds)]
    for name, side in sides.items():
        found = {key: statistics.median(each[name][key] for each in rounds) for key in rounds[0][name]}
        cost = f"; {found['cost']:.1f} µs of processor time for each message on all nodes" if found["cost"] else ""
        say(name, text.format_map(found) + (f" {verdict(found)}" if side is ours else "") + cost)


def rates(chosen):
    for size, bar in ((1024, 60_000), (100, 100_000)):
        print(f"published with confirms and consumed, {size:,} B, window and prefetch {chosen.window:,}, on {PLACES[0]}")
        in_turns(chosen, 0, ["--size", size, "--confirm", chosen.window, "--prefetch", chosen.window], "{rate:,.0f}/s",
                 lambda found, bar=bar: against(found["rate"] >= bar, f"{bar:,}/s"))


def latency(chosen):
    for place, bar in enumerate((1.5, 2.5)):
        print(f"p50/p99 at 1,000/s, 1 KiB, on {PLACES[place]}")
        in_turns(chosen, place, ["--rate", 1000, "--ack-every", 1],
                 "confirms {confirm p50:.2f}/{confirm p99:.2f} ms, deliveries {latency p50:.2f}/{latency p99:.2f} ms",
                 lambda found, bar=bar: against(max(found["confirm p99"], found["latency p99"]) <= bar, f"{bar} ms"))


def disk(chosen):
    print("p50/p99 of this disk's own write and sync, with a millisecond between two")
    for name, count in (("one writer", 1), ("three writers", 3)):
        with concurrent.futures.ProcessPoolExecutor(count) as pool:
            times = sorted(sum(pool.map(bare_syncs, [700 * chosen.seconds] * count, [0.001] * count), []))
        say(name, f"{times[len(times) // 2] / 1000:.2f}/{times[len(times) * 99 // 100] / 1000:.2f} ms")


def say_times(name, rounds, bar=None):
    columns = {what: [each[what] for each in rounds] for what in rounds[0]}
    text = ", ".join(f"{what} {statistics.median(times):.3f} s (longest {max(times):.3f})" for what, times in columns.items())
    say(name, text + (" " + against(max(map(max, columns.values())) <= bar, f"{bar} s") if bar else ""))


def pauses_in(chosen, group, fail, mend):
    """The first node leads and fails; the clients are on each of the others in turn."""
    rounds = []
    for number in range(chosen.rounds):
        replicas.lead_from(group, QUEUE, group[0])
        rounds.append(pulse(group[1 + number % 2], QUEUE).pauses_of(fail))
        mend()
    replicas.lead_from(group, QUEUE, group[0])
    return rounds


def pause_of_peer(chosen):
    with theirs(chosen) as (nodes, pids):
        try:
            return pulse(nodes[1], QUEUE).pauses_of(lambda: os.kill(pids[0], signal.SIGKILL))
        finally:
            subprocess.run(chosen.peer_start, shell=True, check=True, stdout=subprocess.DEVNULL)


def pauses(chosen):
    with ours(chosen) as (group, _):
        first = group[0]
        print("pause of a planned hand-over")
        say_times("Posthorn", pauses_in(chosen, group, lambda: replicas.transfer(QUEUE, group[1]), lambda: None), 0.05)
        print("pause after SIGSTOP of the leader")
        say_times("Posthorn", pauses_in(chosen, group, first.freeze, first.thaw), 2)
        for backlog in map(int, chosen.backlogs):
            with first.connect() as connection:
                channel = connection.channel()
                if (lacking := backlog - channel.count(QUEUE)[0]) > 0:
                    load(chosen, first, "--consumers", 0, "--count", lacking, "--size", chosen.backlog_size, "--confirm", 10_000)
                print(f"pause after kill -9 of the leader, {channel.count(QUEUE)[0]:,} messages in the queue")
            say_times("Posthorn", pauses_in(chosen, group, first.kill, first.start), 0.3 if backlog <= 100_000 else 0.8)
            if chosen.peer_start and not backlog:
                say_times(version_of(int(chosen.peer[0])), [pause_of_peer(chosen) for _ in range(chosen.rounds)])


def refusal(group, node):
    """Gives the seconds until a node that is cut off refuses a publish, and until it takes one again when the cut is mended."""
    replicas.lead_from(group, QUEUE, group[0])
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")

        def is_taken():
            channel.publish("", QUEUE, b"")
            return channel.wait("basic.ack", "basic.nack", timeout=60).name == "basic.ack"

        harness.poll("a publish is confirmed", is_taken)
        cut = time.monotonic()
        group.isolate(node)
        harness.require(not is_taken(), "a minority has confirmed a publish")
        refused = time.monotonic()
        group.mend()
        harness.poll("the node joins again", is_taken, 60)
        return {"nack": refused - cut}, {"confirms again after": time.monotonic() - refused}


def cuts_apart(chosen, t):
    group = site(t)
    replicas.declare(group, QUEUE, group[0])
    print("pause after the leader is cut off")
    say_times("Posthorn", pauses_in(chosen, group, lambda: group.isolate(group[0]), group.mend), 2)
    for place, node in zip(PLACES, group):
        print(f"a publish on {place} when that is cut off")
        refused, joined = zip(*(refusal(group, node) for _ in range(chosen.rounds)))
        say_times("Posthorn", refused, 2)
        say_times("mended", joined)


def cuts(chosen):
    with launcher.scenario(chosen.posthornd) as t:
        try:
            apart(t, functools.partial(cuts_apart, chosen, t))
        except harness.skip as reason:
            print(f"cuts are not measured: {reason}", flush=True)


def queues(chosen):
    names = [f"q{number:07d}" for number in range(chosen.queues)]
    frames = [raw_load.message(name, 100) for name in names]
    with ours(chosen) as (group, pids):
        with group[0].connect() as connection:
            raw_load.pipelined(connection.channel(), "queue.declare",
                               [{"queue": name, "durable": True, "arguments": replicas.QUORUM} for name in names])
        replicas.wait_whole(group)
        reader = raw_load.consumer(group[1].port, names, raw_load.delivery_size(8, 8, 100))
        raw_load.run([raw_load.publisher(group[1].port, raw_load.batches(frames, len(names)))], [reader], len(names))
        led = sum(each["leader"] == group[0].name for each in group[0].api("GET", "queues?columns=name,leader") if each["name"] != QUEUE)
        print(f"{len(names):,} quorum queues with a consumer each, of which the first node leads {led:,}")
        time.sleep(2)  # The stores write a moment later.
        before, seconds = list(map(cpu_seconds, pids)), 3 * chosen.seconds
        time.sleep(seconds)
        shares = [(cpu_seconds(pid) - then) / seconds * 100 for pid, then in zip(pids, before)]
        say("idle", f"{', '.join(f'{each:.1f} %' for each in shares)} of a core {against(max(shares) < 3, '3 %')}; "
                    f"{', '.join(str(each.rss_anon() >> 20) for each in group)} MiB")
        took = failover_of_all(group, names, reader)
        say("kill -9", f"each has confirmed and delivered a new message after {took:.2f} s {against(took < 5, '5 s')}")


def failover_of_all(group, names, reader):
    frames = [raw_load.message(name, 100, fill=b"n") for name in names]
    # A delivery that is marked may have more headers, so these are counted by their bodies.
    writer, came = raw_load.publisher(group[2].port, raw_load.batches(frames, len(frames)), len(frames)), bytearray()
    reader.sock.settimeout(60)
    since = time.monotonic()
    group[0].kill()
    raw_load.run([writer])
    while came.count(b"n" * 100) < len(frames):
        more = reader.sock.recv(1 << 22)
        harness.require(more, "the consumers' connection was closed")
        came += more
    return time.monotonic() - since


def main():
    parts = {each.__name__: each for each in (rates, latency, disk, pauses, cuts, queues)}
    listed = functools.partial(str.split, sep=",")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--only", type=listed, default=list(parts), metavar="PARTS")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=3, help="length of each load (3)")
    parser.add_argument("--window", type=int, default=1000, help="unconfirmed and unacknowledged messages for `rates` (1000)")
    parser.add_argument("--backlogs", type=listed, default="0,100000,1000000", metavar="N,N", help="messages in the queue at a kill")
    parser.add_argument("--backlog-size", type=int, default=1024, metavar="BYTES", help="size of these messages (1024)")
    parser.add_argument("--queues", type=int, default=10_000)
    parser.add_argument("--peer", type=listed, default=[], metavar="PORTS")
    parser.add_argument("--peer-pid-files", type=listed, default=[], metavar="FILES")
    parser.add_argument("--peer-start", metavar="COMMAND")
    chosen = parser.parse_args()
    if not set(chosen.only) <= set(parts):
        parser.error(f"--only takes some of {','.join(parts)}")
    if len(chosen.peer) not in (0, 3) or len(chosen.peer_pid_files) not in (0, len(chosen.peer)) or (chosen.peer_start and not chosen.peer_pid_files):
        parser.error("--peer takes three ports, --peer-pid-files a file for each of them, and --peer-start needs both")
    for name in chosen.only:
        parts[name](chosen)


if __name__ == "__main__":
    main()
