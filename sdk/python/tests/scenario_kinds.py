"""The actor `box` and the workflow `flow`, which interpret the scripts of tests/scenarios/README.md."""

import asyncio
import inspect
import itertools
import json
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import posthorn


@dataclass
class Text:
    text: str


line = posthorn.Signal("line", Text)
shout = posthorn.Update("shout", Text, str)


@posthorn.remote_actor("box")
class Box:
    def start(self, script: list) -> Any: ...


@posthorn.remote_workflow("flow")
async def flow(w, script: list) -> str: ...


class Stage:
    """The handlers of one scenario share it with its player."""

    def __init__(self):
        self.node = None
        self.counter = itertools.count(1)
        self.outside = []
        self.keys = set()
        self.hooked = []

    @contextmanager
    def hook(self, info):
        if info.type not in ("turn", "step"):
            yield
            return
        at = len(self.hooked)
        self.hooked.append(joined(info.type, info.actor, info.type == "step" and info.name, str(info.attempts)))
        try:
            yield
        except Exception:
            self.hooked[at] += " !"
            raise


def id_of(name):
    return name.partition("/")[2]


def duration(milliseconds):
    return None if milliseconds is None else timedelta(milliseconds=milliseconds)


def apply(verbs, operation):
    return verbs[operation[0]](*operation[1:])


def joined(*texts):
    return " ".join(str(text) for text in texts if text)


def fail(error, condition=True):
    if condition:
        raise error


def error_text(error):
    detail = error.detail
    return f"{detail.code} {json.dumps(detail.data, separators=(',', ':'))}: {error}" if detail else str(error)


def reject(why, code=None, data=None):
    raise posthorn.Reject(why, code=code, data=data)


def not_yet(after=None, **detail):
    is_plain = after is None and not detail.get("code")
    return RuntimeError("not yet") if is_plain else posthorn.Retry("not yet", after=duration(after), **detail)


def sender(owner):
    return lambda to, script, delay=None: owner.with_options(delay=duration(delay)).send(
        to, "start", {"script": script}
    )


def start(script):
    return posthorn.message(Box.start, script)


def turn_verbs(box, stage, is_fixed):
    turn = posthorn.turn()

    def note(*texts):
        box.text = joined(box.text, *texts)

    def defer():
        box.caller = turn.defer()
        return posthorn.LATER

    def ask(to, script, within):
        turn.ask(start(script), id_of(to), timeout=duration(within), on_reply=box.noted)

    return {
        "note": note,
        "reply": lambda: box.text,
        "reject": reject,
        "bug": lambda: fail(RuntimeError("a bug"), not is_fixed),
        "failTimes": lambda times, after=None: fail(not_yet(after), turn.attempts < times),
        "send": sender(turn),
        "ask": ask,
        "publish": lambda key: turn.publish("amq.topic", key, {}),
        "remind": lambda name, script, after, every=None: turn.remind(
            name, start(script), after=duration(after), every=duration(every)
        ),
        "timer": lambda name, script, after: turn.timer(name, start(script), after=duration(after)),
        "cancelReminder": turn.cancel_reminder,
        "cancelTimer": turn.cancel_timer,
        "defer": defer,
        "answer": lambda text: turn.reply(box.caller, text),
        "refuse": lambda why: turn.reply_error(box.caller, why),
        "unstash": turn.unstash,
        "forget": turn.forget,
        "put": box.items.__setitem__,
        "erase": box.items.__delitem__,
        "clear": box.items.clear,
        "get": lambda key: note(box.items.get(key, "none")),
        "page": lambda count, after="": note(*map("=".join, box.items.page(count=count, after=after).items())),
        "killWorker": stage.node.kill_worker,
    }


def box_kind(stage, is_fixed):
    @posthorn.actor("box", attempts=3)
    class ServedBox:
        text: str = ""
        caller: str = ""
        items = posthorn.Map[str]()

        def start(self, script: list):
            reply = None
            for operation in script:
                if operation[0] != "stashIfEmpty":
                    reply = apply(turn_verbs(self, stage, is_fixed), operation)
                elif not self.text:
                    posthorn.turn().stash()
                    return posthorn.LATER
            return reply

        @posthorn.on_reply
        def noted(self, answer: posthorn.Answer[Any]):
            self.text = joined(self.text, "late" if answer.error else answer.value)

        @posthorn.query
        def read(self) -> str:
            return joined(self.text, *self.items)

        @posthorn.index
        def by_text(self):
            return self.text

    return ServedBox


async def attempt_step(stage, name, plan) -> str:
    attempt = posthorn.attempt()
    stage.outside.append(name)
    stage.keys.add(attempt.key)
    detail = {"code": plan.get("code"), "data": plan.get("data")}
    fail(not_yet(plan.get("retryAfter"), **detail), attempt.attempts < plan.get("failTimes", 0))
    fail(posthorn.Reject("refused", **detail), plan.get("rejects"))
    if "takes" in plan and not (plan.get("once") and attempt.attempts):
        end = stage.node.now + duration(plan["takes"])
        try:
            await stage.node.aio.sleep(end - stage.node.now)
        except asyncio.CancelledError:
            if not attempt.is_aborted or plan.get("aborts"):
                stage.outside.append(f"{name}!")
                raise
            await stage.node.aio.sleep(end - stage.node.now)
        stage.outside.append(f"{name}.")
    return name


def text_of(operation, value):
    if operation[0] == "signal":
        return value.text if value else "late"
    return "slept" if operation[0].startswith("sleep") else value


class Interpreter:
    def __init__(self, w, stage, is_fixed):
        self.w, self.stage, begun = w, stage, w.now()
        self.heard, self.remove_handler = [], None
        self.steps = {
            "call": lambda to, script, within=None: w.with_options(timeout=duration(within)).call(
                Box.start, id_of(to), script
            ),
            "callWithUndo": lambda to, script, undo: w.with_options(undo=start(undo)).call(
                Box.start, id_of(to), script
            ),
            "child": lambda name, script, reuse=None: w.with_options(reuse=reuse).child(
                flow, id_of(name) or None, script
            ),
            "update": lambda: w.update(shout),
            "sleepUntil": lambda time: w.sleep_until(begun + duration(time)),
            "signal": lambda within=None: w.signal(line, timeout=duration(within)),
            "sleep": lambda time: w.sleep(duration(time)),
            "step": self.step,
        }
        self.verbs = {
            **self.steps,
            "any": self.any,
            "all": self.all,
            "try": lambda inner: self.catch(posthorn.StepError, inner),
            "catchAll": lambda inner: self.catch(Exception, inner),
            "inOrder": self.in_order,
            "guard": lambda added, old: self.run(added if w.version("change", 1) >= 1 else old),
            "update": self.update,
            "ignoreUpdate": self.ignore_update,
            "onCancel": self.on_cancel,
            "hours": lambda: str((w.now() - begun) // timedelta(hours=1)),
            "changed": lambda first, fixed: self.run(fixed if is_fixed else first),
            "count": lambda: w.run("count", lambda: next(stage.counter)),
            "version": lambda: str(w.version("change", 1)),
            "text": str,
            "fail": reject,
            "bug": lambda: fail(RuntimeError("a bug"), not is_fixed),
            "send": sender(w),
            "publish": lambda key: w.publish("amq.topic", key),
            "onFailure": lambda to, script: w.on_failure(Box.start, id_of(to), script),
            "continue": w.continue_as_new,
            "detail": self.detail,
            "onSignal": self.on_signal,
            "offSignal": lambda: self.remove_handler(),
            "heard": lambda: joined(*self.heard),
            "condition": self.condition,
            "detached": lambda name, script: self.detach(name, script) and None,
            "awaitDetached": self.detach,
            "log": lambda text: None if w.is_replaying else stage.outside.append(text),
        }

    async def run(self, operation):
        try:
            value = apply(self.verbs, operation)
            return text_of(operation, await value if inspect.isawaitable(value) else value)
        except posthorn.StepTimeoutError:
            return "late"

    def step(self, name, plan):
        def undo():
            self.stage.outside.append("-" + (posthorn.attempt().step_result or f"{name}?"))

        return self.w.with_options(
            name=name,
            attempts=plan.get("attempts"),
            retry_min=duration(plan.get("retryMin")),
            timeout=duration(plan.get("timeout")),
            undo=undo if plan.get("undo") else None,
        ).step(attempt_step, self.stage, name, plan)

    def detach(self, name, script, within=None):
        return self.w.with_options(detached=True, timeout=duration(within)).child(flow, id_of(name), script)

    def on_signal(self):
        self.remove_handler = self.w.on_signal(line, lambda value: self.heard.append(value.text))

    async def condition(self, count, within=None):
        return json.dumps(await self.w.condition(lambda: len(self.heard) >= count, timeout=duration(within)))

    async def detail(self, operation):
        try:
            return await self.run(operation)
        except posthorn.StepError as error:
            return error_text(error)

    async def in_order(self, *operations):
        return joined(*[await self.run(one) for one in operations])

    async def all(self, *operations):
        return joined(*await asyncio.gather(*map(self.run, operations)))

    async def any(self, *operations):
        steps = {apply(self.steps, one): one for one in operations}
        first = await self.w.any(*steps)
        return text_of(steps[first], first.result())

    async def catch(self, error, operation):
        try:
            return await self.run(operation)
        except error:
            return "caught"

    async def update(self, *operations):
        request = await self.w.update(shout)
        text, more = request.value.text, await self.in_order(*operations)
        if text == "no":
            request.refuse("not that")
        else:
            request.reply(joined(text.upper(), more))
        return text

    async def ignore_update(self):
        return (await self.w.update(shout)).value.text

    async def on_cancel(self, clean_up, operation):
        with self.w.on_cancel(lambda _: self.run(clean_up)):
            return await self.run(operation)


def kinds_of(stage, release):
    async def code(w, script: list) -> str:
        return await Interpreter(w, stage, release == "fixed").in_order(*script)

    return [
        box_kind(stage, release == "fixed"),
        posthorn.workflow("flow", reuse="join")(code),
        posthorn.workflow("strict")(code),
    ]
