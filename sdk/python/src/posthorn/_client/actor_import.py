"""Sends lines to a node in batches."""

from collections.abc import AsyncIterable
from dataclasses import dataclass, field
from typing import Literal, TypedDict

from .._arguments import check_options
from .._wire.items import Item
from ..errors import PosthornError, TooLargeError, UnavailableError
from .actor_lines import LineReader, LineSource, lines_of, problem_of
from .requests import Requests

_BATCH_COUNT_MAX = 500
# A batch is counted in characters, each of which may take 4 bytes, or 6 if it is escaped.
_BATCH_LENGTH_MAX = 500_000
_RETRY_DELAY = 250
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
    """Runs one import. It keeps one batch in memory."""

    def __init__(self, requests: Requests, options: ImportOptions) -> None:
        check_options(options, ImportOptions.__annotations__, "an import")
        self._requests = requests
        self._arguments = {_ARGUMENTS.get(name, name): value for name, value in options.items()}
        self._reader = LineReader()
        self._report = ImportReport()
        self._batch: dict[int, str] = {}
        self._length = 0

    async def run(self, source: LineSource | AsyncIterable[str]) -> ImportReport:
        try:
            if isinstance(source, AsyncIterable):
                async for text in source:
                    await self._add(text)
            else:
                for line in lines_of(source):
                    await self._add(line)
            await self._flush()
        except PosthornError as error:
            error.add_note(f"the import stopped at line {min(self._batch, default=self._reader.number)}, after:")
            error.add_note(str(self._report))
            raise
        self._report.failed.sort(key=lambda line: line.number)
        return self._report

    async def send(self, lines: dict[int, str]) -> dict[int, Item]:
        """Returns the result of each line. It repeats those that are `unavailable`, until the client's timeout."""
        channel = self._requests.channel
        ends_at = channel.environment.now() + self._requests.timeout
        results: dict[int, Item] = {}
        while True:
            reply = await self._requests.stored_state(
                "import", "idempotent", lines=[*lines.values()], **self._arguments
            )
            results |= zip(lines, reply["results"], strict=True)
            lines = {number: line for number, line in lines.items() if results[number]["outcome"] == "unavailable"}
            if not lines or channel.environment.now() >= ends_at:
                return results
            await channel.pause(_RETRY_DELAY)

    async def _add(self, given: object) -> None:
        line = self._reader.add(given)
        if problem := problem_of(line):
            self._report.failed.append(BadLine(self._reader.number, None, "invalid", problem))
        elif line:
            if len(self._batch) == _BATCH_COUNT_MAX or self._length + len(line) > _BATCH_LENGTH_MAX:
                await self._flush()
            self._batch[self._reader.number] = line
            self._length += len(line)

    async def _flush(self) -> None:
        if not self._batch:
            return
        try:
            results = await self.send(self._batch)
        except TooLargeError as error:
            if len(self._batch) > 1:
                raise
            results = {number: {"outcome": "invalid", "reason": str(error)} for number in self._batch}
        # Each further batch would wait for the whole timeout, too.
        if len(results) > 1 and all(one["outcome"] == "unavailable" for one in results.values()):
            raise UnavailableError(results[min(results)].get("reason"))
        for number, result in results.items():
            self._count(number, result)
        self._batch, self._length = {}, 0

    def _count(self, number: int, result: Item) -> None:
        report, outcome = self._report, result["outcome"]
        if outcome in ("created", "replaced", "skipped"):
            setattr(report, outcome, getattr(report, outcome) + 1)
        else:
            report.failed.append(BadLine(number, result.get("actor"), outcome, result.get("reason") or outcome))
