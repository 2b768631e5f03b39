#!/usr/bin/env python3
"""Makes the store that is kept of a format, with the released programs that know it: content.py says what is in it.

usage: make.py PREFIX ACTORS FILE

PREFIX/bin has posthornd and posthorn; ACTORS is actors.cpp of this directory, built with the library of the same release.
Each format has one FILE, format-N.tar.gz, made once; `stored` in ../e2e opens all of them. Beside it stands killed-N.tar.gz,
whose node was killed, so that the log has what the tables do not have yet. turns-N.tar.gz is the same for the turns of actors.
protocols-N.tar.gz has what protocols_content.py describes, and links-N.tar.gz what links_content.py does.
topics_content.py describes topics-N.tar.gz, and amqp10_content.py amqp10-N.tar.gz.
encrypted-N.tar.gz is like format-N.tar.gz, but encrypted, and both kinds of keys were rotated afterwards. encrypted_topics-N.tar.gz has the topics.
runs-N.tar.gz has the workflows of runs.cpp, whose program must be beside ACTORS. workers_content.py describes workers-N.tar.gz,
and controls_content.py controls-N.tar.gz. capnp_content.py describes capnp-N.tar.gz, which needs ledger_node in the build of ACTORS.
transactions_content.py describes transactions-N.tar.gz, which needs faulty_node in that build.
kafka_transactions_content.py describes kafka_transactions-N.tar.gz.
"""
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile

import amqp10_content
import capnp_content
import content
import controls_content
import kafka_transactions_content
import links_content
import protocols_content
import sample_keys
import topics_content
import transactions_content
import workers_content
from harness import equal, node, require


def pack(data_dir, target):
    with tarfile.open(target, "w:gz", compresslevel=9) as out:
        for name in sorted({"data.mdb", "recent.log", "partitions", "keys"} & set(os.listdir(data_dir))):
            out.add(os.path.join(data_dir, name), name)
    print(f"{target}: {os.path.getsize(target)} octets")


def make_killed(prefix, directory, target, fill):
    running = node(os.path.join(prefix, "bin", "posthornd"), directory, listeners=["kafka"])
    running.start()
    try:
        fill(running)
    finally:
        running.kill()
    pack_with_log(prefix, running.data_dir, target)


def make_filled(prefix, directory, target, fill):
    # The stored session must never expire.
    running = node(os.path.join(prefix, "bin", "posthornd"), directory, options=["--mqtt-max-session-expiry-interval-seconds", str(2**32 - 1)])
    running.start()
    try:
        fill(running)
    finally:
        equal(running.terminate()[0], 0, "an orderly stop")
    pack(running.data_dir, target)


def make_interrupted_commit(faulty_node, directory, target):
    running = node(faulty_node, directory, environment=transactions_content.FAULT)
    running.start()
    try:
        transactions_content.fill(running)
    finally:
        running.stop()
    pack(running.data_dir, target)


def pack_with_log(prefix, data_dir, target):
    verified = subprocess.run([os.path.join(prefix, "bin", "posthorn"), "--json", "verify", data_dir],
                              capture_output=True, text=True, check=True)
    require(json.loads(verified.stdout)["logged"] >= 3, "the tables have taken over the log before the kill: try again")
    pack(data_dir, target)


def make_whole(prefix, actors, directory, target, is_encrypted=False):
    running = node(os.path.join(prefix, "bin", "posthornd"), directory)
    equal(subprocess.run([actors, "make", running.data_dir], capture_output=True, text=True, check=True).stdout,
          content.ACTORS)
    if is_encrypted:
        sample_keys.credential(os.environ["CREDENTIALS_DIRECTORY"], sample_keys.CURRENT, sample_keys.OLD)
    running.start()

    def posthorn(*arguments):
        return subprocess.run([os.path.join(prefix, "bin", "posthorn"), "--url", f"http://127.0.0.1:{running.http_port}",
                               *arguments], capture_output=True, text=True, check=False)

    content.fill(posthorn, running, directory)
    for words in (["rotate", "/"], ["rewrap"]) if is_encrypted else ():
        equal(posthorn("keys", *words).returncode, 0)
    equal(running.terminate()[0], 0, "an orderly stop")
    pack(running.data_dir, target)


def main():
    prefix, actors, target = sys.argv[1:]
    ledger_node = os.path.join(os.path.dirname(actors), "..", "ledger_node", "ledger_node")
    directory = tempfile.mkdtemp(prefix="posthorn-store-")
    try:
        make_whole(prefix, actors, directory, target)
        for kind, fill in (("killed", content.leave_in_log), ("topics", topics_content.fill),
                           ("kafka_transactions", kafka_transactions_content.fill)):
            make_killed(prefix, os.path.join(directory, kind), target.replace("format-", f"{kind}-"), fill)
        subprocess.run([actors, "die", os.path.join(directory, "turns")], check=True)
        pack_with_log(prefix, os.path.join(directory, "turns"), target.replace("format-", "turns-"))
        subprocess.run([os.path.join(os.path.dirname(actors), "stored_runs"), "make", os.path.join(directory, "runs")], check=True)
        pack(os.path.join(directory, "runs"), target.replace("format-", "runs-"))
        for kind, fill in (("protocols", protocols_content.fill), ("links", links_content.fill), ("amqp10", amqp10_content.fill),
                           ("workers", workers_content.fill), ("controls", controls_content.fill),
                           ("capnp", lambda running: capnp_content.fill(ledger_node, running))):
            make_filled(prefix, os.path.join(directory, kind), target.replace("format-", f"{kind}-"), fill)
        make_interrupted_commit(os.path.join(os.path.dirname(actors), "..", "..", "node", "faulty_node"),
                                os.path.join(directory, "transactions"), target.replace("format-", "transactions-"))
        os.environ.update(sample_keys.credential(directory, sample_keys.OLD))
        make_whole(prefix, actors, os.path.join(directory, "encrypted"), target.replace("format-", "encrypted-"), is_encrypted=True)
        make_killed(prefix, os.path.join(directory, "encrypted_topics"), target.replace("format-", "encrypted_topics-"),
                    lambda running: topics_content.fill(running, topics_content.SMALL_VALUES))
    finally:
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
