"""Finds the syntax tree of a function."""

import ast
import linecache
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType, FunctionType
from typing import TypeAlias

Function: TypeAlias = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda


def tree_of(function: FunctionType) -> Function | str:
    """Returns the function's tree, or the reason why it has none."""
    code, names = function.__code__, function.__globals__
    linecache.checkcache(code.co_filename)
    # The module's loader supplies the text if it is not a file, as in a zipapp.
    text = "".join(linecache.getlines(code.co_filename, names))
    if not text:
        return "it has no source"
    trees, codes = _parse(text, code.co_filename)
    found = trees.get((code.co_name, code.co_firstlineno), [])
    # pytest rewrites the `assert` statements of a test module, so its code differs from its source.
    if not found or not (code in codes or "@pytest_ar" in names):
        return "its source has changed since the import"
    return found[0] if len(found) == 1 else "its line has several functions"


@lru_cache(maxsize=32)
def _parse(text: str, file: str) -> tuple[dict[tuple[str, int], list[Function]], set[CodeType]]:
    """Returns the functions by name and first line, and the code that the text compiles to."""
    try:
        module = ast.parse(text, file)
        codes = set(_codes_in(compile(module, file, "exec", dont_inherit=True)))
    except (SyntaxError, ValueError):
        return {}, set()
    trees: dict[tuple[str, int], list[Function]] = {}
    for node in ast.walk(module):
        if isinstance(node, Function):
            first = [*getattr(node, "decorator_list", ()), node][0]
            trees.setdefault((getattr(node, "name", "<lambda>"), first.lineno), []).append(node)
    return trees, codes


def _codes_in(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes_in(constant)
