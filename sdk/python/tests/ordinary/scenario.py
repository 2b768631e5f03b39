"""Runs the scenario of an ordinary program on a test node, and fails at any warning or problem."""

import logging
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from logging.handlers import BufferingHandler

import posthorn
from posthorn.testing import TestNode

Play = Callable[[TestNode], None]

# The workers may log this text, because a scenario has asked for that failure.
OUTAGE = "planned outage"

scenarios: dict[str, tuple[tuple[object, ...], Play]] = {}
# The requests that other systems have handled in this scenario.
effects: list[str] = []
_node: TestNode


def scenario(*kinds: object) -> Callable[[Play], None]:
    return lambda play: scenarios.update({play.__name__: (kinds, play)})


def request(text: str, seconds: float = 1) -> str:
    """Stands for a request to another system. It takes virtual time."""
    _node.sleep(seconds)
    effects.append(text)
    return text


async def arequest(text: str, seconds: float = 1) -> str:
    await _node.aio.sleep(seconds)
    effects.append(text)
    return text


def finish(run: posthorn.Run, after: float = 1.5) -> object:
    """Kills the worker in the middle of a run, and returns the run's result."""
    _node.advance(after)
    _node.kill_worker()
    return run.result()


@contextmanager
def _no_warnings() -> Iterator[None]:
    log = BufferingHandler(capacity=10_000)
    log.setLevel(logging.WARNING)
    logging.root.addHandler(log)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", RuntimeWarning)
        try:
            yield
        finally:
            logging.root.removeHandler(log)
            lines = [log.format(record) for record in log.buffer] + [str(warning) for warning in caught]
            assert all(OUTAGE in line for line in lines), lines


def check(name: str, check_replay: bool) -> None:
    global _node
    kinds, play = scenarios[name]
    effects.clear()
    with _no_warnings(), TestNode(kinds, check_replay=check_replay) as _node:
        play(_node)
        assert _node.problems() == [], _node.problems()
