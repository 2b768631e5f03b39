"""Runs a task of the sort `turns`, `query` or `index`."""

from __future__ import annotations

import asyncio
import decimal
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from typing import Any

from .._hooks import Hooked, HookInfo
from .._invalid_values import invalid_value, is_invalid_value
from .._reasons import reason_of
from .._scope import running
from .._source_lines import describe_error
from .._wire.items import Bodies, Item, body_at
from .._worker.failed_attempts import deliberate_error, failed_attempt
from .._worker.task import Task
from ..errors import Reject, TooLargeError
from .actor_kind import ActorKind
from .answer import handler_of_ask
from .method import Method
from .recorder import Recorder
from .shared_parts import check_shared_parts
from .turn import LATER


class RunnableActorKind(ActorKind):
    async def run(self, task: Task) -> None:
        await ActorTask(self, task).run()

    def start_in_thread(self, task: Task) -> bool:
        if task.item["do"] not in ("turns", "query"):
            return False
        for method in map(self.method_for, task.item["messages"]):
            if method is None or method.awaits:
                return False
        task.host.threads.submit(task.lane, ActorTask(self, task).run_blocking)
        return True


class ActorTask:
    """Consecutive `def` handlers run in one visit to a thread. Each result leaves as soon as it exists.

    Each turn has a copy of the task's context variables. The last one uses the task's own, which saves the copy.
    """

    def __init__(self, kind: ActorKind, task: Task) -> None:
        item = task.item
        self._kind = kind
        self._task = task
        # This is the state after the last successful turn. Each turn parses it, so a rejected one leaves no trace.
        self._state = body_at(item, item.get("state")) or None
        self._version: int = item.get("version", 0)
        self._messages: list[Item] = item.get("messages", [])
        self._decimal_context = task.host.environment.decimal_context()
        self._at = 0
        self._is_over = False
        self._query: Recorder | None = None

    async def run(self) -> None:
        task = self._task
        try:
            if task.item["do"] == "index":
                await task.in_thread(self._check if task.item.get("check") else self._refresh)
            elif task.item["do"] not in ("turns", "query"):
                raise LookupError(f"an actor cannot run a task '{task.item['do']}'")
            while method := self._next_method():
                if not method.awaits:
                    await task.in_thread(self._block_for_turns)
                elif self._is_last:
                    await self._await_turn(method)
                else:
                    await asyncio.create_task(self._await_turn(method))
        except Exception as error:
            self._send(*self._failure(error))

    def run_blocking(self) -> None:
        try:
            self._block_for_turns()
        finally:
            self._task.host.threads.post(self._task.end)

    @property
    def _is_last(self) -> bool:
        return self._at == len(self._messages) - 1

    def _next_method(self) -> Method | None:
        if self._is_over or self._task.is_aborted:
            return None
        message = self._messages[self._at]
        method = self._kind.method_for(message)
        if method is None:
            name = handler_of_ask(message["answers"]) if "answers" in message else message["type"]
            raise LookupError(f"the kind '{self._kind.name}' has no handler '{name}' in this release")
        return method

    def _block_for_turns(self) -> None:
        while (method := self._next_method()) and not method.awaits:
            if self._is_last:
                self._block_for_turn(method)
            else:
                copy_context().run(self._block_for_turn, method)

    def _block_for_turn(self, method: Method) -> None:
        turn = self._open(method)
        try:
            state, call = self._prepare(method, turn)
            if info := self._hook_info(method, turn):
                with Hooked(self._task.host.settings.hooks, info):
                    result = call()
            else:
                result = call()
            outcome = self._success(method, turn, state, result)
        except BaseException as error:
            outcome = self._failure(error, method)
        finally:
            turn.is_open = False
        self._task.host.threads.post(self._send, *outcome)

    async def _await_turn(self, method: Method) -> None:
        turn = self._open(method)
        try:
            state, call = self._prepare(method, turn)
            outcome = self._success(method, turn, state, await self._task.call(call, self._hook_info(method, turn)))
        except Exception as error:
            outcome = self._failure(error, method)
        finally:
            turn.is_open = False
        self._send(*outcome)

    def _refresh(self) -> None:
        format, body = self._kind.state, self._state
        if body is not None and self._version != format.version:
            body = format.dump(format.parse(body, self._version))
        bodies = Bodies(self._task.body_max)
        fields = {"verdict": "done", "b": bodies.all, **self._store(body, bodies)}
        self._task.host.threads.post(self._send, *self._advance(fields, True))

    def _check(self) -> None:
        """The state is a candidate from an import. The importer gets the reason of a failure, so it is not logged."""
        bodies = Bodies(self._task.body_max)
        fields: Item
        try:
            checked = self._kind.check(self._state or b"{}", self._version)
            fields = {
                "verdict": "done",
                "checked": True,
                "state": bodies.add(checked.body, "the state"),
                "version": self._kind.state.version,
                "indexes": checked.indexes,
                "ignored": checked.refused_fields() or None,
                "b": bodies.all,
            }
        except Reject as error:
            fields = {"verdict": "rejected", "reason": reason_of(error)}
        except Exception as error:
            fields = {"verdict": "failed", "reason": reason_of(error, describe_error(error))}
        self._task.host.threads.post(self._send, *self._advance(fields, True))

    def _open(self, method: Method) -> Recorder:
        turn = Recorder(self._kind, self._task, self._at, method)
        if method.role == "query":
            self._query = turn
        running.set(turn)
        decimal.setcontext(self._decimal_context.copy())
        return turn

    def _prepare(self, method: Method, turn: Recorder) -> tuple[object, Callable[[], Any]]:
        message = self._messages[self._at]
        args, kwargs = method.arguments(message, body_at(self._task.item, message.get("body")))
        state = turn.state = self._kind.state.parse(self._state, self._version)
        return state, partial(method.function, state, *args, **kwargs)

    def _hook_info(self, method: Method, turn: Recorder) -> HookInfo | None:
        if not self._task.host.settings.hooks:
            return None
        item, message = self._task.item, self._messages[self._at]
        return HookInfo(
            "query" if method.role == "query" else "turn",
            item["actor"],
            handler_of_ask(message["answers"]) if "answers" in message else message["type"],
            message.get("attempts", 0),
            message.get("traceparent"),
            body_at(item, message.get("body")),
            _user=turn.read_user,
        )

    def _success(self, method: Method, turn: Recorder, state: object, result: object) -> tuple[Item, bool]:
        if turn.maps:
            turn.store_changed_values()
        turn.is_open = False
        if turn.work:
            turn.work.check()
        turn.check_writes_after_forget()
        reply = turn.bodies.add(_reply_of(method, turn, result), "the result")
        fields = {"verdict": "done", "reply": reply, "effects": turn.effects or None, "b": turn.bodies.all}
        if method.role != "query":
            body = self._kind.state.dump(state, method.function)
            if self._task.host.settings.check_replay:
                check_shared_parts(state, method.function)
            fields |= self._store(body, turn.bodies)
        return self._advance(fields, turn.ends_task)

    def _store(self, body: bytes | None, bodies: Bodies) -> Item:
        kind = self._kind
        fields: Item = {"version": kind.state.version}
        if body != self._state or self._version != kind.state.version:
            fields["state"] = bodies.add(body, "the state")
        if kind.indexes:
            try:
                fields["indexes"] = kind.index_values(body)
            except Exception as error:
                # If a new release does not accept the stored state, the message is not to blame.
                if body == self._state:
                    invalid_value(error, is_final=False)
                raise
        self._state, self._version = body, kind.state.version
        return fields

    def _failure(self, error: BaseException, method: Method | None = None) -> tuple[Item, bool]:
        if isinstance(error, Exception):
            error = deliberate_error(error)
        if isinstance(error, Reject):
            return self._advance({"verdict": "rejected", "reason": reason_of(error)}, False)
        report = self._report(self._at, error, method)
        if method and method.role != "query" and is_invalid_value(error):
            return self._advance({"verdict": "rejected", "reason": reason_of(error)}, False)
        return self._advance(report, True)

    def _report(self, at: int, error: BaseException, method: Method | None) -> Item:
        if not self._task.is_aborted:
            self._task.log(f"'{self._messages[at]['type'] if self._messages else 'index'}' failed", error)
        return {"at": at, **failed_attempt(error, method and method.function)}

    def _advance(self, fields: Item, ends_task: bool) -> tuple[Item, bool]:
        fields["at"] = self._at
        self._at += 1
        self._is_over = ends_task or self._at >= len(self._messages)
        return fields, self._is_over

    def _send(self, fields: Item, end: bool) -> None:
        task = self._task
        if task.is_aborted:
            return
        marks = {"readsUser": True} if self._query and self._query.has_read_user else None
        try:
            task.result(fields | marks if marks else fields, end)
        except TooLargeError as error:
            # A thread may already run the next turn, which builds on this one.
            task.result(self._report(fields["at"], error, None) | (marks or {}), False)
            task.abort("an earlier turn has failed")


def _reply_of(method: Method, turn: Recorder, result: object) -> bytes | None:
    if turn.replies_later:
        if result is not None and result is not LATER:
            raise TypeError("a handler that defers or stashes cannot also return a reply: return posthorn.LATER")
        return None
    if result is LATER:
        raise TypeError("a handler may return posthorn.LATER only after defer() or stash()")
    return method.signature.result.encode_result(result, "result")
