"""The metrics of services add up over a cluster, and its nodes export what the alerts and the board use."""
import re

from cluster_harness import cluster
from cluster_standby import add_standbys, start_following, wait_followed
from exported_metrics import AGE, RUNNING, SHOP, STOPPED, WAITING, WORKERS, start_runs, text_of, total, undocumented, wait_totals
from harness import equal, poll
from replicas import wait_whole
from typescript_sdk import worker
from worker_client import caller

# monitoring.py and cluster_certificates.py scrape these, because they need a consumer group and a certificate.
TESTED_ELSEWHERE = {"posthorn_kafka_group_lag", "posthorn_kafka_group_lag_seconds", "posthorn_certificate_expiry_timestamp_seconds"}


def test_each_run_and_message_counts_once_through_a_failover(t):
    group = cluster(t, down_after=2)
    served = worker(t, group, SHOP)
    wait_whole(group)
    client = caller(t, group[0])
    start_runs(client, "wait", 30)
    start_runs(client, "stop", 6)
    wait_totals(group, {RUNNING: 36, STOPPED: 6, WORKERS: 1})
    served.kill()
    for each in range(9):
        client.tell(f"stock/{each}", "add")
    wait_totals(group, {WAITING: 9})

    *others, busiest = sorted(group, key=lambda node: total([node], RUNNING))
    busiest.kill()
    wait_totals(others, {RUNNING: 36, WAITING: 9})
    poll("the messages have an age", lambda: total(others, AGE) > 0, 30)
    worker(t, others, SHOP)
    wait_totals(others, {STOPPED: 6, WAITING: 0, AGE: 0})


def test_a_node_exports_what_the_alerts_and_the_board_use(t):
    group = cluster(t, 2)
    node = group[0]
    worker(t, node, SHOP)
    standby = add_standbys(group)[0]
    start_following(standby)
    wait_followed(node, standby)
    wait_totals([node], {RUNNING: 0})
    used = set(re.findall(r"(?:posthorn|rabbitmq)_\w+", text_of("deploy/monitoring/alerts.yaml") + text_of("deploy/monitoring/board.json")))
    for name in used - TESTED_ELSEWHERE:
        poll(f"{name} has a sample", lambda name=name: re.search(rf"^{name}\b", node.http_get("/metrics", 30)[1], re.MULTILINE), 30, 0.1)
    equal(undocumented(node, text_of("docs/reference/metrics.md")), set())
