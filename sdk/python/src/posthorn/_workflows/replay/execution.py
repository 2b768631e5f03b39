"""One pass through the code of a run."""

from __future__ import annotations

import asyncio
import decimal
import time
import weakref
from collections.abc import Awaitable, Callable
from contextvars import Context, copy_context
from functools import partial
from types import FrameType
from typing import Any, Self

from ..._codec import is_past
from ..._environment import Environment
from ..._hooks import Hooked, HookInfo, workflow_hooks
from ..._scope import running
from ..._source_lines import with_line
from ..._user import parse_user
from ..._wire.items import check_size
from ..._worker.hang_policy import HangPolicy
from ..._worker.task import logger
from ...errors import EncodeError, TooLargeError
from ..data.failures import Misuse, failure_reason
from ..data.history import Entry
from ..data.plain_data import FirstForms, digest_of_message
from ..event_loop.blocking_io import watch_blocking_io
from ..event_loop.lines import running_line, waiting_lines
from ..event_loop.loop import WorkflowLoop, is_unwinding_error
from ..function_kind import WorkflowKind
from ..functions.call import Call
from ..functions.captures import Captures
from ..hangs.watchdog import thread_watchdog
from .cursor import Mismatch, OpenStep
from .decimal_context import use_decimal_context
from .digests import Digests
from .notes import Notes
from .run_state import Ending, RunState
from .unawaited import Unawaited
from .unwinding import Unwinding

Code = Callable[[], Awaitable[bytes | None]]

# These are the newest rules that this SDK knows.
_RULES = 1
_STEPS_MAX = 100_000
_SLICE_SECONDS = 0.05
TIMED_KINDS = ("sleep", "signal", "update")
# Unwinding may follow a hang at once, so it gets only a part of the limit.
_UNWIND_SHARE = 0.1


class Execution(RunState):
    """Belongs to the worker's event loop. Each user holds it in a `with` block, and the last one closes it.

    Its code gets a copy of its caller's context variables. They include the hooks.
    """

    # Python is slow with more than 30 attributes in a dictionary.
    __slots__ = (
        "_context",
        "_holders",
        "attributes",
        "digests",
        "end_count",
        "environment",
        "event_at",
        "event_count",
        "first_forms",
        "functions",
        "hang",
        "hang_policy",
        "has_code_ended",
        "idle_checks",
        "is_assuming",
        "is_cleaning_up",
        "is_in_order",
        "is_in_predicate",
        "is_making_value",
        "may_assume",
        "misuse",
        "name",
        "new_captures",
        "notes",
        "now",
        "progress",
        "revisions",
        "rules",
        "signal_handlers",
        "steps_without_replay",
        "task_at",
        "traceparent",
        "unawaited",
        "unwinding",
        "versions",
    )

    of = "workflow"
    is_open = True

    def __init__(
        self,
        workflow: WorkflowKind[..., Any],
        name: str,
        history: list[Entry],
        body_max: int,
        environment: Environment,
        hang_policy: HangPolicy | None = None,
        release: int = 0,
    ) -> None:
        watch_blocking_io()
        super().__init__(workflow, history, body_max, WorkflowLoop(self))  # type: ignore[abstract]
        self.name = name
        self.environment = environment
        self.hang_policy = hang_policy or HangPolicy()
        self.digests = Digests(history, release)
        self.first_forms = FirstForms()
        self.functions: dict[int, Call] = {}
        """The functions of open steps and of compensations."""
        self.new_captures: list[Captures] = []
        """Those that the code has made since it last waited."""
        self.versions: dict[str, int] = {}
        """The guards that the code has asked for, with the numbers that it got."""
        self.may_assume = not self.is_unfinished
        """A guard at the end of the history counts as passed. See `has_assumed_wrongly`."""
        self.is_assuming = False
        self.revisions = workflow.revisions
        self.now = 0
        """The time of the code."""
        self.event_at = 0
        self.task_at = 0
        """The date at which the node has sent the current task."""
        self.traceparent: str | None = None
        self.signal_handlers: dict[str, object] = {}
        self.is_in_order = False
        """The last event has a `since`. Otherwise the code follows the rules of version 0.4."""
        self.rules = 0
        """Those of the last `run` task. Each new wait for a signal or an update records them."""
        self.idle_checks: list[Callable[[], bool]] = []
        """Each is called whenever no code can run, until it returns false."""
        self.event_count = 0
        self.end_count = 0
        self.steps_without_replay = 0
        """Counts the attempts that have taken their functions from this execution despite the replay check."""
        self.progress: bytes | None = None
        self.attributes: dict[str, str | None] = {}
        """The changes since the last result."""
        self.misuse: str | None = None
        """Describes a use of `w` from outside. Any thread may set it."""
        self.hang: str | None = None
        """Describes code that has not yielded in time. The watchdog's thread may set it."""
        self.has_code_ended = False
        self.is_cleaning_up = False
        self.is_making_value = False
        self.is_in_predicate = False
        self._holders = 0
        self._context = copy_context()
        # Only its history may give a run another decimal context than the default one.
        self._context.run(decimal.setcontext, decimal.Context())
        self._context.run(running.set, self)
        self._context.run(is_past.set, self._tolerates)
        self.notes = Notes(self)
        self.unawaited = Unawaited(self)
        self.unwinding = Unwinding(self)

    def __enter__(self) -> Self:
        self.hold()
        return self

    def __exit__(self, *_: object) -> None:
        self.release()

    def hold(self) -> None:
        self._holders += 1

    def release(self) -> None:
        self._holders -= 1
        if self._holders == 0:
            self.may_log = False
            self.stop("it has left the worker's memory")
            self.functions.clear()
            self.first_forms = FirstForms()
            hang = self.hang
            self._context.run(self.loop.close)
            self.signal_handlers.clear()
            self.idle_checks.clear()
            self.unwinding.close()
            if self.hang is not hang:
                logger.error("%s: a `finally` block was interrupted as the run left memory: %s", self.name, self.hang)
            # Without these cycles, the garbage collector has little work with runs that have ended.
            proxy = weakref.proxy(self)
            self.loop.execution = self.notes.execution = self.unawaited.execution = self.unwinding.execution = proxy
            self._context = Context()

    @property
    def size(self) -> int:
        return self.cursor.size

    @property
    def present(self) -> int:
        """A new deadline counts from this date. After an outage, it is later than the time of the code."""
        return max(self.task_at, self.event_at)

    @property
    def is_replaying(self) -> bool:
        """Is false outside of the workflow's code, as in a step."""
        return self.loop.is_running() and (not self.may_log or self.is_assuming or self.cursor.is_replaying)

    @property
    def outcome(self) -> Ending | None:
        """The ending, unless the run still waits for steps that its code has not awaited."""
        return None if self.unawaited.pending and not self.stop_reason else self.ending

    @property
    def hang_seconds(self) -> float:
        return self.hang_policy.seconds(self.workflow.timeout) * (_UNWIND_SHARE if self.loop.is_closed() else 1)

    @property
    def may_exit(self) -> bool:
        return self.hang_policy.may_exit

    def describe_hang(self, frame: FrameType) -> str:
        """The watchdog's thread calls this, with the frame that is running."""
        if self.stop_reason and not self.loop.is_closed():
            # The steps of a stopped run do nothing, which can make a loop endless.
            return self.stop_reason
        module = self.workflow.module
        starts = (entry for entry in reversed(self.history[: self.cursor.matched]) if entry.e == "started")
        place = next((f"after step {one.step} ({one.step_in_words()})" for one in starts), "before its first step")
        return with_line(
            f"its code did not yield for {self.hang_seconds:.3g} s {place}: "
            "look for an endless loop, and move long computations and blocking calls into `w.step`",
            running_line(module, frame) or waiting_lines(self.loop, module),
        )

    def awaits_only(self, step: int) -> bool:
        """Returns true if nothing but the end of this step, or a cancellation, can resume the code."""
        steps = self.cursor.open
        if self.ending or self.misuse or step not in steps or len(steps) > 2:
            return False
        return all(number == step or one.start.kind == "on_cancel" for number, one in steps.items())

    async def replay(self, is_aborted: Callable[[], bool] = bool) -> None:
        """Runs the code through its history. The worker's other tasks go on during a long replay."""
        while True:
            await self.hang_policy.silence.catch_up()
            if is_aborted() or not self.replay_slice():
                return
            await asyncio.sleep(0)

    def replay_slice(self) -> bool:
        """Returns true if the replay is not complete yet."""
        interrupter, end = thread_watchdog().interrupter, time.monotonic() + _SLICE_SECONDS
        # This saves two system calls for each event.
        interrupter.begin()
        try:
            if self.cursor.matched == 0:
                self._begin()
            while not self.stop_reason:
                if time.monotonic() > end:
                    return True
                if not self._replay_event():
                    break
        except Mismatch as mismatch:
            self.ending = None
            self.stop_here(self._describe(mismatch))
        finally:
            interrupter.end()
        return False

    def has_assumed_wrongly(self) -> bool:
        """Returns true after a replay that a new execution has to repeat, with `follow`.

        Earlier code may have passed a guard at the end of the history without recording anything, so the guard gives 0.
        If the code then adds an entry or does not wait, no code had passed it.
        """
        return self.is_assuming and bool(self.cursor.has_added or self.outcome or self._first_awaited() is None)

    def follow(self, earlier: Execution) -> None:
        """Gives a guard at the end of the history its number."""
        self.may_assume = False
        self.notes.take_unsent(earlier.notes)

    def deliver(self, event: Entry, is_new: bool = True) -> None:
        """Ends an open step, and lets the code run until it waits."""
        self.is_assuming = False
        step = self._close(event)
        self.event_count += 1
        self.unawaited.first_new_step = self.cursor.step_count + 1
        self.event_at = event.at or self.event_at
        self.now = event.since or self.event_at
        self.is_in_order, self.is_event_new = event.since is not None, is_new
        if self.ending is None:
            self._run(lambda: step.on_event(event))
        # A run whose code has ended stays open for its sends and its pending steps, and records outcomes meanwhile.
        elif step.start.kind == "on_cancel":
            self.ending = Ending("done")
            self.unawaited.forget()
        else:
            self.unawaited.on_late_event(event)

    def may_record(self) -> bool:
        """Returns false if the execution is over. Raises `Misuse` for a caller that is not its workflow code."""
        if self.loop.is_closed():
            return False
        if not self.loop.is_running():
            reason = "its code uses `w` or its futures inside a step, or from another thread"
            self.misuse = with_line(reason, running_line(self.workflow.module))
            raise Misuse(self.misuse)
        if self.is_making_value:
            self.stop_here("the function of `w.run` uses `w`")
        elif self.is_in_predicate:
            self.stop_here("the predicate of `w.condition` uses `w`: it may only read variables")
        return self.ending is None

    def start(self, start: Entry) -> Entry | None:
        """Returns the entry of a step's start, which is the recorded one in a replay. `None` if the run is over."""
        if not self.may_record():
            self.unawaited.on_ignored(start)
            return None
        if self.cursor.step_count == _STEPS_MAX:
            self.stop_here(f"it has {_STEPS_MAX} steps: use `w.continue_as_new` to bound its history")
            return None
        try:
            if start.body and not start.digest and start.kind not in ("run", "version", "write"):
                start.digest = digest_of_message(start.body, start.routingKey)
            if start.digest:
                start.release = self.digests.release_for(start)
                if self.revisions:
                    start.revision = self.revisions.get(start.revised_name) or None
            if self.cursor.is_replaying and self.cursor.has_next(start):
                self.compare_digests(start, self.history[self.cursor.matched])
            elif self.cursor.expected is None and (reason := self.digests.check_new(start)):
                self.stop_here(reason)
            elif start.body:
                check_size(start.body, self.body_max, "the value")
            return None if self.ending else self.cursor.start(start)
        except (Mismatch, TooLargeError) as error:
            self.stop_here(self._describe(error))
            return None
        finally:
            start.earlier_digests = start.old_digest = None

    def compare_digests(self, start: Entry, recorded: Entry) -> None:
        if reason := self.digests.compare(start, recorded):
            self.stop_here(reason)

    def start_waiting(self, step: OpenStep) -> Entry | None:
        start = step.start
        if start.within is not None and start.due is None and start.kind in TIMED_KINDS:
            start.due = self.present + start.within
        if self.rules and start.kind in ("signal", "update"):
            start.rules = _RULES
        if recorded := self.start(start):
            self.cursor.open[recorded.step] = step
            self.unwinding.on_wait_started(start, recorded)
        return recorded

    def on_idle(self) -> None:
        if self.idle_checks:
            self.idle_checks = [check for check in self.idle_checks if check()]
        if not self.ending:
            self.unwinding.on_idle()

    def withdraw(self, step: int) -> None:
        if self.may_record() and step in self.cursor.open:
            self.functions.pop(step, None)
            self.cursor.withdraw(step)

    def version(self, change: str, newest: int) -> int:
        """Returns the number of a guard. After a rollback, the recorded one may exceed `newest`."""
        if change not in self.versions:
            passed = self.cursor.passed
            recorded = passed.versions[change] if change in passed.versions else self._record_version(change, newest)
            passed.is_from_other_code |= recorded > newest
            self.versions[change] = min(recorded, newest)
        return self.versions[change]

    def clean_up(self, code: Code) -> None:
        """Closes the open steps, which the node has withdrawn, and runs `code` while the workflow's code waits."""
        self.is_cleaning_up = True
        while self.cursor.open:
            self.functions.pop(self.cursor.open.popitem()[0], None)
        self.unawaited.forget()
        self.signal_handlers.clear()
        self.idle_checks.clear()
        self.loop.conditions.clear()
        self.loop.has_new_handler = self.loop.is_catching_up = False
        self.loop.create_task(self._run_code(code))

    def finish(self, ending: Ending) -> None:
        """The first ending counts. Afterwards, the code's steps are ignored and never end."""
        if self.ending is None:
            self.ending = ending
            self.has_code_ended = True

    def end_with(self, error: BaseException) -> None:
        """Fails the run after an exception of its code, or stops it if that is a bug."""
        if self.ending is None:
            self.has_code_ended = True
            if reason := failure_reason(error):
                self.finish(Ending("failed", reason=reason))
            else:
                self.stop_at(error)
        elif isinstance(error, EncodeError):
            self.has_code_ended = True

    def stop_if_stalled(self) -> None:
        if self._first_awaited() is not None:
            return
        if self.unwinding.is_ending and self.unwinding.busy_handlers:
            self.stop_here(
                "its code has ended, but the handler of an update waits for something that no step can bring: "
                "let the handler answer before the code ends"
            )
        elif self.loop.conditions:
            self.stop_here(
                "its code waits for a condition that nothing can change, because no step is open: "
                "add a `timeout`, or a handler with `w.on_signal` or `w.on_update`"
            )
        else:
            self.stop_here("its code waits for something that is not a step, and no step is open that could wake it")

    def _tolerates(self, error: Exception) -> bool:
        """Decides about a value that a codec would refuse. Code that caught the error would not replay."""
        if isinstance(error, EncodeError) and not self.is_past:
            self.stop(str(error))
        return self.is_past

    def _describe(self, error: Exception) -> str:
        if isinstance(error, Mismatch) and error.is_at_sleep and self.loop.conditions:
            return f"{error}. The timeout of a condition is a sleep: add or remove one only behind `w.version`"
        return str(error)

    def _first_awaited(self) -> str | None:
        starts = (step.start for step in self.cursor.open.values())
        return next((start.step_in_words() for start in starts if start.kind != "on_cancel"), None)

    def _begin(self) -> None:
        begun = self.cursor.expected
        if begun is None or begun.e != "begun":
            self.stop("its history does not begin with its input")
            return
        self.now = self.event_at = self.cursor.advance(begun).at or 0
        self.is_event_new = begun.note is None and len(self.history) == 1
        program = decimal.getcontext()

        def first() -> None:
            use_decimal_context(program, self.cursor.expected, self.start)
            self.loop.create_task(self._run_code(lambda: self.workflow.execute(self, begun)))

        self._run(first)

    def _replay_event(self) -> bool:
        event = self.cursor.seek(self.cursor.is_awaited, is_idle=True)
        if self.ending is None:
            self.cursor.check_withdrawals()
        if event is None:
            return False
        if not self.cursor.is_awaited(event):
            awaited = self._first_awaited() or "something that is not a step"
            raise Mismatch(event, "ends" if self.ending else f"waits for {awaited}")
        self.deliver(event, is_new=False)
        return True

    def _close(self, event: Entry) -> OpenStep:
        self.functions.pop(self.cursor.advance(event).step, None)
        return self.cursor.open.pop(event.step) if event.step else self.unwinding

    def _run(self, first: Callable[[], object]) -> None:
        try:
            self._context.run(self.loop.run, first)
            if self.new_captures:
                Captures.settle(self.new_captures, self.event_count)
                self.new_captures.clear()
            if not self.stop_reason and (self.ending or self.loop.failed):
                self._context.run(self.unawaited.check)
        except Exception as error:
            self.stop_at(error)
        if self.hang:
            # The code may have caught the interruption, so nothing that it has done afterwards counts.
            self.has_code_ended = False
            self.ending = Ending("stopped", reason=self.hang)

    async def _run_code(self, code: Code) -> None:
        is_clean_up = self.is_cleaning_up
        try:
            if hooks := workflow_hooks.get():
                with Hooked(hooks, self._hook_info()):
                    body = await code()
            else:
                body = await code()
            body = body and check_size(body, self.body_max, "the result")
        except BaseException as error:
            if self.loop.is_closed() or isinstance(error, KeyboardInterrupt):
                raise
            await self._end_code(is_clean_up, None, error)
        else:
            await self._end_code(is_clean_up, body, None)

    async def _end_code(self, is_clean_up: bool, body: bytes | None, error: BaseException | None) -> None:
        unwinding = self.unwinding
        if is_clean_up != self.is_cleaning_up:
            unwinding.on_end_of_cancelled_code(error)
            return
        if error is not None and unwinding.continuation and is_unwinding_error(error):
            error = None
        has_failed = error is not None
        is_bug = error is not None and not failure_reason(error)
        if not (self.ending or is_bug) and unwinding.must_wait(has_failed):
            try:
                await unwinding.wait(has_failed)
            except Exception as late:
                error = late
        if error is None:
            self.finish(unwinding.continuation or Ending("done", body))
        else:
            self.end_with(error)

    def _hook_info(self) -> HookInfo:
        begun, name = self.history[0], self.workflow.name
        starter = partial(parse_user, begun.user)
        return HookInfo(
            "workflow", self.name, name, 0, self.traceparent, begun.body, lambda: self.is_replaying, starter
        )

    def _record_version(self, change: str, newest: int) -> int:
        start = Entry(kind="version", name=change, body=b"%d" % newest)
        if self.may_record() and not self.cursor.has_next(start):
            if self.cursor.is_replaying:
                return 0
            self.is_assuming |= self.may_assume and not self.cursor.has_added
            if self.is_assuming:
                return 0
        return int((self.start(start) or start).body or newest)
