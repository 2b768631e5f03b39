"""What goes wrong in the bad week. Each fault lasts until its problem is listed, and then repairs itself as an operator would."""
import contextlib
import os
import shutil
import time

from cluster_backup import restore
from cluster_harness import cluster
from harness import equal, poll, require
from relays import KINDS
from replicas import WITHIN
from week_books import read_store, violations
from week_shop import SERVICES, Shop

HOUR = 3_600_000
RELEASE_ABSENCE_MAX = 60  # In seconds: `release_table::absence_max`.
NODE_IS_AWAY = ("node_down", "no_majority", "no_leader", "stalled")
FAULTS = {}  # A function, and the codes of the problems that may explain a standstill in it.


def fault(*causes):
    def add(function):
        FAULTS[function] = causes
        return function
    return add


def linger(week):
    """One fault in three lasts long enough for a standstill."""
    week.monitor.hold(week.chance.choice((0, 5, 40)) * (not week.t.is_short))


@fault()
def deploy(week):
    for service in week.chance.sample(SERVICES, len(SERVICES)):
        week.shop.deploy(service)


@fault("workflow_stopped")
def rollback(week):
    shop = week.shop
    good = shop.workers["orders"][0].environment["POSTHORN_RELEASE"]
    broken = shop.add_release("orders", IS_BROKEN="1")
    week.monitor.await_problem("workflow_stopped")
    linger(week)
    shop.command("services", "use", "orders", good)
    shop.stop("orders", [broken])
    week.monitor.await_calm()
    shop.deploy("orders")


@fault("no_worker", "poison_message")
def poison_step(week):
    number = next(week.load.numbers)
    marker = week.shop.folder / f"poison-{number}"
    marker.touch()
    week.load.ship(number)
    week.monitor.await_problem("poison_message")
    week.monitor.until("the run fails", lambda: week.shop.ask("GET", f"/api/workflows/shipment/{number}")["state"] == "failed")
    linger(week)
    marker.unlink()
    week.shop.command("workflows", "retry", f"shipment/{number}")


@fault("no_worker")
def absent_workers(week):
    service = week.chance.choice(SERVICES)
    week.shop.stop(service, week.shop.workers[service], is_killed=week.chance.random() < 0.5)
    week.monitor.await_problem("no_worker")
    linger(week)
    week.shop.add_worker(service)


@fault()
def burst_of_timers(week):
    count = week.books.customer_count // 4
    first = week.chance.randrange(3 * count)
    week.shop.call_customers(first, count, "remind", {"at": round(1000 * (time.time() + 2 + count / 1500))})
    week.books.wakeups.update(range(first, first + count))
    week.monitor.until("all reminders fire", lambda: week.shop.ask("GET", "/api/states/count?kind=customer&list=waiting")["count"] == 0, interval=1)


@fault("disk_hangs", *NODE_IS_AWAY)
def slow_disk(week):
    """Its syncs first take up to a second, and then hang."""
    marker = week.hanging_disks[week.chance.choice(week.group.nodes)]
    for seconds in [week.chance.random() for _ in range(30)]:
        marker.touch()
        week.monitor.hold(seconds)
        marker.unlink()
        week.monitor.hold(0.03)
    marker.touch()
    week.monitor.await_problem("disk_hangs")
    linger(week)
    marker.unlink()


@fault("link_relayed", *NODE_IS_AWAY)
def cut_link(week):
    one, other, _ = week.chance.sample(week.group.nodes, 3)
    relays, kind = week.group.relays, week.chance.choice(KINDS)
    if week.chance.random() < 0.5:
        relays.cut(one, other, kind)
    else:
        relays.isolate(one, kind)
    week.monitor.await_problem("link_relayed", "node_down")
    linger(week)
    relays.mend()


@fault("clock_skew")
def wrong_clock(week):
    clock, change = week.clocks[week.chance.choice(week.group.nodes)], week.chance.choice((-26, -2, 2, 26)) * HOUR
    clock.change(by=change)
    week.monitor.await_problem("clock_skew")
    linger(week)
    clock.change(by=-change)


@fault(*NODE_IS_AWAY)
def killed_node(week):
    week.chance.choice(week.group.nodes).kill()
    week.monitor.await_problem("node_down")
    linger(week)
    week.start_nodes()


@fault("no_worker", *NODE_IS_AWAY)
def everything_killed(week):
    """No node stores which releases have ended. After its start it waits for the workers of each, and so do the runs of that release."""
    for each in (*week.group, *(each for workers in week.shop.workers.values() for each in workers)):
        each.process.kill()
    week.shop.web.kill()
    week.group.stop()
    week.start_nodes()
    week.shop.web.start()
    week.monitor.hold(RELEASE_ABSENCE_MAX)
    week.monitor.causes = NODE_IS_AWAY


@fault()
def split(week):
    service = week.chance.choice(SERVICES)
    week.shop.command("actors", "reshard", service, "--shards", len(week.shop.ask("GET", f"/api/actors/shards?name={service}")) + 1)


@fault(*NODE_IS_AWAY)
def new_disk(week):
    week.chance.choice(week.group.nodes).wipe()
    week.monitor.await_problem("node_down")
    week.start_nodes()


def _start_restored(node, has_started):
    """A founder first gives each actor and message a new id, which takes longer the more the store has. It must keep logging its progress.

    For 200,000 actors without messages, that step took 4.8 s and wrote 333 MiB. The rest of the start took 0.2 s (two cores, quick build).
    """
    def report_count():
        require(not node.exited(), f"the restored node has ended: {node.log()[-2000:]}")
        return node.log().count("the store is being read")
    node.spawn()
    while not has_started():
        seen = report_count()
        poll("the restored node starts, or logs its progress", lambda seen=seen: report_count() > seen or has_started(), WITHIN, 0.1)


@contextlib.contextmanager
def _restored(week, backup):
    """The backup runs on three new nodes or on one, with workers of its own."""
    t, label = week.t, week.t.unique("copy")
    options = [*week.group.options, "--cluster-spread-after", "1s"]
    copy = cluster(t, week.chance.choice((1, 3)), options, start=False, label=label, listeners=["kafka"])
    first = copy[0]
    restore(t, backup, first)
    if len(copy) == 1:
        first.is_clustered, first.options = False, list(week.group.options)
        _start_restored(first, first.healthy)
    else:
        _start_restored(first, lambda: "the node waits for its cluster" in first.log())
        copy.start()
    shop = Shop(t, copy, week.monitor, label + "-files")
    shop.releases = dict(week.shop.releases)
    for service in SERVICES:
        shop.add_worker(service)
    require(any(each["code"] == "held_copy" for each in shop.ask("GET", "/api/problems")), "the restored copy holds its schedule")
    shop.command("activate")
    yield shop
    shop.close()
    copy.stop()
    t.nodes[:] = [each for each in t.nodes if each not in copy.nodes]
    shutil.rmtree(copy.directory)


def _require_no_problem(copy):
    """A new cluster copies its groups to all nodes, and spreads their leaders."""
    poll("the restored copy has spread its leaders", lambda: not any(node.api("GET", "cluster")["spreading"] for node in copy.nodes), 180, 0.2)
    poll("the restored copy has its replicas",
         lambda: all(each["code"] not in ("one_replica", "unreplicated") for each in copy.ask("GET", "/api/problems")), 180, 0.2)
    # The copy has no clients, so nobody takes from its queues.
    equal([each for each in copy.ask("GET", "/api/problems") if each["code"] != "nobody_takes"], [], "the problems of the restored copy")


@fault()
def backup_restored_elsewhere(week):
    backup, before, outcomes = os.path.join(week.t.directory, "backup"), week.books.copy(), dict(week.load.money.outcomes)
    week.shop.command("backup", "--cluster", backup)
    after = week.load.started.copy()
    with _restored(week, backup) as shop:
        shop.ask("POST", "/api/jobs", {"action": "cancel", "filter": {"workflow": "order", "states": ["running"]}}, key="close")
        for workflow in ("order", "shipment"):
            path = f"/api/runs/count?workflow={workflow}&state=running,compensating"
            week.monitor.until(f"each {workflow} of the copy ends", lambda path=path: shop.ask("GET", path)["count"] == 0, interval=0.5)
        equal(violations(read_store(shop), before, after), {}, "broken rules in the restored copy")
        week.load.money.audit(shop.nodes[0], outcomes)
        _require_no_problem(shop)
    shutil.rmtree(backup)
