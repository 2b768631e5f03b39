"""All processes of one program serve the same release, whatever its defaults compute."""

import os
import subprocess
import sys

import pytest

from real_node import PYTHONPATH

PROGRAM = """
import dataclasses, time, uuid, posthorn
{definition}

@posthorn.actor("room")
class Room:
    opened_at: float = dataclasses.field(default_factory=time.time)
    def say(self, line: Line) -> Line: ...

posthorn.Signal("line", Line)

@posthorn.workflow("chat")
async def chat(w, first: Line) -> None: ...

print(posthorn.Worker("chat", [Room, chat]).release)
"""
DATACLASS = """
@dataclasses.dataclass
class Line:
    id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)
"""
MODEL = """
import pydantic
@dataclasses.dataclass
class Part:
    id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)
class Line(pydantic.BaseModel):
    at: float = pydantic.Field(default_factory=time.time)
    part: Part = pydantic.Field(default_factory=Part)
    tags: set[str] = set("abcdefgh")
"""


@pytest.mark.parametrize("definition", [DATACLASS, MODEL], ids=["dataclass", "model"])
def test_a_computed_default_does_not_change_the_release(tmp_path, definition):
    if definition is MODEL:
        pytest.importorskip("pydantic", minversion="2")
    (tmp_path / "app.py").write_text(PROGRAM.format(definition=definition))
    first, second = (
        subprocess.check_output(
            [sys.executable, tmp_path / "app.py"], env={**os.environ, "PYTHONPATH": PYTHONPATH, "PYTHONHASHSEED": seed}
        )
        for seed in "12"
    )
    assert first == second and len(first.strip()) == 12
