"""Draws QR codes on a terminal, to be scanned by a camera."""

import sys
from itertools import zip_longest
from shutil import get_terminal_size

import click
import segno

from smeg.cli.output import uses_colour
from smeg.cli.program import report

_MARGIN_MODULES = 4
_WHITE_ON_BLACK = "\x1b[38;5;231;48;5;16m"
"""Themes change the first 16 colours of a terminal, but not these."""
_RESET = "\x1b[0m"
_BLOCKS = ("█▀", "▄ ")
"""Two modules, one above the other: by whether the upper one is dark, and then the lower one."""


def print_qr_code(text: str) -> None:
    """Print the code, dark on light on any background. Without colours, that takes a dark terminal."""
    code, window = segno.make(text, error="l", micro=False), get_terminal_size()
    margin = min(_MARGIN_MODULES, max(1, (window.columns - len(code.matrix)) // 2))
    rows = [list(row) for row in code.matrix_iter(border=margin)]
    pairs = zip_longest(rows[::2], rows[1::2], fillvalue=rows[0])
    lines = ["".join(_BLOCKS[upper][lower] for upper, lower in zip(*pair, strict=True)) for pair in pairs]
    click.echo("\n".join(f"{_WHITE_ON_BLACK}{line}{_RESET}" if uses_colour() else line for line in lines))
    if sys.stdout.isatty() and (len(rows) > window.columns or len(lines) > window.lines):
        report("note", f"the QR code needs {len(rows)} columns and {len(lines)} lines: enlarge the window, or zoom out")
