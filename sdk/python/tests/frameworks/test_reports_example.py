"""The example that keeps a real PostgreSQL table from the change feed."""

import shutil
import subprocess

import pytest

from posthorn._binaries import find_binary
from real_node import until

pytest.importorskip("psycopg")

from .postgres import running_postgres, why_not_runnable
from .reports_example import Reports, differences, find_pika

BLOCKED = "select count(*) from pg_stat_activity where wait_event_type = 'Lock'"


@pytest.fixture(scope="module")
def reports(real_node, tmp_path_factory):
    if reason := why_not_runnable() or (not find_pika() and "the follower needs pika"):
        pytest.skip(reason)
    with (
        running_postgres(tmp_path_factory.mktemp("postgres")) as database,
        Reports(tmp_path_factory.mktemp("reports"), database, [real_node.port]) as running,
    ):
        yield running


def test_the_table_and_the_list_equal_the_states_after_kills(reports, real_node):
    with reports.load():
        for kills_node, kills_follower in (True, False), (False, True), (True, True):
            reports.wait_for_calls(100)
            # The lock makes sure that the follower has unacknowledged messages.
            with reports.database.connect() as connection, connection.transaction():
                connection.execute("lock table orders in share mode")
                until(lambda: reports.database.value(BLOCKED))
                reports.wait_for_calls(30)
                if kills_node:
                    real_node.kill()
                if kills_follower:
                    reports.kill("follow.py")
            if kills_node:
                real_node.start()
            if kills_follower:
                reports.start("follow.py")
        reports.wait_for_calls(100)
    assert len(reports.wait_until_equal()) > 50
    assert reports.database.value("select count(*) from orders where is_deleted and customer is null") > 0


def test_the_table_returns_to_the_states_of_a_restored_backup(reports, real_node, tmp_path):
    client, data, command = reports.client, real_node.folder / "data", find_binary("posthorn")
    # The backup then has changes in its queue, which come again after the restore.
    reports.kill("follow.py")
    for id, cents in ("changed", 1), ("changed", 2), ("erased", 5):
        client.call(f"order/{id}", "add", {"customer": "anna", "cents": cents})
    saved = reports.states()
    subprocess.run([command, "backup", data, tmp_path / "backup"], check=True, timeout=60)
    reports.start("follow.py")
    client.call("order/changed", "add", {"customer": "ben", "cents": 4})
    client.call("order/erased", "erase")
    client.call("order/young", "add", {"customer": "ben", "cents": 7})
    newest = reports.wait_until_equal()

    real_node.kill()
    shutil.rmtree(data)
    subprocess.run([command, "restore", tmp_path / "backup", data], check=True, timeout=60)
    real_node.start()
    assert reports.states() == reports.listed() == saved
    # This change follows the old ones in the queue, none of which may overwrite a newer row.
    client.call("order/marker", "add", {"customer": "anna", "cents": 1})
    until(lambda: "marker" in reports.table())
    assert differences(reports.table(), newest).keys() == {"marker"}
    assert differences(reports.table(), reports.states()).keys() == {"changed", "erased", "young"}

    assert reports.after_restore() == f"{len(saved) + 1} orders republished, 1 rows marked as deleted"
    assert reports.table() == reports.listed() == reports.states()
    with reports.load():
        reports.after_restore()
    client.call("order/young", "add", {"customer": "zoë", "cents": 8})
    assert reports.wait_until_equal()["young"][2] == 8
