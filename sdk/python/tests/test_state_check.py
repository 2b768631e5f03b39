"""The check of stored states before a deploy."""

import asyncio
import os
import subprocess
import sys
import uuid
from dataclasses import astuple, dataclass, field, make_dataclass
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, TypedDict

import pytest

import posthorn
from mock_node import mock_node
from real_node import PYTHONPATH


@posthorn.actor("account")
class Account:
    balance: int = 0

    def add(self, cents: int) -> None:
        self.balance += cents


def renamed(**options):
    @posthorn.actor("account", **options)
    class Renamed:
        cents: int = 0

        def touch(self) -> None: ...

    return Renamed


@posthorn.actor("unknown")
class Unknown:
    def touch(self) -> None: ...


@pytest.fixture
def node(posthorn_node):
    node = posthorn_node([Account])
    node.call(Account.add, "anna", 5)
    node.call(Account.add, "ben", 0)
    return node


def test_a_renamed_field_is_reported_until_a_migration_moves_it(node):
    assert str(posthorn.check_actors([Account, Unknown], node)).splitlines() == [
        "account: 2 states checked, 0 would fail",
        "unknown: 0 states checked, 0 would fail",
    ]
    report = posthorn.check_actors([renamed()], node)
    assert (report.passed, astuple(report.kinds["account"])[:3]) == (False, (2, {}, {"balance": (2, "account/anna")}))
    assert "would ignore the field 'balance' in 2 states, such as account/anna" in str(report)
    assert posthorn.check_actors([renamed(version=1, migrations={1: lambda old: {"cents": old["balance"]}})], node)
    assert node.actors.versions(Account) == {0: 2}


def test_a_field_that_a_migration_drops_is_reported(posthorn_node):
    @posthorn.actor("account", version=1, migrations={1: lambda old: {"cents": 0}})
    class Dropping:
        cents: int = 0
        owner: str = ""
        fee: Decimal = Decimal(0)

        def touch(self) -> None: ...

    states = [{"cents": 5, "owner": "", "fee": "0.00"}, {"owner": "ann"}, {"owner": 7}]
    lines = [{"actor": f"account/{at}", "state": state, "version": 0} for at, state in enumerate(states)]
    assert posthorn.check_actors([Dropping], lines[:1])
    report = posthorn.check_actors([Dropping], lines)
    assert not report
    assert "a migration drops the field 'owner' in 2 states, such as account/1" in str(report)
    with pytest.raises(posthorn.PosthornError, match=r"owner \(a migration drops it\)"):
        posthorn_node([Dropping]).actors.put(Dropping, "1", states[1], version=0)


def test_a_random_default_is_reported_but_can_be_imported(posthorn_node):
    @posthorn.actor("account", version=1, migrations={1: lambda old: {"token": uuid.uuid4().hex}})
    class Random:
        token: str = field(default_factory=lambda: uuid.uuid4().hex)

        def touch(self) -> None: ...

    report = posthorn.check_actors([Random], [{"actor": "account/1", "state": {}}])
    assert not report
    assert "the field 'token' gets another default at each read in 1 state" in str(report)
    assert posthorn.check_actors([Random], [{"actor": "account/1", "state": {}, "version": 0}])
    node = posthorn_node([Random])
    node.actors.put(Random, "1", {}, version=1)
    assert posthorn.check_actors([Random], node)


def test_a_migration_that_raises_or_is_missing_is_reported(node):
    report = posthorn.check_actors([renamed(version=1, migrations={1: lambda s: {"cents": 5 // s["balance"]}})], node)
    assert (report.passed, list(report.kinds["account"].failures)) == (False, ["account/ben"])
    assert "account/ben would fail: ZeroDivisionError" in str(report)
    assert "test_state_check.py" in str(report)
    assert "add a migration to version 1" in str(posthorn.check_actors([renamed(version=1)], node))


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ('{"actor":"account/1","state":{"balance":"much"}}', "balance: expected an integer, got str"),
        ('{"actor":"account/1","state":null}', "expected a Account object, got None"),
        ('{"actor":"account/1","state":{},"version":1}', "the code has only 0"),
        ('{"actor":"account/1","stateBytes":"AA=="}', "its state is not JSON"),
        ('{"actor":"cart/1","state":{}}', "no actor of the code's kinds"),
        ('{"actor":"account/1"}', "line 2 of the export is invalid"),
        ('{"actor":"account/1","sta', "line 2 of the export is invalid: it is not JSON"),
        ("[]", "a JSON array"),
    ],
)
def test_a_bad_line_does_not_pass(line, text):
    report = posthorn.check_actors([Account], ["", line])
    assert not report
    assert text in str(report)


@dataclass
class Line:
    sku: Annotated[str, posthorn.JsonName("SKU")] = ""


@dataclass
class Gift:
    type: Literal["gift"]
    note: str = ""


class Point(NamedTuple):
    x: int


class Address(TypedDict):
    city: str


def ignored(hint, data):
    kind = posthorn.actor("box")(make_dataclass("Box", [("it", hint | None, None)]))
    report = posthorn.check_actors([kind], [{"actor": "box/1", "state": {"it": data}}])
    assert not report.kinds["box"].failures, str(report)
    return list(report.kinds["box"].ignored)


@pytest.mark.parametrize(
    ("hint", "data", "paths"),
    [
        (Line, {"SKU": "a", "sku": "b"}, ["it.sku"]),
        (list[Line], [{"count": 1}, {"count": 2}], ["it[].count"]),
        (dict[str, Line], {"any": {"SKU": "a"}, "key": {"count": 1}}, ["it[].count"]),
        (dict[str, Any], {"any": {"thing": 1}}, []),
        (tuple[Point, Address], [{"x": 1, "y": 2}, {"city": "", "zip": 1}], ["it[].y", "it[].zip"]),
        (list[Line | Gift | None], [None, {"type": "gift", "note": "", "to": ""}], ["it[].to"]),
    ],
)
def test_nested_fields_are_found_and_keys_are_not_fields(hint, data, paths):
    assert ignored(hint, data) == paths


def test_the_fields_that_pydantic_ignores_are_found():
    pydantic = pytest.importorskip("pydantic", minversion="2")

    class Part(pydantic.BaseModel):
        size: int = pydantic.Field(0, alias="Size")
        name: str = pydantic.Field("", validation_alias=pydantic.AliasChoices("title", "label"))

    class Open(pydantic.BaseModel, extra="allow"):
        parts: dict[int, list[Part]] = {}

    class Converting(pydantic.BaseModel):
        cents: int

        @pydantic.model_validator(mode="before")
        @classmethod
        def convert(cls, data):
            return {"cents": data["euros"] * 100} if "euros" in data else data

    assert ignored(Part, {"Size": 1, "label": "a", "name": "a", "__posthorn_unset__": {}}) == []
    assert ignored(Part, {"size": 1, "name": "a"}) == ["it.size", "it.name"]
    assert ignored(Open, {"more": 1, "parts": {"1": [{"Size": 1, "color": ""}]}}) == ["it.parts[][].color"]
    assert ignored(Converting, {"euros": 1}) == []


def test_a_renamed_map_and_a_changed_type_of_its_values_are_reported(posthorn_node):
    def cart(**maps):
        def put(self, key: str, size: int) -> None:
            self.lines[key] = "x" * size

        return posthorn.actor("cart")(type("Cart", (), {**maps, "put": put}))

    first = cart(lines=posthorn.Map[str]())
    node = posthorn_node([first])
    node.call(first.put, "small", "a", 1)
    for key in "abcdefgh":
        node.call(first.put, "large", key, 400_000)
    same = posthorn.check_actors([first], node)
    assert (same.passed, str(same)) == (True, "cart: 2 states checked, 0 would fail, the maps of 1 not checked")
    other = posthorn.check_actors([cart(ledger=posthorn.Map[str]())], node)
    assert not other and "would ignore the map 'lines' of 1 state, such as cart/small" in str(other)
    other = posthorn.check_actors([cart(lines=posthorn.Map[int]())], node)
    assert not other and "invalid value of the map 'lines'" in other.kinds["cart"].failures["cart/small"]


PROGRAM = """
import posthorn

@posthorn.actor("saver")
class Saver:
    balance: int = 0

    def add(self) -> None:
        self.balance += 1

@posthorn.workflow("nap")
async def nap(w):
    await w.sleep(3600)

posthorn.serve("savers", [Saver, nap])
"""
RENAMED = PROGRAM.replace("balance", "cents")
ONLY_ACTORS = PROGRAM.replace("Saver, nap", "Saver")
NO_RUNS = "service savers\n0 passed, 0 would stop, 0 not checked\n"


def check(folder, url, source, *words, input=b""):
    (folder / "app.py").write_text(source)
    environment = {**os.environ, "PYTHONPATH": PYTHONPATH, "POSTHORN_URL": url}
    command = [sys.executable, "-m", "posthorn", "check", *words]
    ended = subprocess.run(command, cwd=folder, env=environment, input=input, capture_output=True, timeout=60)
    return ended.returncode, (ended.stdout + ended.stderr).decode()


def test_the_command_passes_arguments_to_the_program(tmp_path):
    source = f"import sys; print(sys.argv[1:]){ONLY_ACTORS}"
    words = "--states", "-", "app.py", "worker", "--", "--url", "x"
    code, text = check(tmp_path, "ws://127.0.0.1:1", source, *words, input=b'{"actor":"saver/1","state":{}}')
    assert (code, text.splitlines()[0]) == (0, "['worker', '--url', 'x']")


def test_the_command_checks_the_states_of_a_node_or_a_file(real_node, tmp_path):
    url = real_node.url
    with real_node.spawn(PROGRAM), posthorn.Client(url=url) as client:
        real_node.wait_for_kind("saver")
        client.call("saver/anna", "add")
        export = "\r\n".join(client.actors.export("saver")).encode("utf-16")
    assert check(tmp_path, url, ONLY_ACTORS) == (0, "service savers\nsaver: 1 state checked, 0 would fail\n")
    code, text = check(tmp_path, url, RENAMED)
    assert (code, text.startswith(NO_RUNS), "ignore the field 'balance' in 1 state" in text) == (1, True, True)
    assert check(tmp_path, url, RENAMED, "--no-states") == (0, NO_RUNS)
    code, text = check(tmp_path, url, RENAMED, "--states", "-", input=export)
    assert (code, "ignore the field 'balance'" in text, "runs were not checked" in text) == (1, True, True)

    everything = dict.fromkeys(("configure", "read", "write"), ".*")
    assert real_node.http("/api/users/deployer", {"password": "for-this-test", "tags": ""}, "PUT")[0] < 300
    assert real_node.http("/api/permissions/%2F/deployer", everything, "PUT")[0] < 300
    code, text = check(tmp_path, url.replace("//", "//deployer:for-this-test@"), RENAMED)
    assert (code, text.startswith(f"{NO_RUNS}states were not checked: ")) == (0, True), text


@pytest.mark.parametrize(("source", "code"), [(RENAMED, 0), (ONLY_ACTORS, 1)], ids=["workflows", "only actors"])
def test_a_forbidden_export_does_not_change_the_exit_code(tmp_path, source, code):
    refusal = {"error": "forbidden", "text": "no tag"}

    async def main():
        async with mock_node() as node:
            ended = asyncio.create_task(asyncio.to_thread(check, tmp_path, node.url, source))
            connection = await node.accept()
            await connection.welcome()
            while (call := await connection.items.get())["t"] == "call":
                fields = {"names": []} if call["do"] == "find" else refusal
                await connection.send({"t": "reply", "id": call["id"], **fields})
            return await ended

    result = asyncio.run(main())
    assert (result[0], "states were not checked: " in result[1]) == (code, True), result
