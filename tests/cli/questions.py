"""Runs a command at a terminal, and answers its question."""

import os
import pty

from tests.cli.commands import LONG, process, read_terminal
from tests.helpers.loopback import Daemon


def at_terminal(admin: Daemon, typed: str, answer: bytes) -> tuple[int, str]:
    terminal, end = pty.openpty()
    try:
        with process(admin.socket, *typed.split(), stdin=end, stdout=end, stderr=end) as command:
            os.close(end)
            os.write(terminal, answer)
            said = " ".join(read_terminal(terminal).split())
            return command.wait(LONG), said
    finally:
        os.close(terminal)
