"""Reads QR codes with a real reader, from pictures and from the output of a terminal."""

import re
import subprocess
import unicodedata
from functools import cache
from pathlib import Path

from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS

BLACK, WHITE = 0, 255
_COLOURS = {"16": BLACK, "231": WHITE}
_BLOCKS = {"█": (1, 1, "1"), "▀": (1, 2, "1"), "▄": (1, 2, "2"), "▌": (2, 1, "1"), "▐": (2, 1, "2")}
"""Into how many columns and rows a character divides its cell, and the numbers of the parts that it fills."""
_WIDTH, _HEIGHT = 6, 12
"""The pixels of a cell."""


def scanned(picture: Path) -> str:
    """The contents of the only code in a picture."""
    need("zbarimg")
    argv = ["zbarimg", "--quiet", "--nodbus", "--raw", "--oneshot", "-Sbinary", str(picture)]
    return subprocess.run(argv, capture_output=True, check=True, timeout=GENEROUS).stdout.decode()


@cache
def _cell(character: str, ink: int, paper: int) -> list[bytes]:
    sextant = unicodedata.name(character, "").partition("BLOCK SEXTANT-")[2]
    columns, rows, filled = _BLOCKS.get(character, (2, 3, sextant))

    def is_filled(x: int, y: int) -> bool:
        return str(y * rows // _HEIGHT * columns + x * columns // _WIDTH + 1) in filled

    return [bytes(ink if is_filled(x, y) else paper for x in range(_WIDTH)) for y in range(_HEIGHT)]


def draw_terminal(output: str, columns: int, background: int, picture: Path) -> None:
    """Save a picture of a terminal that shows this output, with long lines wrapped. Letters are left blank."""
    usual = ink, paper = WHITE - background, background
    rows: list[bytes] = []
    for line in output.splitlines():
        cells: list[list[bytes]] = []
        for codes, character in re.findall(r"\x1b\[([0-9;]*)m|(.)", line):
            if character:
                cells.append(_cell(character, ink, paper))
            elif chosen := re.fullmatch(r"38;5;(\d+);48;5;(\d+)", codes):
                ink, paper = (_COLOURS[number] for number in chosen.groups())
            else:
                ink, paper = usual
        cells += [_cell(" ", background, background)] * (-len(cells) % columns)
        for at in range(0, len(cells), columns):
            rows += [b"".join(cell[y] for cell in cells[at : at + columns]) for y in range(_HEIGHT)]
    picture.write_bytes(f"P5 {columns * _WIDTH} {len(rows)} 255\n".encode() + b"".join(rows))
