#!/usr/bin/env python3
"""Checks that includes point down the layers only, also between the subfolders of a layer, and that the pure core stays pure.

Files that lie directly in a layer's folder are what its subfolders share, or what puts them together: they have no place in the
order of the subfolders.

usage: includes.py [--self-test] [ROOT]
"""
import os
import re
import sys
import tempfile

# From the bottom up, each with its subfolders from the bottom up. A file may include its own folder and those below it.
LAYERS = {
    "base": [],
    "mailbox": ["message", "queue", "routing", "stream", "kafka"],
    "access": ["definitions", "links"],
    "persist": ["lmdb", "tables", "segments", "store", "replicas", "tools"],
    "actors": [],
    "net": ["http"],
    "broker": ["interfaces", "telemetry", "limits", "auth", "otlp", "queues", "journal", "kafka", "publishing", "transactions", "catalog",
               "monitoring", "restore"],
    "durable": ["encoding", "scheduler", "kinds", "state", "timers", "turns", "outputs", "requests", "controls", "handler", "calls",
                "activities", "workflows", "workers", "live", "client", "testing"],
    "cluster": ["links", "consensus", "groups", "store", "schema", "actors", "queues", "leads", "failover", "adoption",
                "recovery", "succession", "standby", "discovery", "clock", "calls", "simulator"],
    "dashboard": [],
    "gateway": ["core", "amqp091", "mqtt", "stomp", "kafka", "amqp10", "zmtp", "worker", "links"],
    "client": [],
    "management": ["views", "api", "live", "peers", "repair", "local"],
    "node": ["config", "processes", "test_server"],
    "cli": ["terminal", "bench", "cluster", "rabbitmq", "migrate", "types", "support", "states", "commands"],
}
# The children of each folder that has any. A layer is a child of "".
CHILDREN = {"": list(LAYERS), **LAYERS,
            "broker/queues": ["writing", "reservations", "clients", "dead_letters", "replication", "repair", "loading", "topology"],
            "durable/controls": ["core", "schedules", "limits", "search", "states"],
            "durable/workers": ["protocol", "dispatcher", "node_side", "worker_side"],
            "management/api": ["core", "cluster", "access", "messaging", "definitions", "topics", "durable", "monitoring"]}
# No protocol includes another, whatever their order. What they share is in gateway/core.
PROTOCOLS = {f"gateway/{name}" for name in LAYERS["gateway"] if name not in ("core", "links")}

# A layer never includes these, whatever library brings them.
BARRED = {
    "base": ["caf/", "lmdb.h", "boost/asio"],
    "mailbox": ["caf/", "lmdb.h", "boost/asio", "thread", "mutex", "shared_mutex", "condition_variable", "future",
                "fstream", "iostream", "unistd.h", "sys/", "random"],
    "persist": ["caf/", "boost/asio"],
    "actors": ["mailbox/", "access/"],
    "net": ["caf/"],
}
BARRED["access"] = BARRED["mailbox"]

INCLUDE = re.compile(r'^\s*#\s*include\s+([<"])([^>"]+)[>"]')


def is_above(target, path):
    """Whether the included file `target` is in a higher layer than `path`, or in a higher subfolder of the same layer."""
    here, there = path.split("/")[:-1], target.split("/")[:-1]
    for depth, (own, other) in enumerate(zip(here, there)):
        if own != other:
            order = CHILDREN.get("/".join(here[:depth]), [])
            return own in order and other in order and order.index(other) > order.index(own)
    return False


def faults_of(path, lines):
    layer, in_text = path.split("/")[0], False
    parent, folder = os.path.split(os.path.dirname(path))
    if folder not in CHILDREN.get(parent, []):
        yield f"{path}: its folder is not listed in LAYERS of tests/checks/includes.py"
    for number, line in enumerate(lines, 1):
        was_in_text, opened = in_text, line.rfind('R"(')
        in_text = ')"' not in line[max(opened, 0):] if in_text or opened >= 0 else False
        found = INCLUDE.match(line)
        if was_in_text or not found:
            continue
        quoted, target = found.group(1) == '"', found.group(2)
        if quoted and "/" not in target:
            yield f'{path}:{number}: "{target}" is not written from the root of the tree'
        if is_above(target, path):
            yield f"{path}:{number}: {os.path.dirname(path)}/ includes {target}, which is above it"
        elif len({os.path.dirname(path), os.path.dirname(target)} & PROTOCOLS) == 2:
            yield f"{path}:{number}: {os.path.dirname(path)}/ includes {target}, which belongs to another protocol"
        for barred in BARRED.get(layer, []):
            if target == barred or (target.startswith(barred) and not barred[-1].isalpha()) \
                    or target.startswith(barred + "/") or (barred == "boost/asio" and target == "boost/asio.hpp"):
                yield f"{path}:{number}: {layer}/ must do without <{target}>"


def check(root):
    faults, count = [], 0
    for layer in LAYERS:
        for folder, _, names in os.walk(os.path.join(root, layer)):
            for name in sorted(names):
                if name.endswith((".hpp", ".cpp")):
                    path = os.path.join(folder, name)
                    with open(path, encoding="utf-8") as file:
                        faults += faults_of(os.path.relpath(path, root), file)
                    count += 1
    return count, faults


def self_test():
    """The check must find each of these, and nothing in the last one."""
    cases = [
        ("mailbox/a.hpp", '#include "persist/lmdb/environment.hpp"', 1),
        ("persist/a.cpp", "#include <broker/queues/queue.hpp>", 1),
        ("actors/a.cpp", '  #  include "gateway/amqp091/wire.hpp"', 1),
        ("net/http/a.cpp", '#include "node/config/settings.hpp"', 1),
        ("net/http/a.cpp", '#include "server.hpp"', 1),
        ("persist/lmdb/a.cpp", '#include "persist/tables/seen_table.hpp"', 1),
        ("persist/tables/a.cpp", '#include "persist/lmdb/keys.hpp"\n#include "persist/store.hpp"', 0),
        ("gateway/core/a.cpp", '#include "gateway/mqtt/packet.hpp"', 1),
        ("gateway/mqtt/a.cpp", '#include "gateway/amqp091/wire.hpp"', 1),
        ("gateway/mqtt/a.cpp", '#include "gateway/stomp/frame.hpp"', 1),
        ("gateway/stomp/a.cpp", '#include "gateway/core/ledgers.hpp"\n#include "gateway/stomp/frame.hpp"', 0),
        ("persist/unlisted/a.cpp", "", 1),
        ("broker/a.cpp", '#include "durable/actor_registry.hpp"', 1),
        ("broker/queues/a.cpp", '#include "broker/publishing/firehose.hpp"', 1),
        ("durable/turns/a.cpp", '#include "durable/workflows/step.hpp"', 1),
        ("management/api/core/a.cpp", '#include "management/api/cluster/members.hpp"', 1),
        ("management/api/cluster/a.cpp", '#include "management/api/core/call.hpp"', 0),
        ("management/api/unlisted/a.cpp", "", 1),
        ("actors/a.cpp", '#include "mailbox/message/envelope.hpp"', 1),
        ("mailbox/a.cpp", "#include <caf/all.hpp>", 1),
        ("mailbox/a.cpp", "#include <thread>", 1),
        ("persist/a.cpp", "#include <boost/asio.hpp>", 1),
        ("node/a.cpp", '#include "net/http/server.hpp"\n#include <mutex>\n// #include "x/y"', 0),
        ("node/a.cpp", 'x = R"(text\n#include "b.hpp"\n)";\n#include "c.hpp"', 1),
        ("mailbox/a.cpp", '#include "base/ring.hpp"\n#include <boost/system/result.hpp>\n#include <chrono>', 0),
    ]
    wrong = 0
    for path, text, expected in cases:
        with tempfile.TemporaryDirectory() as root:
            os.makedirs(os.path.join(root, os.path.dirname(path)))
            with open(os.path.join(root, path), "w", encoding="utf-8") as file:
                file.write(text + "\n")
            found = check(root)[1]
            if len(found) != expected:
                print(f"{path}: {text!r}: expected {expected} faults, got {found}")
                wrong += 1
    return wrong


def main():
    arguments = sys.argv[1:]
    if "--self-test" in arguments:
        return 1 if self_test() else 0
    root = arguments[0] if arguments else os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
    count, faults = check(os.path.abspath(root))
    for fault in faults:
        print(fault)
    if count == 0:
        print("no sources found: the check looked in the wrong place")
    return 1 if faults or count == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
