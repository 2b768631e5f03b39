"""Keeps track of the fields of Pydantic's models that no code has set, which a partial update must not apply."""

from collections.abc import Callable
from contextvars import ContextVar
from enum import Enum, auto
from typing import Any, Literal, TypeAlias, get_origin

from .parts import is_model, is_root_model, parts_of

Tree: TypeAlias = dict[Any, Any]
"""Maps the name of a field to `True`, or a name, key or index to another tree. Pydantic's `exclude` has this form."""

MARK = "__posthorn_unset__"


class Unset(Enum):
    """What becomes of unset fields in JSON."""

    WRITTEN = auto()
    """They are written like the others, since the reader may not know the defaults."""
    OMITTED = auto()
    """Those with constant defaults are left out."""
    OMITTED_IF_NONE = auto()
    """Those with the default `None` are left out, since the reader may have other defaults."""
    MARKED = auto()
    """They are written, so that a later change of a default does not change them. `MARK` lists them."""


unset_form: ContextVar[Unset] = ContextVar("posthorn.unset_form", default=Unset.WRITTEN)


def fields_to_omit(value: object) -> Tree:
    form = unset_form.get()
    if form is Unset.OMITTED:
        return _tree(value, _has_constant_default)
    if form is Unset.OMITTED_IF_NONE:
        return _tree(value, lambda field, part: part is None and field.default is None)
    return {}


def fields_to_mark(value: object) -> Tree:
    return _all_unset(value) if unset_form.get() is Unset.MARKED else {}


def keep_unset(value: object, like: object) -> None:
    """Makes each field of `value` unset that is unset in `like`."""
    mark_unset(value, _all_unset(like))


def mark_unset(value: Any, tree: object) -> None:
    """The keys of the tree are strings."""
    if not isinstance(tree, dict) or not tree:
        return
    value = _content_of(value)
    for key, part in parts_of(value):
        branch = tree.get(str(key))
        if branch is True and is_model(value):
            value.__pydantic_fields_set__.discard(key)
        else:
            mark_unset(part, branch)


def _all_unset(value: object) -> Tree:
    def with_string_keys(tree: Tree) -> Tree:
        return {str(key): branch is True or with_string_keys(branch) for key, branch in tree.items()}

    return with_string_keys(_tree(value, lambda _field, _part: True))


def _tree(value: Any, applies: Callable[[Any, Any], bool]) -> Tree:
    value = _content_of(value)
    tree: Tree = {}
    if isinstance(value, set | frozenset):
        return tree
    given = value.__pydantic_fields_set__ if is_model(value) else None
    for key, part in parts_of(value):
        if given is not None and key not in given and applies(type(value).model_fields[key], part):
            tree[key] = True
        elif branch := _tree(part, applies):
            tree[key] = branch
    return tree


def _content_of(value: Any) -> Any:
    return value.root if is_root_model(value) else value


def _has_constant_default(field: Any, part: Any) -> bool:
    factory = field.default_factory
    if factory is None:
        # A literal may be the tag by which the reader chooses the class.
        return get_origin(field.annotation) is not Literal and (part == field.default) is True
    if factory is type(part) and is_model(part):
        return _tree(part, _has_constant_default) == dict.fromkeys(factory.model_fields, True)
    return factory in (list, dict, set, frozenset, tuple) and not part
