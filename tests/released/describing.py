"""Describes the interfaces of the programs as JSON, for the tests and for `write.py`. It only uses names that release 1
has."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from importlib import import_module
from inspect import signature
from pathlib import Path
from typing import Any

import click

import smeg
from actors.daemon import main as node_program
from scenarios.run import main as scenario_program
from smeg.api.main import main as api_program
from smeg.cli.main import main as cli_program
from smeg.tokens import read_token

PROGRAMS = {
    "smeg-cli": cli_program,
    "smeg-node": node_program,
    "smeg-api": api_program,
    "smeg-scenario": scenario_program,
}
if Path(smeg.__file__).with_name("sso").is_dir():  # Since release 8.
    PROGRAMS["smeg-sso"] = import_module("smeg.sso.main").main


def plain(value: object) -> Any:
    """The value as JSON. Values of unknown types become text."""
    if is_dataclass(value):
        return {field.name: plain(getattr(value, field.name)) for field in fields(value)}
    if hasattr(value, "__struct_fields__"):
        return {name: plain(getattr(value, name)) for name in value.__struct_fields__}
    if isinstance(value, Mapping):
        return {str(name): plain(inner) for name, inner in value.items()}
    if isinstance(value, tuple | list):
        return [plain(inner) for inner in value]
    return value if isinstance(value, str | int | float | None) and not isinstance(value, Enum) else str(value)


def of_token(text: str) -> dict[str, Any]:
    token = read_token(text)
    contacts = [[contact.curve.hex(), *map(str, contact.endpoints)] for contact in token.contacts]
    grant = {name: plain(getattr(token.invite.grant, name)) for name in ("role", "prefixes", "exit")}
    if hasattr(token, "via"):
        grant |= {"via": [str(place) for place in token.via], "ephemeral": token.invite.grant.ephemeral}
    return {"name": token.name, "mesh": token.mesh, "uses": token.invite.uses, **grant, "contacts": contacts}


def commands() -> Iterator[tuple[str, list[dict[str, Any]]]]:
    """Each command with its arguments and options."""
    return ((path, [typed(one) for one in parameters]) for path, parameters in click_commands())


def click_commands() -> Iterator[tuple[str, list[click.Parameter]]]:
    def walk(command: click.Command, path: str) -> Iterator[tuple[str, list[click.Parameter]]]:
        context = click.Context(command, info_name=path)
        yield path, command.get_params(context)
        if isinstance(command, click.Group):
            for name in command.list_commands(context):
                inner = command.get_command(context, name)
                assert inner is not None
                yield from walk(inner, f"{path} {name}")

    for name, program in PROGRAMS.items():
        yield from walk(program, name)


def typed(one: click.Parameter) -> dict[str, Any]:
    return {
        "opts": [*one.opts, *one.secondary_opts] if isinstance(one, click.Option) else [],
        "flag": isinstance(one, click.Option) and one.is_flag,
        "nargs": one.nargs,
        "multiple": one.multiple,
        "required": one.required,
        "choices": list(one.type.choices) if isinstance(one.type, click.Choice) else [],
    }


def arguments(function: object) -> list[str]:
    """The parameters of a function: `name`, or `name=` if there is a default. `*` comes before the keyword-only
    ones."""
    found: list[str] = []
    if not callable(function):
        return found
    for one in signature(function).parameters.values():
        if one.kind is one.KEYWORD_ONLY and "*" not in found:
            found.append("*")
        star = {one.VAR_POSITIONAL: "*", one.VAR_KEYWORD: "**"}.get(one.kind, "")
        found.append(f"{star}{one.name}{'' if one.default is one.empty else '='}")
    return found


def modules() -> Iterator[tuple[str, list[str]]]:
    """Each module with its own public names."""
    top = Path(smeg.__file__).parents[1]
    for path in sorted(path for name in ("smeg", "actors", "scenarios") for path in (top / name).rglob("*.py")):
        names = {name for line in ast.parse(path.read_text()).body for name in defined(line)}
        place = ".".join(path.relative_to(top).with_suffix("").parts).removesuffix(".__init__")
        yield place, sorted(name for name in names if not name.startswith("_"))


def defined(line: ast.stmt) -> set[str]:
    if isinstance(line, ast.FunctionDef | ast.ClassDef):
        return {line.name}
    targets = line.targets if isinstance(line, ast.Assign) else [line.target] if isinstance(line, ast.AnnAssign) else []
    return {part.id for target in targets for part in ast.walk(target) if isinstance(part, ast.Name)}
