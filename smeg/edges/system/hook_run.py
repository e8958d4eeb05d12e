"""Runs the commands of one hook, and checks that the file which names them can be trusted."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Mapping
from pathlib import Path

from smeg.edges.system.command_sequence import PATH, CommandSequence
from smeg.errors import LocalError, Problem
from smeg.model.hooks import Command, Hook
from smeg.problems.interfaces import HOOK_FAILED


class HookRun(CommandSequence):
    """`limit` is in seconds, for all commands together."""

    def __init__(
        self, hook: Hook, commands: Iterable[Command], environment: Mapping[str, str], limit: float, now: float
    ) -> None:
        self.hook = hook
        variables = {"PATH": PATH, "LANG": "C.UTF-8", **environment}
        super().__init__([command.words for command in commands], limit, now, variables)

    @property
    def problem(self) -> Problem | None:
        if not self.error:
            return None
        return HOOK_FAILED.problem(f"{self.hook}: {self.error}", hook=self.hook)


def check_trusted(path: Path) -> None:
    """Check that only this user and root can write or replace a file, because the commands in it are run.

    Raises `LocalError`: `hooks-exposed`.
    """
    real = path.resolve()
    for each in (real, *real.parents):
        found = each.stat()
        sticky = stat.S_ISDIR(found.st_mode) and found.st_mode & stat.S_ISVTX
        if found.st_uid not in (0, os.geteuid()):
            what, how = f"{each} belongs to another user", f"chown root {each}"
        elif found.st_mode & (stat.S_IWGRP | stat.S_IWOTH) and not sticky:
            what, how = f"other users can change {each}", f"chmod go-w {each}"
        else:
            continue
        raise LocalError("hooks-exposed", f"the configuration contains commands to run, but {what}", how)
