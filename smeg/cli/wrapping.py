"""Word-wraps messages to the width of a terminal. Output to a pipe or a file is never wrapped.

Lines break only at spaces, so addresses, paths and tokens stay intact. Shell commands are never broken either, so that
they can be copied. A command is text in backticks, an indented line, or the rest of a line that starts with `smeg-cli`,
`sudo`, `chmod` or `chown` (also after a colon).
"""

import os
import re
from contextlib import suppress
from typing import TextIO

import click

_COMMAND_TO_END_OF_LINE = r"(?:^|(?<=: ))(?:sudo|smeg-cli|chmod|chown) [^`]*$"
_WORD = re.compile(rf"( *)((?:{_COMMAND_TO_END_OF_LINE}|`[^`]*`|[^ ])+)")
"""Matches the spaces before a word, and the word. A whole command counts as one word."""


def wrapped(text: str, stream: TextIO, prefix: str = "") -> str:
    """`prefix` and `text`, wrapped for `stream`. Continuation lines are indented by the width of `prefix`."""
    width = _terminal_width(stream)
    return prefix + text if width is None else wrap(text, width, prefix)


def wrap(text: str, width: int, prefix: str = "") -> str:
    """Only the first line of `text` gets `prefix`. Both may contain ANSI colour codes."""
    first, *others = text.split("\n")
    return "\n".join([_wrap_line(first, width, prefix), *(_wrap_line(line, width, "") for line in others)])


def _wrap_line(text: str, width: int, prefix: str) -> str:
    if text.startswith(" "):
        return prefix + text
    lines = [prefix]
    indent = width_on_terminal(prefix)
    for gap, word in _WORD.findall(text):
        fits = width_on_terminal(lines[-1] + gap + word) <= width
        # Only the first word has no gap. A break before it is useless if it is too long for any line.
        is_overlong_first_word = not gap and width_on_terminal(word) > width
        if fits or is_overlong_first_word:
            lines[-1] += gap + word
        else:
            lines[-1] = lines[-1].rstrip(" ")
            # A long word is indented less, so that it still fits.
            spare_columns = max(0, width - width_on_terminal(word))
            lines.append(" " * min(indent, spare_columns) + word)
    return "\n".join(lines)


def width_on_terminal(text: str) -> int:
    """The width of `text` in terminal cells, where some characters take two and others none."""
    text = click.unstyle(text) if "\x1b" in text else text
    if text.isascii():
        return len(text)
    # rich is slow to load.
    from rich.cells import cell_len

    return cell_len(text)


def _terminal_width(stream: TextIO) -> int | None:
    """None unless the stream is a terminal that knows its size. A serial console may not."""
    with suppress(OSError, ValueError):
        if stream.isatty():
            chosen = os.environ.get("COLUMNS", "")
            if chosen.isdecimal() and int(chosen) > 0:
                return int(chosen)
            return os.get_terminal_size(stream.fileno()).columns or None
    return None
