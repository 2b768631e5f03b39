"""Reads, edits, exports, imports and migrates the stored states of actors."""

from collections import deque
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, Unpack

from .._arguments import check_integer, check_string
from .._codec import ANY
from .._codec.trailer import own_tree, tree_of, with_marks
from ..errors import (
    ConflictError,
    ExportError,
    ForbiddenError,
    InvalidError,
    NotFoundError,
    PosthornError,
    UnavailableError,
)
from .actor_import import Importer, ImportOptions, ImportReport
from .actor_lines import LineSource, exact_json, parse_exactly
from .blocking import Blocking, blocking, complete
from .requests import Requests
from .targets import address_of, kind_name

_PAGE_COUNT = 500
_ERRORS = {"conflict": ConflictError, "forbidden": ForbiddenError, "unavailable": UnavailableError}


@dataclass(frozen=True)
class StoredActor:
    """A state as it is stored: plain JSON, which is not migrated.

    Attributes:
        tag: A hash of the state and its version.
        types: Names the types that the JSON does not show, such as time zones. Pass it to `put` for a copy.
    """

    state: Any
    version: int
    tag: str
    types: Any = None


@dataclass
class SweepReport:
    """The progress of `migrate` or `republish`. It is true if no actor has failed.

    Attributes:
        failed: The reason for each actor that was left unchanged, by its name `KIND/ID`.
    """

    done: int = 0
    failed: dict[str, str] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return not self.failed


class AsyncActors:
    """`Actors` for asyncio."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    async def versions(self, kind: type | str) -> dict[int, int]:
        """Returns the number of actors for each stored version."""
        reply = await self._requests.stored_state("count", "query", kind=kind_name(kind))
        return dict(sorted((int(version), count) for version, count in reply["versions"].items()))

    async def get(self, kind: type | str, id: str) -> StoredActor:
        """Returns the stored state. It needs no worker. Raises `NotFoundError` if the actor has none."""
        name = address_of(kind, id)
        page = await self._requests.stored_state("export", "query", names=[name], stateOnly=True)
        if not page["lines"]:
            failure = next(iter(page["failed"]), {"missing": True})
            if failure.get("missing"):
                raise NotFoundError(f"the actor '{name}' has no stored state")
            raise PosthornError(f"'{name}' could not be read: {failure['reason']}")
        line = parse_exactly(page["lines"][0])
        if "state" not in line:
            raise InvalidError(f"the state of '{name}' has no exact form in JSON: use export")
        return StoredActor(line["state"], line["version"], line["tag"], line.get("types"))

    async def put(
        self,
        kind: type | str,
        id: str,
        state: object,
        *,
        version: int,
        if_tag: str | None = None,
        types: object = None,
        reason: str | None = None,
        allow_unknown_fields: bool = False,
    ) -> str:
        """Creates or replaces a state, once the kind's code has accepted it. Maps and reminders stay. Returns the tag.

        Args:
            version: The version that `state` has. An older one is migrated.
            if_tag: The tag from `get`. If the actor has another one by now, this raises `ConflictError`.
            types: The types from `get`, for the parts of a dictionary that are plain JSON. Default: with `if_tag` the
                stored ones. All other parts, and an object of a class, keep their own types.
            reason: The audit log has it.
            allow_unknown_fields: Accepts fields that the kind's code would not read.
        """
        name = address_of(kind, id)
        condition = {} if if_tag is None else {"ifTag": check_string(if_tag, "'if_tag'")}
        line = {"actor": name, "version": check_integer(version, "the version", 0), "state": state, **condition}
        data, is_edit = ANY.to_json(state, "state"), isinstance(state, Mapping)
        if (own := tree_of(data)) or not is_edit:
            # Without this field, the node would keep the stored types. A node of version 0.5 refuses it.
            if types is None and if_tag is not None:
                with suppress(NotFoundError, InvalidError):
                    types = (await self.get(kind, id)).types
            if own or types is not None:
                tree = tree_of(with_marks(with_marks(data, own_tree(types)), own)) if is_edit else own
                line["types"] = {"py": tree} if tree else None
        elif types is not None:
            line["types"] = types
        options: ImportOptions = {"replace": if_tag is None, "allow_unknown_fields": allow_unknown_fields}
        if reason is not None:
            options["reason"] = reason
        result = (await Importer(self._requests, options).send({1: exact_json(line)}))[1]
        if result["outcome"] not in ("created", "replaced"):
            why = result.get("reason") or result["outcome"]
            raise _ERRORS.get(result["outcome"], InvalidError)(f"'{name}' was not changed: {why}")
        return str(result["tag"])

    def export(
        self, kind: type | str, *, prefix: str = "", ids: Iterable[str] | None = None, state_only: bool = False
    ) -> AsyncIterator[str]:
        """Yields one line of JSON for each actor, without a newline. See `Actors.export`."""
        return _Export(self._requests, _selections(kind, prefix, ids), state_only)

    async def import_(self, lines: LineSource | AsyncIterable[str], **options: Unpack[ImportOptions]) -> ImportReport:
        """Stores each line that the kind's code accepts, and reports the others. An interrupted import can be repeated.

        Args:
            lines: A path, an open file, or lines as strings or dictionaries.
            **options: See `ImportOptions`.
        """
        return await Importer(self._requests, options).run(lines)

    async def migrate(
        self, kind: type | str, *, prefix: str = "", on_progress: Callable[[SweepReport], object] | None = None
    ) -> SweepReport:
        """Stores each state of a lower version in the current one. Older releases then cannot read it."""
        return await self._sweep("migrate", _prefix_of(kind, prefix), on_progress)

    async def republish(
        self, kind: type | str, *, prefix: str = "", on_progress: Callable[[SweepReport], object] | None = None
    ) -> SweepReport:
        """Sends each state to the change feed, with a new revision."""
        return await self._sweep("republish", _prefix_of(kind, prefix), on_progress)

    async def forget(self, kind: object, id: str, *, all_traces: bool = False) -> int:
        """Erases an actor or a run for good. Returns the number of actors that existed, including children.

        Args:
            kind: The class of an actor, a workflow, or the name of either.
            all_traces: Also erases waiting and delayed messages, and a run's children.
        """
        name = address_of(kind, id)
        reply = await self._requests.stored_state("forget", "idempotent", name=name, allTraces=all_traces)
        return int(reply["forgotten"])

    async def _sweep(self, op: str, prefix: str, on_progress: Callable[[SweepReport], object] | None) -> SweepReport:
        report, after = SweepReport(), None
        while True:
            page = await self._requests.stored_state(op, "idempotent", prefix=prefix, after=after)
            report.done += page["done"]
            report.failed |= {one["actor"]: one["reason"] for one in page["failed"]}
            if on_progress:
                on_progress(report)
            if (after := page["next"]) is None:
                return report


class Actors(Blocking[AsyncActors]):
    """Reads, edits, exports, imports and migrates stored states. All but `versions` need a management tag."""

    def export(
        self, kind: type | str, *, prefix: str = "", ids: Iterable[str] | None = None, state_only: bool = False
    ) -> Iterator[str]:
        """Yields one line of JSON for each actor, without a newline.

        Args:
            prefix: Selects the actors whose ids start with it.
            ids: Selects these actors, in place of a prefix.
            state_only: Leaves out maps and reminders.

        Raises:
            ExportError: Some actors are missing or could not be read. It comes after the lines of all others.
        """
        lines = _Export(self._twin._requests, _selections(kind, prefix, ids), state_only)
        return iter(lambda: complete(lines.read()), None)

    versions = blocking(AsyncActors.versions)
    get = blocking(AsyncActors.get)
    put = blocking(AsyncActors.put)
    import_ = blocking(AsyncActors.import_)
    migrate = blocking(AsyncActors.migrate)
    republish = blocking(AsyncActors.republish)
    forget = blocking(AsyncActors.forget)


class _Export(AsyncIterator[str]):
    """It is not a generator, because a blocking client has no event loop that could close one."""

    def __init__(self, requests: Requests, selections: Iterator[dict[str, Any]], state_only: bool) -> None:
        self._requests = requests
        self._selections = selections
        self._selection = next(selections, None)
        self._state_only = state_only
        self._after: str | None = None
        self._lines: deque[str] = deque()
        self._failed: dict[str, str] = {}

    async def __anext__(self) -> str:
        if (line := await self.read()) is None:
            raise StopAsyncIteration
        return line

    async def read(self) -> str | None:
        while not self._lines and self._selection is not None:
            arguments = {**self._selection, "after": self._after, "stateOnly": self._state_only}
            page = await self._requests.stored_state("export", "query", **arguments)
            self._lines += page["lines"]
            self._failed |= {one["actor"]: one["reason"] for one in page["failed"]}
            self._after = page["next"]
            if self._after is None:
                self._selection = next(self._selections, None)
        if self._lines:
            return self._lines.popleft()
        if self._failed:
            raise ExportError(self._failed)
        return None


def _prefix_of(kind: object, prefix: str) -> str:
    return f"{kind_name(kind)}/{check_string(prefix, 'the prefix')}"


def _selections(kind: object, prefix: str, ids: Iterable[str] | None) -> Iterator[dict[str, Any]]:
    if ids is None:
        yield {"prefix": _prefix_of(kind, prefix), "count": _PAGE_COUNT}
        return
    if prefix or isinstance(ids, str):
        raise TypeError("an export takes either a prefix, or a list of ids")
    names = (address_of(kind, id) for id in ids)
    while page := sorted(set(islice(names, _PAGE_COUNT))):
        yield {"names": page}
