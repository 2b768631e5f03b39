"""A bad week in an hour: the storefront runs through an upgrade and all kinds of faults, and its books stay exact.

"The bad week" in tests/e2e/README.md has the method.
"""
import collections
import random
import time

import week_faults
from clocks import clocks
from cluster_harness import cluster
from harness import equal, require, skip
from kafka_stage import current_python, stage
from replicas import QUORUM, wait_whole
from typescript_sdk import built_sdk
from wait_reasons import with_hanging_disk
from week_books import ARTICLE_STOCK, ARTICLES, PARTITIONS, TOPIC, Books, article_of, read_store, violations
from week_load import Load
from week_monitor import MEMORY_LIMIT, PATIENCE, Monitor
from week_shop import SERVICES, Shop

OLDER_SDK = "4b591413"
OPTIONS = ("--password-hash", "sha256", "--memory-high-watermark", str(MEMORY_LIMIT), "--memory-messages-max", "16MiB", "--memory-publishes-max", "8MiB")
SHORT_FAULTS = (week_faults.rollback, week_faults.killed_node, week_faults.split, week_faults.backup_restored_elsewhere)


class Week:
    def __init__(self, t, older, customer_count):
        built_sdk()
        current_python()
        if not t.suite.options.examples:
            raise skip("no --examples given")
        self.t, self.older, self.began, self.books = t, older, time.monotonic(), Books(customer_count)
        self.chance = random.Random(t.random.random())
        self.group = cluster(t, 3, OPTIONS, relayed=True, bridges=True, start=False, listeners=["kafka"])
        self.clocks, self.hanging_disks = {}, {}
        for node in self.group:
            self.clocks[node], self.hanging_disks[node] = clocks(t, node), with_hanging_disk(t, node)
            node.environment["LD_PRELOAD"] += " " + t.suite.clockshift()
        if older:
            older.found(self.group)
        else:
            self.group.start()
        self.monitor = Monitor(t, self.group)
        self.shop = Shop(t, self.group, self.monitor, "files")
        self._stock_up()
        self.load = Load(t, self.shop, self.books, open_count=customer_count // 100)

    def say(self, text):
        if self.t.suite.options.jobs == 1:
            print(f"      {time.monotonic() - self.began:5.0f} s  {text}", flush=True)

    def _stock_up(self):
        shop = self.shop
        stage(self.t, self.group).topic(TOPIC, PARTITIONS)
        shop.ask("PUT", "/api/queues/%2F/shipped", {"durable": True, "arguments": {**QUORUM, "x-delivery-limit": 10_000}})
        for service in SERVICES:
            shop.add_release(service, self.older and OLDER_SDK)
        shop.open_web()
        for number in range(ARTICLES):
            shop.ask("POST", f"/actors/stock/{article_of(number)}/Add", {"count": ARTICLE_STOCK}, key="first")
        shop.call_customers(0, self.books.customer_count, "join", {})
        shop.ask("PUT", "/api/schedules/till", {"cron": "* * * * * *", "to": "till/main", "type": "tick", "time_field": "time",
                                                "missed": "all", "overlap": "allow"})
        self.say(f"{self.books.customer_count:,} customers have joined")

    def start_nodes(self):
        for node in self.group:
            if not node.is_running():
                node.spawn()
        self.group.wait_formed(self.group.nodes, PATIENCE)

    def upgrade(self, **environment):
        """Follows docs/operating/upgrading.md. Without an earlier release, it only restarts the nodes."""
        for node in self.group:
            wait_whole(self.group)
            for command in (("cluster", "drain"), ("await_online_quorum_plus_one",)):
                done = node.posthorn(*command, timeout=PATIENCE)
                equal(done.returncode, 0, f"{command} on {node}: {done.stderr}")
            equal(node.terminate(60)[0], 0, f"the exit code of {node}")
            node.binary = self.t.suite.posthornd
            self.start_nodes()
            self.monitor.await_calm()
            self.say(f"{node} is upgraded")
        self.monitor.is_upgraded = True
        for service in SERVICES:
            self.shop.deploy(service, **environment)
        self.load.start_watchers()
        self.shop.ask("GET", "/api/states/count?kind=customer&list=bySpent")
        self.say("the workers are upgraded, and the lists are built")

    def suffer(self, fault):
        self.monitor.causes, self.monitor.longest_wait, began = week_faults.FAULTS[fault], (0.0, ""), time.monotonic()
        try:
            fault(self)
            self.monitor.await_calm()
            wait_whole(self.group)
            require(all(node.is_running() for node in self.group), "a node has ended")
        except AssertionError as error:
            raise AssertionError(f"in the fault {fault.__name__}: {error}") from error
        self.monitor.causes = ()
        seconds, what = self.monitor.longest_wait
        self.say(f"{fault.__name__}: {time.monotonic() - began:.0f} s; the longest wait was {seconds:.0f} s for {what}; "
                 f"memory {'/'.join(str(node.rss_anon() >> 20) for node in self.group)} MiB")

    def close(self):
        """Returns the broken rules of the books."""
        self.load.stop()
        broken = violations(read_store(self.shop), self.books, self.books)
        self.monitor.await_calm()
        self.load.money.stop()
        self.load.money.audit(self.group[0])
        return broken


def test_the_books_stay_exact(t, older=None):
    """`--rounds N` has 200,000 customers, and repeats the faults for N minutes. Otherwise each fault happens once."""
    minutes = t.suite.options.rounds
    week = Week(t, older, 200_000 if minutes else 1000 if t.is_short else 10_000)
    week.upgrade()
    chosen = [each for each in week_faults.FAULTS if each.__name__ in t.suite.options.failure]
    faults = chosen or (SHORT_FAULTS if t.is_short else list(week_faults.FAULTS))
    end, counts = time.monotonic() + 60 * minutes, collections.Counter()
    while not counts or time.monotonic() < end:
        for fault in week.chance.sample(faults, len(faults)):
            if len(counts) < len(faults) or time.monotonic() < end:
                week.suffer(fault)
                counts[fault] += 1
    equal(week.close(), {}, "broken rules")
    books = week.books
    t.note(f"{counts.total()} faults; {len(books.paid):,} orders paid and {len(books.cancelled):,} cancelled; {books.points.total():,} records; "
           f"{books.wakeups.total():,} reminders; at most {week.monitor.memory_peak >> 20} MiB; problems: {', '.join(sorted(week.monitor.seen))}")


def test_a_release_that_bills_twice_is_found(t):
    week = Week(t, None, 100)
    week.upgrade(BILLS_TWICE="1")
    shipped = len(week.books.shipped)
    week.monitor.until("customers have ordered again", lambda: len(week.books.shipped) > shipped + 30)
    equal(list(week.close()), ["each shipment is billed once"])
