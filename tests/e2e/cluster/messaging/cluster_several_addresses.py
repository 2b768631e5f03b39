"""The samples for pika and amqplib in examples/failover are given all nodes, and go on whatever befalls the one that they use."""
import functools
import os
import time

import client_languages
import replicas
from cluster_harness import cluster
from harness import equal, poll
from subjects import ROOT

SAMPLES = os.path.join(ROOT, "examples/failover")
PROGRAMS = {client_languages.python: "steady.py", client_languages.node_js: "steady.js"}


def started(t, nodes, count):
    return [client_languages.running(t, functools.wraps(language)(functools.partial(language, source=os.path.join(SAMPLES, source))),
                                     nodes[0], count, *(f"127.0.0.1:{each.port}" for each in nodes))
            for language, source in PROGRAMS.items()]


def numbers(program):
    return [int(line.split()[1]) for line in program.output().splitlines(keepends=True) if line.startswith("received") and line[-1] == "\n"]


def go_on(programs, moves):
    for each in programs:
        each.wait_for("going on at another node", moves)
    for each, before in [(each, len(numbers(each))) for each in programs]:
        each.wait_for("received", before + 20)


def test_pika_and_amqplib_go_on_when_their_node_is_killed_frozen_or_cut_off(t):
    group = cluster(t, 3, relayed=True)
    mq1, mq2, mq3 = group
    for what, nodes, fail, mend in (("kill", [mq1, mq2, mq3], mq1.kill, mq1.start), ("freeze", [mq2, mq3, mq1], mq2.freeze, mq2.thaw),
                                    ("cut", [mq3, mq1, mq2], lambda: group.relays.isolate(mq3, "swallow"), group.relays.mend)):
        programs = started(t, nodes, 1_000_000)
        go_on(programs, 0)
        replicas.wait_whole(group)
        since = time.monotonic()
        fail()
        go_on(programs, 1)
        t.note(f"{what}: both go on after {time.monotonic() - since:.1f} s")
        for each in programs:
            each.kill()
            equal(numbers(each), list(range(len(numbers(each)))), each.name)
        mend()
        replicas.wait_whole(group)
        for queue in ("steady-python", "steady-node"):
            mq1.api("DELETE", f"queues/%2F/{queue}", status=204)


def test_they_pass_over_a_node_that_is_down_and_end_with_an_empty_queue(t):
    down, node = t.node("down", start=False), t.node()
    for each in started(t, [down, node], 50):
        each.ends()
        equal(numbers(each), list(range(50)), each.name)
    for queue in ("steady-python", "steady-node"):
        poll(f"{queue} is empty", lambda queue=queue: client_languages.count(node, queue) == (0, 0))
