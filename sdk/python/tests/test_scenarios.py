"""Plays the table of tests/scenarios/README.md through a worker. `SCENARIO_SEED` sets another seed."""

import json
import os
from pathlib import Path

import pytest

import posthorn
from scenario_kinds import Stage, Text, apply, duration, error_text, flow, id_of, kinds_of, line, sender, shout

TABLE = json.loads((Path(__file__).parents[3] / "tests/scenarios/scenarios.json").read_text("utf-8"))


def actions_of(stage):
    node, held = stage.node, {}
    listener = node.listen("amq.topic")

    def run(name):
        return node.run(flow, id_of(name))

    def ask(to, script, key=None):
        return node.with_options(key=key).call(to, "start", {"script": script})

    def update(to, text, key=None):
        return run(to).with_options(key=key).update(shout, Text(text))

    def start(name, script, options):
        client = node.with_options(
            reuse=options.get("reuse"), key=options.get("key"), delay=duration(options.get("delay"))
        )
        if "update" in options:
            return client.update_with_start(flow, id_of(name), shout, Text(options["update"]), script)
        if "signal" in options:
            return client.signal_with_start(flow, id_of(name), line, Text(options["signal"]), script).started
        return client.start(flow, id_of(name), script).started

    def make_plan(name, step):
        plan = held["plan"] = run(name).plan_reset(step)
        return [
            *([one.number for one in steps] for steps in (plan.repeated, plan.dropped_compensations)),
            plan.redelivered,
        ]

    def begin(*call):
        held["open"] = node.submit(*call)
        node.advance(0)

    return {
        "ask": ask,
        "send": sender(node),
        "signal": lambda to, text: run(to).signal(line, Text(text)),
        "open": lambda to, script: begin(ask, to, script),
        "update": update,
        "openUpdate": lambda to, text: begin(update, to, text),
        "start": start,
        "plan": make_plan,
        "reset": lambda name: run(name).reset(held["plan"]),
        "await": lambda: held["open"].result(),
        "advance": lambda time: node.advance(duration(time)),
        "crash": node.crash,
        "restart": node.restart,
        "failAt": node.fail_at,
        "deploy": lambda release: node.deploy(kinds_of(stage, release), release=release),
        "cancel": lambda name: run(name).cancel(),
        "retry": lambda name: run(name).retry(),
        "skip": lambda name: run(name).skip(),
        "terminate": lambda name: run(name).terminate(),
        "state": lambda name: (node.stored_state(name) or {}).get("text", ""),
        "query": lambda name: node.query(name, "read"),
        "find": lambda value: [f"box/{id}" for id in node.find("box", "by_text", value)],
        "run": lambda name: run(name).describe().state,
        "unknown": lambda name: len(run(name).describe().unknown_outcomes),
        "published": lambda: [message.routing_key for message in node.take(listener)],
        "dead": lambda: len(node.dead_letters("box")),
        "crashes": lambda: node.fault_points_reached,
        "problems": lambda: [problem.kind for problem in node.problems()],
        "killWorker": lambda down=0: node.kill_worker(down_for=duration(down)),
        "stopWorker": node.stop_worker,
        "startWorker": node.start_worker,
        "outside": lambda: " ".join(stage.outside),
        "hooks": lambda: stage.hooked,
        "keys": lambda: len(stage.keys),
    }


def play(posthorn_node, steps):
    stage = Stage()
    stage.node = posthorn_node(
        kinds_of(stage, "first"),
        release="first",
        seed=int(os.environ.get("SCENARIO_SEED", 1)),
        hooks=[stage.hook],
        timeout=None,
        wait_max=3600,
    )
    actions = actions_of(stage)
    for step in steps:
        expected = step.get("is")
        try:
            seen = apply(actions, step["do"])
        except (posthorn.ConflictError, posthorn.RejectedError, posthorn.NotFoundError) as error:
            seen = {"error": "conflict" if error.code == "conflict" else error_text(error)}
            if isinstance(expected, dict) and expected["error"] in seen["error"]:
                continue
        assert json.dumps(seen) == json.dumps(expected), f"{step} gave {seen!r}"


@pytest.mark.parametrize("scenario", TABLE, ids=lambda scenario: scenario["name"])
def test_scenario(posthorn_node, scenario):
    play(posthorn_node, scenario["steps"])


@pytest.mark.parametrize(
    "step",
    [{"do": ["state", "box/a"], "is": "x"}, {"do": ["ask", "box/a", [["reject", "no"]]], "is": {"error": "yes"}}],
)
def test_a_scenario_with_a_wrong_expectation_fails(posthorn_node, step):
    with pytest.raises(AssertionError, match="gave"):
        play(posthorn_node, [step])
