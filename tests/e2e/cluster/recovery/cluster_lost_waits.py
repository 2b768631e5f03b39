"""Runs and calls that wait during a promotion or a restore: docs/operating/recovery.md."""
from clocks import DISTANT_CRON
from cluster_backup import alone_with, back_up
from cluster_harness import cluster
from cluster_standby import add_standbys, metric, promote, promote_when_alone, shown, start_following, wait_followed
from harness import equal, poll
from replicas import WITHIN
from service_api import command, request
from typescript_sdk import worker

SERVICES = """
import { activity, actor, serve, signal, workflow } from 'posthorn';
const go = signal('go');
const account = name => actor(name, {
  state: { cents: 0, isOpen: false },
  on: {
    add: (turn, { cents }) => (turn.state.cents += cents),
    pay: turn => { turn.state.cents -= 1; turn.send('payee/1', 'add', { cents: 1 }); },
    open: turn => { turn.state.isOpen = true; },
    approve: turn => { if (!turn.state.isOpen) turn.defer(); },
  },
});
const part = workflow('part', async w => { await w.signal(go); return 1; });
const mail = activity('mail', () => 1);
const order = workflow('order', async (w, { awaited }) => {
  if (awaited === 'child') return await w.child(part, '1', {});
  if (awaited === 'activity') return await w.activity(mail, {});
  if (awaited === 'permit') return await w.step('charge', () => 1);
  return await w.call('payer/1', 'approve', {});
});
const service = process.argv[2];
await serve(service, service === 'front' ? [order, account('payee')] : [part, mail, account('payer')], { shards: 1 });
"""
SAFE, LIMITS = ("child", "activity", "permit"), ("mail", "charge")


def serve(t, front, back):
    worker(t, front, SERVICES, "front")
    worker(t, back, SERVICES, "back")


def two_services(t, **options):
    """With two nodes, a shard has one replica: on the node at which it was first used."""
    group = cluster(t, 2, options=["--cluster-spread", "false"], **options)
    serve(t, *group)
    return group


def call(node, path, body):
    status, reply = request(node.http_port, "/actors/" + path, body)
    equal(status // 100, 2, f"{path}: {reply}")
    return reply


def wait_state(node, run, state):
    poll(f"{run} is {state}", lambda: request(node.http_port, f"/api/workflows/{run}")[1].get("state") == state, WITHIN, 0.1)


def wait_for_receivers(node):
    wait_state(node, "part/1", "running")
    poll("a call waits at each limit", lambda: [each.get("waiting") for each in node.api("GET", "call-limits")["limits"]] == [1, 1], WITHIN, 0.1)


def waiting_runs(t):
    """The second node has everything that the runs of the first wait for."""
    group = two_services(t)
    for limit in LIMITS:
        command(t, group[1], "call-limits", "pause", limit)
    for awaited in ("reply", *SAFE):
        call(group[0], f"order/{awaited}/start?wait=0", {"awaited": awaited})
    wait_for_receivers(group[0])
    return group


def finish_safe_runs(t, node):
    """Returns the number of steps that have asked again."""
    serve(t, node, node)
    wait_for_receivers(node)
    command(t, node, "workflows", "signal", "part/1", "go", "{}")
    for limit in LIMITS:
        command(t, node, "call-limits", "resume", limit)
    for awaited in SAFE:
        wait_state(node, f"order/{awaited}", "completed")
    equal([each["started"] for each in node.api("GET", "call-limits")["limits"]], [1, 1])
    return metric(node, 'posthorn_workflow_incidents_total{incident="asked_again",kind="order"}')


def listed(node):
    return [each["reason"].split("'")[1] for each in node.api("GET", "problems") if each["code"] == "reply_lost"]


def retry_listed_run(t, node):
    poll("the request to an actor is listed", lambda: listed(node) == ["order/reply"], WITHIN, 0.1)
    call(node, "payer/1/open", {})
    command(t, node, "workflows", "retry", "order/reply")
    wait_state(node, "order/reply", "completed")
    poll("the problem ends", lambda: not listed(node), WITHIN, 0.1)


def test_runs_ask_again_after_a_forced_promotion(t):
    node, lost = waiting_runs(t)
    lost.kill()
    node.wait_down(lost)
    promote(node, "--force")
    equal(finish_safe_runs(t, node), len(SAFE))
    retry_listed_run(t, node)


def test_runs_ask_again_after_the_restore_of_one_member(t):
    group, backup = waiting_runs(t), f"{t.directory}/backup"
    equal(t.posthorn("backup", group[0].data_dir, backup).returncode, 0)
    group.stop()
    node = alone_with(t, backup)
    equal(finish_safe_runs(t, node), len(SAFE))
    retry_listed_run(t, node)


def test_a_complete_backup_repeats_and_lists_nothing(t):
    group = waiting_runs(t)
    backup = back_up(t, group[0])["path"]
    group.stop()
    node = alone_with(t, backup)
    equal((finish_safe_runs(t, node), listed(node)), (0, []))


def test_a_planned_switchover_repeats_and_lists_nothing(t):
    group = waiting_runs(t)
    far, = add_standbys(group)
    start_following(far)
    equal(promote(far, "--force")["caught_up"], True)
    equal((finish_safe_runs(t, far), listed(far)), (0, []))


def test_a_promoted_standby_has_whole_transfers(t):
    group = two_services(t, relayed=True)
    far, = add_standbys(group)
    start_following(far)
    call(group[0], "payer/1/pay", {})
    wait_followed(far, far)
    group.relays.cut(group[1], far)
    call(group[0], "payer/1/pay", {})
    poll("both cents have arrived", lambda: call(group[0], "payee/1/add", {"cents": 0}) == 2, WITHIN)
    poll("the standby has had a second to receive the payee's changes", lambda: shown(far, far)["lag_seconds"] > 1, WITHIN, 0.1)
    for each in group.nodes[:2]:
        each.kill()
    promote_when_alone(far)
    serve(t, far, far)
    poll("the second transfer is absent", lambda: [call(far, f"{name}/1/add", {"cents": 0}) for name in ("payer", "payee")] == [-1, 1], WITHIN, 0.1)


def test_a_schedule_does_not_wait_for_a_lost_run(t):
    node, lost = two_services(t)
    node.api("PUT", "schedules/rare", {"cron": DISTANT_CRON, "workflow": "part"}, 201)
    command(t, node, "schedules", "run", "rare")
    poll("the run has started", lambda: "running" in command(t, node, "workflows", "list", "part"), WITHIN, 0.1)
    equal(node.api("GET", "schedules/rare")["running"], 1)
    lost.kill()
    node.wait_down(lost)
    promote(node, "--force")
    poll("the firing has ended", lambda: request(node.http_port, "/api/schedules/rare")[1].get("running") == 0, WITHIN, 0.1)
    equal(node.api("GET", "schedules/rare")["fired"], 1)


def test_the_recovery_of_a_shard_makes_other_shards_check_their_waits(t):
    group = cluster(t, 5, options=["--cluster-spread", "false"])
    serve(t, group, group)
    call(group[0], "order/reply/start?wait=0", {"awaited": "reply"})
    poll("the run waits", lambda: request(group[0].http_port, "/api/workflows/order/reply")[1].get("steps"), WITHIN, 0.1)
    call(group[0], "payer/1/add", {"cents": 0})

    def replicas(kind):
        names = {one["node"] for each in group[0].api("GET", "cluster")["groups"] if kind in each["kinds"] for one in each["replicas"]}
        return [each for each in group if each.name in names]
    front = replicas("order")
    *lost, survivor = sorted(replicas("payer"), key=lambda each: each in front)
    for each in lost:
        each.kill()
    poll("the recovery is accepted", lambda: survivor.posthorn("cluster", "recover", "back", "--actors", "--from", survivor.name).returncode == 0, WITHIN, 0.5)
    retry_listed_run(t, survivor)
