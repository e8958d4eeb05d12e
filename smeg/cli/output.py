"""Presents the daemon's responses: messages and prompts, then values as text, then `label: value` lists and tables.

Tables are plain aligned columns. Only a table that is too wide for the terminal is drawn by rich, which is slow to
import. A missing value is shown as `-`.

Text from other nodes, such as their names, is printed with control characters escaped. Otherwise a member could inject
escape sequences into the terminals of others.
"""

import os
import pwd
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from math import isfinite
from typing import Any, TextIO

import click

from smeg.cli.settings import CliSettings
from smeg.cli.sudo import with_sudo_in_text
from smeg.cli.wrapping import width_on_terminal, wrapped
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.util.dns_labels import readable
from smeg.util.notation import short_duration
from smeg.util.text_decoding import without_shaping

_GAP = 2  # Spaces between two columns.
NO_WRAP_COLUMN = "ADDRESS"
"""The column that is never wrapped, because users copy its cells."""
_MAX_WRAPPED_ROWS = 200
"""Longer tables are not wrapped, because rich takes milliseconds per row."""
_PIPED_LABELS = {
    "dns record": "given name",
    "dns records": "given names",
    "dns-sd": "services",
    "points to": "leads to",
    "path mtu": "largest packet",
}
"""Outside a terminal, `show` and `why` use these labels, because scripts rely on them."""
_STATE_COLOURS: Mapping[str, str] = {
    **dict.fromkeys(("online", "active", "healthy", "chosen"), "green"),
    **dict.fromkeys(("daemon-down", "never-connected", "waiting", "quarantined"), "yellow"),
    **dict.fromkeys(("unreachable", "not healthy"), "red"),
    "standby": "blue",
}
TERMINAL_STATE_NAMES = {"alive": "online", "pruned": "offline"}
"""Friendlier names of member states, for terminals only."""

Row = Mapping[str, object]
type Cell[R: Mapping[str, object]] = str | Callable[[R], str]
"""How a column gets its text: the name of a field of the row, or a function of the row."""


def sanitise(text: str) -> str:
    """Decode punycode names in `text`, and escape control characters, bidi overrides and lone surrogates."""
    text = readable(text)
    return text if text.isprintable() else "".join(map(_escape_if_unsafe, text))


def _escape_if_unsafe(character: str) -> str:
    # Some scripts and emoji need the zero-width shaping characters: joiners, bidi marks and tag letters.
    is_shaping = without_shaping(character) == ""
    return character if character.isprintable() or is_shaping else character.encode("unicode_escape").decode("ascii")


def coloured(text: str, colour: str, err: bool = False) -> str:
    """`text` in a colour, if standard output (or, with `err`, standard error) is a terminal and NO_COLOR is unset."""
    stream = sys.stderr if err else sys.stdout
    return click.style(text, fg=colour) if uses_colour(stream) else text


def print_message(text: str, prefix: str = "", err: bool = False) -> None:
    """Print `prefix` and `text`, word-wrapped on a terminal."""
    click.echo(wrapped(text, sys.stderr if err else sys.stdout, prefix), err=err)


def confirm(question: str, *, abort: bool = False, default: bool = False) -> bool:
    """Ask a yes/no question on standard error. With `abort`, "no" raises `click.Abort`."""
    prompt = wrapped(f"{sanitise(question)} {'[Y/n]' if default else '[y/N]'}:", sys.stderr)
    return click.confirm(prompt, default=default, abort=abort, prompt_suffix=" ", show_default=False, err=True)


def runnable(text: str, mesh: str | None = None) -> str:
    """`text` with `sudo` and MESH in those of its commands that need them here. `mesh` replaces that of the command."""
    context = click.get_current_context(silent=True)
    settings = context.find_object(CliSettings) if context else None
    if "smeg-cli " in text and settings is not None and settings.hints_may_need_mesh:
        # Imported late: it loads each command that the text names.
        from smeg.cli.mesh_in_hints import with_mesh_in_text

        text = with_mesh_in_text(text, mesh)
    return with_sudo_in_text(text)


def print_labelled(label: str, text: str, colour: str, err: bool = False) -> None:
    """Print `label: text`, with further lines aligned. Commands in backticks are made `runnable`."""
    first, *others = runnable(text).split("\n")
    print_message(sanitise(first), f"{coloured(label, colour, err)}: ", err)
    for line in others:
        print_message(sanitise(line), f"{' ' * len(label)}: ", err)


def uses_colour(stream: TextIO | None = None) -> bool:
    return (stream or sys.stdout).isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"


def cell_text(row: Row, name: str) -> str:
    value = row.get(name)
    if isinstance(value, list):
        return " ".join(map(str, value)) or "-"
    return "-" if value is None or value == "" else str(value)


def short_id(row: Row, name: str) -> str:
    return cell_text(row, name)[:SHORT_ID_LENGTH]


def name_and_id(name: object, node: object, is_device: bool = False) -> str:
    """Format `name (id)`. For a device, `node` is the id of its peer. Either may be unknown."""
    row = {"name": name, "node": node}
    if not name:
        return short_id(row, "node")
    if not node:
        return cell_text(row, "name")
    return f"{cell_text(row, 'name')} ({'device of ' if is_device else ''}{short_id(row, 'node')})"


def names_of(rows: Iterable[Row]) -> str:
    return ", ".join(cell_text(row, "name") for row in rows)


def relay_names(row: Mapping[str, Any]) -> str:
    """The names of the peers through which a client is reached."""
    return " ".join(cell_text(each, "name") for each in row.get("via", []))


def local_time(at: object) -> str:
    """A Unix timestamp as local date and time; empty if it is missing or out of range."""
    if not isinstance(at, int) or not 0 < at < 2**33:
        return ""
    try:
        return datetime.fromtimestamp(at).isoformat(" ", "minutes")
    except OverflowError:
        # Where `time_t` has 32 bits, the time zone is known only until 2038.
        return f"{datetime(1970, 1, 1) + timedelta(seconds=at):%Y-%m-%d %H:%M} UTC"


def ago(value: object) -> str:
    return "-" if value is None else f"{duration_cell(value)} ago"


def duration_cell(value: object) -> str:
    if not isinstance(value, int | float) or not isfinite(value):
        return "-"
    return short_duration(value)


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
    return [(name, cell_text(result, name)) for name in names]


def show_fields(fields: Iterable[tuple[str, str]]) -> None:
    """Print aligned `label: value` lines on standard output."""
    renamed = {} if sys.stdout.isatty() else _PIPED_LABELS
    lines = [(f"{renamed.get(label, label)}:", sanitise(value)) for label, value in fields]
    width = max((len(label) for label, _ in lines), default=0)
    for label, value in lines:
        shown = coloured(value, _STATE_COLOURS[value]) if value in _STATE_COLOURS else value
        prefix = f"{label.ljust(width)} " if shown.strip() else label
        print_message(shown.rstrip(), prefix)


def show_rows[R: Mapping[str, object]](
    rows: Iterable[R], columns: Mapping[str, Cell[R]], optional: Sequence[str] = ()
) -> None:
    """Print one table line per row. `columns` maps each heading to its `Cell`. For `optional`, see `show_table`."""
    show_table(list(columns), _cells(rows, columns), optional)


def show_rows_unwrapped[R: Mapping[str, object]](rows: Iterable[R], columns: Mapping[str, Cell[R]]) -> None:
    """Like `show_rows`, but never drops a column or wraps a line, however narrow the terminal is."""
    cells = _sanitised(_cells(rows, columns))
    _print_aligned(list(columns), _with_dashes(cells))


def _cells[R: Mapping[str, object]](rows: Iterable[R], columns: Mapping[str, Cell[R]]) -> list[list[str]]:
    cells = []
    for row in rows:
        texts = [cell_text(row, cell) if isinstance(cell, str) else cell(row) for cell in columns.values()]
        cells.append(texts)
    return cells


def _sanitised(rows: Iterable[Sequence[str]]) -> list[list[str]]:
    return [list(map(sanitise, row)) for row in rows]


def _with_dashes(cells: list[list[str]]) -> list[list[str]]:
    """The cells, with `-` in place of the empty ones."""
    return [[cell or "-" for cell in row] for row in cells]


def show_table(columns: Sequence[str], rows: Iterable[Sequence[str]], optional: Sequence[str] = ()) -> None:
    """`optional` names the columns to drop on a narrow terminal, least important first. A pipe gets all columns."""
    cells = _sanitised(rows)
    if not sys.stdout.isatty():
        _print_aligned(columns, _with_dashes(cells))
        return

    if "STATE" in columns:
        state_index = columns.index("STATE")
        for row in cells:
            state = row[state_index]
            row[state_index] = TERMINAL_STATE_NAMES.get(state, state)

    width = terminal_width()
    columns, cells = _fitting_columns(columns, cells, optional, width)
    if _total_width(_widths(columns, cells)) <= width or len(cells) > _MAX_WRAPPED_ROWS:
        _print_aligned(columns, cells)
    else:
        _print_wrapped(columns, cells, width)


def show_truncated_table(
    columns: Sequence[str], rows: Iterable[Sequence[str]], truncations: Iterable[tuple[str, int]]
) -> None:
    """Print a table with one terminal line per row. `truncations` are applied in order until the table fits: each
    `(column, min_width)` truncates that column, or drops it if `min_width` is 0. Cells of the first column keep their
    last characters, which often tell names apart."""
    cells = _sanitised(rows)
    widths = dict(zip(columns, _widths(columns, cells), strict=True))
    limit = terminal_width()
    for column, min_width in truncations:
        excess = _total_width(list(widths.values())) - limit
        if excess <= 0:
            break
        if min_width == 0:
            del widths[column]
        elif widths[column] > min_width:
            widths[column] = max(min_width, widths[column] - excess)

    def fit(row: Sequence[str]) -> list[str]:
        kept = ((column, cell) for column, cell in zip(columns, row, strict=True) if column in widths)
        return [_truncate(cell, widths[column], keeps_end=column == columns[0]) for column, cell in kept]

    _print_aligned(fit(columns), [fit(row) for row in cells])


def _truncate(text: str, width: int, keeps_end: bool) -> str:
    if _display_width(text) <= width:
        return text
    end = text[len(text) - width // 3 :] if keeps_end else ""
    start = text[:width]
    while start and _display_width(f"{start}…{end}") > width:
        start = start[:-1]
    return f"{start}…{end}"


def terminal_width() -> int:
    # Imported late: shutil loads three compression libraries.
    from shutil import get_terminal_size

    return get_terminal_size().columns


def _display_width(text: str) -> int:
    return len(text) if text.isascii() or not sys.stdout.isatty() else width_on_terminal(text)


def _widths(columns: Sequence[str], cells: list[list[str]]) -> list[int]:
    return [max(map(_display_width, texts)) for texts in zip(columns, *cells, strict=True)]


def _total_width(widths: Sequence[int]) -> int:
    return sum(widths) + _GAP * (len(widths) - 1)


def _print_aligned(columns: Sequence[str], cells: list[list[str]]) -> None:
    widths = _widths(columns, cells)
    has_colour = uses_colour()

    def line(row: Sequence[str]) -> str:
        text = ""
        for cell, width in zip(row, widths, strict=True):
            shown = _with_state_colour(cell) if has_colour else cell
            padding = width - _display_width(cell) + _GAP
            text += shown + " " * padding
        return text.rstrip()

    heading = line(columns)
    if has_colour:
        heading = click.style(heading, bold=True)
    # One write for the whole table, which may have thousands of lines.
    click.echo("\n".join([heading, *map(line, cells)]))


def _with_state_colour(cell: str) -> str:
    state, gap, rest = cell.partition(" " * _GAP)
    return click.style(state, fg=_STATE_COLOURS[state]) + gap + rest if state in _STATE_COLOURS else cell


def _fitting_columns(
    columns: Sequence[str], cells: list[list[str]], optional: Sequence[str], width: int
) -> tuple[list[str], list[list[str]]]:
    """Drop `optional` columns, in order, until the table fits into `width` characters."""
    kept = list(range(len(columns)))
    widths = _widths(columns, cells)
    for name in optional:
        if _total_width([widths[index] for index in kept]) <= width:
            break
        kept = [index for index in kept if columns[index] != name]

    kept_columns = [columns[index] for index in kept]
    kept_cells = [[row[index] for index in kept] for row in cells]
    return kept_columns, kept_cells


def _no_wrap_columns(columns: Sequence[str], cells: list[list[str]], width: int) -> list[bool]:
    """For each column, whether wrapping is forbidden: always for addresses, and for single-word columns if wrapping the
    other columns at spaces makes the table fit."""
    longest_words = []
    has_spaces = []
    for index, column in enumerate(columns):
        texts = [column, *(row[index] for row in cells)]
        words = " ".join(texts).split()
        longest_words.append(max(map(len, words), default=0))
        has_spaces.append(any(" " in text for text in texts))

    fits_if_wrapped = _total_width(longest_words) <= width
    no_wrap = []
    for column, can_wrap_at_space in zip(columns, has_spaces, strict=True):
        keeps_words_whole = fits_if_wrapped and not can_wrap_at_space
        no_wrap.append(column == NO_WRAP_COLUMN or keeps_words_whole)
    return no_wrap


def _print_wrapped(columns: Sequence[str], cells: list[list[str]], width: int) -> None:
    # Imported late: rich takes a third of a command's run time.
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
    for column, no_wrap in zip(columns, _no_wrap_columns(columns, cells, width), strict=True):
        table.add_column(column, overflow="fold", no_wrap=no_wrap)
    for row in cells:
        # rich would interpret markup in plain strings, but not in a `Text`.
        table.add_row(*(Text(cell, style=_STATE_COLOURS.get(cell, "")) for cell in row))
    Console(width=width).print(table)


def exceptions_text(exceptions: list[str]) -> str:
    """The networks and users that bypass the exit node. The daemon reports ids, so each user's name is added."""
    return ", ".join(map(_with_user_name, exceptions))


def _with_user_name(exception: str) -> str:
    kind, _, uid = exception.partition(":")
    if kind != "user":
        return exception
    try:
        return f"{exception} ({pwd.getpwuid(int(uid)).pw_name})"
    except KeyError:
        return exception
