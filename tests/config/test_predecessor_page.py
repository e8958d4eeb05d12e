"""The page for users of the predecessor names every key, command, option and API path that it had."""

import re
from pathlib import Path

from smeg.cli.legacy_syntax import NOW_POSITIONAL, REMOVED_OPTIONS, RENAMED_COMMANDS
from smeg.client.member_query import SMEGD_FIELDS
from smeg.config.foreign_keys import NO_LONGER_USED
from smeg.config.predecessor import RENAMED

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "reference/comparison.md").read_text()
TABLES = PAGE.split("| Predecessor |")[1:]
COMMAND_TABLE, API_TABLE, KEY_TABLE = (part.split("\n\n")[0] for part in TABLES)


def test_every_key_of_its_configuration_is_there() -> None:
    named = {name for row in KEY_TABLE.splitlines()[2:] for name in re.findall(r"`(\w+)`", row.split("|")[1])}
    same = {"ipDiscovery", "preUp", "postUp", "preDown", "postDown"}
    assert named == {*NO_LONGER_USED, *RENAMED, *same}


def test_every_command_that_it_had_is_there_with_its_options() -> None:
    there = "\n".join(row.split("|")[1] for row in COMMAND_TABLE.splitlines()[2:])
    commands = {*NOW_POSITIONAL, *REMOVED_OPTIONS, *RENAMED_COMMANDS}
    arguments = [each for listed in (*NOW_POSITIONAL.values(), *REMOVED_OPTIONS.values()) for each in listed]
    expected = [f"`{command}" for command in commands] + [each for each in arguments if not each.startswith("--")]
    assert [text for text in (*expected, *SMEGD_FIELDS) if text not in there] == []


def test_every_path_of_its_api_is_there() -> None:
    there = {row.split("|")[1].strip() for row in API_TABLE.splitlines()[2:]}
    paths = ("GET /api/v1/meshes", "GET /api/v1/mesh/{id}", "POST /api/v1/mesh/create", "POST /api/v1/mesh/join")
    assert {f"`{path}`" for path in paths} <= there
