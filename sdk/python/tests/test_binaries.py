"""Where the native programs are found."""

import sys
from pathlib import Path

import pytest

from posthorn._binaries import find_binary


def program(path: Path) -> str:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(0o755)
    return str(path)


@pytest.fixture(autouse=True)
def empty_system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("POSTHORND", raising=False)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    (tmp_path / "posthorn_server").mkdir()
    (tmp_path / "posthorn_server/__init__.py").touch()
    monkeypatch.syspath_prepend(tmp_path)


def test_the_variable_precedes_the_wheel_and_that_the_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for folder in ("bin", "posthorn_server/bin", "chosen"):
        expected = [program(tmp_path / folder / name) for name in ("posthornd", "posthorn")]
        if folder == "chosen":
            monkeypatch.setenv("POSTHORND", expected[0])
        assert [find_binary("posthornd"), find_binary("posthorn")] == expected


@pytest.mark.parametrize("system", ["linux", "darwin", "win32"])
def test_the_error_says_how_to_use_another_node(system: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch, pytest.raises(FileNotFoundError, match=r"container.*POSTHORN_URL") as error:
        patch.setattr(sys, "platform", system)
        find_binary("posthornd")
    assert ("posthorn_server-*.whl" in str(error.value)) == (system == "linux")
