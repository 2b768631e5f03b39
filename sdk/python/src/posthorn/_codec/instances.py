"""The converter for dataclasses and named tuples."""

import dataclasses
from collections.abc import Callable
from functools import partial
from typing import Any

from .._source_lines import line_of_function, with_line
from .comparison import check_attributes
from .converter import Converter, Mismatch, Schema, SchemaWriter
from .hints import ignored_field_text
from .losses import Loss, is_checking, lose, refuse, tolerating
from .marks import last_mark
from .parts import UNKNOWN_FIELDS, attributes_of, is_mutable, unshared
from .records import Record, without


class Instance(Record):
    """Its values are objects of a class. `late` names the fields that the constructor does not take."""

    def __init__(self, cls: type, late: list[str], rest: Converter | None) -> None:
        super().__init__(rest)
        self.exact = cls
        self.expected = f"a {cls.__name__} object"
        self._late = late
        self._attributes = attributes_of(cls)
        self._has_dict = bool(cls.__dictoffset__)
        self._has_own_constructor = _has_own_constructor(cls)
        defaults, factories = _defaults_of(cls)
        texts = (ignored_field_text(f"{cls.__name__}.{name}", value) for name, value in defaults.items())
        self._mistake = next((with_line(text, line_of_function(cls)) for text in texts if text), None)
        # Python gives the same default to all objects. The second of each pair is a copy that no code can change.
        self._shared = {name: (value, unshared(value)) for name, value in defaults.items() if is_mutable(value)}
        makers: dict[str, Callable[[], Any]] = {
            **{name: partial(unshared, original) for name, (_, original) in self._shared.items()},
            **{name: partial(_made_by, factory) for name, factory in factories.items()},
        }
        self._makers = [(name, make) for name, make in makers.items() if name not in late]

    def encode(self, value: Any) -> Any:
        if type(value) is not self.exact:
            self._check_subclass(value)
        data = {}
        for name, key, converter, _ in self.fields:
            try:
                data[key] = converter.encode(getattr(value, name))
            except Mismatch as mismatch:
                raise mismatch.within(name) from None
        if self._shared:
            self._check_defaults(value, data)
        has_more = self._has_dict and not self._attributes.issuperset(value.__dict__)
        if (has_more or self._has_own_constructor) and is_checking():
            self._check_by_reading(value, data)
        if self._rest is not None and (unknown := getattr(value, UNKNOWN_FIELDS, None)):
            # These keep the marks that they were read with.
            last_mark.set(object())
            data.update(unknown)
        return data

    def schema(self, writer: SchemaWriter) -> Schema:
        """A worker writes its schemas when it starts, so this finds the mistake before any message."""
        if self._mistake:
            refuse(self._mistake, TypeError)
        return super().schema(writer)

    def decode(self, data: Any) -> Any:
        if self._mistake:
            refuse(self._mistake, TypeError)
        values = self._decode_fields(data)
        has_unknown = self._rest is not None and len(data) > len(values)
        late = [(name, values.pop(name)) for name in self._late if name in values] if self._late else ()
        try:
            for name, make in self._makers:
                if name not in values:
                    values[name] = make()
            instance = self.exact(**values)
        except ValueError as error:
            raise Mismatch(str(error)) from None
        for name in self._late:
            if name in self._shared and getattr(instance, name) is self._shared[name][0]:
                object.__setattr__(instance, name, unshared(self._shared[name][1]))
        for name, value in late:
            object.__setattr__(instance, name, value)
        if has_unknown and self._has_dict:
            vars(instance)[UNKNOWN_FIELDS] = without(data, self._keys)
        return instance

    def _check_subclass(self, value: object) -> None:
        if not isinstance(value, self.exact):
            raise self.mismatch(value)
        name = type(value).__name__
        if len(getattr(value, "__dataclass_fields__", ())) > len(getattr(self.exact, "__dataclass_fields__", ())):
            raise Mismatch(f"a {name} would lose fields as {self.expected}: name it in the hint")
        lose(f"a {name} would come back as {self.expected}: name both in the hint, and give each a Literal field")

    def _check_defaults(self, value: object, data: dict[str, Any]) -> None:
        for name, key, converter, _ in self.fields:
            is_shared = name in self._shared and getattr(value, name) is self._shared[name][0]
            if is_shared and data[key] != tolerating(converter.encode, self._shared[name][1]):
                lose(
                    f"code has changed the default of {self.exact.__name__}.{name}, which all its objects share: "
                    "use dataclasses.field(default_factory=...)"
                )

    def _check_by_reading(self, value: object, data: dict[str, Any]) -> None:
        """The constructor runs again at each read. It may change a field, reject it, or restore another attribute."""
        try:
            read = self.decode(data)
            again = {name: tolerating(converter.encode, getattr(read, name)) for name, _, converter, _ in self.fields}
        except Exception:
            raise Loss(f"the constructor of {self.exact.__name__} would reject its fields: keep them valid") from None
        for name, key, _, _ in self.fields:
            if again[name] != data[key]:
                problem = "the constructor would change it at each read: convert it before the construction"
                raise Loss(problem).within(name)
        check_attributes(value, read)


def _has_own_constructor(cls: Any) -> bool:
    if not dataclasses.is_dataclass(cls):
        # A named tuple can have a constructor only in a subclass.
        return "_fields" not in vars(cls)
    is_generated = getattr(getattr(vars(cls).get("__init__"), "__code__", None), "co_filename", "").startswith("<")
    return hasattr(cls, "__post_init__") or not is_generated


def _defaults_of(cls: Any) -> tuple[dict[str, Any], dict[str, Callable[[], Any]]]:
    """Returns the defaults, and the factories that may return shared objects."""
    if not dataclasses.is_dataclass(cls):
        return cls._field_defaults, {}
    fields = dataclasses.fields(cls)
    factories: dict[str, Any] = {field.name: field.default_factory for field in fields}
    return {field.name: field.default for field in fields}, {
        name: factory for name, factory in factories.items() if factory not in (dataclasses.MISSING, list, dict, set)
    }


def _made_by(factory: Callable[[], Any]) -> Any:
    return unshared(factory())
