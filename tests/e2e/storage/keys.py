"""Master keys and their rotation on one node: docs/operating/encryption.md. cluster_keys.py uses the same steps on three."""
import base64
import contextlib
import hashlib
import http.client
import itertools
import json
import os
import pathlib
import re
import secrets
import signal
import tempfile
import threading
from urllib.parse import quote

from amqp_raw import closed, gone
from clocks import DISTANT_CRON
from cluster_harness import cluster
from cluster_standby import content
from harness import equal, poll, require
from replicas import QUORUM, WITHIN
from worker_client import actor, manifest, worker

OPTIONS = ["--password-hash", "sha256"]


class master:
    def __init__(self):
        self.text = secrets.token_hex(32)
        self.id = hashlib.blake2b(b"id\0", key=bytes.fromhex(self.text), digest_size=32).digest()[3::-1].hex()


def key_file(node):
    return pathlib.Path(node.directory, "posthorn.key")


def give(node, *masters):
    """Sets the keys for the node's next start or reload."""
    key_file(node).touch(0o600)
    key_file(node).write_text("".join(each.text + "\n" for each in masters), encoding="ascii")
    node.environment["POSTHORN_STORE_KEY_FILE"] = str(key_file(node)) if masters else "none"


def reload(node, *masters, logs="master keys reloaded"):
    before = node.log().count(logs)
    give(node, *masters)
    node.process.send_signal(signal.SIGHUP)
    poll(f"{node} logs '{logs}'", lambda: node.log().count(logs) > before, WITHIN)


def standalone(t, *masters, label="node"):
    node = cluster(t, 1, OPTIONS, start=False, label=label)[0]
    node.is_clustered = False
    give(node, *masters)
    return node


def files_of(node):
    """The lock file is left out: it has the id of the last process that tried to start. A running node may rename the draft of its history."""
    return {each: each.read_bytes() for each in pathlib.Path(node.data_dir).rglob("*")
            if each.is_file() and each.name not in ("node.lock", "load-history.new")}


def is_on_disk(node, text):
    return any(text.encode() in each for each in files_of(node).values())


def refuses_to_start(node, reason, code=78):
    equal(node.spawn().process.wait(WITHIN), code, node.log_tail(3))
    require(reason in node.log_tail(3), node.log_tail(3))


def succeeds(done):
    equal(done.returncode, 0, done.stdout + done.stderr)
    return done.stdout


def fails(done, reason):
    require(done.returncode != 0 and reason in done.stderr, done.stdout + done.stderr)


def store(node, text, vhost="/"):
    with node.connect(vhost=vhost) as connection:
        channel = connection.channel()
        channel.call("queue.declare", queue="kept", durable=True, arguments=QUORUM)
        channel.call("confirm.select")
        channel.publish("", "kept", text.encode(), delivery_mode=2)
        channel.confirm(timeout=WITHIN)


def stored(node, vhost="/"):
    order = {"count": 100, "ackmode": "ack_requeue_true", "encoding": "auto"}
    return {each["payload"] for each in node.api("POST", f"queues/{quote(vhost, safe='')}/kept/get", order)}


def wait_reported(node, field, value):
    poll(f"all nodes report {field} {value}", lambda: all(each[field] == value for each in node.api("GET", "keys")["nodes"]), WITHIN)


def add_master(nodes, new, old):
    for each in nodes:
        reload(each, new, old)
    wait_reported(nodes[0], "master_keys", [new.id, old.id])


def finish_rewrap(nodes, new):
    poll("the keys are rewrapped", lambda: nodes[0].posthorn("keys", "rewrap").returncode == 0, WITHIN, 0.2)
    wait_reported(nodes[0], "master_key_in_use", new.id)
    for each in nodes:
        reload(each, new)


def define_secrets(t, node, name):
    """Sets an upstream with the password NAME-password, and a schedule with the input NAME-input."""
    worker(t, node, manifest("office", actor("diary", "note")))
    node.api("PUT", f"parameters/federation-upstream/%2F/{name}", {"value": {"uri": f"amqp://u:{name}-password@127.0.0.1:{node.port}"}}, 201)
    node.api("PUT", f"schedules/{name}", {"cron": DISTANT_CRON, "to": "diary/a", "type": "note", "input": {"text": f"{name}-input"}}, 201)
    return {f"{name}-password", f"{name}-input"}


def exported_of(node, texts):
    exported = json.dumps(node.api("GET", "definitions"))
    return {text for text in texts if text in exported}


def backed_up_of(t, node, texts):
    with tempfile.TemporaryDirectory(dir=t.directory) as folder:
        succeeds(t.posthorn("backup", node.data_dir, os.path.join(folder, "copy")))
        copied = b"".join(each.read_bytes() for each in pathlib.Path(folder).rglob("*") if each.is_file())
    return {text for text in texts if text.encode() in copied}


def test_passwords_of_links_and_inputs_of_schedules_are_encrypted(t):
    node = standalone(t)
    node.start()
    old = define_secrets(t, node, "older")
    equal(backed_up_of(t, node, old), old, "in the backup of a store without a key")
    give(node, master())
    node.restart()
    new = define_secrets(t, node, "newer")
    succeeds(node.posthorn("keys", "rotate", "/"))
    node.restart()
    equal(exported_of(node, old | new), old | new)
    equal([each["name"] for each in node.api("GET", "parameters") if "inactive" not in each], ["older", "newer"])
    equal(backed_up_of(t, node, old | new), set())
    equal([text for text in new if is_on_disk(node, text)], [])


def test_a_missing_or_wrong_key_changes_no_file(t):
    right = master()
    node = standalone(t, right)
    node.start(WITHIN)
    store(node, "a secret order")
    node.kill()
    before = files_of(node)
    for masters in ((), (master(),)):
        give(node, *masters)
        refuses_to_start(node, f"is encrypted with the master key {right.id}")
        require(files_of(node) == before, "a refused start has changed files")
    give(node, master(), right)
    node.start(WITHIN)
    equal(stored(node), {"a secret order"})
    node.kill()
    require(files_of(node) != before, "the comparison does not notice a start")
    require(right.text not in node.log() and not is_on_disk(node, right.text), "the master key was written")


def test_each_source_provides_the_key(t):
    node = standalone(t)
    path = key_file(node)
    fails(t.posthorn("keys", "generate", path), "exists")
    path.unlink()
    node.environment = {"POSTHORN_STORE_KEY_FILE": str(path)}
    refuses_to_start(node, "No such file")
    succeeds(t.posthorn("keys", "generate", path))
    equal(path.stat().st_mode & 0o777, 0o600)
    path.chmod(0o644)
    refuses_to_start(node, "chmod o-rw")
    path.chmod(0o640)
    node.environment = {"POSTHORN_STORE_KEY_COMMAND": "exit 3"}
    refuses_to_start(node, "exited with status 3", 69)
    sources = {"POSTHORN_STORE_KEY_FILE": str(path), "POSTHORN_STORE_KEY_COMMAND": f"cat '{path}'", "CREDENTIALS_DIRECTORY": node.directory}
    for name, value in sources.items():
        node.stop()
        node.environment = {name: value}
        node.start(WITHIN)
        wait_reported(node, "master_key_in_use", path.read_text(encoding="ascii").split()[-1])
        store(node, name)
    equal(stored(node), set(sources))


def test_enabling_later_and_both_rotations_keep_all_messages(t):
    node, old, new = standalone(t), master(), master()
    node.start(WITHIN)
    store(node, "in the clear")
    equal(node.api("GET", "vhosts/%2F")["encrypted"], False)
    fails(node.posthorn("keys", "rotate", "/"), "not enabled")
    fails(node.posthorn("keys", "rewrap"), "not enabled")
    give(node, old)
    node.restart()
    require("posthorn_store_encrypted 1" in node.http_get("/metrics", WITHIN)[1], "the metric is not set")
    store(node, "secret 1")
    succeeds(node.posthorn("keys", "rotate", "/"))
    node.api("POST", "keys/missing/rotate", status=404)
    store(node, "secret 2")
    reload(node, new, logs="keeping the current master keys")
    add_master([node], new, old)
    finish_rewrap([node], new)
    store(node, "secret 3")
    node.kill()
    equal((is_on_disk(node, "in the clear"), is_on_disk(node, "secret ")), (True, False))
    node.start(WITHIN)
    equal(stored(node), {"in the clear", "secret 1", "secret 2", "secret 3"})
    equal(succeeds(node.posthorn("keys", "list")).split()[-2:], ["2", new.id])


def test_definitions_neither_show_nor_replace_keys(t):
    node = standalone(t, master())
    node.start(WITHIN)
    before, exported = node.api("GET", "keys")["vhosts"], node.api("GET", "definitions")
    require("posthorn-key" not in json.dumps(exported), "a key was exported")
    exported["vhosts"].append({"name": "imported", "posthorn-key": "1:"})
    node.api("POST", "definitions", {**exported, "posthorn-key": "1:"}, 204)
    node.api("PUT", "vhosts/%2F", {"description": "changed"}, 204)
    node.restart()
    default, imported = node.api("GET", "keys")["vhosts"]
    equal([default], before)
    require(imported["encrypted"] and imported["key"] != default["key"], imported)


def wrapping_masters(node, root):
    """Returns the ids of the master keys that wrap any copy of this root key in the node's files, including free pages."""
    headers = [base64.b64decode(found) for each in files_of(node).values() for found in re.findall(rb'"posthorn-key":"\d+:([\w+/]{12})', each)]
    return {each[7:3:-1].hex() for each in headers if each[3::-1].hex() == root}


def restored(t, node, label, key):
    """Neither command is given a key."""
    copy, backup = standalone(t, key, label=label), os.path.join(t.directory, label + "-backup")
    succeeds(t.posthorn("backup", node.data_dir, backup))
    succeeds(t.posthorn("restore", backup, copy.data_dir))
    return copy


def test_after_shredding_only_the_destroyed_key_opens_a_vhost(t):
    old, new = master(), master()
    node = standalone(t, old)
    node.start(WITHIN)
    node.api("PUT", "vhosts/tenant", {}, 201)
    store(node, "secret of the tenant", "tenant")
    store(node, "secret that stays")
    staying, shredded = (each["key"] for each in node.api("GET", "keys")["vhosts"])
    earlier = restored(t, node, "earlier", new)
    node.api("DELETE", "vhosts/tenant", status=204)
    add_master([node], new, old)
    finish_rewrap([node], new)
    later = restored(t, node, "later", new)
    node.kill()
    equal({found for each in (node, earlier, later) for found in wrapping_masters(each, shredded)}, {old.id})
    equal(wrapping_masters(later, staying), {new.id})
    for each in (node, later):
        require(not is_on_disk(each, "secret "), "a message is in the clear")
        each.start(WITHIN)
        equal(stored(each), {"secret that stays"})
    refuses_to_start(earlier, old.id)
    give(earlier, old)
    earlier.start(WITHIN)
    equal(stored(earlier, "tenant"), {"secret of the tenant"})


def kill_while_rotating(t, node, victim, label):
    """Publishes and rotates through `node` until `victim` is killed. Returns the confirmed bodies."""
    confirmed, rotations, is_over = [], [], threading.Event()
    is_rewrapping = threading.Event()

    def publish():
        with contextlib.suppress(OSError, closed, gone, AssertionError), node.connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            for number in itertools.takewhile(lambda _: not is_over.is_set(), itertools.count()):
                body = f"secret {label}-{number}".encode()
                channel.publish("", "kept", body, delivery_mode=2)
                channel.confirm(timeout=WITHIN)
                confirmed.append(body)

    def rotate():
        while not is_over.is_set():
            with contextlib.suppress(OSError, http.client.HTTPException, AssertionError):
                rotations.append(node.api("POST", "keys/%2F/rotate", status=204))
                if len(confirmed) >= 20 and len(rotations) >= 3:
                    is_rewrapping.set()
                    node.api("POST", "keys/rewrap", status=204)

    threads = [threading.Thread(target=each, daemon=True) for each in (publish, rotate)]
    for each in threads:
        each.start()
    try:
        require(is_rewrapping.wait(WITHIN), "no messages are confirmed during rotations")
        count = len(confirmed) + t.random.randrange(4)
        poll("messages are confirmed during the rewrap", lambda: len(confirmed) >= count, WITHIN, 0.001)
        victim.kill()
    finally:
        is_over.set()
    for each in threads:
        each.join()
    return confirmed


def rotate_through_kills(t, nodes, old, rounds, choose_victim):
    store(nodes[0], "first")
    confirmed = set()
    for number in range(rounds):
        new, victim = master(), choose_victim(number)
        add_master(nodes, new, old)
        confirmed.update(kill_while_rotating(t, nodes[0], victim, number))
        victim.start(WITHIN)
        finish_rewrap(nodes, new)
        old = new
    for each in nodes:
        each.kill()
        require(not is_on_disk(each, "secret "), f"{each} has a message in the clear")
    for each in nodes:
        each.spawn()
    for each in nodes:
        each.wait_ready(WITHIN)
    t.note(f"{len(confirmed)} confirmed messages, generation {nodes[0].api('GET', 'keys')['vhosts'][0]['generation']}")
    return confirmed


def test_kills_during_rotations_lose_nothing(t):
    first = master()
    node = standalone(t, first)
    node.start(WITHIN)
    confirmed = rotate_through_kills(t, [node], first, t.rounds(3), lambda _: node)
    equal(confirmed - set(content(node, "kept")), set(), "lost messages")
