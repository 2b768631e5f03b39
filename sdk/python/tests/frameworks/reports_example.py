"""Runs examples/reports against any nodes, and compares its table and its list with the states.

with running_postgres(folder / "postgres") as database, Reports(folder, database, ports) as reports:
    with reports.load():
        ...  # Kill nodes, or split the cluster.
    reports.wait_until_equal()
"""

import itertools
import json
import os
import random
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import datetime
from importlib.util import find_spec
from pathlib import Path

import posthorn
from manual_examples import ROOT
from posthorn._duration import date_of
from real_node import PYTHONPATH, until

EXAMPLE = ROOT / "examples/reports"
CUSTOMERS = ["anna", "ben", "zoë"]


def find_pika():
    """Returns the folder of the package, or None. It is pure Python, so that of the system also serves."""
    spec = find_spec("pika")
    folder = Path(spec.origin).parent if spec else Path("/usr/lib/python3/dist-packages/pika")
    return folder if folder.is_dir() else None


class Reports:
    """`ports` are the AMQP ports of the nodes on loopback."""

    def __init__(self, folder, database, ports):
        libraries = Path(folder, "libraries")
        libraries.mkdir()
        (libraries / "pika").symlink_to(find_pika())
        self._environment = {
            **os.environ,
            "PYTHONPATH": os.pathsep.join([PYTHONPATH, str(libraries)]),
            "PYTHONDONTWRITEBYTECODE": "1",
            "POSTHORN_URL": ",".join(f"ws://127.0.0.1:{port}" for port in ports),
            "AMQP_URL": ",".join(f"amqp://127.0.0.1:{port}/?heartbeat=5" for port in ports),
            "DATABASE_URL": f"postgresql://shop@127.0.0.1:{database.port}/postgres",
        }
        self.database = database
        self.client = posthorn.Client(url=self._environment["POSTHORN_URL"], timeout=120)
        self.calls = 0
        self._seeds = itertools.count()
        self._programs = {}

    def __enter__(self):
        try:
            self.start("follow.py")
            self.start("orders.py")
            until(self._is_ready)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for program in list(self._programs):
            self.kill(program)
        self.client.close()

    def start(self, program):
        self._programs[program] = subprocess.Popen([sys.executable, EXAMPLE / program], env=self._environment)

    def kill(self, program):
        process = self._programs.pop(program)
        process.kill()
        process.wait()

    def after_restore(self):
        """Returns the script's last line."""
        command = [sys.executable, EXAMPLE / "after_restore.py"]
        return subprocess.check_output(command, env=self._environment, text=True, timeout=120).splitlines()[-1]

    @contextmanager
    def load(self, orders=200, threads=4):
        """Creates, changes and forgets orders meanwhile. Each call must succeed, however often it is repeated."""
        is_over = threading.Event()
        with ThreadPoolExecutor(threads) as pool:
            callers = [pool.submit(self._call, next(self._seeds), orders, is_over) for _ in range(threads)]
            try:
                yield
            finally:
                is_over.set()
        for caller in callers:
            caller.result()

    def wait_for_calls(self, count):
        wanted = self.calls + count
        until(lambda: self.calls >= wanted)

    def states(self):
        """Like `table` and `listed`, it maps each id to the customer, the milliseconds of `placed_at` and the cents."""
        lines = map(json.loads, self.client.actors.export("order", state_only=True))
        return {line["actor"].partition("/")[2]: _summary(**line["state"]) for line in lines}

    def table(self):
        with self.database.connect() as connection:
            rows = connection.execute("select id, customer, placed_at, cents from orders where not is_deleted")
            return {id: (customer, date_of(placed_at), cents) for id, customer, placed_at, cents in rows}

    def listed(self):
        found = {}
        for customer in CUSTOMERS:
            pages = [self.client.list("order", "of_customer", customer, count=20)]
            while pages[-1].next is not None:
                pages.append(self.client.list("order", "of_customer", customer, count=20, after=pages[-1].next))
            rows = [row for page in pages for row in page.rows]
            assert [row.sort for row in rows] == sorted(row.sort for row in rows)
            for row in rows:
                assert row.id not in found, f"the order {row.id} is listed twice"
                found[row.id] = customer, row.sort, row.row["cents"]
        return found

    def wait_until_equal(self, seconds=60):
        """Needs the load to have ended. The list must be right at once. Returns the states."""
        states, deadline = self.states(), time.monotonic() + seconds
        assert not (wrong := differences(self.listed(), states)), f"the list differs from the states: {wrong}"
        while wrong := differences(self.table(), states):
            assert time.monotonic() < deadline, f"the table differs from the states: {wrong}"
            time.sleep(0.1)
        return states

    def _is_ready(self):
        with suppress(posthorn.NotFoundError):
            self.client.list("order", "of_customer")
            return self.database.value("select to_regclass('orders') is not null")
        return False

    def _call(self, seed, orders, is_over):
        choices = random.Random(seed)
        while not is_over.is_set():
            name = f"order/{choices.randrange(orders)}"
            if choices.random() < 0.15:
                self.client.call(name, "erase")
            else:
                self.client.call(name, "add", {"customer": choices.choice(CUSTOMERS), "cents": choices.randint(1, 999)})
            self.calls += 1


def differences(copy, states):
    return {id: (copy.get(id), states.get(id)) for id in copy.keys() | states.keys() if copy.get(id) != states.get(id)}


def _summary(customer, placed_at, cents):
    return customer, date_of(datetime.fromisoformat(placed_at)), cents
