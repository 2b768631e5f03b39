"""What forgetting erases, with and without `--all-traces`: docs/services/actor-features.md#forgetting."""
import json
import pathlib
import shutil
from typing import Any

from applications import GUEST, WITHIN, call, request, wait_for_run
from cluster_harness import cluster
from harness import equal, poll, require
from typescript_sdk import worker
from worker_client import body, caller

SECRET = "marker-7f3a9c"
SERVICE = """
import { actor, serve, workflow } from 'posthorn';
const user = actor('user', {
  state: { text: '' },
  on: {
    set: (turn, { text }) => (turn.state.text = text),
    get: turn => turn.state.text,
    hold: turn => turn.stash(),
    leave: turn => turn.forget(),
  },
});
const leaf = workflow('leaf', async (w, input) => (input.ends ? input : w.sleep('1h')));
const branch = workflow('branch', async (w, input) => w.child(leaf, input));
const tree = workflow('tree', async (w, input) => {
  const tell = () => input.ends || w.send(user, 'witness').set({ text: 'the code ran' });
  try {
    await Promise.all([w.child(branch, 'of-' + w.id, input), w.child(leaf, { ...input, ends: true })]);
  } catch (error) {
    tell();
    throw error;
  }
  tell();
});
const guest = workflow('guest', async (w, input) => w.child(leaf, 'shared', input));
const chain = workflow('chain', async (w, input) =>
  Promise.all([w.child(leaf, input), input.depth > 0 && w.child(chain, `${input.name}-${input.depth - 1}`, { ...input, depth: input.depth - 1 })]));
await serve('shop', [user, leaf, branch, tree, guest, chain], { shards: 3 });
"""


def shop(t: Any) -> tuple[Any, Any]:
    node = cluster(t, 1, start=False)[0]
    node.is_clustered = False
    node.start()
    return node, worker(t, node, SERVICE)


def erase(node: Any, *words: str) -> dict[str, int]:
    done = node.posthorn("--json", "actors", "forget", *words, "--all-traces", "--yes")
    equal(done.returncode, 0, done.stderr)
    return dict(json.loads(done.stdout))


def names(node: Any, *kinds: str) -> list[str]:
    return [str(each["name"] if isinstance(each, dict) else each) for kind in kinds for each in node.api("GET", f"actors/names?prefix={kind}/")]


def dead_letter_count(node: Any, kind: str = "user") -> int:
    got = request(node, "POST", f"/api/queues/%2F/{kind}.dead/get", {"count": 100, "ackmode": "ack_requeue_true", "encoding": "auto"}, GUEST)
    return len(got.body) if got.status == 200 else 0


def files_with_secret(folder: Any) -> list[str]:
    return sorted(str(each.relative_to(folder)) for each in pathlib.Path(folder).rglob("*") if each.is_file() and SECRET.encode() in each.read_bytes())


def leave_traces(t: Any, node: Any, name: str, text: str) -> None:
    """Leaves a state, a recorded reply, a stashed message, a delayed message and a dead letter."""
    client, count = caller(t, node), dead_letter_count(node)
    equal(client.request(name, "set", {"text": text}, key="first"), text)
    client.tell(name, "hold", {"text": text})
    client.tell(name, "set", {"text": text}, delay=3_600_000)
    client.tell(name, "unknown", {"text": text})
    poll("the dead letter has arrived", lambda: dead_letter_count(node) == count + 1, WITHIN)


def check_erasure(t: Any, node: Any, other: Any) -> None:
    leave_traces(t, node, "user/ann", SECRET)
    leave_traces(t, node, "user/bob", "kept")
    equal(erase(other, "user/ann"), {"forgotten": 1, "messages": 2, "replies": 1, "dead_letters": 1})
    equal(erase(node, "user/ann"), {"forgotten": 0, "messages": 0, "replies": 0, "dead_letters": 0})
    client = caller(t, node)
    reply = client.call("request", to="user/ann", type="set", body=body({"text": SECRET[:6]}), key="first", within=0)
    require(reply["type"] == "posthorn.error" and b"forgotten with all traces" in reply["body"], reply)
    equal(client.request("user/ann", "get"), "")
    equal(client.request("user/bob", "set", {"text": "kept"}, key="first"), "kept")
    equal([each["routing_key"] for each in node.api("GET", "delayed/%2F/posthorn.scheduled")], ["user/bob"])
    equal((dead_letter_count(node), node.api("GET", "bin")), (1, []))


def check_forgetting(t: Any, node: Any, other: Any) -> None:
    client = caller(t, node)
    for name in ("user/ann", "user/ben", "user/bob"):
        client.request(name, "set", {"text": SECRET}, key="first")
        client.tell(name, "unknown", {"text": SECRET})
    poll("the dead letters have arrived", lambda: dead_letter_count(other) == 3, WITHIN)
    client.request("user/ann", "leave")
    other.api("POST", "actors/forget", {"name": "user/ben"})
    client.tell("user/ann", "unknown", {"text": "later"})

    def letters() -> list[str]:
        got = request(other, "POST", "/api/queues/%2F/user.dead/get", {"count": 9, "ackmode": "ack_requeue_true", "encoding": "auto"}, GUEST)
        return sorted(json.loads(each["payload"])["text"] for each in got.body)

    poll("only the letters of other actors and of the fresh one are left", lambda: letters() == ["later", SECRET], WITHIN, 0.3)
    for name in ("user/ann", "user/ben"):
        reply = client.call("request", to=name, type="set", body=body({"text": SECRET}), key="first", within=0)
        require(b"the actor was forgotten, so" in reply["body"], reply)
        equal(client.request(name, "get"), "")
    equal(client.request("user/bob", "set", {"text": SECRET}, key="first"), SECRET)


def test_forgetting_erases_replies_and_dead_letters(t: Any) -> None:
    node, _ = shop(t)
    check_forgetting(t, node, node)


def test_forgetting_erases_more_replies_than_one_turn_can(t: Any) -> None:
    node, _ = shop(t)
    client = caller(t, node)
    for number in range(1100):
        client.start("request", to="user/a", type="set", body=body({"text": SECRET}), key=f"k{number}", within=0)
    client.request("user/a", "leave")

    def is_erased(number: int) -> bool:
        return b"was forgotten" in client.call("request", to="user/a", type="set", body=body({"text": SECRET}), key=f"k{number}", within=0)["body"]

    poll("all replies are erased", lambda: all(is_erased(number) for number in range(0, 1100, 7)), WITHIN)
    equal(client.request("user/a", "get"), "")


def start_tree(node: Any, name: str, **more: Any) -> None:
    started = call(node, f"tree/{name}/start?wait=0", {"text": SECRET, **more}, user=GUEST)
    require(started.status in (200, 202), started)
    poll("both leaves exist", lambda: sum(name in each for each in names(node, "leaf")) == 2, WITHIN)


def wait_backup_clean(t: Any, node: Any) -> None:
    client = caller(t, node)

    def is_backup_clean() -> bool:
        client.request("user/bob", "set", {"text": "later"})
        backup = pathlib.Path(t.directory, "backup")
        shutil.rmtree(backup, ignore_errors=True)
        equal(t.posthorn("backup", node.data_dir, str(backup)).returncode, 0)
        return not files_with_secret(backup)

    poll("a backup has nothing of the actors", is_backup_clean, WITHIN, 1)


def test_nothing_remains_in_a_backup_or_a_compacted_store(t: Any) -> None:
    node, _ = shop(t)
    start_tree(node, "t1")
    check_erasure(t, node, node)
    equal(erase(node, "tree/t1")["forgotten"], 4)
    wait_backup_clean(t, node)
    node.terminate()
    t.note(f"before the compaction: {files_with_secret(node.data_dir)}")
    equal(t.posthorn("compact", node.data_dir).returncode, 0)
    require(set(files_with_secret(node.data_dir)) <= {"recent.log"}, files_with_secret(node.data_dir))
    t.note(f"after the compaction: {files_with_secret(node.data_dir)}")
    require(SECRET not in node.log(), "the node has logged a body")


def interrupt_erasure(t: Any, node: Any, name: str, depth: int) -> bool:
    """Kills the node when the last run of a chain is erased. Returns false if the erasure had ended by then."""
    call(node, f"chain/{name}/start?wait=0", {"text": SECRET, "name": name, "depth": depth}, user=GUEST)
    poll("the chain is complete", lambda: len(names(node, "leaf")) == depth + 1, WITHIN)
    client = caller(t, node)
    for run in names(node, "chain"):
        client.tell(run, "unknown", {"text": SECRET})
        client.tell(run, "unknown", {"text": SECRET}, delay=3_600_000)
    poll("the dead letters have arrived", lambda: dead_letter_count(node, "chain") == depth + 1, WITHIN)
    client.start("control", op="actors.forget", body=body({"name": f"chain/{name}", "allTraces": True}))
    poll("the erasure has begun", lambda: f"chain/{name}-0" not in names(node, "chain"), WITHIN, 0)
    node.kill()
    node.start()
    return 0 < len(names(node, "chain")) <= depth


def test_an_erasure_that_a_kill_has_interrupted_is_repeated(t: Any) -> None:
    node, _ = shop(t)
    for name in ("c1", "c2", "c3", "c4", "c5"):
        was_interrupted = interrupt_erasure(t, node, name, 40)
        t.note(f"{len(names(node, 'chain', 'leaf'))} of 82 runs were left after the kill")
        erase(node, f"chain/{name}")
        equal((names(node, "chain", "leaf"), dead_letter_count(node, "chain"), node.api("GET", "delayed/%2F/posthorn.scheduled")), ([], 0, []))
        equal(erase(node, f"chain/{name}"), {"forgotten": 0, "messages": 0, "replies": 0, "dead_letters": 0})
        if was_interrupted:
            break
    require(was_interrupted, "no kill has interrupted an erasure")
    wait_backup_clean(t, node)


def test_a_prefix_includes_actors_without_a_state(t: Any) -> None:
    node, running = shop(t)
    client = caller(t, node)
    for number in range(1100):
        client.start("request", to="user/a1", type="set", body=body({"text": SECRET}), key=f"k{number}", within=0)
    client.request("user/a1", "get")
    client.tell("user/a2", "unknown")
    client.tell("user/a3", "set", {"text": SECRET}, delay=3_600_000)
    poll("the dead letter has arrived", lambda: dead_letter_count(node) == 1, WITHIN)
    running.terminate()
    waiting = client.start("request", to="user/a4", type="set", body=body({"text": SECRET}), within=0)
    client.tell("user/a4", "get")
    equal(erase(node, "user/a", "--prefix"), {"forgotten": 1, "messages": 3, "replies": 1100, "dead_letters": 1})
    require(b"forgotten with all traces" in client.reply(waiting)["body"], "the waiting caller is not told")
    running.start()
    equal(client.request("user/a4", "get"), "")


def test_children_are_erased_after_all_permissions_are_checked(t: Any) -> None:
    node, _ = shop(t)
    start_tree(node, "t1")
    node.api("PUT", "users/ann", {"password": "secret", "tags": "management"}, 201)
    node.api("PUT", "permissions/%2F/ann", {"configure": "^(tree|branch)/", "write": "", "read": ".*"}, 201)
    reason = node.api("POST", "actors/forget", {"name": "tree/t1", "all_traces": True}, 403, "ann:secret")["reason"]
    require("'leaf/" in reason, reason)
    node.api("POST", "actors/forget", {"name": "tree/t1", "all_traces": "yes"}, 400)
    equal(len(names(node, "tree", "branch", "leaf")), 4)
    equal(erase(node, "tree/t1")["forgotten"], 4)
    equal(names(node, "tree", "branch", "leaf", "user"), [])

    call(node, "leaf/shared/start?wait=0", {"text": "other"}, user=GUEST)
    wait_for_run(node, "leaf/shared", "running")
    call(node, "guest/g/start?wait=0", {"text": "other"}, user=GUEST)
    poll("the run has its step", lambda: request(node, "GET", "/api/workflows/guest/g", user=GUEST).body.get("steps"), WITHIN)
    equal(erase(node, "guest/g")["forgotten"], 1)
    wait_for_run(node, "leaf/shared", "running")


def test_a_forgotten_run_still_leads_to_the_children_that_it_named(t: Any) -> None:
    node, _ = shop(t)
    start_tree(node, "t1", ends=True)
    wait_for_run(node, "tree/t1", "completed")
    equal(caller(t, node).call("control", op="actors.forget", body=body({"name": "tree/t1"})).get("error"), None)
    equal(erase(node, "tree/t1")["forgotten"], 1)
    equal(erase(node, "branch/of-t1")["forgotten"], 2)
    equal(names(node, "tree", "branch", "leaf"), [])
