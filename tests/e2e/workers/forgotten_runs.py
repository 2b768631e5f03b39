"""Forgetting an open run, or the queue of an activity, releases what waits for it: docs/services/actor-features.md."""
from typing import Any

from applications import GUEST, WITHIN, call, request, wait_for_run
from clocks import DISTANT_CRON
from cluster_harness import cluster
from harness import equal, poll
from long_calls import fails_with, served, start, wait_for_limit
from pairs import own_problems
from service_api import command, contains
from typescript_sdk import worker

SERVICE = """
import { activity, serve, update, workflow } from 'posthorn';
const bid = update('bid');
const forever = ({ signal }) => new Promise((_, fail) => {
  console.log('started');
  signal.addEventListener('abort', () => { console.log('aborted'); fail(signal.reason); });
});
const leaf = workflow('leaf', async w => w.sleep('1h'));
const junk = workflow('junk', { updates: [bid] }, async (w, { does }) => {
  if (does === 'step') return w.step('charge', () => 1);
  if (does === 'hang') return w.step('charge', forever);
  if (does === 'call') return w.activity('mail', 'call', {});
  if (does === 'child') return w.child(leaf, w.id);
  if (does === 'bug') await w.sleep(1).then(() => null.field);
  if (does === 'read') await w.update(bid);
  await w.sleep('1h');
});
const parent = workflow('parent', async (w, input) => w.child(junk, w.id, input));
await serve('shop', [leaf, junk, parent, activity('mail', () => 1)], { shards: 1 });
"""


def shop(t: Any, *options: str) -> tuple[Any, Any]:
    node = cluster(t, 1, options, start=False)[0]
    node.is_clustered = False
    node.start()
    return node, worker(t, node, SERVICE)


def begin(node: Any, run: str, does: str) -> str:
    """Returns the URL of the result."""
    return call(node, run + "/start?wait=0", {"does": does}, user=GUEST).headers["Location"]


def reason_at(node: Any, url: str) -> str:
    return str(poll(f"{url} has a reply", lambda: (got := request(node, "GET", url, user=GUEST)).status != 202 and got, WITHIN).body)


def test_forgotten_runs_leave_their_limits_without_a_worker(t: Any) -> None:
    node, running = shop(t)
    for name in ("charge", "mail"):
        node.api("PUT", "call-limits/" + name, {"at_once": 1, "paused": True}, 201)
    for run, does in (("junk/a1", "step"), ("junk/a2", "step"), ("junk/a3", "call"), ("junk/b", "step")):
        begin(node, run, does)
    wait_for_limit(node, "charge", 0, 3)
    wait_for_limit(node, "mail", 0, 1)
    running.terminate()
    command(t, node, "actors", "forget", "junk/a", "--prefix", "--yes")
    wait_for_limit(node, "charge", 0, 1)
    wait_for_limit(node, "mail", 0, 0)
    running.start()
    command(t, node, "call-limits", "resume", "charge")
    wait_for_run(node, "junk/b", "completed")
    equal(node.api("GET", "call-limits/charge")["started"], 1)


def test_a_running_step_is_stopped_and_its_permit_is_freed(t: Any) -> None:
    node, running = shop(t, "--workers-silence-timeout", "2s")
    node.api("PUT", "call-limits/charge", {"at_once": 1, "lease": 2000}, 201)
    begin(node, "junk/hanging", "hang")
    running.wait_for("started")
    begin(node, "junk/next", "step")
    wait_for_limit(node, "charge", 1, 1)
    command(t, node, "actors", "forget", "junk/hanging")
    running.wait_for("aborted")
    wait_for_run(node, "junk/next", "completed")


def test_parents_callers_children_and_schedules_learn_of_it(t: Any) -> None:
    node, _ = shop(t)
    begin(node, "parent/middle", "child")
    wait_for_run(node, "leaf/middle", "running")
    begin(node, "parent/stopped", "bug")
    poll("the run stops", lambda: any(each["code"] == "workflow_stopped" for each in node.api("GET", "problems")), WITHIN)
    urls = [begin(node, "junk/asked", "read"), *(call(node, "junk/asked/bid?wait=0", {}, user=GUEST).headers["Location"] for _ in range(2))]
    wait_for_run(node, "junk/asked", "running", "sleep")
    node.api("PUT", "schedules/rare", {"cron": DISTANT_CRON, "workflow": "junk", "input": {}}, 201)
    wait_for_run(node, node.api("POST", "schedules/rare/run", {})["to"], "running", "sleep")

    command(t, node, "actors", "forget", "junk/", "--prefix", "--yes")
    for name in ("middle", "stopped"):
        contains(wait_for_run(node, "parent/" + name, "failed")["failure"], f"the run 'junk/{name}' was forgotten")
    wait_for_run(node, "leaf/middle", "cancelled")
    for url in urls:
        contains(reason_at(node, url), "was forgotten")
    poll("the schedule has no open run", lambda: node.api("GET", "schedules/rare")["running"] == 0, WITHIN)
    equal(node.api("GET", "schedules/rare")["recent"][0]["outcome"], "failed")
    poll("no run is left, and the only problem is that nobody has waited for the parents", lambda: "junk/" not in command(t, node, "actors", "list")
         and {each["code"] for each in own_problems(node.api("GET", "problems"))} == {"run_failed"}, WITHIN)


def test_the_calls_of_a_forgotten_queue_leave_their_limit_and_fail(t: Any) -> None:
    """The backlog takes more than one turn to erase."""
    node, _ = shop(t)
    node.api("PUT", "call-limits/mail", {"paused": True}, 201)
    begin(node, "junk/1", "call")
    wait_for_limit(node, "mail", 0, 1)
    with node.connect() as connection:
        channel = connection.channel()
        for _ in range(1100):
            channel.publish("", "mail/0", "{}", type="call", content_type="application/json", delivery_mode=2)
        wait_for_limit(node, "mail", 0, 1101)
    command(t, node, "actors", "forget", "mail/", "--prefix", "--yes")
    wait_for_limit(node, "mail", 0, 0)
    contains(wait_for_run(node, "junk/1", "failed")["failure"], "'mail/0' was forgotten")
    poll("the queue is forgotten", lambda: 'posthorn_actors_forgotten_total{kind="mail"} 1' in node.http_get("/metrics")[1], WITHIN)


def test_a_forgotten_queue_returns_the_permits_of_amqp_workers(t: Any) -> None:
    node = served(t)
    node.api("PUT", "call-limits/bank", {"at_once": 1}, 201)
    for waiting, name in enumerate("ab"):
        start(node, name, "till", limit="bank")
        wait_for_limit(node, "bank", 1, waiting)
    command(t, node, "actors", "forget", "till/", "--prefix", "--yes")
    wait_for_limit(node, "bank", 0, 0)
    for name in "ab":
        fails_with(node, name, "was forgotten")
