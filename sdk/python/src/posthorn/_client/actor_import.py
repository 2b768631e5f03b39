"""Sends lines to a node in batches."""

from collections import deque
from collections.abc import AsyncIterable
from dataclasses import dataclass, field
from typing import Literal, TypedDict

from .._arguments import check_options
from .._wire.items import Item
from ..errors import PosthornError, TooLargeError, UnavailableError
from .actor_lines import LineReader, LineSource, lines_of, problem_of
from .import_batch import ImportBatch, actors_in
from .requests import Requests

_BATCH_COUNT_MAX = 500
# A batch is counted in characters, each of which may take 4 bytes, or 6 if it is escaped.
_BATCH_LENGTH_MAX = 500_000
_BATCH_SIZE_MAX = 6 * _BATCH_LENGTH_MAX
_OPEN_BATCHES_MAX = 3
_SHOWN_MAX = 20
_ARGUMENTS = {"dry_run": "dryRun", "allow_unknown_fields": "allowUnknownFields", "with_messages": "withMessages"}


class ImportOptions(TypedDict, total=False):
    """The options of an import.

    Attributes:
        replace: Replaces the actors that exist. By default, they are skipped.
        dry_run: Reports what would happen, and changes nothing.
        allow_unknown_fields: Accepts fields that the kind's code would not read.
        with_messages: Sends the `messages` of each line to its actor.
        overdue: What becomes of a reminder whose time has passed. By default, its line is invalid.
        reason: The audit log has it for each replaced actor.
    """

    replace: bool
    dry_run: bool
    allow_unknown_fields: bool
    with_messages: bool
    overdue: Literal["fire", "drop"]
    reason: str


@dataclass(frozen=True)
class BadLine:
    """A line that was not imported.

    Attributes:
        number: Counts from 1, with blank lines.
        outcome: `invalid`, `conflict`, `forbidden` or `unavailable`.
    """

    number: int
    actor: str | None
    outcome: str
    reason: str

    def __str__(self) -> str:
        return f"line {self.number}{f' ({self.actor})' if self.actor else ''}: {self.reason}"


@dataclass
class ImportReport:
    """The outcome of an import. It is true if no line has failed. As a string, it names the first 20 bad lines."""

    created: int = 0
    replaced: int = 0
    skipped: int = 0
    failed: list[BadLine] = field(default_factory=list)

    def __bool__(self) -> bool:
        return not self.failed

    def __str__(self) -> str:
        counts = f"{self.created} created, {self.replaced} replaced, {self.skipped} skipped, {len(self.failed)} failed"
        return "\n".join([*map(str, self.failed[:_SHOWN_MAX]), counts])


class Importer:
    """Runs one import. Several batches are in flight, unless they name the same actor. They are counted in order."""

    def __init__(self, requests: Requests, options: ImportOptions) -> None:
        check_options(options, ImportOptions.__annotations__, "an import")
        self._requests = requests
        self._arguments = {_ARGUMENTS.get(name, name): value for name, value in options.items()}
        self._reader = LineReader()
        self._report = ImportReport()
        self._lines: dict[int, str] = {}
        self._length = 0
        self._open: deque[tuple[ImportBatch, set[bytes] | None]] = deque()
        self._open_max = min(_OPEN_BATCHES_MAX, requests.channel.limits.room_for(_BATCH_SIZE_MAX))
        self._is_reading = True

    async def run(self, source: LineSource | AsyncIterable[str]) -> ImportReport:
        try:
            await self._import(source)
        except PosthornError as error:
            unfinished = self._open[0][0].lines if self._open else self._lines
            error.add_note(f"the import stopped at line {min(unfinished, default=self._reader.number)}, after:")
            error.add_note(str(self._report))
            if len(self._open) > 1:
                error.add_note(f"lines up to {max(self._open[-1][0].lines)} were sent, and may have been imported, too")
            raise
        finally:
            for batch, _ in self._open:
                batch.cancel()
        self._report.failed.sort(key=lambda line: line.number)
        return self._report

    async def send(self, lines: dict[int, str]) -> dict[int, Item]:
        """Returns the result of each line."""
        return await ImportBatch(self._requests, self._arguments, lines).results()

    async def _import(self, source: LineSource | AsyncIterable[str]) -> None:
        try:
            if isinstance(source, AsyncIterable):
                async for text in source:
                    await self._add(text)
            else:
                for line in lines_of(source):
                    await self._add(line)
        except Exception:
            # After an error of the source, the batches that were sent still count.
            while self._is_reading and self._open:
                await self._finish_oldest()
            raise
        await self._flush()
        while self._open:
            await self._finish_oldest()

    async def _add(self, given: object) -> None:
        line = self._reader.add(given)
        if problem := problem_of(line):
            self._report.failed.append(BadLine(self._reader.number, None, "invalid", problem))
        elif line:
            if len(self._lines) == _BATCH_COUNT_MAX or self._length + len(line) > _BATCH_LENGTH_MAX:
                self._is_reading = False
                await self._flush()
                self._is_reading = True
            self._lines[self._reader.number] = line
            self._length += len(line)

    async def _flush(self) -> None:
        if not self._lines:
            return
        actors = actors_in(self._lines)
        while len(self._open) >= self._open_max or any(_may_overlap(actors, other) for _, other in self._open):
            await self._finish_oldest()
        self._open.append((ImportBatch(self._requests, self._arguments, self._lines), actors))
        self._lines, self._length = {}, 0
        # An asyncio client sends the batch only when its loop runs.
        await self._requests.channel.pause(0)

    async def _finish_oldest(self) -> None:
        batch = self._open[0][0]
        try:
            results = await batch.results()
        except TooLargeError as error:
            if len(batch.lines) > 1:
                raise
            results = {number: {"outcome": "invalid", "reason": str(error)} for number in batch.lines}
        # Each further batch would wait for the whole timeout, too.
        if len(results) > 1 and all(one["outcome"] == "unavailable" for one in results.values()):
            raise UnavailableError(results[min(results)].get("reason"))
        for number, result in results.items():
            self._count(number, result)
        self._open.popleft()

    def _count(self, number: int, result: Item) -> None:
        report, outcome = self._report, result["outcome"]
        if outcome in ("created", "replaced", "skipped"):
            setattr(report, outcome, getattr(report, outcome) + 1)
        else:
            report.failed.append(BadLine(number, result.get("actor"), outcome, result.get("reason") or outcome))


def _may_overlap(first: set[bytes] | None, second: set[bytes] | None) -> bool:
    return first is None or second is None or not first.isdisjoint(second)
