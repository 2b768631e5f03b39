#!/usr/bin/env python3
"""Writes the sample stores of a build's format into this directory. `stored` in ../e2e opens all of them.

usage: /usr/bin/python3 tests/stores/make.py BUILD_DIR

Run it again whenever the unreleased format changes. It refuses to replace the samples of a release.

content.py describes format-N.tar.gz. Beside it is killed-N.tar.gz,
whose node was killed, so that the log has what the tables do not have yet. turns-N.tar.gz is the same for the turns of actors.
protocols-N.tar.gz has what protocols_content.py describes, and links-N.tar.gz what links_content.py does.
topics_content.py describes topics-N.tar.gz, and amqp10_content.py amqp10-N.tar.gz.
encrypted-N.tar.gz is like format-N.tar.gz, but encrypted, and both kinds of keys were rotated afterwards. encrypted_topics-N.tar.gz has the topics.
runs-N.tar.gz has the workflows of runs.cpp. workers_content.py describes workers-N.tar.gz,
and controls_content.py controls-N.tar.gz. capnp_content.py describes capnp-N.tar.gz.
transactions_content.py describes transactions-N.tar.gz.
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
from stored import RELEASED_FORMATS, STORES


def pack(data_dir, target):
    with tarfile.open(target, "w:gz", compresslevel=9) as out:
        for name in sorted({"data.mdb", "recent.log", "partitions", "keys"} & set(os.listdir(data_dir))):
            out.add(os.path.join(data_dir, name), name)
    print(f"{target}: {os.path.getsize(target)} octets")


def make_killed(build, directory, target, fill):
    running = node(os.path.join(build, "node", "posthornd"), directory, listeners=["kafka"])
    running.start()
    try:
        fill(running)
    finally:
        running.kill()
    pack_with_log(build, running.data_dir, target)


def make_filled(build, directory, target, fill):
    # The stored session must never expire.
    running = node(os.path.join(build, "node", "posthornd"), directory, options=["--mqtt-max-session-expiry-interval-seconds", str(2**32 - 1)])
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


def pack_with_log(build, data_dir, target):
    verified = subprocess.run([os.path.join(build, "cli", "posthorn"), "--json", "verify", data_dir],
                              capture_output=True, text=True, check=True)
    require(json.loads(verified.stdout)["logged"] >= 3, "the tables have taken over the log before the kill: try again")
    pack(data_dir, target)


def make_whole(build, actors, directory, target, is_encrypted=False):
    running = node(os.path.join(build, "node", "posthornd"), directory)
    equal(subprocess.run([actors, "make", running.data_dir], capture_output=True, text=True, check=True).stdout,
          content.ACTORS)
    if is_encrypted:
        sample_keys.credential(os.environ["CREDENTIALS_DIRECTORY"], sample_keys.CURRENT, sample_keys.OLD)
    running.start()

    def posthorn(*arguments):
        return subprocess.run([os.path.join(build, "cli", "posthorn"), "--url", f"http://127.0.0.1:{running.http_port}",
                               *arguments], capture_output=True, text=True, check=False)

    content.fill(posthorn, running, directory)
    for words in (["rotate", "/"], ["rewrap"]) if is_encrypted else ():
        equal(posthorn("keys", *words).returncode, 0)
    equal(running.terminate()[0], 0, "an orderly stop")
    pack(running.data_dir, target)


def format_of(build: str, directory: str) -> str:
    running = node(os.path.join(build, "node", "posthornd"), directory)
    running.start()
    running.terminate()
    return str(json.loads(subprocess.check_output([os.path.join(build, "cli", "posthorn"), "--json", "verify", running.data_dir]))["version"])


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = os.path.abspath(sys.argv[1])
    actors, ledger_node = os.path.join(build, "tests/stores/stored_actors"), os.path.join(build, "tests/ledger_node/ledger_node")
    directory = tempfile.mkdtemp(prefix="posthorn-store-")
    try:
        number = format_of(build, os.path.join(directory, "empty"))
        if number in RELEASED_FORMATS.values():
            sys.exit(f"format {number} is released, so its samples must stay: increment store_version first")
        os.chdir(STORES)
        target = f"format-{number}.tar.gz"
        make_whole(build, actors, directory, target)
        for kind, fill in (("killed", content.leave_in_log), ("topics", topics_content.fill),
                           ("kafka_transactions", kafka_transactions_content.fill)):
            make_killed(build, os.path.join(directory, kind), target.replace("format-", f"{kind}-"), fill)
        subprocess.run([actors, "die", os.path.join(directory, "turns")], check=True)
        pack_with_log(build, os.path.join(directory, "turns"), target.replace("format-", "turns-"))
        subprocess.run([os.path.join(os.path.dirname(actors), "stored_runs"), "make", os.path.join(directory, "runs")], check=True)
        pack(os.path.join(directory, "runs"), target.replace("format-", "runs-"))
        for kind, fill in (("protocols", protocols_content.fill), ("links", links_content.fill), ("amqp10", amqp10_content.fill),
                           ("workers", workers_content.fill), ("controls", controls_content.fill),
                           ("capnp", lambda running: capnp_content.fill(ledger_node, running))):
            make_filled(build, os.path.join(directory, kind), target.replace("format-", f"{kind}-"), fill)
        make_interrupted_commit(os.path.join(build, "node", "faulty_node"),
                                os.path.join(directory, "transactions"), target.replace("format-", "transactions-"))
        os.environ.update(sample_keys.credential(directory, sample_keys.OLD))
        make_whole(build, actors, os.path.join(directory, "encrypted"), target.replace("format-", "encrypted-"), is_encrypted=True)
        make_killed(build, os.path.join(directory, "encrypted_topics"), target.replace("format-", "encrypted_topics-"),
                    lambda running: topics_content.fill(running, topics_content.SMALL_VALUES))
    finally:
        shutil.rmtree(directory)


if __name__ == "__main__":
    main()
