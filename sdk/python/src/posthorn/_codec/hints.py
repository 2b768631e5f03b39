"""Reads type hints."""

import inspect
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Annotated, Any, Final, NotRequired, Required, TypeVar, get_args, get_origin, get_type_hints

WRAPPERS: tuple[object, ...] = (Annotated, Final, Required, NotRequired)

# Python 3.14 evaluates hints when they are read. In this format, a name that is not defined yet raises no error.
if sys.version_info >= (3, 14):
    from annotationlib import Format

    def annotations_of(owner: Any) -> dict[str, Any]:
        return inspect.get_annotations(owner, format=Format.FORWARDREF)

    def signature_of(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
        return inspect.signature(function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF)

else:
    annotations_of, signature_of = inspect.get_annotations, inspect.signature


@dataclass(frozen=True)
class JsonName:
    """Gives a field or a parameter another name in JSON.

    Example:
        order_id: Annotated[int, posthorn.JsonName("orderId")]
    """

    name: str


def layers_of(hint: Any) -> list[Any]:
    """Returns the wrappers of a hint from the outside in, and then the type itself."""
    return [hint, *layers_of(get_args(hint)[0])] if get_origin(hint) in WRAPPERS else [hint]


def json_name(hint: Any, default: str) -> str:
    marks = (mark for layer in layers_of(hint) for mark in getattr(layer, "__metadata__", ()))
    return next((mark.name for mark in marks if isinstance(mark, JsonName)), default)


def ignored_field_text(name: str, default: object) -> str | None:
    """Describes the mistake if the default of a parameter, or of a field outside of Pydantic, is a `pydantic.Field`."""
    if not any(one.__name__ == "FieldInfo" and one.__module__ == "pydantic.fields" for one in type(default).__mro__):
        return None
    return (
        f"{name} has a pydantic.Field as its default, so neither its constraints nor its default apply: "
        "move it into the hint, as in `cents: Annotated[int, Field(gt=0)] = 1`"
    )


def resolve(hint: Any, module: dict[str, Any], names: Mapping[str, Any]) -> Any:
    """Evaluates the strings in a hint. `names` hide those of the module."""
    try:
        holder = SimpleNamespace(__annotations__={"hint": hint})
        return get_type_hints(holder, module, dict(names), include_extras=True)["hint"]
    except NameError as error:
        raise TypeError(f"{error}: define or import the type at the top level of its module") from None


def resolve_in(cls: type, hint: Any) -> Any:
    return resolve(hint, getattr(sys.modules.get(cls.__module__), "__dict__", {}), names_in(cls))


def names_in(owner: object) -> dict[str, Any]:
    """Returns the names that the hints in a class or function can use, besides those of its module."""
    names = {parameter.__name__: parameter for parameter in getattr(owner, "__type_params__", ())}
    if isinstance(owner, type):
        for base in reversed(owner.__mro__[:-1]):
            names |= {name: value for name, value in vars(base).items() if isinstance(value, type)}
            names[base.__name__] = base
    return names


def field_hint(owner: Any, name: str) -> Any:
    """Returns the hint of a field. `owner` is a class, or a generic class with arguments."""
    cls = get_origin(owner) or owner
    if not isinstance(cls, type):
        return Any
    if name in (hints := annotations_of(cls)):
        return substitute(resolve_in(cls, hints[name]), owner)
    inherited = (field_hint(base, name) for base in vars(cls).get("__orig_bases__", cls.__bases__))
    return substitute(next((hint for hint in inherited if hint is not Any), Any), owner)


def substitute(hint: Any, generic: Any) -> Any:
    """Replaces the type variables in `hint` with the arguments of `generic`."""
    arguments = dict(zip(getattr(get_origin(generic), "__parameters__", ()), get_args(generic), strict=False))
    if isinstance(hint, TypeVar):
        return arguments.get(hint, hint)
    variables = getattr(hint, "__parameters__", ()) if get_origin(hint) else ()
    return hint[tuple(arguments.get(one, one) for one in variables)] if variables and arguments else hint
