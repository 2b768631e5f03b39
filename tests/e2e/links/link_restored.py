"""A restored copy holds its links and schedules until it is activated: docs/operating/backup.md."""
import os
import time

from cluster_backup import back_up, found_with, restore
from cluster_harness import cluster
from harness import equal, poll, require
from link_stage import FAST_LOGINS, WITHIN, eventually, numbers, posthorn_site, site
from service_api import command
from worker_client import actor, manifest, worker

MARK = "posthorn-held-copy"


def is_held(copy):
    return any(each["code"] == "held_copy" and "posthorn activate" in each["remedy"] for each in copy.api("GET", "problems"))


def copy_of(t, original, name="copy"):
    backup = os.path.join(t.directory, f"{name}.posthorn")
    equal(t.posthorn("backup", original.node.data_dir, backup).returncode, 0)
    node = t.node(name, options=FAST_LOGINS, start=False)
    restore(t, backup, node)
    node.start(WITHIN)
    return site(t, node)


def add_links(original, far):
    far.declare("in")
    original.shovel(src_uri=far.uri(), dest_queue="out")
    upstream = original.federate(r"^amq\.topic$", far.uri())
    original.wait_link()
    original.wait_link(upstream)
    return upstream


def require_held(copy, far):
    """A link would connect within a second."""
    until = time.monotonic() + 1.5
    poll("time passes", lambda: require(is_held(copy), "the problem is listed") or equal(far.counts("in"), (5, 0)) or time.monotonic() > until, WITHIN, 0.1)
    equal([(each["state"], "posthorn activate" in each["last_error"]) for each in copy.links()], [("terminated", True)])


def test_a_restored_node_holds_its_links_and_schedules(t):
    """[link 13]"""
    far, original = posthorn_site(t, "far"), posthorn_site(t)
    upstream = add_links(original, far)
    worker(t, original.node, manifest("office", actor("diary", "note")))
    original.api("PUT", "schedules/notes", {"cron": "* * * * * *", "to": "diary/a", "type": "note", "overlap": "allow"})
    copy = copy_of(t, original)
    original.node.terminate()
    far.wait_consumers("in", 0)
    far.publish("in", numbers(5))
    fired = copy.api("GET", "schedules/notes")["fired"]
    require_held(copy, far)
    copy.restart()
    require_held(copy, far)
    schedule = copy.api("GET", "schedules/notes")
    equal((schedule["fired"], "posthorn activate" in schedule["problem"]), (fired, True))
    equal(copy.node.http_get("/healthz")[0], 200)

    require(MARK not in str([copy.api("GET", "definitions"), copy.api("GET", "global-parameters")]), "the mark is exported")
    copy.api("DELETE", f"global-parameters/{MARK}", status=400)
    copy.api("POST", "activate", status=401, user=copy.add_user("maker", "policymaker"))
    command(t, copy.node, "activate")
    copy.expect("out", numbers(5))
    copy.wait_link(upstream)
    poll("the schedule fires", lambda: copy.api("GET", "schedules/notes")["fired"] > fired, WITHIN)
    copy.api("POST", "definitions", {"global_parameters": [{"name": MARK, "value": 1}]})
    copy.restart()
    copy.wait_link()
    require(not is_held(copy), "it is held again")
    command(t, copy.node, "activate")


def test_a_copy_without_links_and_schedules_needs_no_activation(t):
    copy = copy_of(t, posthorn_site(t))
    equal(copy.api("GET", "problems"), [])
    copy.shovel()
    copy.wait_link()


def test_a_restored_cluster_is_activated_through_any_node(t):
    """[link 13]"""
    far, old = posthorn_site(t, "far"), cluster(t, 1, FAST_LOGINS, label="old")
    add_links(site(t, old[0]), far)
    backup = back_up(t, old[0])["path"]
    old.stop()
    far.wait_consumers("in", 0)
    far.publish("in", numbers(5))
    new = cluster(t, 3, FAST_LOGINS, start=False, label="new")
    found_with(t, backup, new)
    copies = [site(t, node) for node in new]
    require_held(copies[1], far)
    copies[2].api("POST", "activate", status=204)
    copies[0].expect("out", numbers(5))
    eventually("nodes that are held", lambda: [each for each in copies if is_held(each)], [])
