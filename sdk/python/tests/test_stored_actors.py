"""Exports, imports, edits and migrations."""

import asyncio
import gzip
import io
import json
from dataclasses import astuple
from decimal import Decimal

import pytest

import posthorn
from mock_node import mock_node


@posthorn.actor("account", attempts=1)
class Account:
    cents: int = 0
    rate: Decimal = Decimal(0)
    notes = posthorn.Map[str]()

    def add(self, cents: int) -> int:
        self.cents += cents
        return self.cents

    def plan(self, note: str) -> None:
        self.notes["plan"] = note
        posthorn.turn().remind("interest", posthorn.message(Account.add, 1), after=60)

    @posthorn.query
    def note(self) -> str:
        return self.notes["plan"]

    @posthorn.listing
    def richest(self) -> posthorn.ListEntry:
        if self.cents == 13:
            raise posthorn.Reject("unlucky")
        return posthorn.ListEntry(sort=self.cents)


def rename(state):
    if state["cents"] < 0:
        raise ValueError("overdrawn")
    return {"balance": state["cents"]}


@posthorn.actor("account", version=1, migrations={1: rename})
class Renamed:
    balance: int = 0

    def touch(self) -> None: ...


def line(id, cents=1, **more):
    return json.dumps({"actor": f"account/{id}", "state": {"cents": cents}, **more}, ensure_ascii=False)


@pytest.fixture
def node(posthorn_node):
    return posthorn_node([Account])


def test_an_export_moves_states_maps_and_reminders_and_an_import_can_be_repeated(node, posthorn_node):
    node.call(Account.add, "anna", 5)
    node.call(Account.plan, "anna", "save\u2028more")
    node.call(Account.add, "ben", 7)
    lines = list(node.actors.export(Account))
    assert ["maps" in one for one in node.actors.export(Account, prefix="an", state_only=True)] == [False]

    other = posthorn_node([Account])
    assert astuple(other.actors.import_(lines, dry_run=True)) == (2, 0, 0, [])
    assert other.count(Account).count == 0
    assert astuple(other.actors.import_(lines[:1])) == (1, 0, 0, [])
    assert astuple(other.actors.import_(lines)) == (1, 0, 1, [])
    assert astuple(other.actors.import_(lines, replace=True)) == (0, 2, 0, [])
    assert other.query(Account.note, "anna") == "save\u2028more"
    other.advance(61)
    assert [(row.id, row.sort) for row in other.list(Account, Account.richest).rows] == [("anna", 6), ("ben", 7)]


def test_an_export_names_missing_actors_after_the_others(node):
    node.call(Account.add, "anna", 5)
    lines = node.actors.export(Account, ids=["nobody", "anna"])
    assert json.loads(next(lines))["actor"] == "account/anna"
    with pytest.raises(posthorn.ExportError, match="lacks 1 of its actors: account/nobody"):
        next(lines)
    with pytest.raises(posthorn.NotFoundError):
        node.actors.get(Account, "nobody")


def test_an_import_names_each_bad_line_and_stores_the_others(node, tmp_path, caplog):
    lines = [
        line("good").encode(),
        b"",
        b'{"actor": ',
        line("typed", "many").encode(),
        line("renamed", state={"balance": 1}).encode(),
        line("unlucky", 13).encode(),
        line("future", version=4).encode(),
        line("zoë").encode("latin-1"),
        line("large", "x" * (4 << 20)).encode(),
        line("last").encode(),
    ]
    (file := tmp_path / "accounts.jsonl").write_bytes(b"\n".join(lines))
    report = node.actors.import_(file)
    assert (bool(report), report.created) == (False, 2)
    reasons = {3: "JSON", 4: "cents: expected an integer", 5: "balance", 6: "unlucky", 7: "4", 8: "UTF-8", 9: "3 MiB"}
    assert [bad.number for bad in report.failed] == list(reasons)
    assert all(bad.outcome == "invalid" and reasons[bad.number] in bad.reason for bad in report.failed), str(report)
    assert "line 4 (account/typed): " in str(report)
    assert [row.id for row in node.list(Account).rows] == ["good", "last"]
    assert (node.problems(), caplog.records) == ([], [])
    assert node.actors.import_([lines[4].decode()], allow_unknown_fields=True).created == 1


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
def test_files_are_read_as_people_save_them(node, tmp_path, encoding):
    mark = "\ufeff" * encoding.endswith("be")
    saved = f"{mark}{line('zoë')}\r\n \r\n{line('ben')}".encode(encoding)
    (file := tmp_path / "accounts.jsonl").write_bytes(saved)
    assert astuple(node.actors.import_(str(file))) == (2, 0, 0, [])
    opened = io.BytesIO(saved)
    assert (node.actors.import_(opened).skipped, opened.closed) == (2, False)
    assert node.state(Account, "zoë").cents == 1


@pytest.mark.parametrize(
    ("saved", "cause"),
    [
        (f"\n[{line(1)},\n{line(2)}]".encode(), "a JSON array"),
        (json.dumps(json.loads(line(1)), indent=2).encode(), "pretty-printed"),
        (gzip.compress(line(1).encode(), mtime=0), "compressed"),
        (line(1).encode("utf-16-le"), "UTF-16"),
    ],
    ids=["array", "pretty", "gzip", "utf-16"],
)
def test_other_files_are_refused_with_their_cause(node, saved, cause):
    with pytest.raises(ValueError, match=cause):
        node.actors.import_(io.BytesIO(saved))


def test_an_edit_needs_the_present_tag_and_a_valid_state(node):
    node.call(Account.plan, "anna", "save")
    stored = node.actors.get(Account, "anna")
    assert (stored.state, stored.version) == ({"cents": 0, "rate": "0"}, 0)
    tag = node.actors.put(Account, "anna", {"cents": 4}, version=0, if_tag=stored.tag, reason="ticket 81")
    assert tag == node.actors.get(Account, "anna").tag != stored.tag
    with pytest.raises(posthorn.InvalidError, match="expected an integer"):
        node.actors.put(Account, "anna", {"cents": []}, version=0, if_tag=tag)
    assert (node.call(Account.add, "anna", 1), node.query(Account.note, "anna")) == (5, "save")
    for id in "anna", "nobody":
        with pytest.raises(posthorn.ConflictError, match=f"'account/{id}' was not changed"):
            node.actors.put(Account, id, {"cents": 9}, version=0, if_tag=tag)
    assert node.state(Account, "anna").cents == 5
    node.actors.put(Account, "anna", Account(cents=2**40), version=0)
    assert node.state(Account, "anna").cents == 2**40


def test_numbers_keep_their_digits(node):
    node.import_(['{"actor":"account/anna","state":{"rate":0.12345678901234567890123}}'])
    assert node.state(Account, "anna").rate == Decimal("0.12345678901234567890123")


def test_a_migration_passes_the_actors_on_which_it_raises(node):
    assert node.actors.import_(line(id, id - 1) for id in range(14)).created == 14
    node.deploy([Renamed])
    assert node.actors.versions(Renamed) == {0: 14}
    assert node.actors.get(Renamed, "3").state["cents"] == 2
    progress = []
    report = node.actors.migrate(Renamed, on_progress=lambda so_far: progress.append(so_far.done))
    assert (bool(report), report.done, progress[-1], list(report.failed)) == (False, 13, 13, ["account/0"])
    assert "overdrawn" in report.failed["account/0"]
    assert node.actors.versions(Renamed) == {0: 1, 1: 13}

    imported = node.actors.import_([line("old", 3, version=0), line("bad", -3, version=0)])
    assert "overdrawn" in imported.failed[0].reason
    assert astuple(node.actors.get(Renamed, "old"))[:2] == ({"balance": 3}, 1)


def test_a_test_node_imports_an_actor_with_its_messages(node):
    reminder = {"name": "late", "type": "add", "body": {"cents": 100}, "at": 1}
    anna = line("anna", 1, messages=[{"type": "add", "body": {"cents": 20}}], reminders=[reminder])
    assert not node.actors.import_([anna], with_messages=True)
    node.import_([anna])
    node.advance(1)
    assert node.state(Account, "anna").cents == 121
    with pytest.raises(posthorn.InvalidError, match=r"line 2 \(account/ben\)"):
        node.import_(["", line("ben", None)])


def test_an_import_and_an_export_outlast_the_crashes_of_a_cluster(posthorn_node):
    node = posthorn_node([Account], nodes=3)

    def lines():
        for id in range(520):
            if id in (0, 510):
                node.crash(1 + id // 500, down_for=5)
            yield line(id, id + 100)

    report = node.actors.import_(lines())
    assert (report.created + report.skipped, report.failed) == (520, [])
    exported = node.actors.export(Account)
    first = next(exported)
    node.crash(3, down_for=5)
    assert len({first, *exported}) == node.count(Account, Account.richest).count == 520


def test_an_import_without_a_worker_ends_at_the_timeout(node):
    node.stop_worker()
    with pytest.raises((posthorn.CallTimeoutError, posthorn.UnavailableError)):
        node.with_options(timeout=40).actors.put(Account, "anna", {}, version=0)


def test_only_unavailable_lines_are_sent_again():
    async def main():
        async with mock_node() as node:
            client = posthorn.AsyncClient(url=node.url)
            report = asyncio.create_task(client.actors.import_([line(1), line(2), line(3)]))
            connection = await node.accept()
            await connection.welcome()
            for ids, outcomes in ((1, 2, 3), ("created", "unavailable", "skipped")), ((2,), ("forbidden",)):
                call = await connection.items.get()
                assert json.loads(call["b"][0])["lines"] == list(map(line, ids))
                body = json.dumps({"results": [{"outcome": outcome} for outcome in outcomes]}).encode()
                await connection.send({"t": "reply", "id": call["id"], "body": 0, "b": [body]})
            assert astuple(await report) == (1, 0, 1, [(2, None, "forbidden", "forbidden")])
            await client.close()

    asyncio.run(main())


def test_many_actors_move_through_a_real_node_with_asyncio(real_node):
    async def main():
        async with (
            posthorn.Worker("bank", [Account], url=real_node.url),
            posthorn.AsyncClient(url=real_node.url) as client,
        ):
            await asyncio.to_thread(real_node.wait_for_kind, "account")
            notes = {"notes": {str(key): '"é' * 2000 for key in range(100)}}
            lines = [*(line(id, id + 100) for id in range(1100)), *(line(f"large{id}", maps=notes) for id in range(5))]
            assert astuple(await client.actors.import_(lines)) == (1105, 0, 0, [])
            assert astuple(await client.actors.import_(client.actors.export(Account))) == (0, 0, 1105, [])
            assert len([one async for one in client.actors.export(Account, ids=map(str, range(700)))]) == 700
            assert (await client.count(Account, Account.richest, sort_from=1100)).count == 100
            stored = await client.actors.get(Account, "7")
            await client.actors.put(Account, "7", {"cents": 5000}, version=stored.version, if_tag=stored.tag)
            assert (await client.list(Account, Account.richest, descending=True, count=1)).rows[0].id == "7"

    asyncio.run(main())
