"""The rules of the code check, its sources, and what follows from a refusal."""

import ast
import asyncio
import importlib
import io
import py_compile
import random
import subprocess
import sys
import zipapp
import zipfile
from pathlib import Path
from types import FunctionType

import pytest

import posthorn
from posthorn._code_check import mistakes_in, texts_of_refusals
from posthorn._code_check.flow import Flow
from real_node import PYTHONPATH

FOLDER = Path(__file__).parent
PROGRAM = """
import posthorn

@posthorn.workflow("trial")
async def trial(w):
    w.sleep(1)

if __name__ == "__main__":
    posthorn.serve("shop", [trial])
"""
REFUSAL = "the workflow 'trial' is refused: it drops the result of `w.sleep()`, so it does not wait. Add `await`"


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Imports a source as a module, from a file or from an archive."""

    def load(source, place="file"):
        if place == "archive":
            with zipfile.ZipFile(tmp_path / "app.pyz", "w") as archive:
                archive.writestr("checked.py", source)
        else:
            (tmp_path / "checked.py").write_text(source, "utf-8")
        monkeypatch.syspath_prepend(tmp_path / "app.pyz" if place == "archive" else tmp_path)
        return importlib.import_module("checked")

    yield load
    sys.modules.pop("checked", None)


def refusals_in(module):
    flows = [posthorn.workflow(name)(code) for name, code in vars(module).items() if name.startswith("flow_")]
    return texts_of_refusals(flows)


@pytest.mark.parametrize("place", ["file", "archive"])
def test_each_mistake_is_refused_with_its_line(load, place):
    source = (FOLDER / "refused.py").read_text("utf-8")
    module = load(source, place)
    found = refusals_in(module)
    for number, line in enumerate(source.splitlines(), 1):
        for words in map(str.strip, line.split("# !")[1:]):
            matches = [text for text in found if words in text and text.endswith(f"at {module.__file__}:{number}")]
            assert matches, line
            found.remove(matches[0])
    assert found == []


@pytest.mark.parametrize("place", ["file", "archive"])
def test_near_misses_are_accepted(load, place, caplog):
    assert refusals_in(load((FOLDER / "accepted.py").read_text("utf-8"), place)) == []
    assert caplog.messages == []


def test_the_clock_of_django_is_refused():
    timezone = pytest.importorskip("django.utils.timezone")

    async def flow(w):
        return timezone.now(), timezone.localdate(), timezone.localdate(w.now())

    assert [text.split("`")[1] for text in mistakes_in(flow)] == ["timezone.now()", "timezone.localdate()"]


def test_a_refusal_quotes_no_argument():
    async def flow(w):
        w.signal("a secret")

    [text] = mistakes_in(flow)
    assert "secret" not in text.partition("\n")[0]


@pytest.mark.parametrize("later", [PROGRAM, "\n" + PROGRAM, "def broken(:", ""])
def test_a_source_that_has_changed_since_the_import_raises_no_alarm(load, later, caplog):
    module = load(PROGRAM.replace("w.sleep", "await w.sleep"))
    Path(module.__file__).write_text(later, "utf-8")
    for _ in range(2):
        assert texts_of_refusals([module.trial]) == []
    [line] = caplog.messages
    assert line.startswith("the workflow 'trial' was not checked")


def run_python(folder, *arguments):
    environment = {"PYTHONPATH": PYTHONPATH, "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.run(
        [sys.executable, *arguments], cwd=folder, env=environment, capture_output=True, text=True, timeout=60
    )


def test_a_worker_in_a_zipapp_refuses_before_it_connects(real_node, tmp_path):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/__main__.py").write_text(PROGRAM.replace("[trial]", f"[trial], url={real_node.url!r}"), "utf-8")
    zipapp.create_archive(tmp_path / "app", tmp_path / "shop.pyz")
    done = run_python(tmp_path, "shop.pyz")
    assert done.returncode == 1
    assert f"TypeError: {REFUSAL}\n    at " in done.stderr and done.stderr.endswith("shop.pyz/__main__.py:6\n")


def test_a_workflow_without_source_is_logged_and_served(real_node, tmp_path):
    source = PROGRAM.replace(
        'posthorn.serve("shop", [trial])',
        f'import asyncio; asyncio.run(posthorn.Worker("shop", [trial], url={real_node.url!r}).start())',
    )
    (tmp_path / "app.py").write_text(source, "utf-8")
    py_compile.compile(tmp_path / "app.py", tmp_path / "app.pyc")
    (tmp_path / "app.py").unlink()
    for arguments in (["app.pyc"], ["-c", source]):
        done = run_python(tmp_path, *arguments)
        assert (done.returncode, done.stderr) == (0, "the workflow 'trial' was not checked: it has no source\n")


def test_a_test_node_stops_the_runs_of_a_refused_workflow_until_a_correction(load, posthorn_node, caplog):
    @posthorn.workflow("trial")
    async def corrected(w):
        await w.sleep(1)
        return "ended"

    wrong = load(PROGRAM).trial
    node = posthorn_node([corrected])
    earlier = node.start(corrected, "1")
    node.deploy([wrong])
    later = node.start(corrected, "2")
    node.advance(5)
    assert caplog.messages[0].startswith(REFUSAL)
    assert [run.describe().state for run in (earlier, later)] == ["stopped"] * 2
    assert REFUSAL in node.problems()[0].reason
    node.deploy([corrected])
    assert [run.result() for run in (earlier, later)] == ["ended"] * 2


def test_a_handler_or_an_activity_that_drops_a_coroutine_is_refused(posthorn_node, caplog):
    @posthorn.actor("cart")
    class Cart:
        async def add(self) -> None:
            self._notify()

        async def _notify(self) -> None:
            await asyncio.sleep(0)

    @posthorn.actor("stock")
    class Stock:
        async def add(self) -> int:
            await self._notify()
            self._count()
            return 1

        async def _notify(self) -> None: ...
        def _count(self) -> None: ...

    @posthorn.activity("mail")
    def mail() -> None:
        asyncio.sleep(0)

    node = posthorn_node([Cart, Stock, mail])
    node.send(Cart.add, "a")
    assert node.call(Stock.add, "a") == 1
    node.advance(1)
    assert "cart/a failed: the actor 'cart' is refused: it drops the result of `self._notify()`" in caplog.text
    assert "the activity 'mail' is refused: it drops the result of `asyncio.sleep()`" in caplog.text


def test_the_deploy_check_lists_a_refusal_and_fails(load, tmp_path):
    report = posthorn.check_runs([load(PROGRAM).trial], io.StringIO())
    assert not report.passed and report.refused[0].startswith(REFUSAL)
    (tmp_path / "empty.jsonl").touch()
    for option in ("--runs", "--states"):
        done = run_python(tmp_path, "-m", "posthorn", "check", "checked.py", option, "empty.jsonl")
        assert done.returncode == 1 and done.stdout.count(f"refused: {REFUSAL}") == 1


def functions_in(module):
    for value in vars(module).values():
        for one in vars(value).values() if isinstance(value, type) else [value]:
            if isinstance(one, FunctionType) and one.__module__ == module.__name__:
                yield one


@pytest.mark.parametrize("name", ["asyncio.base_events", "asyncio.tasks", "asyncio.staggered", "dataclasses", "random"])
def test_it_reads_any_function_of_the_standard_library(name):
    functions = [one for one in functions_in(importlib.import_module(name)) if Flow(one).root]
    assert functions
    for function in functions:
        mistakes_in(function)


@pytest.mark.parametrize("seed", range(4))
def test_it_reads_workflows_whose_expressions_are_exchanged_at_random(load, seed):
    dice = random.Random(seed)
    module = ast.parse("\n".join((FOLDER / name).read_text("utf-8") for name in ("accepted.py", "refused.py")))
    bodies = [line for one in ast.walk(module) if isinstance(one, ast.AsyncFunctionDef) for line in one.body]
    nodes = [node for line in bodies for node in ast.walk(line)]
    texts = [ast.unparse(one) for one in nodes if isinstance(one, ast.Name | ast.Call | ast.Lambda | ast.Attribute)]
    texts = [text for text in texts if "await" not in text and ":=" not in text]
    for node in nodes:
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load) and dice.random() < 0.3:
            node.id = f"({dice.choice(texts)})"
    assert refusals_in(load(ast.unparse(module)))
