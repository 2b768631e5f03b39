"""The outcome of a check of stored states."""

from dataclasses import dataclass, field

from .report import one_line

_SHOWN_MAX = 20


@dataclass
class IgnoredField:
    """A field that is reported for `count` states. `example` is an actor's name."""

    count: int
    example: str


@dataclass
class KindReport:
    """The outcome for one kind.

    Attributes:
        count: The number of its actors, with those that fail.
        failures: The reason for each actor that the code cannot read, by its name `KIND/ID`.
        ignored: The fields by their paths, in which `[]` stands for any index or key: `lines[].note`.
        lost: The fields that would return to their defaults, because the migrations drop them.
        unstable: The fields that get another default each time that a state is read.
        ignored_maps: The stored maps that the code does not declare.
        without_maps_count: The number of actors whose maps are too large for an export, or are not in the file.
    """

    count: int = 0
    failures: dict[str, str] = field(default_factory=dict)
    ignored: dict[str, IgnoredField] = field(default_factory=dict)
    lost: dict[str, IgnoredField] = field(default_factory=dict)
    unstable: dict[str, IgnoredField] = field(default_factory=dict)
    ignored_maps: dict[str, IgnoredField] = field(default_factory=dict)
    without_maps_count: int = 0


@dataclass
class ActorsReport:
    """The outcome of `check_actors`. As a string, it has each kind's first 20 failures, its fields and a summary.

    Attributes:
        failure: The reason if the check could not be completed.
        is_refused: The failure is that the node does not let the user export.
        other_count: The lines of a file that belong to other kinds, and so were not checked.
    """

    kinds: dict[str, KindReport] = field(default_factory=dict)
    failure: str | None = None
    is_refused: bool = False
    other_count: int = 0

    @property
    def has_findings(self) -> bool:
        """Is true if a state has failed, or has an ignored map, or an ignored, lost or unstable field."""
        kinds = self.kinds.values()
        return any(one.failures or one.ignored or one.lost or one.unstable or one.ignored_maps for one in kinds)

    @property
    def passed(self) -> bool:
        """Is true if all states were read, and the code reads all of their fields."""
        return not self.has_findings and self.failure is None

    def __bool__(self) -> bool:
        return self.passed

    def __str__(self) -> str:
        lines = [line for name, kind in self.kinds.items() for line in _lines_of(name, kind)]
        if self.other_count:
            lines.append(f"{_states(self.other_count)} of other kinds not checked")
        if self.failure is not None:
            lines.append(f"{'states were not checked' if self.is_refused else 'the check has failed'}: {self.failure}")
        return "\n".join(map(one_line, lines))


def _lines_of(name: str, kind: KindReport) -> list[str]:
    return [
        *(f"{actor} would fail: {reason}" for actor, reason in list(kind.failures.items())[:_SHOWN_MAX]),
        *(
            f"{name}: the code would ignore the field '{path}' in {_states(one.count)}, such as {one.example}: "
            "declare it, or add a migration that renames or removes it"
            for path, one in kind.ignored.items()
        ),
        *(
            f"{name}: a migration drops the field '{key}' in {_states(one.count)}, such as {one.example}, "
            "so it returns to its default: copy it, or assign the default"
            for key, one in kind.lost.items()
        ),
        *(
            f"{name}: the field '{key}' gets another default at each read in {_states(one.count)}, "
            f"such as {one.example}: set it in a migration, and migrate the stored states"
            for key, one in kind.unstable.items()
        ),
        *(
            f"{name}: the code would ignore the map '{key}' of {_states(one.count)}, such as {one.example}: "
            "declare it until turns have moved or cleared its entries"
            for key, one in kind.ignored_maps.items()
        ),
        f"{name}: {_states(kind.count)} checked, {len(kind.failures)} would fail"
        + (f", the maps of {kind.without_maps_count} not checked" if kind.without_maps_count else ""),
    ]


def _states(count: int) -> str:
    return f"{count} {'state' if count == 1 else 'states'}"
