"""From Python 3.14 on, a method's hints are evaluated late, so a method named `list` hides the built-in class."""

import importlib
import inspect
import pkgutil

import posthorn


def test_the_hints_of_all_methods_can_be_read():
    names = [one.name for one in pkgutil.walk_packages(posthorn.__path__, "posthorn.") if "._" in one.name]
    modules = [importlib.import_module(name) for name in names if "__" not in name]
    classes = {one for module in modules for one in vars(module).values() if isinstance(one, type)}
    unreadable = []
    for cls in (one for one in classes if one.__module__.startswith("posthorn.")):
        for method in filter(inspect.isfunction, vars(cls).values()):
            try:
                inspect.signature(method)
            except (NameError, TypeError):
                unreadable.append(f"{method.__module__}.{method.__qualname__}")
    assert unreadable == []
