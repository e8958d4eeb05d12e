"""The base of programs that have only one command."""

from __future__ import annotations

from typing import Any

import click

from smeg.edges.system.standard_streams import open_closed, plain_errors


class Program(click.Command):
    """A click command that is a program of its own. It ends without a traceback if its output cannot be written."""

    def main(self, *args: Any, **extra: Any) -> Any:
        open_closed()
        with plain_errors():
            return super().main(*args, **extra)
