"""Prints tables, fields and messages, and formats the values in the daemon's answers.

Tables are plain aligned columns. Only a table that is too wide for a terminal is drawn by rich, which is slow to load.
A missing value is shown as `-`, because the daemon may be of another release.

Text from other nodes, such as their names, is printed with all control characters escaped. Otherwise a member could
control the terminals of others.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from math import isfinite
from typing import Any, TextIO

import click

from smeg.cli.sudo import with_sudo_in_text
from smeg.cli.wrapping import width_on_terminal, wrapped
from smeg.commands.declaration import R
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.dns_labels import readable
from smeg.text_decoding import without_shaping

_GAP = 2
"""Blanks between two columns."""
NO_WRAP_COLUMN = "ADDRESS"
"""The column whose cells are never broken, because people copy them. Others are wrapped instead."""
_MAX_WRAPPED_ROWS = 200
"""The most rows that are wrapped to the width of a terminal. That takes milliseconds for each row."""


def sanitise(text: str) -> str:
    """`text` with internationalised names decoded, and with escapes for characters that are not printed as themselves:
    control characters, direction overrides and lone surrogates."""
    text = readable(text)
    if text.isprintable():
        return text
    return "".join(
        c if c.isprintable() or not without_shaping(c) else c.encode("unicode_escape").decode("ascii") for c in text
    )


_STATE_COLOURS: Mapping[str, str] = {
    "online": "green",
    "unreachable": "red",
    "active": "green",
    "healthy": "green",
    "chosen": "green",
    "daemon-down": "yellow",
    "never-connected": "yellow",
    "standby": "blue",
    "waiting": "yellow",
    "quarantined": "yellow",
    "not healthy": "red",
}
"""The colours of cells that contain only a state."""
TERMINAL_STATE_NAMES = {"alive": "online", "pruned": "offline"}
"""The words for the states of members on a terminal."""


def coloured(text: str, colour: str, err: bool = False) -> str:
    """`text` in a colour if the output is a terminal: see no-color.org. `err` stands for standard error."""
    return click.style(text, fg=colour) if uses_colour(sys.stderr if err else sys.stdout) else text


def print_message(text: str, lead: str = "", err: bool = False) -> None:
    """Print text for people after `lead`, wrapped on a terminal. Only data and tables are printed in other ways."""
    click.echo(wrapped(text, sys.stderr if err else sys.stdout, lead), err=err)


def confirm(question: str, *, abort: bool = False, default: bool = False) -> bool:
    """Ask a question on standard error. With `abort`, the answer no raises `click.Abort`."""
    prompt = wrapped(f"{sanitise(question)} {'[Y/n]' if default else '[y/N]'}:", sys.stderr)
    return click.confirm(prompt, default=default, abort=abort, prompt_suffix=" ", show_default=False, err=True)


def print_labelled(label: str, text: str, colour: str, err: bool = False) -> None:
    """Print `label: text`. Further lines of the text are aligned below the first one. Commands in backticks get
    `sudo` if this user needs it."""
    first, *others = with_sudo_in_text(text).split("\n")
    print_message(sanitise(first), f"{coloured(label, colour, err)}: ", err)
    for line in others:
        print_message(sanitise(line), f"{' ' * len(label)}: ", err)


def uses_colour(stream: TextIO | None = None) -> bool:
    return (stream or sys.stdout).isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"


Row = Mapping[str, object]
Cell = str | Callable[[R], str]
"""The name of the field that a cell shows, or a function that makes its text."""


def cell_text(row: Row, name: str) -> str:
    """A field as text; `-` if it is missing, because the daemon may be of another release."""
    value = row.get(name)
    if isinstance(value, list):
        return " ".join(map(str, value)) or "-"
    return "-" if value is None or value == "" else str(value)


def short_id(row: Row, name: str) -> str:
    return cell_text(row, name)[:SHORT_ID_LENGTH]


def name_and_id(name: object, node: object, is_device: bool = False) -> str:
    """Says whom a command has found. For a device, `node` is the id of its peer. An older daemon may give no id."""
    row = {"name": name, "node": node}
    if not (name and node):
        return cell_text(row, "name") if name else short_id(row, "node")
    return f"{cell_text(row, 'name')} ({'device of ' if is_device else ''}{short_id(row, 'node')})"


def names_of(rows: Iterable[Row]) -> str:
    return ", ".join(cell_text(row, "name") for row in rows)


def relay_names(row: Mapping[str, Any]) -> str:
    """The names of the peers through which a client is reached."""
    return " ".join(cell_text(each, "name") for each in row.get("via", []))


def local_time(at: object) -> str:
    """A time in seconds since 1970 as the local date and time. Empty if there is none."""
    if not isinstance(at, int) or not 0 < at < 2**33:
        return ""
    try:
        return datetime.fromtimestamp(at).isoformat(" ", "minutes")
    except OverflowError:
        # Where `time_t` has 32 bits, the time zone is known only until 2038.
        return f"{datetime(1970, 1, 1) + timedelta(seconds=at):%Y-%m-%d %H:%M} UTC"


def show_rows(rows: Iterable[R], columns: Mapping[str, Cell[R]], optional: Sequence[str] = ()) -> None:
    """Print a table with a line for each row. `columns` has the cell for each heading. `optional` is as in
    `show_table`."""
    show_table(list(columns), _cells(rows, columns), optional)


def show_rows_unwrapped(rows: Iterable[R], columns: Mapping[str, Cell[R]]) -> None:
    """Like `show_rows`, but with all columns and unbroken lines, however narrow the terminal is."""
    _print_aligned(list(columns), [[sanitise(cell) or "-" for cell in row] for row in _cells(rows, columns)])


def _cells(rows: Iterable[R], columns: Mapping[str, Cell[R]]) -> list[list[str]]:
    cells = list(columns.values())
    return [[cell_text(row, cell) if isinstance(cell, str) else cell(row) for cell in cells] for row in rows]


def show_table(columns: Sequence[str], rows: Iterable[Sequence[str]], optional: Sequence[str] = ()) -> None:
    """Print a table on standard output. Each row has as many cells as there are columns.

    `optional` names the columns that are left out on a narrow terminal, the least important first. In a pipe, programs
    always get all columns.
    """
    cells = [[sanitise(cell) for cell in row] for row in rows]
    if not sys.stdout.isatty():
        _print_aligned(columns, [[cell or "-" for cell in row] for row in cells])
        return
    if "STATE" in columns:
        at = columns.index("STATE")
        for row in cells:
            row[at] = TERMINAL_STATE_NAMES.get(row[at], row[at])
    width = terminal_width()
    columns, cells = _fitting_columns(columns, cells, optional, width)
    if _total(_widths(columns, cells)) <= width or len(cells) > _MAX_WRAPPED_ROWS:
        _print_aligned(columns, cells)
    else:
        _draw(columns, cells, width)


def show_truncated_table(
    columns: Sequence[str], rows: Iterable[Sequence[str]], steps: Iterable[tuple[str, int]]
) -> None:
    """Print a table with one line of the terminal for each row. Until the table fits, each step cuts a column down to
    at most so many characters. A step to 0 leaves the column out. The first column has names, and keeps their ends."""
    cells = [[sanitise(cell) for cell in row] for row in rows]
    widths, limit = dict(zip(columns, _widths(columns, cells), strict=True)), terminal_width()
    for column, least in steps:
        excess = _total(list(widths.values())) - limit
        if excess > 0 and least == 0:
            del widths[column]
        elif excess > 0:
            widths[column] = min(widths[column], max(least, widths[column] - excess))
    kept = [(index, widths[column]) for index, column in enumerate(columns) if column in widths]
    head, *body = ([_cut(row[at], width, keeps_end=at == 0) for at, width in kept] for row in (columns, *cells))
    _print_aligned(head, body)


def _cut(text: str, width: int, keeps_end: bool) -> str:
    if _length(text) <= width:
        return text
    end = text[len(text) - width // 3 :] if keeps_end else ""
    start = text[:width]
    while start and _length(f"{start}…{end}") > width:
        start = start[:-1]
    return f"{start}…{end}"


def terminal_width() -> int:
    # Only a terminal needs shutil, which loads three libraries for compression.
    from shutil import get_terminal_size

    return get_terminal_size().columns


def _length(text: str) -> int:
    """The width of a text. On a terminal, some characters are twice as wide as others, and some have no width."""
    return len(text) if text.isascii() or not sys.stdout.isatty() else width_on_terminal(text)


def _widths(columns: Sequence[str], cells: list[list[str]]) -> list[int]:
    return [max(map(_length, texts)) for texts in zip(columns, *cells, strict=True)]


def _total(widths: Sequence[int]) -> int:
    return sum(widths) + _GAP * (len(widths) - 1)


def _print_aligned(columns: Sequence[str], cells: list[list[str]]) -> None:
    widths, has_colour = _widths(columns, cells), uses_colour()

    def line(row: Sequence[str]) -> str:
        padded = (
            (_with_state_colour(cell) if has_colour else cell) + " " * (width - _length(cell) + _GAP)
            for cell, width in zip(row, widths, strict=True)
        )
        return "".join(padded).rstrip()

    # A single write prints thousands of lines at once.
    click.echo("\n".join([click.style(line(columns), bold=True) if has_colour else line(columns), *map(line, cells)]))


def _with_state_colour(cell: str) -> str:
    """A state may be followed by a gap and more text."""
    state, gap, rest = cell.partition(" " * _GAP)
    return click.style(state, fg=_STATE_COLOURS[state]) + gap + rest if state in _STATE_COLOURS else cell


def show_fields(fields: Iterable[tuple[str, str]]) -> None:
    """Print `label: value` lines on standard output, with aligned values."""
    lines = [(f"{label}:", sanitise(value)) for label, value in fields]
    width = max((len(label) for label, _ in lines), default=0)
    for label, value in lines:
        shown = coloured(value, _STATE_COLOURS[value]) if value in _STATE_COLOURS else value
        print_message(shown.rstrip(), f"{label.ljust(width)} " if shown.strip() else label)


def _fitting_columns(
    columns: Sequence[str], cells: list[list[str]], optional: Sequence[str], width: int
) -> tuple[list[str], list[list[str]]]:
    """The columns that fit into `width` characters, with gaps of `_GAP` characters."""
    kept = list(range(len(columns)))
    widths = _widths(columns, cells)
    for name in optional:
        if _total([widths[index] for index in kept]) <= width:
            break
        kept = [index for index in kept if columns[index] != name]
    return [columns[index] for index in kept], [[row[index] for index in kept] for row in cells]


def _unbroken_columns(columns: Sequence[str], cells: list[list[str]], width: int) -> list[bool]:
    """For each column, whether its cells are never wrapped. This is the case for addresses, and for other columns of
    single words if the table fits when the rest is wrapped between words."""
    texts = [[column, *(row[index] for row in cells)] for index, column in enumerate(columns)]
    min_width = sum(max(len(word) for text in each for word in text.split() or [""]) + _GAP for each in texts) - _GAP
    return [
        column == NO_WRAP_COLUMN or (min_width <= width and not any(" " in text for text in each))
        for column, each in zip(columns, texts, strict=True)
    ]


def _draw(columns: Sequence[str], cells: list[list[str]], width: int) -> None:
    # Loading rich takes a third of the time of a command.
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
    for column, unbroken in zip(columns, _unbroken_columns(columns, cells, width), strict=True):
        table.add_column(column, overflow="fold", no_wrap=unbroken)
    for row in cells:
        # rich would interpret markup in plain strings, but not in a `Text`.
        table.add_row(*(Text(cell, style=_STATE_COLOURS.get(cell, "")) for cell in row))
    Console(width=width).print(table)


def ago(value: object) -> str:
    """An age in seconds as text."""
    return "-" if value is None else f"{duration_text(value)} ago"


def duration_text(value: object) -> str:
    """A duration in seconds as text, in its two largest units."""
    if not isinstance(value, int | float) or not isfinite(value):
        return "-"
    left = int(value)
    parts = []
    for unit, length in (("d", 86400), ("h", 3600), ("m", 60), ("s", 1)):
        count, left = divmod(left, length)
        if count:
            parts.append(f"{count}{unit}")
    return " ".join(parts[:2]) or "0s"


def rough_duration(seconds: float) -> str:
    """A duration in its largest unit, such as `2 h`."""
    units = (("d", 86400), ("h", 3600), ("min", 60))
    unit, length = next((each for each in units if seconds >= each[1]), ("s", 1))
    return f"{max(0, int(seconds // length))} {unit}"


def size_text(value: object) -> str:
    """A number of bytes as text, with a binary unit."""
    if not isinstance(value, int | float) or not isfinite(value):
        return "-"
    if value < 1024:
        return f"{value:.0f} B"
    number = value / 1024
    for unit in ("KiB", "MiB", "GiB"):
        if number < 1024:
            return f"{number:.1f} {unit}"
        number /= 1024
    return f"{number:.1f} TiB"


def labelled_fields(result: Row, *names: str) -> list[tuple[str, str]]:
    """These fields of an answer, in the form that `show_fields` takes."""
    return [(name, cell_text(result, name)) for name in names]
