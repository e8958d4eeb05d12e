"""Draws QR codes on a terminal with Unicode block elements."""

import sys
import unicodedata
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from shutil import get_terminal_size

import click
import segno

from smeg.cli.output import uses_colour
from smeg.cli.program import report

_MARGIN_MODULES = 4
_WHITE_ON_BLACK = "\x1b[38;5;231;48;5;16m"
"""From the 256-colour palette, because themes redefine the first 16 colours."""
_RESET = "\x1b[0m"
_BLOCKS = ("█▀", "▄ ")
"""One character shows two QR modules (pixels). Indexed by whether the upper one is dark, then the lower one."""
_OLDER_BLOCKS = {"": " ", "135": "▌", "246": "▐", "123456": "█"}
"""The sextants that Unicode has under other names."""


def print_qr_code(text: str) -> None:
    """Print `text` as a dark-on-light QR code. Without colour support, this assumes a dark terminal background."""
    try:
        code = segno.make(text, error="l", micro=False)
    except segno.DataOverflowError:
        click.echo(text)  # It may hold the only copy of a device's private key.
        report("note", "this is too long for a QR code, so it is shown as text")
        return

    # In a narrow window the margin shrinks, but to no less than one module.
    window = get_terminal_size()
    room_on_each_side = (window.columns - len(code.matrix)) // 2
    is_dense = room_on_each_side < 1
    margin = _MARGIN_MODULES if is_dense else min(_MARGIN_MODULES, room_on_each_side)
    rows = [list(row) for row in code.matrix_iter(border=margin)]
    lines = list(_in_sextants(rows) if is_dense else _in_half_blocks(rows))
    click.echo("\n".join(f"{_WHITE_ON_BLACK}{line}{_RESET}" if uses_colour() else line for line in lines))

    if not sys.stdout.isatty():
        return
    columns = len(lines[0])
    if columns > window.columns or len(lines) > window.lines:
        report("note", f"the QR code needs {columns} columns and {len(lines)} lines: enlarge the window, or zoom out")
    if is_dense:
        report("note", f"if the font lacks these blocks, make a new code in a window with {len(rows)} columns")


def _in_half_blocks(rows: Sequence[Sequence[int]]) -> Iterator[str]:
    blank_row = rows[0]  # It is part of the margin.
    for upper_row, lower_row in zip_longest(rows[::2], rows[1::2], fillvalue=blank_row):
        yield "".join(_BLOCKS[upper][lower] for upper, lower in zip(upper_row, lower_row, strict=True))


def _in_sextants(rows: Sequence[Sequence[int]]) -> Iterator[str]:
    """Two by three modules in a character. Quadrants would be twice as high as wide, which some scanners refuse."""
    padded = [(*row, 0) for row in (*rows, *[rows[0]] * (-len(rows) % 3))]  # A code's width is odd.
    for top in range(0, len(padded), 3):
        cells = ([row[x] for row in padded[top : top + 3] for x in (left, left + 1)] for left in range(0, len(rows), 2))
        yield "".join(map(_sextant, cells))


def _sextant(are_dark: Sequence[int]) -> str:
    light = "".join(str(number) for number, is_dark in enumerate(are_dark, 1) if not is_dark)
    return _OLDER_BLOCKS.get(light) or unicodedata.lookup(f"BLOCK SEXTANT-{light}")
