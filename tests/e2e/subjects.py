"""The folders of the end-to-end tests. Modules import each other by their bare names, so all folders are on the import path."""
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
NOT_MODULES = (HERE / "run.py", HERE / "interop" / "programs")


def _find_modules():
    found = {}
    for path in [*sorted(HERE.rglob("*.py")), HERE.parent / "java" / "java_clients.py"]:
        if path not in NOT_MODULES and path.parent not in NOT_MODULES and found.setdefault(path.stem, path) != path:
            raise ImportError(f"{path} and {found[path.stem]} have the same name")
    return found


MODULES = _find_modules()  # name -> path
_at = [pathlib.Path(each).resolve() for each in sys.path].index(HERE) + 1  # The importer's own folders keep their precedence.
sys.path[_at:_at] = sorted({str(path.parent) for path in MODULES.values() if path.parent != HERE})
