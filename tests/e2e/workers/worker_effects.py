"""The effects in a worker's result (docs/internals/worker-protocol.md). The worker is on a bare socket, so it can send what no SDK would."""
from harness import equal, poll, require
from worker_client import actor, body, caller, manifest, worker

NOTE = {"type": "note", "body": b"1"}


class lab:
    def __init__(self, t):
        node = t.node()
        self.worker = worker(t, node, manifest("lab", actor("lab", "go", "note", queries=["peek"], maps=["m"],
                                                            options={"attempts": 1, "retryMin": 1})))
        self.client = caller(t, node)
        self.channel = node.connect().channel()
        self.channel.queue("out", durable=True)
        self.call = None

    def begin(self, to="lab/1", message_type="go", **fields):
        self.call = self.client.start("request", to=to, type=message_type, body=b"{}", within=0, **fields)
        return self.worker.expect("task")

    def end(self, task, *effects, **fields):
        self.worker.result(task, effects=effects, **fields)
        reply = self.client.reply(self.call)
        return reply["type"], reply["body"]

    def fails(self, text, task, *effects, **fields):
        reply_type, reason = self.end(task, *effects, **fields)
        require(reply_type == "posthorn.error" and text in reason.decode() and b"<Message>" not in reason, f"{text}: {reason}")

    def take(self, name="lab/1", **fields):
        task = self.worker.expect("task")
        equal(task["actor"], name)
        self.worker.result(task, **fields)
        return task["messages"][0]


def ask(task, to, within=3_600_000):
    return {"do": "ask", "to": to, "within": within, "id": task["askPrefix"] + "0-note", **NOTE}


def test_a_bad_effect_fails_its_turn_with_a_reason_and_leaves_no_trace(t):
    s = lab(t)
    send, remind = {"do": "send", "to": "out", **NOTE}, {"do": "remind", "name": "r", **NOTE}
    for number, (text, effect) in enumerate((
            ("does not know", {"do": "jump"}), ("does not know", {**send, "do": "start", "correlation": ""}),
            ("reserved", {**send, "type": "posthorn.cancel"}), ("255 bytes", {**send, "type": "x" * 256}),
            ("JSON", {**send, "body": b"{", "capnp": True}), ("index of a body", {**send, "body": 99}),
            ("nothing has the name", {**send, "to": "nobody", "optional": True}), ("has no handler", {**send, "to": "lab/0", "type": "x"}),
            ("amq.mqtt/x", {**send, "to": "amq.mqtt/x", "type": "mqtt.tick"}),
            ("amq.link/x", {"do": "reply", "caller": "json amq.link/x 1", "body": b"1"}),
            ("no exchange", {"do": "publish", "exchange": "none", "routingKey": "", **NOTE}),
            ("askPrefix", {**send, "do": "ask", "within": 1, "id": "1"}), ("caller", {"do": "reply", "caller": 7}),
            ("exactly one", remind), ("whole number", {**remind, "after": -1}), ("100 years", {**remind, "at": 2 ** 53}),
            ("both", {**remind, "cron": "* * * * *", "every": 1}), ("does not handle", {**remind, "after": 1, "type": "x"}),
            ("exactly one", {**remind, "do": "timer", "after": 1, "every": 1}), ("period of 0", {**remind, "do": "timer", "every": 0}),
            ("JSON", {"do": "put", "map": "m", "key": "k", "body": b""}), ("key of the map", {"do": "erase", "map": "m", "key": ""}))):
        s.fails(text, s.begin(f"lab/{number}"), send, effect, state=b"{}")
    s.fails("JSON", s.begin("lab/a"), send, state=b"[" * 501 + b"]" * 501)
    s.fails("JSON", s.begin("lab/b"), send, reply=b"undefined")
    s.fails("bytes together", s.begin("lab/c"), {**send, "body": body("x" * 2 ** 20)}, *[{**send, "body": 0}] * 64)
    s.fails("only reply", s.begin(message_type="peek"), send)
    s.fails("only reply", s.begin(message_type="peek"), state=b"{}")
    task = s.begin()
    require("state" not in task, task)
    equal(s.end(task, {**send, "body": b"2"}), ("posthorn.done", b"{}"))
    # An outbox takes the message to a queue on another node, so the reply may come first.
    equal(poll("the message arrives", lambda: s.channel.get("out").body), b"2")
    equal(s.channel.count("out")[0], 0)


def test_an_ask_ends_with_a_reply_an_error_or_its_deadline(t):
    s = lab(t)
    for fields, expected in (({"reply": b"7"}, "result"), ({}, "done"), ({"verdict": "rejected"}, "error"), (None, "due")):
        task = s.begin()
        question = ask(task, "out", 1) if fields is None else ask(task, "lab/2")
        s.end(task, question)
        if fields is not None:
            s.take("lab/2", **fields)
        answer = s.take()
        equal((answer["type"], answer["answers"]), (f"posthorn.{expected}", question["id"]))
    task = s.begin()
    question = ask(task, "out")
    s.fails("open request", task, question, question)
    s.fails("shorter name", s.begin(), {**question, "id": question["id"] + "x" * 100})
    s.end(s.begin(), question)
    s.fails("open request", s.begin(), question)


def test_a_deferred_reply_reaches_its_caller_and_a_send_has_none(t):
    s = lab(t)
    for fields, expected in (({"body": b"7"}, ("posthorn.result", b"7")), ({}, ("posthorn.done", b"{}")),
                             ({"error": "no"}, ("posthorn.error", b'"no"'))):
        for key in ({}, {"key": expected[0]}):
            task, call = s.begin(**key), s.call
            s.worker.result(task, effects=[{"do": "defer"}, {"do": "send", "to": "lab/2", "replyTo": True, **NOTE}])
            require("caller" not in s.take("lab/2", effects=[{"do": "reply", "caller": task["messages"][0]["caller"], **fields}]), "a caller")
            reply = s.client.reply(call)
            equal((reply["type"], reply["body"]), expected)


def test_timers_and_reminders_come_unless_they_are_cancelled(t):
    s = lab(t)
    for number, when in enumerate(({"do": "timer", "after": 5}, {"do": "remind", "after": 5}, {"do": "remind", "at": 0}), 2):
        s.end(s.begin(), {"do": "timer", "name": "a", "every": 1, **NOTE}, {"do": "remind", "name": "a", "at": 0, **NOTE},
              {"do": "cancelTimer", "name": "a"}, {"do": "cancelReminder", "name": "a"}, {**NOTE, **when, "name": "b", "body": body(number)})
        equal(s.take()["body"], body(number))


def test_a_reminder_that_is_not_due_soon_comes_without_another_turn(t):
    s = lab(t)
    s.end(s.begin(), {**NOTE, "do": "remind", "after": 3300, "name": "far", "body": body(7)})
    equal(s.take()["body"], body(7))


def test_a_question_to_the_actor_itself_has_its_turn_after_its_deadline(t):
    s = lab(t)
    task = s.begin()
    s.end(task, ask(task, "lab/1", 200))
    equal(s.take(effects=[{"do": "stash"}])["type"], "note")
    equal(s.take(effects=[{"do": "unstash"}])["type"], "posthorn.due")
    equal(s.take()["type"], "note")
