"""Wraps messages to the width of a terminal. Output to a pipe or a file is never wrapped.

Lines break only at spaces, so an address, a path or a token stays whole. A command stays whole too, and can be pasted:
if it is wider than the terminal, the terminal folds it without adding a line break. A command is text in backticks, an
indented line, or the rest of a line from a call of smeg-cli.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from typing import TextIO

import click

_WORD = re.compile(r"( *)((?:(?:^|(?<=: ))(?:sudo |smeg-cli |ch(?:mod|own) )[^`]*$|`[^`]*`|[^ ])+)")
"""The spaces before a word, and the word."""


def wrapped(text: str, stream: TextIO, lead: str = "") -> str:
    """`lead` and `text` as they should be written to `stream`. Wrapped lines are aligned with the start of `text`."""
    width = _width_of(stream)
    return lead + text if width is None else wrap(text, width, lead)


def wrap(text: str, width: int, lead: str = "") -> str:
    """Only the first line of `text` gets `lead`. Both may have colours."""
    first, *others = text.split("\n")
    return "\n".join([_wrap_line(first, width, lead), *(_wrap_line(line, width, "") for line in others)])


def _wrap_line(text: str, width: int, lead: str) -> str:
    if text.startswith(" "):
        return lead + text
    lines, indent = [lead], width_on_terminal(lead)
    for gap, word in _WORD.findall(text):
        # After the lead, a line break helps only if the word then fits.
        if width_on_terminal(lines[-1] + gap + word) <= width or (not gap and width_on_terminal(word) > width):
            lines[-1] += gap + word
        else:
            lines[-1] = lines[-1].rstrip(" ")
            lines.append(" " * min(indent, max(0, width - width_on_terminal(word))) + word)
    return "\n".join(lines)


def width_on_terminal(text: str) -> int:
    """The columns that a text takes on a terminal. Some characters take two, and others none."""
    text = click.unstyle(text) if "\x1b" in text else text
    if text.isascii():
        return len(text)
    # rich is slow to load.
    from rich.cells import cell_len

    return cell_len(text)


def _width_of(stream: TextIO) -> int | None:
    """None unless the stream is a terminal that knows its size. A serial console may not."""
    with suppress(OSError, ValueError):
        if stream.isatty():
            chosen = os.environ.get("COLUMNS", "")
            return (int(chosen) if chosen.isdecimal() else 0) or os.get_terminal_size(stream.fileno()).columns or None
    return None
