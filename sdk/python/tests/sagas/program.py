"""Workflows as data, and their generator. This is a port of tests/simulator/saga_program.hpp."""

import itertools
from dataclasses import dataclass, field
from hashlib import sha256

LEAVES = ("step", "slow_step", "actor_call", "sleep", "signal", "update")
GROUPS = ("sequence", "any", "race", "all")


class Dice:
    """Unlike `random`, it makes the same choices in every version of Python, and in the TypeScript port."""

    def __init__(self, seed):
        self._hashes = (sha256(f"{seed}/{count}".encode()).digest() for count in itertools.count())

    def below(self, limit):
        return int.from_bytes(next(self._hashes)[:6]) * limit >> 48

    def one_in(self, count):
        return self.below(count) == 0

    def pick(self, choices):
        return choices[self.below(len(choices))]


@dataclass
class Statement:
    op: str
    """A `buggy_step` registers its compensation after the step, and then raises until a fix is deployed."""
    end: int = 0
    """The statements inside of it have the ids from its own up to this one."""
    time: int | None = None
    """The length of a sleep, or a timeout."""
    is_optional: bool = False
    """Its failure is caught."""
    has_undo_option: bool = False
    """A step has the option `undo`, instead of `w.on_failure` before it."""
    attempt_timeout: int | None = None
    attempts: int = 1
    cleans_up: bool = False
    """It is the body of a run that has clean-up code."""
    is_blocking: bool = False
    """Its functions are `def`, and run in threads."""
    cancels_tasks: bool = False
    """A race cancels its losers, `all` is a TaskGroup, and a sequence has its time as an `asyncio.timeout`."""
    reconciles: bool = False
    """Its `undo` runs only if the run fails or is cancelled."""
    is_raced: bool = False
    """A signal or an update races a sleep, instead of having a timeout."""
    has_lock: bool = False
    """It takes a lock, and releases it in `finally`."""
    is_lock_new: bool = False
    """The first deploy adds its lock, behind a version guard."""
    parts: list[int] = field(default_factory=list)


@dataclass
class Program:
    """The id of a statement is its index. Statement 0 is the body of "saga/0", and a child is named after its body."""

    statements: list[Statement]
    compensates: bool = True
    """Each step, call and child has a compensation, or none has."""
    is_replaced: bool = False
    """Starts with the policy `new` replace the run and its children."""
    has_handlers: bool = False
    """Handlers take the signals and updates of the outermost run."""

    def is_undone_at_once(self, id):
        """Returns whether this statement is undone as soon as the code cannot get its success."""
        one = self.statements[id]
        has_undo = one.op == "actor_call" or (one.op in ("step", "slow_step") and one.has_undo_option)
        return self.compensates and has_undo and not one.reconciles


def generate(dice, styles):
    """`styles` makes the choices that leave the shape of the program as it is."""
    code = Program([], compensates=not dice.one_in(4))
    _add(code, dice, "sequence", 0)
    code.is_replaced = dice.one_in(4)
    for statement in code.statements[1:]:
        statement.is_blocking, statement.cancels_tasks = styles.one_in(2), styles.one_in(2)
    code.has_handlers = styles.one_in(4)
    for statement in code.statements:
        statement.reconciles, statement.is_raced = styles.one_in(5), styles.one_in(2)
        if code.has_handlers and statement.op in ("signal", "update"):
            statement.op = "sleep"
    if styles.one_in(2):
        _add_locks(code, styles, 0)
        # The bug would pass through `finally`.
        code.statements[0].has_lock &= code.statements[1].op != "buggy_step"
    return code


def _add_locks(code, dice, id):
    """A branch beside others gets none, because its run may end without it."""
    one = code.statements[id]
    one.has_lock, one.is_lock_new = one.op != "buggy_step" and dice.one_in(2), dice.one_in(4)
    # A child that releases a lock at its cancellation has cleaned up, so its retry needs a new round.
    if one.op == "sequence" or (one.op == "child" and code.compensates):
        for part in one.parts:
            _add_locks(code, dice, part)


def _add(code, dice, op, depth):
    has_time = op in ("sleep", "signal", "update") or (op != "buggy_step" and dice.one_in(4))
    made = Statement(
        op,
        time=1 + dice.below(4000) if has_time else None,
        is_optional=depth != 0 and dice.one_in(4),
        has_undo_option=op != "buggy_step" and not dice.one_in(4),
        attempt_timeout=1 + dice.below(3000) if dice.one_in(4) else None,
        attempts=dice.pick([2, 4, 4, 6]),
        cleans_up=depth == 0 and dice.one_in(2),
    )
    id = len(code.statements)
    code.statements.append(made)
    if depth == 0 and dice.one_in(6):
        made.parts.append(_add(code, dice, "buggy_step", 1))
    # `w.any` takes only steps.
    choices = LEAVES if depth >= 3 else (*LEAVES, "child", *(() if op == "any" else GROUPS))
    for _ in range(2 + dice.below(2) if op in GROUPS else int(op == "child")):
        made.parts.append(_add(code, dice, "step" if dice.one_in(3) else dice.pick(choices), depth + 1))
    # A child that has cleaned up is retried from its beginning, which needs a new round.
    if op == "child":
        code.statements[id + 1].cleans_up = code.compensates and dice.one_in(2)
    made.end = len(code.statements)
    return id
