"""A call limit that a team creates applies to that team's kinds: docs/services/call-limits.md."""
import itertools
from typing import Any

from applications import GUEST, WITHIN, call, refused, request
from cluster_harness import cluster
from harness import equal, poll, require
from older_release import upgrade
from service_api import command, contains
from tokens import Key, static_flags
from typescript_sdk import worker
from worker_client import manifest, workflow
from worker_client import worker as bare_worker

MAIL, BACKUP = "mail:secret", "backup:secret"
LIMIT = "/api/call-limits/send"
SERVICE = """
import { activity, serve, workflow } from 'posthorn';
const flows = ['mail', 'backup'].map(name =>
  workflow(name, async (w, { to, options }) => to ? w.activity(to, 'call', {}, options) : w.step('send', () => 1, options)));
await serve('teams', [...flows, activity('mail-out', () => 1), activity('backup-out', () => 1)]);
"""
NUMBERS = itertools.count()


def permit(node: Any, name: str, kinds: str) -> str:
    """Lets the user configure these kinds and all limits. Returns the pattern."""
    pattern = rf"^({kinds}|posthorn\.limit/)"
    request(node, "PUT", "/api/users/" + name, {"password": "secret", "tags": "management"}, GUEST)
    granted = request(node, "PUT", "/api/permissions/%2F/" + name, dict.fromkeys(("configure", "write", "read"), pattern), GUEST)
    require(granted.status < 300, granted)
    return pattern


def register(t: Any, node: Any, kind: str) -> None:
    bare_worker(t, node, manifest(kind, workflow(kind))).close()


def scope(node: Any, name: str = "send") -> tuple[str | None, list[str] | None]:
    limit = request(node, "GET", "/api/call-limits/" + name, user=GUEST).body
    return limit.get("owner"), limit.get("kinds")


def is_held(node: Any, kind: str, name: str = "send", **given: Any) -> bool:
    """Starts a run. Returns true if it waits at the paused limit, and false if it completes."""
    def waiting() -> int:
        return request(node, "GET", "/api/call-limits/" + name, user=GUEST).body["waiting"]

    def has_completed() -> bool:
        return request(node, "GET", "/api/workflows/" + run, user=GUEST).body.get("state") == "completed"
    before, run = waiting(), f"{kind}/{next(NUMBERS)}"
    call(node, run + "/start?wait=0", given, user=GUEST)
    poll(f"{run} waits or completes", lambda: waiting() > before or has_completed(), WITHIN)
    return not has_completed()


def test_a_limit_holds_only_the_kinds_of_its_owner_and_the_calls_that_name_it(t: Any) -> None:
    node = t.node()
    permit(node, "mail", "mail")
    for name in ("send", "mail-out", "backup-out"):
        equal(request(node, "POST", f"/api/call-limits/{name}/pause", user=MAIL).status, 201)
    contains(command(t, node, "call-limits", "show", "send"), "all kinds", "serves no kind yet")
    worker(t, node, SERVICE)
    contains(command(t, node, "call-limits", "show", "send"), "kinds of mail", r"kinds that match ^(mail|posthorn\.limit/)")
    equal([is_held(node, "mail"), is_held(node, "backup"), is_held(node, "backup", options={"limit": "send"})], [True, False, True])
    equal([is_held(node, "backup", "mail-out", to="mail-out"), is_held(node, "mail", "backup-out", to="backup-out"),
           is_held(node, "backup", to="backup-out", options={"limit": "send"})], [True, False, True])

    permit(node, "mail", "backup")
    equal([is_held(node, "mail"), is_held(node, "backup")], [False, True])
    permit(node, "mail", "nothing")
    equal([is_held(node, "mail"), is_held(node, "backup")], [True, False])
    equal(request(node, "DELETE", "/api/users/mail", user=GUEST).status, 204)
    equal([is_held(node, "mail"), is_held(node, "backup")], [True, False])
    command(t, node, "call-limits", "set", "send", "--all-kinds")
    equal([is_held(node, "mail"), is_held(node, "backup")], [True, True])


def test_only_the_creator_decides_the_scope(t: Any) -> None:
    node = t.node()
    pattern = permit(node, "mail", "mail")
    for name, kinds in (("backup", "backup"), ("operator", "nothing")):
        permit(node, name, kinds)
    for kind in ("mail", "backup"):
        register(t, node, kind)
    created = request(node, "PUT", LIMIT, {"at_once": 1, "if_missing": True}, MAIL).body
    equal((created["owner"], created["kinds"]), ("mail", [pattern]))
    for user in (GUEST, "operator:secret", BACKUP):
        equal([request(node, "PUT", LIMIT, {"at_once": 2}, user).status, request(node, "POST", LIMIT + "/pause", user=user).status], [200, 200])
        equal(scope(node), ("mail", [pattern]))
    poll("the other team is warned", lambda: "'backup' has set the call limit 'send', but it applies only" in node.log_tail(), WITHIN)
    require("'operator' has set" not in node.log_tail(), "a user without kinds got the warning")
    refused(request(node, "PUT", LIMIT, {"all_kinds": True}, MAIL), 403, "only an administrator")
    refused(request(node, "PUT", LIMIT, {"all_kinds": True, "if_missing": True}, GUEST), 400, "use one of them")
    refused(request(node, "PUT", LIMIT, {"owner": "backup"}, BACKUP), 400, "no field 'owner'")

    for name, user, owner in (("first", GUEST, None), ("second", "operator:secret", "operator")):
        equal([request(node, "PUT", "/api/call-limits/" + name, {}, each).status for each in (user, MAIL)], [201, 200])
        equal(scope(node, name), (owner, None))


def test_a_definitions_file_keeps_the_owner(t: Any) -> None:
    node = t.node()
    pattern = permit(node, "mail", "mail")
    register(t, node, "mail")
    request(node, "PUT", LIMIT, {}, MAIL)
    exported = request(node, "GET", "/api/definitions", user=GUEST).body["posthorn_limits"]
    owner = {"user": "mail", "configure": [pattern], "external": False}
    equal(exported[0]["owner"], owner)

    def load(*limits: dict[str, Any]) -> str:
        return str(request(node, "POST", "/api/definitions", {"posthorn_limits": limits}, GUEST).body)
    load({"name": "send"})
    equal(scope(node), (None, None))
    for wrong, text in (("mail", "must be an object"), ({**owner, "user": ""}, "'user' is missing"), ({**owner, "configure": [1]}, "must be a list"),
                        ({**owner, "configure": ["("]}, "invalid regular expression")):
        contains(load({"name": "send", "owner": wrong}), text)
    equal(scope(node), (None, None))
    load(*exported)
    equal(scope(node), ("mail", [pattern]))


def test_the_token_of_an_owner_decides_and_not_its_local_namesake(t: Any) -> None:
    key = Key()
    node = t.node(options=static_flags(t, key))
    permit(node, "mail", "backup")
    worker(t, node, SERVICE)

    def set_with_token(kinds: str) -> None:
        token = key.token(sub="mail", scope=f"posthorn.configure:%2F/posthorn.limit* posthorn.configure:%2F/{kinds}")
        got = request(node, "PUT", LIMIT, {"paused": True, "if_missing": True}, None, {"Authorization": "Bearer " + token})
        require(got.status < 300, got)
    set_with_token("mail*")
    request(node, "PUT", LIMIT, {}, MAIL)
    equal([is_held(node, "mail"), is_held(node, "backup")], [True, False])
    set_with_token("*")
    require(is_held(node, "backup"), "the new token does not count")


def test_a_limit_keeps_its_owner_through_an_upgrade(t: Any, older: Any) -> None:
    new, old = group = cluster(t, 2, start=False)
    older.start_mixed(group, old)
    permit(new, "mail", "mail")
    equal(request(new, "PUT", LIMIT, {}, MAIL).status, 201)
    poll("both versions show the owner", lambda: [scope(each)[0] for each in group] == ["mail"] * 2, WITHIN)
    upgrade(t, group, old)
    poll("the owner is kept", lambda: [scope(each)[0] for each in group] == ["mail"] * 2, WITHIN)
