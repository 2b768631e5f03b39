"""Encrypted messages behave like clear ones through kills and restarts, and altered ones are damage: docs/internals/store.md."""
import ctypes
import json
import os
import pathlib
import re
import struct

import amqp10_queues
import amqp10_raw
import disk
import following
from behaviours_stage import asker, confirming, open_channel
from cluster_harness import write_secret
from harness import equal, poll, require
from management import door
from replicas import WITHIN

SECRET = "confidential"
BACKGROUND_START = {"POSTHORN_STORE_READ_AT_START_MAX": "1 KiB"}


def key_options(t, label="key"):
    return ["--store-key-file", write_secret(os.path.join(t.directory, label))]


def secret_body(number, size=600):
    return f"{number} {SECRET}".encode().ljust(size, b".")


def send(node, exchange, key, bodies, vhost="/", **properties):
    with node.connect(vhost=vhost) as connection:
        channel = confirming(connection.channel())
        for body in bodies:
            channel.publish(exchange, key, body, **{"delivery_mode": 2, **properties})
        channel.confirm(timeout=WITHIN)


def read(node, queue, count):
    """Returns the first bodies, and leaves them in the queue."""
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=count)
        channel.consume(queue, arguments={"x-stream-offset": "first"} if "stream" in queue else {})
        return [each.body for each in channel.deliveries(count, WITHIN)]


def files_with(directory, content=SECRET.encode()):
    """A running node may rename the draft of its history."""
    return [path.name for path in pathlib.Path(directory).rglob("*")
            if path.is_file() and path.name != "load-history.new" and content in path.read_bytes()]


def stop(node):
    equal(node.terminate(WITHIN)[0], 0, "the exit code")


def verify(t, directory, options=()):
    """Returns the exit code and the report. `options` are those of `key_options`."""
    done = t.posthorn("verify", "--json", *(["--key-file", options[1]] if options else []), directory)
    return done.returncode, json.loads(done.stdout) if done.stdout else done.stderr


def encrypted_records(content, body_size):
    """Returns the offsets of the encrypted envelopes with such a body. Free pages may have copies."""
    return [found.start() for found in re.finditer(b"ENC1...." + re.escape(struct.pack("<I", body_size)), content, re.DOTALL)]


def alter(node, body_size, offset=100):
    """Flips a bit in a small message without a time, and corrects the checksum of its record."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    xxh3.argtypes, xxh3.restype = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64], ctypes.c_uint64
    path = pathlib.Path(node.data_dir, "data.mdb")
    content, count = bytearray(path.read_bytes()), 0
    for at in encrypted_records(content, body_size):
        mailbox, sequence = struct.unpack_from(">QQ", content, at - 32)
        checksum, _, size = struct.unpack_from("<QII", content, at - 16)
        seed, covered = mailbox * 0x9e3779b97f4a7c15 % 2**64 ^ sequence, slice(at - 8, at + size)
        if size < 4096 and xxh3(bytes(content[covered]), size + 8, seed) == checksum:
            content[at + offset] ^= 1
            struct.pack_into("<Q", content, at - 16, xxh3(bytes(content[covered]), size + 8, seed))
            count += 1
    require(count, "the store has such a message")
    path.write_bytes(content)


def restarts(node):
    """Yields after a kill, after a start that loads in the background, and after an ordinary one."""
    for end, environment in ((type(node).kill, {}), (stop, BACKGROUND_START), (stop, {})):
        end(node)
        equal(files_with(node.data_dir), [])
        node.environment = environment
        node.start(WITHIN)
        yield


def annotate(node, queue):
    one = amqp10_raw.connect(node.port).session()
    amqp10_queues.modify_in_transaction(one, [(one.receiver(f"/queues/{queue}", 1).one(), {"x-opt-why": SECRET * 338})])


def require_annotated(node, queue):
    got = amqp10_raw.connect(node.port).session().receiver(f"/queues/{queue}", 1).one()
    equal(got.annotations.get("x-opt-why"), SECRET * 338)


def test_every_kind_of_queue_survives_a_kill_and_restarts(t):
    node = t.node(options=key_options(t))
    channel = open_channel(t, node)
    queues = {"classic": {}, "quorum": {"x-queue-type": "quorum"}, "stream": {"x-queue-type": "stream"}, "ranked": {"x-max-priority": 5},
              "expiring": {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}}
    for name, arguments in queues.items():
        channel.bind(channel.queue(name, durable=True, arguments=arguments).queue, "amq.fanout")
    channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "direct"})
    for name in ("dead", "delayed"):
        channel.bind(channel.queue(name, durable=True).queue, "later", name)
    bodies = [secret_body(number, size) for number, size in enumerate((0, 600, 4000, 3_000_000))]
    for priority, body in enumerate(bodies):
        send(node, "amq.fanout", SECRET, [body], priority=priority, headers={SECRET: SECRET})
    send(node, "later", "delayed", bodies, headers={"x-delay": 100})
    annotate(node, "classic")
    for _ in restarts(node):
        for name in ("classic", "quorum", "stream", "dead", "delayed", "ranked"):
            require(read(node, name, 4) == (bodies[::-1] if name in ("quorum", "ranked") else bodies), f"{name} has all messages in order")
        require_annotated(node, "classic")
    stop(node)
    code, report = verify(t, node.data_dir, node.options)
    equal((code, report["messages"], report["decrypted"], report["message_bytes"]), (0, 24, 24, 6 * sum(map(len, bodies))))


def test_a_shared_body_is_stored_once_and_backups_need_no_key(t):
    node, copy = t.node(options=key_options(t)), t.node("copy", start=False)
    channel, body, backup = open_channel(t, node), secret_body(0, 1_000_000), os.path.join(t.directory, "backup")
    for number in range(20):
        channel.bind(channel.queue(f"q{number}", durable=True).queue, "amq.fanout")
    send(node, "amq.fanout", "", [body])
    stop(node)
    equal([t.posthorn(*words).returncode for words in (("backup", node.data_dir, backup), ("restore", backup, copy.data_dir))], [0, 0])
    require(os.path.getsize(os.path.join(backup, "data.mdb")) < 2 * len(body), "the backup has one copy")
    code, report = verify(t, backup)
    equal((code, report["encrypted"], report["decrypted"], report["message_bytes"]), (0, 20, 0, 20 * len(body)))
    code, said = verify(t, backup, key_options(t, "wrong"))
    require(code not in (0, 65) and "master key" in str(said), f"a wrong key is no damage: {code} {said}")
    copy.options = node.options
    copy.start(WITHIN)
    require(read(copy, "q19", 1) == [body], "the restored node delivers it")


def test_clear_and_encrypted_messages_mix_and_are_deduplicated(t):
    node = t.node()
    channel = open_channel(t, node)
    channel.exchange("once", "x-message-deduplication", durable=True, arguments={"x-cache-size": 10, "x-cache-persistence": "disk"})
    channel.bind(channel.queue("behind", durable=True).queue, "once")
    channel.queue("unique", durable=True, arguments={"x-message-deduplication": True})

    def send_all(*bodies):
        for body in bodies:
            for exchange in ("once", ""):
                send(node, exchange, "unique", [body], headers={"x-deduplication-header": body.decode()})

    class Hash(ctypes.Structure):
        _fields_ = [("low", ctypes.c_uint64), ("high", ctypes.c_uint64)]

    send_all(b"in the clear")
    stop(node)
    node.options = key_options(t)
    node.start(WITHIN)
    both = [b"in the clear", secret_body(1)]
    send_all(*both)
    for _ in restarts(node):
        send_all(*both)
        for queue in ("behind", "unique"):
            equal((open_channel(t, node).count(queue)[0], read(node, queue, 2)), (2, both), queue)
    stop(node)
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_128bits
    xxh3.argtypes, xxh3.restype = [ctypes.c_char_p, ctypes.c_size_t], Hash
    hashes = [xxh3(b"S" + body, len(body) + 1) for body in both]
    equal([bool(files_with(node.data_dir, struct.pack(">QQ", each.high, each.low))) for each in hashes], [True, False], "unkeyed hashes")


def test_a_stream_retains_the_same_messages_as_without_a_key(t):
    first = []
    for node in (t.node("clear"), t.node("encrypted", options=key_options(t))):
        open_channel(t, node).queue("stream", durable=True, arguments={
            "x-queue-type": "stream", "x-max-length-bytes": 20_000, "x-stream-max-segment-size-bytes": 2000})
        for start in (0, 300):
            for number in range(start, start + 300, 100):
                send(node, "", "stream", [secret_body(each, 20) for each in range(number, number + (10 if start else 100))])
            stop(node)
            node.start(WITHIN)
        first.append(int(read(node, "stream", 1)[0].split()[0]))
    require(0 < first[0] == first[1], f"the first messages are {first}")


def test_messages_that_found_no_space_are_written_later(t):
    node = t.node(options=[*key_options(t), "--store-disk-free-min", "0"], start=False)
    disk.mount(t, node, "tmpfs", 64)
    node.start(WITHIN)
    channel, body = confirming(open_channel(t, node)), secret_body(0, 6_000_000)
    channel.queue("q", durable=True)
    disk.take_all_space(ballast := os.path.join(node.data_dir, "ballast"))
    channel.publish("", "q", body, delivery_mode=2)
    poll("the store retries", lambda: disk.metric(node, "posthorn_store_commit_failures_total") >= 2, WITHIN)
    os.unlink(ballast)
    channel.confirm(timeout=WITHIN)
    node.kill()
    node.start(WITHIN)
    require(read(node, "q", 1) == [body], "the message is whole")


def test_traces_and_paging_see_clear_messages(t):
    node = t.node(options=[*key_options(t), "--memory-messages-max", "1MiB"])
    api, bodies = door(node), [secret_body(number, 100_000) for number in range(40)]
    open_channel(t, node).queue("q", durable=True)
    send(node, "", "q", bodies[:-1], delivery_mode=1)
    api.ask("POST", "trace", {"queue": "q"}, 201)
    send(node, "", "q", bodies[-1:])
    poll("transient messages are paged out", lambda: disk.metric(node, "posthorn_store_messages_written_total") > 10, WITHIN)
    require(read(node, "q", len(bodies)) == bodies, "all messages come back")
    equal(following.ways(api)[0][:4], ["published amq.default", "routed q", "synced q", "delivered q"])
    node.kill()
    equal(files_with(node.data_dir), [])


def test_an_altered_message_is_damage(t):
    node = t.node(options=key_options(t))
    for name, size in (("altered", 777), ("sound", 600)):
        open_channel(t, node).queue(name, durable=True)
        send(node, "", name, [secret_body(0, size)])
    stop(node)
    # These are in the ciphertext, the priority and the key id.
    for offset in (100, 17, 20):
        alter(node, 777, offset)
        equal([verify(t, node.data_dir, options)[0] for options in ((), node.options)], [0, 65], f"verify, at {offset}")
        if offset != 20:
            equal(node.spawn().process.wait(WITHIN), 65, "the exit code")
        else:
            node.start(WITHIN)
            said = asker(t, node)("basic.get", queue="altered", timeout=WITHIN)
            require(said.startswith("channel.close 406"), said)
            poll("the log has the reason", lambda: "cannot decrypt message 1" in node.log_tail(), WITHIN)
            stop(node)
        alter(node, 777, offset)
    alter(node, 777)
    node.environment = BACKGROUND_START
    node.start(WITHIN)
    poll("the queue stops", lambda: door(node).ask("GET", "queues/%2F/altered")["state"] == "damaged", WITHIN)
    equal(read(node, "sound", 1), [secret_body(0)])
