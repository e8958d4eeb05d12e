"""The next daemon reads from the state folder what `share`, `exit` and `rename` have set."""

from pathlib import Path
from typing import Any

import pytest

from actors.node.overrides import OVERRIDE_HANDLERS, save_overrides, with_overrides
from smeg.commands.catalogue import find
from smeg.config.configuration import Config
from tests.helpers.builders import WALL


@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("share", {"network": "192.168.1.0/24", "site": "oslo", "translated": True}),
        ("exit", {"use": True, "node": "", "or_direct": True}),
        ("exit", {"offer": True}),
        ("rename", {"name": "bern"}),
    ],
    ids=["share", "exit use", "exit offer", "rename"],
)
def test_a_setting_outlasts_the_daemon(tmp_path: Path, command: str, arguments: dict[str, Any]) -> None:
    in_file = Config(tmp_path, tmp_path, "configured")
    switched, _ = OVERRIDE_HANDLERS[find(command, arguments)](in_file, arguments, WALL)
    save_overrides(in_file, switched)
    assert with_overrides(in_file) == switched != in_file
