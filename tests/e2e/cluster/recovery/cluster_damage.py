"""Flipped bits in the files of one replica are repaired, or stop that node with a remedy. No client gets a gap."""
import collections
import json
import os
import re
import struct

from behaviours_stage import confirming
from cluster_management import columns, formed
from harness import equal, poll, require
from replicas import WITHIN, declare, lead_from, leader_of

PAGE = os.sysconf("SC_PAGESIZE")
STREAM = {"x-queue-type": "stream"}
REFILLED = "this node has installed the snapshot"
REMEDY = re.compile("start the node with an empty one|start the node again|start a newer Posthorn")
# A node that takes its store for a large one does not check it at the start.
UNCHECKED_START = {"POSTHORN_STORE_READ_AT_START_MAX": "1 KiB"}


def bodies_of(queue):
    """Most messages share a page with others; some need an overflow page, or several parts."""
    return [b"%s-%03d" % (queue.encode(), number) + b"." * {7: 3000, 8: 9000}.get(number % 50, 0) for number in range(200)]


def publish(node, queue):
    with node.connect() as connection:
        channel = confirming(connection.channel())
        for body in bodies_of(queue):
            channel.publish("", queue, body, delivery_mode=2)
        channel.confirm(timeout=WITHIN)


def require_all(node, queue):
    """Reads the queue without taking anything out of it."""
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=500)
        channel.consume(queue, arguments={"x-stream-offset": "first"} if queue == "stream" else {})
        for body in bodies_of(queue):
            equal(channel.deliveries(1, WITHIN)[0].body, body, f"the next message of {queue}")


def filled_cluster(t):
    group = formed(t)
    for queue, arguments in (("stream", STREAM), ("quorum", {"x-queue-type": "quorum", "x-delivery-limit": 1_000_000})):
        declare(group, queue, group[0], arguments)
        publish(group[0], queue)
    wait_sound(group)
    return group


def is_sound(group):
    return all(each["leader"] and len(each["replicas"]) == len(group) and all(
        replica["votes"] and replica["running"] and not replica["gets_copy"] and replica["lag"] == 0 for replica in each["replicas"])
        for each in group[0].api("GET", "cluster")["groups"])


def wait_sound(group):
    group.wait_formed(group.nodes, WITHIN)
    poll("all replicas are sound", lambda: is_sound(group), WITHIN)


def stop(node):
    equal(node.terminate()[0], 0, "the exit code")


def flip(path, offset, mask):
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ mask]), offset)


def places_of(node, text):
    """Returns the store's file, its content, and where the text is in it. Free pages may contain it, too."""
    path = os.path.join(node.data_dir, "data.mdb")
    with open(path, "rb") as file:
        content = file.read()
    return path, content, [found.start() for found in re.finditer(re.escape(text), content)]


def damage_body(node, text):
    path, _, offsets = places_of(node, text)
    require(offsets, f"the store of {node} has {text}")
    for offset in offsets:
        flip(path, offset, 1)


def damage_page(node, text):
    """Clears one bit in the count of the leaf that has the text."""
    path, content, offsets = places_of(node, text)
    require(offsets, f"the store of {node} has {text}")
    for offset in {each - each % PAGE + 12 for each in offsets}:
        lower = struct.unpack_from("H", content, offset)[0]
        flip(path, offset, lower & -lower & 255)


def verified(t, node):
    done = t.posthorn("verify", "--json", node.data_dir)
    return done.returncode, json.loads(done.stdout or "{}"), done.stderr


def refills(node):
    return node.log().count(REFILLED)


def test_a_damaged_page_is_found_by_verify_and_repaired_at_the_start(t):
    mq1, mq2, mq3 = group = filled_cluster(t)
    stop(mq2)
    damage_page(mq2, b"stream-120")
    code, _, said = verified(t, mq2)
    require(code == 65 and "damaged page" in said and "restore" not in said, f"verify: {code} {said}")
    before = refills(mq2)
    mq2.start()
    poll("the replica is refilled", lambda: refills(mq2) > before, WITHIN)
    wait_sound(group)
    lead_from(group, "stream", mq2)
    require_all(mq1, "stream")
    summaries = []
    for node in (mq2, mq3):
        stop(node)
        code, report, said = verified(t, node)
        equal(code, 0, said)
        summaries.append([(each["group"], each["messages"], each["checksum"]) for each in report["replicas"]])
    equal(summaries[0], summaries[1])
    equal(sum(count for _, count, _ in summaries[0]), 400)


def test_a_leader_that_reads_a_damaged_body_hands_over_and_is_refilled(t):
    mq1, mq2, _ = group = filled_cluster(t)
    mq2.environment.update(UNCHECKED_START)
    for queue in ("stream", "quorum"):
        stop(mq2)
        damage_body(mq2, queue.encode() + b"-120")
        before = refills(mq2)
        mq2.start()
        wait_sound(group)
        # On a slow machine the scrub may come first, and the transfer is refused.
        mq2.posthorn("cluster", "transfer", queue, "--to", mq2.name)
        require_all(mq1, queue)
        poll("the replica is refilled", lambda before=before: refills(mq2) > before, WITHIN)
        wait_sound(group)
        lead_from(group, queue, mq2)
        require_all(mq1, queue)
    stop(mq2)
    equal(verified(t, mq2)[0], 0, "the exit code of verify")


def test_the_scrub_finds_what_no_client_reads(t):
    mq1, mq2, mq3 = group = filled_cluster(t)
    for node in (mq2, mq3):
        poll("the store has the messages", lambda node=node: places_of(node, b"quorum-199")[2], WITHIN)
    before = refills(mq2)
    damage_body(mq2, b"stream-120")
    damage_page(mq3, b"stream-120")
    poll("the replica is refilled", lambda: refills(mq2) > before, WITHIN)
    equal(mq3.process.wait(WITHIN), 70, "the exit code of a node with a damaged page")
    require("start the node again" in mq3.log_tail(3), mq3.log_tail(3))
    mq3.environment.update(UNCHECKED_START)
    before = refills(mq3)
    mq3.start()
    poll("the replica is refilled", lambda: refills(mq3) > before, WITHIN)
    wait_sound(group)
    for node in (mq2, mq3):
        lead_from(group, "stream", node)
        require_all(mq1, "stream")


def test_a_damaged_replica_that_is_the_only_one_is_kept_and_reported(t):
    mq1, mq2, _ = formed(t)
    with mq2.connect() as connection:
        connection.channel().queue("stream", durable=True, arguments={**STREAM, "x-initial-cluster-size": 1})
    publish(mq2, "stream")
    stop(mq2)
    damage_body(mq2, b"stream-120")
    mq2.start()
    poll("the problem is listed", lambda: ("replica_damaged",) in columns(mq1, "problems", "code"), WITHIN)
    require("queue 'stream'" in str(mq1.api("GET", "problems")), "the problem names the queue")
    with mq1.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=500)
        channel.consume("stream", arguments={"x-stream-offset": "first"})
        for body in bodies_of("stream"):
            answer = channel.wait("basic.deliver", "basic.cancel", timeout=WITHIN)
            if answer.name == "basic.cancel":
                break
            equal(answer.body, body, "the next message")
        equal(answer.name, "basic.cancel")
    equal(leader_of([mq1, mq2], "stream"), mq2)
    stop(mq2)
    code, report, _ = verified(t, mq2)
    equal((code, report["messages"], report["problem_count"]), (65, 199, 1))


def flip_at_random(node, random):
    """Flips a bit in a sector that is not empty, since the logs are mostly zeros. Half of the flips in data.mdb hit the head of a page."""
    sectors = []
    for folder, _, names in os.walk(node.data_dir):
        for path in sorted(os.path.join(folder, name) for name in names):
            if os.path.isfile(path):
                with open(path, "rb") as file:
                    content = file.read()
                sectors += [(path, at, min(512, len(content) - at)) for at in range(0, len(content), 512)
                            if content[at:at + 512].strip(b"\0")]
    path, at, size = random.choice(sectors)
    is_in_head = path.endswith("data.mdb") and random.random() < 0.5
    offset = at - at % PAGE + random.randrange(32) if is_in_head else at + random.randrange(size)
    mask = 1 << random.randrange(8)
    flip(path, offset, mask)
    return f"{os.path.relpath(path, node.data_dir)} at {offset}, mask {mask}"


def outcome_of_start(group, node):
    """Starts the node, lets it lead both queues while a client reads them, and says how it fared."""
    known = len(node.log())
    node.spawn()
    try:
        wait_sound(group)
        for queue in ("stream", "quorum"):
            lead_from(group, queue, node)
    except (AssertionError, OSError):
        if not node.exited():
            raise
    for queue in ("stream", "quorum"):
        require_all(group[0], queue)
    said = node.log()[known:]
    if node.exited():
        require(node.process.returncode > 0 and REMEDY.search(said), f"the node ended with {node.process.returncode}: {said}")
        return "stopped"
    wait_sound(group)
    return "repaired" if "damaged" in said else "harmless"


def test_random_bit_flips(t):
    group = filled_cluster(t)
    node, outcomes = group[1], collections.Counter()
    stop(node)
    for _ in range(t.rounds(6)):
        where = flip_at_random(node, t.random)
        try:
            outcome = outcome_of_start(group, node)
            if outcome == "stopped":
                node.wipe()
                equal(outcome_of_start(group, node), "harmless", "the start with an empty directory")
            stop(node)
            code, report, said = verified(t, node)
            # The node's history of events is not replicated, and no client depends on it.
            require(code == 0 or all("of the tree of actors" in each for each in report.get("problems", [said])), f"damage remains: {said}")
            if code != 0:
                node.wipe()
                outcome_of_start(group, node)
                stop(node)
        except AssertionError as error:
            raise AssertionError(f"after a flip in {where}: {error}") from None
        outcomes[f"{outcome} in {re.split('[- ]', where)[0]}"] += 1
    t.note(", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items())))
