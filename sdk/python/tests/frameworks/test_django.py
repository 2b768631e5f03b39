"""The Django recipe with a real PostgreSQL, and the blocking client under gevent."""

from contextlib import contextmanager

import pytest

import posthorn
from real_node import RealNode, until

from .projects import running, write_project

pytest.importorskip("django", minversion="4.2")
pytest.importorskip("psycopg")

from .postgres import running_postgres, why_not_runnable

PROJECT = {
    "settings.py": """
        import os
        INSTALLED_APPS = ["shop"]
        DATABASES = {"default": {
            "ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "shop", "HOST": "127.0.0.1",
            "PORT": os.environ["DATABASE_PORT"], "CONN_MAX_AGE": None, "OPTIONS": {"application_name": "worker"},
        }}
    """,
    "shop/__init__.py": "",
    "shop/models.py": """
        from django.db import models
        class Invoice(models.Model):
            number = models.TextField(primary_key=True)
            is_sent = models.BooleanField(default=False)
    """,
}
COMMAND = "shop/management/commands/worker.py"
COMMAND_WITH_HOOK = """
    import posthorn
    from django.core.management.base import BaseCommand
    from posthorn.django import close_connections
    from shop.workflows import invoice
    class Command(BaseCommand):
        def handle(self, **options):
            posthorn.serve("shop", [invoice], hooks=[close_connections])
"""
CONNECTIONS = "select count(*) from pg_stat_activity where application_name = 'worker'"


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    if reason := why_not_runnable():
        pytest.skip(reason)
    with running_postgres(tmp_path_factory.mktemp("postgres")) as server:
        with server.connect() as connection:
            connection.execute("create table shop_invoice (number text primary key, is_sent boolean)")
        yield server


@pytest.fixture
def fresh_node(tmp_path_factory):
    node = RealNode(tmp_path_factory.mktemp("node"))
    try:
        node.start()
        yield node
    finally:
        node.remove()


@contextmanager
def locked_table(database):
    with database.connect() as connection:
        connection.execute("begin; lock table shop_invoice in share mode")
        yield
        connection.close()


def test_by_default_connections_stay_open_until_one_breaks(fresh_node, database, tmp_path):
    program = """
        import asyncio, threading, django, posthorn
        from asgiref.sync import sync_to_async
        from django.db import connection
        django.setup()
        together = threading.Barrier(4)

        def backend(waits=False):
            if waits:
                together.wait(60)
            return connection.cursor().execute("select pg_backend_pid()").fetchone()[0]

        async def async_backend():
            return await sync_to_async(backend)()

        @posthorn.workflow("flow")
        async def flow(w, is_wide: bool):
            twice = w.with_options(attempts=2)
            steps = [w.step(backend, True) for _ in range(4)] if is_wide else [twice.step(backend)]
            return sorted([*[await one for one in steps], await twice.step(async_backend)])

        def use(client):
            first, second = (client.start(flow, id, True).result(60) for id in "ab")
            connection.cursor().execute("select pg_terminate_backend(unnest(%s::int[]), 60000)", [first])
            print(first == second, len(client.start(flow, "c", False).result(60)))

        async def main():
            async with posthorn.Worker("shop", [flow], concurrent_steps=4):
                with posthorn.Client() as client:
                    await asyncio.to_thread(use, client)

        asyncio.run(main())
    """
    write_project(tmp_path, PROJECT | {"program.py": program})
    variables = {"DATABASE_PORT": str(database.port), "DJANGO_SETTINGS_MODULE": "settings"}
    with running(tmp_path, "program.py", POSTHORN_URL=fresh_node.url, **variables) as process:
        assert process.communicate(timeout=60)[0] == "True 2\n"


def test_with_the_hook_steps_survive_a_restart_and_leave_no_connection(fresh_node, database, tmp_path):
    write_project(tmp_path, PROJECT | {COMMAND: COMMAND_WITH_HOOK})
    with database.connect() as connection:
        connection.execute("truncate shop_invoice")
    variables = {"POSTHORN_URL": fresh_node.url, "DATABASE_PORT": str(database.port)}
    with (
        running(tmp_path, "-m", "django", "worker", "--settings", "settings", **variables) as worker,
        posthorn.Client(url=fresh_node.url) as client,
    ):
        fresh_node.wait_for_kind("invoice")
        assert [client.start("invoice", f"a{n}").result(60) for n in range(3)] == [1] * 3
        until(lambda: database.value(CONNECTIONS) == 0)

        # The lock blocks the `def` step of a new invoice, and the `async def` step of an existing one.
        with database.connect() as connection:
            connection.execute("insert into shop_invoice select 'b' || n, false from generate_series(0, 4) n")
        with locked_table(database):
            runs = [client.start("invoice", f"b{n}") for n in range(11)]
            until(lambda: database.value(f"{CONNECTIONS} and wait_event_type = 'Lock'") == 11)
            assert database.value(f"{CONNECTIONS} and query like 'UPDATE%'") == 5
            # This ends the steps' connections before that of the lock, so none of them can succeed in between.
            database.value(f"select count(pg_terminate_backend(pid)) from ({CONNECTIONS.replace('count(*)', 'pid')}) p")
            database.stop()
        database.start()

        assert [run.result(60) for run in runs] == [1] * 11
        assert database.value("select count(*) from shop_invoice where is_sent") == 14
        until(lambda: database.value(CONNECTIONS) == 0)
        worker.terminate()
        assert worker.wait(60) == 0


def test_the_hook_leaves_the_connection_of_a_web_request_open(real_node, database, tmp_path):
    view = """
        import django, posthorn
        from django.db import connection, transaction
        from posthorn.django import close_connections
        django.setup()
        with transaction.atomic(), posthorn.Client(hooks=[close_connections]) as client:
            client.publish("amq.topic", "paid", {})
            print(connection.cursor().execute("select 7").fetchone()[0])
    """
    write_project(tmp_path, PROJECT | {"view.py": view})
    variables = {"DATABASE_PORT": str(database.port), "DJANGO_SETTINGS_MODULE": "settings"}
    with running(tmp_path, "view.py", POSTHORN_URL=real_node.url, **variables) as program:
        assert program.communicate(timeout=60)[0] == "7\n"


def test_greenlets_use_the_orm_beside_two_blocking_clients(real_node, tmp_path):
    pytest.importorskip("gevent")
    web = """
        from gevent import monkey
        monkey.patch_all()
        import os, gevent, posthorn
        from django.conf import settings
        from django.db import connection
        settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
        url = os.environ["POSTHORN_URL"]
        clients = [posthorn.Client(url=url), posthorn.Client(url=url.replace("127.0.0.1", "localhost"))]

        def view(number):
            connection.cursor().execute("select 1")
            clients[number % 2].publish("amq.topic", "seen", number)
            return connection.cursor().execute("select 1").fetchone()[0]

        print(sum(request.get() for request in [gevent.spawn(view, number) for number in range(60)]))
        for client in clients:
            client.close()
        print(connection.cursor().execute("select 2").fetchone()[0])
    """
    write_project(tmp_path, {"green.py": web})
    with running(tmp_path, "green.py", POSTHORN_URL=real_node.url) as program:
        assert program.communicate(timeout=60)[0].split() == ["60", "2"]
