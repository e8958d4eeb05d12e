"""Talks with a command on a terminal, and keeps what a user would see there."""

import os
import pty
import re
import select
import termios
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from tests.cli.commands import LONG, process
from tests.helpers.loopback import Daemon

CODE = re.compile(r"(?:\w{4}-){13}\w{4}")


class Conversation:
    def __init__(self, terminal, command, columns):
        self._terminal = terminal
        self._columns = columns
        self._seen = 0
        self.command = command
        self.output = ""

    def _read(self) -> bool:
        assert select.select([self._terminal], [], [], LONG)[0], self.output
        with suppress(OSError):  # Linux reports EIO when the other end is closed.
            self.output += os.read(self._terminal, 65536).decode()
            return True
        return False

    def expect(self, pattern: str | re.Pattern) -> str:
        while not (found := re.compile(pattern).search(self.output, self._seen)):
            assert self._read(), self.output
        self._seen = found.end()
        return found[0]

    def answer(self, pattern: str | re.Pattern, keys: str) -> str:
        found = self.expect(pattern)
        os.write(self._terminal, keys.encode())
        return found

    def end(self) -> int:
        while self._read():
            pass
        assert termios.tcgetattr(self._terminal)[3] & termios.ECHO, "the terminal is as before"
        return self.command.wait(LONG)

    def screen(self) -> str:
        """All that is visible or in the scrollback, without white space."""
        rows, row, column = [{}], 0, 0
        for piece in re.findall(r"\x1b\[[0-9;]*\w|[\s\S]", self.output):
            if piece == "\r":
                column = 0
            elif piece == "\x1b[A":
                row -= 1
            elif piece == "\x1b[K":
                rows[row] = {at: character for at, character in rows[row].items() if at < column}
            elif piece == "\n":
                row += 1
                rows.append({})
            elif len(piece) == 1:
                if column == self._columns:
                    row, column = row + 1, 0
                    rows.append({})
                rows[row][column] = piece
                column += 1
        return "".join(each[at] for each in rows for at in sorted(each)).replace(" ", "")


@contextmanager
def conversation(
    daemon: Daemon, typed: str, columns: int = 80, term: str = "xterm", setup: str = ""
) -> Iterator[Conversation]:
    terminal, end = pty.openpty()
    termios.tcsetwinsize(end, (24, columns))
    environment = {**os.environ, "TERM": term, "COLUMNS": str(columns)}
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), end)
    with process(daemon.socket, *typed.split(), setup=setup, env=environment, **streams) as command:
        os.close(end)
        try:
            yield Conversation(terminal, command, columns)
        finally:
            command.kill()
            os.close(terminal)
