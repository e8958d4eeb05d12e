"""Reads QR codes with a real reader, from pictures and from the output of a terminal."""

import re
import subprocess
from pathlib import Path

from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS

BLACK, WHITE = 0, 255
_COLOURS = {"16": BLACK, "231": WHITE}
_HALVES = {"█": (True, True), "▀": (True, False), "▄": (False, True)}
"""Whether the upper and the lower half of a cell have the colour of the text."""
_CELL_PIXELS = 6


def scanned(picture: Path) -> str:
    """The contents of the only code in a picture."""
    need("zbarimg")
    argv = ["zbarimg", "--quiet", "--nodbus", "--raw", "--oneshot", "-Sbinary", str(picture)]
    return subprocess.run(argv, capture_output=True, check=True, timeout=GENEROUS).stdout.decode()


def draw_terminal(output: str, columns: int, background: int, picture: Path) -> None:
    """Save a picture of a terminal that shows this output, with long lines wrapped. Letters are left blank."""
    usual = ink, paper = WHITE - background, background
    rows: list[list[int]] = []
    for line in output.splitlines():
        cells: list[list[int]] = []
        for codes, character in re.findall(r"\x1b\[([0-9;]*)m|(.)", line):
            if character:
                cells.append([ink if is_set else paper for is_set in _HALVES.get(character, (False, False))])
            elif chosen := re.fullmatch(r"38;5;(\d+);48;5;(\d+)", codes):
                ink, paper = (_COLOURS[number] for number in chosen.groups())
            else:
                ink, paper = usual
        cells += [[background] * 2] * (-len(cells) % columns)
        rows += [
            [cell[half] for cell in cells[at : at + columns]] for at in range(0, len(cells), columns) for half in (0, 1)
        ]
    pixels = b"".join(bytes(grey for grey in row for _ in range(_CELL_PIXELS)) * _CELL_PIXELS for row in rows)
    picture.write_bytes(f"P5 {columns * _CELL_PIXELS} {len(rows) * _CELL_PIXELS} 255\n".encode() + pixels)
