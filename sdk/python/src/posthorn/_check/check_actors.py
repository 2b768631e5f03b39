"""Tries new code on stored states."""

from collections.abc import Iterable
from typing import Any

from .._actors.actor_kind import ActorKind
from .._arguments import check_integer, check_strict
from .._client.actor_lines import LineReader, LineSource, exact_json, lines_of, parse_exactly, problem_of
from .._client.client import Client
from .._codec.trailer import trailer_of
from .._kind import kind_of
from .._source_lines import describe_error
from ..errors import ExportError, ForbiddenError, NotFoundError
from .actors_report import ActorsReport, IgnoredField, KindReport

# Keys that are data, but are read as a record's, would otherwise add a field for each actor.
_IGNORED_FIELDS_MAX = 100


def check_actors(kinds: Iterable[object], source: Client | LineSource, *, strict: bool | None = None) -> ActorsReport:
    """Runs the migrations, type hints, indexes and lists of the actors among `kinds` on stored states and maps.

    It runs no handler, changes nothing, and registers no release.

    Args:
        kinds: The definitions, as for `serve`.
        source: A blocking client or a test node; or an export, as a path, an open file or lines.
        strict: `True` has no effect, and `False` is an error.

    Example:
        report = posthorn.check_actors([Account], client)
        assert report.passed, str(report)
    """
    check_strict(strict)
    checker = _Checker(actors_among(kinds))
    try:
        checker.run(source)
    except Exception as error:
        checker.report.failure = str(error)
        checker.report.is_refused = isinstance(error, ForbiddenError)
        checker.report.kinds = {name: kind for name, kind in checker.report.kinds.items() if kind.count}
    return checker.report


def actors_among(kinds: Iterable[object]) -> dict[str, ActorKind]:
    return {one.name: one for one in map(kind_of, kinds) if isinstance(one, ActorKind) and not one.is_remote}


class _Checker:
    def __init__(self, kinds: dict[str, ActorKind]) -> None:
        self._kinds = kinds
        self.report = ActorsReport({name: KindReport() for name in kinds})

    def run(self, source: Client | LineSource) -> None:
        if not self._kinds:
            raise ValueError("the code has no actor to check")
        if isinstance(source, Client):
            for name, report in self.report.kinds.items():
                self._read_node(source, name, report)
            return
        self._read(lines_of(source))
        if self.report.other_count and not any(kind.count for kind in self.report.kinds.values()):
            raise ValueError("the export has no actor of the code's kinds")

    def _read_node(self, client: Client, kind: str, report: KindReport, ids: list[str] | None = None) -> None:
        has_maps = ids is None and bool(self._kinds[kind].maps)
        try:
            self._read(client.actors.export(kind, ids=ids, state_only=not has_maps))
        except ExportError as error:
            if has_maps:
                # An actor may be too large for a line only because of its maps.
                self._read_node(client, kind, report, [actor.partition("/")[2] for actor in error.failed])
                return
            report.count += len(error.failed)
            report.failures |= {actor: f"it could not be read: {why}" for actor, why in error.failed.items()}
        except NotFoundError:
            # The cluster does not know a kind that the new code adds.
            if report.count:
                raise

    def _read(self, lines: Iterable[object]) -> None:
        reader = LineReader()
        for text in filter(None, map(reader.add, lines)):
            try:
                actor, state, version, line = _parts_of(text)
            except ValueError as error:
                raise ValueError(f"line {reader.number} of the export is invalid: {error}") from None
            if kind := self._kinds.get(actor.partition("/")[0]):
                self._check(kind, actor, state, kind.state.version if version is None else version)
                if kind.maps:
                    self._check_maps(kind, actor, line.get("maps"), line.get("mapTypes") or {})
            else:
                self.report.other_count += 1

    def _check(self, kind: ActorKind, actor: str, state: bytes | None, version: int) -> None:
        report = self.report.kinds[kind.name]
        report.count += 1
        if state is None:
            report.failures[actor] = "its state is not JSON"
            return
        try:
            checked = kind.check(state, version)
        except Exception as error:
            report.failures[actor] = describe_error(error)
            return
        for counts, keys in (report.lost, checked.lost), (report.unstable, checked.unstable):
            for key in keys:
                counts.setdefault(key, IgnoredField(0, actor)).count += 1
        for path in checked.ignored:
            if path in report.ignored or len(report.ignored) < _IGNORED_FIELDS_MAX:
                report.ignored.setdefault(path, IgnoredField(0, actor)).count += 1

    def _check_maps(self, kind: ActorKind, actor: str, maps: Any, types: Any) -> None:
        report = self.report.kinds[kind.name]
        if not isinstance(maps, dict):
            report.without_maps_count += 1
            return
        for name, entries in maps.items():
            if (declared := kind.maps.get(name)) is None:
                report.ignored_maps.setdefault(name, IgnoredField(0, actor)).count += 1
                continue
            try:
                for key, value in entries.items():
                    declared._codec.decode(_body_of(value, types.get(name, {}).get(key)), declared._what)
            except Exception as error:
                report.failures.setdefault(actor, describe_error(error))


def _parts_of(text: str) -> tuple[str, bytes | None, int | None, Any]:
    """Returns the name, the state, the version and the whole line. A state in Cap'n Proto is None."""
    if problem := problem_of(text):
        raise ValueError(problem)
    try:
        line = parse_exactly(text)
    except (ValueError, RecursionError):
        raise ValueError("it is not JSON") from None
    if not isinstance(line, dict) or not isinstance(line.get("actor"), str) or not {"state", "stateBytes"} & {*line}:
        raise ValueError("an object with the fields 'actor' and 'state' is expected")
    version = check_integer(line["version"], "its version", 0) if "version" in line else None
    return line["actor"], _body_of(line["state"], line.get("types")) if "state" in line else None, version, line


def _body_of(value: object, types: object) -> bytes:
    return exact_json(value).encode() + trailer_of(types)
