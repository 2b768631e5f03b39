"""The metrics of services on a standalone node: docs/reference/metrics.md."""
import pathlib
import re
import urllib.request

from harness import equal, poll, require
from subjects import ROOT
from typescript_sdk import worker
from worker_client import body, caller

SHOP = """
import { actor, serve, signal, workflow } from 'posthorn';
const go = signal('go');
const order = workflow('order', async (w, how) => {
  if (how === 'stop') throw new Error('a bug');
  if (how === 'fail') await w.step('charge', () => Promise.reject(new Error('the bank is down')), { attempts: 2, retryMin: '1ms' });
  await w.signal(go);
});
await serve('shop', [order, actor('stock', { state: {}, on: { add() {} } })], { release: '1', shards: 3 });
"""
RUNNING, STOPPED = 'workflow_runs_in_state{kind="order",state="running"}', 'workflow_runs_stopped{kind="order"}'
WAITING, AGE = 'actor_messages_waiting{kind="stock"}', 'actor_oldest_message_seconds{kind="stock"}'
TASK_AGE, WORKERS = 'worker_oldest_task_seconds{service="shop",release="1"}', 'workers{service="shop",release="1"}'


def text_of(path):
    return pathlib.Path(ROOT, path).read_text(encoding="utf-8")


def total(nodes, series):
    """Returns the sum of a series over the nodes, or -1 if one of them lacks it."""
    found = [re.search(rf"^posthorn_{re.escape(series)} (\S+)", node.http_get("/metrics", 30)[1], re.MULTILINE) for node in nodes]
    return sum(float(each[1]) for each in found) if all(found) else -1


def wait_totals(nodes, wanted):
    for series, value in wanted.items():
        poll(f"{series} is {value}", lambda series=series, value=value: total(nodes, series) == value, 60, 0.05)


def start_runs(client, how, count=1):
    for call in [client.start("send", to=f"order/{how}{each}", type="start", body=body(how)) for each in range(count)]:
        equal(client.reply(call).get("error"), None)


def undocumented(node, page):
    asked = urllib.request.Request(f"http://127.0.0.1:{node.http_port}/metrics/per-object", headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
    with urllib.request.urlopen(asked, timeout=30) as response:
        exported = response.read().decode() + node.http_get("/metrics", 30)[1]
    return set(re.findall(r"^# TYPE (\w+)", exported, re.MULTILINE)) - set(re.findall(r"^\| `(\w+)", page, re.MULTILINE))


def test_the_gauges_of_a_service_survive_a_restart(t):
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    wait_totals([node], {'actor_kind_info{kind="order",type="workflow",service="shop"}': 1, RUNNING: 0, STOPPED: 0, WAITING: 0,
                         'worker_losses_total{service="shop"}': 0})
    # One scrape does not count this many.
    start_runs(client, "wait", 1500)
    start_runs(client, "stop")
    start_runs(client, "fail")
    wait_totals([node], {'workflow_runs_total{event="failed",kind="order"}': 1, 'workflow_step_failures_total{kind="order"}': 2,
                         RUNNING: 1501, STOPPED: 1})
    served.kill()
    client.tell("stock/lamp", "add")

    node.kill()
    node.start()
    wait_totals([node], {RUNNING: 1501, WAITING: 1, WORKERS: 0})
    poll("the message and its task grow old", lambda: total([node], AGE) >= 1 and total([node], TASK_AGE) >= 1, 30, 0.1)
    worker(t, node, SHOP)
    wait_totals([node], {STOPPED: 1, WAITING: 0, AGE: 0, TASK_AGE: 0, WORKERS: 1})


def test_a_turn_lasts_until_the_result_of_its_worker(t):
    node = t.node()
    worker(t, node, SHOP.replace("add() {}", "add() { for (const end = performance.now() + 50; performance.now() < end; ); }"))
    caller(t, node).tell("stock/lamp", "add")
    wait_totals([node], {'actor_turn_duration_seconds_count{kind="stock"}': 1})
    require(total([node], 'actor_turn_duration_seconds_sum{kind="stock"}') >= 0.05, "the turn includes its handler")


def test_each_exported_metric_is_in_the_manual(t):
    node, page = t.node(listeners=["kafka", "mqtt"]), text_of("docs/reference/metrics.md")
    worker(t, node, SHOP)
    equal(undocumented(node, page), set())
    equal(undocumented(node, page.replace("| `posthorn_up`", "")), {"posthorn_up"})
