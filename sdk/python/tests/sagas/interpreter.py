"""The workflow that runs a generated program, and the actor that it calls."""

import asyncio
import itertools
from dataclasses import dataclass

import posthorn
from posthorn._client.blocking import complete

from .diary import Note
from .ledger import Request
from .messages import answer_to
from .world import seconds


@dataclass
class Numbered:
    number: int


nudge = posthorn.Signal("nudge", Numbered)
inquiry = posthorn.Update("inquiry", Numbered, int)
POLICY = {"attempts": 4, "retry_min": 0.4}


def bank_kind(world):
    @posthorn.actor("bank")
    class Bank:
        """Its state lists the requests that it has accepted. It decides some of them later."""

        entries: list[Request] = []
        waits: int = 0

        def book(self, request: Request, /) -> Request:
            if world.dice.one_in(8):
                raise RuntimeError("the turn fails")
            if world.dice.one_in(10):
                raise posthorn.Reject("refused")
            if world.dice.one_in(2):
                self.entries.append(request)
                return request
            decision = posthorn.message(Bank.decide, request, posthorn.turn().defer())
            posthorn.turn().remind(str(self.waits), decision, after=seconds(world.next_delay()))
            self.waits += 1
            return posthorn.LATER

        async def decide(self, request: Request, caller: str) -> None:
            if world.dice.one_in(10):
                posthorn.turn().reply_error(caller, "refused")
            else:
                self.entries.append(request)
                posthorn.turn().reply(caller, request)

    return Bank


def saga_kind(world, bank, diary):
    idle_after, reuse = 0.3 if world.dice.one_in(2) else 60, world.dice.pick(["join", "refuse"])

    @posthorn.workflow("saga", idle_after=idle_after, reuse=reuse, signals=[nudge], updates=[inquiry])
    async def saga(w, id: int, round: int) -> Request:
        body = Request(id, w.run("round", lambda: world.next_round() if id == 0 else round))

        async def clean_up(reason):
            await w.with_options(name="clean-up", **POLICY).step(world.clean_up, body)
            await w.sleep(1)

        async def handle_update(asked):
            await w.sleep(1 + asked.number % 4)
            if answer_to(asked.number) == "declined":
                raise posthorn.Reject("declined")
            return asked.number

        if world.code.statements[id].cleans_up:
            w.on_cancel(clean_up)
        if world.code.has_handlers and id == 0:
            w.on_signal(nudge, lambda signal: world.messages.received.add(signal.number))
            w.on_update(inquiry, handle_update)
        await Interpreter(w, world, body, (saga, bank, diary)).run(body)
        return body

    return saga


class Interpreter:
    def __init__(self, w, world, body, kinds):
        self._w, self._world, self._code, self._body = w, world, world.code, body
        self._saga, self._bank, self._diary = kinds
        self._note_numbers = itertools.count(1)

    async def run(self, request):
        statement = self._code.statements[request.id]
        has_lock = statement.has_lock
        if has_lock and statement.is_lock_new:
            has_lock = self._world.is_deployed and self._w.version(f"lock {request.id}", 1) >= 1
        if not has_lock:
            await self._run_guarded(request, statement)
            return
        self._write_note(is_release=False)
        try:
            await self._run_guarded(request, statement)
        finally:
            self._write_note(is_release=True)

    def _write_note(self, is_release):
        note = Note(self._body.id, self._body.round, next(self._note_numbers), is_release)
        self._w.send(self._diary.write, "1", note)

    async def _run_guarded(self, request, statement):
        try:
            await self._run_unguarded(request, statement, [Request(id, request.round) for id in statement.parts])
        except* (posthorn.StepError, TimeoutError):
            if not statement.is_optional:
                raise

    async def _run_unguarded(self, request, statement, parts):
        match statement.op:
            case "sequence":
                async with asyncio.timeout(seconds(statement.time) if statement.cancels_tasks else None):
                    for part in parts:
                        await self.run(part)
            case "all" if statement.cancels_tasks:
                async with asyncio.TaskGroup() as group:
                    for part in parts:
                        group.create_task(self.run(part))
            case "all":
                await asyncio.gather(*map(self.run, parts))
            case "race":
                await self._race(statement, parts)
            case "any":
                steps = {self._start(part): part for part in parts}
                first = await self._w.any(*steps)
                await self._finish(steps[first], first.result())
            case "signal" | "update" if statement.is_raced:
                wait = self._w.signal(nudge) if statement.op == "signal" else self._w.update(inquiry)
                deadline = self._w.sleep(seconds(statement.time))
                done, _ = await asyncio.wait([wait, deadline], return_when=asyncio.FIRST_COMPLETED)
                await self._finish(request, wait.result() if wait in done else None)
            case _:
                await self._finish(request, await self._outcome(request))

    async def _outcome(self, request):
        try:
            return await self._start(request)
        except posthorn.StepError:
            self._world.ledger.on_failure(request)
            raise

    async def _race(self, statement, parts):
        async def branch(part):
            try:
                await self.run(part)
            except* (posthorn.StepError, TimeoutError):
                # No code reads the failure of a loser, and an unread failure stops the run.
                if not any(task.done() for task in tasks):
                    raise

        tasks = [asyncio.create_task(branch(part)) for part in parts]
        done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        # The order of these sets must be the same in each replay.
        for loser in losers if statement.cancels_tasks else ():
            loser.cancel()
        done.pop().result()

    def _start(self, request):
        w, statement = self._w, self._code.statements[request.id]
        time = seconds(statement.time)
        match statement.op:
            case "sleep":
                return w.sleep(time)
            case "signal":
                return w.signal(nudge, timeout=time)
            case "update":
                return w.update(inquiry, timeout=time)
            case "actor_call":
                undo = posthorn.message(self._bank.book, request.undo) if self._code.compensates else None
                steps = w.with_options(timeout=time, undo=undo, reconciles=bool(undo) and statement.reconciles)
                return steps.call(self._bank.book, "1", request)
            case "child":
                self._on_failure(request)
                steps = w.with_options(timeout=time, reuse="new" if self._code.is_replaced else None)
                return steps.child(self._saga, str(request.id + 1), request.id + 1, request.round)
        return self._start_step(request, statement)

    def _start_step(self, request, statement):
        steps = self._w.with_options(
            name=request.step_name,
            attempts=statement.attempts,
            retry_min=POLICY["retry_min"],
            timeout=seconds(statement.attempt_timeout),
            total_timeout=seconds(statement.time),
        )
        if statement.has_undo_option and self._code.compensates:
            undo = self._function(request.undo, has_step_key=True)
            steps = steps.with_options(undo=undo, undo_options=POLICY, reconciles=statement.reconciles)
        elif statement.op != "buggy_step":
            self._on_failure(request)
        return steps.step(self._function(request))

    async def _finish(self, request, result):
        statement = self._code.statements[request.id]
        if statement.op == "update" and result:
            await self._answer(result, statement.time)
        if statement.op == "signal" and not result:
            raise posthorn.StepTimeoutError("no signal came", "nudge")
        if statement.op == "signal":
            self._world.messages.received.add(result.number)
        if statement.op not in ("sleep", "signal", "update"):
            self._world.ledger.on_success(request, result)
        if statement.op == "buggy_step":
            self._on_failure(request)
            if self._world.has_bug:
                raise RuntimeError("a bug")

    async def _answer(self, asked, time):
        if time % 2 == 0:
            await asyncio.sleep(seconds(time))
        answer = answer_to(asked.value.number)
        if answer == "declined":
            asked.refuse(answer)
        else:
            asked.reply(answer)

    def _on_failure(self, request):
        if self._code.compensates:
            self._w.with_options(name=request.step_name, **POLICY).on_failure(self._function(request.undo))

    def _function(self, request, has_step_key=False):
        async def on_loop() -> Request:
            return await self._world.attempt(request, posthorn.attempt().step_key if has_step_key else None)

        def in_thread() -> Request:
            # In a thread, the coroutines of the test node block.
            return complete(on_loop())

        return in_thread if self._code.statements[request.id].is_blocking else on_loop
