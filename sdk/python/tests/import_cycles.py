"""Finds the modules of a package that import each other. Imports for type checkers count only `with_types`."""

import ast
from pathlib import Path


def imports_of(package, with_types=False):
    """Maps each module to those of the package that it imports, at its top or inside a function."""
    files = {_name_of(file, package): file for file in sorted(Path(package).rglob("*.py"))}
    return {name: set(_imported(name, file, files, with_types)) - {name} for name, file in files.items()}


def cycles_of(package, with_types=False):
    """Returns each largest set of modules that all reach each other, as a sorted list."""
    imports = imports_of(package, with_types)
    reached = {name: _reached_from(name, imports) for name in imports}
    cycles = {tuple(sorted(other for other in reached[name] if name in reached[other])) for name in imports}
    return sorted(list(cycle) for cycle in cycles if cycle)


def _name_of(file, package):
    return ".".join(file.relative_to(Path(package).parent).with_suffix("").parts).removesuffix(".__init__")


def _imported(name, file, modules, with_types):
    folder = name.split(".") if modules[name].name == "__init__.py" else name.split(".")[:-1]
    for node in (ast.walk if with_types else _executed)(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names if alias.name in modules)
        elif isinstance(node, ast.ImportFrom):
            base = folder[: len(folder) - node.level + 1] if node.level else []
            source = ".".join([*base, *filter(None, [node.module])])
            found = (f"{source}.{one.name}" if f"{source}.{one.name}" in modules else source for one in node.names)
            yield from filter(modules.__contains__, found)


def _executed(node):
    yield node
    is_for_types = isinstance(node, ast.If) and ast.unparse(node.test) in ("TYPE_CHECKING", "typing.TYPE_CHECKING")
    for child in node.orelse if is_for_types else ast.iter_child_nodes(node):
        yield from _executed(child)


def _reached_from(start, imports):
    reached, pending = set(), list(imports[start])
    while pending:
        if (name := pending.pop()) not in reached:
            reached.add(name)
            pending += imports[name]
    return reached
