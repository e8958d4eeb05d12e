"""Shows a secret on the terminal for a while, and reads one without echo. Standard input and error must be terminals.

The secret is the last thing printed, and is erased in place. So it never reaches the scrollback, and the earlier output
stays visible. The alternate screen would hide that, and consoles and GNU screen lack it.
"""

import os
import select
import sys
import termios
import time
import tty
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import click

from smeg.errors import LocalError

_MAX_ANSWER_BYTES = 4096
_PASTE_SECONDS = 0.1
"""A line break that more input follows within this time is part of pasted text."""
_ASSUMED_COLUMNS = 80
_INTERRUPT_KEYS = b"\x03\x1a\x1c"  # Ctrl-C, Ctrl-Z and Ctrl-\.
_ERASE_KEYS = b"\x08\x7f"
_CONTROL_D = 0x04
_CONTROL_U = 0x15


def is_in_foreground() -> bool:
    """Whether this process can read from the terminal without being stopped."""
    try:
        return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except OSError:
        return True  # It is not the controlling terminal, so job control does not apply.


@contextmanager
def hidden_input() -> Iterator[None]:
    """Set the terminal up for `read_answer`. Input from before is discarded, and none is left for the shell."""
    terminal = sys.stdin.fileno()
    saved = termios.tcgetattr(terminal)
    mode = termios.tcgetattr(terminal)
    tty.cfmakecbreak(mode)
    mode[tty.LFLAG] &= ~termios.ISIG  # Ctrl-Z would leave a secret on the screen.
    termios.tcsetattr(terminal, termios.TCSAFLUSH, mode)
    try:
        yield
    finally:
        with suppress(termios.error):  # The terminal may be gone.
            termios.tcsetattr(terminal, termios.TCSAFLUSH, saved)


def read_answer(seconds: float) -> str | None:
    """The line that is typed or pasted. None after Ctrl-D, or after the timeout. Raises `KeyboardInterrupt`."""
    terminal = sys.stdin.fileno()
    deadline = time.monotonic() + seconds
    typed = bytearray()
    while len(typed) < _MAX_ANSWER_BYTES:
        has_line = typed.endswith((b"\n", b"\r"))
        timeout = _PASTE_SECONDS if has_line else max(0, deadline - time.monotonic())
        readable, _, _ = select.select([terminal], [], [], timeout)
        key = os.read(terminal, 1) if readable else b""
        if not key or key[0] == _CONTROL_D:
            return typed.decode(errors="replace") if has_line else None
        if key in _INTERRUPT_KEYS:
            raise KeyboardInterrupt
        if key in _ERASE_KEYS:
            del typed[-1:]
        elif key[0] == _CONTROL_U:
            typed.clear()
        else:
            typed += key
    return typed.decode(errors="replace")


@contextmanager
def shown(line: str) -> Iterator[None]:
    """Show one line of ASCII during the block, which must print nothing. Raises `LocalError` (`no-terminal`)."""
    columns = _columns()
    is_dumb = os.environ.get("TERM") == "dumb"
    if is_dumb and len(line) >= columns:
        message = f"this terminal cannot erase a line that wraps, and has only {columns} columns"
        raise LocalError("no-terminal", message, f"widen it to more than {len(line)} columns")
    try:
        click.echo(line, nl=False, err=True)
        yield
    finally:
        # A terminal that was made narrower meanwhile may have wrapped the line anew.
        rows_above = (len(line) - 1) // min(columns, _columns())
        erase = f"\r{' ' * len(line)}\r" if is_dumb else "\r\x1b[K" + "\x1b[A\x1b[K" * rows_above
        click.echo(erase, nl=False, err=True)


def _columns() -> int:
    return os.get_terminal_size(sys.stderr.fileno()).columns or _ASSUMED_COLUMNS  # A serial console may report 0.
