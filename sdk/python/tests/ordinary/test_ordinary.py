"""The ordinary programs give their right results and raise no false alarm, from source and from a zipapp."""

import shutil
import subprocess
import sys
import zipapp
from pathlib import Path

import pytest

import posthorn

from . import actors, fan_out, sagas, structure, values, waits  # noqa: F401 (they register their scenarios)
from .scenario import check, scenarios


@pytest.mark.parametrize("check_replay", [True, False])
@pytest.mark.parametrize("name", scenarios)
def test_from_source(name, check_replay):
    check(name, check_replay)


def check_all() -> None:
    for name in scenarios:
        print(name, flush=True)
        check(name, check_replay=True)


def test_from_a_zipapp_that_includes_the_sdk(tmp_path):
    for package in (Path(__file__).parent, Path(posthorn.__file__).parent):
        shutil.copytree(package, tmp_path / "app" / package.name, ignore=shutil.ignore_patterns("__pycache__"))
    zipapp.create_archive(tmp_path / "app", tmp_path / "app.pyz", main="ordinary.test_ordinary:check_all")
    ran = subprocess.run([sys.executable, tmp_path / "app.pyz"], capture_output=True, text=True, timeout=300)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert len(ran.stdout.split()) == (40 if values.BaseModel else 39)
