"""Draws QR codes on a terminal with Unicode half blocks."""

import sys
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
    margin = min(_MARGIN_MODULES, max(1, room_on_each_side))
    rows = [list(row) for row in code.matrix_iter(border=margin)]

    blank_row = rows[0]  # It is part of the margin.
    lines = []
    for upper_row, lower_row in zip_longest(rows[::2], rows[1::2], fillvalue=blank_row):
        line = "".join(_BLOCKS[upper][lower] for upper, lower in zip(upper_row, lower_row, strict=True))
        lines.append(f"{_WHITE_ON_BLACK}{line}{_RESET}" if uses_colour() else line)
    click.echo("\n".join(lines))

    if sys.stdout.isatty() and (len(rows) > window.columns or len(lines) > window.lines):
        report("note", f"the QR code needs {len(rows)} columns and {len(lines)} lines: enlarge the window, or zoom out")
