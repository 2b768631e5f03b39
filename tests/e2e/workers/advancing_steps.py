"""A `step` task may advance its run (docs/internals/worker-protocol.md). The worker is on a bare socket."""
from harness import equal, require
from worker_client import caller, manifest, worker, workflow


def function(step, **more):
    return {"e": "started", "step": step, "kind": "function", "name": "f", **more}


class lab:
    def __init__(self, t):
        node = t.node()
        self.worker = worker(t, node, manifest("lab", workflow("flow", "go")))
        self.client = caller(t, node)
        self.call = None

    def task(self, sort):
        task = self.worker.expect("task")
        equal(task["do"], sort)
        return task

    def begin(self, name, *entries):
        """Returns the task of the first step."""
        self.call = self.client.start("request", to=f"flow/{name}", type="start", body=b"{}", within=0)
        self.worker.result(self.task("run"), verdict="waiting", entries=entries)
        return self.task("step")

    def advance(self, task, shift=0, **fields):
        self.worker.result(task, advanced={"at": task["now"] + shift, "body": b"7"}, **fields)

    def end_by_run_task(self):
        task = self.task("run")
        equal((task["event"]["step"], task["event"]["body"]), (1, b"7"))
        self.worker.result(task, body=b'"asked"')
        equal(self.client.reply(self.call)["body"], b'"asked"')


def test_a_step_takes_one_task_and_the_history_has_what_the_code_saw(t):
    s = lab(t)
    task, ends = s.begin("long", function(1)), []
    for step in range(1, 20):
        require(task["mayAdvance"] and "history" not in task, str(task))
        s.advance(task, verdict="waiting", entries=[function(step + 1)])
        ends.append((task["now"], b"7"))
        grant, task = task["grant"], s.task("step")
        equal((task["step"], task["previous"]), (step + 1, grant))
    s.worker.send({"t": "miss", "grant": task["grant"], "end": True})
    task = s.task("step")
    equal([(entry["at"], entry["body"]) for entry in task["history"] if entry["e"] == "ended"], ends)
    s.advance(s.begin("short", function(1)), body=b"8")
    equal(s.client.reply(s.call)["body"], b"8")


def test_only_the_result_of_the_function_counts_if_the_advance_does_not_fit(t):
    s = lab(t)
    for number, wrong in enumerate(({"shift": 3_600_000}, {"shift": -3_600_000}, {"verdict": "unheard"})):
        s.advance(s.begin(number, function(1)), **wrong)
        s.end_by_run_task()
    task = s.begin("overtaken", function(1), {"e": "started", "step": 2, "kind": "signal", "name": "go"})
    s.client.start("send", to="flow/overtaken", type="go", body=b"{}")
    s.worker.result(s.task("run"), verdict="waiting")
    s.advance(task)
    s.end_by_run_task()


def test_a_retry_or_a_function_with_a_time_limit_may_not_advance(t):
    s = lab(t)
    s.worker.result(s.begin("retried", function(1, policy={"retryMin": 1})), verdict="failed", reason="no")
    equal(s.task("step").get("mayAdvance"), None)
    task = s.begin("limited", function(1, policy={"timeout": 3_600_000, "attempts": 1}))
    equal(task.get("mayAdvance"), None)
    s.advance(task)
    reason = s.task("run")["event"]["reason"]
    require("only a task with 'mayAdvance'" in reason, reason)


def test_the_worker_learns_that_a_cancelled_run_needs_its_execution_no_more(t):
    s = lab(t)
    task = s.begin("1", function(1))
    s.client.start("request", to="flow/1", type="posthorn.cancel", body=b"{}", within=0)
    dropped = s.worker.expect("abort")
    equal((dropped["run"], dropped["grant"]), ("flow/1", task["previous"]))
