"""What goes wrong in the bad week. Each fault lasts until its problem is listed, and then repairs itself as an operator would."""
import contextlib
import os
import shutil
import time

from cluster_backup import found_with, restore
from cluster_harness import cluster
from harness import equal, poll
from relays import KINDS
from week_books import read_store, violations
from week_monitor import PATIENCE
from week_shop import SERVICES, Shop

HOUR = 3_600_000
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
    for each in (*week.group, *(each for workers in week.shop.workers.values() for each in workers)):
        each.process.kill()
    week.shop.web.kill()
    week.group.stop()
    week.start_nodes()
    # No node remembers which releases have ended, so each waits a minute for their workers.
    week.monitor.later_causes["no_worker"] = time.monotonic() + 60
    week.shop.web.start()


@fault()
def split(week):
    service = week.chance.choice(SERVICES)
    week.shop.command("actors", "reshard", service, "--shards", len(week.shop.ask("GET", f"/api/actors/shards?name={service}")) + 1)


@fault(*NODE_IS_AWAY)
def new_disk(week):
    week.chance.choice(week.group.nodes).wipe()
    week.monitor.await_problem("node_down")
    week.start_nodes()


@contextlib.contextmanager
def _restored(week, backup):
    """The backup runs on three new nodes or on one, with workers of its own."""
    t, label = week.t, week.t.unique("copy")
    copy = cluster(t, week.chance.choice((1, 3)), week.group.options, start=False, label=label, listeners=["kafka"])
    if len(copy) == 1:
        copy[0].is_clustered = False
        restore(t, backup, copy[0])
        copy[0].start(PATIENCE)
    else:
        found_with(t, backup, copy, PATIENCE)
    shop = Shop(t, copy, week.monitor, label + "-files")
    shop.releases = dict(week.shop.releases)
    for service in SERVICES:
        shop.add_worker(service)
    yield shop
    shop.close()
    copy.stop()
    t.nodes[:] = [each for each in t.nodes if each not in copy.nodes]
    shutil.rmtree(copy.directory)


def _await_no_problem(copy):
    """A new cluster spreads its leaders, and each transfer is listed for a moment. The copy has no clients to take from its queues."""
    def listed():
        return [each for each in copy.ask("GET", "/api/problems") if each["code"] != "nobody_takes"]
    try:
        poll("the restored copy lists no problem", lambda: not listed(), 180, 0.2)
    except AssertionError as error:
        raise AssertionError(f"{error}: {listed()}") from None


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
        _await_no_problem(shop)
    shutil.rmtree(backup)
