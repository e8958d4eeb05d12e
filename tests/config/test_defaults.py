"""The configuration of a node that has no file."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.config.configuration import defaults, parse
from smeg.errors import LocalError


def test_roots_folders_are_the_systems() -> None:
    config = defaults("Paris_1.example.org", True, {"XDG_STATE_HOME": "/ignored", "XDG_RUNTIME_DIR": "/ignored"})
    assert (config.state_dir, config.runtime_dir) == (Path("/var/lib/smegmesh"), Path("/run/smegmesh"))
    assert config.name == "paris-1"


def test_a_users_folders_are_where_xdg_says() -> None:
    config = defaults("h", False, {"HOME": "/home/me", "XDG_STATE_HOME": "/s", "XDG_RUNTIME_DIR": "/run/user/7"})
    assert (config.state_dir, config.runtime_dir) == (Path("/s/smegmesh"), Path("/run/user/7/smegmesh"))
    config = defaults("h", False, {"HOME": "/home/me", "XDG_STATE_HOME": "relative"})
    assert config.state_dir == Path("/home/me/.local/state/smegmesh")
    assert config.runtime_dir == config.state_dir / "run"


def test_a_user_without_a_home_folder_gets_an_error() -> None:
    with pytest.raises(LocalError) as caught:
        defaults("h", False, {})
    assert caught.value.problem.code == "no-home"


@given(st.text())
def test_any_host_name_becomes_a_name_that_the_file_could_hold(hostname: str) -> None:
    name = defaults(hostname, True, {}).name
    assert parse(f"name: '{name}'", "node.yaml").name == name
