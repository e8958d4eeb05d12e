"""What `lean_imports.py` leaves out. It changes a whole process, so each test starts one."""

import subprocess
import sys
from importlib.util import find_spec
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


PRINT_HASHES = """
import sys
from smeg.edges.system.lean_imports import skip_optional_libraries
if sys.argv[1] == "lean":
    skip_optional_libraries()
import hashlib, hmac, shutil, tarfile
print(*(name for name in ("_hashlib", "_bz2", "_lzma", "_zstd") if sys.modules.get(name)))
for data in (b"", b"key", bytes(200)):
    print(hashlib.shake_128(data).hexdigest(40), hmac.compare_digest(data, b"key"))
    print(hmac.new(data, data, "sha256").digest())
    for name in ("sha1", "sha256", "blake2s", "blake2b"):
        print(hashlib.new(name, data).digest(), hmac.digest(data, data, name))
import ssl
ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
"""


def test_hashes_are_the_same_without_the_optional_libraries() -> None:
    outputs = (subprocess.check_output([sys.executable, "-c", PRINT_HASHES, mode], text=True) for mode in ("lean", ""))
    (loaded, *hashes), (_, *usual_hashes) = map(str.splitlines, outputs)
    assert hashes == usual_hashes
    assert loaded == "" or not find_spec("_sha2")
