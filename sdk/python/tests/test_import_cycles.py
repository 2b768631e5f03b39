"""No modules of the package import each other, not even for their types."""

from pathlib import Path

import pytest

import posthorn
from import_cycles import cycles_of, imports_of

PACKAGE = Path(posthorn.__file__).parent


def test_the_package_has_no_cycle():
    assert "posthorn._worker.dispatcher" in imports_of(PACKAGE)["posthorn._serve"]
    assert cycles_of(PACKAGE, with_types=True) == []


@pytest.mark.parametrize(
    ("last", "is_cycle"),
    [
        ("from ..a import x", True),
        ("import shop.a", True),
        ("def late():\n    from .. import a", True),
        ("if TYPE_CHECKING:\n    from ..a import x", False),
        ("if TYPE_CHECKING:\n    pass\nelse:\n    from shop.a import x", True),
    ],
)
def test_the_check_finds_a_planted_cycle(tmp_path, last, is_cycle):
    (tmp_path / "shop/b").mkdir(parents=True)
    for name, source in {"a.py": "from .b import y", "b/__init__.py": "from .c import y", "b/c.py": last}.items():
        (tmp_path / "shop" / name).write_text(source)
    assert cycles_of(tmp_path / "shop") == [["shop.a", "shop.b", "shop.b.c"]] * is_cycle
    assert cycles_of(tmp_path / "shop", with_types=True) == [["shop.a", "shop.b", "shop.b.c"]]
