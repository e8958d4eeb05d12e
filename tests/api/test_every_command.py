"""The web page and the API can do everything that `smeg-cli` can. The tables in docs/api.md say how.

A new command or option fails these tests until it is there, too."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import click
import pytest

import smeg
from smeg.api.app import make_app
from smeg.api.daemon import Daemon
from smeg.cli.main import main
from smeg.cli.sections import subcommands

DOCS = Path(__file__).parents[2] / "docs"
ROWS = [re.split(r"(?<!\\) \| ", line.strip("| ")) for line in (DOCS / "api.md").read_text().splitlines()]
ROWS = [row for row in ROWS if row[0].startswith("`") and row[0] != "`smeg-cli`"]


@cache
def described_api() -> dict[str, Any]:
    return make_app(Daemon(Path("/nowhere"))).openapi()


def named(columns: int) -> dict[str, list[str]]:
    """The commands in the first cells of the table with so many columns, each with the other cells."""
    rows = [row for row in ROWS if len(row) == columns]
    return {name: row[1:] for row in rows for name in re.findall("`([a-z0-9 -]+)`", row[0])}


OFFERED = named(3)
TERMINAL = named(2)
PAGE = "".join(path.read_text() for path in (Path(smeg.__file__).parent / "api" / "page").glob("*.[hj]*"))
ELSEWHERE = {
    "--json": "the API always answers JSON",
    "--format": "the API always answers JSON",
    "--socket": "an option of smeg-api",
    "--timeout": "an option of smeg-api",
    "--output": "the client saves the answer",
    "history --export": "the client saves the answer",
    "evict --wait": "the client asks again",
    "watch --count": "the client closes the stream",
    "watch --every": "the client decides",
    "--yes": "nobody waits at a terminal",
    "--config": "smeg-api cannot read the private key or the configuration file",
    "--with-private-key": "smeg-api cannot read the private key",
    "history --verify": "this needs no daemon",
    "exit offer --stop": "an operation of its own",
    "routes --offered": "the answer has both",
    "rules show --lost": "the answer has both",
    "export --static": "an operation of its own",
    "invite --code": "an operation of its own",
}
"""Options that no operation has, and why."""


def commands(command: click.Command, path: str = "") -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for name, inner in subcommands(command).items():
            yield from commands(inner, f"{path} {name}".strip())
    else:
        yield path, command


COMMANDS = dict(commands(main))


def fields(operation: str) -> set[str]:
    """The names of everything that can be sent to an operation, such as `GET /meshes`."""
    method, path = operation.split()
    described = described_api()["paths"][f"/api/v2{path}"][method.lower()]
    names = {one["name"] for one in described.get("parameters", ())}
    for body in described.get("requestBody", {}).get("content", {}).values():
        schema = described_api()["components"]["schemas"][body["schema"]["$ref"].rpartition("/")[2]]
        names |= schema["properties"].keys()
    return names


def test_every_command_has_an_operation_or_a_reason_why_not() -> None:
    assert OFFERED.keys() | TERMINAL.keys() == COMMANDS.keys()
    assert not OFFERED.keys() & TERMINAL.keys()


def test_the_page_has_every_button_that_the_table_names() -> None:
    buttons = {name for place, _ in OFFERED.values() for name in re.findall(r"\*\*(.+?)\*\*", place)}
    assert {name for name in buttons if name not in PAGE} == set()


@pytest.mark.parametrize("name", OFFERED)
def test_every_option_of_a_command_is_a_field_of_its_operation(name: str) -> None:
    operations = re.findall(r"`([A-Z]+ /[a-z0-9/{}-]+)", OFFERED[name][1])
    known = set().union(*map(fields, operations))
    for parameter in COMMANDS[name].params:
        option = max(parameter.opts, key=len)
        if isinstance(parameter, click.Option) and not {option, f"{name} {option}"} & ELSEWHERE.keys():
            # An option that can be repeated is a list with a name in the plural.
            word = option.removeprefix("--").replace("-", "_")
            assert any(field.startswith(word) for field in known), option
