"""Copies of a store that is in use: what was confirmed before is there, and the node goes on."""
import os
import pathlib
import signal
import subprocess

from harness import equal, poll, require
from publisher import amqp_adapter, publisher


def numbers_in(node, queue):
    with node.connect() as connection:
        channel = connection.channel()
        count = channel.count(queue)[0]
        channel.consume(queue, no_ack=True)
        return [int(each.body[:10]) for each in channel.deliveries(count)]


def test_a_running_node_is_copied_and_the_copy_starts(t):
    node = t.node()
    with node.connect() as connection:
        connection.channel().queue("q", durable=True)
    busy = publisher(amqp_adapter(node, "q"), lambda number: b"%010d" % number + b"x" * 2000, first=1)
    t.on_exit(busy.stop)
    poll("the first messages", lambda: len(busy.confirmed) >= 200 or busy.problem)
    before = len(busy.confirmed)
    target = os.path.join(t.directory, "copy")
    done = t.posthorn("backup", node.data_dir, target)
    after = len(busy.confirmed)
    require(done.returncode == 0, f"backup: {done.stdout}{done.stderr}")
    require(target in done.stdout, f"what backup says: {done.stdout!r}")
    poll("the node goes on", lambda: len(busy.confirmed) > after or busy.problem)
    busy.finish()

    verified = t.posthorn("verify", target)
    require(verified.returncode == 0, f"verify: {verified.stdout}{verified.stderr}")
    again = t.posthorn("backup", node.data_dir, target)
    equal(again.returncode, 1, "a copy onto a copy")
    copy = t.node(label="copy", start=False)
    copy.data_dir = target
    copy.start()
    found = numbers_in(copy, "q")
    equal(found, list(range(1, len(found) + 1)), "a prefix of what was published")
    require(len(found) >= before, f"{len(found)} messages in the copy, where {before} had been confirmed before it began")
    equal(len(numbers_in(node, "q")), len(busy.confirmed), "messages of the node itself")


def test_only_the_owner_reads_a_data_directory_or_a_backup(t):
    node = t.node()
    copy, archive, restored = (os.path.join(t.directory, name) for name in ("copy", "copy.posthorn", "restored"))
    for command in (("backup", node.data_dir, copy), ("backup", node.data_dir, archive), ("restore", archive, restored)):
        done = t.posthorn(*command)
        require(done.returncode == 0, f"{command}: {done.stdout}{done.stderr}")
    for top in map(pathlib.Path, (node.data_dir, copy, archive, restored)):
        files = [each for each in top.rglob("*") if each.is_file() and each.stat().st_size] if top.is_dir() else []
        equal([each for each in (top, *files) if each.stat().st_mode & 0o077], [], "what others may read")


def test_a_copy_that_is_killed_leaves_no_store_and_pins_nothing(t):
    node = t.node()
    subprocess.run([t.suite.loader(), "fill", str(node.port), "q", "60000", "1000", "5000"], check=True, timeout=120,
                   stdout=subprocess.DEVNULL)
    target = os.path.join(t.directory, "copy")
    slow = subprocess.Popen([t.suite.posthorn, "backup", node.data_dir, target, "--rate", "1"], stdout=subprocess.DEVNULL)
    part = os.path.join(target, "data.mdb.copying")
    poll("the copy has begun", lambda: os.path.exists(part) and os.path.getsize(part) > 0)
    slow.send_signal(signal.SIGKILL)
    slow.wait()
    require(not os.path.exists(os.path.join(target, "data.mdb")), "half a copy looks like a store")

    # Pages that are freed from now on are used again, as they would not be if the dead reader counted.
    def grows_when_refilled():
        before = os.path.getsize(os.path.join(node.data_dir, "data.mdb"))
        with node.connect() as connection:
            equal(connection.channel().call("queue.purge", queue="q").message_count, 60000, "purged")
        subprocess.run([t.suite.loader(), "fill", str(node.port), "q", "60000", "1000", "5000"], check=True, timeout=120,
                       stdout=subprocess.DEVNULL)
        return os.path.getsize(os.path.join(node.data_dir, "data.mdb")) > before

    require(not all(grows_when_refilled() for _ in range(20)), "the store grows with each filling, as if the copy still read")

    done = t.posthorn("backup", node.data_dir, target, "--rate", "0", "--json")
    require(done.returncode == 0 and '"bytes"' in done.stdout, f"backup: {done.stdout}{done.stderr}")


def test_a_copy_goes_through_a_pipe_and_comes_back(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("q", durable=True)
        channel.call("confirm.select")
        for number in range(50):
            channel.publish("", "q", b"%010d" % number, delivery_mode=2)
        channel.confirm()
    file, target = os.path.join(t.directory, "copy.posthorn"), os.path.join(t.directory, "restored")
    equal(t.posthorn("backup", node.data_dir, file).returncode, 0)
    piped = subprocess.run(f"{t.suite.posthorn} backup {node.data_dir} - | {t.suite.posthorn} restore - {target}", shell=True,
                           capture_output=True, text=True, timeout=60, check=False)
    require(piped.returncode == 0 and "start a node on it" in piped.stdout, f"{piped.stdout}{piped.stderr}")
    stays = t.posthorn("restore", file, target)
    require(stays.returncode == 1 and "there is already a store" in stays.stderr, stays.stderr)
    equal(t.posthorn("backup", node.data_dir, file).returncode, 1, "a copy onto a file that is there")
    with open(file, "r+b") as damaged:
        damaged.seek(1000)
        damaged.write(b"?")
    refused = t.posthorn("restore", file, os.path.join(t.directory, "other"))
    require(refused.returncode == 65 and "damaged" in refused.stderr, f"{refused.returncode} {refused.stderr}")
    require(not os.path.exists(os.path.join(t.directory, "other", "data.mdb")), "there is a store all the same")
    copy = t.node(label="copy", start=False)
    copy.data_dir = target
    copy.start()
    equal(numbers_in(copy, "q"), list(range(50)))


def test_a_store_is_made_compact_and_keeps_its_messages(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for name, size in (("ballast", 500_000), ("q", 10)):
            channel.queue(name, durable=True)
            for number in range(50):
                channel.publish("", name, (b"%010d" % number).ljust(size), delivery_mode=2)
                channel.confirm()
        channel.call("queue.delete", queue="ballast")
    in_use = t.posthorn("compact", node.data_dir)
    require(in_use.returncode == 1 and "in use" in in_use.stderr, in_use.stderr)
    node.terminate()
    node.start()
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        channel.publish("", "q", b"%010d" % 50, delivery_mode=2)
        channel.confirm()
    node.kill()  # the last message may stand in the log only
    file = os.path.join(node.data_dir, "data.mdb")
    before = os.stat(file)
    done = t.posthorn("compact", node.data_dir)
    equal(done.returncode, 0, done.stderr)
    require(os.stat(file).st_size < before.st_size / 4 and os.stat(file).st_mode == before.st_mode, done.stdout)
    equal(t.posthorn("verify", node.data_dir).returncode, 0)
    node.start()
    equal(numbers_in(node, "q"), list(range(51)))
    equal(t.posthorn("compact", t.directory).returncode, 1, "a directory without a store")


def test_there_must_be_something_to_copy(t):
    nothing = t.posthorn("backup", os.path.join(t.directory, "nowhere"), os.path.join(t.directory, "copy"))
    equal(nothing.returncode, 1)
    require("there is no store in" in nothing.stderr and "specify the data directory" in nothing.stderr, nothing.stderr)
    equal(t.posthorn("backup", "only-one").returncode, 2)
    equal(t.posthorn("backup", "a", "b", "--rate", "-3").returncode, 2)
