"""Rules that hold for the declaration of every command, and the check of arguments that follows from it."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args, get_origin, is_typeddict

import pytest

from actors.control.reports.queries import QUERIES
from actors.node import commands
from actors.node.overrides import OVERRIDE_HANDLERS
from smeg.commands.catalogue import COMMANDS, find
from smeg.commands.checking import Field, fields_of, validate_arguments
from smeg.commands.declaration import Command
from smeg.commands.invitations import INVITE
from smeg.commands.meshes import JOIN_MESH
from smeg.errors import LocalError

each_command = pytest.mark.parametrize(
    "command", COMMANDS, ids=[" ".join((each.name, *each.selected_by)) for each in COMMANDS]
)
BY_THE_ACTOR_ITSELF = {"metrics", "exit-check", "history", "evicted", "accept-loss", "connections"}


@each_command
def test_the_actor_that_answers_has_a_function_for_it(command: Command[Any, Any]) -> None:
    functions = {"control": QUERIES, "node": commands.HANDLERS, "host": OVERRIDE_HANDLERS}
    # tests/mesh/test_carrying_out.py looks for the functions of the Mesh actor.
    assert command.name in BY_THE_ACTOR_ITSELF or command.actor == "mesh" or command in functions[command.actor]
    assert find(command.name, dict.fromkeys(command.selected_by)) is command


@each_command
def test_a_command_that_changes_something_says_so_and_is_not_for_viewers(command: Command[Any, Any]) -> None:
    changed = fields_of(command.answer).get("changed")
    assert (changed is not None and changed.is_required) == (command.effect != "read")
    assert command.access != "viewers" or (command.effect, command.actor) == ("read", "control")


def all_fields(hint: Any) -> Iterator[tuple[str, Field]]:
    """The fields of a type, at any depth."""
    for name, field in fields_of(hint).items() if is_typeddict(hint) else ():
        yield name, field
        yield from all_fields(field.type)
    for inner in get_args(hint):
        yield from all_fields(inner)


@each_command
def test_a_list_in_an_answer_is_neither_left_out_nor_null(command: Command[Any, Any]) -> None:
    optional = [
        name
        for name, field in all_fields(command.answer)
        if list in map(get_origin, (field.type, *get_args(field.type)))
        and get_origin(field.type) is not dict  # Its arguments are the types of its items, not alternatives.
        and (field.is_required, get_origin(field.type)) != (True, list)
    ]
    assert optional == []


def test_unknown_arguments_and_nulls_are_ignored() -> None:
    assert validate_arguments(INVITE, {"mesh": "home", "uses": 2.0, "role": None, "later": 1}) == {
        "mesh": "home",
        "uses": 2,
    }


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        ({"mesh": None}, "invite: Object missing required field `mesh`"),
        ({"uses": 0}, "uses: 0 is less than 1"),
        ({"uses": True}, "Expected `int`, got `bool` - at `$.uses`"),
        ({"expires": 10**9}, "expires: 1000000000 is more than 3650d"),
        ({"tags": "web"}, "Expected `array`, got `str` - at `$.tags`"),
        ({"role": "king"}, "'king' - at `$.role` (role takes peer, client)"),
        ({"role": "k" * 999}, "kkk' - at `$.role`"),
    ],
)
def test_a_wrong_argument_is_named(wrong: dict[str, object], words: str) -> None:
    with pytest.raises(LocalError) as caught:
        validate_arguments(INVITE, {"mesh": "home", **wrong})
    assert words in str(caught.value.problem)
    assert caught.value.problem.code == "bad-argument"


def test_a_token_in_the_wrong_form_is_not_repeated() -> None:
    with pytest.raises(LocalError) as caught:
        validate_arguments(JOIN_MESH, {"token": ["smeg1.secret"]})
    assert "secret" not in str(caught.value)


@pytest.mark.long
def test_mypy_finds_a_wrong_argument_and_a_wrong_field_of_an_answer(tmp_path: Path) -> None:
    program = """\
from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS
def names(ask: Ask) -> None:
    ask(MEMBERS({"mesh": "home"}))["members"][0]["name"]
    ask(MEMBERS({"mesh": "home", "state": ["dead"]}))
    ask(MEMBERS({"mesh": "home"}))["members"][0]["nane"]
"""
    command = [sys.executable, "-m", "mypy", "--config-file=", "--strict", "--cache-dir", str(tmp_path), "-c", program]
    output = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False).stdout
    assert [line.split(":")[1] for line in output.splitlines() if ": error:" in line] == ["5", "6"]
