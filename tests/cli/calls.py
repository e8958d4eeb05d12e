"""Checks that a command line names a command and options that exist."""

import re

import click

from actors.program import main as node
from scenarios.run import main as scenario
from smeg.api.main import main as api
from smeg.cli.main import main as cli
from smeg.sso.main import main as sso

PROGRAMS: dict[str, click.Command] = {
    "smeg-cli": cli,
    "smeg-node": node,
    "smeg-api": api,
    "smeg-scenario": scenario,
    "smeg-sso": sso,
}


def mistake(program: str, words: list[str]) -> str:
    """The mistake in a call, or an empty string. Options may be in brackets, as in a table."""
    command = PROGRAMS[program]
    names = [word.strip("[](),.:'\"") for word in words]
    while isinstance(command, click.Group):
        known = {name for each in command.params for name in each.opts}
        while names and names[0] in known:
            flag = next(each for each in command.params if names[0] in each.opts)
            del names[: 1 if getattr(flag, "is_flag", False) else 2]
        if not names or not re.fullmatch(r"[a-z][a-z-]*", names[0]):
            return ""
        name = names.pop(0)
        inner = command.get_command(click.Context(command), name)
        if inner is None:
            return f"no command {name}"
        command = inner
    options = {name for each in command.params for name in (*each.opts, *each.secondary_opts)} | {"--help", "--version"}
    unknown = [name for name in names if re.match(r"--\w", name) and name.partition("=")[0] not in options]
    return f"{command.name} has no {' '.join(unknown)}" if unknown else ""
