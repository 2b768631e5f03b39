"""The options of a worker, and their defaults."""

import os
import sys
from collections.abc import Sequence
from typing import TypedDict

from .._arguments import check_integer, check_options, check_strict, check_string, check_switch
from .._duration import Duration, seconds
from .._hooks import Hook, check_hooks

_CREDIT_TASKS = 128
_CREDIT_BYTES = 32 << 20


class WorkerOptions(TypedDict, total=False):
    """The options of a worker.

    Attributes:
        strict: `True` has no effect, and `False` is an error.
        release: The name of this version of the code. Default: `POSTHORN_RELEASE`, or a hash of the program's files.
        shards: The number of shards in a cluster.
        replicas: The number of nodes that store each shard.
        token_issuers: The only users whose call tokens may call the service.
            Default: the users with configure and read on `KIND/`.
        concurrent_turns: How many actors of each kind may run at once in this process. Default: 128.
        concurrent_queries: The same for queries.
        concurrent_steps: The same for steps and activities.
        cached_runs: The most waiting runs in memory. Any other run is replayed at its next event. Default: 10,000.
        cached_bytes: The limit for the total size of their histories. Default: 128 MiB.
        check_replay: Replays runs at each event, to find code that is not deterministic. Default: `POSTHORN_DEV` is 1.
        drain_timeout: How long a stopping worker waits for running handlers before it aborts them. Default: 25 s.
        exit_on_hang: The process exits with status 70 if workflow code hangs and cannot be interrupted.
            Default: true, unless `POSTHORN_EXIT_ON_HANG` is 0.
        hooks: They surround each turn, query, step and activity, and the code of each run. The first is the outermost.
    """

    strict: bool
    release: str
    shards: int
    replicas: int
    token_issuers: Sequence[str]
    concurrent_turns: int
    concurrent_queries: int
    concurrent_steps: int
    cached_runs: int
    cached_bytes: int
    check_replay: bool
    drain_timeout: Duration
    exit_on_hang: bool
    hooks: Sequence[Hook]


class WorkerSettings:
    """The checked options."""

    def __init__(self, options: WorkerOptions) -> None:
        check_options(options, WorkerOptions.__annotations__, "a worker")
        self.release = options.get("release") or os.environ.get("POSTHORN_RELEASE")
        self.shards = options.get("shards")
        self.replicas = options.get("replicas")
        self.token_issuers = _token_issuers(options.get("token_issuers"))
        self.credit = {lane: _credit(options, f"concurrent_{lane}") for lane in ("turns", "queries", "steps")}
        self.cached_runs = check_integer(options.get("cached_runs", 10_000), "'cached_runs'", 0)
        self.cached_bytes = check_integer(options.get("cached_bytes", 128 << 20), "'cached_bytes'", 0)
        self.check_replay = options.get("check_replay", os.environ.get("POSTHORN_DEV") == "1")
        self.drain_seconds = seconds(options.get("drain_timeout", 25))
        self.exit_on_hang = check_switch(options.get("exit_on_hang"), "exit_on_hang", "POSTHORN_EXIT_ON_HANG", True)
        self.hooks = _with_django(check_hooks(options.get("hooks", ())))
        check_strict(options.get("strict"))


def _with_django(hooks: tuple[Hook, ...]) -> tuple[Hook, ...]:
    if "django.conf" not in sys.modules or not sys.modules["django.conf"].settings.configured:
        return hooks
    from ..django import ReplaceBrokenConnections, close_connections

    return hooks if close_connections in hooks else (ReplaceBrokenConnections(), *hooks)


def _token_issuers(users: Sequence[str] | None) -> list[str] | None:
    if isinstance(users, str):
        raise TypeError("'token_issuers' must be a list of user names")
    return None if users is None else sorted(check_string(name, "a token issuer") for name in users)


def _credit(options: WorkerOptions, name: str) -> dict[str, int]:
    return {"tasks": check_integer(options.get(name, _CREDIT_TASKS), f"'{name}'"), "bytes": _CREDIT_BYTES}
