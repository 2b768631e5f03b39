"""The check before a deploy."""

import io
import os
import subprocess
import sys
from contextlib import suppress
from dataclasses import astuple

import pytest

import posthorn
from real_node import PYTHONPATH, until

go = posthorn.Signal("go")
count = posthorn.Update("count", reply=int)
effects = []


def order(release):
    """The release 2 adds a step with a guard, and the release 3 adds it without one."""

    @posthorn.workflow("order")
    async def code(w, undo: str = ""):
        def recall():
            if undo == "fails":
                raise posthorn.Reject("no way back")

        if release == 3 or (release == 2 and w.version("mail", 1) == 1):
            await w.with_options(name="mail", undo=recall if undo else None).step(effects.append, "mail")
        await w.step(effects.append, "charge")
        await w.signal(go)

    return code


@posthorn.workflow("large")
async def large(w):
    w.on_cancel(lambda _: w.sleep(3600))
    for name in ("first", "second"):
        w.run(name, lambda: "x" * 2_200_000)
    w.publish("amq.topic", "begun")
    await w.sleep(0)
    (await w.update(count)).reply(1)
    await w.any(w.sleep_until(w.now()), w.signal(go))
    await w.signal(go)


def test_a_check_names_the_runs_that_a_deploy_stops_and_the_versions_in_use(posthorn_node):
    node = posthorn_node([order(1)])
    old = node.start("order", "old")
    node.deploy([order(2)])
    young = node.start("order", "young")
    effects.clear()
    guarded = posthorn.check_runs([order(2), large], node)
    assert guarded.passed, str(guarded)
    assert [astuple(use) for use in guarded.versions] == [("order", "mail", 0, 1), ("order", "mail", 1, 1)]
    retired = posthorn.check_runs([order(3)], node)
    assert (bool(retired), retired.passed_count, retired.stopping[0].run, effects) == (False, 1, "order/old", [])

    node.deploy([order(3)])
    old.signal(go)
    young.signal(go)
    young.result()
    assert retired.stopping[0].reason in old.describe().problem


def test_a_check_notices_the_undo_functions_that_the_code_no_longer_reaches(posthorn_node):
    node = posthorn_node([order(2)])
    runs = [node.start(order(2), undo or "plain", undo) for undo in ("", "works", "fails")]
    runs[2].cancel()
    node.advance(1)
    assert runs[2].describe().state == "compensation_failed"
    assert posthorn.check_runs([order(2)], node).passed_count == 3
    reason = "its code does not reach the undo function 'mail' of step 3"
    assert [astuple(one) for one in posthorn.check_runs([order(1)], node).stopping] == [
        (run.name, reason) for run in runs[1:]
    ]


@pytest.mark.parametrize(("failures", "reconciles", "stops"), [(0, True, 0), (1, True, 1), (1, False, 0)])
def test_a_rejected_step_needs_its_undo_only_after_an_earlier_attempt(posthorn_node, failures, reconciles, stops):
    errors = [posthorn.Reject("taken"), *[OSError("no reply")] * failures]

    def charge():
        raise errors.pop()

    def payment(has_step):
        @posthorn.workflow("payment")
        async def code(w):
            if has_step and w.version("charge", 1) == 1:
                with suppress(posthorn.StepError):
                    await w.with_options(undo=effects.clear, reconciles=reconciles).step(charge)
            await w.signal(go)

        return code

    node = posthorn_node([payment(True)])
    node.start("payment", "1")
    node.advance(60)
    assert not errors
    assert len(posthorn.check_runs([payment(False)], node).stopping) == stops


def check_lines(lines, kind=large):
    return posthorn.check_runs([kind], io.StringIO("\n".join(lines)))


def test_a_history_of_several_pages_passes_with_its_own_code_and_never_if_a_line_is_missing(posthorn_node, tmp_path):
    node = posthorn_node([large])
    run = node.start(large, "1")
    run.update(count)
    node.advance(1)
    run.cancel()
    node.advance(1)
    file = tmp_path / "runs.jsonl"
    assert "No such file" in posthorn.check_runs([large], file).failure
    file.write_text(export := run.export())
    assert str(posthorn.check_runs([large], file)) == "1 passed, 0 would stop, 0 not checked"
    lines = export.splitlines()
    assert len(lines) == 3
    for index in range(3):
        assert "is missing" in check_lines(lines[:index] + lines[index + 1 :]).failure
    assert "large/1 was not checked: the code has no workflow" in str(check_lines(lines, order(1)))


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("", "counts other runs"),
        ("null", "a JSON object is expected"),
        ("{", "it is not JSON"),
        ('{"name":"large/1","error":"busy"}', "could not be read: busy"),
        ('{"format":1,"name":"large/1","from":0,"entries":[]}', "must start with its input"),
        ('{"format":1,"name":"large/1","from":0,"entries":[{"e":"begun"}]}', "a C++ program"),
        ('{"format":1,"name":"large/1","from":0,"entries":[{"e":"begun"},{"e":"ended","step":1}]}', "out of order"),
    ],
)
def test_an_invalid_export_does_not_pass(line, reason):
    report = check_lines([line, '{"exported":1}'])
    assert not report.passed
    assert reason in str(report)


PROGRAM = """
import posthorn

@posthorn.workflow("checked")
async def checked(w):
    await w.sleep(3600)

posthorn.serve("checked", [checked])
print("after serve")
"""


def test_the_command_checks_a_program_without_deploying_it(real_node, tmp_path):
    def check(source, *words, input=""):
        (tmp_path / "app.py").write_text(source)
        environment = {**os.environ, "PYTHONPATH": PYTHONPATH, "POSTHORN_URL": real_node.url}
        command = [sys.executable, "-m", "posthorn", "check", *words]
        ended = subprocess.run(
            command, cwd=tmp_path, env=environment, input=input, capture_output=True, text=True, timeout=60
        )
        return ended.returncode, ended.stdout + ended.stderr

    with (
        real_node.spawn(PROGRAM, POSTHORN_RELEASE="1"),
        posthorn.Client(url=real_node.url, connect_timeout=60) as client,
    ):
        until(lambda: "checked" in str(real_node.http("/api/workers")))
        run = client.start("checked", "1")
        until(lambda: run.describe().waits_for)
        passed = (0, "service checked\n1 passed, 0 would stop, 0 not checked\n")
        assert check(PROGRAM, "-m", "app", "--runs", "-", input=run.export()) == passed
        code, text = check(
            PROGRAM.replace("sleep(3600)", "step(print)").replace("[checked]", "[checked], release='next'")
        )
        assert code == 1
        assert "checked/1 would stop: its history has sleep as step 1, where the code has function 'print'" in text
        status, services = real_node.http("/api/services")
        assert (status, "'next'" in str(services)) == (200, False)
    assert check("") == (1, "'app.py' ended without a call of serve()\n")
