"""The annotations that `drop_function_annotations` frees. It changes a whole process, so each test starts one."""

import subprocess
import sys
from pathlib import Path

import pytest

SHAPES = """
from msgspec import Struct
from other.units import metres

def scale(factor: int) -> None: ...

class Square(Struct):
    side: int

    def grow(self, by: int) -> None: ...

    @property
    def area(self) -> int: ...
"""
PRINT_ANNOTATED_NAMES = """
import sys
from smeg.edges.system.lean_imports import drop_function_annotations
drop_function_annotations("own")
from own.shapes import *
print(*eval(sys.argv[1]).__annotations__)
"""


@pytest.mark.parametrize(
    ("subject", "annotated"),
    [("scale", ""), ("Square.grow", ""), ("Square.area.fget", ""), ("Square", "side"), ("metres", "feet")],
)
def test_only_the_functions_of_the_package_lose_their_annotations(tmp_path: Path, subject: str, annotated: str) -> None:
    for name, source in {"own/shapes.py": SHAPES, "other/units.py": "def metres(feet: float): ..."}.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(source)
    command = [sys.executable, "-c", PRINT_ANNOTATED_NAMES, subject]
    assert subprocess.check_output(command, cwd=tmp_path, text=True).strip() == annotated
