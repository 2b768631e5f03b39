"""Version guards at the end of a history."""

from typing import Any

import posthorn
from posthorn import WorkflowContext
from scripted_run import named, words

go = posthorn.Signal("go")


def flow(is_guarded: bool, has_old_step: bool = False) -> Any:
    async def code(w: WorkflowContext) -> int:
        early = w.signal(go)
        await w.sleep(1)
        if is_guarded and w.version("mail", 1) >= 1:
            await named(w, "mail")
        elif has_old_step:
            await named(w, "old")
        await early
        return w.version("later", 1)

    return code


def test_a_run_that_waits_after_the_place_of_a_new_guard_has_passed_it(scripted_run: Any) -> None:
    run = scripted_run(flow(True))
    assert words(run.start(scripted_run(flow(False)).history_after(2))) == []
    for result in (run.end(1), run.start()):
        assert (result["verdict"], result["body"]) == ("done", 1)


def test_a_run_has_not_passed_a_guard_if_the_node_says_that_its_code_has_not_finished(scripted_run: Any) -> None:
    history = scripted_run(flow(False)).history_after(2)
    history[-1]["unfinished"] = True
    assert words(scripted_run(flow(True)).start(history)) == ["version mail", "function mail"]


def test_a_run_has_not_passed_a_guard_if_its_history_lacks_the_steps_of_the_old_branch(scripted_run: Any) -> None:
    history = scripted_run(flow(False)).history_after(2)
    assert words(scripted_run(flow(True, has_old_step=True)).start(history)) == ["version mail", "function mail"]
