"""The type trailer: white space after a JSON text that holds its marks. See docs/internals/worker-protocol.md."""

import re
from collections.abc import Iterable
from functools import reduce
from itertools import islice
from typing import Any, TypeAlias

from .marks import Marked, marked
from .text import dump_json, parse_json

Tree: TypeAlias = dict[str, Any]
"""The key "" has the mark of a value, `.KEY` the tree of a field or an index, and `*` the tree of all other parts."""

TRAILER = re.compile(rb"\t \t\t \t  (?:[ \t]{8})+")
_TO_SPACES = bytes.maketrans(b"01", b" \t")
_TO_BITS = bytes.maketrans(b" \t", b"01")
# A smaller object is usually a record, in which a wildcard would also match a field that is added by hand.
_FIELDS_MAX = 8
_SAMPLE_COUNT = 64


def trailer_of(types: object) -> bytes:
    if types is None:
        return b""
    return format(int.from_bytes(b"\xb4" + dump_json(types)), "b").encode().translate(_TO_SPACES)


def without_trailer(body: bytes) -> bytes:
    text = body.rstrip(b" \t")
    return text if TRAILER.fullmatch(body, len(text)) else body


def tree_in(body: bytes) -> object:
    """Returns `None` if there is no trailer, or it is invalid or from another SDK."""
    bits = body[len(without_trailer(body)) + 8 :].translate(_TO_BITS)
    try:
        return own_tree(parse_json(int(bits, 2).to_bytes(len(bits) // 8)))
    except ValueError:
        return None


def own_tree(types: object) -> object:
    return types.get("py") if isinstance(types, dict) else None


def with_marks(data: Any, tree: object) -> Any:
    """The tree may be any JSON."""
    if not isinstance(tree, dict) or not tree:
        return data
    name = tree.get("")
    data = marked(data, name if isinstance(name, str) else getattr(data, "mark", ""))
    for key, part in _parts(data):
        data[key] = with_marks(part, _branch(tree, key))
    return data


def tree_of(data: object) -> Tree:
    tree: Tree = {f".{key}": branch for key, part in _parts(data) if (branch := tree_of(part))}
    if len(tree) > (_FIELDS_MAX if isinstance(data, dict) else 1):
        common = reduce(_merged, islice(tree.values(), _SAMPLE_COUNT))
        others = {f".{key}": tree.get(f".{key}", {}) for key, part in _parts(data) if not _fits(common, part)}
        if len(others) + 1 < len(tree):
            tree = {"*": common, **others}
    return {"": data.mark, **tree} if isinstance(data, Marked) and data.mark else tree


def needs_marks(data: object) -> bool:
    """Returns false if the data without its marks is still what its hints promise, such as a list for a `Sequence`."""
    if isinstance(data, Marked) and data.mark and not (data.mark[0] == "~" and isinstance(data, list | dict)):
        return True
    return any(needs_marks(part) for _, part in _parts(data))


def _parts(data: object) -> Iterable[tuple[Any, Any]]:
    return data.items() if isinstance(data, dict) else enumerate(data) if isinstance(data, list) else ()


def _branch(tree: Tree, key: object) -> Any:
    return tree.get(f".{key}", tree.get("*", {}))


def _merged(one: Tree, other: Tree) -> Tree:
    return other | {key: _merged(part, other[key]) if key and key in other else part for key, part in one.items()}


def _fits(tree: Tree, data: object) -> bool:
    """Returns true if the tree gives the data exactly its marks."""
    if data is None or isinstance(data, bool):
        return True
    is_named_alike = tree.get("", "") == (data.mark if isinstance(data, Marked) else "")
    return is_named_alike and all(_fits(_branch(tree, key), part) for key, part in _parts(data))
